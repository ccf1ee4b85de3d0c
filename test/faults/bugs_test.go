package faults

import (
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/histories"
)

// patch replaces one piece of the source code of snakes. The zero value changes nothing.
type patch struct {
	file     string // relative to the module root
	old, new string // old must occur exactly once
	imports  string // an import declaration that new needs, if any
}

// bug is a planted defect, and the conditions under which the checkers must find it.
type bug struct {
	name  string
	patch patch
	// causes lists the anomalies that follow from the defect. Only these count as a detection.
	causes []history.Anomaly
	fault  string // the fault that exposes the bug
	within int    // the limit of rounds: many times the average, because each round is a random trial

	// These override the fields of the fault, unless they are zero.
	plain, mixed, database string
	args                   []string
	mount                  string
	interval               time.Duration
	load                   int
}

// wideInterval is an interval between faults in which the cluster recovers and serves 'snakes
// check'. The check excuses a failed request if no majority was available within a few seconds of
// it, and cannot notice a lost write without reading it.
const wideInterval = 12 * time.Second

// comparingInterval is the interval between faults for a bug that only makes replicas differ.
// 'snakes check' reports a difference after all members have been available for 15 s.
const comparingInterval = 30 * time.Second

// bugs are changes that look harmless, or like optimizations.
var bugs = []bug{
	{
		name: "acknowledged before the sync",
		patch: patch{
			file: "disk/journal/journal.go",
			old:  "err := s.file.Sync()\n\tif err == nil && j.end",
			new:  "err := error(nil)\n\tif err == nil && j.end",
		},
		causes: []history.Anomaly{history.LostWrite, history.StaleRead},
		fault:  "power cut of all", within: 20, interval: wideInterval,
		// Each round of tombstone collection saves the peers' reports, with which all nodes detect the
		// loss themselves and serve no more requests. This age delays even the first round by minutes.
		args: []string{"--tombstone-age", "24h"},
	},
	{
		name: "sync of directories skipped",
		patch: patch{
			file: "disk/journalfs.go",
			old:  "{ return j.dir.Sync() }",
			new:  "{ return nil }",
		},
		causes: []history.Anomaly{history.LostWrite, history.StaleRead},
		fault:  "power cut of all after large writes", within: 100, mount: "noauto_da_alloc", load: 100,
		args: []string{"--tombstone-age", "24h"}, // as above
	},
	{
		name: "live list used as N",
		patch: patch{
			file: "replication/internal/quorum/view.go",
			old:  "\tfor _, ids := range v.LevelRosters() {\n",
			new: `var live []string
				for _, m := range v.Members {
					if m.Live {
						live = append(live, m.ID)
					}
				}
				for _, ids := range [][]string{live} {
				`,
		},
		// 'snakes check' does not know the partition, but sees that each side misses the other's
		// writes.
		causes: []history.Anomaly{histories.ServedByMinority, history.StaleRead, history.LostWrite},
		fault:  "one node partitioned", within: 40,
	},
	{
		name: "read repair after the reply",
		patch: patch{
			file: "replication/internal/coordinator/read.go",
			old:  "\t\t\tvote.TransferTime = more\n\t\t}\n\t}\n\treturn done\n",
			new:  "\t\t\tvote.TransferTime, vote.State, done = more, quorum.Acked, true\n\t\t}\n\t}\n\treturn done\n",
		},
		causes: []history.Anomaly{history.NonMonotonicRead},
		fault:  "slow sync of two and a cut link", within: 120, plain: "q",
	},
	{
		name: "tombstones collected early",
		patch: patch{
			file: "replication/internal/repair/stability.go",
			old:  "pulledFrom{id, pulled(id)}",
			new:  "pulledFrom{id, local}",
		},
		// The node that missed the delete keeps the value, and a read may spread it again.
		causes: []history.Anomaly{history.RevivedKey, history.DivergedReplicas},
		fault:  "node down while keys are deleted", within: 20,
	},
	{
		name: "replicas count toward a quorum",
		patch: patch{
			file: "replication/internal/quorum/view.go",
			old:  "\tfor _, ids := range v.LevelRosters() {\n",
			new: `rosters := v.LevelRosters()
				for _, spare := range v.Members {
					down := slices.IndexFunc(rosters[0], func(id string) bool { m, _ := v.Member(id); return !m.Live })
					if down >= 0 && spare.Replica && spare.Live {
						rosters = [][]string{slices.Clone(rosters[0])}
						rosters[0][down] = spare.ID
					}
				}
				for _, ids := range rosters {
				`,
		},
		// A replica takes the seat of a member that is down, so both sides have a majority.
		causes: []history.Anomaly{histories.ServedByMinority, history.StaleRead, history.LostWrite},
		fault:  "replicas partitioned with one member", within: 20,
	},
	{
		name: "tombstones do not wait for replicas",
		patch: patch{
			file: "replication/internal/repair/stability.go",
			old:  "&& !member.Vacant {",
			new:  "&& !member.Vacant && !member.Replica {",
		},
		causes: []history.Anomaly{history.RevivedKey, history.DivergedReplicas},
		fault:  "replica down while keys are deleted", within: 20,
	},
	{
		name: "replica assigns its own timestamp",
		patch: patch{
			file: "replication/internal/replica/replica.go",
			old:  "\toutcomes := r.applyKeeping(records, source, r.Store.Apply)\n",
			new: `given := records
				records = append([]kv.Record(nil), records...)
				for i := range records {
					if records[i].Version.Origin != r.origin {
						records[i].Version.Timestamp = r.Clock.Next()
					}
				}
				outcomes := r.applyKeeping(records, source, r.Store.Apply)
				for i := range outcomes {
					if outcomes[i].Current.Version == records[i].Version {
						outcomes[i].Current.Version = given[i].Version
					}
				}
				`,
		},
		causes: []history.Anomaly{history.AmbiguousVersion, history.DivergedReplicas},
		fault:  "kill -9 of one", within: 40,
	},
	{
		name: "seen sets merged before the records are durable",
		patch: patch{
			file: "replication/internal/repair/pull.go",
			old:  "\tvar records, incomplete uint64\n",
			new: `var records, incomplete uint64
				if err := s.cfg.Replica.Store.Unite(opened.Seen); err != nil {
					return 0, err
				}
				`,
		},
		causes: []history.Anomaly{history.DivergedReplicas},
		fault:  "kill -9 during catch-up", within: 40, interval: comparingInterval,
	},
	{
		name: "promises do not reject older records",
		patch: patch{
			file: "disk/apply.go",
			old:  "r.Version.Compare(promised.Floor()) < 0 {",
			new:  "r.Version.Compare(promised.Floor()) < 0 && r.Key == \"\" {",
		},
		// Two updates of the same value both succeed: conditional writes, increments or lock
		// requests.
		causes: []history.Anomaly{history.NotLinearizable, history.LostWrite, history.BrokenLock},
		fault:  "delay and jitter", within: 300, plain: "cm", load: 100,
	},
	{
		name: "increment retried after an unknown outcome",
		patch: patch{
			file: "replication/internal/coordinator/proposer.go",
			old:  "len(p.maybeAccepted) > 0 {\n\t\t\treturn p.proposeAgain",
			new:  "len(p.maybeAccepted) > 1<<20 {\n\t\t\treturn p.proposeAgain",
		},
		causes: []history.Anomaly{history.AppliedTwice},
		fault:  "delay and jitter", within: 160, plain: "m", load: 60,
	},
	{
		name: "late update joins a round",
		patch: patch{
			file: "replication/internal/coordinator/updatequeue.go",
			old:  "return applyAll(updates, ",
			new:  "updates = c.updates.snapshot(t)\nreturn applyAll(updates, ",
		},
		causes: []history.Anomaly{history.NotLinearizable},
		fault:  "inbound packets delayed", within: 120,
	},
	{
		name: "superseded write is resent",
		patch: patch{
			file: "replication/internal/coordinator/write.go",
			old:  "if !w.isEarly() {",
			new:  "if false {",
		},
		causes: []history.Anomaly{history.AppliedTwice},
		fault:  "short pauses", within: 160, plain: "m",
	},
	{
		name: "WATCH on a missing key ignores tombstones",
		patch: patch{
			file: "node/internal/database/engine/tx.go",
			old:  "return stamp > w.asOf",
			new:  "return false",
		},
		causes: []history.Anomaly{history.NotLinearizable},
		fault:  "short pauses", within: 60, database: "m",
	},
	{
		name: "members that gossip has forgotten are not dialed",
		patch: patch{
			file: "membership/discovery.go",
			old:  "|| d.hasMetSince(target, began) {",
			new:  "|| d.hasMetSince(target, began) || d.view.Snapshot().Joined() {",
		},
		// All nodes are partitioned, because 'snakes check' accepts that a minority stays
		// unavailable.
		causes: []history.Anomaly{histories.LastingPartition},
		fault:  "long partition of all nodes", within: 1,
	},
	{
		name: "writes wait for an unresponsive member",
		patch: patch{
			file: "replication/internal/request/grace.go",
			old:  "return min(timeout, full), timeout < full",
			new:  "return max(timeout, 4*time.Second), false",
		},
		causes: []history.Anomaly{history.DefaultLevelOutage},
		fault:  "frozen node", within: 40, mixed: "q", interval: wideInterval,
	},
	{
		name: "default level requires failed members",
		patch: patch{
			file: "replication/internal/quorum/quorum.go",
			old:  "min(3, n, live)",
			new:  "min(3, n, max(n, live))",
		},
		causes: []history.Anomaly{history.DefaultLevelOutage},
		fault:  "kill -9 of one", within: 20, mixed: "q", interval: wideInterval,
	},
}

// control is a build without any of the planted bugs, in which the checkers must not detect one.
type control struct {
	name          string
	patch         patch
	failsRequests bool // the checkers must report history.FailedRequest
}

const putHandler = "func (a *API) putKey(w *web.Response, r *http.Request, args arguments) error {\n"

var controls = []control{
	{name: "unmodified"},
	{
		name: "2 percent of PUTs rejected",
		patch: patch{
			file: "node/internal/http/api/keys.go",
			old:  putHandler,
			new: putHandler + `if controlrand.IntN(50) == 0 {
					return w.Send(503, "application/problem+json", []byte("{\"written\":false}"))
				}
				`,
			imports: `import controlrand "math/rand/v2"`,
		},
		failsRequests: true,
	},
}

// moduleRoot returns the directory of the module.
func moduleRoot(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(strings.TrimSpace(string(out)))
}

// apply returns the path of the patch's file, and its text with the patch.
func (p patch) apply(t *testing.T, root string) (source, text string) {
	t.Helper()
	source = filepath.Join(root, filepath.FromSlash(p.file))
	content, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(content), p.old); n != 1 {
		t.Fatalf("%s contains %q %d times, want once", p.file, p.old, n)
	}
	text = strings.Replace(string(content), p.old, p.new, 1)
	if p.imports != "" {
		text = strings.Replace(text, "\nimport ", "\n"+p.imports+"\nimport ", 1)
	}
	return source, text
}

// TestEachPlantedBugHasAPlace runs in the default tier, so that a change to the patched code is
// noticed without the system tests.
func TestEachPlantedBugHasAPlace(t *testing.T) {
	root := moduleRoot(t)
	patches := map[string]patch{}
	for _, b := range bugs {
		patches[b.name] = b.patch
	}
	for _, b := range messageBugs {
		patches[b.name] = b.patch
	}
	for _, c := range controls {
		if c.patch != (patch{}) {
			patches[c.name] = c.patch
		}
	}
	for name, p := range patches {
		t.Run(name, func(t *testing.T) {
			source, text := p.apply(t, root)
			if _, err := parser.ParseFile(token.NewFileSet(), source, text, parser.SkipObjectResolution); err != nil {
				t.Error(err)
			}
		})
	}
}

// A slow machine can make requests fail and delay recovery, so neither is evidence of a bug.
func TestNoPlantedBugIsDetectedBySlowness(t *testing.T) {
	for _, b := range bugs {
		bySlowness := slices.Contains(b.causes, history.FailedRequest) || slices.Contains(b.causes, histories.SlowRecovery)
		if len(b.causes) == 0 || bySlowness {
			t.Errorf("%s: is detected by %q, want anomalies that only a defect causes", b.name, b.causes)
		}
	}
}
