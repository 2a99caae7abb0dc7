//! Bucket in which each operation has something to read or to change.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;

/// Operations that set up a bucket's configurations, with their query parameters.
const CONFIGURATIONS: [(&str, &str); 11] = [
    ("PutBucketChangeFeed", "change-feed"),
    ("PutBucketCors", "cors"),
    ("PutBucketEncryption", "encryption"),
    ("PutBucketLifecycleConfiguration", "lifecycle"),
    ("PutBucketMetricsConfiguration", "metrics"),
    ("PutBucketNotificationConfiguration", "notification"),
    ("PutBucketPolicy", "policy"),
    ("PutBucketReplication", "replication"),
    ("PutBucketTagging", "tagging"),
    ("PutBucketWebsite", "website"),
    ("PutPublicAccessBlock", "publicAccessBlock"),
];

/// XML documents by operation, as a path of elements and the content of the last one. `{flag}` and `{number}`
/// differ between the set-up and the request under test.
const DOCUMENTS: &str = "\
PutBucketAccelerateConfiguration AccelerateConfiguration/Status Suspended
PutBucketCors CORSConfiguration/CORSRule <AllowedMethod>GET</AllowedMethod><AllowedOrigin>http://{flag}.example</AllowedOrigin>
PutBucketEncryption ServerSideEncryptionConfiguration/Rule <ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault><BucketKeyEnabled>{flag}</BucketKeyEnabled>
PutBucketLifecycleConfiguration LifecycleConfiguration/Rule <ID>rule</ID><Filter/><Status>Disabled</Status><Expiration><Days>{number}</Days></Expiration>
PutBucketLogging BucketLoggingStatus
PutBucketMetricsConfiguration MetricsConfiguration <Id>2</Id><Filter><Prefix>{flag}</Prefix></Filter>
PutBucketNotificationConfiguration NotificationConfiguration/QueueConfiguration <Id>{flag}</Id><Queue>arn:minio:sqs::unused:webhook</Queue><Event>s3:LifecycleTransition</Event>
PutBucketOwnershipControls OwnershipControls/Rule/ObjectOwnership ObjectWriter
PutBucketReplication ReplicationConfiguration/Rule <Prefix>{flag}</Prefix><Status>Disabled</Status><Destination><Bucket>arn:aws:s3:::far/copy</Bucket></Destination>
PutBucketRequestPayment RequestPaymentConfiguration/Payer Requester
PutBucketTagging Tagging/TagSet/Tag <Key>state</Key><Value>{flag}</Value>
PutBucketVersioning VersioningConfiguration/Status Enabled
PutBucketWebsite WebsiteConfiguration/IndexDocument/Suffix {flag}
PutObjectLockConfiguration ObjectLockConfiguration <ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>
PutPublicAccessBlock PublicAccessBlockConfiguration/IgnorePublicAcls {flag}
TagResource TagResourceRequest/Tags/Tag <Key>added</Key><Value/>
DeleteObjects Delete/Object/Key key
CompleteMultipartUpload CompleteMultipartUpload/Part <PartNumber>1</PartNumber><ETag>{etag}</ETag>
PutObjectLegalHold LegalHold/Status ON
PutObjectRetention Retention <Mode>GOVERNANCE</Mode><RetainUntilDate>2091-01-01T00:00:00Z</RetainUntilDate>
PutObjectTagging Tagging/TagSet/Tag <Key>added</Key><Value/>
RestoreObject RestoreRequest/Days 1";

/// State of a bucket in which an operation can succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum BucketState {
    Absent,
    Empty,
    /// Without versioning, with the object `source`.
    Unversioned,
    /// With Object Lock, configurations, the objects `key` and `source`, and an upload of `key` with one part.
    Filled,
}

/// Bucket with the ids that requests need.
pub(super) struct TestBucket<'a> {
    owner: &'a Caller,
    pub(super) name: String,
    /// Version id of `key`.
    pub(super) version: String,
    pub(super) upload: String,
    part_etag: String,
}

impl<'a> TestBucket<'a> {
    /// Brings a new bucket into a state.
    pub(super) fn prepare(owner: &'a Caller, name: String, state: BucketState) -> Self {
        let mut bucket = Self {
            owner,
            name,
            version: String::new(),
            upload: String::new(),
            part_etag: String::new(),
        };
        if state == BucketState::Absent {
            return bucket;
        }
        let is_filled = state == BucketState::Filled;
        let create = bucket
            .request("PUT", "")
            .header("x-amz-object-ownership", "BucketOwnerPreferred")
            .header("x-amz-bucket-object-lock-enabled", is_filled.to_string());
        owner.send(create).ok();
        if is_filled {
            bucket.fill();
        } else if state == BucketState::Unversioned {
            owner.send(bucket.request("PUT", "/source")).ok();
        }
        bucket
    }

    /// Returns the body for an operation; empty if it needs none. The set-up passes `false`.
    pub(super) fn body(&self, operation: &str, is_change: bool) -> String {
        if operation == "PutBucketPolicy" {
            let resource = format!("arn:aws:s3:::{}/{is_change}", self.name);
            return document(&[statement("Deny", "s3:PutObject", &resource) + ",'Principal':'*'"]);
        }
        if operation == "PutBucketChangeFeed" && is_change {
            return r#"{"retention_seconds": 3600}"#.to_owned();
        }
        let mut rows = DOCUMENTS.lines();
        let Some(row) = rows.find_map(|row| row.strip_prefix(operation)?.strip_prefix(' ')) else {
            return String::new();
        };
        let (path, content) = row.split_once(' ').unwrap_or((row, ""));
        let content = content
            .replace("{flag}", &is_change.to_string())
            .replace("{number}", if is_change { "2" } else { "1" })
            .replace("{etag}", &self.part_etag);
        path.rsplit('/')
            .fold(content, |inner, name| format!("<{name}>{inner}</{name}>"))
    }

    /// Returns the configurations, versions, uploads and parts, as the owner reads them.
    pub(super) fn observe(&self) -> Vec<String> {
        let of_bucket = "accelerate acl object-lock ownershipControls requestPayment uploads versioning versions"
            .split(' ')
            .chain(CONFIGURATIONS.map(|(_, parameter)| parameter))
            .map(|parameter| self.request("GET", "").query(parameter, ""));
        let of_object = ["acl", "legal-hold", "retention", "tagging"]
            .map(|parameter| self.request("GET", "/key").query(parameter, ""));
        let parts = self.request("GET", "/key").query("uploadId", &self.upload);
        let requests = of_bucket.chain(of_object).chain([parts]);
        requests
            .map(|request| self.owner.send(request))
            .map(|response| response.code().unwrap_or_else(|| response.text()))
            .collect()
    }

    fn fill(&mut self) {
        let owner = self.owner;
        let object = self
            .request("PUT", "/key")
            .header("content-md5", md5_base64(b""))
            .header("x-amz-storage-class", "GLACIER")
            .header("x-amz-tagging", "state=old")
            .header("x-amz-object-lock-legal-hold", "OFF")
            .header("x-amz-object-lock-mode", "GOVERNANCE")
            .header(
                "x-amz-object-lock-retain-until-date",
                "2090-01-01T00:00:00Z",
            );
        self.version = owner
            .send(object)
            .ok()
            .header("x-amz-version-id")
            .unwrap()
            .into();
        owner
            .send(self.request("PUT", "/source").body("source"))
            .ok();
        self.upload = owner
            .send(self.request("POST", "/key").query("uploads", ""))
            .field("UploadId");
        let part = self
            .request("PUT", "/key")
            .query("uploadId", &self.upload)
            .query("partNumber", "1");
        self.part_etag = owner.send(part).ok().header("etag").unwrap().into();
        for (operation, parameter) in CONFIGURATIONS {
            let mut request = self.request("PUT", "").query(parameter, "");
            if parameter == "metrics" {
                request = request.query("id", "2");
            }
            owner
                .send(with_body(request, self.body(operation, false)))
                .ok();
        }
    }

    fn request(&self, method: &'static str, path: &str) -> Request {
        Request::new(method, format!("/{}{path}", self.name))
    }
}

/// Adds a body with its MD5, unless it is empty.
pub(super) fn with_body(request: Request, body: String) -> Request {
    if body.is_empty() {
        return request;
    }
    request
        .header("content-md5", md5_base64(body.as_bytes()))
        .body(body)
}
