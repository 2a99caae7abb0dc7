apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: buckets.cairn.internal
  # Deleting a definition deletes the resources of all namespaces, so no tool may do that by itself.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: cairn.internal
  scope: Namespaced
  names: {kind: Bucket, listKind: BucketList, plural: buckets, singular: bucket, categories: [cairn]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Bucket, type: string, jsonPath: .status.bucketName}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        - {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Controller, type: string, priority: 1, jsonPath: .status.controller}
        - {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
      schema:
        openAPIV3Schema:
          description: >-
            An S3 bucket in Cairn that belongs to this namespace. Deleting the resource deletes no data, and creating
            it again finds the bucket. Applications get access through a BucketAccess.
          type: object
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              description: Settings of the bucket. All are optional.
              type: object
              default: {}
              x-kubernetes-validations:
                - rule: has(self.bucketName) == has(oldSelf.bucketName) && (!has(self.bucketName) || self.bucketName == oldSelf.bucketName)
                  message: bucketName cannot change, because a bucket cannot be renamed; create another Bucket
                - rule: has(self.controller) == has(oldSelf.controller) && (!has(self.controller) || self.controller == oldSelf.controller)
                  message: controller cannot change, because a bucket cannot move to another store; create another Bucket
                - rule: has(self.lock) || !has(oldSelf.lock)
                  message: "Object Lock cannot be turned off; to end the default retention, write lock: {}"
                - rule: "!has(self.lock) || !has(self.versioning) || self.versioning"
                  message: lock needs versioning
              properties:
                bucketName:
                  description: >-
                    Name of the bucket in S3, which is unique in the whole store. By default NAMESPACE-NAME. It cannot
                    change.
                  type: string
                  minLength: 3
                  maxLength: 63
                  x-kubernetes-validations:
                    - rule: self.matches('^[a-z0-9][-a-z0-9.]*[a-z0-9]$')
                      message: must have only lower-case letters, digits, hyphens and dots, and begin and end with a letter or digit
                controller:
                  description: >-
                    Name of the controller, if the Kubernetes cluster has several stores. By default the first one that
                    serves the namespace. It cannot change.
                  type: string
                  maxLength: 40
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                versioning:
                  description: >-
                    Whether overwritten and deleted objects are kept as old versions. false suspends versioning. If it
                    is left out, the bucket stays as it is.
                  type: boolean
                lock:
                  description: >-
                    Object Lock, which also enables versioning and cannot be turned off. With a mode and a time, each
                    new version is protected from deletion for that time. {} enables it without a default retention.
                  type: object
                  x-kubernetes-validations:
                    - rule: "has(self.mode) ? has(self.days) != has(self.years) : !has(self.days) && !has(self.years)"
                      message: a default retention needs mode, and either days or years
                  properties:
                    mode:
                      description: With governance, the store's administrator can lift the protection. With compliance, nobody can, so the administrator must allow it.
                      type: string
                      enum: [governance, compliance]
                    days: {description: Retention in days., type: integer, minimum: 1, maximum: 36500}
                    years: {description: Retention in years., type: integer, minimum: 1, maximum: 100}
                quota:
                  description: Limits of this bucket. The quota of the namespace applies as well.
                  type: object
                  properties:
                    size:
                      description: Size of all objects and old versions, such as 10Gi or 500M.
                      x-kubernetes-int-or-string: true
                      anyOf: [{type: integer}, {type: string}]
                      minimum: 0
                      maxLength: 32
                      x-kubernetes-validations:
                        - rule: type(self) == int || self.matches('^[0-9]+([.][0-9]+)?(([KMGT]i|[kMGT])B?)?$')
                          message: must be a size such as 10Gi or 500M, without a space
                    objects: {description: Number of objects and old versions., type: integer, format: int64, minimum: 0}
                expiry:
                  description: Rules that delete objects, old versions and unfinished uploads after some days.
                  type: array
                  maxItems: 100
                  items:
                    type: object
                    x-kubernetes-validations:
                      - rule: has(self.days) || has(self.noncurrentDays) || has(self.uploadDays)
                        message: a rule needs days, noncurrentDays or uploadDays
                      - rule: "!has(self.keepVersions) || has(self.noncurrentDays)"
                        message: keepVersions needs noncurrentDays
                    properties:
                      prefix:
                        description: Start of the keys to which the rule applies, such as tmp/. By default all keys.
                        type: string
                        maxLength: 1024
                      days:
                        description: Age at which an object is deleted. With versioning, it becomes an old version.
                        type: integer
                        format: int32
                        minimum: 1
                      noncurrentDays:
                        description: Days for which an old version is kept after it was replaced or deleted.
                        type: integer
                        format: int32
                        minimum: 1
                      keepVersions:
                        description: Number of an object's newest old versions that noncurrentDays does not delete.
                        type: integer
                        minimum: 1
                        maximum: 100
                      uploadDays:
                        description: Age at which an unfinished multipart upload is aborted.
                        type: integer
                        format: int32
                        minimum: 1
                cors:
                  description: Rules that let web pages of other origins send requests to the bucket.
                  type: array
                  maxItems: 100
                  items:
                    type: object
                    required: [allowedOrigins, allowedMethods]
                    properties:
                      allowedOrigins:
                        description: Origins such as https://app.example.com, each with at most one *.
                        type: array
                        minItems: 1
                        maxItems: 100
                        items: {type: string, minLength: 1, maxLength: 1024}
                      allowedMethods:
                        description: Methods that the pages may use.
                        type: array
                        minItems: 1
                        maxItems: 5
                        items: {type: string, enum: [GET, HEAD, PUT, POST, DELETE]}
                      allowedHeaders:
                        description: Headers that the pages may send, or *.
                        type: array
                        maxItems: 100
                        items: {type: string, minLength: 1, maxLength: 256}
                      exposeHeaders:
                        description: Headers of responses that the pages may read, such as ETag.
                        type: array
                        maxItems: 100
                        items: {type: string, minLength: 1, maxLength: 256}
                      maxAgeSeconds:
                        description: Time for which a browser may cache the permission.
                        type: integer
                        format: int32
                        minimum: 0
                publicRead:
                  description: >-
                    Whether everybody may list and read the objects without a key. The store's administrator must allow
                    that for the namespace. It ends when the resource is deleted.
                  type: boolean
                shareWith:
                  description: >-
                    Other namespaces whose BucketAccess may name this Bucket. Removing an entry ends that namespace's
                    access.
                  type: array
                  maxItems: 100
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [namespace]
                  items:
                    type: object
                    required: [namespace]
                    properties:
                      namespace:
                        description: Name of the namespace.
                        type: string
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      access:
                        description: Highest access that the namespace can get. write includes reading and deleting.
                        type: string
                        enum: [read, write]
                        default: read
            status:
              description: State of the bucket. It stays empty if no controller serves the namespace.
              type: object
              properties:
                bucketName: {description: Name of the bucket in S3., type: string}
                controller: {description: Name of the controller that serves the resource., type: string}
                observedGeneration: {description: Generation of the resource that the status describes., type: integer, format: int64}
                conditions:
                  description: The condition Ready, which is True if the bucket exists with all its settings.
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
