//go:build e2e

package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
)

const recommendedToken = "the-token-of-the-operator"

// The procedures of the manual must also work with redelivery, a secret, tokens and TLS. Each
// one ends by reading the data back.
func TestProceduresInTheRecommendedConfiguration(t *testing.T) {
	t.Parallel()
	runPages(t, []string{
		"../node/docs/operations.md", "../node/docs/backups.md", "../node/docs/emergencies.md",
		"../node/docs/migration.md", "testdata/checklist.md",
	}, useRecommendedConfiguration)
}

// useRecommendedConfiguration configures the nodes through the environment. It changes only the
// commands that name a node, so all others must find the local node's TLS settings themselves.
func useRecommendedConfiguration(t *testing.T, o *readme.Options) {
	path := func(name string) string { return filepath.Join(o.Dir, name) }
	cert := path("ca.pem")
	must(t, secret.Create(path("secret.txt")))
	must(t, secret.CreateFile(path("tokens.txt"), "admin "+recommendedToken+"\n"))
	must(t, exec.Command(cluster.Binary(t), "secret", "--ca", path("ca.key")).Run())
	o.Env = append(o.Env, "SNAKES_BIND=127.0.0.1", "SNAKES_ATOMIC_DB=0:redeliver,1-15",
		"SNAKES_SECRET_FILE="+path("secret.txt"), "SNAKES_TOKEN_FILE="+path("tokens.txt"),
		"SNAKES_TLS_CA_KEY="+path("ca.key"))
	address := regexp.MustCompile(`(http://)?localhost:900`)
	credentials := strings.NewReplacer(
		"--server ", "--cacert "+cert+" --server ",
		"curl ", "curl --cacert "+cert+" --oauth2-bearer "+recommendedToken+" ",
		"redis-cli -p 900", "REDISCLI_AUTH="+recommendedToken+" redis-cli --tls --cacert "+cert+" -p 900",
	)
	o.Rewrite = func(command string) string {
		return credentials.Replace(address.ReplaceAllString(command, "https://localhost:900"))
	}
}

// A fresh or skipped block would hide the effects of one step on the next.
func TestReadmeUsesOneCluster(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../README.md")
	must(t, err)
	blocks, err := readme.Parse(string(text))
	must(t, err)
	for i, b := range blocks {
		isDemo := i == len(blocks)-1 && strings.Contains(b.Commands[0].Text, "snakes demo")
		if b.Fresh && !isDemo || b.Mode == readme.Skip || b.On != "" {
			t.Errorf("the block in line %d does not run on the cluster of the quick start", b.Line)
		}
	}
}

// The test runs the binary with the environment and the health check of the service, without a container.
func TestComposeServiceReplacesRedis(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../deploy/container/replace-redis.yaml")
	must(t, err)
	var file struct {
		Services map[string]struct {
			Command, Volumes []string
			Environment      map[string]string
			Healthcheck      struct{ Test []string }
		}
	}
	must(t, yaml.Unmarshal(text, &file))
	service := file.Services["redis"]
	_, mount, _ := strings.Cut(service.Volumes[0], ":")
	data, isInVolume := strings.CutPrefix(service.Environment["SNAKES_DATA"], mount+"/")
	if !isInVolume || service.Healthcheck.Test[0] != "CMD" {
		t.Fatalf("got %+v, want the data in the volume and a health check without a shell", service)
	}
	service.Environment["SNAKES_DATA"] = "volume/" + data
	service.Environment["SNAKES_REDIS_DIR"] = strings.Replace(service.Environment["SNAKES_REDIS_DIR"], mount, "volume", 1)
	network, err := cluster.NewPrivateNetwork(t)
	if err != nil {
		cluster.SkipMissing(t, "the service listens on all addresses, so it needs a network namespace: %v", err)
	}
	runPage(t, "testdata/compose.md", network, func(_ *testing.T, o *readme.Options) {
		password := regexp.MustCompile(`^\$\{REDIS_PASSWORD\b.*}$`)
		for name, value := range service.Environment {
			o.Env = append(o.Env, name+"="+password.ReplaceAllString(value, recommendedToken))
		}
		o.Env = append(o.Env, "URL=redis://default:"+recommendedToken+"@127.0.0.1:6379",
			"COMMAND="+strings.Join(service.Command, " "), "HEALTHCHECK="+strings.Join(service.Healthcheck.Test[1:], " "))
		o.AwaitReady = nil
	})
}
