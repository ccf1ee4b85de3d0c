{{/* The node flags are variables, so that the preStop hook and "kubectl exec" find the token and the certificate. */}}
{{- define "snakes.env" -}}
{{- $name := include "snakes.fullname" . }}
{{- $nodes := printf "%s-nodes.$(CHART_POD_NAMESPACE).svc" $name }}
{{- $given := .Values.flags }}
{{- $flags := dict "cluster" (include "snakes.clusterName" .) }}
{{- /* This file exists only in the release's namespace. A copy of the pod exits before it can contact the original. */}}
{{- $_ := set $flags "secret-file" "/etc/snakes-namespace-copy-guard/$(CHART_POD_NAMESPACE)/secret.txt" }}
{{- $_ := set $flags "token-file" "/etc/snakes/tokens.txt" }}
{{- if gt (int .Values.members) 1 }}
  {{- $_ := set $flags "join" $nodes }}
  {{- $_ := set $flags "cluster-size" .Values.members }}
{{- end }}
{{- if .Values.tls.existingSecret }}
  {{- /* The certificate must cover the advertised address, and cannot list pod IPs. */}}
  {{- $_ := set $flags "advertise" (printf "$(SNAKES_NAME).%s" $nodes) }}
  {{- $_ := set $flags "tls-cert" "/etc/snakes-tls/tls.crt" }}
  {{- $_ := set $flags "tls-key" "/etc/snakes-tls/tls.key" }}
{{- else if get .Values.flags "tls-ca-key" }}
  {{- $host := include "snakes.host" . }}
  {{- $names := list $name (trimSuffix ".svc" $host) $host (printf "%s.cluster.local" $host) }}
  {{- $_ := set $flags "tls-san" (get $given "tls-san" | join "," | append $names | compact) }}
  {{- $given = omit $given "tls-san" }}
{{- end -}}
- name: SNAKES_NAME
  valueFrom:
    fieldRef:
      apiVersion: v1
      fieldPath: metadata.name
- name: CHART_POD_NAMESPACE
  valueFrom:
    fieldRef:
      apiVersion: v1
      fieldPath: metadata.namespace
{{- range $flag, $value := mergeOverwrite $flags $given }}
{{- if not (kindIs "invalid" $value) }}
- name: SNAKES_{{ $flag | upper | replace "-" "_" }}
  {{- /* Helm reads numbers as floats, and would print large ones with an exponent. */}}
  value: {{ kindIs "float64" $value | ternary (toJson $value) (join "," $value) | quote }}
{{- end }}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Unlike spread constraints, this also works on machines without a zone label. */}}
{{- define "snakes.antiAffinity" -}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
    - weight: 100
      podAffinityTerm:
        topologyKey: {{ . }}
        labelSelector:
          matchLabels:
            {{- include "snakes.selectorLabels" $ | nindent 12 }}
    {{- end }}
{{- end }}

{{/* The pod template has no checksum of the Secrets, because nodes reload their files. */}}
{{- define "snakes.pod" -}}
{{- $scheme := include "snakes.scheme" . | upper }}
{{- $security := .Values.podSecurityContext | default dict }}
{{- $openshift := toString .Values.openshift }}
{{- if or (eq $openshift "true") (and (eq $openshift "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
  {{- $security = omit $security "runAsUser" "runAsGroup" "fsGroup" }}
{{- end -}}
metadata:
  labels:
    {{- merge (include "snakes.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 4 }}
  {{- with .Values.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  # Service links would set SNAKES_PORT, which clashes with the variable for --port.
  enableServiceLinks: false
  serviceAccountName: {{ include "snakes.serviceAccountName" . | quote }}
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
  securityContext:
    {{- toYaml $security | nindent 4 }}
  {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
  {{- with get $.Values $field }}
  {{- dict $field . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  affinity:
    {{- with .Values.affinity }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- if not (hasKey .Values.affinity "podAntiAffinity") }}
    {{- include "snakes.antiAffinity" . | nindent 4 }}
    {{- end }}
  containers:
    - name: snakes
      image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      env:
        {{- include "snakes.env" . | nindent 8 }}
      {{- with .Values.extraEnvFrom }}
      envFrom:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - name: node
          containerPort: 9000
      # This allows 15 minutes, because a large store whose saved index is corrupt reads all its files first.
      startupProbe:
        httpGet:
          path: /-/healthy
          port: node
          scheme: {{ $scheme }}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 450
      livenessProbe:
        httpGet:
          path: /-/healthy
          port: node
          scheme: {{ $scheme }}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet:
          path: /-/ready
          port: node
          scheme: {{ $scheme }}
        periodSeconds: 2
        timeoutSeconds: 3
        failureThreshold: 2
      lifecycle:
        # Moves the clients to other pods, and keeps serving until the Service no longer lists this pod.
        preStop:
          exec:
            command: [/usr/bin/snakes, drain, --timeout=5s, --linger=10s]
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      volumeMounts:
        - name: data
          mountPath: /var/lib/snakes
        - name: credentials
          mountPath: /etc/snakes
          readOnly: true
        - name: credentials
          mountPath: /etc/snakes-namespace-copy-guard/{{ .Release.Namespace }}
          readOnly: true
        {{- if .Values.tls.existingSecret }}
        - name: tls
          mountPath: /etc/snakes-tls
          readOnly: true
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: credentials
      secret:
        secretName: {{ include "snakes.secretName" . | quote }}
        defaultMode: 0440
    {{- with .Values.tls.existingSecret }}
    - name: tls
      secret:
        secretName: {{ quote . }}
        defaultMode: 0440
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
