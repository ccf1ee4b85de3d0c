{{- define "snakes.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end }}

{{/* The name is not truncated, because two releases could then share their volumes. */}}
{{- define "snakes.fullname" -}}
{{- $name := include "snakes.name" . }}
{{- $default := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $default }}
{{- end }}

{{/* The volumes store this name, so its derivation must never change. */}}
{{- define "snakes.defaultClusterName" -}}
{{- $name := include "snakes.fullname" . }}
{{- printf "%s-%s" $name (printf "%s/%s" .Release.Namespace $name | sha256sum | trunc 8) }}
{{- end }}

{{- define "snakes.clusterName" -}}
{{ .Values.clusterName | default (include "snakes.defaultClusterName" .) }}
{{- end }}

{{- define "snakes.host" -}}
{{ include "snakes.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "snakes.secretName" -}}
{{ .Values.existingSecret | default (include "snakes.fullname" .) }}
{{- end }}

{{- define "snakes.serviceAccountName" -}}
{{ .Values.serviceAccount.name | default (ternary (include "snakes.fullname" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "snakes.scheme" -}}
{{ if or .Values.tls.existingSecret (get .Values.flags "tls-ca-key") }}https{{ else }}http{{ end }}
{{- end }}

{{/* Selectors are immutable, so these labels have no version. */}}
{{- define "snakes.selectorLabels" -}}
app.kubernetes.io/name: {{ include "snakes.name" . | quote }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "snakes.labels" -}}
{{ include "snakes.selectorLabels" . }}
app.kubernetes.io/version: {{ quote .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "snakes.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "snakes.labels" . | nindent 2 }}
{{- end }}
