package api

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

func (a *API) getHealthy(w *web.Response, _ *http.Request, _ arguments) error { return sendHealthy(w) }

func sendHealthy(w *web.Response) error {
	return w.Send(http.StatusOK, web.PlainText, []byte("healthy\n"))
}

// getReady reports readiness in plain text, for operators and load balancers. Load balancers poll
// frequently, so a 503 from this endpoint is not logged as a failure.
func (a *API) getReady(w *web.Response, r *http.Request, _ arguments) error {
	var remarks []string
	if err := a.Coordinator.Writable(); errkind.LacksOnlySpace(err) {
		remarks = append(remarks, fmt.Sprintf("new data is rejected: %v", errkind.PublicWriteError(err)))
	}
	if of, percent := a.diskStatus().Scarce(); of != "" {
		remarks = append(remarks, fmt.Sprintf("nearly full: the disk has %d%% of its %s left", percent, of))
	}
	if lost := a.diskStatus().Lost; lost != nil {
		remarks = append(remarks,
			fmt.Sprintf("writes may be missing: %s; to accept the loss, run: snakes recover --accept-loss",
				verdict.Missing(*lost)))
	}
	if a.ClockUnsynchronised() {
		remarks = append(remarks, "this machine's clock is not synchronised: "+verdict.ClockRisk)
	}
	for _, problem := range a.FileProblems() {
		remarks = append(remarks, "this node will fail to start after a restart: "+problem)
	}
	return a.sendReadiness(w, a.readinessChecks(), remarks, a.describeLinkProblems)
}

// describeLinkProblems describes the connectivity problems between this node and its peers, which
// may explain why the node is not ready.
func (a *API) describeLinkProblems() (all []string) {
	self, _ := a.Cluster.Snapshot().Member(a.Self)
	for _, t := range a.LinkProblems() {
		if t.Cause != "" {
			all = append(all,
				fmt.Sprintf("this node cannot reach %s at %s: %s", t.Name, t.Address, verdict.Why(t, t.Cause)))
		}
		if t.Back != "" {
			all = append(all,
				fmt.Sprintf("%s cannot reach this node at %s: %s",
					t.Name, self.Address, verdict.Why(client.LinkProblem{}, t.Back)))
		}
	}
	return all
}

// sendReadiness responds with 200 if all checks pass, and otherwise with 503. The body has one line
// per check and remark. If a check fails, it also has the lines from explain.
func (g *Guard) sendReadiness(w *web.Response, checks []check, remarks []string, explain func() []string) error {
	status := http.StatusOK
	var text strings.Builder
	for _, check := range checks {
		if check.err == nil {
			fmt.Fprintf(&text, "[+] %s\n", check.name)
			continue
		}
		status = http.StatusServiceUnavailable
		fmt.Fprintf(&text, "[-] %s: %v\n", check.name, check.err)
	}
	if g.Exposed {
		remarks = append(remarks, "INSECURE: anyone who can reach this node can read and write all data")
	}
	if status != http.StatusOK {
		remarks = append(remarks, explain()...)
		w.Quiet = true
		w.Header().Set("Retry-After", "1")
	}
	for _, remark := range remarks {
		fmt.Fprintf(&text, "[!] %s\n", remark)
	}
	return w.Send(status, web.PlainText, []byte(text.String()))
}

// RoutesWithoutCluster returns the health routes of a node that is not running as part of a
// cluster. They report the node as healthy but not ready, with fails as the result of the named
// check.
func (g *Guard) RoutesWithoutCluster(name string, fails func() error) func(web.HandleFunc) {
	return func(route web.HandleFunc) {
		route("/-/healthy", token.None, func(w *web.Response, _ *http.Request) error {
			return sendHealthy(w)
		}, http.MethodGet, http.MethodHead)
		route("/-/ready", token.None, func(w *web.Response, r *http.Request) error {
			return g.sendReadiness(w, []check{{name, fails()}}, nil, func() []string { return nil })
		}, http.MethodGet, http.MethodHead)
	}
}

// Ready returns the first reason why this node is not ready, or nil.
func (a *API) Ready() error {
	for _, c := range a.readinessChecks() {
		if c.err != nil {
			return c.err
		}
	}
	return nil
}

func (a *API) getMetrics(w *web.Response, r *http.Request, _ arguments) error {
	var text bytes.Buffer
	if err := a.Metrics.WriteFor(&text, a.policy.Grant); err != nil {
		return err
	}
	return w.Send(http.StatusOK, metrics.ContentType, text.Bytes())
}

// check is the result of one readiness check. err is nil if the check passed. Its text is public,
// so it must not reveal keys or paths.
type check struct {
	name string
	err  error
}

func (a *API) readinessChecks() []check {
	s := a.Cluster.Snapshot()
	self, _ := s.Member(a.Self)
	var staying error
	switch {
	case a.Drained():
		staying = errors.New("this node is drained; restart it or send POST /-/undrain to put it back into service")
	case self.State == membership.Draining:
		staying = errors.New("this node is stopping or leaving the cluster")
	}
	return slices.Concat(
		[]check{{"joined", a.Cluster.JoinProblem()}, {"synced", a.checkSynced(s, self)}},
		a.writeChecks(),
		[]check{{"clock", a.Monitor.Skew()}, {"staying", staying}},
	)
}

// writeChecks returns the readiness checks for writes. If full disks block writes in the whole
// cluster, no other node would serve clients better. The node then stays ready, so that load
// balancers keep routing reads and the deletes that free space.
func (a *API) writeChecks() []check {
	err := a.Coordinator.Writable()
	disk := replication.DiskOf(a.Store.Writable())
	if errkind.LacksOnlySpace(err) && (disk == "" || disk == replication.DiskFull) {
		return []check{{"reads and deletes available", nil}}
	}
	return []check{{"disk writable", a.checkDisk()}, {"default write level reachable", errkind.PublicWriteError(err)}}
}

// checkSynced returns an error unless this node has caught up and is a full member.
func (a *API) checkSynced(s *membership.Snapshot, self membership.Member) error {
	switch {
	case self.Synced && self.Counted && s.Announcing:
		return errors.New("this node has caught up and is informing the other members")
	case self.Synced && self.Counted:
		return a.CheckMerged()
	case self.Synced && s.Joined():
		return errors.New("this node has caught up and is waiting for a majority of the members to admit it")
	}
	progress := ""
	p := a.Syncer.Progress()
	switch {
	case p.Offered > 0:
		progress = fmt.Sprintf(", and has fetched %d of %d keys", p.Pulled, p.Offered)
	case p.Awaited > 0:
		progress = fmt.Sprintf(", and is waiting until %s back online; if that will never happen, see snakes recover",
			verdict.Count(p.Awaited, "more member is", "more members are"))
	}
	return errors.New("this node is catching up with the other members" + progress)
}

// checkDisk returns an error if this node's disk does not accept writes.
func (a *API) checkDisk() error {
	var d verdict.Disks
	d.Add(a.Name(), string(replication.DiskOf(a.Store.Writable())))
	if d.Count() == 0 {
		return nil
	}
	return errors.New(d.What())
}
