// Package load is an HTTP load generator for key-value servers. It measures throughput, latency and
// failures.
//
// This package is not a public API and may change in any release.
//
// The caller monitors the servers' machines (CPU, memory and disks), decides how often and how long
// to measure, and interprets the results. The package knows an API only through the Format that it
// is given, so the same engine can drive snakes and the systems it is compared with.
//
// # Terms
//
//   - load: a set of connections, each of which sends its next request when it has the response to
//     the previous one (a closed loop).
//   - window: the requests completed between two calls of Cut.
//   - failure: a response with a status other than 2xx, or a timeout. Failures are counted by
//     reason, and latencies cover only successful requests.
//
// # Coordinated omission
//
// A closed loop sends nothing while a server stalls. A one-second stall therefore shows up as one
// slow request per connection, whereas independent clients would have hit it thousands of times,
// and high percentiles look better than they are. With Config.Rate, requests are scheduled at fixed
// times whether or not the servers keep up, and the latency of a request that had to wait for its
// connection is measured from its scheduled time.
//
// # Overhead
//
// The load generator often shares a machine with the servers, and net/http's client uses more CPU
// than the server does. The package therefore speaks HTTP/1.1 directly. Each connection has one
// goroutine, which builds its request once and patches in the next key. Responses are parsed only
// far enough to find their length, and bodies are discarded.
//
// # Failure handling
//
// A connection that fails, or has no response within Config.Timeout, counts as one failure. It is
// closed and reopened to the next server. After a failure the connection pauses for 10 ms, to avoid
// flooding servers that reject requests immediately.
//
// A stopped load sends no more requests and waits up to 6 s for the outstanding responses, which
// are not counted. Without this wait, an abandoned write could be applied after the caller's next
// operation.
//
// # Example
//
//	l, err := load.Start(ctx, load.Config{
//		Servers: []string{"http://127.0.0.1:9000"}, Format: load.Snakes("quorum", "quorum"),
//		Op: load.Put, Prefix: "bench", Keys: load.Uniform(10000), Value: load.Value(256),
//		Connections: 64,
//	})
//	...
//	time.Sleep(time.Second) // warm up
//	l.Cut()
//	time.Sleep(10 * time.Second)
//	result := l.Stop()
//	fmt.Println(result.Throughput(), result.Quantile(0.99), result.Failed)
package load
