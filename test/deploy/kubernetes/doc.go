// Package kubernetes runs the Helm chart and the commands of node/docs/kubernetes.md on real pods.
//
// The Kubernetes cluster has a control plane, a kubelet, containerd, kube-proxy and CoreDNS. It runs
// on one temporary copy of this machine (see package machine), which has no route to the outside
// and cannot change the host. It does not enforce the pods' CPU and memory limits, and its volumes
// are in memory.
//
// The test takes about 20 minutes, because a rollout waits 35 seconds after each pod:
//
//	go test -tags system -timeout 1h -v ./test/deploy/kubernetes
//
// The tests that only render the chart are in test/deploy/manifests.
package kubernetes
