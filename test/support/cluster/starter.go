package cluster

import (
	"runtime"
	"sync"
)

// starter executes functions on one OS thread that never exits. killWithTest ties a process to the
// thread that started it, and Go terminates a thread when a goroutine that is locked to it returns.
var starter = sync.OnceValue(func() chan<- func() {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		for call := range calls {
			call()
		}
	}()
	return calls
})

// runOnStarter calls f on the starter's thread and returns its error. Calls are serialized.
func runOnStarter(f func() error) error {
	done := make(chan error, 1)
	starter() <- func() { done <- f() }
	return <-done
}
