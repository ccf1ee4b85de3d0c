package advertise

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// machine is a machine with interfaces, each "NAME ADDRESS/BITS", the first with the default route,
// and a hosts file.
type machine struct {
	interfaces []string
	hosts      map[string]string
}

func (m machine) system() *system {
	of := func(name string) (ips []netip.Addr, exists bool) {
		for _, i := range m.interfaces {
			its, address, _ := strings.Cut(i, " ")
			if its != name && name != "" {
				continue
			}
			exists = true
			if address != "" {
				ips = append(ips, netip.MustParsePrefix(address).Addr())
			}
		}
		return ips, exists
	}
	return &system{
		addresses:   func() ([]netip.Addr, error) { ips, _ := of(""); return ips, nil },
		ofInterface: of,
		defaultInterface: func() string {
			name, _, _ := strings.Cut(m.interfaces[0], " ")
			return name
		},
		sourceFor: func(to netip.Addr) (netip.Addr, error) {
			for _, i := range m.interfaces {
				if _, address, _ := strings.Cut(i, " "); address != "" && netip.MustParsePrefix(address).Masked().Contains(to) {
					return netip.MustParsePrefix(address).Addr(), nil
				}
			}
			return netip.Addr{}, errors.New("network is unreachable")
		},
		lookup: func(_ context.Context, host string) (ips []netip.Addr, err error) {
			for ip := range strings.FieldsSeq(m.hosts[host]) {
				ips = append(ips, netip.MustParseAddr(ip))
			}
			if ips == nil {
				err = fmt.Errorf("no such host: %s", host)
			}
			return ips, err
		},
	}
}

func parse(addresses string) (ips []netip.Addr) {
	for a := range strings.FieldsSeq(addresses) {
		ips = append(ips, netip.MustParseAddr(a))
	}
	return ips
}

const (
	lo     = "lo 127.0.0.1/8"
	lan    = "eth0 10.1.0.1/24"
	public = "eth0 192.0.2.1/24"
	docker = "docker0 172.17.0.1/16"
	vpn    = "wg0 10.9.0.1/24"
)

func TestFindPicksAnAddressThatPeersCanReach(t *testing.T) {
	for name, row := range map[string]struct {
		interfaces []string
		listens    string // "" means all addresses
		last       string
		others     string
		want       string
	}{
		"nobody is known":                            {[]string{lan, lo, docker}, "", "", "", "10.1.0.1"},
		"nobody is known, and Docker's is private":   {[]string{public, lo, docker}, "", "", "", "192.0.2.1"},
		"nobody is known, and it stays":              {[]string{lan, lo, vpn}, "", "10.9.0.1", "", "10.9.0.1"},
		"there is no network yet":                    {[]string{lo}, "", "", "10.1.0.2", "127.0.0.1"},
		"there is no network, but others know it":    {[]string{lo}, "", "10.1.0.1", "10.1.0.2", "10.1.0.1"},
		"the network has come":                       {[]string{lan, lo}, "", "127.0.0.1", "10.1.0.2", "10.1.0.1"},
		"the network has come, and nobody else":      {[]string{lan, lo}, "", "127.0.0.1", "", "10.1.0.1"},
		"another address":                            {[]string{lan, lo}, "", "10.1.0.7", "10.1.0.2 10.1.0.3", "10.1.0.1"},
		"others are on the public network":           {[]string{docker, public, lo}, "", "172.17.0.1", "192.0.2.2", "192.0.2.1"},
		"another one has told its address of Docker": {[]string{docker, public, lo}, "", "", "172.17.0.1 192.0.2.3", "192.0.2.1"},
		"most are on the private network":            {[]string{lan, vpn, lo}, "", "10.1.0.1", "10.9.0.2 10.9.0.3 10.1.0.2", "10.9.0.1"},
		"as many here as there":                      {[]string{lan, vpn, lo}, "", "10.9.0.1", "10.9.0.2 10.1.0.2", "10.9.0.1"},
		"all are on this machine":                    {[]string{lan, lo}, "", "", "127.0.0.1", "127.0.0.1"},
		"all are on this machine, and it stays":      {[]string{lan, lo}, "", "127.0.0.1", "127.0.0.1 10.1.0.1", "127.0.0.1"},
		"all are on this machine, which has moved":   {[]string{lan, lo}, "", "10.1.0.7", "127.0.0.1", "127.0.0.1"},
		"somebody is elsewhere":                      {[]string{lan, lo}, "", "127.0.0.1", "127.0.0.1 10.1.0.2", "10.1.0.1"},
		"another address of IPv6 for today":          {[]string{"eth0 2001:db8::2/64", "eth0 2001:db8::1/64", lo}, "", "2001:db8::1", "2001:db8::7", "2001:db8::1"},
		"loopback that it does not listen on":        {[]string{lan, lo, "lo ::1/128"}, "0.0.0.0", "", "::1", "10.1.0.1"},
		"one address":                                {[]string{lan, vpn, lo}, "10.9.0.1", "", "10.1.0.2", "10.9.0.1"},
		"IPv4 alone":                                 {[]string{"eth0 2001:db8::1/64", lo, vpn}, "0.0.0.0", "", "2001:db8::2", "10.9.0.1"},
		"IPv6":                                       {[]string{"eth0 2001:db8::1/64", "eth0 fe80::1/64", lo}, "", "", "", "2001:db8::1"},
	} {
		listens := netip.IPv6Unspecified()
		if row.listens != "" {
			listens = netip.MustParseAddr(row.listens)
		}
		last, _ := netip.ParseAddr(row.last)
		f := &Finder{Listening: netip.AddrPortFrom(listens, 9000), system: machine{interfaces: row.interfaces}.system()}
		got, err := f.Find(t.Context(), last, parse(row.others))
		if want := netip.AddrPortFrom(netip.MustParseAddr(row.want), 9000); err != nil || got.HostPort != want.String() || got.IP != want.Addr() {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, want)
		}
		if again, _ := f.Find(t.Context(), got.IP, parse(row.others)); again != got {
			t.Errorf("%s: asked again it says %v, and not %v", name, again, got)
		}
	}
}

func TestConfiguredAddressTakesPrecedence(t *testing.T) {
	here := machine{
		[]string{lan, lo, docker, "tun0"},
		map[string]string{"a": "127.0.1.1", "b": "192.0.2.7 2001:db8::7", "c": "2001:db8::8", "localhost": "::1 127.0.0.1"},
	}
	for advertise, want := range map[string]string{
		"192.0.2.1:9001":     "192.0.2.1:9001 is 192.0.2.1",
		"[::ffff:1.2.3.4]:1": "[::ffff:1.2.3.4]:1 is 1.2.3.4",
		"a:9000":             "a:9000 is 10.1.0.1", // the own name of a machine with Debian
		"b:9000":             "b:9000 is 192.0.2.7",
		"c:9000":             "c:9000 is 2001:db8::8",
		"docker0:9000":       "172.17.0.1:9000 is 172.17.0.1",
		"tun0:9000":          "interface tun0 has no address yet",
		"d:9000":             "cannot resolve host d: no such host: d",
	} {
		f := &Finder{Listening: netip.MustParseAddrPort("[::]:9000"), Configured: advertise, system: here.system()}
		got, err := f.Find(t.Context(), netip.Addr{}, parse("10.1.0.2"))
		said := fmt.Sprintf("%s is %s", got.HostPort, got.IP)
		if err != nil {
			said = err.Error()
		}
		if said != want {
			t.Errorf("%s: got %q, want %q", advertise, said, want)
		}
	}
}

// A name server may be away for a while, and a tunnel may be created again.
func TestPreviousAddressIsKeptOnErrors(t *testing.T) {
	for advertise, was := range map[string]machine{
		"b:9000":   {[]string{lan, lo}, map[string]string{"b": "10.1.0.1"}},
		"wg0:9000": {[]string{lan, lo, vpn}, nil},
	} {
		f := &Finder{Listening: netip.MustParseAddrPort("[::]:9000"), Configured: advertise, system: was.system()}
		before, err := f.Find(t.Context(), netip.Addr{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		f.system = machine{[]string{lan, lo}, nil}.system()
		if now, err := f.Find(t.Context(), before.IP, nil); err != nil || now != before {
			t.Errorf("%s: got %v, %v, want %v", advertise, now, err, before)
		}
	}
}

func TestNewInterfaceIsNoticed(t *testing.T) {
	f := &Finder{Listening: netip.MustParseAddrPort("[::]:9000"), system: machine{interfaces: []string{lan, lo}}.system()}
	if _, err := f.Find(t.Context(), netip.Addr{}, nil); err != nil || f.Changed() {
		t.Fatalf("changed: %v, %v", f.Changed(), err)
	}
	f.system = machine{interfaces: []string{lan, lo, docker}}.system()
	if !f.Changed() {
		t.Error("an interface more is no change")
	}
}

// The machine that runs this test has at least a loopback interface.
func TestFindOnThisMachine(t *testing.T) {
	s := newSystem(nil)
	own, err := s.addresses()
	local := netip.MustParseAddr("127.0.0.1")
	if err != nil || !slices.Contains(own, local) || !slices.IsSortedFunc(own, netip.Addr.Compare) {
		t.Errorf("addresses: got %v, %v", own, err)
	}
	if from, err := s.sourceFor(local); err != nil || from != local {
		t.Errorf("route to %v: got %v, %v", local, from, err)
	}
	if ips, err := s.lookup(t.Context(), "::ffff:127.0.0.1"); err != nil || !slices.Equal(ips, []netip.Addr{local}) {
		t.Errorf("lookup: got %v, %v", ips, err)
	}
	if _, exists := s.ofInterface("no-such-one"); exists {
		t.Error("there is an interface that there is not")
	}
	if name := s.defaultInterface(); name != "" {
		if _, exists := s.ofInterface(name); !exists {
			t.Errorf("the default route is that of %q, which does not exist", name)
		}
	}
}
