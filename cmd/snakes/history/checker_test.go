package history

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/protocol7/snakes/replication/version"
)

func at(wall int64) version.Version {
	return version.Version{Wall: wall, Origin: 1, Counter: uint64(wall)}
}

// op is an operation of a key with default levels from one second to another.
func op(k Kind, value uint64, v int64, from, to int, came Outcome) Operation {
	o := Operation{
		Kind: k, Key: "r1d0", Setting: "d", Value: value, Start: time.Duration(from) * time.Second, End: time.Duration(to) * time.Second,
		Outcome: came,
	}
	if v != 0 {
		o.Version = at(v)
	}
	return o
}

// writtenBack gives o the version of the write-back that the node with the given origin has made.
func writtenBack(o Operation, origin uint64) Operation {
	o.Version.Timestamp = version.WriteBackAt(o.Version.Wall, version.ByClient)
	o.Version.Origin = origin
	return o
}

// in changes the setting of operations, and with it their key.
func in(letter string, past ...Operation) []Operation {
	for i := range past {
		past[i].Setting, past[i].Key = letter, "r1"+letter+"0"
	}
	return past
}

func TestCheckerFindsWhatMustNotBe(t *testing.T) {
	for _, c := range []struct {
		name string
		past []Operation
		want string // part of what is wrong; empty: nothing is
	}{
		{"read of what was acknowledged", []Operation{op(Put, 1, 1, 0, 1, Done), op(Get, 1, 1, 2, 3, Done)}, ""},
		{"read of what is being written", []Operation{op(Put, 1, 1, 0, 5, Done), op(Get, 1, 1, 2, 3, Done)}, ""},
		{"read of what may have been written", []Operation{op(Put, 1, 0, 0, 1, Unknown), op(Get, 1, 1, 2, 3, Done)}, ""},
		{"nothing, where nobody knows whether a delete was done", []Operation{op(Put, 1, 1, 0, 1, Done), op(Remove, 0, 0, 1, 2, Unknown), op(Get, 0, 0, 3, 4, Absent)}, ""},
		{"lost write", []Operation{op(Put, 1, 1, 0, 1, Done), op(Get, 0, 0, 2, 3, Absent)}, "found no value after"},
		{"stale read", []Operation{op(Put, 1, 1, 0, 1, Done), op(Put, 2, 2, 1, 2, Done), op(Get, 1, 1, 3, 4, Done)}, "older than"},
		{"stale read of another writer's", []Operation{op(Put, 1, 1, 0, 1, Done), op(Put, 2, 2, 1, 9, Done), op(Get, 2, 2, 3, 4, Done), op(Get, 1, 1, 5, 6, Done)}, "older than"},
		{"reads at the same time may differ", []Operation{op(Put, 1, 1, 0, 1, Done), op(Put, 2, 2, 1, 9, Done), op(Get, 2, 2, 3, 6, Done), op(Get, 1, 1, 4, 5, Done)}, ""},
		{"back from the dead", []Operation{op(Put, 1, 1, 0, 1, Done), op(Remove, 0, 2, 1, 2, Done), op(Get, 1, 1, 3, 4, Done)}, "older than"},
		{"seen, gone, seen again", []Operation{op(Put, 1, 1, 0, 1, Done), op(Remove, 0, 0, 1, 2, Unknown), op(Get, 0, 0, 3, 4, Absent), op(Get, 1, 1, 5, 6, Done)}, "already deleted"},
		{"refused and seen", []Operation{op(Put, 1, 0, 0, 1, Refused), op(Get, 1, 1, 2, 3, Done)}, "rejected"},
		{"never put", []Operation{op(Get, 7, 1, 2, 3, Done)}, "no client had written"},
		{"read before it was put", []Operation{op(Get, 1, 1, 0, 1, Done), op(Put, 1, 1, 2, 3, Done)}, "no client had written"},
		{"two values of one version", []Operation{op(Put, 1, 1, 0, 1, Done), op(Put, 2, 1, 0, 1, Done)}, "version of another value"},
		{"two versions of one value", []Operation{op(Put, 1, 2, 0, 9, Done), op(Get, 1, 1, 2, 3, Done), op(Get, 1, 2, 4, 5, Done)}, ""},
		{"two write-backs of one write", []Operation{writtenBack(op(Put, 1, 1, 0, 1, Done), 2), writtenBack(op(Get, 1, 1, 2, 3, Done), 1)}, ""},
		{"stale write-back", []Operation{writtenBack(op(Put, 1, 1, 0, 1, Done), 2), writtenBack(op(Put, 2, 2, 1, 2, Done), 1), writtenBack(op(Get, 1, 1, 3, 4, Done), 2)}, "older than"},
		{"deleted write with a second write-back", []Operation{writtenBack(op(Put, 1, 1, 0, 1, Done), 1), op(Remove, 0, 0, 1, 2, Unknown), op(Get, 0, 0, 3, 4, Absent), writtenBack(op(Get, 1, 1, 5, 6, Done), 2)}, "already deleted"},
		{"three versions of one value", []Operation{op(Put, 1, 3, 0, 9, Done), op(Get, 1, 1, 2, 3, Done), op(Get, 1, 2, 4, 5, Done)}, "3 versions"},
		{"never put, and the answer is in doubt", []Operation{op(Get, 7, 0, 2, 3, Unknown)}, "no client had written"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := summary(Check(c.past))
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
}

func TestCounterExampleIsSmall(t *testing.T) {
	past := []Operation{
		op(Put, 1, 1, 0, 1, Done), op(Get, 1, 1, 2, 3, Done), op(Put, 2, 2, 4, 5, Done), op(Put, 3, 3, 6, 7, Done),
		op(Get, 2, 2, 8, 9, Done), op(Put, 4, 4, 10, 11, Done), op(Get, 4, 4, 12, 13, Done), op(Put, 5, 0, 12, 13, Unknown),
	}
	if got := isLinearizable(past, time.Minute); got != porcupine.Illegal {
		t.Fatalf("a stale read is %v, want %v", got, porcupine.Illegal)
	}
	example := counterExample(past)
	if got := strings.Count(example, "\n"); got != 3 {
		t.Errorf("the example has %d operations, want the two writes and the read:\n%s", got, example)
	}
	if got := isLinearizable(append(past[:4:4], past[5:]...), time.Minute); got != porcupine.Ok {
		t.Errorf("without the stale read it is %v, want %v", got, porcupine.Ok)
	}
}

func TestWriteUnderTwoVersionsCountsAsTwo(t *testing.T) {
	past := []Operation{
		op(Put, 1, 3, 0, 9, Done), op(Put, 2, 2, 0, 9, Done),
		op(Get, 1, 1, 1, 2, Done), op(Get, 2, 2, 3, 4, Done), op(Get, 1, 3, 10, 11, Done),
	}
	if got := OrderOf(past, "d", time.Minute); len(got.Wrong) != 0 || len(got.Twice) != 1 {
		t.Errorf("got %+v, want one key with a write that showed twice", got)
	}
	gone := []Operation{
		op(Put, 1, 1, 0, 1, Done), op(Remove, 0, 4, 2, 9, Done), op(Get, 0, 0, 3, 4, Absent),
		op(Put, 2, 3, 3, 9, Done), op(Get, 2, 3, 5, 6, Done), op(Get, 0, 0, 10, 11, Absent),
	}
	if got := OrderOf(gone, "d", time.Minute); len(got.Wrong) != 0 || len(got.Twice) != 1 {
		t.Errorf("got %+v, want one key with a delete that showed twice", got)
	}
	past = append(past, op(Get, 2, 2, 12, 13, Done))
	if got := OrderOf(past, "d", time.Minute); len(got.Wrong) != 1 || len(got.Twice) != 0 {
		t.Errorf("with a stale read as well: got %+v, want one key that is wrong", got)
	}
}

// after makes a write one that replaces a value.
func after(o Operation, value uint64) Operation {
	o.Conditional, o.Expected, o.After = true, value, at(int64(value))
	return o
}

// This holds even if the outcome of its write is unknown and no read found it.
func TestAValueThatWasReplacedWasThere(t *testing.T) {
	chain := []Operation{
		op(Put, 1, 0, 0, 1, Unknown), after(op(Put, 2, 0, 2, 3, Unknown), 1), after(op(Put, 3, 0, 4, 5, Unknown), 2), op(Get, 3, 3, 6, 7, Done),
	}
	if got := OrderOf(chain, "d", time.Minute); len(got.Wrong)+len(got.Twice) > 0 {
		t.Errorf("three writes, each on the one before: got %+v", got)
	}
	fork := append(chain, after(op(Put, 4, 4, 8, 9, Done), 2))
	if got := OrderOf(fork, "d", time.Minute); len(got.Wrong) != 1 {
		t.Errorf("and another on the second: got %+v, want one key that is wrong", got)
	}
}

// Two writes replaced the same value.
func TestALostUpdateIsFound(t *testing.T) {
	past := []Operation{op(Put, 1, 1, 0, 1, Done), after(op(Put, 2, 2, 2, 3, Done), 1), after(op(Put, 3, 3, 4, 5, Unknown), 1), op(Get, 2, 2, 6, 7, Done)}
	if got := OrderOf(past, "d", time.Minute); len(got.Wrong)+len(got.Twice) > 0 {
		t.Errorf("one update that passed and one that did not: got %+v", got)
	}
	past[2].Outcome = Done
	if got := OrderOf(past, "d", time.Minute); len(got.Wrong) != 1 {
		t.Errorf("two updates of one value: got %+v, want one key that is wrong", got)
	}
}

func TestAGatewayAnswersForNoNode(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", http.StatusBadGateway) }))
	defer s.Close()
	h := New()
	o := h.Do(Operation{Kind: Put, Key: "foo", Setting: "d"}, func(method, body string) Response {
		return Endpoint{URL: s.URL, HTTP: s.Client()}.Request(method, "/foo", body, nil)
	})
	if o.Outcome != Unknown || o.Note != "" {
		t.Errorf("got %+v, want an unknown outcome and nothing wrong", o)
	}
}

func TestValueIsKnownByItsBytes(t *testing.T) {
	value := valueOf("r1d0", 7, sizeOf("r1d0", 7))
	if number, err := NumberOf("r1d0", value); number != 7 || err != nil {
		t.Errorf("the value of 7 is %d, %v", number, err)
	}
	for name, torn := range map[string]string{
		"short": value[:len(value)-1], "long": value + "0", "empty": "", "zeros": strings.Repeat("\x00", len(value)),
		"flipped": value[:20] + string(value[20]^1) + value[21:],
		"of two":  value[:30] + valueOf("r1d0", 8, 2*len(value))[30:len(value)],
	} {
		if number, err := NumberOf("r1d0", torn); err == nil {
			t.Errorf("a value that is %s passes for that of %d", name, number)
		}
	}
}

// summary returns the anomalies and messages of the violations.
func summary(violations []Violation) (text string) {
	for _, v := range violations {
		text += string(v.Anomaly) + ": " + v.Message + "\n"
	}
	return text
}
