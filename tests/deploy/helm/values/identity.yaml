# All kinds of identity providers, and an account.
podIdentity: {enabled: true, bindDiscoveryRole: true}
oidc:
  public: {issuer: "https://public.invalid", audiences: [cairn, other]}
  in-house:
    issuer: https://login.invalid:9443/realms/corp
    audiences: [cairn]
    existingSecret: own-provider
    caEntry: tls.crt
    clientId: cairn
    clientSecretEntry: password
    roles: ["arn:aws:iam::000000000000:role/staff"]
ldap:
  url: ldaps://directory.invalid
  userBase: ou=people,dc=example,dc=com
  bindDn: cn=cairn,dc=example,dc=com
  existingSecret: own-directory
  caEntry: tls.crt
common:
  settings:
    iam: {max_users: 10000}
    ldap: {group_base: "ou=groups,dc=example,dc=com"}
    outbound: {allowed_networks: 192.0.2.0/24}
provisioning:
  accounts: [{id: "111122223333", name: acme, access_key: acme-root, secret_key: a-long-secret}]
  users: [{id: app, access_key: app-key, secret_key: a-long-secret}]
  keys: [{user: app, access_key: app-job, secret_key: a-long-secret, name: job, expires: "2099-01-31"}]
