package databases

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
)

func TestAnEntryWakesOneReaderOfEachGroupOnAnotherNode(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.WantExec("[OK OK]", "xgroup create s g $ mkstream", "xgroup create s other $")
	first := b.Block(t, "xreadgroup group g first block 0 streams s >")
	second := b.Block(t, "xreadgroup group g second block 0 streams s >")
	other := b.Block(t, "xreadgroup group other third block 0 streams s >")
	c.Want("xgroup createconsumer s g second", "0")
	c.Want("xadd s 1-0 f v", "1-0")
	first.WantNext("[[s [[1-0 [f v]]]]]")
	other.WantNext("[[s [[1-0 [f v]]]]]")
	c.Want("xpending s g", "[1 1-0 1-0 [[first 1]]]")
	c.Want("xadd s 2-0 f v", "2-0")
	second.WantNext("[[s [[2-0 [f v]]]]]")
}

func TestGroupReadersStopWaitingWhenTheirGroupIsGone(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	for line, want := range map[string]string{
		"del s": "-NOGROUP...", "xgroup destroy s g": "-NOGROUP...", "rename s t": "-NOGROUP...",
		"flushdb": "-NOGROUP...", "set s text": "-WRONGTYPE...",
	} {
		c.WantExec("[OK 1 OK]", "set s x", "del s", "xgroup create s g $ mkstream")
		local := a.Block(t, "xreadgroup group g local block 0 streams s >")
		remote := b.Block(t, "xreadgroup group g remote block 0 streams s >")
		c.Do(strings.Fields(line)...)
		local.WantNext(want)
		remote.WantNext(want)
	}
}

func TestIdleGroupReadersDoNotWrite(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.WantExec("[OK 1]", "xgroup create s g $ mkstream", "xgroup createconsumer s g c")
	watcher := a.DialDatabase(t)
	watcher.Want("watch s", "OK")
	c.Want("xreadgroup group g c streams s >", "nil")
	c.Want("xreadgroup group g c block 20 streams s >", "nil")
	c.Want("xreadgroup group g c streams s 0", "[[s []]]")
	c.Want("xautoclaim s g c 0 0", "[0-0 [] []]")
	c.Want("xack s g 1-0", "0")
	watcher.WantExec("[0]", "xlen s")
}

func TestAFailedGroupReadDeliversNothing(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.WantExec("[1-0 OK]", "xadd s 1-0 f v", "xgroup create s g 0")
	c.Want("xreadgroup group g c streams s missing > >", "-NOGROUP...")
	c.Want("xreadgroup group g c streams s >", "[[s [[1-0 [f v]]]]]")
}
