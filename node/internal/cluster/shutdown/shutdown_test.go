package shutdown

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestStepsHaveAMomentEvenIfTheTimeIsUsedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		r := Runner{Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
		quick := func(context.Context) error { time.Sleep(MinStepTime / 2); return nil }
		if err := r.Run(t.Context(), []Step{{Awaited: "a", Deadline: time.Now(), Run: quick}, {Awaited: "b", Deadline: time.Now(), Run: quick}}); err != nil || log.Len() > 0 {
			t.Errorf("got error %v, log %q; want neither", err, log.String())
		}
	})
}
