package api

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

// The test uses the requests that OpenTofu and Terraform send.
func TestAStateIsWrittenByTheClientThatHasLockedIt(t *testing.T) {
	config, _ := fakes()
	store := new(storetest.Memory)
	config.Coordinator = newCoordinator(t, store)
	n := start(t, config)
	const ann, bob = `{"ID":"a-1","Operation":"OperationTypeApply","Who":"ann@host","Created":"2026-01-02T03:04:05Z","Path":""}`, `{"ID":"b-2","Who":"bob@host"}`
	for _, row := range []struct {
		request, body string
		status        int
		text          string
	}{
		{"GET /state", "", 404, "not-found"},
		{"LOCK /state", ann, 200, ann},
		{"LOCK /state", ann, 200, ann}, // a retry after a lost response
		{"LOCK /state", bob, 423, ann},
		{"PUT /state?ID=a-1", `{"version":4}`, 201, ""},
		{"PUT /state?ID=b-2", "x", 423, ann},
		{"UNLOCK /state", bob, 423, ann},
		{"UNLOCK /state", "{}", 400, "JSON with an ID"},
		{"UNLOCK /state", `{"ID":"a-1"`, 400, "JSON with an ID"},
		{"GET /state.lock", "", 200, ann},
		{"UNLOCK /state", ann, 200, ""},
		{"UNLOCK /state", ann, 200, ""},
		{"PUT /state?ID=a-1", "x", 423, ""}, // an operator has taken the lock away
		{"LOCK /state", bob, 200, bob},
		{"UNLOCK /state", "", 200, ""}, // as the force-unlock of Terraform does
		{"LOCK /state", bob, 200, bob},
		{"UNLOCK /state", `{"ID":"b-2","Who":""}`, 200, ""}, // as that of OpenTofu does
		{"LOCK /state", ann, 200, ann},
		{"LOCK /other", bob, 200, bob},
		{"LOCK /state", "{}", 400, "JSON with an ID"},
		{"LOCK /state", strings.Repeat("x", maxStateLock+1), 413, "too-large"},
		{"LOCK /" + strings.Repeat("a", replication.MaxKeyBytes), ann, 400, "bad-key"},
		{"LOCK /-/keys", ann, 405, ""},
		{"GET /state", "", 200, `{"version":4}`},
	} {
		method, path, _ := strings.Cut(row.request, " ")
		if a := n.Request(method, path, row.body); a.StatusCode != row.status || !strings.Contains(a.Text, row.text) || row.text == "" && a.Text != "" && row.status < 400 {
			t.Errorf("%s %.40s: got %d %s, want %d %s", row.request, row.body, a.StatusCode, a.Text, row.status, row.text)
		}
	}
}

// An operator force-unlocks the state of a client that seems to be gone, while that client's PUT is
// in flight.
func TestAStateThatArrivesAfterItsLockWasTakenIsRefused(t *testing.T) {
	config, _ := fakes()
	config.Coordinator = newCoordinator(t, new(storetest.Memory))
	n := start(t, config)
	n.Request("LOCK", "/state", `{"ID":"a-1"}`)
	late := n.Dial()
	late.Send("PUT /state?ID=a-1 HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n")
	if line, _, err := late.Reader.ReadLine(); err != nil || string(line) != "HTTP/1.1 100 Continue" {
		t.Fatalf("got %s, %v", line, err)
	}
	_, _, _ = late.Reader.ReadLine() // the empty one
	n.Request("UNLOCK", "/state", "")
	n.Request("LOCK", "/state", `{"ID":"b-2"}`)
	late.Send("old")
	if a := late.ReadResponse("PUT"); a.StatusCode != 423 || a.Text != `{"ID":"b-2"}` {
		t.Errorf("got %d %s, want 423 and the lock of the other", a.StatusCode, a.Text)
	}
	if a := n.Request("GET", "/state", ""); a.StatusCode != 404 {
		t.Errorf("got %d %s, want no state", a.StatusCode, a.Text)
	}
}
