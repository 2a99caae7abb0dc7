//! Valid requests for all operations, with the permissions that they need.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::bucket::{BucketState, TestBucket, with_body};

const OPERATIONS: &str = include_str!("../../../conformance/OPERATIONS.md");

/// Requests that need other or further permissions than their plain operation: the operation, the additional
/// parameters and headers, and all actions. `replica` stands for the headers of a replica.
///
/// Source: AWS, "Required permissions for Amazon S3 API operations".
const VARIANTS: &str = "\
GetObject | ?versionId | GetObjectVersion
HeadObject | ?versionId | GetObjectVersion
GetObjectAcl | ?versionId | GetObjectVersionAcl
PutObjectAcl | ?versionId | PutObjectVersionAcl
GetObjectAttributes | ?versionId | GetObjectVersionAttributes GetObjectVersion
GetObjectTagging | ?versionId | GetObjectVersionTagging
PutObjectTagging | ?versionId | PutObjectVersionTagging
DeleteObjectTagging | ?versionId | DeleteObjectVersionTagging
DeleteObject | ?versionId x-amz-bypass-governance-retention:true | DeleteObjectVersion BypassGovernanceRetention
PutObjectRetention | x-amz-bypass-governance-retention:true | PutObjectRetention BypassGovernanceRetention
PutObject | if-match:\"d41d8cd98f00b204e9800998ecf8427e\" | PutObject GetObject
PutObject | x-amz-acl:bucket-owner-full-control x-amz-tagging:a=b | PutObject PutObjectAcl PutObjectTagging
CreateMultipartUpload | x-amz-object-lock-legal-hold:ON | PutObject PutObjectLegalHold
PutObject | replica | PutObject ReplicateObject
CreateMultipartUpload | replica | PutObject ReplicateObject
DeleteObject | replica | DeleteObject ReplicateDelete
DeleteObject | ?versionId replica x-amz-bypass-governance-retention:true | DeleteObjectVersion ReplicateDelete BypassGovernanceRetention
PutObjectTagging | ?versionId replica x-amz-cairn-replica-lock:REPLACE x-amz-bypass-governance-retention:true | PutObjectVersionTagging ReplicateTags PutObjectRetention PutObjectLegalHold BypassGovernanceRetention
CreateBucket | x-amz-acl:private x-amz-bucket-object-lock-enabled:false | CreateBucket
CreateBucket | x-amz-acl:public-read x-amz-object-ownership:ObjectWriter | CreateBucket PutBucketAcl PutBucketOwnershipControls
CreateBucket | x-amz-bucket-object-lock-enabled:true | CreateBucket PutBucketObjectLockConfiguration PutBucketVersioning";

/// Request for one operation.
#[derive(Clone)]
pub(super) struct Case {
    pub(super) name: String,
    pub(super) operation: &'static str,
    pub(super) method: &'static str,
    path: &'static str,
    /// Parameters (`?name=value`) and headers (`name:value`), as in the table of operations.
    selectors: Vec<&'static str>,
    /// Actions with their resources, which are `*` or start with `/bucket`.
    pub(super) permissions: Vec<(String, &'static str)>,
}

/// Place of the signature and the session token. `PostObject` always has them in its form.
#[derive(Clone, Copy, Debug)]
pub(super) enum Signature {
    Header,
    Presigned,
}

impl Signature {
    pub(super) const ALL: [Self; 2] = [Self::Header, Self::Presigned];
}

/// Returns the cases of all implemented operations, except for CORS preflight requests, which have no caller.
pub(super) fn all() -> Vec<Case> {
    let (_, table) = OPERATIONS.split_once("<!-- operations:begin -->").unwrap();
    let (table, _) = table.split_once("<!-- operations:end -->").unwrap();
    let rows = table.lines().filter(|line| line.contains(" | `"));
    let mut cases: Vec<_> = rows.map(Case::of_row).collect();
    assert!(table.trim().starts_with(&format!("{} of ", cases.len())));
    cases.retain(|case| case.method != "OPTIONS");
    for variant in VARIANTS.lines() {
        let cells: Vec<_> = variant.split(" | ").collect();
        let mut case = cases
            .iter()
            .find(|case| case.name == cells[0])
            .unwrap()
            .clone();
        case.name = format!("{} {}", cells[0], cells[1]);
        case.selectors.extend(cells[1].split(' '));
        let actions = cells[2].split(' ');
        case.permissions = actions
            .map(|action| (format!("s3:{action}"), case.path))
            .collect();
        cases.push(case);
    }
    cases
}

impl Case {
    fn of_row(row: &'static str) -> Self {
        let cells: Vec<_> = row
            .split('|')
            .map(|cell| cell.trim_matches([' ', '`']))
            .collect();
        let operation = cells[1];
        let words = cells[2].split(' ').collect::<Vec<_>>();
        let resource = match (operation, words[1]) {
            (_, "/") => "*",
            ("DeleteObjects" | "PostObject", _) | (_, "/bucket/key") => "/bucket/key",
            _ => "/bucket",
        };
        let mut case = Self {
            name: operation.to_owned(),
            operation,
            method: words[0],
            path: words[1],
            selectors: words[2..].to_vec(),
            permissions: vec![(cells[3].to_owned(), resource)],
        };
        match operation {
            "CopyObject" | "UploadPartCopy" => case
                .permissions
                .push(("s3:GetObject".to_owned(), "/bucket/source")),
            "PutBucketAcl" | "PutObjectAcl" => case.selectors.push("x-amz-acl:public-read"),
            "GetObjectAttributes" => {
                case.selectors.push("x-amz-object-attributes:ETag");
                case.permissions.push(("s3:GetObject".to_owned(), resource));
            }
            "RenameObject" => {
                case.selectors.push("x-amz-rename-source:source");
                for action in ["s3:GetObject", "s3:DeleteObject"] {
                    case.permissions.push((action.to_owned(), "/bucket/source"));
                }
            }
            "UntagResource" => case.selectors.push("?tagKeys=state"),
            _ => {}
        }
        case
    }

    pub(super) fn bucket_state(&self) -> BucketState {
        match self.operation {
            "ListBuckets" | "CreateBucket" => BucketState::Absent,
            "DeleteBucket" | "PutBucketVersioning" => BucketState::Empty,
            "RenameObject" => BucketState::Unversioned,
            _ => BucketState::Filled,
        }
    }

    /// Whether success changes something. Logging stays off here, and a restore needs a cold tier to have an
    /// effect.
    pub(super) fn has_effect(&self) -> bool {
        !matches!(self.method, "GET" | "HEAD")
            && !matches!(
                self.operation,
                "PutBucketLogging" | "PostBucketLogging" | "RestoreObject"
            )
    }

    /// Whether the request reads a configuration that cannot be set and has no default.
    pub(super) fn reads_absent_configuration(&self) -> bool {
        let absent = ["?id", "?metadataConfiguration"];
        let mut selectors = self.selectors.iter();
        !self.operation.contains("Metrics") && selectors.any(|selector| absent.contains(selector))
    }

    pub(super) fn send(
        &self,
        caller: &Caller,
        bucket: &TestBucket<'_>,
        signature: Signature,
    ) -> Response {
        caller.send_as_is(match signature {
            _ if self.operation == "PostObject" => caller.upload_form(&bucket.name, "key"),
            Signature::Header => caller.sign(self.request(bucket)),
            Signature::Presigned => caller.presign(self.request(bucket)),
        })
    }

    fn request(&self, bucket: &TestBucket<'_>) -> Request {
        let mut request = match self.path {
            "/v20180820/tags/arn" => Request::resource_tags(self.method, &bucket.name),
            path => Request::new(self.method, path.replace("bucket", &bucket.name)),
        };
        for &selector in &self.selectors {
            request = match (selector, selector.split_once(':')) {
                ("?uploadId", _) => request.query("uploadId", &bucket.upload),
                ("?versionId", _) => request.query("versionId", &bucket.version),
                ("replica", _) => {
                    let is_named = self.selectors.contains(&"?versionId");
                    let version = if is_named {
                        bucket.version.clone()
                    } else {
                        "01".repeat(16)
                    };
                    request
                        .header("x-amz-cairn-replica-version", version)
                        .header("x-amz-cairn-replica-modified", "1700000000000")
                        .header("x-amz-cairn-replica-settings-changed", "1700000000001")
                }
                ("?partNumber" | "?id", _) => request.query(&selector[1..], "2"),
                (_, Some((name @ "x-amz-copy-source", _))) => {
                    request.header(name, format!("{}/source", bucket.name))
                }
                (_, Some((name, value))) => request.header(name, value),
                (_, None) => {
                    let (name, value) = selector.split_once('=').unwrap_or((selector, ""));
                    request.query(&name[1..], value)
                }
            };
        }
        with_body(request, bucket.body(self.operation, true))
    }
}
