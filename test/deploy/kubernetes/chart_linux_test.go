//go:build system

package kubernetes

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestChartOnRealPods(t *testing.T) {
	k := startKubernetes(t)
	// The scenarios mostly wait, so they all run concurrently, whatever the value of -parallel is.
	var running sync.WaitGroup
	for name, scenario := range map[string]func(*testing.T, namespace){
		"lifecycle":  testLifecycle,
		"resizing":   testResizing,
		"moving":     testMovingFromTheManifest,
		"single":     testGrowingASingleMember,
		"production": testFailuresAndCopies,
	} {
		running.Go(func() { t.Run(name, func(t *testing.T) { scenario(t, k.newNamespace(t, name)) }) })
	}
	running.Wait()
}

// testLifecycle takes a release with TLS through an upgrade from the previous chart and image, a
// rollback, a reinstall and a lost volume. Its application keeps the first password throughout.
func testLifecycle(t *testing.T, n namespace) {
	const set, withTLS = "production-snakes", "tls.existingSecret=certificate"
	n.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.crt")
	n.run(fmt.Sprintf("openssl req -CA ca.crt -CAkey ca.key -newkey rsa:2048 -nodes -subj /CN=snakes -keyout tls.key -out tls.crt "+
		"-addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:%s.%s.svc,DNS:*.%[1]s-nodes.%[2]s.svc'", set, n.name))
	n.run("kubectl create secret generic certificate --type kubernetes.io/tls --from-file tls.crt,tls.key,ca.crt")
	n.run(strings.Replace(install("production", withTLS+",image.tag=previous"), chart, previousChart, 1))
	previous := n.awaitCluster(set, 3).Members[0].Version
	const printSecret = "kubectl get secret " + set + " -o 'jsonpath={.data}'"
	credentials := n.run(printSecret)
	app := n.connect(set, n.secret(set, "password"), "ca.crt")
	must(t, app.request(http.MethodGet, "-/metrics", n.secret(set, "monitor-token"), ""))
	if err := app.request(http.MethodGet, "1/connected", "", ""); !strings.HasPrefix(fmt.Sprint(err), "401") {
		t.Errorf("a request without a token: got %v, want 401", err)
	}

	n.expectRejection(upgrade("production", "fullnameOverride=other"), "would start an empty cluster")
	n.expectRejection(upgrade("production", "clusterName=other"), "Set clusterName="+set+"-")
	n.expectRejection("helm template production "+chart+" -s templates/secret.yaml | kubectl apply -f -", "immutable")
	app.duringPlannedStep("upgrade", func() {
		n.run(upgrade("production", "image.tag="))
		checkVersions(t, n.awaitCluster(set, 3), n.version)
		n.expect(printSecret, credentials)
	})
	app.duringPlannedStep("rollback", func() {
		n.run("helm rollback production")
		checkVersions(t, n.awaitCluster(set, 3), previous)
	})

	app.writeDuring("uninstall", func() {
		n.run(uninstall("production"))
	})
	n.expectRejection(install("production", "members=1"), "would lack a majority")
	n.run(install("production", withTLS))
	n.awaitCluster(set, 3)
	acknowledged := app.acknowledged
	app = n.connect(set, app.password, "ca.crt") // the Service has a new address
	app.acknowledged = acknowledged
	app.checkKeys(acknowledged)
	n.expect(printSecret, credentials)

	app.duringPlannedStep("staging", func() { runSecondRelease(t, n, set, app.password) })

	lost := n.awaitCluster(set, 3).SelfID
	app.writeDuring("lost-volume", func() {
		n.run("kubectl delete pvc data-" + set + "-0 --wait=false && kubectl delete pod " + set + "-0 --now")
		n.awaitCluster(set, 3)
	})
	app.checkKeys(app.acknowledged)
	if n.awaitCluster(set, 3).SelfID == lost {
		t.Error("the pod has kept its identity, so it has not lost its volume")
	}
	n.expect("kubectl exec "+set+"-0 -- snakes get -r 1 1/"+app.acknowledged[0], app.acknowledged[0])
}

func checkVersions(t *testing.T, view client.Members, want string) {
	t.Helper()
	for _, member := range view.Members {
		if !strings.HasPrefix(member.Version, want) {
			t.Errorf("%s runs %s, want %s", member.Name, member.Version, want)
		}
	}
}

// runSecondRelease installs and flushes a release with the namespace and the Secret of production.
// A further release is even configured to join production, as if its DNS records were stale.
func runSecondRelease(t *testing.T, n namespace, production, password string) {
	shared := "existingSecret=" + production
	n.run(install("staging", shared))
	n.run(install("stray", shared+",members=1,extraEnv[0].name=SNAKES_JOIN,extraEnv[0].value="+production+"-nodes"))
	n.awaitCluster("staging-snakes", 3)
	must(t, n.connect("staging-snakes", password, "").redis.FlushAll(t.Context()).Err())
	n.await("kubectl logs stray-snakes-0", "cluster name")
	n.awaitCluster(production, 3)
	n.expectRejection(upgrade("staging", "existingSecret="), "would change all passwords")
	n.run("helm uninstall staging stray")
	n.run("kubectl delete pvc,secret -l app.kubernetes.io/name=snakes,app.kubernetes.io/instance=staging")
	n.expectRejection("kubectl get pvc data-staging-snakes-0", "not found")
}

func testResizing(_ *testing.T, n namespace) {
	n.followGuide("kubernetes")
	n.awaitCluster("snakes", 3)
	app := n.connect("snakes", n.secret("shop", "password"), "")
	n.expectRejection(upgrade("snakes", "members=1"), "cannot shrink below 3")
	app.duringPlannedStep("grow", func() {
		n.run(upgrade("snakes", "members=5"))
		n.awaitCluster("snakes", 5)
	})
	n.expectRejection(upgrade("snakes", "members=3"), "First upgrade with members=3 and surplus=2")
	app.duringPlannedStep("shrink", func() {
		n.run(upgrade("snakes", "members=3,surplus=2"))
		n.expectRejection(upgrade("snakes", "surplus=0"), "Wait until all 5 pods are updated")
		n.expectRejection(upgrade("snakes", "surplus=0,flags.log-level=debug"), "changes nothing else")
		n.followGuide("five members")
		n.awaitCluster("snakes", 3)
	})
}

// testMovingFromTheManifest also rotates a token in the user's own Secret.
func testMovingFromTheManifest(_ *testing.T, n namespace) {
	n.followGuide("gitops")
	n.followGuide("manifest")
	n.run("kubectl exec snakes-0 -- snakes status --wait alive=3 && kubectl exec snakes-0 -- snakes put 1/kept kept")
	n.expectRejection(install("snakes", "existingSecret=snakes-secret"), "Set clusterName")
	n.followGuide("moving")
	n.awaitCluster("snakes", 3)
	n.connect("snakes", n.secret("shop", "password"), "").checkKeys([]string{"kept"})

	rotated := n.run("snakes token add shop --db 1 --max-size 2GiB --token-file tokens.txt 2>/dev/null")
	n.run("kubectl create secret generic snakes-secret --from-file=secret.txt,tokens.txt --dry-run=client -o yaml | kubectl replace -f -")
	n.connect("snakes", rotated, "")
}

// testGrowingASingleMember also uses the nodes' own CA, backups to an extra volume, and the kind of
// user ID that OpenShift assigns.
func testGrowingASingleMember(_ *testing.T, n namespace) {
	n.run("snakes secret secret.txt --tokens tokens.txt --ca ca.key")
	password := n.run("snakes token add shop --db 1 --token-file tokens.txt 2>/dev/null")
	n.run("kubectl create secret generic own --from-file secret.txt,tokens.txt,ca.key")
	n.run(install("dev", "members=1,fullnameOverride=kv,existingSecret=own,flags.tls-ca-key=/etc/snakes/ca.key,"+
		"podSecurityContext.runAsUser=1000680000,podSecurityContext.fsGroup=1000680000,podSecurityContext.runAsGroup=0,"+
		"flags.backup-to=/backups,extraVolumes[0].name=backups,extraVolumes[0].emptyDir.medium=Memory,"+
		"extraVolumeMounts[0].name=backups,extraVolumeMounts[0].mountPath=/backups"))
	n.awaitCluster("kv", 1)
	n.await("kubectl exec kv-0 -- snakes verify /backups", "cluster kv-")
	n.connect("kv", password, "ca.pem").duringPlannedStep("grow", func() {
		n.run(upgrade("dev", "members=3"))
		n.awaitCluster("kv", 3)
	})
}
