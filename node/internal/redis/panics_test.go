package redis

import (
	"sync/atomic"
	"testing"
)

func TestAPanicInACommandIsCountedAndClosesTheConnection(t *testing.T) {
	var panics atomic.Int32
	client := newCluster().start(t, func(config *Config) {
		config.Ready = func() error { panic("in a command") }
		config.OnPanic = func() { panics.Add(1) }
	}).dial()
	client.send("ping")
	client.wantEnd()
	awaitCondition(t, "one counted panic", func() bool { return panics.Load() == 1 }) // the connection closes first
}
