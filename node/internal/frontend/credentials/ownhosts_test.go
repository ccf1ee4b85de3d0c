package credentials

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSeedsBecomeOwnHostsOnceTheyResolveToTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		hosts := ownHosts{lookup: func(ctx context.Context, host string) ([]string, error) {
			switch {
			case host == "hangs":
				<-ctx.Done()
			case host == "other":
				return []string{"192.0.2.2"}, nil
			case host == "early" && time.Since(start) == 0, host == "late" && time.Since(start) > time.Hour:
				return []string{"192.0.2.2", "192.0.2.1"}, nil
			}
			return nil, errors.New("no such host")
		}}
		hosts.start(netip.MustParseAddr("192.0.2.1"), "", []string{"hangs:1", "other:1", "late:1", "dnssrv+early"})
		defer hosts.close()
		for _, want := range []string{"[192.0.2.1 early]", "[192.0.2.1 early late]"} {
			synctest.Wait()
			if got := fmt.Sprint(hosts.including("192.0.2.1")); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			time.Sleep(time.Hour + maxLookupPause) // on the fake clock
		}
	})
}

func TestOwnHostsAreBoundedAndIncludeTheAddressOfEachConnection(t *testing.T) {
	var hosts ownHosts
	for i := range 3 * maxOwnAddresses {
		local := fmt.Sprint("192.0.2.", i)
		if got := hosts.including(local); !slices.Contains(got, local) || len(got) != min(i+1, maxOwnAddresses) {
			t.Fatalf("at %s: got %v", local, got)
		}
	}
}
