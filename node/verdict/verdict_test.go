package verdict

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

var now = time.Date(2026, 11, 22, 12, 4, 12, 0, time.UTC)

// states maps the symbols in a picture to member states.
var states = map[rune]string{
	'+': "alive", '-': "failed", '.': "stopped", '?': "suspect", '~': "syncing", 'l': "syncing", 'L': "failed", 'd': "draining", 'j': "joining",
}

// learners lists the symbols for nodes that do not count toward N yet.
const learners = "lL"

// views converts a picture to views. Each line describes one node: its name, its reports on the
// nodes a, b, c and so on, and "w" if it accepts writes. A report is one symbol, or a space for an
// unknown node. A node without reports does not respond.
func views(picture ...string) (all []client.View) {
	for i, line := range picture {
		name, says, _ := strings.Cut(line, ":")
		id := fmt.Sprintf("%032x", i+1)
		view := client.View{ID: id, Server: "http://" + addressOf(i)}
		if says == "" {
			view.Err = errors.New("connection refused")
			all = append(all, view)
			continue
		}
		signs, writes, _ := strings.Cut(says, "|")
		m := client.Members{Cluster: "snakes", Self: name, SelfID: id, Writable: writes == "w", Protected: true}
		for k, sign := range signs {
			if sign == ' ' {
				continue
			}
			learner := strings.ContainsRune(learners, sign)
			if !learner && sign != 'j' {
				m.Known++
			}
			if sign == '+' || sign == '?' || sign == 'd' || sign == '~' {
				m.Alive++
			}
			other, _, _ := strings.Cut(picture[k], ":")
			m.Members = append(m.Members, client.Member{
				ID: fmt.Sprintf("%032x", k+1), Name: other, Address: addressOf(k), State: states[sign], Learner: learner,
				Since: now.Add(-4*time.Minute - 12*time.Second), Version: "1.0.0",
			})
		}
		m.Quorum = m.Known/2 + 1
		view.Members = m
		all = append(all, view)
	}
	return all
}

func addressOf(i int) string { return fmt.Sprintf("10.0.0.%d:9000", i+1) }

// told returns the word and the sentence, followed by the word and description of each problem. It
// omits the first problem if the sentence starts with it.
func told(v Verdict) []string {
	lines := []string{fmt.Sprintf("%s: %s", v.Word, v.Sentence)}
	for i, p := range v.Problems {
		if i == 0 && p.Word == v.Word && strings.HasPrefix(v.Sentence, strings.TrimSuffix(p.What, ".")) {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s: %s", p.Word, p.What))
	}
	return lines
}

const since = "2026-11-22T12:00:00Z (4m12s ago)"

func TestVerdictOfPictures(t *testing.T) {
	for _, row := range []struct {
		name    string
		picture []string
		want    []string
	}{
		{"three are well", []string{"a:+++|w", "b:+++|w", "c:+++|w"}, []string{
			"OK: All 3 members are alive and serve reads and writes. Reads and writes continue if 1 of them fails.",
		}},
		{"five are well", []string{"a:+++++|w", "b:+++++|w", "c:+++++|w", "d:+++++|w", "e:+++++|w"}, []string{
			"OK: All 5 members are alive and serve reads and writes. Reads and writes continue if 2 of them fail.",
		}},
		{"two are well", []string{"a:++|w", "b:++|w"}, []string{
			"OK: Both members are alive and serve reads and writes. Reads and writes stop if one of them fails.",
		}},
		{"alone", []string{"a:+|w"}, []string{
			"OK: The only member is alive and serves reads and writes. There is no other copy of the data.",
			"OK: This is a single-node cluster.",
		}},
		{"one is dead", []string{"a:++-|w", "b:++-|w", "c"}, []string{
			"DEGRADED: c failed at " + since + ". Reads and writes continue. They stop if one more fails.",
		}},
		{"one has noticed first", []string{"a:++-|w", "b:+++|w", "c"}, []string{
			"DEGRADED: c failed at " + since + ". Reads and writes continue. They stop if one more fails.",
		}},
		{"one of five is dead", []string{"a:++++-|w", "b:++++-|w", "c:++++-|w", "d:++++-|w", "e"}, []string{
			"DEGRADED: e failed at " + since + ". Reads and writes continue. They continue if 1 more fails.",
		}},
		{"one was stopped, one hangs", []string{"a:++.?+|w", "b:++.?+|w", "c", "d", "e:++.?+|w"}, []string{
			"DEGRADED: c was stopped at " + since + " (and 1 other problem). Reads and writes continue. They continue if 1 more fails.",
			"DEGRADED: d has not responded to the other nodes since " + since + ". It is not yet marked as failed.",
		}},
		{"two of three are dead", []string{"a:+--|", "b", "c"}, []string{
			"NO WRITES: Reads and writes fail: 1 of 3 members is alive, but a quorum is 2. b and c failed, the last one at " + since + ".",
		}},
		{"one is cut off", []string{"a:++-|w", "b:++-|w", "c:--+|"}, []string{
			"SPLIT: Some members cannot reach each other: a and b | c. Only a and b serve reads and writes.",
			"SPLIT: Network partition: these groups of nodes are running but cannot reach each other: a and b | c.",
		}},
		{"the cut is new", []string{"a:++?|w", "b:++?|w", "c:??+|"}, []string{
			"SPLIT: Some members cannot reach each other: a and b | c. Only a and b serve reads and writes.",
			"SPLIT: Network partition: these groups of nodes are running but cannot reach each other: a and b | c.",
		}},
		{"nobody has a majority", []string{"a:++--|", "b:++--|", "c:--++|", "d:--++|"}, []string{
			"NO WRITES: Reads and writes fail, because some members cannot reach each other: a and b | c and d.",
			"NO WRITES: Reads and writes fail: 2 of 4 members are alive, but a quorum is 3.",
			"SPLIT: Network partition: these groups of nodes are running but cannot reach each other: a and b | c and d.",
		}},
		{"each has forgotten the other", []string{"a:+ |w", "b: +|w"}, []string{
			"SPLIT: Some members cannot reach each other: a | b. Only a and b serve reads and writes.",
			"SPLIT: Network partition: these groups of nodes are running but cannot reach each other: a | b.",
			"DEGRADED: The nodes disagree about the number of members: a knows 1, b knows 1.",
		}},
		{"two reach each other by the third alone", []string{"a:++-|w", "b:+++|w", "c:-++|w"}, []string{
			"DEGRADED: a is running, but c cannot reach it (and 1 other problem). Reads and writes continue. They stop if one more fails.",
			"DEGRADED: c is running, but a cannot reach it.",
		}},
		{"one direction is cut", []string{"a:+++|w", "b:+++|w", "c:+?+|w"}, []string{
			"DEGRADED: b is running, but c cannot reach it. Reads and writes continue. They continue if 1 of the members fails.",
		}},
		{"one has just been started again", []string{"a:++-|w", "b:++-|w", "c:--~|"}, []string{
			"OK: All 3 members are alive and serve reads and writes. Reads and writes stop if one more fails.",
		}},
		{"one cannot be asked from here", []string{"a:+++|w", "b:+++|w", "c"}, []string{
			"OK: All 3 members are alive and serve reads and writes. Reads and writes continue if 1 of them fails.",
			"OK: c is alive according to other nodes, but is unreachable from this machine: connection refused.",
		}},
		{"one is on its way in", []string{"a:++l|w", "b:++l|w", "c"}, []string{
			"OK: Both members are alive and serve reads and writes. Reads and writes stop if one of them fails.",
			"OK: c is catching up.",
		}},
		{"one died on its way in", []string{"a:++L|w", "b:++L|w", "c"}, []string{
			"DEGRADED: c, which has not become a member yet, failed at " + since + ". Reads and writes continue. They stop if one of the members fails.",
		}},
		{"one catches up", []string{"a:++~|w", "b:++~|w", "c"}, []string{
			"DEGRADED: c is catching up. Reads and writes continue. They stop if one more fails.",
		}},
		{"one drains", []string{"a:++d|w", "b:++d|w", "c"}, []string{
			"DEGRADED: c has been draining since " + since + "; clients should use other nodes. Reads and writes continue. They continue if 1 of the members fails.",
		}},
		{"the roster is news to one", []string{"a:+++|w", "b:+++|w", "c: ++|w"}, []string{
			"DEGRADED: The nodes disagree about the number of members: a and b know 3, c knows 2. Reads and writes continue. They stop if one of the members fails.",
		}},
		{"nobody answers", []string{"a", "b"}, []string{
			"NO WRITES: No node is responding.",
			"NO WRITES: http://10.0.0.1:9000 is not responding: connection refused.",
			"NO WRITES: http://10.0.0.2:9000 is not responding: connection refused.",
		}},
	} {
		all := views(row.picture...)
		got := Of(all, now)
		if diff := cmp.Diff(row.want, told(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", row.name, diff)
		}
		checkInvariants(t, row.name, got)
		if got.Sentence == "No node is responding." {
			continue // its problems are in the order of the servers
		}
		slices.Reverse(all)
		if diff := cmp.Diff(told(got), told(Of(all, now))); diff != "" {
			t.Errorf("%s, asked in another order (-one +other):\n%s", row.name, diff)
		}
	}
}

func checkInvariants(t *testing.T, name string, v Verdict) {
	t.Helper()
	worst := OK
	for _, p := range v.Problems {
		if compareWords(p.Word, worst) > 0 {
			worst = p.Word
		}
		if p.Code == "" || p.Severity == "" || p.What == "" || p.Do == "" || p.Command == "" {
			t.Errorf("%s: got %+v, want all said", name, p)
		}
		for _, harm := range []string{"forget", "recover", "leave"} {
			if strings.HasPrefix(p.Command, "snakes "+harm) {
				t.Errorf("%s: what is to be done first is %s, which cannot be undone", name, p.Command)
			}
		}
	}
	if v.Word != worst || v.Sentence == "" {
		t.Errorf("%s: got %s with problems up to %s and sentence %q", name, v.Word, worst, v.Sentence)
	}
}

// These problems come from a node's reports about itself and its disk.
func TestVerdictTellsWhatANodeHasWithItself(t *testing.T) {
	for _, row := range []struct {
		name    string
		ails    func(m *client.Members)
		word    Word
		what    string
		command string
	}{
		{"clock", func(m *client.Members) {
			m.Unready = []client.Unready{{Check: "clock", Why: "this clock is 2s ahead"}}
		}, Degraded, "b: this clock is 2s ahead.", "timedatectl status"},
		{"latched", func(m *client.Members) {
			m.Disk.Latched = true
			m.Unready = []client.Unready{{Check: "disk writable", Why: "The disk failed."}, {Check: "default write level reachable", Why: "The disk failed."}}
		}, Degraded, "The disk of b failed.", "dmesg | tail -n 30"},
		{"full", func(m *client.Members) {
			m.Disk.Full = true
			m.Unready = []client.Unready{{Check: "disk writable", Why: "No room."}}
		}, Degraded, "The disk of b is full.", "df -h"},
		{"nearly full", func(m *client.Members) { m.Disk.Size, m.Disk.Free = 1000, 49 }, OK, "b has 4% of its disk space left.", "df -h"},
		{"held", func(m *client.Members) { m.Disk.Held, m.Disk.HeldCause = 2, "is a directory" }, OK, "b has 2 records only in its journal, because it cannot write a file: is a directory.", "snakes events --server http://10.0.0.2:9000"},
		{"few inodes", func(m *client.Members) {
			m.Disk = client.Disk{Size: 1000, Free: 40, Inodes: 1000, FreeInodes: 31}
		}, OK, "b has 3% of its inodes left, and each key needs one.", "df -i"},
		{"out of inodes", func(m *client.Members) {
			m.Disk = client.Disk{Size: 1000, Free: 400, Inodes: 1000, Full: true}
			m.Unready = []client.Unready{{Check: "disk writable", Why: "No room."}}
		}, Degraded, "The disk of b is full.", "df -i"},
		{"unread", func(m *client.Members) { m.Disk.Damaged, m.Disk.DamageCause = 2, "permission denied" }, Degraded, "b cannot read 2 of its records: permission denied.", "snakes events --server http://10.0.0.2:9000"},
		{
			"lost writes", func(m *client.Members) { m.Disk.Lost = new(time.Date(2026, 12, 22, 1, 2, 3, 0, time.UTC)) }, Degraded,
			"b may be missing writes: part of its journal has been unreadable since 2026-12-22 01:02 UTC, and the writes in that part may not exist on any other member.", "dmesg | tail -n 30",
		},
		{"differs", func(m *client.Members) { m.Differs = true }, Degraded, "b has diverged: its records differ from those of most members, although it has seen the same writes.", "snakes status --wait ready --timeout 10m --server http://10.0.0.2:9000"},
		{"damaged", func(m *client.Members) { m.Disk.Damaged = 2 }, Degraded, "b cannot read 2 of its records.", "snakes events --server http://10.0.0.2:9000"},
		{"exposed", func(m *client.Members) { m.Exposed = true }, Insecure, "Any client that can connect to b can read and write all keys.", "snakes secret secret.txt --tokens tokens.txt"},
		{
			"unknown time", func(m *client.Members) { m.TimeUnknown = true }, OK,
			"Locks, new TTLs and reads of keys with a TTL fail on b: the cluster time is unknown, because no other member's clock has agreed since the machine booted.", "timedatectl status",
		},
		{
			"clock alone", func(m *client.Members) { m.ClockAlone = true }, OK,
			"The clock of b is not synchronised: if the clock is wrong after all machines have been powered off, keys with a TTL expire too early or too late.", "timedatectl",
		},
		{"open to clients", func(m *client.Members) { m.OpenToClients = true }, OK, "Any client that can connect to b can read, write and delete all keys: the cluster secret only authenticates nodes.", CreateTokenFile},
		{"catching up", func(m *client.Members) {
			m.Members[1].State, m.Members[1].Progress = "syncing", &client.Progress{Pulled: 3, Offered: 9}
			m.Unready = []client.Unready{{Check: "synced", Why: "this node catches up with the others, and has fetched 3 of 9 keys"}}
		}, Degraded, "b is catching up: it has 3 of 9 keys.", "snakes status --wait ready --timeout 10m --server http://10.0.0.2:9000"},
		{"waiting for what is lost", func(m *client.Members) {
			m.Members[1].State, m.Members[1].Progress = "syncing", &client.Progress{Awaited: 1}
			m.Unready = []client.Unready{{Check: "synced", Why: "this node waits until 1 more member is back"}}
		}, Degraded, "b: this node waits until 1 more member is back.", "snakes status --wait ready --timeout 10m --server http://10.0.0.2:9000"},
		{"a learner", func(m *client.Members) {
			m.Members[1].State, m.Members[1].Learner = "syncing", true
			m.Unready = []client.Unready{{Check: "synced", Why: "it catches up"}}
		}, OK, "b: it catches up.", "snakes status --wait ready --timeout 10m --server http://10.0.0.2:9000"},
		{"joining", func(m *client.Members) {
			m.Members = m.Members[1:2]
			m.Members[0].State = "joining"
			m.Unready = []client.Unready{{Check: "joined", Why: "nobody was reached"}, {Check: "synced", Why: "it catches up"}, {Check: "default write level reachable", Why: "not joined"}}
		}, Degraded, "b: nobody was reached.", "snakes events --server http://10.0.0.2:9000"},
		{"draining", func(m *client.Members) {
			m.Members[1].State = "draining"
			m.Unready = []client.Unready{{Check: "staying", Why: "it is to stop"}}
		}, Degraded, "b has been draining since " + since + "; clients should use other nodes.", "snakes undrain --server http://10.0.0.2:9000"},
		{"what is not known here", func(m *client.Members) {
			m.Unready = []client.Unready{{Check: "mood", Why: "bad"}}
		}, Degraded, "b: bad.", "snakes events --server http://10.0.0.2:9000"},
		{
			"a certificate of ninety days", func(m *client.Members) {
				m.Certificate = &client.Lifetime{Begins: now.AddDate(0, 0, -61), Ends: now.AddDate(0, 0, 29)}
			}, OK, "The TLS certificate of b expires at " + now.AddDate(0, 0, 29).Format(time.RFC3339) + ".",
			"openssl s_client -connect 10.0.0.2:9000 < /dev/null 2> /dev/null | openssl x509 -noout -subject -dates",
		},
		{
			"an old CA", func(m *client.Members) {
				m.Certificate = &client.Lifetime{Begins: now.AddDate(-9, 0, 0), Ends: now.AddDate(1, 0, 0)}
				m.Members[1].Settings = &client.Settings{TLS: true, CA: "01"}
			}, OK, "The certificate authority of b expires at " + now.AddDate(1, 0, 0).Format(time.RFC3339) + ".",
			"mkdir new && snakes secret --ca new/ca.key",
		},
		{
			"a certificate that has ended", func(m *client.Members) {
				m.Certificate = &client.Lifetime{Begins: now.AddDate(0, 0, -90), Ends: now.Add(-time.Second)}
			}, Degraded, "The TLS certificate of b expired at " + now.Add(-time.Second).Format(time.RFC3339) + ", so clients reject it.",
			"openssl s_client -connect 10.0.0.2:9000 < /dev/null 2> /dev/null | openssl x509 -noout -subject -dates",
		},
		{
			"a secret that it cannot read again", func(m *client.Members) { m.FileProblems = []string{"secret file: open secret.txt: permission denied"} },
			Degraded, "b will fail to start if it is restarted: secret file: open secret.txt: permission denied.", "snakes events --server http://10.0.0.2:9000",
		},
		{
			"rejected Redis commands", func(m *client.Members) {
				m.RedisRejections = []client.RedisRejection{{Command: "xadd", Code: "UNSUPPORTED", Feature: "streams", Count: 3, Client: "10.0.0.7:4000", Last: now}}
			},
			OK, "b has rejected Redis commands in the last hour. Applications often ignore such errors.",
			"redis-cli -u redis://10.0.0.2:9000 client list",
		},
		{"another release", func(m *client.Members) { m.Members[1].Version = "1.1.0" }, OK, "Members run different versions: 1.0.0 on a and c, 1.1.0 on b.", "snakes members --server http://10.0.0.1:9000"},
	} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		row.ails(&all[1].Members)
		got := Of(all, now)
		checkInvariants(t, row.name, got)
		if got.Word != row.word || len(got.Problems) != 1 || got.Problems[0].What != row.what || got.Problems[0].Command != row.command {
			t.Errorf("%s: got %+v\nwant %s with one problem, %q and %q", row.name, got, row.word, row.what, row.command)
		}
	}
}

func TestVerdictSaysWhenTooFewMembersCountForReads(t *testing.T) {
	all := views("a:+~~|w", "b:+~~|w", "c:+~~|w")
	for i := range all[1:] {
		all[i+1].Members.Unready = []client.Unready{{Check: "synced", Why: "it catches up"}}
	}
	want := "Reads and writes fail, because too few members have caught up."
	if got := Of(all, now); got.Sentence != want {
		t.Errorf("got %q, want %q", got.Sentence, want)
	}
}

func TestVerdictNamesWhyASingleNodeTakesNoWrites(t *testing.T) {
	all := views("a:+|")
	all[0].Members.Disk.Latched = true
	all[0].Members.Unready = []client.Unready{{Check: "disk writable", Why: "The disk failed."}, {Check: "default write level reachable", Why: "x"}}
	got := Of(all, now)
	if want := "Writes fail, but reads continue: the disk of a failed."; got.Word != NoWrites || got.Sentence != want {
		t.Errorf("got %s: %s, want %s: %s", got.Word, got.Sentence, NoWrites, want)
	}
}

func TestVerdictTellsOfANodeThatIsStarting(t *testing.T) {
	all := views("a:++-|w", "b:++-|w", "c:")
	all[2].Err = &client.Error{Status: 503, Code: "not-ready", Detail: "This node is starting, and has read 45% of the journal."}
	v := Of(all, now)
	if want := "c failed at " + since + ", but it is responding: This node is starting, and has read 45% of the journal."; v.Problems[0].What != want {
		t.Errorf("got %q, want %q", v.Problems[0].What, want)
	}
	if want := "snakes status --wait ready"; !strings.HasPrefix(v.Problems[0].Command, want) {
		t.Errorf("got the command %q, want %s", v.Problems[0].Command, want)
	}
}

// No member is left, and f is the only joining node that has all data.
func TestVerdictLeadsOutThroughANodeThatHasTheData(t *testing.T) {
	all := views("a", "b", "c", "d:   j", "e:--- ll", "f:--- ll")
	all[3].Members.Known, all[3].Members.Alive = 1, 1 // it knows only itself
	all[5].Members.Members[4].Synced = true
	got := Of(all, now).Problems[0]
	if want := "Reads and writes fail: 0 of 3 members are alive"; !strings.HasPrefix(got.What, want) {
		t.Errorf("got %q, want %s", got.What, want)
	}
	if want := "snakes forget a --force --server http://10.0.0.6:9000"; got.LastResort == nil || got.LastResort.Command != want {
		t.Errorf("got %+v, want %s", got.LastResort, want)
	}
}

func TestVerdictForgetsByIDWhereNamesAreEqual(t *testing.T) {
	all := views("a:++-|w", "b:++-|w", "c")
	all[0].Members.Members[2].Name, all[1].Members.Members[2].Name = "b", "b"
	all[1].Members.Members[2].Blocks = 7
	got := Of(all, now).Problems
	if len(got) != 1 || got[0].LastResort == nil || got[0].LastResort.Command != "snakes forget 00000000000000000000000000000003 --server http://10.0.0.1:9000" {
		t.Errorf("got %+v, want b to be forgotten by its id", got)
	}
	if len(got) == 1 && !strings.HasPrefix(got[0].What, "b at 10.0.0.3:9000 failed") {
		t.Errorf("got %q, want to read which b it is", got[0].What)
	}
	if len(got) == 1 && !strings.Contains(got[0].What, "7 tombstones are kept for it") {
		t.Errorf("got %q, want that it is waited for", got[0].What)
	}
}

func TestVerdictTellsWhatToDoAboutACertificate(t *testing.T) {
	all := views("a:++|w", "b")
	all[1].Err = fmt.Errorf("no server answered: %w", &tls.CertificateVerificationError{Err: errors.New("it has another name")})
	problems := Of(all, now).Problems
	if len(problems) != 1 || !strings.Contains(problems[0].Do, "--cacert") {
		t.Errorf("got %+v", problems)
	}
}

func TestCommandsGoByTLSWhereTheNodesDo(t *testing.T) {
	all := views("a:++d|w", "b:++d|w", "c")
	for i := range all {
		all[i].Members.TLS = true
	}
	got := Of(all, now).Problems
	if want := "snakes undrain --server https://10.0.0.3:9000"; len(got) != 1 || got[0].Command != want {
		t.Errorf("got %+v, want %q", got, want)
	}
}

func TestCommandsCanBePasted(t *testing.T) {
	if got, want := snakesCommand("undrain", "http://[::1]:9000"), "snakes undrain --server 'http://[::1]:9000'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAgoHasTwoUnits(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0s", 59 * time.Second: "59s", 252 * time.Second: "4m12s", 3*time.Hour + 5*time.Minute: "3h5m", 50 * time.Hour: "2d2h",
	} {
		if got := text.Ago(d); got != want {
			t.Errorf("%v: got %s, want %s", d, got, want)
		}
	}
}

// The available service appears both in the sentence and in a machine-readable field.
func TestVerdictSaysWhatWorks(t *testing.T) {
	for _, row := range []struct {
		picture []string
		disks   string
		want    Service
		begins  string
	}{
		{[]string{"a:+++|w", "b:+++|w", "c:+++|w"}, "", ReadsAndWrites, "All 3 members are alive and serve reads and writes."},
		{[]string{"a:+--|", "b", "c"}, "", Nothing, "Reads and writes fail: "},
		{[]string{"a:+++|", "b:+++|", "c:+++|"}, "ff ", ReadsOnly, "Writes fail, but reads continue: "},
		{[]string{"a:+~~|w", "b:+~~|w", "c:+~~|w"}, "", Nothing, "Reads and writes fail, because too few members have caught up."},
		{[]string{"a", "b"}, "", Nothing, "No node is responding."},
	} {
		all := views(row.picture...)
		ail(all, row.disks)
		for i := range all {
			if m := &all[i].Members; i > 0 && strings.Contains(row.picture[0], "~") {
				m.Members[i].Progress = &client.Progress{}
				m.Unready = []client.Unready{{Check: "synced", Why: all[i].Members.Self + " is catching up"}}
			}
		}
		if got := Of(all, now); got.Serves != row.want || !strings.HasPrefix(strings.TrimPrefix(got.Sentence, "b: "), row.begins) {
			t.Errorf("%v: got %q: %s\nwant %q: %s", row.picture, got.Serves, got.Sentence, row.want, row.begins)
		}
	}
}

// The first command restarts the member. It uses systemd if the responding node runs as a service.
func TestVerdictStartsMissingMembersAsTheOthersRun(t *testing.T) {
	for _, row := range []struct{ unit, want string }{
		{"", "snakes status --wait alive=3 --timeout 10m --server http://10.0.0.1:9000"},
		{"snakes.service", "sudo systemctl start snakes.service"},
	} {
		for _, picture := range [][]string{{"a:+--|", "b", "c"}, {"a:++-|w", "b:++-|w", "c"}} {
			all := views(picture...)
			for i := range all {
				all[i].Members.Unit = row.unit
			}
			p := Of(all, now).Problems
			if len(p) != 1 || p[0].Command != row.want || !strings.HasPrefix(p[0].Do, "Start ") {
				t.Errorf("%v in unit %q: got %+v, want one problem with %s", picture, row.unit, p, row.want)
			}
		}
	}
}
