//go:build e2e

package ui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/protocol7/snakes/test/support/cluster"
)

// patience is how long a page may take to show what it should. Measured times are logged.
const patience = 60 * time.Second

// closeBrowser closes the browser that startBrowser started.
var closeBrowser = func() {}

// startBrowser starts the one browser of this process. Its pages share no state.
var startBrowser = sync.OnceValues(func() (context.Context, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, err
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-quic", true), // the tests need no network
		chromedp.Flag("hide-scrollbars", true), chromedp.WSURLReadTimeout(patience))
	allocator, endAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	browser, endBrowser := chromedp.NewContext(allocator)
	closeBrowser = func() { endBrowser(); endAllocator() }
	return browser, chromedp.Do(browser)
})

// browser returns the one browser of this process, and skips the test if there is none.
func browser(t testing.TB) context.Context {
	t.Helper()
	b, err := startBrowser()
	if err != nil {
		cluster.SkipMissing(t, "this test looks at pages with chromium, Debian's package: %v", err)
	}
	return b
}

// start starts a cluster, and skips the test if there is no browser.
func start(t testing.TB, nodes int) *cluster.Cluster {
	t.Helper()
	browser(t)
	return cluster.Start(t, nodes)
}

// look is how a page is displayed.
type look struct {
	width    int64
	dark     bool
	noScript bool
	// userinfo is what to log in with, "name:password".
	userinfo string
}

func (l look) String() string {
	text := fmt.Sprint(l.width, "px")
	if l.dark {
		text += "-dark"
	}
	if l.noScript {
		text += "-noscript"
	}
	return text
}

// tab is an open page.
type tab struct {
	t    testing.TB
	ctx  context.Context
	look look

	mu     sync.Mutex // guards the fields below
	asked  []string   // URLs
	faults []string   // errors that the browser logged
}

// open opens the page of a node, or another path of it, until the end of the test. The test then
// fails if the page sent a request to another server, or if the browser logged an error.
func open(t testing.TB, n *cluster.Node, path string, l look) *tab {
	t.Helper()
	return openAt(t, n.Addr(), path, l)
}

// openAt is open for the address of a node or a proxy.
func openAt(t testing.TB, host, path string, l look) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(browser(t), chromedp.WithNewBrowserContext())
	b := &tab{t: t, ctx: ctx, look: l}
	t.Cleanup(func() {
		cancel()
		b.check(host)
	})
	must(t, chromedp.Listen(ctx, b.note))
	scheme := "light"
	if l.dark {
		scheme = "dark"
	}
	address := url.URL{Scheme: "http", Host: host}
	if name, password, given := strings.Cut(l.userinfo, ":"); given {
		address.User = url.UserPassword(name, password)
	}
	b.do(
		send(log.Enable, cdp.Empty{}),
		chromedp.EmulateViewport(l.width, 900),
		send(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		}),
		scripts(!l.noScript),
		chromedp.Navigate(address.String()+path),
	)
	return b
}

// cancelLogins cancels each prompt for a password from now on, as a user can.
func (b *tab) cancelLogins() {
	b.t.Helper()
	b.replyToLogins(func() *fetch.AuthChallengeResponse { return &fetch.AuthChallengeResponse{Response: "CancelAuth"} })
}

// replyToLogins calls respond for each prompt for a password from now on.
func (b *tab) replyToLogins(respond func() *fetch.AuthChallengeResponse) {
	b.t.Helper()
	must(b.t, chromedp.Listen(b.ctx, func(event any) {
		var reply chromedp.Action[chromedp.Void]
		switch e := event.(type) {
		case *fetch.EventRequestPaused:
			reply = send(fetch.ContinueRequest, fetch.ContinueRequestParams{RequestID: e.RequestID})
		case *fetch.EventAuthRequired:
			reply = send(fetch.ContinueWithAuth, fetch.ContinueWithAuthParams{
				RequestID: e.RequestID, AuthChallengeResponse: respond(),
			})
		default:
			return
		}
		go try(b, reply) // it fails only if the page has closed
	}))
	b.do(send(fetch.Enable, fetch.EnableParams{HandleAuthRequests: new(true)}))
}

// note records an event of the browser.
func (b *tab) note(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.DocumentURL, "chrome-error:") { // the browser's own page has images
			b.asked = append(b.asked, e.Request.URL)
		}
	case *log.EventEntryAdded:
		// A node that is down causes network errors, which the page must tolerate.
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork {
			b.faults = append(b.faults, e.Entry.Text)
		}
	case *runtime.EventExceptionThrown:
		b.faults = append(b.faults, e.ExceptionDetails.Text)
	}
}

func (b *tab) check(address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, asked := range b.asked {
		if u, err := url.Parse(asked); err != nil || u.Host != address {
			b.t.Errorf("the page of %s asked for %s", address, asked)
		}
	}
	for _, fault := range b.faults {
		b.t.Errorf("the browser complains: %s", fault)
	}
}

// send returns an action that sends a command.
func send[P, R any](command cdp.Command[P, R], params P) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, command, params)
		return err
	})
}

// scripts returns an action that enables or disables scripts.
func scripts(run bool) chromedp.Action[chromedp.Void] {
	return send(emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !run})
}

// do runs actions in the page, and fails the test if that takes too long.
func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	value(b, chromedp.Steps(actions...))
}

// value is do for an action that returns a value.
func value[T any](b *tab, action chromedp.Action[T]) T {
	b.t.Helper()
	v, err := try(b, action)
	must(b.t, err)
	return v
}

// try is value for an action that may fail, for example because the page is just being replaced.
func try[T any](b *tab, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, action)
}

// eval returns the value of an expression in the page.
func eval[T any](b *tab, expression string) T {
	b.t.Helper()
	return value(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// textOf returns an expression for the text of the first element that matches a selector, empty if
// there is none.
func textOf(selector string) string {
	return fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector)
}

// await waits until the text of an element contains all of want.
func (b *tab) await(selector string, want ...string) {
	b.t.Helper()
	cluster.Await(b.t, patience, fmt.Sprintf("%s to say %q", selector, want), func() error {
		text, err := try(b, chromedp.Evaluate[string](textOf(selector)))
		for _, part := range want {
			if err == nil && !strings.Contains(text, part) {
				err = fmt.Errorf("it says %q", text)
			}
		}
		return err
	})
}

// awaitTitle waits until the title begins with a verdict. OK also matches WARNING, because the
// machine that runs the tests may be short of disk space or have an unsynchronised clock.
func (b *tab) awaitTitle(word string) {
	b.t.Helper()
	cluster.Await(b.t, patience, "the title to begin with "+word, func() error {
		title, err := try(b, chromedp.Title())
		if err == nil && !strings.HasPrefix(strings.Replace(title, "WARNING", "OK", 1), word+" · ") {
			err = fmt.Errorf("it is %q", title)
		}
		return err
	})
}

// examine saves a picture of the whole page and fails the test if axe-core finds a problem, or if
// text is cut off at this width.
func (b *tab) examine(name string) {
	b.t.Helper()
	b.picture(name)
	if b.look.noScript { // axe-core needs scripts
		b.do(scripts(true))
		defer b.do(scripts(false))
	}
	if wide := eval[int64](b, "document.scrollingElement.scrollWidth"); wide > b.look.width {
		b.t.Errorf("%s, %s: the page is %d px wide", name, b.look, wide)
	}
	eval[int](b, axe(b.t)+"; 0")
	const ask = `axe.run({runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]}).then((found) =>
		JSON.stringify({passes: found.passes.length, violations: found.violations.map((v) => v.id + ": " + v.help + ": " +
			v.nodes.map((n) => n.html.slice(0, 200) + " " + n.any.map((a) => a.message).join()).join("; "))}))`
	var found struct {
		Passes     int
		Violations []string
	}
	must(b.t, json.Unmarshal([]byte(eval[string](b, ask)), &found))
	if found.Passes < 15 {
		b.t.Errorf("%s, %s: axe-core checked %d rules only", name, b.look, found.Passes)
	}
	for _, v := range found.Violations {
		b.t.Errorf("%s, %s: axe-core: %s", name, b.look, v)
	}
}

// picture saves a picture of the whole page.
func (b *tab) picture(name string) {
	b.t.Helper()
	png := value(b, chromedp.FullScreenshot(100))
	must(b.t, os.MkdirAll("screenshots", 0o755))
	must(b.t, os.WriteFile(filepath.Join("screenshots", name+"-"+b.look.String()+".png"), png, 0o644))
}

// click clicks the element that an XPath expression (starting with "//") or a CSS selector finds.
func (b *tab) click(selector string) {
	b.t.Helper()
	b.use(selector, "e.click()")
}

// press sends keystrokes to an element.
func (b *tab) press(selector, keys string) {
	b.t.Helper()
	b.use(selector, "")
	b.do(chromedp.KeyEvent(keys))
}

// use waits until the page has loaded and the element is visible and not covered by another one.
// It then focuses the element, e, and executes the statement.
//
// All of that is one script, because chromedp.Click and chromedp.SendKeys take several round trips
// and refer to the element by a node ID. The browser discards those IDs when it finishes parsing a
// page, so these actions sometimes fail with "Could not find node with given id" after a navigation.
func (b *tab) use(selector, statement string) {
	b.t.Helper()
	script := fmt.Sprintf(`((selector) => {
		if (document.readyState !== "complete") return "the page is loading";
		const e = selector.startsWith("//") ? document.evaluate(selector, document).iterateNext() : document.querySelector(selector);
		if (!e) return "there is no such element";
		e.scrollIntoView({block: "center"});
		const box = e.getClientRects()[0];
		if (!box || !e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return "it is hidden or covered";
		e.focus();
		%s;
		return "";
	})(%q)`, statement, selector)
	cluster.Await(b.t, patience, selector+" to be usable", func() error {
		problem, err := try(b, chromedp.Evaluate[string](script))
		if err == nil && problem != "" {
			err = errors.New(problem)
		}
		return err
	})
}
