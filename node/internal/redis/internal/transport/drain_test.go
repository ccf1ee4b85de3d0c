package transport

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const lastCall = 40 * time.Millisecond

// scripted is an echo with the commands multi and exec. The command retire retires its connection.
type scripted struct {
	echo
	isOpen bool
	onSent func() // may be nil
}

func (s *scripted) ServeBatch() bool {
	for args, _ := s.conn.Next(); args != nil; args, _ = s.conn.Next() {
		name := string(args[0])
		s.isOpen = name == "multi" || s.isOpen && name != "exec"
		if name == "retire" {
			s.conn.Retire(lastCall)
		}
		s.conn.Reply(resp.StatusText(name))
	}
	return false
}

func (s *scripted) InTransaction() bool { return s.isOpen }

func (s *scripted) RepliesSent() {
	if s.onSent != nil {
		s.onSent()
	}
}

type pipeEnd struct{ net.Conn }

func (p pipeEnd) CloseWrite() error { return p.Close() }

func TestWhenADrainingConnectionEnds(t *testing.T) {
	// A step is a method of Conn, a pause, or input in which a semicolon ends a command.
	for name, c := range map[string]struct {
		steps, replies string
		after          time.Duration
	}{
		"idle":                      {"a; Retire", "+a", lastCall},
		"one more command":          {"a; Retire 10ms b; 10ms c;", "+a +b", 10*time.Millisecond + pipelineGap},
		"a command in progress":     {"retire; 10ms a;", "+retire", pipelineGap},
		"a split command":           {"Retire a;b 1s c; d;", "+a +bc", time.Second},
		"a pipeline in two packets": {"Retire a; b; 10ms c;", "+a +b", pipelineGap},
		"a transaction":             {"multi; Retire 500ms a; 500ms exec; b;", "+multi +a +exec", time.Second},
		"an endless transaction":    {"multi; Retire 1500ms a; 1s exec;", "+multi +a", drainTime},
		"retiring twice":            {"Retire 30ms Retire", "", lastCall},
		"a drain":                   {"multi; Drain exec;", "+multi", 0},
		"a drain while retiring":    {"multi; Retire Drain exec;", "+multi", 0},
		"retiring during a drain":   {"multi;a Drain Retire b; exec;", "+multi +ab", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				conn := newConn(&clientconn.Conn{Conn: pipeEnd{server}})
				go conn.Serve(&scripted{echo: echo{conn, 2}})
				began := time.Now()
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					text, err := io.ReadAll(client)
					got := strings.Join(strings.Fields(string(text)), " ")
					if after := time.Since(began); err != nil || got != c.replies || after != c.after {
						t.Errorf("got %q, %v after %v; want %q after %v", got, err, after, c.replies, c.after)
					}
				}()
				for step := range strings.FieldsSeq(c.steps) {
					synctest.Wait()
					switch pause, err := time.ParseDuration(step); {
					case err == nil:
						time.Sleep(pause)
					case step == "Retire":
						conn.Retire(lastCall)
					case step == "Drain":
						conn.Drain()
					default:
						_, _ = io.WriteString(client, strings.ReplaceAll(step, ";", "\r\n")) // fails after the end
					}
				}
				<-ended
			})
		})
	}
}
