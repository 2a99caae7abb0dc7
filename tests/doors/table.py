"""The table of doors, from which the cases of all three rules are generated."""

from door import Door, Hoard, Need, Span
from entries import console, policies, s3, services

SIGNED = Need.SIGNATURE
CONSOLE = Need.SIGNATURE | Need.PERMANENT_KEY
SERVICE = CONSOLE | Need.IDENTITY_POLICY
JOB = Need.SIGNATURE | Need.IDENTITY_POLICY | Need.END_OF_RIGHT

ON_OBJECTS = [s3.read, s3.listing, s3.write, s3.delete]
PLAIN_CALLS = [s3.list_versions, s3.copy, *ON_OBJECTS]

BRIEF = "holds no slot of its own; the slow forms of a request have their own rows"
PLAIN = "is the plain call; `permission_matrix` tries each operation without each permission"
STARTS_PLAINLY = "begins with a request that has its own row"
OWN_ACTIONS = "has actions of its own, which no S3 call needs"
CARRIER = "is no request; its end is one of the ways in `ways.py`"
STORED_ONCE = "holds no slot; its case is a policy that is too costly"
ROOT_ONLY = "accepts only the root keys, which no policy limits and no command revokes"
NO_RIGHT_GIVEN = "reaches only the operator, and gives no user a right"
NO_INPUT = "acts for the store: no user can start it, or gives it a name, a rule or a document"
NO_RIGHT = "needs no right, and reveals nothing that is stored"
BY_ADDRESS = "has no user yet, and is shared out by address"
ALL_ANONYMOUS = "has only anonymous callers, who count as one user"
BY_BUCKET = "is queued by bucket, not by user"
AS_ON_AWS = "keeps working after its author has lost access, as on AWS and as security.md states"

BUCKET_SETTINGS = """CreateBucket DeleteBucket DeleteBucketChangeFeed DeleteBucketCors DeleteBucketEncryption
    DeleteBucketLifecycle DeleteBucketOwnershipControls DeleteBucketPolicy DeleteBucketReplication DeleteBucketTagging
    DeleteBucketWebsite DeletePublicAccessBlock GetBucketAbac GetBucketAccelerateConfiguration GetBucketAcl
    GetBucketAnalyticsConfiguration GetBucketChangeFeed GetBucketCors GetBucketDefaultStorageClass GetBucketEncryption
    GetBucketIntelligentTieringConfiguration GetBucketInventoryConfiguration GetBucketLifecycleConfiguration
    GetBucketLocation GetBucketLogging GetBucketMetadataConfiguration GetBucketMetricsConfiguration
    GetBucketNotificationConfiguration GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus
    GetBucketReplication GetBucketRequestPayment GetBucketTagging GetBucketVersioning GetBucketWebsite
    GetObjectLockConfiguration GetPublicAccessBlock HeadBucket ListBucketAnalyticsConfigurations
    ListBucketIntelligentTieringConfigurations ListBucketInventoryConfigurations ListBucketMetricsConfigurations
    ListBuckets ListTagsForResource PutBucketAccelerateConfiguration PutBucketAcl PutBucketChangeFeed PutBucketCors
    PutBucketEncryption PutBucketOwnershipControls PutBucketRequestPayment PutBucketTagging PutBucketVersioning
    PutBucketWebsite PutObjectLockConfiguration PutPublicAccessBlock TagResource UntagResource
    DeleteBucketMetricsConfiguration PutBucketMetricsConfiguration"""
OBJECT_SETTINGS = """DeleteObjectTagging GetObjectAcl GetObjectLegalHold GetObjectRetention GetObjectTagging
    PutObjectAcl PutObjectLegalHold PutObjectRetention PutObjectTagging RestoreObject"""

# fmt: off
S3 = [
    Door("download", {"s3": "GetObject", "signature": "Header Four", "listener": "S3"}, s3.read,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("head", {"s3": "HeadObject GetObjectAttributes"}, s3.head,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("listing", {"s3": "ListObjects ListObjectsV2 ListObjectVersions ListMultipartUploads"}, s3.listing,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("metadata in a listing", {}, s3.listed_metadata,
         span=Span.REQUEST, like=[s3.listing, s3.head], hoard=BRIEF),
    Door("metadata in a listing of versions", {}, s3.listed_version_metadata, needs=Need.IDENTITY_POLICY,
         span=Span.REQUEST, like=[s3.list_versions, s3.head_version], hoard=BRIEF),
    Door("tags in a listing", {}, s3.listed_tags, needs=Need.IDENTITY_POLICY,
         span=Span.REQUEST, like=[s3.listing, s3.read_tags], hoard=BRIEF),
    Door("upload", {"s3": "PutObject"}, s3.write,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("copy", {"s3": "CopyObject"}, s3.copy,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("deletion", {"s3": "DeleteObject"}, s3.delete,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("settings of an object", {"s3": OBJECT_SETTINGS}, s3.tag, needs=Need.IDENTITY_POLICY,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("settings of a bucket", {"s3": BUCKET_SETTINGS}, s3.read_setting, needs=Need.IDENTITY_POLICY,
         span=Span.REQUEST, like=PLAIN, hoard=BRIEF),
    Door("deletion of many", {"s3": "DeleteObjects"}, s3.delete_many,
         span=Span.REQUEST, like=[s3.delete], hoard=BRIEF),
    Door("rename", {"s3": "RenameObject"}, s3.rename, needs=SIGNED, is_unversioned=True,
         span=Span.REQUEST, like=[s3.copy, s3.delete], hoard=BRIEF),
    Door("multipart upload",
         {"s3": "CreateMultipartUpload UploadPart ListParts CompleteMultipartUpload AbortMultipartUpload"},
         s3.complete_multipart, needs=SIGNED,
         span=Span.TRANSFER, may_send_anew=True, like=[s3.write], hoard=BRIEF),
    Door("copy of a part", {"s3": "UploadPartCopy"}, s3.copy_part, needs=SIGNED,
         span=Span.REQUEST, like=[s3.copy], hoard=BRIEF,
         differs={"writing tags": "a part has no tags"}),
    Door("link for a download", {"signature": "Query"}, s3.download_link, needs=SIGNED,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("link for an upload", {}, s3.upload_link, needs=SIGNED,
         span=Span.REQUEST, like=[s3.write], hoard=BRIEF),
    Door("cairn admin bucket link", {},
         span="is a link of a session of the root user, whose end is one of the ways in `ways.py`",
         like=ROOT_ONLY, hoard=BRIEF),
    Door("link of version 2", {"signature": "Two"}, s3.version_2_link, needs=SIGNED,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("form", {"s3": "PostObject", "signature": "Form"}, s3.form, needs=SIGNED,
         span=Span.REQUEST, like=[s3.write], hoard=BRIEF),
    Door("website", {"gateway": "serve_website", "listener": "Website"}, s3.website, needs=Need.NO_SIGNATURE,
         span=Span.REQUEST, like=[s3.read], hoard=ALL_ANONYMOUS),
    Door("reduction", {"gateway": "serve_active_storage", "listener": "ActiveStorage"}, s3.reduction,
         span=Span.REQUEST, like=[s3.read], hoard=Hoard(s3.reduction_request, 150, sent_len=-1)),
    Door("reduction with a password", {}, s3.reduction_with_password, needs=SIGNED,
         span=Span.REQUEST, like=[s3.read], hoard="has the slots of a reduction"),
    Door("preflight", {"s3": "OptionsBucket OptionsObject"},
         span=NO_RIGHT, like="must reveal no object, which `check_preflight` tries", hoard=BRIEF),
]

HELD_OPEN = [
    Door("slow download", {}, s3.slow_download,
         span=Span.TRANSFER, like=STARTS_PLAINLY, hoard=Hoard(s3.large_request, 24)),
    Door("slow download from a website", {}, s3.slow_website_download, needs=Need.NO_SIGNATURE,
         span=Span.TRANSFER, like=STARTS_PLAINLY, hoard=ALL_ANONYMOUS),
    Door("slow upload", {}, s3.slow_upload,
         span=Span.TRANSFER, like=STARTS_PLAINLY, hoard=Hoard(s3.upload_request, 150, sent_len=-1024)),
    Door("slow form", {}, s3.slow_form, needs=SIGNED,
         span=Span.TRANSFER, like=STARTS_PLAINLY, hoard="has the slots of an upload"),
    Door("slow document", {}, s3.slow_deletion,
         span=Span.TRANSFER, like=STARTS_PLAINLY, hoard=Hoard(s3.large_document_request, 150, sent_len=1024)),
    Door("long poll of changes", {"s3": "ListBucketChanges", "slots": "change_feed"}, s3.long_poll,
         span=Span.TRANSFER, may_send_anew=True, like=[s3.list_versions], hoard=Hoard(s3.poll_request, 300)),
    Door("stream of events", {"gateway": "route_event_stream", "slots": "event_stream"}, s3.watch,
         span=Span.LASTING, like=[s3.list_versions], hoard=Hoard(s3.watch_request, 260, is_refused=True, served=65)),
]

SERVICES = [
    Door("IAM", {"gateway": "serve_query", "service": "Iam", "slots": "query_api"}, services.iam, needs=SERVICE,
         span=Span.REQUEST, like=OWN_ACTIONS, hoard=Hoard(services.iam_request, 150, sent_len=-1)),
    Door("SNS", {"service": "Sns"}, services.sns, needs=SERVICE,
         span=Span.REQUEST, like=OWN_ACTIONS, hoard="has the slots of IAM"),
    Door("new session", {"service": "Sts", "sts": "GetCallerIdentity"}, services.new_session,
         needs=CONSOLE | Need.END_OF_KEY,
         span=Span.REQUEST, like=NO_RIGHT, hoard="has a rate for each caller"),
    Door("session", {"sts": "GetSessionToken"}, services.session, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("session as in MinIO", {}, services.minio_session, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("federated session", {"sts": "GetFederationToken"}, services.federated_session, needs=SERVICE,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("single sign-on",
         {"sts": "AssumeRoleWithWebIdentity AssumeRoleWithLdapIdentity", "console": "sign-on sign-on-return",
          "slots": "ldap code_flow"},
         span=CARRIER, like="starts a session of a role", hoard=BY_ADDRESS),
    Door("further key", {}, services.further_key, needs=SERVICE | Need.PLAIN_KEY | Need.END_OF_RIGHT,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("MinIO's admin API",
         {"gateway": "serve_minio_admin",
          "minio": """user-info remove-user set-user-status info-canned-policy list-canned-policies
              remove-canned-policy update-group-members group groups set-group-status delete-service-account
              set-bucket-quota get-bucket-quota info service"""},
         services.minio_admin, needs=SERVICE,
         span=Span.REQUEST, like=OWN_ACTIONS, hoard=BRIEF),
    Door("MinIO's encrypted calls",
         {"minio": """add-user list-users idp/builtin/policy/attach idp/builtin/policy/detach
              idp/builtin/policy-entities update-service-account info-service-account info-access-key
              list-service-accounts list-access-keys-bulk""",
          "slots": "admin envelope"},
         services.encrypted_minio_call, needs=SERVICE,
         span="is authorized as the other calls are, and each case would cost a key derivation", like=OWN_ACTIONS,
         hoard=Hoard(services.encrypted_minio_request, 220, is_refused=True)),
    Door("MinIO's trace", {"minio": "trace", "slots": "trace"}, services.trace, needs=SERVICE,
         span="has too few slots for cases that run at once, so `check_traces` tries the ways in turn",
         like="shows names that no S3 call shows, but none of another account, which `check_traces` tries",
         hoard=Hoard(services.trace_request, 10, is_refused=True)),
    Door("admin API and test controls",
         {"gateway": "NonS3Endpoint",
          "console": """edit-user imports import start-import backups request-backup backup-points
              backup-settings"""},
         span=ROOT_ONLY, like="takes and prints the names that users choose, which `check_names` tries",
         hoard=ROOT_ONLY),
    Door("restore of files", {"console": "browse-backup restore-backup restore-backup-step"},
         span="must bring back no right that has ended, which `check_restores` tries",
         like="writes into buckets whose names users can take, which `check_restores` tries", hoard=ROOT_ONLY),
    Door("alerts", {"console": "alert-settings"},
         span=NO_RIGHT_GIVEN, like=NO_RIGHT_GIVEN,
         hoard="has places and turns for the warnings that users cause, which `check_alerts` tries"),
]

PAGES = [
    Door("console: sign-in", {"console": "sign-in"}, console.sign_in, needs=CONSOLE | Need.END_OF_KEY,
         span="counts failures by address, so its cases would lock each other out; the cookie has the same check",
         like=NO_RIGHT, hoard=BY_ADDRESS),
    Door("console: cookie", {"console": "/ go sign-out pin unpin usage"}, console.cookie,
         needs=CONSOLE | Need.END_OF_KEY,
         span=Span.LASTING, like=NO_RIGHT, hoard=BRIEF),
    Door("console: folder", {"console": "objects object-rows find-objects uploads"}, console.folder, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.listing], hoard=BRIEF),
    Door("console: page of an object",
         {"console": "object compare object-tags object-metadata retention legal-hold retrieve"},
         console.object_page, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.head], hoard=BRIEF),
    Door("console: link", {"console": "download share"}, console.download, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("console: preview", {"console": "preview"}, console.preview, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.read], hoard=BRIEF),
    Door("console: Parquet", {"console": "parquet-head", "slots": "parquet"}, console.parquet, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.read], hoard=Hoard(console.parquet_request, 8)),
    Door("console: ZIP", {"console": "download-selection"}, console.archive, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.read], hoard="has the slots of a slow ZIP"),
    Door("console: slow ZIP", {"console": "download-folder", "slots": "archive"}, console.slow_archive, needs=CONSOLE,
         span=Span.TRANSFER, like=STARTS_PLAINLY,
         hoard=Hoard(console.large_archive_request, 10, is_refused=True, served=3)),
    Door("console: upload",
         {"console": """start-upload sign-upload complete-upload compare-upload cancel-upload abort-upload
              create-folder"""},
         console.upload, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.write], hoard=BRIEF),
    Door("console: copy", {"console": "review-copy start-copy continue-copy stop-copy"}, console.copy, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.copy], hoard=BRIEF),
    Door("console: move", {"console": "rename"}, console.move, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.copy, s3.delete], hoard=BRIEF),
    Door("console: deletion", {"console": "review-deletion delete-objects"}, console.delete, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.delete], hoard=BRIEF),
    Door("console: earlier version", {"console": "restore-version undelete"}, console.restore_version, needs=SERVICE,
         span=Span.REQUEST, like=[s3.copy_version], hoard=BRIEF),
    Door("console: rewind", {"console": "rewind rewind-step"}, console.rewind, needs=CONSOLE,
         span=Span.REQUEST, like=[s3.list_versions, s3.head_version, s3.delete], hoard=BRIEF),
    Door("console: settings", {"console": "settings access create-bucket delete-bucket"}, console.settings,
         needs=SERVICE,
         span=Span.REQUEST, like=[s3.read_setting], hoard=BRIEF),
    Door("console: people",
         {"console": """people identity create-group delete-identity revoke-access restore-access add-member
              remove-member attach-policy detach-policy delete-inline-policy my-keys create-key set-key-status
              delete-key policy delete-policy"""},
         console.people, needs=SERVICE,
         span=Span.REQUEST, like=OWN_ACTIONS, hoard="has the slots of IAM"),
    Door("console: cluster",
         {"console": "cluster headline nodes node disk placement-groups activity request change-cluster"},
         console.cluster, needs=SERVICE,
         span=Span.LASTING, like=OWN_ACTIONS, hoard=BRIEF),
]

ONLY_FOLDERS = {"statements": "a grant has only a folder and a level"}
MINIO_DIALECT = {"KMS": "on MinIO, the right to an object includes its key",
                 "escapes": "MinIO's policies cannot name a wildcard literally"}
WHOLE_BUCKET = {"folder": "storing the rule needs a right on the bucket"}

CARRIERS = [
    Door("role", {"sts": "AssumeRole"}, carry=policies.by_role,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE),
    Door("session policy", {}, carry=policies.by_session_policy,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE),
    Door("policy of a key", {}, carry=policies.by_key_policy,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE),
    Door("bucket policy", {"s3": "PutBucketPolicy"}, carry=policies.by_bucket_policy,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE),
    Door("MinIO's policy", {"minio": "add-canned-policy set-user-or-group-policy"}, carry=policies.by_minio_policy,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE, differs=MINIO_DIALECT),
    Door("MinIO's policy for another bucket", {}, carry=policies.beside_minio_policy,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE),
    Door("service account", {"minio": "add-service-account"}, carry=policies.by_service_account,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE, differs=MINIO_DIALECT),
    Door("imported user", {}, carry=policies.by_import,
         span=CARRIER, like=PLAIN_CALLS, hoard=STORED_ONCE, differs=MINIO_DIALECT),
    Door("cairn admin grant", {}, carry=policies.by_grant,
         span=CARRIER, like=ON_OBJECTS, hoard=ROOT_ONLY, differs=ONLY_FOLDERS),
    Door("cairn admin bucket public", {},
         span=CARRIER, like="opens only downloads, which `check_public_folder` tries", hoard=ROOT_ONLY),
    Door("user of a manager", {}, carry=policies.by_manager,
         span=CARRIER, like=ON_OBJECTS, hoard=ROOT_ONLY, differs=ONLY_FOLDERS),
    Door("access of a namespace", {}, carry=policies.by_controller,
         span=CARRIER, like=ON_OBJECTS, hoard="has the cases of `namespaces.py`", differs=ONLY_FOLDERS),
    Door("console: Give access", {"console": "give-access remove-grant stop-sharing"}, carry=policies.by_console_grant,
         span=CARRIER, like=ON_OBJECTS, hoard=BRIEF, differs=ONLY_FOLDERS),
    Door("console: Add a person", {"console": "add-person"}, carry=policies.by_new_person,
         span=CARRIER, like=ON_OBJECTS, hoard=BRIEF, differs=ONLY_FOLDERS),
]

JOBS = [
    Door("replication", {"s3": "PutBucketReplication", "consumer": "Replication"}, services.replication, needs=JOB,
         span=Span.LASTING, like=[s3.read_version], hoard=BY_BUCKET,
         differs={"address": "copies are decided with the address 0.0.0.0",
                  "KMS": "a rule leaves such objects out unless it names a key"} | WHOLE_BUCKET),
    Door("events to a topic", {"s3": "PutBucketNotificationConfiguration", "consumer": "Notification"},
         services.topic_events, needs=JOB,
         span=Span.LASTING, like=OWN_ACTIONS, hoard=BY_BUCKET),
    Door("lifecycle", {"s3": "PutBucketLifecycleConfiguration", "worker": "lifecycle"}, services.lifecycle,
         needs=SIGNED | Need.IDENTITY_POLICY,
         span=AS_ON_AWS, like=[s3.delete], hoard=BY_BUCKET, differs=WHOLE_BUCKET),
    Door("cairn admin bucket expire", {},
         span=ROOT_ONLY, like="stores a lifecycle rule, whose reach `check_expiring_folder` tries", hoard=BY_BUCKET),
    Door("logs of a bucket", {"s3": "PutBucketLogging PostBucketLogging", "consumer": "Journal AccessLog"},
         span=AS_ON_AWS, hoard=BY_BUCKET,
         like="writes as the logging service, only into the targets that `check_log_target` allows"),
    Door("import of buckets", {"consumer": "Import"},
         span=ROOT_ONLY, like="has the cases of `imports.py`", hoard="is tried with every door in `greed.py`"),
    Door("upkeep", {"worker": "convert abort-uploads coordinator sweep-tiers watch-tiers reclaim collect "
                              "record-a-new-store record-that-uploads-stay-longer"},
         span=NO_INPUT, like=NO_INPUT, hoard=NO_INPUT),
]
# fmt: on

DOORS = [*S3, *HELD_OPEN, *SERVICES, *PAGES, *CARRIERS, *JOBS]
