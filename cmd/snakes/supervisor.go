package main

import (
	"fmt"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node"
)

// notifySupervisor makes the node report its state to systemd, or to another supervisor that has
// set NOTIFY_SOCKET. Without that variable it changes nothing.
func (n *nodeCommand) notifySupervisor(cfg *node.Config) error {
	if n.getenv("NOTIFY_SOCKET") == "" {
		return nil
	}
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		return cli.NewUsageError(
			fmt.Sprintf("invalid watchdog settings: %v", err),
			"systemd sets WATCHDOG_USEC and WATCHDOG_PID, see sd_watchdog_enabled(3).",
		)
	}
	cfg.Watchdog = interval
	cfg.Notify = func(state string) error {
		_, err := daemon.SdNotify(false, state)
		return err
	}
	return nil
}
