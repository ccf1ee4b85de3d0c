package tuning

import (
	"os"
	"runtime/debug"
)

// AbortOnCrash makes a crash print all goroutine stacks and raise SIGABRT, on platforms with
// signals. By default Go exits with 2, which here means an invalid command line, so a supervisor
// might not restart the node. This covers panics, fatal runtime errors and an external SIGABRT,
// such as from a watchdog (see dopanic_m and sighandler in package runtime).
//
// SIGABRT normally writes a core dump, which would contain the cluster secret and values and could
// fill the node's disk. Core dumps are therefore disabled unless GOTRACEBACK is set.
func AbortOnCrash() {
	debug.SetTraceback("crash")
	if os.Getenv("GOTRACEBACK") == "" {
		disableCoreDumps()
	}
}
