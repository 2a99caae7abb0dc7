# Targets of events, a remote for replication, and the audit log.
events:
  targets:
    new-files:
      type: webhook
      url: https://hook.invalid:8443/files
      batchSize: 100
      accounts: [default, "111122223333"]
      existingSecret: own-hook
      tokenEntry: token
      caEntry: tls.crt
    auditors:
      type: kafka
      url: ["kafka+tls://a.invalid", "kafka+tls://b.invalid:9094"]
      topic: audit
      username: cairn
      existingSecret: own-broker
      passwordEntry: password
replication:
  remotes:
    site-b: {endpoint: "https://b.invalid", accessKey: replicator, existingSecret: own-site, owners: ["*"]}
audit: {target: auditors}
