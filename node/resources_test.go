package node

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/test/support/nodetest"
	"github.com/protocol7/snakes/test/support/seed"
)

// heavyRequests returns requests of the shop that reserve every kind of memory, in both protocols.
func heavyRequests() []string {
	value := strings.Repeat("v", 200_000)
	command := func(args ...string) string { return string(redis.AppendCommand(nil, args...)) }
	request := func(line, body string) string {
		return fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s",
			line, nodetest.ShopToken, len(body), body)
	}
	auth := command("auth", nodetest.ShopToken)
	set := command("set", "large", value)
	otherToken := command("auth", nodetest.AdminToken)
	return []string{
		auth + strings.Repeat(set, 3),
		auth + strings.Repeat(command("get", "large"), 5000),
		auth + command("multi") + strings.Repeat(set, 3) + command("get", "large") + command("exec"),
		auth + command("multi") + strings.Repeat(command("command"), 5) + otherToken + set + command("exec") + set,
		auth + command("get", "large") + otherToken + command("get", "1/large") + set + command("reset") + auth + set,
		auth + command("del", "list") + strings.Repeat(command("lpush", "list", value[:100]), 300) +
			command("lrange", "list", "0", "-1"),
		auth + command("eval", "return redis.call('get', KEYS[1])", "1", "large", value) + command("keys", "*"),
		request("PUT /1/large", value),
		strings.Repeat(request("GET /1/large", ""), 50),
		request("GET /-/keys?prefix=1/&values=1", ""),
		request("GET /-/watch?prefix=1/&values=1", ""),
		request("POST /-/batch", `[{"put":"1/other","value":"`+value+`"},{"get":"1/large"},{"get":"1/other"}]`),
	}
}

// abandon sends all or a part of a request, reads a part of the response, and closes or resets the connection.
func abandon(address, request string, random *rand.Rand) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if random.IntN(2) == 0 {
		request = request[:random.IntN(len(request))]
	}
	if random.IntN(2) == 0 {
		_ = conn.(*net.TCPConn).SetLinger(0)
	}
	// Any of the following steps may time out, which is one more point at which to disconnect.
	_ = conn.SetDeadline(time.Now().Add(time.Duration(1+random.IntN(150)) * time.Millisecond))
	_, _ = io.WriteString(conn, request)
	if random.IntN(4) == 0 {
		time.Sleep(100 * time.Millisecond) // makes the node read ahead
	}
	_, _ = io.CopyN(io.Discard, conn, random.Int64N(1<<random.IntN(21)))
	return nil
}

func TestAllReservationsAreReleasedWheneverClientsDisconnect(t *testing.T) {
	n := runShared(t, nodetest.SharedTokens)
	shop := n.DialAs(t, nodetest.ShopToken)
	shop.Do("set", "large", strings.Repeat("v", 200_000))
	var clients sync.WaitGroup
	for seed := range seed.Series(2) {
		for i, request := range heavyRequests() {
			clients.Go(func() {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				for range 6 {
					if err := abandon(n.Address(), request, random); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	clients.Wait()
	limits := n.limits
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		open, _ := n.connections.Stats()
		held := [...]int64{
			limits.Reads.Used(), limits.Writes.Used(), limits.Requests.Used(), limits.Responses.Used(),
			n.redis.ReservedBytes(), int64(open - 1),
		}
		if held == [len(held)]int64{} {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("reads, writes, requests, responses, other Redis memory and connections: %v, want zeros", held)
		}
	}
}

func TestAnotherTokenIsServedWhileOneHoldsEveryLimiter(t *testing.T) {
	n := runShared(t, nodetest.SharedTokens)
	limits := n.limits
	flood := n.applications.For(n.http.api.LookupToken(nodetest.WebToken))
	for _, l := range []*backpressure.Limiter{limits.Reads, limits.Writes, limits.Requests, limits.Responses} {
		if err := l.For(flood).Acquire(t.Context(), l.Size()); err != nil {
			t.Fatal(err)
		}
		defer l.For(flood).Release(l.Size())
	}
	value := strings.Repeat("v", 20_000)
	n.DialAs(t, nodetest.ShopToken).Want("set k "+value, "+OK", "get k", value)
	if got := n.AskAs(t, nodetest.ShopToken, http.MethodPut, "/1/k", value); !strings.HasPrefix(got, "201") {
		t.Errorf("PUT: got %s", got)
	}
	if got := n.AskAs(t, nodetest.ShopToken, http.MethodGet, "/1/k", ""); got != "200 "+value {
		t.Errorf("GET: got %.200s", got)
	}
}
