apiVersion: v1
kind: Service
metadata:
  name: {{ include "snakes.fullname" . }}
  {{- include "snakes.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "snakes.selectorLabels" . | nindent 4 }}
  # Both ports serve both protocols. Without appProtocol, Istio would infer one protocol from the name.
  ports:
    - name: http
      port: 9000
      targetPort: node
      appProtocol: tcp
    - name: redis
      port: 6379
      targetPort: node
      appProtocol: tcp
---
# Nodes join through this Service. It lists unready pods, because a node becomes ready only after joining.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "snakes.fullname" . }}-nodes
  {{- include "snakes.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "snakes.selectorLabels" . | nindent 4 }}
  ports:
    - name: node
      port: 9000
      targetPort: node
      appProtocol: tcp
