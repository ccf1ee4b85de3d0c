//go:build e2e

package ui

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/protocol7/snakes/test/support/cluster"
)

var updateManual = flag.Bool("update", false, "retake the screenshots in node/docs")

// TestManualScreenshots retakes the screenshots of the README and the manual. It sends requests for
// three minutes to fill the charts, so run it on an idle machine:
//
//	go test -tags e2e ./test/ui -run ManualScreenshots -update
func TestManualScreenshots(t *testing.T) {
	if !*updateManual {
		t.Skip("pass -update to retake the screenshots")
	}
	browser(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, ClusterName: "shop", Args: []string{"--keys", "any"}})
	for i, n := range c.Nodes() {
		n.Name = fmt.Sprint("snakes-", i+1)
	}
	c.Start()
	began, n := time.Now(), c.Node(0)
	createDatabases(t, n, 1)
	do := dialRedis(t, n)
	do("SELECT", "1")
	for age := time.Since(began); age < 170*time.Second; age = time.Since(began) {
		if session := fmt.Sprintf("session:%04x", rand.IntN(1200)); rand.IntN(4) == 0 {
			do("SET", session, `{"user":42}`)
		} else {
			do("GET", session)
		}
		time.Sleep(time.Duration((4 + math.Sin(age.Seconds()/17)) * float64(time.Millisecond)))
	}
	page := open(t, n, "/-/ui/", look{width: 1200})
	page.await("#link", "live")
	page.await("#verdict h3", "OK")
	page.saveForManual("web-ui.png", 680)

	// These keys come second because some have a TTL, which causes a warning on a machine without NTP.
	storeExampleKeys(t, n)
	page.visit(n, "/-/ui/keys?db=1")
	page.saveForManual("web-ui-keys.png", 680)

	storeExampleQueues(t, n)
	worker := dialRedis(t, n)
	worker("SELECT", "9")
	for until := time.Now().Add(5 * time.Second); time.Now().Before(until); time.Sleep(2 * time.Millisecond) {
		do("GET", "orders")
		if rand.IntN(4) == 0 {
			worker("RPUSH", "queue:mail", `{"class":"OrderMailer","args":[42],"retry":true}`)
		}
	}
	page.visit(n, "/-/ui/databases")
	page.saveForManual("web-ui-databases.png", 400)
}

// saveForManual saves the top of the page in node/docs.
func (b *tab) saveForManual(file string, height int64) {
	b.do(chromedp.EmulateViewport(b.look.width, height, chromedp.EmulateScale(1.5)))
	must(b.t, os.WriteFile(filepath.Join("..", "..", "node", "docs", file), value(b, chromedp.CaptureScreenshot()), 0o644))
}

// storeExampleKeys stores the keys of an imaginary shop in database 1.
func storeExampleKeys(t *testing.T, n *cluster.Node) {
	do := dialRedis(t, n)
	do("SELECT", "1")
	for folder, keys := range map[string]int{"cart": 214, "ratelimit": 87} {
		for i := range keys {
			do("SET", fmt.Sprintf("%s:%04x", folder, i), `{"user":42}`, "EX", "1800")
		}
	}
	do("SET", "banner", "Free shipping until Sunday", "EX", "280000")
	do("SET", "checkout", `{"currency":"EUR","providers":["card","invoice"],"retries":3}`)
	do("SET", "homepage", "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03\xed\x5d"+string(make([]byte, 18_000)), "EX", "300")
	do("SET", "orders", "18342")
	must(t, n.Do(http.MethodPut, "/1/features", `{"search":"on","wishlist":"off","reviews":"on"}`, "Content-Type: application/json; redis=hash").Expect(201))
	must(t, n.Do(http.MethodPut, "/1/bestsellers", `{"kettle":311,"teapot":208,"mug":977,"tray":45}`, "Content-Type: application/json; redis=zset").Expect(201))
}
