package faults

import (
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// bug is a defect that is planted into the program by replacing one piece of its source.
type bug struct {
	name     string
	file     string        // relative to the module root
	old, new string        // old must occur exactly once
	fault    string        // the fault that exposes the bug
	within   int           // the limit of rounds: many times the average, because each round is a random trial
	plain    string        // the settings of most clients, if not the default
	mount    string        // mount options of the disks, if the fault has disks
	apart    time.Duration // overrides fault.apart
	load     int           // overrides fault.load
}

// excused is the distance between faults for bugs that only cause timeouts. 'snakes check' excuses a
// timeout if no majority was available within a few seconds of it, and the next fault may hit another
// node.
const excused = 12 * time.Second

// bugs are changes that look harmless, or like optimizations.
var bugs = []bug{
	{
		name: "acknowledged before the sync", file: "disk/journal/journal.go",
		old: "err := s.file.Sync()\n\tif err == nil && j.end", new: "err := error(nil)\n\tif err == nil && j.end",
		fault: "power cut of all", within: 20,
	},
	{
		name: "sync of directories skipped", file: "disk/journalfs.go",
		old: "{ return j.dir.Sync() }", new: "{ return nil }",
		fault: "power cut of all", within: 400, mount: "noauto_da_alloc",
	},
	{
		name: "live list used as N", file: "replication/internal/quorum/view.go",
		old:   "\tfor _, ids := range v.LevelRosters() {\n",
		new:   "\tvar live []string\n\tfor _, m := range v.Members {\n\t\tif m.Live {\n\t\t\tlive = append(live, m.ID)\n\t\t}\n\t}\n\tfor _, ids := range [][]string{live} {\n",
		fault: "one cut off", within: 40,
	},
	{
		name: "read repair after the answer", file: "replication/internal/coordinator/read.go",
		old:   "\t\t\tvote.TransferTime = more\n\t\t}\n\t}\n\treturn done\n",
		new:   "\t\t\tvote.TransferTime, vote.State, done = more, quorum.Acked, true\n\t\t}\n\t}\n\treturn done\n",
		fault: "slow sync of two and a cut link", within: 120, plain: "q",
	},
	{
		name: "tombstones collected early", file: "replication/internal/repair/stability.go",
		old: "if !p.pulled.Has(v.Dot) {", new: "if p.pulled == nil {",
		fault: "away while keys are deleted", within: 20,
	},
	{
		name: "replica that stamps its own time", file: "replication/internal/replica/replica.go",
		old: "\toutcomes := r.applyKeeping(records, source, r.Store.Apply)\n",
		new: "\tgiven := records\n\trecords = append([]kv.Record(nil), records...)\n\tfor i := range records {\n\t\tif records[i].Version.Origin != r.origin {\n\t\t\trecords[i].Version.Timestamp = r.Clock.Next()\n\t\t}\n\t}\n" +
			"\toutcomes := r.applyKeeping(records, source, r.Store.Apply)\n\tfor i := range outcomes {\n\t\tif outcomes[i].Current.Version == records[i].Version {\n\t\t\toutcomes[i].Current.Version = given[i].Version\n\t\t}\n\t}\n",
		fault: "kill -9 of one", within: 40,
	},
	{
		name: "seen sets united before the records are durable", file: "replication/internal/repair/pull.go",
		old:   "\tvar records, incomplete uint64\n",
		new:   "\tvar records, incomplete uint64\n\tif err := s.cfg.Replica.Store.Unite(opened.Seen); err != nil {\n\t\treturn 0, err\n\t}\n",
		fault: "kill -9 while it catches up", within: 120,
	},
	{
		name: "promises let older records pass", file: "disk/apply.go",
		old: "< 0 && !(exists && newer == 0) {", new: "< 0 && r.Key == \"\" {",
		fault: "delay and jitter", within: 160, plain: "c", load: 60,
	},
	{
		name: "a count is made again though it may have taken place", file: "replication/internal/coordinator/proposer.go",
		old: "; len(p.maybeAccepted) > 0 {", new: "; len(p.maybeAccepted) > 1<<20 {",
		fault: "delay and jitter", within: 160, plain: "n", load: 60,
	},
	{
		name: "a late update joins a round", file: "replication/internal/coordinator/updatequeue.go",
		old: "return applyAll(updates, ", new: "updates = c.updates.snapshot(t)\nreturn applyAll(updates, ",
		fault: "one hears all late", within: 120, plain: "m",
	},
	{
		name: "a superseded write is sent again", file: "replication/internal/coordinator/write.go",
		old: "w.Quorum().Upgraded && !w.isEarly() {", new: "false {",
		fault: "short pauses", within: 160, plain: "m",
	},
	{
		name: "a rejected SET counts as a blind write", file: "node/redis/internal/executor/run.go",
		old: "t.steps[0].Reply.Kind == resp.Error {", new: "t.steps[0].Reply.Kind == resp.Error && !entry.Changed {",
		fault: "short pauses", within: 20, plain: "m",
	},
	{
		name: "WATCH on a missing key ignores tombstones", file: "node/redis/internal/executor/transaction.go",
		old: "if current.Version.IsZero() {", new: "if current.Version.IsZero() || current.Deleted {",
		fault: "short pauses", within: 60, plain: "m",
	},
	{
		name: "members that gossip has forgotten are not dialed", file: "membership/discovery.go",
		old: "|| m.hasMetSince(target, began) {", new: "|| m.hasMetSince(target, began) || m.Snapshot().Joined() {",
		fault: "split of more than a minute", within: 1,
	},
	{
		name: "a silent member is waited for", file: "replication/internal/kv/deadline.go",
		old: "DefaultSilence = 950 * time.Millisecond", new: "DefaultSilence = 4 * time.Second",
		fault: "frozen node", within: 20, apart: excused,
	},
	{
		name: "members that are away are asked for, too", file: "replication/internal/quorum/quorum.go",
		old: "min(3, n, live)", new: "min(3, n, max(n, live))",
		fault: "kill -9 of one", within: 10, apart: excused,
	},
}

// root is the directory of the module.
func root(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(strings.TrimSpace(string(out)))
}

// spoil returns the path of the file that the bug is planted into, and its text with the bug.
func (b bug) spoil(t *testing.T, root string) (source, text string) {
	t.Helper()
	source = filepath.Join(root, filepath.FromSlash(b.file))
	content, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(content), b.old); n != 1 {
		t.Fatalf("%s has %d places for this bug, want one: %q", b.file, n, b.old)
	}
	return source, strings.Replace(string(content), b.old, b.new, 1)
}

// TestEachPlantedBugHasAPlace runs in the default tier, so that a change to the patched code is noticed
// without the system tests.
func TestEachPlantedBugHasAPlace(t *testing.T) {
	root := root(t)
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			source, text := b.spoil(t, root)
			if _, err := parser.ParseFile(token.NewFileSet(), source, text, parser.SkipObjectResolution); err != nil {
				t.Error(err)
			}
		})
	}
}
