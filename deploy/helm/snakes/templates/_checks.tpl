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
Rejects a change that would separate a release from its data or its passwords.
This check and the next need lookup, which returns nothing under Argo CD and "helm template".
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
    {{- if not $owner }}
      {{- fail (printf "This chart did not create the claim %s. Set clusterName to the name of its cluster, which is \"snakes\" for snakes.yaml." .metadata.name) }}
    {{- else if ne $owner (include "snakes.clusterName" $) }}
      {{- fail (printf "The claim %s belongs to another cluster name, which cannot be changed. Set clusterName=%s." .metadata.name $owner) }}
    {{- else if not (or $.Values.existingSecret (lookup "v1" "Secret" $.Release.Namespace $name)) }}
      {{- fail (printf "The claim %s exists without the Secret %s, and a new Secret would change all passwords. Set existingSecret, or delete the claims to start without data." .metadata.name $name) }}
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
