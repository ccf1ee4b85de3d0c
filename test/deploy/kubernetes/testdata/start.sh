# Starts a one-machine Kubernetes cluster. Run it only on a copy from package machine.
# /srv/binaries has a snakes binary for each image tag, and /srv/source/deploy is the repository's directory.
set -euo pipefail
cd /srv/binaries
tags=(*)
mkdir /tmp/kubernetes
cd /tmp/kubernetes
address=10.244.0.1

start() { systemd-run --quiet --unit "$1" --same-dir --property DefaultDependencies=no --property Delegate=yes "$@"; }

await() {
  local deadline=$((SECONDS + 300))
  until "$@" &>await.log; do
    [ $SECONDS -lt $deadline ] || { echo "timed out waiting for: $*" && cat await.log && return 1; }
    sleep 2
  done
}

prepare_machine() {
  # The kubelet insists on changing these settings, which belong to the host. It gets ordinary files instead.
  local setting
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} kernel/keys/root_max{keys,bytes}; do
    echo 0 >"${setting##*/}"
    mount --bind "${setting##*/}" "/proc/sys/$setting"
  done
  touch /dev/kmsg
  mount --make-rshared /

  hostname machine
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $address/24 dev cni0
  ip link set cni0 up
  ip route add 10.96.0.0/16 dev cni0
  rm -rf /etc/resolv.conf /etc/cni/net.d
  echo "nameserver $address" >/etc/resolv.conf
  echo "127.0.0.1 localhost machine" >/etc/hosts
  mkdir -p /etc/cni/net.d
  cat >/etc/cni/net.d/pods.conflist <<EOF
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}
]}
EOF
}

start_control_plane() {
  openssl genrsa -out accounts.key 2048
  echo test,admin,1,system:masters >tokens.csv
  cat >config <<EOF
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://$address:6443", certificate-authority: $PWD/apiserver.crt}}]
users: [{name: test, user: {token: test}}]
EOF
  chmod 600 config
  export KUBECONFIG=$PWD/config
  start etcd
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir . --advertise-address $address \
    --token-auth-file tokens.csv --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
    --service-account-issuer test --service-cluster-ip-range 10.96.0.0/16 --kubelet-preferred-address-types InternalIP
  await kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig config --secure-port 0 --leader-elect=false --node-monitor-grace-period 5m
  start kube-scheduler --kubeconfig config --secure-port 0 --leader-elect=false
  # As in a default installation, responses are cached for 30 seconds.
  cat >Corefile <<EOF
. {
  kubernetes cluster.local {
    kubeconfig config test
    ttl 30
  }
  cache 30
}
EOF
  start coredns
}

# load_image NAME DOCKERFILE builds an image from the directory "context", and imports it into containerd.
load_image() {
  local buildah=(buildah --storage-driver vfs --root "$PWD/buildah" --runroot /run/buildah)
  "${buildah[@]}" build --quiet --format docker --isolation chroot --pull-never -t "$1" -f "$2" context
  "${buildah[@]}" push --quiet "$1" "docker-archive:image.tar:$1"
  ctr --namespace k8s.io images import image.tar
  rm image.tar
}

start_runtime() {
  cat >containerd.toml <<EOF
version = 2
root = "$PWD/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
EOF
  start containerd --config containerd.toml
  await ctr version
  mkdir -p context/{dist,deploy}
  touch context/dist/LICENSES.txt
  cp -r /srv/source/deploy/container context/deploy
  cp "$(command -v catatonit)" context
  printf 'FROM scratch\nCOPY catatonit /\nENTRYPOINT ["/catatonit", "-P"]\n' >context/Dockerfile
  load_image localhost/pause:1 context/Dockerfile
  local tag
  for tag in "${tags[@]}"; do
    cp "/srv/binaries/$tag" "context/dist/snakes-test-linux-$(dpkg --print-architecture)"
    load_image "docker.io/library/snakes:$tag" context/deploy/container/Dockerfile
  done
}

start_kubelet() {
  cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: [$address]
clusterDomain: cluster.local
cgroupsPerQOS: false
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
failSwapOn: false
oomScoreAdj: 0
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: "0%"}
EOF
  start kubelet --kubeconfig config --config kubelet.yaml --root-dir "$PWD/kubelet" --node-ip $address
  await kubectl wait --for condition=Ready node/machine
  # The zeros keep kube-proxy from changing the host's settings.
  start kube-proxy --kubeconfig config --proxy-mode nftables --oom-score-adj 0 --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# A released volume is never bound again, so a new claim gets an empty one.
create_volumes() {
  local i
  for i in {1..30}; do
    mkdir -p "volumes/$i"
    cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$i}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $PWD/volumes/$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
EOF
  done | kubectl create -f -
}

prepare_machine
start_runtime
start_control_plane
start_kubelet
create_volumes
await getent hosts kubernetes.default.svc.cluster.local
