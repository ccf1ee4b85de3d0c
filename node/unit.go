package node

import (
	"os"
	"path"
	"strconv"
	"strings"
)

// findUnit returns the systemd unit whose start starts this process, or "".
func findUnit() string {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "" // not on Linux
	}
	return ownUnit(string(groups), os.Getenv, os.Getpid())
}

// ownUnit returns the unit in groups if pid is the process that systemd started for it, or "". A
// node that cron started is in cron.service, too, but a start of that unit starts no node.
//
// systemd names its process in SYSTEMD_EXEC_PID from release 248 on, see systemd.exec(5). With
// older ones, a process counts that is asked to report its state.
func ownUnit(groups string, getenv func(string) string, pid int) string {
	started := getenv("SYSTEMD_EXEC_PID")
	if started == strconv.Itoa(pid) || started == "" && getenv("NOTIFY_SOCKET") != "" {
		return parseUnit(groups)
	}
	return ""
}

// parseUnit returns the last part of the control group whose name ends with .service, see
// systemd.unit(5) and cgroups(7). It returns "" for the services of a user's own manager, which are
// below user.slice: another command starts these.
func parseUnit(groups string) string {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(fields) < 3 || fields[1] != "" && fields[1] != "name=systemd" || strings.HasPrefix(fields[2], "/user.slice/") {
			continue
		}
		for group := fields[2]; len(group) > 1; group = path.Dir(group) { // a unit may divide its group
			if name := path.Base(group); strings.HasSuffix(name, ".service") {
				return name
			}
		}
	}
	return ""
}
