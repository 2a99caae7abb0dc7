# The options that add to the pods, and the user's own CA.
fullnameOverride: the-longest-name-that-fits1
image: {digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
tls:
  builtin: {existingCASecret: own-ca}
podDisruptionBudgets: {enabled: false}
common:
  settings:
    log: {format: text, filter: "info,cairn_gateway=debug"}
    node: {worker_threads: 2}
  tolerations: [{key: storage, operator: Exists}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]
  podLabels: {team: storage}
  podAnnotations: {example.com/owner: storage}
  extraEnv: [{name: TZ, value: UTC}]
  extraEnvFrom: [{configMapRef: {name: variables, optional: true}}]
  extraVolumes: [{name: extra, emptyDir: {}}]
  extraVolumeMounts: [{name: extra, mountPath: /extra}]
storage:
  priorityClassName: important
  runtimeClassName: sandbox
  initContainers:
    - &helper
      name: first
      image: registry.example.com/helper:1
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
gateway:
  sidecars:
    - {<<: *helper, name: beside}
  topologySpreadConstraints:
    - {topologyKey: rack, maxSkew: 2, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {team: storage}}}
jobs:
  podLabels: {sidecar.istio.io/inject: "false"}
networkPolicy:
  extraEgress: [{ports: [{port: 4317}]}]
extraManifests:
  - apiVersion: v1
    kind: ConfigMap
    metadata: {name: "{{ .Release.Name }}-extra"}
