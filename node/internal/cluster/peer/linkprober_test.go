package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/secret"
)

// neighboursOf returns n live neighbours.
func neighboursOf(n int) (all []membership.Neighbour) {
	for i := range n {
		all = append(all, membership.Neighbour{
			ID: fmt.Sprintf("%032x", i+1), Name: fmt.Sprintf("n%d", i+1), Address: fmt.Sprintf("10.0.0.%d:9000", i+1), Live: true,
		})
	}
	return all
}

// newTestProber returns a prober for all, whose probes and connection attempts have the given
// results.
func newTestProber(all *[]membership.Neighbour, check func(small bool) error, connect error) *LinkProber {
	return NewLinkProber(func() []membership.Neighbour { return *all }, func(ctx context.Context, _, _ string) error {
		return check(usesSmallPackets(ctx))
	}, func(context.Context, string) error { return connect }, hclog.NewNullLogger())
}

func TestAWayTellsWhatKeepsAnAnswerAway(t *testing.T) {
	late := fmt.Errorf("consent at node x: %w", context.DeadlineExceeded)
	always := func(err error) func(bool) error { return func(bool) error { return err } }
	network := func(op string, err error) error { return fmt.Errorf("post: %w", &net.OpError{Op: op, Err: err}) }
	for name, row := range map[string]struct {
		check   func(small bool) error
		connect error
		deaf    bool
		want    client.Cause // of a node that is not live
	}{
		"an answer":         {always(nil), nil, false, ""},
		"no UDP":            {always(nil), nil, true, client.CauseUDP},
		"an old node's no":  {always(&remoteError{"that makes no sense", errkind.ErrBadMessage}), nil, false, ""},
		"its process ended": {always(network("dial", os.NewSyscallError("connect", transport.ErrRefused))), nil, false, client.CauseRefused},
		"no route":          {always(network("dial", transport.ErrHostUnreachable)), nil, false, client.CauseNoRoute},
		"no address yet":    {always(network("dial", transport.ErrNetworkUnreachable)), nil, false, client.CauseNoNetwork},
		"firewall":          {always(late), late, false, client.CauseSilent},
		"firewall, refused": {always(late), transport.ErrRefused, false, client.CauseRefused},
		"frozen":            {always(late), nil, false, client.CauseHangs},
		"tunnel": {func(small bool) error {
			if small {
				return nil
			}
			return late
		}, nil, false, client.CauseLarge},
		"another secret":            {always(fmt.Errorf("prove: %w", secret.ErrOtherSecret)), nil, false, client.CauseSecret},
		"it has another secret":     {always(network("remote error", errors.New("tls: bad certificate"))), nil, false, client.CauseSecret},
		"clocks":                    {always(fmt.Errorf("hours apart: %w", x509.CertificateInvalidError{Reason: x509.Expired})), nil, false, client.CauseClock},
		"another node":              {always(fmt.Errorf("%w: node b", errkind.ErrMisdirected)), nil, false, client.CauseOtherNode},
		"a web server":              {always(fmt.Errorf("%w: status 404", errkind.ErrBadMessage)), nil, false, client.CauseNotSnakes},
		"an old release":            {always(fmt.Errorf("%w: commit e7419cd", errkind.ErrProtocol)), nil, false, client.CauseRelease},
		"something new of Go's TLS": {always(errors.New("tls: what is this")), nil, false, client.CauseHangs},
	} {
		w := newTestProber(new([]membership.Neighbour), row.check, row.connect)
		if got := w.probeLink(t.Context(), membership.Neighbour{UDPBlocked: row.deaf}); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
		if row.want == client.CauseHangs {
			row.want = ""
		}
		if got := w.probeLink(t.Context(), membership.Neighbour{UDPBlocked: row.deaf, Live: true}); got != row.want {
			t.Errorf("%s, and it is live: got %q, want %q", name, got, row.want)
		}
	}
}

func TestProbeFindsASecretOnOneSide(t *testing.T) {
	rejection := func(status int, node string) error {
		return checkResponder(&http.Response{StatusCode: status, Header: http.Header{"Snakes-Node": {node}}}, "id")
	}
	plain := fmt.Errorf("authenticate: %w", tls.RecordHeaderError{})
	for name, row := range map[string]struct {
		err    error
		isNode bool
		want   client.Cause
	}{
		"the peer has no secret":    {plain, true, client.CauseSecret},
		"a web server without TLS":  {plain, false, client.CauseNotSnakes},
		"the peer has a secret":     {rejection(403, "b"), true, client.CauseSecret},
		"the peer has tokens":       {rejection(401, "b"), true, client.CauseSecret},
		"the peer requires TLS":     {rejection(400, "b"), true, client.CauseSecret},
		"a web server with a login": {rejection(401, ""), false, client.CauseNotSnakes},
		"nothing listens":           {transport.ErrRefused, false, client.CauseRefused},
	} {
		p := newTestProber(new([]membership.Neighbour), func(bool) error { return row.err }, nil)
		p.IsNode = func(context.Context, string) (bool, error) { return row.isNode, nil }
		if got := p.probeLink(t.Context(), membership.Neighbour{}); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
		if row.want != client.CauseSecret {
			row.want = ""
		}
		if got := p.probeLink(t.Context(), membership.Neighbour{Stopped: true}); got != row.want {
			t.Errorf("%s, after a shutdown: got %q, want %q", name, got, row.want)
		}
	}
}

// One failed probe does not report a problem, and one successful probe clears it.
func TestTroubleIsWhatIsFoundTwice(t *testing.T) {
	all := neighboursOf(1)
	w := newTestProber(&all, nil, nil)
	w.chooseTargets(time.Now())
	for i, step := range []struct{ found, want client.Cause }{
		{client.CauseHangs, ""},
		{"", ""},
		{client.CauseHangs, ""},
		{client.CauseSilent, ""},
		{client.CauseSilent, client.CauseSilent},
		{client.CauseHangs, client.CauseSilent},
		{client.CauseHangs, client.CauseHangs},
		{"", ""},
	} {
		w.recordResult(all[0], step.found, time.Now())
		got := client.Cause("")
		if told := w.Problems(); len(told) > 0 {
			got = told[0].Cause
		}
		if got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestOneProbeConfirmsOnlyTheSilenceOfASuspectPeer(t *testing.T) {
	for cause, want := range map[client.Cause]int{client.CauseSilent: 1, client.CauseRefused: 0, client.CauseHangs: 0} {
		peers := neighboursOf(1)
		peers[0].Live = false
		prober := newTestProber(&peers, nil, nil)
		prober.recordResult(peers[0], cause, time.Now())
		if got := prober.Problems(); len(got) != want {
			t.Errorf("after one probe found %q: got %+v, want %d problems", cause, got, want)
		}
	}
}

// A peer that responds over TCP but not UDP is probed immediately, although it is live.
func TestBlockedPacketsAreLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	all := neighboursOf(3)
	w := newTestProber(&all, func(bool) error { return nil }, nil)
	w.logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	now := time.Now()
	for range 4 {
		now = now.Add(probeInterval)
		for _, to := range w.chooseTargets(now) {
			w.recordResult(to, w.probeLink(t.Context(), to), now)
		}
		all[1].UDPBlocked = true
	}
	if got := strings.Count(log.String(), "node is unreachable"); got != 1 || !strings.Contains(log.String(), "node=n2") {
		t.Errorf("want one warning, of n2:\n%s", log.String())
	}
}

// A problem with a peer's old address does not apply to its new one.
func TestTroubleEndsWithTheAddress(t *testing.T) {
	all := neighboursOf(1)
	w := newTestProber(&all, nil, nil)
	before := w.chooseTargets(time.Now())[0]
	w.recordResult(before, client.CauseSilent, time.Now())
	w.recordResult(before, client.CauseSilent, time.Now())
	if told := w.Problems(); len(told) != 1 {
		t.Fatalf("got %+v, want the trouble", told)
	}
	all[0].Address = "10.0.0.101:9000"
	next := w.chooseTargets(time.Now())
	if told, cause := w.Problems(), w.recordSource(all[0].ID, "10.0.0.101:4711"); len(told) != 0 || cause != "" {
		t.Errorf("it has another address: got %+v, and it is told %q", told, cause)
	}
	if len(next) != 1 {
		t.Errorf("the way to the new address is not looked at")
	}
	w.recordResult(before, client.CauseSilent, time.Now()) // a look that had begun before
	if told := w.Problems(); len(told) != 0 {
		t.Errorf("a late answer from the old address: got %+v", told)
	}
}

// A problem from while a peer was down does not apply once it is live again.
func TestTroubleEndsWhenTheNodeIsBack(t *testing.T) {
	all := neighboursOf(1)
	all[0].Live = false
	w := newTestProber(&all, nil, nil)
	w.chooseTargets(time.Now())
	for range 2 {
		w.recordResult(all[0], client.CauseRefused, time.Now())
	}
	if told := w.Problems(); len(told) != 1 {
		t.Fatalf("got %+v, want the trouble", told)
	}
	all[0].Live = true
	if told := w.Problems(); len(told) != 0 {
		t.Errorf("it is back: got %+v", told)
	}
	w.recordResult(all[0], client.CauseRefused, time.Now())
	if told := w.Problems(); len(told) != 1 {
		t.Errorf("it is live and refuses connections all the same: got %+v", told)
	}
}

// The probe rate must not grow with the size of a healthy cluster, and must stay bounded when all
// links fail.
func TestWhatWaysCostDoesNotGrowWithTheCluster(t *testing.T) {
	looks := func(nodes int, live bool) (n int) {
		all := neighboursOf(nodes)
		w := newTestProber(&all, nil, nil)
		now := time.Now()
		for _, one := range all { // it has met them all
			w.recordResult(one, "", now)
		}
		for i := range all {
			all[i].Live = live
		}
		seen := make(map[string]bool)
		for range 60 {
			now = now.Add(probeInterval)
			for _, to := range w.chooseTargets(now) {
				seen[to.ID] = true
				w.recordResult(to, "", now)
				n++
			}
		}
		if len(seen) < min(nodes, 60/int(idleProbeInterval/probeInterval)) {
			t.Errorf("of %d nodes %d were looked at", nodes, len(seen))
		}
		return n
	}
	if few, many := looks(3, true), looks(50, true); few != many || few > 60 {
		t.Errorf("with 3 nodes %d looks a minute, with 50 %d", few, many)
	}
	if got := looks(50, false); got > 60*maxProbes {
		t.Errorf("with 50 nodes gone %d looks a minute", got)
	}
}

func TestATroubleTellsWhereANodeComesFrom(t *testing.T) {
	all := neighboursOf(2)
	w := newTestProber(&all, nil, nil)
	w.chooseTargets(time.Now())
	for _, one := range all {
		w.recordResult(one, client.CauseSilent, time.Now())
		w.recordResult(one, client.CauseSilent, time.Now())
	}
	if cause := w.recordSource(all[0].ID, "192.0.2.7:4711"); cause != client.CauseSilent {
		t.Errorf("a node that asks is told %q", cause)
	}
	w.recordSource(all[1].ID, "10.0.0.2:4711")
	told := w.Problems()
	if len(told) != 2 || told[0].Source != "192.0.2.7" || told[1].Source != "" {
		t.Errorf("got %+v, want the source of the first alone, which is not where it says that it is", told)
	}
	w.RecordReverseCause(all[1].ID, "large-packets")
	if got := w.Problems()[1].Back; got != client.CauseLarge {
		t.Errorf("it says what keeps it away: got %q", got)
	}
	w.recordResult(all[1], client.CauseRefused, time.Now())
	if got := w.Problems()[1].Back; got != "" {
		t.Errorf("it has ended: got %q, which it said before", got)
	}
	all = all[:1]
	if got := w.Problems(); len(got) != 1 || !strings.HasPrefix(got[0].Name, "n1") {
		t.Errorf("one was forgotten: got %+v", got)
	}
}

func TestANodeIsToldFromOtherServers(t *testing.T) {
	serve := func(h http.Handler) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	ssh, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ssh.Close() })
	go func() {
		for {
			conn, err := ssh.Accept()
			if err != nil {
				return
			}
			fmt.Fprint(conn, "SSH-2.0-OpenSSH_9.2\r\n")
			conn.Close()
		}
	}()
	config := fakes()
	p := NewClient(ClientConfig{Hello: func() membership.Hello { return membership.Hello{} }})
	t.Cleanup(p.Close)
	for address, want := range map[string]bool{
		serve(newAnswering(config)): true, serve(http.NotFoundHandler()): false, ssh.Addr().String(): false,
	} {
		if got, err := p.IsNode(t.Context(), address); got != want || err != nil {
			t.Errorf("%s: got %t and %v, want %t", address, got, err, want)
		}
	}
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if got, err := p.IsNode(expired, ssh.Addr().String()); got || err == nil {
		t.Errorf("after a timeout: got %t and %v, want false and an error", got, err)
	}
}

func TestALinkIsOneWayOnlyWhileRequestsArriveBetweenFailedProbes(t *testing.T) {
	all := neighboursOf(1)
	p := newTestProber(&all, nil, nil)
	probe := func(now time.Time) bool {
		p.chooseTargets(now)
		p.recordResult(all[0], client.CauseSilent, now)
		problems := p.Problems()
		return len(problems) == 1 && problems[0].OneWay
	}
	p.chooseTargets(time.Now())
	p.recordSource(all[0].ID, "127.0.0.1:1")
	for range 3 {
		if probe(time.Now()) {
			t.Error("a request from before the failure counts")
		}
	}
	p.recordSource(all[0].ID, "127.0.0.1:1")
	if !probe(time.Now()) {
		t.Error("a request during the failure does not count")
	}
	if probe(time.Now().Add(oneWayTime)) {
		t.Error("an old request counts")
	}
}
