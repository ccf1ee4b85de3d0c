{{- include "snakes.checkValues" . }}
{{- include "snakes.checkIdentity" . }}
{{- include "snakes.checkSize" . }}
{{- include "snakes.checkRollout" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "snakes.fullname" . }}
  {{- include "snakes.metadata" . | nindent 2 }}
  # The checks of the next upgrade read these.
  annotations:
    snakes/chart: {{ quote .Chart.Name }}
    snakes/members: {{ quote .Values.members }}
    snakes/pod-checksum: {{ include "snakes.pod" . | sha256sum | quote }}
spec:
  serviceName: {{ include "snakes.fullname" . }}-nodes
  replicas: {{ add .Values.members .Values.surplus }}
  # A node without a quorum is not ready, so an ordered start would block. Updates still restart one pod at a time.
  podManagementPolicy: Parallel
  # Cluster DNS may return the previous address of a pod for 30 seconds.
  minReadySeconds: 35
  selector:
    matchLabels:
      {{- include "snakes.selectorLabels" . | nindent 6 }}
  template:
    {{- include "snakes.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        annotations:
          snakes/cluster: {{ include "snakes.clusterName" . | quote }}
      spec:
        accessModes:
          - ReadWriteOnce
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
