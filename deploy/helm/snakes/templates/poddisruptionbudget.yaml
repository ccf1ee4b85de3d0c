apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "snakes.fullname" . }}
  {{- include "snakes.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "snakes.selectorLabels" . | nindent 6 }}
