{{/* Rejects values that the schema cannot check. */}}
{{- define "snakes.checkValues" }}
  {{- $name := include "snakes.fullname" . }}
  {{- /* A StatefulSet with a longer name is accepted, but cannot create pods. */}}
  {{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
    {{- fail (printf "The name %s must start with a letter, and have at most 52 lowercase letters, digits and dashes. Set fullnameOverride." $name) }}
  {{- end }}
  {{- if and .Values.surplus (eq (int .Values.members) 1) }}
    {{- fail "A cluster cannot shrink below 3 members. Restore a backup into a new release instead." }}
  {{- end }}
  {{- if and (get .Values.flags "tls-ca-key") .Values.tls.existingSecret }}
    {{- fail "Set either tls.existingSecret or flags.tls-ca-key, but not both." }}
  {{- end }}
{{- end }}

{{/*
Rejects a change that would separate a release from its data or its passwords, and volumes from another namespace,
whose nodes would contact the members that they know. This check and the following ones need lookup, which returns
nothing under Argo CD and "helm template".
*/}}
{{- define "snakes.checkIdentity" }}
  {{- $name := include "snakes.fullname" . }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- $sameRelease := dig "labels" "app.kubernetes.io/instance" "" .metadata | eq $.Release.Name }}
    {{- $sameChart := dig "annotations" "snakes/chart" "" .metadata | eq $.Chart.Name }}
    {{- if and $sameRelease $sameChart (ne .metadata.name $name) }}
      {{- fail (printf "Renaming %s to %s would start an empty cluster. Keep nameOverride and fullnameOverride as they were." .metadata.name $name) }}
    {{- end }}
  {{- end }}
  {{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
    {{- $owner := dig "annotations" "snakes/cluster" $.Values.clusterName .metadata }}
    {{- $isForeign := and (regexMatch (printf "^%s-[0-9a-f]{8}$" $name) $owner) (ne $owner (include "snakes.defaultClusterName" $)) }}
    {{- $installedIn := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" }}
    {{- $movedTo := dig "annotations" "snakes/moved-to" "" .metadata }}
    {{- $copies := "Never start copies of the volumes of a cluster that still exists, because they can replace its members. See \"Copying a namespace\" in node/docs/kubernetes.md." }}
    {{- if and $isForeign (not (has $.Release.Namespace (list $installedIn $movedTo))) }}
      {{- fail (printf "The claim %s comes from the cluster %s in another namespace. %s" .metadata.name $owner $copies) }}
    {{- else if not $owner }}
      {{- fail (printf "This chart did not create the claim %s. Set clusterName to the name of its cluster, which is \"snakes\" for snakes.yaml. %s" .metadata.name $copies) }}
    {{- else if ne $owner (include "snakes.clusterName" $) }}
      {{- fail (printf "The claim %s belongs to another cluster name, which cannot be changed. Set clusterName=%s. %s" .metadata.name $owner $copies) }}
    {{- else if not (or $.Values.existingSecret (lookup "v1" "Secret" $.Release.Namespace $name)) }}
      {{- fail (printf "The claim %s exists without the Secret %s, and a new Secret would change all passwords. Restore it with \"helm rollback\" to the current revision, set existingSecret, or delete the claims to start without data." .metadata.name $name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/*
Rejects a change of size that would stop the cluster. Members count towards the quorum until all running nodes have the
smaller --cluster-size, and the remaining pods may be a bare majority, so none of them may be down or restart.
*/}}
{{- define "snakes.checkSize" }}
  {{- $name := include "snakes.fullname" . }}
  {{- $pods := add .Values.members .Values.surplus }}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $running := dig "spec" "replicas" 0 $set | int }}
  {{- if eq $running 0 }}
    {{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%d" $name (sub (mul 2 $pods) 1)) }}
      {{- fail (printf "The claim %s shows that members=%d would lack a majority. Set members to its previous value, or delete the claims that remain from shrinking." .metadata.name $pods) }}
    {{- end }}
  {{- else if lt $pods $running }}
    {{- $members := dig "annotations" "snakes/members" $running $set.metadata | int }}
    {{- $settled := min (dig "status" "updatedReplicas" 0 $set) (dig "status" "availableReplicas" 0 $set) }}
    {{- if eq $pods 1 }}
      {{- fail "A cluster cannot shrink below 3 members. Restore a backup into a new release instead." }}
    {{- else if lt $pods $members }}
      {{- fail (printf "Going from %d pods to %d in one step would stop the cluster. First upgrade with members=%d and surplus=2, wait for the rollout, and then upgrade with surplus=0." $running $pods (sub $running 2)) }}
    {{- else if ne (dig "annotations" "snakes/pod-checksum" "" $set.metadata) (include "snakes.pod" . | sha256sum) }}
      {{- fail "Removing pods while the others restart would stop the cluster. Set surplus=0 in an upgrade that changes nothing else." }}
    {{- else if or (lt $settled $running) (lt (dig "status" "observedGeneration" 0 $set) $set.metadata.generation) }}
      {{- fail (printf "Removing pods now could stop the cluster. Wait until all %d pods are updated and have been ready for 35 seconds, and try again." $running) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* Prints the pods of the installed StatefulSet that are missing, stopping or not ready. */}}
{{- define "snakes.downPods" }}
  {{- $name := include "snakes.fullname" . }}
  {{- range $i := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int | until }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $i) }}
    {{- $isReady := false }}
    {{- range dig "status" "conditions" list $pod }}
      {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
    {{- end }}
    {{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) }} {{ $name }}-{{ $i }}{{ end }}
  {{- end }}
{{- end }}

{{/*
Rejects a rollout that would restart a pod that the majority needs. Kubernetes starts with the last pod, even while
others are down, and continues only when that pod is ready. A rollout is therefore safe if the last pod is down itself.
*/}}
{{- define "snakes.checkRollout" }}
  {{- $name := include "snakes.fullname" . }}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $down := include "snakes.downPods" . | splitList " " | compact }}
  {{- $last := printf "%s-%d" $name (sub (dig "spec" "replicas" 0 $set) 1) }}
  {{- $tolerated := div (dig "metadata" "annotations" "snakes/members" 0 $set) 2 }}
  {{- $changesPods := ne (dig "metadata" "annotations" "snakes/pod-checksum" "" $set) (include "snakes.pod" . | sha256sum) }}
  {{- $isRolling := ne (dig "spec" "updateStrategy" "type" "" $set) "OnDelete" }}
  {{- if and $changesPods $isRolling $down (ge (len $down) $tolerated) (not (has $last $down)) }}
    {{- fail (printf "Restarting %s would stop the cluster, because these pods are not ready: %s. Wait until they are. If this change repairs them, follow \"When pods are down\" in node/docs/kubernetes.md." $last (join ", " $down)) }}
  {{- end }}
{{- end }}
