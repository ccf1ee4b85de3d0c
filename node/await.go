package node

import (
	"context"
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	awaitInterval         = 500 * time.Millisecond // between attempts
	awaitReminderInterval = 30 * time.Second       // between log lines about the same wait
)

// awaitResource calls try until it succeeds. It is for resources that may appear while the machine
// boots, such as an address, an interface or a name server. It returns the error of try without
// retrying if the node is not run by Serve or if mayAppear returns false. If ctx is done, the
// error wraps ctx.Err().
func (n *Node) awaitResource(ctx context.Context, try func() error, mayAppear func() bool) error {
	var reminded time.Time
	for {
		err := try()
		if err == nil || !n.restart.isServed || !mayAppear() {
			return err
		}
		if time.Since(reminded) >= awaitReminderInterval {
			reminded = time.Now()
			n.logger.Warn("a resource that the node needs is not available yet; waiting", "error", err)
			n.supervisor.ExtendStart(fmt.Sprintf("Waiting for a resource that is not available yet: %v", err))
		}
		if sleep.For(ctx, awaitInterval) != nil {
			return fmt.Errorf("still waiting after this error: %v: %w", err, ctx.Err())
		}
	}
}
