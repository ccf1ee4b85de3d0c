// Package machinetime reads what the kernel knows about time: the uptime, the ID of the current boot,
// and whether the wall clock is synchronised. Only Linux provides them.
package machinetime
