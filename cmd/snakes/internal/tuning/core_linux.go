package tuning

import "golang.org/x/sys/unix"

// disableCoreDumps disables core dumps of this process. RLIMIT_CORE would not be enough, because it
// does not apply to dumps that go to a handler such as systemd-coredump (see core(5)) or to a
// socket (see coredump_sock_connect in fs/coredump.c).
//
// Child processes may still dump core. As a side effect, other processes of the same user can no
// longer read this process's memory; see PR_SET_DUMPABLE in prctl(2).
func disableCoreDumps() {
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // fails only for invalid arguments
}
