package api

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestOnlyAPostedStateOverwritesAKey(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{})
	digest := []string{"Content-MD5", "mZFLkyvTelC5g8XnyQrpOw=="}
	const state = `{"version":4,"lineage":"a"}`
	n.Call(t, "PUT /k 41").Want("201")
	n.Call(t, `LOCK /k {"ID":"7"}`).Want("200 ...")
	n.Call(t, "POST /k "+state).Want("405 ...")
	for _, request := range []string{
		"", " 1", " add=1", ` {"add":1}`, "?ID=7", "?ID=7 1", "?ID=7 null", "?ID=7&add=1", "?add=1 " + state, "?ttl=1h " + state, "?ID=8 " + state,
	} {
		n.Call(t, "POST /k"+request, digest...).Want("4...")
	}
	n.Call(t, "POST /k?add=1", digest...).Want("200 42")
	for _, target := range []string{"/k?ID=7", "/unlocked"} {
		n.Call(t, "POST "+target+" "+state, digest...).Want("201")
	}
	n.Call(t, "GET /k").Want("200 " + state)
}

func TestAPasswordCountsOnlyForKeysAndNotFromBrowsers(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.SharedTokens)
	basic := func(text string, header ...string) []string {
		return append(header, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("any:"+text)))
	}
	n.Call(t, "PUT /1/k x", basic(nodetest.ShopToken)...).Want("201")
	n.Call(t, "GET /-/value?key=1/k", basic(nodetest.ShopToken)...).Want("200 x")
	n.Call(t, "GET /2/k", basic(nodetest.ShopToken)...).Want("403 ...")
	n.Call(t, "GET /1/k", basic("wrong")...).Want("401 ...")
	for _, request := range []string{"GET /-/keys", "GET /-/backup", "POST /-/drain", `POST /-/redis/1 ["PING"]`} {
		n.Call(t, request, basic(nodetest.AdminToken)...).Want("401 ...password was ignored...")
	}
	for _, name := range []string{"User-Agent", "Origin", "Referer", "Sec-Fetch-Site", "Accept-Language"} {
		n.Call(t, "GET /1/k", basic(nodetest.AdminToken, name, "Mozilla/5.0")...).Want("401 ...password was ignored...")
	}
	n.Call(t, "GET /1/k", basic(nodetest.ShopToken, "Accept-Language", "*")...).Want("200 x")
	n.Call(t, "GET /1/k", basic(nodetest.ShopToken, "Accept-Language", "*, en")...).Want("401 ...")
	n.Call(t, "GET /1/k", basic(nodetest.ShopToken, "Accept-Language", "*", "User-Agent", "Mozilla/5.0")...).Want("401 ...")
}

func TestOnlyRequestsThatMayUseAPasswordAreAskedForOne(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.SharedTokens)
	for _, row := range []struct {
		request string
		header  []string
		want    string
	}{
		{"GET /k", nil, "Bearer Basic"},
		{"PUT /-/value?key=k x", nil, "Bearer Basic"},
		{"GET /k", []string{"Authorization", "Bearer wrong"}, "Bearer Basic"},
		{"GET /k", []string{"Authorization", "Bearer " + nodetest.MonitorToken}, "Bearer"},
		{"GET /k", []string{"User-Agent", "Mozilla/5.0"}, "Bearer"},
		{"GET /-/keys", nil, "Bearer"},
		{"GET /-/ui/", []string{"User-Agent", "Mozilla/5.0"}, "Basic"},
	} {
		var schemes []string
		for _, challenge := range n.Call(t, row.request, row.header...).Want("40...").Values("WWW-Authenticate") {
			schemes = append(schemes, strings.Fields(challenge)[0])
		}
		if got := strings.Join(schemes, " "); got != row.want {
			t.Errorf("%s with %q: got the challenges %q, want %q", row.request, row.header, got, row.want)
		}
	}
}
