# One pod without a volume, with HTTPS and the user's own master key.
dev: {enabled: true, inMemory: true}
masterKey: {existingSecret: own-master-key}
s3:
  tls: {existingSecret: own-s3}
networkPolicy: {enabled: false}
