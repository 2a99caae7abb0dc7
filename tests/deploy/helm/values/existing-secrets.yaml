# Nothing is generated, and no object lies outside the namespace.
rootKeys: {existingSecret: own-root, accessKeyEntry: user, secretKeyEntry: password, existingStorageSecret: own-storage-keys}
masterKey: {existingSecret: own-master-key}
monitoring: {existingSecret: own-metrics}
provisioning: {existingSecret: own-provisioning}
tls:
  mode: existing
  existing: {meta: own-meta, storage: own-storage, gateway: own-gateway}
zones: {readNodeLabel: false}
storage:
  profile: 2+1
  groups: [{name: main, replicas: 3, size: 1Gi}]
gateway: {replicas: 1}
s3:
  tls: {existingSecret: own-s3}
  trustedProxies: [192.0.2.1]
  proxyProtocol: true
service:
  type: LoadBalancer
  port: 443
  nodePort: 30443
  externalTrafficPolicy: Local
  loadBalancerClass: example.com/balancer
  loadBalancerSourceRanges: [192.0.2.0/24]
  annotations: {example.com/internal: "true"}
