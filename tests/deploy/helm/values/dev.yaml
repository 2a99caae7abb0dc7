# One pod with a volume, well-known keys, and every kind of provisioning entry.
dev:
  enabled: true
  settings:
    dev: {auto_create_buckets: true}
rootKeys: {accessKey: minioadmin, secretKey: minioadmin}
s3: {region: eu-west-1}
provisioning:
  users:
    - {id: app, access_key: app-key, secret_key: "a <long> & secret key"}
  buckets:
    - logs
    - name: photos
      owner: app
      versioning: true
      policy: download
      quota: {bytes: 10GiB, objects: 10000000}
      tags: {team: web}
      cors:
        - {allowed_origins: ["*"], allowed_methods: [GET]}
