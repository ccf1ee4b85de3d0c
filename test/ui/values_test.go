//go:build e2e

package ui

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/protocol7/snakes/test/support/cluster"
)

// startAny starts a cluster with --keys any.
func startAny(t *testing.T, nodes int) *cluster.Cluster {
	t.Helper()
	browser(t)
	c := cluster.New(t, cluster.Options{Nodes: nodes, Args: []string{"--keys", "any"}})
	c.Start()
	return c
}

// fill replaces the content of a text field, as a user does.
func (b *tab) fill(selector, text string) {
	b.t.Helper()
	b.use(selector, "e.value = ''")
	b.do(chromedp.KeyEvent(text))
}

// Saving an unedited value must not change a byte, although forms normalize line endings.
func TestABrowserKeepsATextAsItIs(t *testing.T) {
	c := start(t, 1)
	n := c.Node(0)
	page := open(t, n, "/-/ui/keys", look{width: 320})
	for _, text := range []string{
		"", "\n", "\n\nafter two", "no end", "an end\n", "of\r\nWindows\r\n", "\r\n", " blanks \t", "</textarea><script>alert(1)</script>&amp;&lt;", "ä€😀\u202e\ufeff", "\ufeffa mark",
		strings.Repeat("&+%ü\n", 9000),
	} {
		must(t, n.Put("text", text).Expect(201))
		page.do(chromedp.Navigate("http://" + n.Addr() + "/-/ui/value?key=text"))
		page.click("//button[text()='Save']")
		page.await("main", "Saved.")
		if got := n.Get("text").Body; got != text {
			t.Errorf("%.40q became %.40q", text, got)
		}
	}
}

// After a concurrent write, the page keeps the user's text and shows the newer value. One more
// click replaces that value.
func TestATextThatCameTooLateIsNotLost(t *testing.T) {
	c := start(t, 2)
	must(t, c.Node(0).Put("foo", "first").Expect(201))
	for _, l := range []look{{width: 1400, dark: true}, {width: 320, noScript: true}} {
		page := open(t, c.Node(0), "/-/ui/value?key=foo", l)
		page.fill("#text", "mine")
		must(t, c.Node(1).Put("foo", "newer").Expect(201))
		page.click("//button[text()='Save']")
		page.await("main", "This value was changed since", "newer", "Your text")
		page.examine("overtaken")
		if got := c.Node(1).Get("foo").Body; got != "newer" {
			t.Errorf("%s: the value is %q, want the newer one", l, got)
		}
		page.click("//button[text()='Save']")
		page.await("main", "Saved.")
		if got := c.Node(1).Get("foo").Body; got != "mine" {
			t.Errorf("%s: got %q, want what was typed", l, got)
		}
	}
}

// An SVG image with a script is shown as text.
func TestImagesAreShownAndNothingRuns(t *testing.T) {
	c := start(t, 1)
	n := c.Node(0)
	const dot = "GIF89a\x01\x00\x01\x00\x80\x00\x00\xff\x00\x00\x00\x00\x00,\x00\x00\x00\x00\x01\x00\x01\x00\x00\x02\x02D\x01\x00;"
	const drawing = `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><script>alert(1)</script></svg>`
	must(t, n.Do("PUT", "/dot", dot, "Content-Type: image/gif").Expect(201))
	must(t, n.Do("PUT", "/drawing", drawing, "Content-Type: image/svg+xml").Expect(201))
	must(t, n.Do("PUT", "/html", "<script>alert(1)</script>", "Content-Type: text/html").Expect(201))
	page := open(t, n, "/-/ui/value?key=dot", look{width: 320})
	cluster.Await(t, patience, "the image", func() error {
		if width := eval[int](page, "document.querySelector('img.value')?.naturalWidth ?? 0"); width != 1 {
			return fmt.Errorf("it is %d px wide", width)
		}
		return nil
	})
	page.examine("image")
	for _, key := range []string{"drawing", "html"} {
		page := open(t, n, "/-/ui/value?key="+key, look{width: 1400})
		page.await("h2", key)
		if shown := eval[int](page, "document.querySelectorAll('img, main svg:not(.i), iframe, object, embed').length"); shown != 0 {
			t.Errorf("%s is more than text", key)
		}
		page.examine(key)
	}
}

// The table must fit at every width, even with an unreachable member.
func TestTheTableOfALookUpFits(t *testing.T) {
	c := startAny(t, 3)
	key := "user/" + strings.Repeat("x", 250)
	must(t, c.Node(0).Put(key, strings.Repeat("x", 100_000)).Expect(201))
	c.Node(2).Freeze()
	page := open(t, c.Node(0), "/-/ui/?key="+url.QueryEscape(key), look{width: 1400})
	page.await("#lookup table", "wins", "unreachable")
	for _, width := range []int64{320, 375, 768, 960, 970, 1000, 1040, 1100, 1280, 1600} {
		page.look.width = width
		page.do(chromedp.EmulateViewport(width, 900))
		if width == 1000 { // just wide enough for two columns
			page.examine("lookuplong")
		}
		const over = `Math.max(...[...document.querySelectorAll("#lookup, #lookup .scroll")].map((e) => e.scrollWidth - e.clientWidth))`
		if hidden := eval[int](page, over); hidden > 0 {
			t.Errorf("at %d px, %d px of the table are hidden", width, hidden)
		}
	}
}

// The table must fit at every width, even with a member name as long as those of Kubernetes pods.
func TestTheTableOfMembersFits(t *testing.T) {
	browser(t)
	c := cluster.New(t, cluster.Options{Nodes: 2})
	c.Node(1).Name = "snakes-of-the-warehouse-0.snakes.production.svc.cluster.local"
	c.Start()
	page := open(t, c.Node(0), "/-/ui/", look{width: 1400})
	page.await("#members", c.Node(1).Name)
	for _, width := range []int64{320, 768, 961, 1000, 1100, 1280, 1600} {
		page.do(chromedp.EmulateViewport(width, 900))
		if wide := eval[int64](page, "document.scrollingElement.scrollWidth"); wide > width {
			t.Errorf("at %d px, the page is %d px wide", width, wide)
		}
	}
}
