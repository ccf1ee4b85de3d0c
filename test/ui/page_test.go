//go:build e2e

package ui

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// looks are the displays on which each view of the page must work.
var looks = []look{
	{width: 1400},
	{width: 1400, dark: true},
	{width: 320},
	{width: 320, dark: true},
	{width: 768, noScript: true},
	{width: 320, dark: true, noScript: true},
}

// The page must also show the member's return. The test logs the delays.
func TestAnOpenPageNamesAMemberThatDied(t *testing.T) {
	c := start(t, 3)
	page := open(t, c.Node(0), "/-/ui/", look{width: 1400})
	page.awaitTitle("OK")
	page.await("#members", "n0", "n1", "n2")
	icon := eval[string](page, "document.querySelector('#icon').href")

	c.Node(2).Kill()
	killed := time.Now()
	page.awaitTitle("DEGRADED")
	page.await("#verdict", "DEGRADED", "n2")
	t.Logf("from kill -9 to the open page naming the member: %v", time.Since(killed).Round(10*time.Millisecond))
	page.await("#verdict", "n2 failed", "snakes forget n2 --server http://"+c.Node(0).Addr())
	page.await("#matrix", "no response: failed")
	page.await("#events", "member changed state", "failed")
	if now := eval[string](page, "document.querySelector('#icon').href"); now == icon {
		t.Errorf("the icon stays %s", icon)
	}
	if eval[bool](page, `(s => s.getPropertyValue('--tone') == s.getPropertyValue('--warn'))(getComputedStyle(document.querySelector('#verdict')))`) {
		t.Error("a lost member has the colour of a warning")
	}
	for _, l := range looks {
		open(t, c.Node(0), "/-/ui/", l).examine("degraded")
	}

	c.Node(2).Start()
	page.awaitTitle("OK")
	page.await("#members tbody tr:nth-child(3)", "n2", "alive")
}

// The test covers dark and light mode, narrow and wide displays, and browsers with and without
// scripts.
func TestThePageIsThereForEverybody(t *testing.T) {
	c := start(t, 3)
	for i := range 300 {
		must(t, c.Node(0).Put(fmt.Sprint("key", i%50), strings.Repeat("x", i)).Expect(201))
		must(t, c.Node(0).Get(fmt.Sprint("key", i%50)).Expect(200))
	}
	for _, l := range looks {
		page := open(t, c.Node(0), "/-/ui/", l)
		page.await("#members", "n0", "n1", "n2", "alive")
		page.await("#matrix", "n2")
		page.await("#traffic", "Requests")
		page.awaitTitle("OK")
		page.examine("ok")
	}
	alone := start(t, 1)
	open(t, alone.Node(0), "/-/ui/", look{width: 1400}).examine("alone")
}

func TestALookUpShowsEveryReplica(t *testing.T) {
	c := start(t, 3)
	must(t, c.Node(1).Put("foo", "value").Expect(201))
	for _, l := range []look{{width: 1400, dark: true}, {width: 320}, {width: 320, noScript: true}} {
		page := open(t, c.Node(0), "/-/ui/", l)
		page.press("#key", "foo\r")
		page.await("#lookup", "3 of 3 members hold it", "n0", "n1", "n2", "present", "snakes inspect foo --server http://"+c.Node(0).Addr())
		page.examine("lookup")
	}
	page := open(t, c.Node(0), "/-/ui/?key=no//key", look{width: 320})
	page.await("#lookup", "segment between slashes")
	page.examine("badkey")
	open(t, c.Node(0), "/-/ui/?key=nothing", look{width: 1400}).await("#lookup", "none has a record of the key", "absent")
}

func TestAMemberIsForgottenAfterAQuestion(t *testing.T) {
	for _, l := range []look{{width: 1400}, {width: 320, dark: true, noScript: true}} {
		c := start(t, 3)
		c.Node(2).Stop()
		c.AwaitState(time.Minute, "stopped", c.Node(2))
		page := open(t, c.Node(0), "/-/ui/", l)
		page.click("//a[text()='Forget…']")
		page.await("main", "Forget n2?", "2 members instead of 3", "snakes forget n2 --server http://"+c.Node(0).Addr())
		page.examine("forget")
		page.click("//a[text()='Cancel']")
		page.await("#members", "n2")

		page.click("//a[text()='Forget…']")
		page.await("main", "Forget n2?")
		page.click("form button")
		page.await("main", "n2 was forgotten. The cluster now has 2 members.")
		page.examine("forgotten")
		// The other member learns of the change a moment later, and a page without scripts does not
		// update itself.
		c.Await(time.Minute, "the page to say that all is well", func() error {
			if page := c.Node(0).Do(http.MethodGet, "/-/ui/", "").Body; !strings.Contains(page, "<title>OK") && !strings.Contains(page, "<title>WARNING") {
				return errors.New("it does not")
			}
			return nil
		})
		page.click("//a[text()='Back to the overview']")
		page.awaitTitle("OK")
		if text := eval[string](page, textOf("#members")); strings.Contains(text, "n2") {
			t.Errorf("n2 is still there: %s", text)
		}
	}
}

// The frozen member is shown as unresponsive, and the rest of the page is complete.
func TestAFrozenMemberHoldsUpNoPage(t *testing.T) {
	c := start(t, 3)
	must(t, c.Node(0).Put("foo", "value").Expect(201))
	c.Node(2).Freeze()
	began := time.Now()
	answer := c.Node(0).Do(http.MethodGet, "/-/ui/", "")
	must(t, answer.Expect(200))
	t.Logf("with a member that was frozen just now: %d bytes in %v", len(answer.Body), time.Since(began).Round(time.Millisecond))
	page := open(t, c.Node(0), "/-/ui/?key=foo", look{width: 1400})
	page.await("#lookup", "unreachable")
	page.awaitTitle("DEGRADED")
	page.await("#matrix", "no response")
	page.examine("frozen")
	c.Node(2).Thaw()
	page.awaitTitle("OK")
}

// The page must also recover when the node is back.
func TestAPageWithoutItsNodeSaysSo(t *testing.T) {
	c := start(t, 2)
	page := open(t, c.Node(0), "/-/ui/", look{width: 1400})
	page.await("#link", "live")
	c.Node(0).Kill()
	page.awaitTitle("NO RESPONSE")
	page.await("#lost", "No response from this node since")
	page.examine("lost")
	c.Node(0).Start()
	page.awaitTitle("OK")
	if text := eval[string](page, textOf("#lost")); text != "" {
		t.Errorf("it still says %q", text)
	}
}

func TestAPageThatIsPausedStandsStill(t *testing.T) {
	c := start(t, 3)
	page := open(t, c.Node(0), "/-/ui/", look{width: 1400})
	page.await("#link", "live")
	page.click("#pause")
	page.await("#link", "")
	c.Node(2).Kill()
	going := open(t, c.Node(0), "/-/ui/", look{width: 1400})
	going.awaitTitle("DEGRADED")
	if title := eval[string](page, "document.title"); strings.HasPrefix(title, "DEGRADED") {
		t.Errorf("it goes on while it is paused: %s", title)
	}
	page.click("#pause")
	page.awaitTitle("DEGRADED")
}

// The page keeps updating while the node is drained, and can undrain it.
func TestANodeIsDrainedFromItsPage(t *testing.T) {
	c := start(t, 3)
	watching := open(t, c.Node(0), "/-/ui/", look{width: 1400})
	page := open(t, c.Node(0), "/-/ui/", look{width: 320})
	page.click("//a[text()='Drain…']")
	page.await("main", "Drain n0?", "snakes drain --server http://"+c.Node(0).Addr())
	page.click("form button")
	page.await("main", "n0 is draining.")
	watching.awaitTitle("DEGRADED")
	watching.await("#members tbody tr:nth-child(1)", "draining")
	watching.examine("drained")
	watching.click("//a[text()='Undrain…']")
	watching.await("main", "Undrain n0?")
	watching.click("form button")
	watching.await("main", "can use n0 again.")
	watching.click("//a[text()='Back to the overview']")
	watching.awaitTitle("OK")
}

// The browser must then send the token with all requests of the page.
func TestABrowserIsAskedForAToken(t *testing.T) {
	browser(t)
	dir := t.TempDir()
	const reads = "the-token-that-reads"
	secret, tokens := filepath.Join(dir, "secret"), filepath.Join(dir, "tokens")
	must(t, os.WriteFile(secret, []byte("a-secret-of-some-length-or-other\n"), 0o600))
	must(t, os.WriteFile(tokens, []byte("read "+reads+"\n"), 0o600))
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--bind", "127.0.0.1", "--secret-file", secret, "--token-file", tokens}})
	n := c.Node(0)
	n.Start()
	must(t, n.Do(http.MethodGet, "/-/ui/", "").Expect(401))
	for _, l := range []look{{width: 1400, userinfo: "me:" + reads}, {width: 320, noScript: true, userinfo: "me:" + reads}} {
		page := open(t, n, "/-/ui/", l)
		page.awaitTitle("OK")
		page.await("#facts", "protected")
		if !l.noScript {
			page.await("#link", "live")
		}
		page.examine("token")
		page.click("//a[text()='Leave…']")
		page.await("main", "with an admin token", "snakes leave --server http://"+n.Addr()+" --token-file FILE")
		page.examine("mayread")
	}
}

func TestVersionStaysInTheFirstRowOfTheSummary(t *testing.T) {
	browser(t)
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--backup-to", t.TempDir()}})
	c.Start()
	for _, width := range []int64{1000, 1400} {
		page := open(t, c.Node(0), "/-/ui/", look{width: width})
		page.await("#facts", "Backups to")
		page.examine("backups")
		const isInFirstRow = `(all => all.find(e => e.textContent == 'Version').offsetTop == all[0].offsetTop)([...document.querySelectorAll('#facts dt')])`
		if !eval[bool](page, isInFirstRow) {
			t.Errorf("Version wraps at a width of %d", width)
		}
	}
}
