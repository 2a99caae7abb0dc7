# A key per pod from the user's issuer, on OpenShift with IPv6.
tls:
  mode: certManager
  clusterName: store.example.com
  certManager:
    issuerRef: {name: internal, kind: ClusterIssuer}
    csiDriver: true
openshift: true
ipv6: true
clusterDomain: example.internal
