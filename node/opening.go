package node

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
)

const (
	// startReportInterval is the time between two reports of a node that still reads its data. If
	// it is done before the first report, the node simply starts.
	startReportInterval = time.Second
	// startExtension is how long the supervisor is asked to wait for the next report.
	startExtension = time.Minute
)

// startReporter reports the progress of a node that reads its data, in the log, to the supervisor
// and over HTTP.
type startReporter struct {
	node     *Node
	ctx      context.Context // ends the start
	next     time.Time       // of the next report
	progress atomic.Pointer[string]
	server   *web.Server // nil before the first report
	err      error       // why the node cannot start, if the data is not the reason
}

// openStore opens the data directory. If that takes long, it also opens the port and reports the
// progress there. If ctx ends, it returns the error of ctx.
func (n *Node) openStore(ctx context.Context) (err error) {
	r := &startReporter{node: n, ctx: ctx, next: time.Now().Add(startReportInterval)}
	n.store, err = disk.Open(disk.Config{
		Dir: n.cfg.Data, Logger: n.logger.Named("disk"), CheckpointBytes: checkpointBytes(n.cfg.CheckpointBytes, processMemory()), CacheBytes: n.cfg.CacheBytes,
		DirtyBytes: processMemory() / dirtyFraction, Synced: n.recordSync, Opening: r.report,
	})
	r.close()
	if r.err != nil {
		return r.err
	}
	return err
}

// report is the callback disk.Config.Opening.
func (r *startReporter) report(p disk.Opening) error {
	if r.err = r.ctx.Err(); r.err != nil || time.Now().Before(r.next) {
		return r.err
	}
	r.next = time.Now().Add(startReportInterval)
	progress := fmt.Sprintf("%d%% of the %s", 100*p.Done/p.Total, p.What)
	r.progress.Store(&progress)
	if r.server == nil {
		if r.err = r.node.listen(r.ctx, p.Node); r.err != nil {
			return r.err
		}
		r.server = web.NewServer(r.newHandler(), r.node.cfg.Logger.Named("http"))
		r.server.Start(r.node.newListener(r.node.refuseRedis(r.reject)))
	}
	r.node.logger.Info("loading data", "read", progress)
	r.node.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\nSTATUS=Starting at %s: read %s", startExtension.Microseconds(), r.node.address, progress))
	return nil
}

// close stops the server of r. The node itself serves all later connections.
func (r *startReporter) close() {
	if r.server != nil {
		r.server.End(lastRequestTimeout)
	}
}

func (r *startReporter) newHandler() http.Handler {
	return r.node.newOutsideHandler("started", r.reject, func() error { return fmt.Errorf("this node has read %s", *r.progress.Load()) })
}

func (r *startReporter) reject() error {
	return errkind.Errorf(errkind.ErrStarting, "This node is starting, and has read %s. Retry, or use another member.", *r.progress.Load())
}
