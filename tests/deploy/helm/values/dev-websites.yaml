# Websites by all three ways: a Service with HTTPS in the pod, an Ingress and an HTTPRoute.
dev: {enabled: true}
website:
  enabled: true
  tlsSecrets: [own-website, not-issued-yet]
  service: {type: LoadBalancer, externalTrafficPolicy: Local}
ingress:
  website: {enabled: true, hosts: ["*.sites.example.com"], tlsSecret: sites}
httpRoute:
  website: {enabled: true, hosts: [www.example.org], parentRefs: [{name: public}]}
provisioning:
  buckets:
    - {name: old, website: {redirect: www.example.org}}
