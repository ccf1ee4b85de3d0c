package node

import (
	"encoding/base64"
	"strings"
	"testing"
)

func TestOnlyAPostedStateOverwritesAKey(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	digest := []string{"Content-MD5", "mZFLkyvTelC5g8XnyQrpOw=="}
	const state = `{"version":4,"lineage":"a"}`
	n.call(t, "PUT /k 41").want("201")
	n.call(t, `LOCK /k {"ID":"7"}`).want("200 ...")
	n.call(t, "POST /k "+state).want("405 ...")
	for _, request := range []string{
		"", " 1", " add=1", ` {"add":1}`, "?ID=7", "?ID=7 1", "?ID=7 null", "?ID=7&add=1", "?add=1 " + state, "?ttl=1h " + state, "?ID=8 " + state,
	} {
		n.call(t, "POST /k"+request, digest...).want("4...")
	}
	n.call(t, "POST /k?add=1", digest...).want("200 42")
	for _, target := range []string{"/k?ID=7", "/unlocked"} {
		n.call(t, "POST "+target+" "+state, digest...).want("201")
	}
	n.call(t, "GET /k").want("200 " + state)
}

func TestAPasswordCountsOnlyForKeysAndNotFromBrowsers(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	basic := func(text string, header ...string) []string {
		return append(header, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("any:"+text)))
	}
	n.call(t, "PUT /1/k x", basic(shopToken)...).want("201")
	n.call(t, "GET /-/value?key=1/k", basic(shopToken)...).want("200 x")
	n.call(t, "GET /2/k", basic(shopToken)...).want("403 ...")
	n.call(t, "GET /1/k", basic("wrong")...).want("401 ...")
	for _, request := range []string{"GET /-/keys", "GET /-/backup", "POST /-/drain", `POST /-/redis/1 ["PING"]`} {
		n.call(t, request, basic(adminToken)...).want("401 ...password was ignored...")
	}
	for _, name := range []string{"User-Agent", "Origin", "Referer", "Sec-Fetch-Site", "Accept-Language"} {
		n.call(t, "GET /1/k", basic(adminToken, name, "Mozilla/5.0")...).want("401 ...password was ignored...")
	}
	n.call(t, "GET /1/k", basic(shopToken, "Accept-Language", "*")...).want("200 x")
	n.call(t, "GET /1/k", basic(shopToken, "Accept-Language", "*, en")...).want("401 ...")
	n.call(t, "GET /1/k", basic(shopToken, "Accept-Language", "*", "User-Agent", "Mozilla/5.0")...).want("401 ...")
}

func TestOnlyRequestsThatMayUseAPasswordAreAskedForOne(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	for _, row := range []struct {
		request string
		header  []string
		want    string
	}{
		{"GET /k", nil, "Bearer Basic"},
		{"PUT /-/value?key=k x", nil, "Bearer Basic"},
		{"GET /k", []string{"Authorization", "Bearer wrong"}, "Bearer Basic"},
		{"GET /k", []string{"Authorization", "Bearer " + monitorToken}, "Bearer"},
		{"GET /k", []string{"User-Agent", "Mozilla/5.0"}, "Bearer"},
		{"GET /-/keys", nil, "Bearer"},
		{"GET /-/ui/", []string{"User-Agent", "Mozilla/5.0"}, "Basic"},
	} {
		var schemes []string
		for _, challenge := range n.call(t, row.request, row.header...).want("40...").Values("WWW-Authenticate") {
			schemes = append(schemes, strings.Fields(challenge)[0])
		}
		if got := strings.Join(schemes, " "); got != row.want {
			t.Errorf("%s with %q: got the challenges %q, want %q", row.request, row.header, got, row.want)
		}
	}
}
