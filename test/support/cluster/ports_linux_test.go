package cluster

import (
	"context"
	"os/exec"
	"sync"
	"testing"
)

func TestACheckedPortIsFreeWhileOtherTestsStartProcesses(t *testing.T) {
	port, err := processPorts.allocate()
	Must(t, err)
	started, done := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	starting.Go(func() {
		defer done()
		for range 100 {
			if err := exec.Command("true").Run(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for started.Err() == nil {
		Must(t, CheckPort(port))
	}
}
