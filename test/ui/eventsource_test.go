//go:build e2e

package ui

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"
)

// followStreams shows the events of a subscription and a watch, and counts their reconnects.
const followStreams = `(() => {
	const show = text => document.body.append(text + ";");
	for (const path of ["subscribe?channel=news", "watch?key=greeting"]) {
		const source = new EventSource("/-/" + path), counts = {};
		for (const name of ["error", "subscribed", "message", "start", "put"]) {
			source.addEventListener(name, () => show(path + " " + name + " " + (counts[name] = (counts[name] ?? 0) + 1)));
		}
	}
	return true;
})()`

func TestEventSourceResumesAfterALossOfTheMajority(t *testing.T) {
	c := start(t, 3)
	n := c.Node(0)
	ctx, cancel := chromedp.NewContext(browser(t), chromedp.WithNewBrowserContext())
	t.Cleanup(cancel)
	must(t, chromedp.Do(ctx))
	page := &tab{t: t, ctx: ctx} // unlike open, it tolerates failed requests
	page.do(chromedp.Navigate(fmt.Sprintf("http://%s/-/health", n.Addr())))
	eval[bool](page, followStreams)
	page.await("body", "news subscribed 1;", "greeting start 1;")

	// The node misses a write, and returns without a majority.
	n.Kill()
	must(t, c.Node(1).Retry(http.MethodPut, "/greeting", "hello").Expect(http.StatusCreated))
	c.Node(1).Kill()
	c.Node(2).Kill()
	n.Launch()
	page.await("body", "news error 4;")
	c.Node(1).Start()
	c.Node(2).Start()
	page.await("body", "news subscribed 2;", "greeting put 1;")
	c.Await(patience, "a message has a receiver", func() error {
		if r := n.Do(http.MethodPost, "/-/publish?channel=news", "hello"); string(r.Body) != "{\"receivers\":1}\n" {
			return fmt.Errorf("got %v", r)
		}
		return nil
	})
	page.await("body", "news message 1;")
}
