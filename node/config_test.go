package node

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/cluster/addresses"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestJoinMixesSRVNamesWithAddresses(t *testing.T) {
	c := Config{Join: []string{"a, DNSSRV+_snakes._tcp.example.", "mdns,dnssrv+b"}}
	want := []string{"a:9000", "dnssrv+_snakes._tcp.example.", "dnssrv+b"}
	if got, err := addresses.ParseSeeds(c.Join, DefaultPort); err != nil || !slices.Equal(got, want) {
		t.Errorf("ParseSeeds: got %q and %v, want %q", got, err, want)
	}
	if got, err := c.Seeds(); err != nil || !slices.Equal(got, want[:1]) {
		t.Errorf("Seeds: got %q and %v, want %q", got, err, want[:1])
	}
}

func TestJoinRejectsInvalidSRVNames(t *testing.T) {
	for seed, want := range map[string]string{
		"dnssrv+example:9000":   "must not have a port",
		"dnssrv+":               "needs a DNS name",
		"dnssrv+10.0.0.1":       "needs a DNS name",
		"dnssrv+::1":            "needs a DNS name",
		"dnssrv+http://example": "needs a DNS name",
		"dnssrv+dnssrv+example": "needs a DNS name",
		"dns+example:9000":      "unknown prefix",
		"dnssrvnoa+example":     "unknown prefix",
	} {
		if err := (Config{Join: []string{seed}}).Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want an error with %q", seed, err, want)
		}
	}
}

func TestOpenErrorsSuggestACommand(t *testing.T) {
	for name, test := range map[string]struct {
		cfg  Config
		want string
	}{
		"exposed":           {Config{Bind: "0.0.0.0", Port: 9000}, "snakes -p 9000 --bind 0.0.0.0 --insecure"},
		"exposed, secretly": {Config{Bind: "0.0.0.0", Port: 9000}, "snakes secret secret.txt --tokens tokens.txt\n                                    snakes -p 9000 --bind 0.0.0.0 --secret-file secret.txt --token-file tokens.txt\n"},
		"no secret file":    {Config{SecretFile: "none", OpenToClients: true}, "secret file: open none: "},
		"v4 seed, secretly": {Config{Bind: "::1", SecretFile: "s", Join: []string{"192.0.2.1"}}, "use --bind 0.0.0.0 --secret-file s --token-file FILE"},
		"v4 seed, neither":  {Config{Bind: "::1", Join: []string{"192.0.2.1"}}, "use --bind 0.0.0.0 --secret-file FILE --token-file FILE"},
		"no key":            {Config{TLSCert: "cert.pem"}, "--tls-cert and --tls-key must be used together"},
		"TLS, no secret":    {Config{TLSCert: "cert.pem", TLSKey: "key.pem"}, "--tls-cert requires --secret-file"},
		"no certificate":    {Config{TLSCert: "node.go", TLSKey: "node.go", SecretFile: nodetest.SecretFile(t, nodetest.OldSecret), Bind: loopback}, "certificate"},
		"bad port":          {Config{Port: 70000}, "port 70000"},
		"bad name":          {Config{Name: "A b"}, `"A b"`},
		"bad cluster":       {Config{Cluster: "a_b"}, `"a_b"`},
		"bad seed":          {Config{Join: []string{"ftp://x"}}, `"ftp://x"`},
		"seed with a path":  {Config{Join: []string{"http://x:1/foo"}}, `--join "http://x:1/foo" is not HOST`},
		"seed is a port":    {Config{Join: []string{"9000"}}, `--join 9000 is a port without a host; for this machine, use 127.0.0.1:9000`},
		"unreachable":       {Config{Join: []string{"192.0.2.1:9000"}}, "--advertise"},
		"negative maximum":  {Config{MaxValue: -1}, "-1 bytes"},
		"negative limit":    {Config{SyncLimit: -1}, "-1 bytes per second"},
		"forget in a hurry": {Config{ForgetAfter: 24 * time.Second}, "--forget-after 24s is too short, because a member may still be restarting"},
		"nothing to join":   {Config{JoinOnly: true}, "--join-only requires --join"},
		"a page, no origin": {Config{AllowOrigins: []string{"app.example.com"}}, `--allow-origin: "app.example.com" is not an origin`},
		"all, no tokens":    {Config{AllowOrigins: []string{"*"}}, "--allow-origin '*' requires --token-file"},
		"tokens, no secret": {Config{TokenFile: "tokens"}, "--token-file requires --secret-file"},
		"advertise no port": {Config{Advertise: "a b"}, `"a b"`},
		"advertise all":     {Config{Advertise: "0.0.0.0"}, "advertised address 0.0.0.0 is a wildcard address"},
		"advertise all, v6": {Config{Advertise: "[::]:9000"}, "advertised address :: is a wildcard address"},
		"bind nonsense":     {Config{Bind: "nonsense"}, `bind address "nonsense" is not an IP address`},
		"bind with a port":  {Config{Bind: "127.0.0.1:9005"}, "--bind 127.0.0.1 --port 9005"},
		"bind bad brackets": {Config{Bind: "[127.0.0.1"}, `"[127.0.0.1"`},
		"local v6 seed":     {Config{Join: []string{"[::1]:9000"}}, "use --bind ::1"},
		"local v4 seed":     {Config{Bind: "::1", Join: []string{"127.0.0.1"}}, "use --bind 127.0.0.1"},
		"v6 seed":           {Config{Bind: "0.0.0.0", Insecure: true, Join: []string{"2001:db8::1"}}, "use --bind :: --insecure"},
		"nearby, locally":   {Config{Join: []string{"seed, MDNS"}}, "add --bind 0.0.0.0 --secret-file FILE --token-file FILE"},
		"v4 seed":           {Config{Bind: "2001:db8::2", Insecure: true, Join: []string{"x", "192.0.2.1"}}, "use --bind 0.0.0.0 --insecure"},
	} {
		cfg := test.cfg
		cfg.Data = t.TempDir()
		_, err := Open(cfg)
		var usage *UsageError
		if !errors.As(err, &usage) || len(usage.Problems) != 1 || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want a UsageError with %q alone", name, err, test.want)
		}
	}
}

func TestValidateListsTheProblemsOfScheduledBackups(t *testing.T) {
	for want, cfg := range map[string]Config{
		"^--backup-interval, --backup-keep and --backup-recipient require --backup-to$": {BackupKeep: 2},
		"^--backup-to: .+\n--backup-interval 1ms must be at least 1s\n--backup-keep -1 must be at least 1\n--backup-recipient .+$": {
			BackupTo: "ftp://backups", BackupInterval: time.Millisecond, BackupKeep: -1, BackupRecipients: []string{"nobody"},
		},
		"^<nil>$": {BackupTo: "backups", BackupInterval: time.Second, BackupKeep: 1},
	} {
		if err := cfg.Validate(); !regexp.MustCompile(want).MatchString(fmt.Sprint(err)) {
			t.Errorf("got %v, want a match of %q", err, want)
		}
	}
}

func TestValidateAcceptsCompatibleAddresses(t *testing.T) {
	for _, cfg := range []Config{
		{Bind: "[::1]", Join: []string{"[::1]:9000"}},
		{Bind: "localhost", Join: []string{"[::1]:9000"}},
		{Bind: "::", Insecure: true, Join: []string{"127.0.0.1:9000", "[::1]:9000"}},
		{Bind: "[::]", Insecure: true, Join: []string{"192.0.2.1:9000"}, Advertise: "192.0.2.2"},
		{Bind: "0.0.0.0", Insecure: true, Join: []string{"mdns"}},
		{Bind: "127.0.0.2", Join: []string{"::ffff:127.0.0.1", "seed"}},
	} {
		if err := cfg.Validate(); err != nil {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
	if got := (Config{Bind: "[::1]"}).withDefaults().Bind; got != "::1" {
		t.Errorf("bind [::1]: got %q, want ::1", got)
	}
}

func TestSourceBuildsShowTheVersion(t *testing.T) {
	const revision = "e7419cd6368adf99a6da3164fa8c844a75795e73"
	const source = sourceVersion + "+source"
	built := func(path, module, revision string, isModified bool, deps ...*debug.Module) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: path, Version: module}, Deps: deps, Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: revision}, {Key: "vcs.modified", Value: strconv.FormatBool(isModified)},
		}}
	}
	command := func(module, revision string, isModified bool) *debug.BuildInfo {
		return built(modulePath, module, revision, isModified)
	}
	embedded := func(module string, replacement *debug.Module) *debug.BuildInfo {
		return built("example.com/app", "v7.0.0", "0123456789abcdef", true,
			&debug.Module{Path: modulePath, Version: module, Replace: replacement},
			&debug.Module{Path: "example.com/library", Version: "v8.0.0"})
	}
	for _, test := range []struct {
		build *debug.BuildInfo
		want  string
	}{
		{new(debug.BuildInfo), source},
		{command("(devel)", "", false), source},
		{command("(devel)", revision, false), source + ".e7419cd"},
		{command("v0.0.0-20261221005919-e7419cd6368a", "", false), source + ".e7419cd"},
		{command("v1.2.4-0.20261221005919-e7419cd6368a", revision, false), source + ".e7419cd"},
		{command("v0.0.0-20261221005919-e7419cd6368a+dirty", revision, true), source + ".e7419cd.dirty"},
		{command("v1.0.0+dirty", revision, true), source + ".e7419cd.dirty"},
		{command("v1.0.0-with-a-name-that-does-not-fit-into-gossip", "", false), source},
		{command("v1.0.0", "", false), "1.0.0"},
		{command("v1.1.0-rc.1", revision, false), "1.1.0-rc.1"},
		{embedded("v1.0.0", nil), "1.0.0"},
		{embedded("v0.0.0-20261221005919-e7419cd6368a", nil), source + ".e7419cd"},
		{embedded("v1.0.0", &debug.Module{Path: "../snakes"}), source},
	} {
		if got := versionOfBuild(test.build); got != test.want || len(got) > maxVersionBytes {
			t.Errorf("%v: got %q, want %q in at most %d bytes", test.build, got, test.want, maxVersionBytes)
		}
	}
}

func TestEmbeddedNodeReportsItsVersion(t *testing.T) {
	t.Parallel()
	m, err := startReady(t, Config{}).Client().Members(t.Context())
	if err != nil || m.Members[0].Version != Version() {
		t.Errorf("got %+v and %v, want version %s", m.Members, err, Version())
	}
}

func TestSourceVersionIsTheFirstHeadingOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if got := regexp.MustCompile(`(?m)^## \S*`).Find(changelog); string(got) != "## "+sourceVersion {
		t.Errorf("the first heading of CHANGELOG.md is %q, but sourceVersion is %s", got, sourceVersion)
	}
}
