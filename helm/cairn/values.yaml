# Most installations need only these ten values, whose sections come first:
#
#   image.repository, image.tag   the image
#   global.storageClass           storage class of all volumes
#   storage.size                  size of each volume for objects (40Gi)
#   storage.replicas              number of storage pods (4)
#   storage.profile               data and parity shards of each object (2+2; 4+2 on three pods with several volumes)
#   meta.size                     size of each volume for metadata (10Gi)
#   dev.enabled                   one pod in place of a cluster
#   service.type                  LoadBalancer or NodePort to reach S3 from outside
#   controller.enabled            buckets and keys as Kubernetes resources
#
# The defaults have room for about 77 GiB of objects. values-trial.yaml, values-small.yaml and values-production.yaml
# beside this file have other sizes. docs/operate/kubernetes.md in Cairn's repository is the manual.

# No image is published yet: build one and push it to your registry, or load it into kind or minikube.
image:
  repository: localhost/cairn
  tag: latest
  # Such as sha256:0123…; replaces the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets with the credentials of the registry.
  pullSecrets: []

global:
  # Class of all volumes whose role names none; "" is the default class. It is fixed after the installation. A role
  # with the class "-" ignores this value.
  storageClass: ""

# Storage nodes. Also accepts all keys of `common`, for all groups.
storage:
  # Size of each volume. "" is 40Gi for a new group, and leaves an existing one as it is. To enlarge its volumes, set
  # a larger size: their storage class must allow that.
  size: ""
  # Number of pods: at least 3, and so many that none holds more shards of an object than there are parity shards. An
  # upgrade that lowers it first moves the data to the remaining pods.
  replicas: 4
  # Erasure profile of new objects, as data+parity: 1+1, 2+1, 2+2, 4+2 or 8+4. It also determines the disruption budget.
  # "" is 4+2 for three pods with at least two volumes each, and otherwise 2+2.
  profile: ""
  # Volumes per pod, and their class in place of global.storageClass. Both are fixed after the installation.
  drives: 1
  storageClass: ""
  # Pods that differ, in one StatefulSet per entry. Without entries, there is the one group `main`. An upgrade that
  # removes an entry first moves its data to the remaining pods.
  groups: []
  #  - name: main  # at most 16 characters
  #    # These default to the values above. An entry also accepts all keys of `common`, such as nodeSelector.
  #    size: 1Ti
  #    replicas: 4
  #    drives: 1
  #    storageClass: local
  #    # Failure domain of all pods of the group; keep them there with a nodeSelector. By default, each pod has the
  #    # zone of its Kubernetes node.
  #    zone: room-a
  #    # Class of the group's disks. They then hold only the S3 storage classes that are mapped to it, and do not
  #    # count for the profile.
  #    diskClass: hdd
  # Whether a pod takes an empty volume in place of a lost one, which repair then fills. ifNew takes a whole file
  # system or a newly created directory, but not the path of a disk that is not mounted. true takes any empty
  # volume, and false none. A change restarts nothing.
  replaceLost: ifNew
  # Time for which an upgrade waits for the data of the pods that it removes. After it, the upgrade fails and
  # the drain goes on. Keep it below Helm's --timeout.
  drainTimeoutSeconds: 240
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}

# Metadata nodes: one StatefulSet. Also accepts all keys of `common`.
meta:
  # Volume of each node: see "Metadata" in docs/operate/sizing.md. It can be enlarged, like those of the storage.
  size: 10Gi
  # Class with fast syncs, in place of global.storageClass. It is fixed after the installation.
  storageClass: ""
  # 3 survive the loss of one, 5 of two. The number can be raised later, but not lowered.
  replicas: 3
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}

# One pod with all roles in place of the cluster. The values under meta, storage, zones, gateway and tls are not used
# then. Also accepts all keys of `common`.
dev:
  enabled: false
  size: 10Gi
  storageClass: ""
  # serve or dev. "" is serve, or dev with inMemory, settings.dev or well-known root keys.
  command: ""
  # Keep all data in memory, within the memory limit, and use no volume. A restart loses it.
  inMemory: false
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}

# Service of the S3 API. The console has its own, NAME-console, which is always of the type ClusterIP.
service:
  type: ClusterIP
  port: 9000
  annotations: {}
  # For the types NodePort and LoadBalancer. 0 selects a free port. The policy Local keeps the addresses of
  # clients.
  nodePort: 0
  externalTrafficPolicy: ""
  # For the type LoadBalancer.
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

# Lets teams ask for buckets and keys with the resources Bucket and BucketAccess: see
# docs/operate/kubernetes-buckets.md. Its pod inherits from `common` as `jobs` do, and accepts the same keys.
controller:
  enabled: false
  # Namespaces that it serves, and in which it may write Secrets. "*" is all. Named ones must exist.
  namespaces: ["*"]
  # Limits of each namespace: its buckets, its BucketAccess resources, the size of all its objects (or none), and
  # whether its buckets may be public, have locks that nobody can lift, or have names that do not begin with NAMESPACE-.
  # You can add `objects`, `requestsPerSecond` and `bytesPerSecond` (such as 50MiB), or none for each. Without them,
  # the limits of `cairn admin user quota` apply.
  limits: {buckets: 20, accesses: 50, quota: 100GiB, public: false, compliance: false, anyName: false}
  # Limits that differ, such as {web: {quota: 1TiB, public: true}}.
  namespaceLimits: {}
  # Buckets of the root user that a namespace may use, such as [{bucket: datasets, namespace: ml, access: read}].
  shares: []
  # URL of S3 in the Secrets. By default that of the Service, which the served namespaces may then reach whatever
  # networkPolicy.s3From lists.
  endpoint: ""
  # Your own Secret whose ca.crt is copied into the Secrets. For the Service's URL, by default the Secret of s3.tls.
  caSecret: ""
  # Whether a BucketAccess may name a service account in place of a key. This turns podIdentity on, unless `issuer`
  # names a provider of `oidc` or of the external store.
  serviceAccounts: true
  issuer: ""
  # Whether it calls the gateways by HTTPS. The Secret of s3.tls then needs ca.crt, and the name
  # NAME-console.NAMESPACE.svc.CLUSTER_DOMAIN. auto does so if the chart requests a certificate with that name.
  https: auto
  # Console of a Cairn elsewhere, as https://HOST:PORT or HOST:PORT. The release then has only the controller, and
  # needs `endpoint` and rootKeys.existingSecret.
  externalConsole: ""
  # Name in spec.controller of the resources, and in the store's users. By default NAME-NAMESPACE. It cannot be changed
  # later. With namedOnly, the controller leaves resources that name no controller to others.
  name: ""
  namedOnly: false
  # Id of the Kubernetes cluster in the store. A rebuilt cluster needs that of the old one to find its buckets.
  clusterId: ""
  # Whether the release installs and upgrades the CustomResourceDefinitions: true, false, or auto for "unless they
  # belong to another release". They are never removed.
  definitions: auto
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}

# Only to enlarge volumes with Argo CD or `helm template`, which cannot see what is installed: the size with which a
# StatefulSet was created, by its name. Kubernetes cannot change that size. The Job NAME-setup names the entry to add.
templateSizes: {}
#  cairn-storage-main: 40Gi

# Prefix of the names of all objects, at most 27 characters. By default RELEASE-cairn, or RELEASE if that
# contains "cairn". It cannot be changed later.
fullnameOverride: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# Listen on IPv6 as well. Required if the first address of pods is an IPv6 address.
ipv6: false

# Keys of the root user. By default they are generated once, in the Secret NAME-root.
rootKeys:
  # Your own Secret, and the names of its two entries. Restart the pods after you change it.
  existingSecret: ""
  accessKeyEntry: access-key
  secretKeyEntry: secret-key
  # The keys themselves. Well-known ones such as minioadmin are refused, except with dev.enabled.
  accessKey: ""
  secretKey: ""
  # Your own Secret, with the entries access-key and secret-key, for the keys that storage pods have in place of the
  # root keys. By default the chart derives them: see "Keys of storage nodes" in docs/reference/other-setups.md.
  existingStorageSecret: ""

# Key that protects the objects and the secrets of users. By default it is generated once, in the Secret
# NAME-master-key. Keep a copy outside Kubernetes: no backup can be restored without it.
masterKey:
  # Your own Secret, and the name of its entry: one key per line (`openssl rand -hex 32`), newest first.
  existingSecret: ""
  entry: master.key

# Backup of all objects, buckets and users: see "Back up" and "Restore" in docs/operate/kubernetes.md.
backup: {}
#  # A bucket on another server. The keys for a private CA, temporary credentials and a proxy are those of a tier.
#  destination: s3://backups/cairn
#  endpoint: https://s3.elsewhere.example.com
#  region: us-east-1
#  accessKey: cairn-backup
#  # Your own Secret, and its entry with the secret key.
#  existingSecret: backup-key
#  secretKeyEntry: secret-key
#  # In place of all of the above: your own PersistentVolumeClaim, with ReadWriteMany for a cluster. Its volume needs
#  # the reclaim policy Retain, or it is deleted with the namespace.
#  existingClaim: backups
#  # Time between two backups, time for which each is kept, and time within which all files are read back.
#  fullInterval: 1d
#  retention: 30d
#  verifyPeriod: 30d
#  # Numbers of days, weeks and months for which the first backup of each stays.
#  keep: daily:14,weekly:8,monthly:12
#  # Backup from which a new installation starts instead of empty: latest, or a number or time of `cairn recover --list`.
#  # It needs the old master key in masterKey.existingSecret. A store that exists ignores it, so it may stay.
#  restorePoint: latest

# Messages about problems, which the metadata pods send: see docs/operate/alerts.md. The keys are its settings in camel
# case. Each setting that names a file is an entry of your own Secret instead.
alerts: {}
#  smtpUrl: smtp://mail.example.com
#  smtpUser: cairn@example.com
#  mailTo: [you@example.com]
#  existingSecret: cairn-alerts
#  smtpPasswordEntry: smtp-password
#  # The NetworkPolicy opens port 443 for a URL in the Secret.
#  heartbeatUrlEntry: heartbeat-url
#  webhooks:
#    chat: {urlEntry: slack-url}
#    alertmanager: {url: "http://alertmanager.monitoring.svc:9093/api/v2/alerts"}

encryption:
  # Whether new objects are encrypted if neither their request nor their bucket calls for it.
  enabled: true
  # Key for SSE-KMS requests that name none.
  defaultKmsKey: ""

# Transit engine of HashiCorp Vault or OpenBao, for the keys of SSE-KMS.
vault:
  # Such as https://vault.vault.svc:8200. Without it, SSE-KMS uses the keys of `cairn admin key`.
  address: ""
  mount: transit
  namespace: ""
  # Your own Secret, and its entries with the token and, for a private CA, with the CA's certificate.
  existingSecret: ""
  tokenEntry: token
  caEntry: ""

# Cold tiers by name, for `cairn admin storage-class set CLASS --tier NAME`. Keep a tier while it holds objects.
tiers: {}
#  cold:
#    url: s3://archive/cairn
#    endpoint: https://s3.elsewhere.example.com
#    region: us-east-1
#    accessKey: cairn-tier
#    # Your own Secret, and its entries with the secret key and, for a private CA, with the CA's certificate.
#    existingSecret: cold-tier
#    secretKeyEntry: secret-key
#    caEntry: ""
#    # In place of accessKey: an entry with a credentials file of the AWS CLI, or a token from extraVolumes.
#    credentialsEntry: credentials
#    webIdentityTokenFile: /var/run/secrets/tier/token
#    roleArn: arn:aws:iam::123456789012:role/cairn-tier
#    stsAddress: https://sts.elsewhere.example.com
#    # HTTP proxy, and an entry with user:password.
#    proxy: http://proxy.example.com:3128
#    proxyLoginEntry: proxy-login

events:
  # Receivers of notifications by name, with the settings of docs/use/events.md in camel case. Each setting that
  # names a file is an entry of your own Secret instead: tokenEntry, passwordEntry, secretKeyEntry, caEntry,
  # certEntry and keyEntry.
  targets: {}
#    uploads:
#      type: webhook
#      url: http://indexer.apps.svc:8080/events
#      existingSecret: indexer-token
#      tokenEntry: token

replication:
  # S3 servers to which buckets may be replicated, by name. The keys are those of a tier, without `url`.
  remotes: {}
#    site-b:
#      endpoint: https://s3.b.example.com
#      accessKey: replicator
#      existingSecret: site-b
#      # Users and accounts besides the root user whose buckets may use the remote.
#      owners: []
#      sseS3: as-source

# Audit log of all requests and admin calls.
audit:
  # Whether pods write it to their standard output, between the lines of their log.
  stdout: false
  # Name in events.targets to which gateways and metadata pods send it.
  target: ""

# Lets pods exchange the tokens of their service accounts for temporary keys: see "Pods without keys" in
# docs/reference/helm.md. The gateways then get a token of their own, to fetch the issuer's keys from the API server.
podIdentity:
  enabled: false
  # `kubectl get --raw /.well-known/openid-configuration` shows it. By default
  # https://kubernetes.default.svc.CLUSTER_DOMAIN. List a public issuer, as of EKS, GKE or AKS, under `oidc` instead.
  issuer: ""
  audiences: [sts.amazonaws.com]
  # Binds the gateways to the ClusterRole system:service-account-issuer-discovery. Kubernetes gives it to all
  # service accounts, so this is needed only if your cluster has taken that away.
  bindDiscoveryRole: false

# OIDC providers by name, which the roles of all accounts can trust.
oidc: {}
#  corp:
#    issuer: https://login.example.com/realms/corp
#    audiences: [cairn]
#    # Server to contact in place of that of the issuer, such as a Service.
#    address: ""
#    # Your own Secret, and its entries with the certificate of a private CA, a bearer token for the provider,
#    # or a fixed key set.
#    existingSecret: ""
#    caEntry: ""
#    tokenEntry: ""
#    jwksEntry: ""
#    # Sign-in to the web console: its client, the entry with that client's secret, and the ARNs of its roles.
#    clientId: ""
#    clientSecretEntry: ""
#    roles: []
#    scopes: []

# Directory for logins with a password. Its further settings, such as filters, go under common.settings.ldap.
ldap:
  # Such as ldaps://ldap.example.com.
  url: ""
  userBase: ""
  # Account that searches the directory; "" searches anonymously.
  bindDn: ""
  # Your own Secret, and its entries with the password of bindDn and, for a private CA, with the CA's certificate.
  # Restart the gateways after a change of the password.
  existingSecret: ""
  passwordEntry: password
  caEntry: ""

zones:
  # Label of Kubernetes nodes that names their zone. Pods and the shards of objects are spread by it.
  nodeLabel: topology.kubernetes.io/zone
  # Whether storage pods of groups without a `zone` read this label. They need a ClusterRole that may get
  # nodes. Set it to false if you may not create one.
  readNodeLabel: true

# Gateways, which serve the S3 API: one Deployment. Also accepts all keys of `common`.
gateway:
  replicas: 2
  # A HorizontalPodAutoscaler in place of `replicas`.
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    # In percent of the CPU request. Raise the request to what a busy gateway should use.
    targetCPUUtilization: 80
  # Time for which a stopping gateway still accepts connections, so that load balancers can take it out.
  drainDelaySeconds: 5
  # Limit of the temporary volume for slow uploads, which take up to 8 MiB each.
  spoolSize: 2Gi
  # The budget for object data in flight is a quarter of the memory limit, up to 512 MiB. Above
  # 4 GiB it is an eighth, up to 512 MiB for each core.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}

# Options of all server pods. Each can be repeated under meta, storage, an entry of storage.groups, gateway or
# dev: maps are then merged, and lists are replaced.
common:
  # Settings of docs/reference/settings.md, as section: {key: value}. Those that the chart determines are refused.
  settings:
    log: {format: json}
    # For example, the time after which the data of a missing pod is rebuilt, and the period of the scrub:
    # cluster: {away_grace: 20m}
    # storage: {scrub_period: 14d}
  # Time for which a stopping metadata or storage pod waits while another one of its role is down. The grace
  # period is longer by 75 s.
  stopTimeoutSeconds: 300
  # Spread over zones and machines: ScheduleAnyway or DoNotSchedule. The latter guarantees an even spread, but
  # all nodes must have the label, and a pod that its volume ties to a shared machine or zone stays Pending
  # after a restart if an empty one has been added since.
  spread: {zone: ScheduleAnyway, host: ScheduleAnyway}
  # Replaces `spread`.
  topologySpreadConstraints: []
  resources: {}
  nodeSelector: {}
  tolerations: []
  # Without a podAntiAffinity here, pods prefer machines that have no other pod of their role.
  affinity: {}
  priorityClassName: ""
  runtimeClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  initContainers: []
  sidecars: []

# Pods of the setup hook, of the renewal of certificates and of `helm test`. They inherit nodeSelector, tolerations,
# affinity, priorityClassName, runtimeClassName, podLabels and podAnnotations from `common`; repeat these here
# to change them.
jobs:
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}

# Security contexts of all pods and containers. The defaults meet the Pod Security Standard "restricted".
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise each start would visit all files of the volumes.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# Leaves out runAsUser, runAsGroup and fsGroup, which OpenShift assigns: true, false, or auto to detect it.
openshift: auto

# Budgets that keep the draining of nodes from stopping more pods than reads and writes survive.
podDisruptionBudgets:
  enabled: true

# Mutual TLS between the roles. Pods load renewed certificates without a restart.
tls:
  # Source of the certificates: builtin, certManager or existing.
  mode: builtin
  # Name of the cluster in new certificates. By default NAME.NAMESPACE.
  clusterName: ""
  # Lifetime of the certificates of builtin and certManager.
  days: 90
  # A hook creates a CA in the Secret NAME-ca, and issues certificates. A CronJob renews them.
  builtin:
    # Your own Secret with the ca.crt and ca.key of `cairn admin ca init`.
    existingCASecret: ""
    renewSchedule: "17 3 * * 1"
  certManager:
    # Issuer that allows URI names and fills in ca.crt, such as {name: internal, kind: ClusterIssuer}. By
    # default the chart creates a CA and its Issuer.
    issuerRef: {}
    # Give each pod its own key through cert-manager's CSI driver, which must be installed.
    csiDriver: false
  # Your own Secrets with ca.crt, tls.crt and tls.key, from `cairn admin ca issue --role ROLE --node 'NAME-*'`.
  existing:
    meta: ""
    storage: ""
    gateway: ""

s3:
  # Fixed after the installation.
  region: us-east-1
  # Domains for virtual-hosted requests (bucket.DOMAIN). A host *.DOMAIN of the Ingress or the HTTPRoute adds
  # its domain by itself.
  domains: []
  # Addresses and networks of proxies whose X-Forwarded-For and X-Forwarded-Proto count.
  trustedProxies: []
  # Whether these proxies begin each connection with a PROXY header. They must then not include other clients.
  proxyProtocol: false
  # HTTPS in the pods, with your own Secret of the type kubernetes.io/tls, or with a certificate from this
  # issuer of cert-manager. dnsNames defaults to the names of the Service.
  tls:
    existingSecret: ""
    issuerRef: {}
    dnsNames: []

# Accounts, users and buckets that must exist, as in docs/reference/provisioning.md. The gateways apply changes without a
# restart. Nothing is deleted unless its entry has `absent: true`. An entry that would delete objects or lower a
# protection waits for `cairn admin provision FILE --yes`.
provisioning:
  accounts: []
  #  - {id: "111122223333", name: acme, access_key: acme-root, secret_key: choose-a-long-secret}
  users: []
  #  - {id: app, access_key: app-key, secret_key: choose-a-long-secret}
  keys: []
  #  - {user: app, access_key: app-job, secret_key: choose-a-long-secret, name: job, expires: "2030-01-31"}
  buckets: []
  #  - {name: photos, owner: app, versioning: true, quota: 10GiB, expiry: [{noncurrent_days: 30}]}
  # Your own Secret with a whole provisioning file, which keeps secret keys out of the values.
  existingSecret: ""
  entry: provisioning.yaml

# Buckets as static websites, on the ports 80 and 443 of the Service NAME-website. See docs/use/websites.md.
website:
  enabled: false
  # Domains whose subdomains name buckets. A host *.DOMAIN of the Ingress or the HTTPRoute adds its domain by itself.
  domains: []
  # Protocol in the console's links: http or https. By default https with tlsSecrets or ingress.website.tlsSecret.
  publicProtocol: ""
  # HTTPS in the pods, with your own Secrets of the type kubernetes.io/tls. A missing one does not stop the pods.
  tlsSecrets: []
  redirectToHttps: false
  # As under `service`.
  service:
    type: ClusterIP
    annotations: {}
    externalTrafficPolicy: ""
    loadBalancerClass: ""
    loadBalancerSourceRanges: []

ingress:
  s3:
    enabled: false
    className: ""
    # Such as [s3.example.com, "*.s3.example.com"].
    hosts: []
    # Secret with the certificate of these hosts. With cert-manager's annotation, cert-manager creates it.
    tlsSecret: ""
    # Without these, ingress-nginx refuses bodies above 1 MiB, buffers whole objects, gives up after a minute, and
    # repeats writes. Other controllers ignore them.
    annotations:
      nginx.ingress.kubernetes.io/proxy-body-size: "0"
      nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
      nginx.ingress.kubernetes.io/proxy-buffering: "off"
      nginx.ingress.kubernetes.io/proxy-read-timeout: "300"
      nginx.ingress.kubernetes.io/proxy-send-timeout: "300"
      nginx.ingress.kubernetes.io/proxy-next-upstream: "off"
  console:
    enabled: false
    className: ""
    hosts: []
    tlsSecret: ""
    # Room for a form with a thousand selected keys, and for the cookies of single sign-on.
    annotations:
      nginx.ingress.kubernetes.io/proxy-body-size: 2m
      nginx.ingress.kubernetes.io/proxy-buffer-size: 8k
  website:
    enabled: false
    className: ""
    # Such as ["*.sites.example.com", www.example.org].
    hosts: []
    tlsSecret: ""
    annotations: {}

# Routes of the Gateway API.
httpRoute:
  s3:
    enabled: false
    # Such as [{name: public, namespace: gateways, sectionName: https}].
    parentRefs: []
    hosts: []
    annotations: {}
    # Limit for a whole request. 0s means none; "" leaves it to the implementation, which may allow only 15 s.
    timeout: 0s
  console:
    enabled: false
    parentRefs: []
    hosts: []
    annotations: {}
  website:
    enabled: false
    parentRefs: []
    hosts: []
    annotations: {}
    timeout: 0s

console:
  # Whether the gateways serve the web pages.
  pages: true
  # Whether policies can open the pages about the cluster: see "Let others operate" in docs/use/console.md.
  operatorPolicies: false
  # URL of the pages, such as https://cairn.example.com/console/. The console's Ingress and HTTPRoute expose its
  # path. While it is "", use `kubectl port-forward`.
  publicUrl: ""
  # URL at which browsers reach the S3 API, such as https://s3.example.com. Required with publicUrl.
  s3Url: ""
  # Further path prefixes that the console's Ingress and HTTPRoute expose. The admin API requires the root keys,
  # and /metrics its token.
  exposedPaths: [/admin/v1, /-/writable]

# Metadata and storage nodes accept calls only from the pods of this release. Server pods may connect only to each
# other, to DNS, to the ports of the URLs in these values, and to the Kubernetes API if they need it.
networkPolicy:
  enabled: true
  # Peers that may use the S3 API, including your ingress controller. If the list is empty, all may. With an
  # Ingress or an HTTPRoute for the console, these peers may also use the console of the gateways.
  s3From: []
  # Peers that may visit websites. If the list is empty, s3From applies.
  websiteFrom: []
  # Peers that may use the console of every pod: by default this namespace, and Prometheus in the namespace
  # monitoring. Name the namespace, because any team can choose a label.
  consoleFrom:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
      podSelector:
        matchLabels: {app.kubernetes.io/name: prometheus}
  # Ports of the Kubernetes API behind its Service: `kubectl get endpointslice kubernetes -n default`.
  apiServerPorts: [443, 6443, 8443, 16443]
  # Further egress rules of server pods, for example for sidecars.
  extraEgress: []

monitoring:
  # Your own Secret, whose entry `token` is the bearer token that /metrics requires. If it is "", the chart generates
  # the Secret NAME-metrics. The pods read the token at their start.
  existingSecret: ""
  # For the Prometheus Operator. `labels` must match the selectors of your Prometheus, such as
  # {release: kube-prometheus-stack}, and networkPolicy.consoleFrom must admit its pods.
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
  # Alerts for the series that the ServiceMonitor collects.
  prometheusRule:
    enabled: false
    labels: {}
  # ConfigMap with a dashboard, for the sidecar of Grafana's chart.
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}
    annotations: {}

test:
  # URLs that `helm test` checks besides the Service, such as that of the Ingress.
  extraEndpoints: []

# Further objects of the release. They may contain templates.
extraManifests: []
