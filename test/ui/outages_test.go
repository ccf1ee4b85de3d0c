//go:build e2e

package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/fetch"

	"github.com/protocol7/snakes/test/support/cluster"
)

// startProxy returns the address of a proxy for n, which responds with 502 while n is down. If
// intercept returns true, it has handled the request.
func startProxy(t *testing.T, n *cluster.Node, intercept func(http.ResponseWriter, *http.Request, http.Handler) bool) string {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Addr()})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept == nil || !intercept(w, r, forward) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

// startNginx returns the address of nginx with the shipped configuration. Its login is ann:password.
func startNginx(t *testing.T, n *cluster.Node) string {
	cluster.NeedPrograms(t, "nginx")
	shipped, err := os.ReadFile("../../deploy/nginx/snakes.conf")
	must(t, err)
	dir, address := t.TempDir(), cluster.FreeAddress(t)
	passwords := filepath.Join(dir, "htpasswd")
	must(t, os.WriteFile(passwords, []byte("ann:{PLAIN}password\n"), 0o600))
	config := "daemon off; master_process off; pid pid; events {} http { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %[1]s;\n", kind)
	}
	config += strings.NewReplacer(
		"127.0.0.1:9000", n.Addr(), "listen 80;", "listen "+address+";", "/etc/nginx/snakes.htpasswd", passwords,
	).Replace(string(shipped))
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config+"}"), 0o600))
	nginx := exec.CommandContext(t.Context(), "nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	nginx.Stderr = t.Output()
	must(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() }) // the end of the test has killed it
	cluster.Await(t, patience, "nginx to respond", func() error {
		response, err := http.Get("http://" + address)
		if err == nil {
			err = response.Body.Close()
		}
		return err
	})
	return address
}

func TestAPageBehindAProxyShowsThatItsNodeIsDown(t *testing.T) {
	for name, startFront := range map[string]func(*testing.T, *cluster.Node) string{
		"502":   func(t *testing.T, n *cluster.Node) string { return startProxy(t, n, nil) },
		"nginx": startNginx,
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t, 1).Node(0)
			page := openAt(t, startFront(t, n), "/-/ui/", look{width: 1400, userinfo: "ann:password"})
			page.await("#link", "live")
			n.Kill()
			page.awaitTitle("NO RESPONSE")
			page.await("#lost", "No response from this node since")
			n.Start()
			page.awaitTitle("OK")
		})
	}
}

// startWithPassword starts a node that needs the token "the-first-password".
func startWithPassword(t *testing.T) (n *cluster.Node, tokenFile string) {
	browser(t)
	tokenFile = filepath.Join(t.TempDir(), "tokens")
	must(t, os.WriteFile(tokenFile, []byte("read the-first-password\n"), 0o600))
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("a-secret-of-some-length-or-other\n"), 0o600))
	args := []string{"--bind", "127.0.0.1", "--secret-file", secret, "--token-file", tokenFile}
	n = cluster.New(t, cluster.Options{Nodes: 1, Args: args}).Node(0)
	n.Start()
	return n, tokenFile
}

func TestAPageShowsThatItsPasswordNoLongerWorks(t *testing.T) {
	n, tokenFile := startWithPassword(t)
	page := open(t, n, "/-/ui/", look{width: 1400, userinfo: "me:the-first-password"})
	page.await("#link", "live")
	page.cancelLogins()
	must(t, os.WriteFile(tokenFile, []byte("read the-second-password\n"), 0o600))
	n.Restart()
	page.await("#lost", "Your login is no longer valid")
}

func TestRevokedTokenAsksForALogin(t *testing.T) {
	n, tokenFile := startWithPassword(t)
	page := open(t, n, "/-/ui/", look{width: 1400, userinfo: "me:the-first-password"})
	page.await("#link", "live")
	var prompts atomic.Int32
	page.replyToLogins(func() *fetch.AuthChallengeResponse {
		prompts.Add(1)
		return &fetch.AuthChallengeResponse{Response: "ProvideCredentials", Username: "me", Password: "the-second-password"}
	})
	must(t, os.WriteFile(tokenFile, []byte("read the-second-password\n"), 0o600))
	page.awaitTitle("LOGIN REQUIRED")
	page.examine("revoked")
	if prompts.Load() != 0 {
		t.Error("the browser has prompted for a password before the user chose to log in")
	}
	page.follow("Log in again")
	page.awaitTitle("OK")
	page.await("#link", "live")
}

func TestACancelledLoginExplainsThePassword(t *testing.T) {
	n, _ := startWithPassword(t)
	page := open(t, n, "/-/healthy", look{width: 1400})
	page.cancelLogins()
	page.visit(n, "/-/ui/")
	page.await("main", "Enter it as the password")
	const isReadable = `document.querySelector("main p").getBoundingClientRect().bottom < 400 &&
		getComputedStyle(document.querySelector(".sprite")).display === "none"`
	if !eval[bool](page, isReadable) {
		t.Error("the page has no stylesheet, or its text is not at the top")
	}
	page.examine("cancelled")
}

func TestPagesWithoutAMajorityShowNoFalseStateOrAdvice(t *testing.T) {
	c := start(t, 3)
	n := c.Node(0)
	createDatabases(t, n, 0)
	dialRedis(t, n)("SET", "user:1", "Ann")
	must(t, n.Put("greeting", "hello").Expect(201))
	page := open(t, n, "/-/ui/databases", look{width: 1400})
	page.await("#databases", "Database 0", "ready")
	c.Node(1).Kill()
	c.Node(2).Kill()
	c.AwaitState(time.Minute, "failed", c.Node(1), n)
	c.AwaitState(time.Minute, "failed", c.Node(2), n)
	for path, texts := range map[string]struct{ want, unwanted string }{
		"/-/ui/databases":          {"unavailable", "ready"},
		"/-/ui/keys":               {"Start them", "r=1"},
		"/-/ui/value?key=greeting": {"Start them", "r=1"},
	} {
		page.visit(n, path)
		page.await("main", texts.want)
		if text := eval[string](page, textOf("main")); strings.Contains(text, texts.unwanted) {
			t.Errorf("%s says %q: %s", path, texts.unwanted, text)
		}
	}
}

func TestADraftSurvivesASaveWhileTheNodeIsDown(t *testing.T) {
	n := start(t, 1).Node(0)
	for _, isChanged := range []bool{false, true} {
		must(t, n.Put("greeting", "hello").Expect(201))
		page := open(t, n, "/-/ui/value?key=greeting", look{width: 1400})
		page.fill("#text", "typed with care")
		n.Kill()
		page.click("//button[text()='Save']")
		page.await("body", "ERR_CONNECTION")
		eval[int](page, "setTimeout(() => history.back()); 0")
		page.await("#edit", "the draft that you submitted")
		n.Start()
		must(t, n.Retry(http.MethodGet, "/greeting", "").Expect(200))
		if isChanged { // the reloaded page has a newer ETag than the draft
			must(t, n.Put("greeting", "changed").Expect(201))
			eval[int](page, "setTimeout(() => location.reload()); 0")
			page.await("main", "7 bytes", "the draft that you submitted")
		}
		page.click("//button[text()='Save']")
		if isChanged {
			page.await("main", "This value was changed since you opened it")
			must(t, n.Get("greeting").Expect(200, "changed"))
			page.click("//button[text()='Save']")
		}
		page.await("main", "Saved.")
		must(t, n.Get("greeting").Expect(200, "typed with care"))
		page.follow("All keys")
		page.follow("greeting")
		page.use("#text", "")
		if text := eval[string](page, textOf("#edit")); strings.Contains(text, "the draft that") {
			t.Error("a saved draft was restored")
		}
	}
}

func TestSavedDraftDoesNotReturn(t *testing.T) {
	n := start(t, 1).Node(0)
	must(t, n.Put("greeting", "hello").Expect(201))
	page := open(t, n, "/-/ui/value?key=greeting", look{width: 1400})
	page.fill("#text", "first draft")
	page.fill("#ttl", "soon")
	page.click("//button[text()='Save']")
	page.await("main", "Nothing was saved")
	page.fill("#ttl", "")
	page.click("//button[text()='Save']")
	page.await("main", "Saved.")
	for i, move := range []string{"location.reload()", "history.back()", "location.reload()", "history.back()"} {
		current := strings.Repeat("x", 20+i)
		must(t, n.Put("greeting", current).Expect(201))
		eval[int](page, "setTimeout(() => "+move+"); 0")
		page.await(".details", fmt.Sprint(len(current), " bytes"))
		page.use("#text", "")
		if text := eval[string](page, `document.getElementById("text").value`); text != current {
			t.Errorf("step %d, %s: the form has %q, want the current value", i, move, text)
		}
	}
}

// The proxy holds back the response to the first click.
func TestADoubleClickOnCreateIsSaved(t *testing.T) {
	n := start(t, 1).Node(0)
	var posts atomic.Int32
	stored := make(chan struct{})
	proxy := startProxy(t, n, func(_ http.ResponseWriter, r *http.Request, forward http.Handler) bool {
		if r.URL.Path == "/stored" {
			<-stored
			return true
		}
		if r.Method != http.MethodPost || posts.Add(1) > 1 {
			return false
		}
		forward.ServeHTTP(httptest.NewRecorder(), r)
		close(stored)
		<-r.Context().Done()
		return true
	})
	page := openAt(t, proxy, "/-/ui/new", look{width: 1400})
	page.fill("#key", "session")
	page.fill("#text", "hello")
	page.fill("#ttl", "1h")
	page.use("//button[text()='Create']", `fetch("/stored").then(() => e.click()); e.click()`)
	page.await("main", "Saved.")
	if posts.Load() != 2 {
		t.Errorf("got %d submissions, want 2", posts.Load())
	}
}

func TestAnEmptyHashIsNotSaved(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0)
	do := dialRedis(t, n)
	do("HSET", "user", "name", "Ann")
	page := open(t, n, "/-/ui/value?key=0/user", look{width: 1400})
	page.fill("#text", "{}")
	page.click("//button[text()='Save']")
	page.await("[role=alert]", "A Redis hash cannot be empty")
	if got := do("HLEN", "user"); got != "1" {
		t.Errorf("the hash has %s fields, want 1", got)
	}
}

func TestPlainKeysAndRedisKeysAreCountedAndFound(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0)
	dialRedis(t, n)("SET", "user:1", "Ann")
	for _, key := range []string{"greeting", "users"} {
		must(t, n.Put(key, "hello").Expect(201))
	}
	page := open(t, n, "/-/ui/databases", look{width: 1400})
	for row, want := range map[int][]string{1: {"Database 0", "1"}, 2: {"Plain keys", "2"}} {
		page.await(fmt.Sprintf("tbody tr:nth-child(%d) th", row), want[0])
		page.await(fmt.Sprintf("tbody tr:nth-child(%d) [data-l=Keys]", row), want[1])
	}
	page.follow("Keys")
	page.await("tbody", "database 0", "greeting")
	page.fill("#prefix", "user\r")
	page.await("main", "2 keys", "0/user…", "users")
	page.examine("search")
	page.follow("0/user…")
	page.follow("user:")
	page.await("tbody", "Ann")
}

func TestSavingAgainIsAdvisedOnlyIfItWorks(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0)
	do := dialRedis(t, n)
	for _, key := range []string{"t:3", "t3"} {
		do("SET", key, "old", "EX", "3600")
		page := open(t, n, "/-/ui/value?key=0/"+key, look{width: 1400})
		page.fill("#text", "new")
		do("PEXPIRE", key, "1")
		cluster.Await(t, patience, "the expiry", func() error {
			if do("EXISTS", key) != "0" {
				return fmt.Errorf("%s exists", key)
			}
			return nil
		})
		page.click("//button[text()='Save']")
		page.await("[role=alert]", "not saved", "Save again")
		page.click("//button[text()='Save']")
		page.await("main", "Saved.")
	}
}
