package check

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

// In each history, one second passes per step. + publishes the next message successfully, and ? with an
// unknown outcome. ?? is a pipeline of two such messages. S and D are the subscriber's confirmation
// and disconnect, and a digit is a message that it receives.
func TestMessagesAreJudgedByThePromise(t *testing.T) {
	for steps, want := range map[string]history.Anomaly{
		"S + 1 + 2":         "",
		"+ S + 2":           "",
		"S ? + 2":           "",
		"S ? + 2 1":         "",
		"S + + D S + 3":     "",
		"S ?? 1 2":          "",
		"S ?? + 3 1":        "",
		"S ?? 2 1":          history.RepeatedMessage,
		"S + + 2":           history.LostMessage,
		"S + 1 + ? + 4":     history.LostMessage,
		"S + 1 + ? + 4 D":   "",
		"S + 1 + + 3 D":     history.LostMessage,
		"S + 1 +":           history.LostMessage,
		"S + 1 1":           history.RepeatedMessage,
		"S ? 1 1":           history.RepeatedMessage,
		"+ S + 2 1":         history.RepeatedMessage,
		"S + 1 D + S + + 4": history.LostMessage,
	} {
		m := newMessages()
		now := time.Now()
		number := 0
		for step := range strings.FieldsSeq(steps) {
			now = now.Add(time.Second)
			switch step {
			case "+", "?", "??":
				first := number + 1
				number += len(step)
				if p := m.recordStart(0, first, number, now); step == "+" {
					p.succeeded = now
				}
			case "S":
				m.recordEvent(1, client.Message{Type: client.Subscribed}, now)
			case "D":
				m.recordEvent(1, client.Message{Type: client.Disconnected}, now)
			default:
				m.recordEvent(1, client.Message{Type: client.Received, Data: []byte("0 " + step)}, now)
			}
		}
		var got history.Anomaly
		if wrong, _ := m.takeViolations(now.Add(2 * messageLimit)); len(wrong) > 0 {
			got = wrong[0].Anomaly
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", steps, got, want)
		}
	}
}
