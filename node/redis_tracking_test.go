package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestTrackingInvalidatesWhatAClientHasCached(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	writer, reader := a.dialRedis(t), b.dialRedis(t)
	writer.want("select 1", "+OK")
	reader.want("hello 3", "server...", "select 1", "+OK", "client caching yes", "-ERR...", "client tracking on optin", "+OK")

	// Only the read after CLIENT CACHING is tracked, and only until the first change.
	long := strings.Repeat("é", 200)
	reader.want("client caching yes", "+OK", "mget a "+long, "_ _", "get untracked", "_")
	writer.want("set untracked 1", "+OK", "set a 1", "+OK", "set a 2", "+OK")
	reader.wantMessages("invalidate a")
	writer.want("set "+long+" 1", "+OK")
	reader.wantMessages("invalidate " + long)

	// An invalidation must follow the reply, or the client would keep a value that nobody tracks.
	reader.want("client caching yes", "+OK", "multi", "+OK", "pttl b", "+QUEUED", "get c", "+QUEUED")
	writer.want("set c 1", "+OK")
	reader.want("ping", "+QUEUED", "exec", ":-2 1 +PONG")
	reader.wantMessages("invalidate c")

	// A key that cannot be tracked must not stay cached.
	reader.want("client tracking on optout", "+OK", "get "+long+long, "_")
	reader.wantMessages("invalidate _")
	reader.want("client caching no", "+OK", "get d", "_", "get e", "_", "del d", ":0", "del e", "invalidate e")
	reader.wantMessages(":0")

	reader.want("client tracking off", "+OK")
	if b.keyEvents.IsActive() || b.hub.HasSubscribers() {
		t.Error("the node still follows changes")
	}

	// Without a majority, the node may miss writes.
	reader.want("client tracking on", "+OK", "get f", "_")
	a.stop(t)()
	reader.wantMessages("invalidate _")
}

func TestRedirectedTrackingCoversOtherNodesExpiriesAndFlushes(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	awaitRoster(t, a, b)
	writer := a.dialRedis(t)
	for _, mode := range []string{"", " bcast noloop"} {
		reader, target := b.dialRedis(t), b.dialRedis(t)
		target.want("hello 3", "server...")
		id := strings.TrimPrefix(target.do("client", "id"), ":")
		reader.want("select 1", "+OK", fmt.Sprint("client tracking on redirect ", id, mode), "+OK")

		reader.want("get a", "$-1")
		a.call(t, "PUT /2/plain 1").want("20...")
		a.call(t, "PUT /1/a 1").want("20...")
		target.wantMessages("invalidate a")
		for _, command := range []string{"flushdb", "flushall"} {
			reader.want("get a", "1")
			writer.want("select 1", "+OK", command, "+OK")
			target.wantMessages("invalidate a")
			reader.want("get a", "$-1")
			writer.want("set a 1", "+OK")
			target.wantMessages("invalidate a")
		}

		reader.want("get a", "1")
		writer.want("pexpire a 1500", ":1")
		target.wantMessages("invalidate a")
		if reader.do("get", "a") == "1" { // on a slow machine, it may have expired already
			target.wantMessages("invalidate a")
		}
	}
}
