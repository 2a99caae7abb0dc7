# Five metadata nodes, a storage group per zone, autoscaling, an Ingress and monitoring.
image: {repository: registry.example.com/cairn, tag: "0.1", pullSecrets: [registry]}
meta:
  replicas: 5
  storageClass: fast
  spread: {zone: DoNotSchedule}
  settings:
    meta: {election_timeout_ms: 1s, log_bytes: 1073741824}
    cluster: {away_grace: 30m}
    backup: {interval: 1m}
  extraVolumes: [{name: backup, persistentVolumeClaim: {claimName: shared-backup}}]
  extraVolumeMounts: [{name: backup, mountPath: /backup}]
storage:
  profile: 8+4
  nodeSelector: {disks: many}
  settings:
    storage: {scrub_period: 7d}
  groups:
    - {name: a, replicas: 4, drives: 3, size: 1Ti, storageClass: local, zone: room-a, nodeSelector: {room: a}}
    - {name: b, replicas: 4, drives: 3, size: 1Ti, storageClass: local, zone: room-b, nodeSelector: {room: b}}
    - name: longest-name-yet
      replicas: 4
      size: 500Gi
      resources:
        limits: {memory: 4Gi}
gateway:
  autoscaling: {enabled: true, minReplicas: 3}
  settings:
    engine: {budget_bytes: 512MiB}
s3:
  region: eu-central-1
  trustedProxies: [10.0.0.0/8, "fd00::/8"]
ingress:
  s3: {enabled: true, className: nginx, hosts: [s3.example.com, "*.s3.example.com"], tlsSecret: public}
  console: {enabled: true, hosts: [console.example.com]}
networkPolicy:
  s3From:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: ingress}
monitoring:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}}
  dashboard: {enabled: true, annotations: {grafana_folder: Storage}}
test:
  extraEndpoints: [https://s3.example.com]
