package history

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestACountIsNeitherMissingNorTwice(t *testing.T) {
	add := func(number uint64, from, to int) Operation { return op(Add, number, 0, from, to, Done) }
	unknown := func(from, to int) Operation { return op(Add, 0, 0, from, to, Unknown) }
	read := func(number uint64, from, to int) Operation { return op(Get, number, 0, from, to, Done) }
	for name, c := range map[string]struct {
		past []Operation
		want string // part of what is wrong; empty: nothing is
	}{
		"one after the other":               {[]Operation{add(1, 0, 1), add(2, 2, 3), read(2, 4, 5)}, ""},
		"at the same time":                  {[]Operation{add(2, 0, 3), add(1, 1, 2), add(3, 0, 4)}, ""},
		"the same number twice":             {[]Operation{add(1, 0, 3), add(1, 1, 2)}, "same number"},
		"a lower number later":              {[]Operation{add(2, 0, 1), add(1, 2, 3)}, "missing"},
		"a lost one":                        {[]Operation{add(1, 0, 1), add(2, 2, 3), read(1, 4, 5)}, "missing"},
		"all lost":                          {[]Operation{add(1, 0, 1), op(Get, 0, 0, 2, 3, Absent)}, "missing"},
		"an unknown one that counted":       {[]Operation{add(1, 0, 1), unknown(1, 2), add(3, 3, 4)}, ""},
		"an unknown one that did not":       {[]Operation{add(1, 0, 1), unknown(1, 2), add(2, 3, 4)}, ""},
		"an unknown one that counted later": {[]Operation{unknown(0, 1), add(1, 2, 3), add(3, 4, 5)}, ""},
		"an unknown one that counted twice": {[]Operation{add(1, 0, 1), unknown(1, 2), add(4, 3, 4)}, "twice"},
		"a known one that counted twice":    {[]Operation{add(1, 0, 1), add(3, 2, 3)}, "twice"},
		"one that had not begun":            {[]Operation{add(2, 0, 1), unknown(2, 3)}, "twice"},
		"a refused one that counted":        {[]Operation{op(Add, 0, 0, 0, 1, Refused), add(2, 2, 3)}, "twice"},
	} {
		got := summary(Check(in("n", c.past...)))
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: found %q, want %q", name, got, c.want)
		}
	}
}

// The checker must detect this although the Redis protocol returns no versions.
func TestALostSessionIsFound(t *testing.T) {
	past := in("s", op(Put, 1, 0, 0, 1, Done), op(Put, 2, 0, 2, 9, Done), op(Get, 2, 0, 3, 4, Done), op(Get, 1, 0, 5, 6, Done), op(Get, 2, 0, 7, 8, Done))
	if got := OrderOf(past, "s", time.Minute); len(got.Wrong) != 1 || len(got.Twice) != 0 {
		t.Errorf("older after newer, by a write that had ended: got %+v", got)
	}
	past[0].End = past[3].End
	if got := OrderOf(past, "s", time.Minute); len(got.Wrong) != 0 || len(got.Twice) != 1 {
		t.Errorf("by one that had not: got %+v, want a write that may show twice", got)
	}
	lost := in("s", op(Put, 1, 0, 0, 1, Done), op(Get, 0, 0, 2, 3, Absent))
	if got := OrderOf(lost, "s", time.Minute); len(got.Wrong) != 1 {
		t.Errorf("an acknowledged write that is gone: got %+v", got)
	}
}

// answer starts a server that replies to one command per connection, and returns its endpoint.
func answer(t *testing.T, reply string) Endpoint {
	t.Helper()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		for {
			c, err := server.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 1<<16))
			_, _ = c.Write([]byte(reply))
			_ = c.Close()
		}
	}()
	return Endpoint{URL: "http://" + server.Addr().String(), HTTP: &http.Client{}, Redis: &Pool{}}
}

func TestWhatARedisReplySaysOfACommand(t *testing.T) {
	for _, c := range []struct {
		kind    Kind
		reply   string
		outcome Outcome
		invalid bool
	}{
		{Add, ":7\r\n", Done, false},
		{Add, "+OK\r\n", Done, true},
		{Put, "+OK\r\n", Done, false},
		{Remove, ":0\r\n", Done, false},
		{Get, "$-1\r\n", Absent, false},
		{Get, "$3\r\nfoo\r\n", Done, true},
		{Put, "-TRYAGAIN nothing was written\r\n", Refused, false},
		{Add, "-LOADING this node is about to stop\r\n", Refused, false},
		{Put, "-ERR some may have it\r\n", Unknown, false},
		{Put, "-WRONGTYPE what is this\r\n", Unknown, true},
		{Put, "", Unknown, false},
	} {
		e := answer(t, c.reply)
		o := New().Do(Operation{Kind: c.kind, Key: "count", Setting: "n"}, func(method, body string) Response {
			return e.askRedis(method, "count", body, false)
		})
		if o.Outcome != c.outcome || (o.Note != "") != c.invalid {
			t.Errorf("%s, answered %q: got %+v, want %s", c.kind, c.reply, o, c.outcome)
		}
	}
}

func TestConnectionIsNotReusedAfterTryAgain(t *testing.T) {
	e := answer(t, "-TRYAGAIN nothing was written\r\n")
	for range 2 {
		if _, err := e.Do("INCR", "foo"); !isRefusal(err) {
			t.Errorf("got %v, want TRYAGAIN", err)
		}
	}
}

func TestACommandThatWasNotSentHadNoEffect(t *testing.T) {
	e := Endpoint{URL: "http://" + cluster.FreeAddress(t), HTTP: &http.Client{}, Redis: &Pool{}}
	if _, err := e.Do("INCR", "foo"); !errors.Is(err, ErrNotSent) {
		t.Errorf("got %v", err)
	}
	e = answer(t, "-WRONGPASS no such token\r\n")
	e.Token = "abc"
	if _, err := e.Do("INCR", "foo"); !errors.Is(err, ErrNotSent) || !errors.Is(err, redis.ServerError("WRONGPASS no such token")) {
		t.Errorf("a wrong token: got %v", err)
	}
}
