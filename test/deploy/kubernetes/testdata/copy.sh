# Copies the "volumes" or the "objects" ($1) of the release snakes from the namespace $2 to the namespace $3,
# like a restore with a namespace mapping.
set -eu
from=$2 to=$3
if [ "$1" = objects ]; then
  helm get manifest snakes --namespace "$from" | sed "s/^  namespace: \"$from\"/  namespace: $to/" |
    kubectl create --namespace "$to" -f -
  exit
fi
for claim in data-snakes-{0,1,2}; do
  read -r volume cluster <<<"$(kubectl get pvc "$claim" --namespace "$from" \
    -o 'jsonpath={.spec.volumeName} {.metadata.annotations.snakes/cluster}')"
  path=$(kubectl get pv "$volume" -o 'jsonpath={.spec.local.path}')
  cp -a "$path" "$path-$to"
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $volume-$to}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: $to, name: $claim}
  local: {path: $path-$to}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $claim, namespace: $to, annotations: {snakes/cluster: $cluster}}
spec:
  accessModes: [ReadWriteOnce]
  volumeName: $volume-$to
  resources: {requests: {storage: 10Gi}}
END
done
