apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bucketaccesses.cairn.internal
  # Deleting this definition revokes the keys of all namespaces, so no tool may do that by itself.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cairn.internal
  scope: Namespaced
  names: {kind: BucketAccess, listKind: BucketAccessList, plural: bucketaccesses, singular: bucketaccess, categories: [cairn]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Buckets, type: string, jsonPath: .status.buckets}
        - {name: Secret, type: string, jsonPath: .status.secretName}
        - {name: Old-Keys, type: integer, jsonPath: .status.oldKeys}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        - {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Controller, type: string, priority: 1, jsonPath: .status.controller}
        - {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
      schema:
        openAPIV3Schema:
          description: >-
            Access of an application to buckets in Cairn. The controller writes a Secret for envFrom, with the endpoint
            and either a key or the role of a service account. Deleting the resource revokes the access.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              description: Buckets, credentials and the form of the Secret.
              type: object
              required: [buckets]
              x-kubernetes-validations:
                - rule: has(self.controller) == has(oldSelf.controller) && (!has(self.controller) || self.controller == oldSelf.controller)
                  message: controller cannot change; create another BucketAccess
                - rule: self.revokeKeysBefore <= self.keyGeneration
                  message: revokeKeysBefore cannot exceed keyGeneration, because that would revoke the key in the Secret
              properties:
                buckets:
                  description: Buckets that the application may use. The first one's name goes into the Secret.
                  type: array
                  minItems: 1
                  maxItems: 32
                  items:
                    type: object
                    x-kubernetes-validations:
                      - rule: has(self.name) != has(self.bucketName)
                        message: give either name for a Bucket resource, or bucketName for a bucket of the administrator
                      - rule: has(self.name) || !has(self.__namespace__)
                        message: namespace needs name
                    properties:
                      name:
                        description: Name of a Bucket resource.
                        type: string
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      namespace:
                        description: >-
                          Namespace of that Bucket, if it is another one. The Bucket must list this namespace in
                          shareWith.
                        type: string
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      bucketName:
                        description: In place of name, the name in S3 of a bucket that the administrator shares with this namespace.
                        type: string
                        minLength: 3
                        maxLength: 63
                        x-kubernetes-validations:
                          - rule: self.matches('^[a-z0-9][-a-z0-9.]*[a-z0-9]$')
                            message: must have only lower-case letters, digits, hyphens and dots, and begin and end with a letter or digit
                      folder:
                        description: Folder to which the access is limited, such as reports/2030. By default the whole bucket.
                        type: string
                        maxLength: 1024
                      access:
                        description: read allows listing and reading objects. write also allows writing and deleting them.
                        type: string
                        enum: [read, write]
                        default: read
                      variable:
                        description: Further entry of the Secret that gets this bucket's name in S3, such as LOGS_BUCKET.
                        type: string
                        maxLength: 253
                        pattern: ^[-._a-zA-Z0-9]+$
                serviceAccount:
                  description: >-
                    Service account in this namespace whose pods get the access without any key. They mount its token
                    with the audience sts.amazonaws.com at /var/run/secrets/cairn/token.
                  type: string
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                keyGeneration:
                  description: >-
                    Number of the key in the Secret. Raise it to get a new key. Earlier keys stay valid until
                    revokeKeysBefore is raised.
                  type: integer
                  default: 1
                  minimum: 1
                  maximum: 999999
                  x-kubernetes-validations:
                    - {rule: self >= oldSelf, message: keyGeneration cannot be lowered}
                revokeKeysBefore:
                  description: >-
                    Number of the oldest key that stays valid. Raise it to keyGeneration when all pods have been
                    restarted with the new key.
                  type: integer
                  default: 1
                  minimum: 1
                  maximum: 999999
                  x-kubernetes-validations:
                    - {rule: self >= oldSelf, message: "revokeKeysBefore cannot be lowered, because a revoked key is gone"}
                controller:
                  description: >-
                    Name of the controller, if the Kubernetes cluster has several stores. By default the first one that
                    serves the namespace. It cannot change.
                  type: string
                  maxLength: 40
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                secret:
                  description: Form of the Secret that the controller writes.
                  type: object
                  properties:
                    name:
                      description: Name of the Secret, which must not exist yet. By default the name of this resource.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    names:
                      description: Other names for the entries of the Secret. "" leaves an entry out.
                      type: object
                      properties:
                        accessKey: {description: In place of AWS_ACCESS_KEY_ID., type: string, maxLength: 253, pattern: &entry "^[-._a-zA-Z0-9]*$"}
                        secretKey: {description: In place of AWS_SECRET_ACCESS_KEY., type: string, maxLength: 253, pattern: *entry}
                        endpoint: {description: In place of AWS_ENDPOINT_URL., type: string, maxLength: 253, pattern: *entry}
                        region: {description: In place of AWS_REGION and AWS_DEFAULT_REGION., type: string, maxLength: 253, pattern: *entry}
                        bucket: {description: In place of BUCKET_NAME., type: string, maxLength: 253, pattern: *entry}
                        pathStyle: {description: In place of AWS_S3_FORCE_PATH_STYLE., type: string, maxLength: 253, pattern: *entry}
                        ca: {description: In place of ca.crt., type: string, maxLength: 253, pattern: *entry}
                        roleArn: {description: In place of AWS_ROLE_ARN., type: string, maxLength: 253, pattern: *entry}
                        tokenFile: {description: In place of AWS_WEB_IDENTITY_TOKEN_FILE., type: string, maxLength: 253, pattern: *entry}
                    extra:
                      description: Further entries with constant values. They replace entries of the same name.
                      type: object
                      maxProperties: 32
                      additionalProperties: {type: string, maxLength: 4096}
                    labels:
                      description: Labels of the Secret.
                      type: object
                      maxProperties: 32
                      additionalProperties: {type: string, maxLength: 63}
                    annotations:
                      description: Annotations of the Secret.
                      type: object
                      maxProperties: 32
                      additionalProperties: {type: string, maxLength: 4096}
            status:
              description: State of the access. It stays empty if no controller serves the namespace.
              type: object
              properties:
                buckets: {description: "Names in S3 of the granted buckets, separated by commas.", type: string}
                knownBuckets:
                  description: Names in S3 by NAMESPACE/NAME of their resources. The Secret keeps the name of a bucket that it has lost.
                  type: object
                  additionalProperties: {type: string}
                secretName: {description: Name of the Secret., type: string}
                secretVersion: {description: Resource version of the Secret as the controller wrote it., type: string}
                secretDigest: {description: Digest by which the controller detects that the Secret needs a change., type: string}
                accessKey: {description: Access key in the Secret., type: string}
                oldKeys: {description: Number of earlier keys that are still valid., type: integer}
                roleArn: {description: Role of the service account., type: string}
                controller: {description: Name of the controller that serves the resource., type: string}
                observedGeneration: {description: Generation of the resource that the status describes., type: integer, format: int64}
                conditions:
                  description: The condition Ready, which is True if all buckets are granted and the Secret is written.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status]
                    properties:
                      type: {description: Name of the condition., type: string}
                      status: {description: Whether the condition holds., type: string, enum: ["True", "False", Unknown]}
                      reason: {description: Cause in one word., type: string}
                      message: {description: Cause and remedy., type: string}
                      observedGeneration: {description: Generation of the resource that was checked., type: integer, format: int64}
                      lastTransitionTime: {description: Time of the last change of the status., type: string, format: date-time}
