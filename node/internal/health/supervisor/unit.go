package supervisor

import (
	"os"
	"path"
	"strconv"
	"strings"
)

// FindUnit returns the systemd unit whose main process this is, or "".
func FindUnit() string {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "" // not on Linux
	}
	return ownUnit(string(groups), os.Getenv, os.Getpid())
}

// ownUnit returns the unit named in groups, the content of /proc/self/cgroup, if pid is the process
// that systemd started for it. Otherwise it returns "". For example, a node that cron started is in
// cron.service, but starting that unit does not start a node.
//
// Since version 248, systemd identifies that process in SYSTEMD_EXEC_PID; see systemd.exec(5). With
// older versions, a set NOTIFY_SOCKET is taken as the evidence.
func ownUnit(groups string, getenv func(string) string, pid int) string {
	started := getenv("SYSTEMD_EXEC_PID")
	if started == strconv.Itoa(pid) || started == "" && getenv("NOTIFY_SOCKET") != "" {
		return parseUnit(groups)
	}
	return ""
}

// parseUnit returns the last element of the cgroup path that ends in .service; see systemd.unit(5)
// and cgroups(7). It returns "" for user services, which are below user.slice, because they are
// started with a different command.
func parseUnit(groups string) string {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(fields) < 3 {
			continue
		}
		isSystemd := fields[1] == "" || fields[1] == "name=systemd" // cgroup v2 or v1
		if !isSystemd || strings.HasPrefix(fields[2], "/user.slice/") {
			continue
		}
		for group := fields[2]; len(group) > 1; group = path.Dir(group) { // a unit may create nested cgroups
			if name := path.Base(group); strings.HasSuffix(name, ".service") {
				return name
			}
		}
	}
	return ""
}
