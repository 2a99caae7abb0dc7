# A cluster that is restored from a bucket, and backs up to it.
masterKey: {existingSecret: own-master-key}
backup:
  destination: s3://backups/cairn
  endpoint: https://s3.invalid:9443
  accessKey: cairn-backup
  existingSecret: own-backup
  caEntry: tls.crt
  fullInterval: 6h
  retention: 30d
  verifyPeriod: 0
  restorePoint: 1798875625000
