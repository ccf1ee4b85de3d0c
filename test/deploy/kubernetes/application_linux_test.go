//go:build system

package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

// clientTimeout is the timeout that the guide recommends. The clients' other settings are defaults.
const clientTimeout = 10 * time.Second

// application writes to database 1 through a Service, with go-redis and with net/http.
type application struct {
	t             *testing.T
	redis         *redis.Client
	http          *http.Client
	url, password string

	mu           sync.Mutex // guards the fields below
	acknowledged []string   // each of these keys has its name as its value
	failures     []string
}

// connect returns an application that uses a Service. It uses TLS if caFile is not empty.
func (n namespace) connect(service, password, caFile string) *application {
	n.t.Helper()
	host := n.run("kubectl get service " + service + " -o 'jsonpath={.spec.clusterIP}'")
	a := &application{t: n.t, url: "http://" + host + ":9000/", password: password}
	transport := &http.Transport{DialContext: n.Dial}
	options := &redis.Options{Addr: host + ":6379", Password: password, DB: 1, ReadTimeout: clientTimeout, Dialer: n.Dial}
	if caFile != "" {
		config := &tls.Config{ServerName: service + "." + n.name + ".svc", RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM([]byte(n.run("cat " + caFile)))
		a.url = "https://" + host + ":9000/"
		transport.TLSClientConfig = config
		options.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := n.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return tls.Client(conn, config), nil
		}
	}
	a.http = &http.Client{Transport: transport, Timeout: clientTimeout}
	a.redis = redis.NewClient(options)
	n.t.Cleanup(func() {
		transport.CloseIdleConnections()
		must(n.t, a.redis.Close())
	})
	cluster.Await(n.t, patience, "a write through "+service, func() error { return a.set("connected") })
	return a
}

func (a *application) set(key string) error {
	ctx, cancel := context.WithTimeout(a.t.Context(), clientTimeout)
	defer cancel()
	return a.redis.Set(ctx, key, key, 0).Err()
}

func (a *application) put(key string) error {
	return a.request(http.MethodPut, "1/"+key, a.password, key)
}

// request returns an error unless the response has a 2xx status.
func (a *application) request(method, path, token, body string) error {
	request, err := http.NewRequest(method, a.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := a.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return err
}

// startWriter writes a new key 20 times per second until stop is called.
func (a *application) startWriter(prefix string, write func(key string) error) (stop func()) {
	count := 0
	return cluster.Repeat(time.Second/20, func() {
		count++
		key := fmt.Sprint(prefix, count)
		err := write(key)
		a.mu.Lock()
		defer a.mu.Unlock()
		if err != nil {
			a.failures = append(a.failures, fmt.Sprintf("%s %s: %v", time.Now().Format(time.TimeOnly), key, err))
			return
		}
		a.acknowledged = append(a.acknowledged, key)
	})
}

// writeDuring runs a step while both clients write.
func (a *application) writeDuring(name string, step func()) {
	a.t.Helper()
	before := len(a.acknowledged)
	a.failures = nil
	func() {
		defer a.startWriter(name+":redis:", a.set)()
		defer a.startWriter(name+":http:", a.put)()
		step()
	}()
	a.t.Logf("%s: %d writes were acknowledged, and %d failed", name, len(a.acknowledged)-before, len(a.failures))
}

// duringPlannedStep is like writeDuring, but allows no lost write and no failed request.
func (a *application) duringPlannedStep(name string, step func()) {
	a.t.Helper()
	a.writeDuring(name, step)
	a.checkKeys(a.acknowledged)
	if len(a.failures) > 0 {
		a.t.Errorf("%s: requests failed:\n%s", name, strings.Join(a.failures[:min(10, len(a.failures))], "\n"))
	}
}

func (a *application) checkKeys(all []string) {
	a.t.Helper()
	for keys := range slices.Chunk(all, 200) {
		values, err := a.redis.MGet(a.t.Context(), keys...).Result()
		must(a.t, err)
		for i, key := range keys {
			if values[i] != key {
				a.t.Fatalf("the acknowledged write of %s is lost: got %v", key, values[i])
			}
		}
	}
}
