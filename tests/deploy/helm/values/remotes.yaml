# Vault, cold tiers, and a class of disks.
encryption: {enabled: false, defaultKmsKey: objects}
vault: {address: "https://vault.invalid:8200", namespace: team, existingSecret: own-vault, caEntry: tls.crt}
tiers:
  far-away:
    url: s3://archive/cairn
    endpoint: https://s3.invalid
    accessKey: cairn-tier
    existingSecret: own-tier
    caEntry: tls.crt
  by-role:
    url: s3://archive/role
    endpoint: https://s3.invalid
    webIdentityTokenFile: /var/run/secrets/tier/token
    roleArn: arn:aws:iam::123456789012:role/tier
    stsAddress: https://sts.invalid
    proxy: http://proxy.invalid:3128
storage:
  groups:
    - {name: main, replicas: 4, size: 10Gi}
    - {name: slow, replicas: 3, size: 1Ti, diskClass: hdd}
