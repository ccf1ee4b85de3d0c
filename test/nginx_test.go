//go:build e2e

package test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// nginxFile is the shipped configuration.
const nginxFile = "../deploy/nginx/snakes.conf"

// startNginx starts nginx with the shipped configuration in front of upstreams, and returns its
// address. If certificate has the paths of a certificate and its key, nginx uses TLS.
func startNginx(t *testing.T, certificate []string, upstreams ...string) string {
	t.Helper()
	address, text := configureNginx(t, certificate, upstreams...)
	runNginx(t, address, text)
	return address
}

// configureNginx returns the address and the configuration for startNginx.
func configureNginx(t *testing.T, certificate []string, upstreams ...string) (address, text string) {
	t.Helper()
	address, passwords, text := cluster.FreeAddress(t), filepath.Join(t.TempDir(), "htpasswd"), readFile(t, nginxFile)
	must(t, os.WriteFile(passwords, []byte("ann:{PLAIN}password\n"), 0o600))
	changes := map[string]string{
		"server 127.0.0.1:9000;":             "server " + strings.Join(upstreams, "; server ") + ";",
		"server 127.0.0.1:9000 max_fails=0;": "server " + strings.Join(upstreams, " max_fails=0; server ") + " max_fails=0;",
		"/etc/nginx/snakes.htpasswd;":        passwords + ";",
	}
	if certificate == nil {
		changes["    listen 80;"] = "listen " + address + ";"
	} else { // edit the file as its comments describe
		changes["    listen 80;"] = ""
		changes["# listen 443 ssl;"] = "listen " + address + " ssl;"
		changes["# ssl_certificate     /etc/nginx/snakes.pem;"] = "ssl_certificate " + certificate[0] + ";"
		changes["# ssl_certificate_key /etc/nginx/snakes.key;"] = "ssl_certificate_key " + certificate[1] + ";"
	}
	for from, to := range changes {
		if strings.Count(text, from) != 1 {
			t.Fatalf("%s: want %q once", nginxFile, from)
		}
		text = strings.Replace(text, from, to, 1)
	}
	return address, text
}

// runNginx starts nginx with text in its http block, and returns once it responds at address.
func runNginx(t *testing.T, address, text string) {
	t.Helper()
	user := ""
	if os.Geteuid() == 0 {
		user = "root" // the owner of the directory
	}
	runNginxAs(t, user, address, text)
}

// runNginxAs is runNginx with workers that run as user; empty means the user of this process.
func runNginxAs(t *testing.T, user, address, text string) {
	t.Helper()
	dir := t.TempDir()
	if user != "" {
		user = "user " + user + ";\n"
	}
	temporary := ""
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		temporary += fmt.Sprintf("%s_temp_path %s;\n", kind, filepath.Join(dir, kind))
	}
	log := filepath.Join(dir, "error.log")
	config := fmt.Sprintf("%sdaemon off;\npid %s;\nerror_log %s;\nworker_processes 1;\nevents {}\nhttp {\naccess_log off;\n%s%s}\n",
		user, filepath.Join(dir, "pid"), log, temporary, text)
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))
	cmd := exec.Command("nginx", "-e", log, "-p", dir, "-c", filepath.Join(dir, "nginx.conf"))
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	cmd.Stdout, cmd.Stderr = output, output
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt) // nginx then stops its workers
		_ = cmd.Wait()                       // the exit status does not matter
		_ = output.Close()                   // only read from now on
		if t.Failed() {
			logged, _ := os.ReadFile(log) // there may be none
			t.Logf("nginx:\n%s%s", readFile(t, output.Name()), logged)
		}
	})
	awaitListener(t, "nginx", address)
}

func awaitListener(t *testing.T, name, address string) {
	t.Helper()
	cluster.Await(t, time.Minute, name+" to answer", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// throughNginx sends a request with exactly this target, with or without the password, and returns
// the status and the body.
func throughNginx(t *testing.T, address, method, target, body string, password bool) (int, string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(30*time.Second)))
	r := &http.Request{Header: make(http.Header)}
	if password {
		r.SetBasicAuth("ann", "password")
	}
	_, err = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: snakes.example\r\nConnection: close\r\nAuthorization: %s\r\nContent-Length: %d\r\n\r\n%s",
		method, target, r.Header.Get("Authorization"), len(body), body)
	must(t, err)
	answer, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method})
	must(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	must(t, err)
	return answer.StatusCode, string(text)
}

func TestNginxLetsThroughKeysAndViewsAlone(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	c := cluster.Start(t, 2)
	address := startNginx(t, nil, c.Node(0).Addr())
	for _, row := range []struct {
		method, target, body string
		status               int
	}{
		{"PUT", "/foo?w=2", "some value", 201},
		{"GET", "/foo", "", 200},
		{"HEAD", "/foo?r=1", "", 200},
		{"DELETE", "/foo", "", 204},
		{"GET", "/foo", "", 404},
		{"GET", "/foo?r=0", "", 400},
		{"POST", "/-/locks/job?holder=01234567890123456789", "", 200},
		{"POST", "/-/locks/job", "", 409},
		{"GET", "/-/locks/job", "", 200},
		{"POST", "/-/locks/auth0|42[1]", "", 200},
		{"PUT", "/-/locks/job?holder=01234567890123456789", "", 200},
		{"DELETE", "/-/locks/job?holder=01234567890123456789", "", 204},
		{"GET", "/-/members", "", 200},
		{"GET", "/-/members?format=text", "", 200},
		{"GET", "/-/ready", "", 200},
		{"GET", "/-/healthy", "", 200},
		{"GET", "/-/ui/", "", 200},
		{"GET", "/-/ui/keys", "", 200},
		{"POST", "/-/ui/value", "key=foo&text=typed", 200},
		{"GET", "/-/ui/value?key=foo", "", 200},
		{"POST", "/-/ui/delete", "key=foo&etag=*", 200},
	} {
		if status, text := throughNginx(t, address, row.method, row.target, row.body, true); status != row.status {
			t.Errorf("%s %s: got %d %s, want %d", row.method, row.target, status, text, row.status)
		}
		if status, _ := throughNginx(t, address, row.method, row.target, row.body, false); status != 401 {
			t.Errorf("%s %s without the password: got %d, want 401", row.method, row.target, status)
		}
	}

	other, err := c.Node(0).Members()
	must(t, err)
	member, _ := other.Find(c.Node(1))
	for _, request := range []string{
		"GET /", "GET /-/", "GET /-/metrics", "GET /-/digest", "DELETE /-/keys?prefix=f", "GET /-/events", "GET /-/inspect/foo", "GET /-/backup",
		"POST /-/leave", "POST /-/restore", "POST /-/repair?accept-loss=1", "PUT /-/log-level", "DELETE /-/members/" + member.ID,
		"DELETE /-/members/" + member.Name + "?force=1", "POST /-/peer/fetch", "POST /-/peer/write", "POST /-/members", "POST /-/ui/", "POST /-/ui/forget", "POST /-/ui/value/../leave", "POST /-/ui/keys",
		// Other spellings of the same paths.
		"POST /foo/../-/leave", "POST //-/leave", "POST /-//leave", "POST /-/./leave", "POST /-/ui/../leave", "POST /-/ui/%2e%2e/leave", "POST /%2d/leave",
		"POST /-/leave?/foo", "POST /-/leave#/../../foo", "POST /-/leave%00", "DELETE /-/members/../members/" + member.ID, "GET /foo/../-/metrics", "GET /-/ui/../metrics",
		"PUT /-", "PUT /-/x", "DELETE /a/../-/members/x", "GET /a//b", "GET /a/./b", "GET /a/..", "GET /..", "DELETE /%2D/members/x", "GET /a%2Fb", "GET /%2E%2E/-/metrics", "GET /%2e%2e/-/metrics",
		"POST /-/locks/../leave", "POST /-/locks/a/../../leave", "POST /-/locks/%2e%2e/leave", "GET /a%2fb", "POST /%2d%2Fleave",
		"POST /-/batch/../leave", "DELETE /-/value/../keys?prefix=f", "DELETE /-/lock/../keys?prefix=f", "POST /-/redis/0/../../leave",
		"POST http://localhost/-/leave", "POST http://localhost/foo/../-/leave",
	} {
		method, target, _ := strings.Cut(request, " ")
		if status, text := throughNginx(t, address, method, target, "", true); status != 403 && status != 400 || strings.Contains(text, "urn:snakes") {
			t.Errorf("%s: got %d %s, want it refused by nginx", request, status, text)
		}
	}
	c.AwaitMembers(time.Minute)
}

// Keys must also arrive unchanged when nginx fails over to another node.
func TestNginxPassesKeysOnAsTheyWereSent(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "any"}})
	c.StartAll()
	n := c.Node(0)
	keys := []string{
		"my-key", "user:1", "user/ann@example.com/name", "J%C3%B6rg%20B.", "50%25", "a%3Fb%23c", "%22%3C%3E%5C%5E%60%7B%7C%7D%7F", "a%2Bb%3Dc%26d%3Be", "~a_b", "..a/.b/c.", "-a/-/b",
	}
	for way, upstreams := range map[string][]string{"at once": {n.Addr()}, "after another one": {cluster.FreeAddress(t), n.Addr()}} {
		address := startNginx(t, nil, upstreams...)
		for sent, key := range map[string]string{"ann%40example.com": "ann@example.com", "%c3%b6": "%C3%B6", "\xc3\xb6": "%C3%B6", "a=(b)": "a%3D%28b%29", "auth0|42": "auth0%7C42", "a[0]{b}^": "a%5B0%5D%7Bb%7D%5E"} {
			if status, text := throughNginx(t, address, "PUT", "/"+sent, way+sent, true); status != 201 {
				t.Errorf("%s: PUT /%s: got %d %s", way, sent, status, text)
			}
			if r := n.Get(key); r.Expect(200, way+sent) != nil {
				t.Errorf("%s: what was put under %s is not under %s: %s", way, sent, key, r)
			}
			if r := n.Delete(key); r.Expect(204, "") != nil {
				t.Error(r)
			}
		}
		for _, key := range keys {
			if status, text := throughNginx(t, address, "PUT", "/"+key, way, true); status != 201 {
				t.Errorf("%s: PUT /%s: got %d %s", way, key, status, text)
			}
			if r := n.Get(key); r.Expect(200, way) != nil {
				t.Errorf("%s: %s is not there under its name: %s", way, key, r)
			}
			if status, text := throughNginx(t, address, "GET", "/"+key, "", true); status != 200 || text != way {
				t.Errorf("%s: GET /%s: got %d %s", way, key, status, text)
			}
		}
	}
	if r := n.Do("GET", "/-/digest", ""); !strings.Contains(r.Body, fmt.Sprintf(`"keys":%d`, len(keys))) {
		t.Errorf("got %s, want %d keys", r, len(keys))
	}
}

func TestNginxKeepsPasswordsAndSaysWhoAsks(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	asked := make(chan *http.Request, 1)
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked <- r }))
	t.Cleanup(upstream.Close)
	address := startNginx(t, nil, strings.TrimPrefix(upstream.URL, "http://"))
	if status, text := throughNginx(t, address, "GET", "/foo", "", true); status != 200 {
		t.Fatalf("got %d %s", status, text)
	}
	r := <-asked
	if got := r.Header["Authorization"]; len(got) != 0 {
		t.Errorf("the node got the password: %q", got)
	}
	if got := r.Header.Get("X-Forwarded-For"); got != "127.0.0.1" {
		t.Errorf("X-Forwarded-For: got %q, want the client's address", got)
	}
	if r.Host != "localhost" {
		t.Errorf("Host: got %q, want one that a node on loopback answers to", r.Host)
	}
}

// Clients use TLS and a password. If a node behind nginx is killed, only a write that nginx has sent
// to it may fail.
func TestNginxWithTLSLosesOnlySentWritesWhenANodeDies(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	c := cluster.Start(t, 3)
	authority, dir := newAuthority(t), t.TempDir()
	certificate := []string{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")}
	authority.sign(2, certificate[0], certificate[1])
	address := startNginx(t, certificate, c.Node(0).Addr(), c.Node(1).Addr(), c.Node(2).Addr())
	client := authority.client()
	send := func(method, key, body string, password bool) error {
		r, err := http.NewRequest(method, "https://"+address+"/"+key, strings.NewReader(body))
		must(t, err)
		if password {
			r.SetBasicAuth("ann", "password")
		}
		answer, err := client.Do(r)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(answer.Body)
		if err := errors.Join(err, answer.Body.Close()); err != nil {
			return err
		}
		want := map[string]int{"PUT": 201, "GET": 200, "DELETE": 204}[method]
		if !password {
			want = 401
		}
		if answer.StatusCode != want || method == "GET" && password && string(text) != key {
			return fmt.Errorf("%s /%s: got %d %q, want %d", method, key, answer.StatusCode, text, want)
		}
		return nil
	}
	if err := send("GET", "foo", "", false); err != nil {
		t.Errorf("without the password: %v", err)
	}
	if status, _ := throughNginx(t, address, "GET", "/foo", "", true); status != 400 {
		t.Errorf("without TLS: got %d, want 400", status)
	}
	killed, written, lost := false, 0, 0
	for began := time.Now(); !killed || time.Since(began) < 3*time.Second; written++ {
		if written == 30 {
			c.Node(1).Kill()
			killed, began = true, time.Now()
		}
		key := fmt.Sprintf("key%d", written)
		for _, method := range []string{"PUT", "GET"} {
			err := send(method, key, key, true)
			if killed && method == "PUT" && lost == 0 && strings.Contains(fmt.Sprint(err), "got 502") {
				lost++
				break
			}
			if err != nil {
				t.Fatalf("%d written, a node killed: %t: %v", written, killed, err)
			}
		}
	}
	if err := send("DELETE", "key0", "", true); err != nil {
		t.Error(err)
	}
}

// A rolling restart takes place while clients write and read continuously.
func TestNginxLosesNoRequestWhenNodesAreRestarted(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	c := cluster.Start(t, 3)
	address := startNginx(t, nil, c.Node(0).Addr(), c.Node(1).Addr(), c.Node(2).Addr())
	answered := make([]int, 4)
	var stops []func()
	for i := range answered {
		stops = append(stops, cluster.Repeat(0, func() {
			key := fmt.Sprintf("client%dkey%d", i, answered[i])
			if status, text := throughNginx(t, address, "PUT", "/"+key, key, true); status != 201 {
				t.Errorf("PUT /%s: got %d %s, want 201", key, status, text)
			}
			if status, text := throughNginx(t, address, "GET", "/"+key, "", true); status != 200 || text != key {
				t.Errorf("GET /%s: got %d %s, want its value", key, status, text)
			}
			answered[i]++
		}))
	}
	for i := range 3 {
		c.Node(i).Restart()
		c.AwaitMembers(time.Minute)
	}
	for _, stop := range stops {
		stop()
	}
	t.Logf("written and read: %d", answered)
}

// All nodes reject a request that needs a node that is down. nginx must keep sending them other
// requests.
func TestNginxGoesOnAfterRefusalsThatAllNodesAgreeOn(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	c := cluster.Start(t, 3)
	address := startNginx(t, nil, c.Node(0).Addr(), c.Node(1).Addr(), c.Node(2).Addr())
	c.Node(2).Stop()
	for range 10 {
		if status, text := throughNginx(t, address, "PUT", "/foo?w=all", "x", true); status != 503 || !strings.Contains(text, "needs 3 of 3 members") {
			t.Fatalf("with a node down: got %d %s, want the reason of a node", status, text)
		}
		if status, text := throughNginx(t, address, "PUT", "/foo", "x", true); status != 201 {
			t.Fatalf("after a refusal: got %d %s, want 201", status, text)
		}
	}
}

// A retry could undo the write of another client, or fail its condition because of the first attempt.
func TestNginxSendsWritesOnce(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	var arrived atomic.Int32
	hangsUp := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // receive the whole request before breaking the connection
			arrived.Add(1)
			panic(http.ErrAbortHandler)
		}))
		t.Cleanup(s.Close)
		return strings.TrimPrefix(s.URL, "http://")
	}
	refuses := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		arrived.Add(1)
		http.Error(w, "a node's reason", http.StatusServiceUnavailable)
	}))
	t.Cleanup(refuses.Close)
	refusing, large := strings.TrimPrefix(refuses.URL, "http://"), strings.Repeat("x", 1<<19)
	c := cluster.Start(t, 1)
	for _, row := range []struct {
		method, target, header, tag, body string
		status                            int // the status of a successful request
	}{
		{"PUT", "/foo", "Accept", "*/*", "some value", 201},
		{"DELETE", "/foo", "Accept", "*/*", "", 204},
		{"PUT", "/foo", "If-None-Match", "*", "some value", 201},
		{"PUT", "/foo", "If-Match", "*", large, 201},
		{"DELETE", "/foo", "If-Match", "*", "", 204},
		{"POST", "/-/locks/job?holder=01234567890123456789", "Accept", "*/*", "", 200},
		{"DELETE", "/-/locks/job?holder=01234567890123456789", "Accept", "*/*", "", 204},
	} {
		for name, way := range map[string]struct {
			upstreams []string
			status    int
		}{
			"broken connections":  {[]string{hangsUp(), hangsUp()}, 502},
			"refusals":            {[]string{refusing, refusing}, 503},
			"a node that is down": {[]string{cluster.FreeAddress(t), c.Node(0).Addr()}, row.status},
		} {
			arrived.Store(0)
			address := startNginx(t, nil, way.upstreams...)
			send := func(password bool) int {
				r, err := http.NewRequest(row.method, "http://"+address+row.target, strings.NewReader(row.body))
				must(t, err)
				r.Header.Set(row.header, row.tag)
				if password {
					r.SetBasicAuth("ann", "password")
				}
				answer, err := http.DefaultClient.Do(r)
				must(t, err)
				must(t, answer.Body.Close())
				return answer.StatusCode
			}
			if status := send(false); status != 401 {
				t.Errorf("%s: %s without the password: got %d, want 401", name, row.method, status)
			}
			if status := send(true); status != way.status || arrived.Load() > 1 {
				t.Errorf("%s: %s: got %d, want %d, and it was sent %d times", name, row.method, status, way.status, arrived.Load())
			}
		}
	}
}

func TestNginxRetriesOnlyWritesWithoutEffect(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	for _, row := range []struct {
		nodes  string // r rejects, d is down, u has an unknown outcome, h hangs up, and w writes
		status int
		body   string
	}{
		{"rw", 201, ""},
		{"rrw", 201, ""},
		{"rwr", 201, ""},
		{"wdr", 201, ""},
		{"rdwww", 201, ""},
		{"wwwrd", 201, ""},
		{"rrr", 503, "a node's reason"},
		{"rdr", 503, "a node's reason"},
		{"ru", 503, `"written":"unknown"`},
		{"du", 503, `"written":"unknown"`},
		{"rrh", 502, ""},
		{"dd", 502, ""},
	} {
		var executed atomic.Int32
		var upstreams []string
		for _, kind := range row.nodes {
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if body, _ := io.ReadAll(r.Body); r.Method != http.MethodPut || string(body) != "value" {
					t.Errorf("%s: got %s with %q", row.nodes, r.Method, body)
				}
				if kind == 'r' {
					w.Header().Set("Retry-After", "1")
					http.Error(w, "a node's reason", http.StatusServiceUnavailable)
					return
				}
				executed.Add(1)
				if kind == 'h' {
					panic(http.ErrAbortHandler)
				}
				w.WriteHeader(map[rune]int{'u': http.StatusServiceUnavailable, 'w': http.StatusCreated}[kind])
			}))
			t.Cleanup(s.Close)
			upstreams = append(upstreams, s.Listener.Addr().String())
			if kind == 'd' {
				upstreams[len(upstreams)-1] = cluster.FreeAddress(t)
			}
		}
		address := startNginx(t, nil, upstreams...)
		const clients = 12 // concurrently, so that a round-robin retry could return to the same node
		var running sync.WaitGroup
		for range clients {
			running.Go(func() {
				status, body := throughNginx(t, address, "PUT", "/foo", "value", true)
				if status != row.status || !strings.Contains(body, row.body) || strings.Contains(body, "written") && !json.Valid([]byte(body)) {
					t.Errorf("%s: got %d %s, want %d %s", row.nodes, status, body, row.status, row.body)
				}
			})
		}
		running.Wait()
		if got := executed.Load(); strings.ContainsAny(row.nodes, "uhw") && got != clients {
			t.Errorf("%s: %d writes were executed %d times", row.nodes, clients, got)
		}
	}
}

// The timeout for other requests is shortened to less than the wait.
func TestNginxLetsARequestWaitForALock(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	n := cluster.Start(t, 1).Node(0)
	must(t, n.Do("POST", "/-/locks/job?ttl=1h", "").Expect(200))
	for _, first := range []string{n.Addr(), cluster.FreeAddress(t)} {
		address, text := configureNginx(t, nil, first, n.Addr())
		runNginx(t, address, strings.Replace(text, " 30s;", " 200ms;", 1))
		if status, body := throughNginx(t, address, "POST", "/-/locks/job?wait=1s", "", true); status != 409 {
			t.Errorf("got %d %s, want 409", status, body)
		}
	}
}

// With a minimal nginx configuration, the Host header is the name of the upstream.
func TestNginxOnTheNodesMachineNeedsNoSettings(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	c, address := cluster.Start(t, 1), cluster.FreeAddress(t)
	runNginx(t, address, fmt.Sprintf("upstream store { server %s; }\nserver { listen %s; location / { proxy_pass http://store; } }\n", c.Node(0).Addr(), address))
	for _, row := range []struct {
		method, target, body string
		status               int
	}{{"PUT", "/foo", "some value", 201}, {"GET", "/foo", "", 200}, {"GET", "/-/members", "", 200}, {"POST", "/-/drain", "", 403}} {
		if status, text := throughNginx(t, address, row.method, row.target, row.body, false); status != row.status {
			t.Errorf("%s %s: got %d %s, want %d", row.method, row.target, status, text, row.status)
		}
	}
}

// A proxy with the defaults of nginx 1.29.7 and later must not be mistaken for a client on the
// node's own machine.
func TestAProxyThatAddsNoHeaderDoesNotChangeTheCluster(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx")
	if os.Geteuid() != 0 {
		cluster.SkipMissing(t, "this test runs as root, so that nginx can have a user of its own")
	}
	c := cluster.Start(t, 1)
	for name, server := range map[string]string{
		"the node's address": "server { listen %s; location / { proxy_pass http://%s; proxy_http_version 1.1; proxy_set_header Connection \"\"; } }",
		"an upstream's name": "upstream nodes { server %[2]s; } server { listen %[1]s; location / { proxy_pass http://nodes; proxy_http_version 1.1; proxy_set_header Connection \"\"; } }",
	} {
		address := cluster.FreeAddress(t)
		runNginxAs(t, "www-data", address, fmt.Sprintf(server, address, c.Node(0).Addr()))
		for _, row := range []struct {
			method, target string
			status         int
		}{{"PUT", "/foo", 201}, {"GET", "/foo", 200}, {"GET", "/-/members", 200}, {"GET", "/-/backup", 403}, {"POST", "/-/drain", 403}, {"POST", "/-/leave", 403}} {
			if status, text := throughNginx(t, address, row.method, row.target, "", false); status != row.status {
				t.Errorf("%s: %s %s: got %d %s, want %d", name, row.method, row.target, status, text, row.status)
			}
		}
	}
	if r := c.Node(0).Do("GET", "/-/backup", ""); r.Status != 200 {
		t.Errorf("a program on the machine itself: got %d, want a backup", r.Status)
	}
}
