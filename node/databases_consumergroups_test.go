package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestAnEntryWakesOneReaderOfEachGroupOnAnotherNode(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.wantExec("[OK OK]", "xgroup create s g $ mkstream", "xgroup create s other $")
	first := b.block(t, "xreadgroup group g first block 0 streams s >")
	second := b.block(t, "xreadgroup group g second block 0 streams s >")
	other := b.block(t, "xreadgroup group other third block 0 streams s >")
	c.want("xgroup createconsumer s g second", "0")
	c.want("xadd s 1-0 f v", "1-0")
	first.wantNext("[[s [[1-0 [f v]]]]]")
	other.wantNext("[[s [[1-0 [f v]]]]]")
	c.want("xpending s g", "[1 1-0 1-0 [[first 1]]]")
	c.want("xadd s 2-0 f v", "2-0")
	second.wantNext("[[s [[2-0 [f v]]]]]")
}

func TestGroupReadersStopWaitingWhenTheirGroupIsGone(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	for line, want := range map[string]string{
		"del s": "-NOGROUP...", "xgroup destroy s g": "-NOGROUP...", "rename s t": "-NOGROUP...",
		"flushdb": "-NOGROUP...", "set s text": "-WRONGTYPE...",
	} {
		c.wantExec("[OK 1 OK]", "set s x", "del s", "xgroup create s g $ mkstream")
		local := a.block(t, "xreadgroup group g local block 0 streams s >")
		remote := b.block(t, "xreadgroup group g remote block 0 streams s >")
		c.do(strings.Fields(line)...)
		local.wantNext(want)
		remote.wantNext(want)
	}
}

func TestGroupReadersOnTheProducersNodeDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	producer := a.dialDatabase(t)
	producer.want("xgroup create s g $ mkstream", "OK")
	remote := b.block(t, "xreadgroup group g remote block 0 streams s >")
	for i := range 2 {
		line := fmt.Sprintf("xreadgroup group g local%d block 0 streams s >", i)
		local := a.block(t, line)
		go func() { // ends when the connection closes
			for reply := local.next(); strings.HasPrefix(reply, "[[s "); {
				reply = local.do(strings.Fields(line)...)
			}
		}()
	}
	awaitTrue(t, "the remote reader's turn", func() bool {
		a.awaitWaiters(t, 2)
		producer.want("xadd s * f v", "...")
		return b.databases.Engine.Stats()[9].Waiters == 0
	})
	remote.wantNext("[[s [[...")
}

func TestIdleGroupReadersDoNotWrite(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.wantExec("[OK 1]", "xgroup create s g $ mkstream", "xgroup createconsumer s g c")
	watcher := a.dialDatabase(t)
	watcher.want("watch s", "OK")
	c.want("xreadgroup group g c streams s >", "nil")
	c.want("xreadgroup group g c block 20 streams s >", "nil")
	c.want("xreadgroup group g c streams s 0", "[[s []]]")
	c.want("xautoclaim s g c 0 0", "[0-0 [] []]")
	c.want("xack s g 1-0", "0")
	watcher.wantExec("[0]", "xlen s")
}

func TestAFailedGroupReadDeliversNothing(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.wantExec("[1-0 OK]", "xadd s 1-0 f v", "xgroup create s g 0")
	c.want("xreadgroup group g c streams s missing > >", "-NOGROUP...")
	c.want("xreadgroup group g c streams s >", "[[s [[1-0 [f v]]]]]")
}
