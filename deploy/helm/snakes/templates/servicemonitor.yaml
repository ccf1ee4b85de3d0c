{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "snakes.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- mergeOverwrite (include "snakes.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "snakes.selectorLabels" . | nindent 6 }}
  endpoints:
    # Only the headless Service has this port, so each pod is scraped once.
    - port: node
      path: /-/metrics
      {{- with .Values.serviceMonitor.interval }}
      interval: {{ quote . }}
      {{- end }}
      authorization:
        credentials:
          name: {{ include "snakes.secretName" . | quote }}
          key: monitor-token
      {{- if eq (include "snakes.scheme" .) "https" }}
      scheme: https
      tlsConfig:
        serverName: {{ include "snakes.host" . }}
        ca:
          secret:
            name: {{ .Values.tls.existingSecret | default (include "snakes.secretName" .) | quote }}
            key: ca.crt
      {{- end }}
      relabelings:
        # The supplied alerts need this job name.
        - action: replace
          targetLabel: job
          replacement: snakes
        - action: replace
          targetLabel: instance
          sourceLabels:
            - __meta_kubernetes_pod_name
{{- end }}
