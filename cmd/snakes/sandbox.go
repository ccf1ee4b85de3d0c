package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/text"
)

// hiddenDirs maps the directories that snakes.service cannot see to the settings that hide them.
var hiddenDirs = map[string]string{
	"/home": "ProtectHome", "/root": "ProtectHome", "/run/user": "ProtectHome",
	"/tmp": "PrivateTmp", "/var/tmp": "PrivateTmp",
}

// explainSandbox returns a suggested fix if the systemd sandbox may have caused err, and otherwise
// "". Without a supervisor, it only checks for permission errors.
func (p program) explainSandbox(err error, cfg node.Config) string {
	const edit = `run "systemctl edit snakes" and, under [Service], add`
	isPort := isA[*net.OpError](err)
	isDenied := errors.Is(err, syscall.EACCES) && !isPort
	if p.getenv("NOTIFY_SOCKET") == "" {
		if isDenied && !errors.Is(err, node.ErrFile) { // as in a container whose volume belongs to root
			return adviseOwner(cfg.Data)
		}
		if failed, ok := errors.AsType[*fs.PathError](err); ok && isDenied {
			return adviseOwner(failed.Path)
		}
		return ""
	}
	if errors.Is(err, syscall.EROFS) {
		return fmt.Sprintf("snakes.service can only write to /var/lib/snakes. "+
			"Mount your disk there, or %s: ReadWritePaths=%s", edit, cfg.Data)
	}
	if errors.Is(err, syscall.EACCES) && isPort {
		return fmt.Sprintf("Ports below 1024 need a capability: %s both AmbientCapabilities=CAP_NET_BIND_SERVICE "+
			"and CapabilityBoundingSet=CAP_NET_BIND_SERVICE. They have no effect with PrivateUsers=yes.", edit)
	}
	if !isDenied && !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	path := cfg.Data
	place := "/var/lib/snakes, or mount your disk there"
	if failed, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, node.ErrFile) {
		path = failed.Path
		place = "/etc/snakes"
	}
	for dir, setting := range hiddenDirs {
		if strings.HasPrefix(filepath.Clean(path), dir+"/") {
			return fmt.Sprintf("snakes.service cannot access %s (%s=yes). Move the data or file to %s.",
				dir, setting, place)
		}
	}
	if isDenied {
		return adviseOwner(path)
	}
	return ""
}

// warnOfUnreachableContainer warns if a node in a container listens on localhost only by default.
func (p program) warnOfUnreachableContainer(cfg node.Config) {
	if cfg.Bind == "" && cfg.SecretFile == "" && (p.getenv("container") != "" || os.Getpid() == 1) {
		cfg.Logger.Warn("this node listens only on localhost, so published ports and other containers " +
			"cannot reach it; pass --bind 0.0.0.0, with SNAKES_PASSWORD, --secret-file and --token-file, " +
			"or --insecure")
	}
}

// adviseOwner suggests a command that gives this process's user access to path. In a container, the
// user may have only a numeric ID.
func adviseOwner(path string) string {
	self := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	if known, err := user.LookupId(strconv.Itoa(os.Getuid())); err == nil {
		self = known.Username + ":"
	}
	chown := "chown -R"
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		chown = "mkdir -p " + text.Quote(path) + " && chown -R"
	} else if err == nil && !info.IsDir() {
		chown = "chown"
	}
	return fmt.Sprintf("The node runs as the user %s, which needs access to this path: %s %s %s",
		strings.TrimSuffix(self, ":"), chown, text.Quote(self), text.Quote(path))
}
