//go:build system

package kubernetes

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
	"github.com/protocol7/snakes/test/support/release"
)

const (
	root     = "../../.."
	chart    = "deploy/helm/snakes"
	patience = 5 * time.Minute
	// previousChart is the chart of the previous release.
	previousChart = "/srv/previous-chart"
	// smallRequests lets all releases fit on one small machine.
	smallRequests = " --set resources.requests.cpu=10m,resources.requests.memory=64Mi "
)

//go:embed testdata/start.sh
var startScript string

var must = cluster.Must

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// kubernetes is a running Kubernetes cluster.
type kubernetes struct {
	*machine.Machine
	dir     string // has the same path on the host and on the machine
	version string // the tag of the image that is built from this checkout
}

// startKubernetes starts a cluster that has the images and charts of this checkout and of the previous release.
func startKubernetes(t *testing.T) kubernetes {
	programs := strings.Fields(`helm kubectl etcd kube-apiserver kube-controller-manager kube-scheduler kubelet
		kube-proxy coredns containerd containerd-shim-runc-v2 ctr runc`)
	cluster.NeedPrograms(t, append(programs, "buildah", "catatonit", "nft", "openssl", "/usr/lib/cni/bridge")...)
	t.Setenv("CGO_ENABLED", "0") // the image has no C library
	previous, _, err := release.Build(t.Context(), release.Previous().Version, t.TempDir())
	must(t, err)
	previousSource, _, err := release.Extract(t.Context(), release.Previous().Version, t.TempDir())
	must(t, err)
	deploy := t.TempDir()
	must(t, os.CopyFS(deploy, os.DirFS(filepath.Join(root, "deploy"))))
	metadata, err := os.ReadFile(filepath.Join(root, chart, "Chart.yaml"))
	must(t, err)

	k := kubernetes{dir: t.TempDir(), version: string(regexp.MustCompile(`appVersion: (\S+)`).FindSubmatch(metadata)[1])}
	mounts := map[string]string{
		k.dir:                        k.dir,
		"/srv/source/deploy":         deploy,
		previousChart:                filepath.Join(previousSource, chart),
		"/srv/binaries/previous":     previous,
		"/srv/binaries/" + k.version: cluster.Binary(t),
		"/usr/local/sbin/snakes":     cluster.Binary(t),
	}
	for _, name := range programs {
		mounts["/usr/local/sbin/"+name], err = exec.LookPath(name)
		must(t, err)
	}
	k.Machine = machine.Boot(t, mounts)
	if output, err := k.Try(startScript); err != nil {
		t.Fatalf("start Kubernetes: %v\n%s\n%s", err, output, k.Run("journalctl --lines 100"))
	}
	return k
}

// namespace is a Kubernetes namespace with its own working directory, in which commands run.
type namespace struct {
	kubernetes
	t          *testing.T
	name, work string
}

// newNamespace creates a namespace that enforces the restricted Pod Security Standard.
func (k kubernetes) newNamespace(t *testing.T, name string) namespace {
	n := namespace{kubernetes: k, t: t, name: name, work: filepath.Join(k.dir, name)}
	must(t, os.Mkdir(n.work, 0o755))
	n.run("cp /tmp/kubernetes/config . && ln -s /srv/source/deploy .")
	n.run("kubectl create namespace " + name + " && kubectl config set-context --current --namespace " + name)
	n.run("kubectl label namespace " + name + " pod-security.kubernetes.io/enforce=restricted")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(n.try(`kubectl get pods,pvc -o wide; kubectl events --types Warning | tail -n 20
				kubectl logs --prefix --tail 25 -l app.kubernetes.io/name=snakes`))
		}
		n.run("kubectl delete statefulset --all")
	})
	return n
}

func (n namespace) try(line string) (string, error) {
	return n.Try(fmt.Sprintf("set -o pipefail; cd %s; export KUBECONFIG=$PWD/config; %s", n.work, line))
}

func (n namespace) run(line string) string {
	n.t.Helper()
	n.t.Logf("%s $ %s", time.Now().Format(time.TimeOnly), line)
	output, err := n.try(line)
	if err != nil {
		n.t.Fatalf("$ %s\n%v\n%s", line, err, output)
	}
	return output
}

// expect runs a command that must succeed and print the given text.
func (n namespace) expect(line, want string) {
	n.t.Helper()
	if got := n.run(line); !strings.Contains(got, want) {
		n.t.Errorf("$ %s\ngot %q, want %q", line, got, want)
	}
}

// expectRejection runs a command that must fail with the given advice.
func (n namespace) expectRejection(line, advice string) {
	n.t.Helper()
	if got, err := n.try(line); err == nil || !strings.Contains(got, advice) {
		n.t.Fatalf("$ %s\ngot %q and %v, want a failure with %q", line, got, err, advice)
	}
}

// await repeats a command until it succeeds and prints the given text.
func (n namespace) await(line, want string) {
	n.t.Helper()
	cluster.Await(n.t, patience, line, func() error {
		if got, err := n.try(line); err != nil || !strings.Contains(got, want) {
			time.Sleep(2 * time.Second) // kubectl is too expensive for a tight loop
			return fmt.Errorf("got %q and %v, want %q", got, err, want)
		}
		return nil
	})
}

// followGuide runs the blocks of the guide that are marked with "on" and this name.
func (n namespace) followGuide(on string) {
	n.t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "node/docs/kubernetes.md"))
	must(n.t, err)
	blocks, err := readme.Parse(string(text))
	must(n.t, err)
	must(n.t, readme.Run(n.t.Context(), blocks, readme.Options{
		On: on, Dir: n.work, Work: n.work, Timeout: 3 * patience, Logf: n.t.Logf,
		Shell:   append(n.Enter(), "env", "-i", "HOME=/root", "PATH=/usr/local/sbin:/usr/bin:/bin", "KUBECONFIG="+n.work+"/config"),
		Rewrite: strings.NewReplacer("helm install ", "helm install"+smallRequests).Replace,
	}))
}

// awaitCluster waits until a StatefulSet has been rolled out, and is a healthy cluster of this size.
// It returns the view of pod 0.
func (n namespace) awaitCluster(set string, size int) client.Members {
	n.t.Helper()
	n.run("kubectl rollout status --timeout 15m statefulset/" + set)
	n.run(fmt.Sprintf("kubectl wait --timeout 5m --for 'jsonpath={.status.availableReplicas}=%d' statefulset/%s", size, set))
	snakes := "kubectl exec " + set + "-0 -- snakes "
	n.await(snakes+"members -o json", fmt.Sprintf(`"known":%d,"alive":%[1]d,`, size))
	n.await(snakes+"status", "OK ")
	var view client.Members
	must(n.t, json.Unmarshal([]byte(n.run(snakes+"members -o json")), &view))
	return view
}

// secret returns one value of a Secret.
func (n namespace) secret(name, key string) string {
	n.t.Helper()
	return n.run(fmt.Sprintf("kubectl get secret %s -o 'jsonpath={.data.%s}' | base64 -d", name, key))
}

// install returns the command that installs a release with these comma-separated values.
func install(name, values string) string {
	return "helm install " + name + " " + chart + smallRequests + "--set '" + values + "'"
}

// upgrade returns the command that changes these values of a release.
func upgrade(name, values string) string {
	return "helm upgrade " + name + " " + chart + " --reuse-values --set '" + values + "'"
}

// uninstall returns the command that removes a release and waits for its pods. Helm's default strategy for waiting
// ends early if the status of the StatefulSet arrives after another resource is gone.
func uninstall(name string) string {
	return "helm uninstall " + name + " --cascade foreground --wait=legacy"
}
