//go:build system

package kubernetes

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

//go:embed testdata/copy.sh
var copyScript string

// testFailuresAndCopies takes one release through broken changes, and copies it into other namespaces.
func testFailuresAndCopies(t *testing.T, n namespace) {
	n.run(install("snakes", "image.tag=missing,image.pullPolicy=Never"))
	n.awaitAllPods("ErrImageNeverPull")
	n.upgradeAsTheNotesSay("image.tag=")
	app := n.connect("snakes", n.secret("snakes", "password"), "")
	n.run("kubectl exec snakes-0 -- snakes put 1/order paid")

	// A rollout starts with the last pod, so a further change is accepted while only that pod is down.
	n.run(upgrade("snakes", "flags.log-level=mistyped"))
	n.await("kubectl get pod snakes-2", "CrashLoopBackOff")
	if notes := n.run(upgrade("snakes", "flags.log-level=still-mistyped")); strings.Contains(notes, "kubectl delete") {
		t.Errorf("the notes advise restarting pods of a cluster that works:\n%s", notes)
	}

	// While no node runs, its files do not change, so they can be copied like a snapshot.
	n.run("kubectl delete pod --all")
	n.awaitAllPods("CrashLoopBackOff")
	copied := n.newNamespace(t, "copy")
	n.run("set -- volumes " + n.name + " " + copied.name + "\n" + copyScript)
	n.upgradeAsTheNotesSay("flags.log-level=info")

	repairPodZero(n, app)
	replaceSecretAndStatefulSet(n)
	checkThatCopiesStayApart(n, copied)
	moveToCopiedVolumes(n, copied)
}

// awaitAllPods waits until three pods have been waiting for this reason, and none counts as ready.
func (n namespace) awaitAllPods(reason string) {
	n.t.Helper()
	for i := range 3 {
		n.await(fmt.Sprintf("kubectl get pod snakes-%d -o 'jsonpath={.status.containerStatuses[0].state}'", i), reason)
	}
	n.await("kubectl get statefulset snakes", " 0/3 ")
}

// upgradeAsTheNotesSay corrects a release without ready pods, and runs the command that Helm prints.
func (n namespace) upgradeAsTheNotesSay(values string) {
	n.t.Helper()
	notes := n.run(upgrade("snakes", values))
	command := regexp.MustCompile(`kubectl delete pod .*`).FindString(notes)
	if command == "" {
		n.t.Fatalf("the notes do not say how to restart the pods:\n%s", notes)
	}
	n.run(command)
	n.awaitCluster("snakes", 3)
}

// repairPodZero changes the pods while the first one is down.
func repairPodZero(n namespace, app *application) {
	n.run("kubectl set image pod/snakes-0 snakes=missing")
	n.await("kubectl get pod snakes-0", "ErrImageNeverPull")
	n.await("kubectl get statefulset snakes", " 2/3 ")
	n.await("kubectl exec snakes-1 -- snakes put 1/order paid && echo written", "written")
	app = n.connect("snakes", app.password, "") // without the connections to pod 0
	app.duringPlannedStep("repair", func() {
		n.expectRejection(upgrade("snakes", "flags.log-level=warn"), "these pods are not ready: snakes-0.")
		n.run(upgrade("snakes", "service.annotations.restarts=nothing"))
		n.run("echo 'flags: {log-level: warn}' > repair.yaml")
		n.followGuide("repair")
		n.awaitCluster("snakes", 3)
	})
	n.expect(`kubectl get pods -o 'jsonpath={..env[?(@.name=="SNAKES_LOG_LEVEL")].value}'`, "warn warn warn")
}

// replaceSecretAndStatefulSet follows the guide's steps for a deleted Secret and for larger volumes.
func replaceSecretAndStatefulSet(n namespace) {
	const printState = "kubectl get secret/snakes pod/snakes-{0,1,2} -o 'jsonpath={.items[0].data} {.items[1:].metadata.uid}'"
	before := n.run(printState)
	n.run("kubectl delete secret snakes")
	n.expectRejection(upgrade("snakes", "persistence.size=10Gi"), "helm rollback")
	n.run("helm rollback snakes $(helm history snakes | awk 'END {print $1}')")
	n.run("kubectl delete statefulset snakes --cascade=orphan")
	n.run(upgrade("snakes", "persistence.size=20Gi"))
	n.awaitCluster("snakes", 3)
	n.expect(printState, before)
}

// checkThatCopiesStayApart adds the objects to the copied volumes, and then copies the data safely.
func checkThatCopiesStayApart(n, copied namespace) {
	n.run("set -- objects " + n.name + " " + copied.name + "\n" + copyScript)
	copied.awaitAllPods("CrashLoopBackOff")
	copied.await("kubectl logs snakes-1", "/etc/snakes-namespace-copy-guard/copy/secret.txt: no such file")
	n.awaitCluster("snakes", 3)

	staging := n.newNamespace(n.t, "staging")
	staging.run(install("snakes", "members=1"))
	staging.awaitCluster("snakes", 1)
	staging.followGuide("copying")
	staging.expect("kubectl exec snakes-0 -- snakes get 1/order", "paid")
	staging.run("kubectl exec snakes-0 -- snakes put 1/order changed")
	n.expect("kubectl exec snakes-0 -- snakes get 1/order", "paid")
}

// moveToCopiedVolumes checks that a release starts on the copied volumes only after a confirmation.
func moveToCopiedVolumes(n, copied namespace) {
	name := n.run("kubectl get pvc data-snakes-0 -o 'jsonpath={.metadata.annotations.snakes/cluster}'")
	values := "existingSecret=snakes,clusterName=" + name
	copied.run("kubectl delete --cascade=foreground statefulset,service,poddisruptionbudget,serviceaccount " +
		"-l app.kubernetes.io/instance=snakes")
	copied.expectRejection(install("snakes", "existingSecret=snakes"), "in another namespace")
	copied.expectRejection(install("snakes", values), "in another namespace")

	n.run(uninstall("snakes"))
	copied.run("kubectl annotate pvc data-snakes-0 snakes/moved-to=" + copied.name)
	copied.run(install("snakes", values))
	copied.await("kubectl exec snakes-0 -- snakes get 1/order", "paid")
	// A release that has moved with an earlier chart lacks the annotation.
	copied.run("kubectl annotate pvc data-snakes-0 snakes/moved-to-")
	copied.run(upgrade("snakes", values))
}
