# Sets every value of the chart. Each word that starts with "my-" must appear in the result.
image: {repository: my-repository, tag: my-tag, pullPolicy: Always}
imagePullSecrets: [{name: my-registry}]
nameOverride: my-name
fullnameOverride: my-fullname
clusterName: my-cluster
members: 5
surplus: 2
existingSecret: my-secret
tls: {existingSecret: my-certificate}
flags:
  allow-origin: ["https://a.example", "https://b.example"]
  join-only: true
  log-format: null
  max-value: 10485760
extraEnv: [{name: AWS_REGION, value: my-region}]
extraEnvFrom: [{secretRef: {name: my-credentials}}]
extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: my-claim}}]
extraVolumeMounts: [{name: backups, mountPath: /my-path}]
persistence: {size: 1Ti, storageClass: my-class}
resources: {limits: {example.com/my-resource: 1}}
service: {type: LoadBalancer, annotations: {my-balancer: "true"}}
serviceAccount: {name: my-account, annotations: {role: my-role}}
serviceMonitor: {enabled: true, labels: {release: my-prometheus}, interval: 15s}
podLabels: {my-label: "1"}
podAnnotations: {my-annotation: "a: b"}
nodeSelector: {pool: my-pool}
tolerations: [{key: my-taint, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: my-disk, operator: Exists}]}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: my-rack, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: my-priority
terminationGracePeriodSeconds: 60
podSecurityContext: {seLinuxOptions: {level: my-level}}
securityContext: {seLinuxOptions: {type: my-type}}
openshift: true
