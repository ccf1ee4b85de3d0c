{{- if not .Values.existingSecret -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "snakes.fullname" . }}
  {{- include "snakes.metadata" . | nindent 2 }}
  annotations:
    # Like the volumes, the passwords survive an uninstall.
    helm.sh/resource-policy: keep
# Rendering without access to the cluster generates new passwords each time. Applying those must fail.
immutable: true
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (include "snakes.fullname" .)).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $password := randAlphaNum 43 }}
  {{- $monitor := randAlphaNum 43 }}
  {{- $tokens := "admin %s name=admin\nwrite %s name=application\nmonitor %s name=monitor\n" }}
  monitor-token: {{ b64enc $monitor }}
  password: {{ b64enc $password }}
  secret.txt: {{ randAlphaNum 43 | b64enc }}
  tokens.txt: {{ printf $tokens (randAlphaNum 43) $password $monitor | b64enc }}
  {{- end }}
{{- end }}
