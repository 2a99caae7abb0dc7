# cert-manager with the chart's CA, HTTPS in the pods, and routes of the Gateway API.
tls: {mode: certManager}
s3:
  tls:
    issuerRef: {name: public, kind: ClusterIssuer}
httpRoute:
  s3:
    enabled: true
    parentRefs: [{name: public, namespace: gateways, sectionName: https}]
    hosts: [s3.example.com, "*.s3.example.com"]
  console:
    enabled: true
    parentRefs: [{name: internal}]
    hosts: [console.example.com]
