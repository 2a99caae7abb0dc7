//! Table of all S3 operations, one row each. Operations that are not implemented return 501.
//!
//! Routing, authorization, body limits, metric labels and the compatibility table use these rows. Older names
//! of operations, such as `PutBucketLifecycle`, have no rows, because their requests are the same.
//!
//! Source: AWS, "Amazon S3 API Reference", and the requests that its SDK makes. The operations on the change
//! feed are extensions of Cairn.

use std::fmt::Write;

use cairn_policy::Action;
use http::{HeaderMap, Method};

use crate::query::Query;

/// Kind of resource that a request addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TargetKind {
    /// The service itself: the request names no bucket.
    Service,
    /// Bucket without a key.
    Bucket,
    /// Bucket and key.
    Object,
    /// Tags of a bucket in the S3 Control API, which names the bucket by its ARN.
    ControlTags,
}

/// Query parameter or header that distinguishes an operation from others with the same method and kind of
/// target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum OperationSelector {
    /// Query parameter with any value.
    Parameter(&'static str),
    /// Query parameter with this value.
    Value(&'static str, &'static str),
    /// Header with any value.
    Header(&'static str),
}

/// Kind of request body that an operation expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BodyKind {
    /// No body; the operation does not read any.
    None,
    /// XML document of at most this many bytes.
    Document(usize),
    /// Bytes of an object or part, streamed. Object size limits apply.
    Object,
}

/// Row of the operations table.
#[derive(Debug)]
pub struct OperationRow {
    /// Operation that this row describes.
    pub operation: Operation,
    /// Name in the API reference.
    pub name: &'static str,
    /// HTTP method.
    pub method: Method,
    /// Kind of resource that the request addresses.
    pub kind: TargetKind,
    /// Query parameters and headers that the request must have.
    pub selectors: &'static [OperationSelector],
    /// Action that the caller must be allowed to perform. Requests that name a version may need another one,
    /// such as `s3:GetObjectVersion`.
    pub action: Action,
    /// Kind and maximum size of the request body.
    pub body: BodyKind,
    /// Whether Cairn implements the operation. Otherwise it returns 501.
    pub is_implemented: bool,
}

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

macro_rules! operations {
    ($($name:ident: $method:ident $kind:ident [$($selector:ident($($text:literal),+)),*] $action:literal
        $body:ident$(($limit:expr))? $built:ident;)+) => {
        /// S3 operation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Operation {
            $(#[doc = concat!("`", stringify!($name), "`.")] $name,)+
        }

        static ROWS: &[OperationRow] = &[$(OperationRow {
            operation: Operation::$name,
            name: stringify!($name),
            method: Method::$method,
            kind: TargetKind::$kind,
            selectors: &[$(OperationSelector::$selector($($text),+)),*],
            action: Action::new($action),
            body: BodyKind::$body$(($limit))?,
            is_implemented: operations!(@ $built),
        }),+];
    };
    (@ yes) => { true };
    (@ no) => { false };
}

operations! {
    ListBuckets: GET Service [] "s3:ListAllMyBuckets" None yes;
    ListDirectoryBuckets: GET Service [Value("x-id", "ListDirectoryBuckets")] "s3express:ListAllMyDirectoryBuckets" None no;
    WriteGetObjectResponse: POST Service [Value("x-id", "WriteGetObjectResponse")] "s3-object-lambda:WriteGetObjectResponse" Object no;
    CreateBucket: PUT Bucket [] "s3:CreateBucket" Document(64 * KIB) yes;
    DeleteBucket: DELETE Bucket [] "s3:DeleteBucket" None yes;
    HeadBucket: HEAD Bucket [] "s3:ListBucket" None yes;
    GetBucketLocation: GET Bucket [Parameter("location")] "s3:GetBucketLocation" None yes;
    ListObjects: GET Bucket [] "s3:ListBucket" None yes;
    ListObjectsV2: GET Bucket [Value("list-type", "2")] "s3:ListBucket" None yes;
    ListObjectVersions: GET Bucket [Parameter("versions")] "s3:ListBucketVersions" None yes;
    ListMultipartUploads: GET Bucket [Parameter("uploads")] "s3:ListBucketMultipartUploads" None yes;
    DeleteObjects: POST Bucket [Parameter("delete")] "s3:DeleteObject" Document(2 * MIB) yes;
    PostObject: POST Bucket [] "s3:PutObject" Object yes;
    OptionsBucket: OPTIONS Bucket [] "s3:GetBucketCORS" None yes;
    CreateSession: GET Bucket [Parameter("session")] "s3express:CreateSession" None no;
    GetBucketAbac: GET Bucket [Parameter("abac")] "s3:GetBucketAbac" None yes;
    PutBucketAbac: PUT Bucket [Parameter("abac")] "s3:PutBucketAbac" Document(MIB) no;
    GetBucketAccelerateConfiguration: GET Bucket [Parameter("accelerate")] "s3:GetAccelerateConfiguration" None yes;
    PutBucketAccelerateConfiguration: PUT Bucket [Parameter("accelerate")] "s3:PutAccelerateConfiguration" Document(MIB) yes;
    GetBucketAcl: GET Bucket [Parameter("acl")] "s3:GetBucketAcl" None yes;
    PutBucketAcl: PUT Bucket [Parameter("acl")] "s3:PutBucketAcl" Document(MIB) yes;
    ListBucketChanges: GET Bucket [Parameter("changes")] "s3:ListBucketVersions" None yes;
    GetBucketChangeFeed: GET Bucket [Parameter("change-feed")] "s3:GetBucketNotification" None yes;
    PutBucketChangeFeed: PUT Bucket [Parameter("change-feed")] "s3:PutBucketNotification" Document(KIB) yes;
    DeleteBucketChangeFeed: DELETE Bucket [Parameter("change-feed")] "s3:PutBucketNotification" None yes;
    GetBucketCors: GET Bucket [Parameter("cors")] "s3:GetBucketCORS" None yes;
    PutBucketCors: PUT Bucket [Parameter("cors")] "s3:PutBucketCORS" Document(MIB) yes;
    DeleteBucketCors: DELETE Bucket [Parameter("cors")] "s3:PutBucketCORS" None yes;
    GetBucketDefaultStorageClass: GET Bucket [Parameter("default-storage-class")] "s3:GetBucketDefaultStorageClass" None yes;
    PutBucketDefaultStorageClass: PUT Bucket [Parameter("default-storage-class")] "s3:PutBucketDefaultStorageClass" Document(MIB) no;
    GetBucketEncryption: GET Bucket [Parameter("encryption")] "s3:GetEncryptionConfiguration" None yes;
    PutBucketEncryption: PUT Bucket [Parameter("encryption")] "s3:PutEncryptionConfiguration" Document(MIB) yes;
    DeleteBucketEncryption: DELETE Bucket [Parameter("encryption")] "s3:PutEncryptionConfiguration" None yes;
    GetBucketLifecycleConfiguration: GET Bucket [Parameter("lifecycle")] "s3:GetLifecycleConfiguration" None yes;
    PutBucketLifecycleConfiguration: PUT Bucket [Parameter("lifecycle")] "s3:PutLifecycleConfiguration" Document(MIB) yes;
    DeleteBucketLifecycle: DELETE Bucket [Parameter("lifecycle")] "s3:PutLifecycleConfiguration" None yes;
    GetBucketLogging: GET Bucket [Parameter("logging")] "s3:GetBucketLogging" None yes;
    PutBucketLogging: PUT Bucket [Parameter("logging")] "s3:PutBucketLogging" Document(MIB) yes;
    PostBucketLogging: POST Bucket [Parameter("logging")] "s3:PutBucketLogging" None yes;
    GetBucketNotificationConfiguration: GET Bucket [Parameter("notification")] "s3:GetBucketNotification" None yes;
    PutBucketNotificationConfiguration: PUT Bucket [Parameter("notification")] "s3:PutBucketNotification" Document(MIB) yes;
    GetBucketOwnershipControls: GET Bucket [Parameter("ownershipControls")] "s3:GetBucketOwnershipControls" None yes;
    PutBucketOwnershipControls: PUT Bucket [Parameter("ownershipControls")] "s3:PutBucketOwnershipControls" Document(MIB) yes;
    DeleteBucketOwnershipControls: DELETE Bucket [Parameter("ownershipControls")] "s3:PutBucketOwnershipControls" None yes;
    GetBucketPolicy: GET Bucket [Parameter("policy")] "s3:GetBucketPolicy" None yes;
    PutBucketPolicy: PUT Bucket [Parameter("policy")] "s3:PutBucketPolicy" Document(MIB) yes;
    DeleteBucketPolicy: DELETE Bucket [Parameter("policy")] "s3:DeleteBucketPolicy" None yes;
    GetBucketPolicyStatus: GET Bucket [Parameter("policyStatus")] "s3:GetBucketPolicyStatus" None yes;
    GetBucketReplication: GET Bucket [Parameter("replication")] "s3:GetReplicationConfiguration" None yes;
    PutBucketReplication: PUT Bucket [Parameter("replication")] "s3:PutReplicationConfiguration" Document(MIB) yes;
    DeleteBucketReplication: DELETE Bucket [Parameter("replication")] "s3:PutReplicationConfiguration" None yes;
    GetBucketRequestPayment: GET Bucket [Parameter("requestPayment")] "s3:GetBucketRequestPayment" None yes;
    PutBucketRequestPayment: PUT Bucket [Parameter("requestPayment")] "s3:PutBucketRequestPayment" Document(MIB) yes;
    GetBucketTagging: GET Bucket [Parameter("tagging")] "s3:GetBucketTagging" None yes;
    PutBucketTagging: PUT Bucket [Parameter("tagging")] "s3:PutBucketTagging" Document(MIB) yes;
    DeleteBucketTagging: DELETE Bucket [Parameter("tagging")] "s3:PutBucketTagging" None yes;
    GetBucketVersioning: GET Bucket [Parameter("versioning")] "s3:GetBucketVersioning" None yes;
    PutBucketVersioning: PUT Bucket [Parameter("versioning")] "s3:PutBucketVersioning" Document(MIB) yes;
    GetBucketWebsite: GET Bucket [Parameter("website")] "s3:GetBucketWebsite" None yes;
    PutBucketWebsite: PUT Bucket [Parameter("website")] "s3:PutBucketWebsite" Document(MIB) yes;
    DeleteBucketWebsite: DELETE Bucket [Parameter("website")] "s3:DeleteBucketWebsite" None yes;
    GetObjectLockConfiguration: GET Bucket [Parameter("object-lock")] "s3:GetBucketObjectLockConfiguration" None yes;
    PutObjectLockConfiguration: PUT Bucket [Parameter("object-lock")] "s3:PutBucketObjectLockConfiguration" Document(MIB) yes;
    GetPublicAccessBlock: GET Bucket [Parameter("publicAccessBlock")] "s3:GetBucketPublicAccessBlock" None yes;
    PutPublicAccessBlock: PUT Bucket [Parameter("publicAccessBlock")] "s3:PutBucketPublicAccessBlock" Document(MIB) yes;
    DeletePublicAccessBlock: DELETE Bucket [Parameter("publicAccessBlock")] "s3:PutBucketPublicAccessBlock" None yes;
    ListBucketAnalyticsConfigurations: GET Bucket [Parameter("analytics")] "s3:GetAnalyticsConfiguration" None yes;
    GetBucketAnalyticsConfiguration: GET Bucket [Parameter("analytics"), Parameter("id")] "s3:GetAnalyticsConfiguration" None yes;
    PutBucketAnalyticsConfiguration: PUT Bucket [Parameter("analytics"), Parameter("id")] "s3:PutAnalyticsConfiguration" Document(MIB) no;
    DeleteBucketAnalyticsConfiguration: DELETE Bucket [Parameter("analytics"), Parameter("id")] "s3:PutAnalyticsConfiguration" None no;
    ListBucketIntelligentTieringConfigurations: GET Bucket [Parameter("intelligent-tiering")] "s3:GetIntelligentTieringConfiguration" None yes;
    GetBucketIntelligentTieringConfiguration: GET Bucket [Parameter("intelligent-tiering"), Parameter("id")] "s3:GetIntelligentTieringConfiguration" None yes;
    PutBucketIntelligentTieringConfiguration: PUT Bucket [Parameter("intelligent-tiering"), Parameter("id")] "s3:PutIntelligentTieringConfiguration" Document(MIB) no;
    DeleteBucketIntelligentTieringConfiguration: DELETE Bucket [Parameter("intelligent-tiering"), Parameter("id")] "s3:PutIntelligentTieringConfiguration" None no;
    ListBucketInventoryConfigurations: GET Bucket [Parameter("inventory")] "s3:GetInventoryConfiguration" None yes;
    GetBucketInventoryConfiguration: GET Bucket [Parameter("inventory"), Parameter("id")] "s3:GetInventoryConfiguration" None yes;
    PutBucketInventoryConfiguration: PUT Bucket [Parameter("inventory"), Parameter("id")] "s3:PutInventoryConfiguration" Document(MIB) no;
    DeleteBucketInventoryConfiguration: DELETE Bucket [Parameter("inventory"), Parameter("id")] "s3:PutInventoryConfiguration" None no;
    ListBucketMetricsConfigurations: GET Bucket [Parameter("metrics")] "s3:GetMetricsConfiguration" None yes;
    GetBucketMetricsConfiguration: GET Bucket [Parameter("metrics"), Parameter("id")] "s3:GetMetricsConfiguration" None yes;
    PutBucketMetricsConfiguration: PUT Bucket [Parameter("metrics"), Parameter("id")] "s3:PutMetricsConfiguration" Document(MIB) yes;
    DeleteBucketMetricsConfiguration: DELETE Bucket [Parameter("metrics"), Parameter("id")] "s3:PutMetricsConfiguration" None yes;
    CreateBucketMetadataConfiguration: POST Bucket [Parameter("metadataConfiguration")] "s3:CreateBucketMetadataTableConfiguration" Document(MIB) no;
    GetBucketMetadataConfiguration: GET Bucket [Parameter("metadataConfiguration")] "s3:GetBucketMetadataTableConfiguration" None yes;
    DeleteBucketMetadataConfiguration: DELETE Bucket [Parameter("metadataConfiguration")] "s3:DeleteBucketMetadataTableConfiguration" None no;
    CreateBucketMetadataTableConfiguration: POST Bucket [Parameter("metadataTable")] "s3:CreateBucketMetadataTableConfiguration" Document(MIB) no;
    GetBucketMetadataTableConfiguration: GET Bucket [Parameter("metadataTable")] "s3:GetBucketMetadataTableConfiguration" None no;
    DeleteBucketMetadataTableConfiguration: DELETE Bucket [Parameter("metadataTable")] "s3:DeleteBucketMetadataTableConfiguration" None no;
    UpdateBucketMetadataAnnotationTableConfiguration: PUT Bucket [Parameter("metadataAnnotationTable")] "s3:UpdateBucketMetadataAnnotationTableConfiguration" Document(MIB) no;
    UpdateBucketMetadataInventoryTableConfiguration: PUT Bucket [Parameter("metadataInventoryTable")] "s3:UpdateBucketMetadataInventoryTableConfiguration" Document(MIB) no;
    UpdateBucketMetadataJournalTableConfiguration: PUT Bucket [Parameter("metadataJournalTable")] "s3:UpdateBucketMetadataJournalTableConfiguration" Document(MIB) no;
    PutObject: PUT Object [] "s3:PutObject" Object yes;
    CopyObject: PUT Object [Header("x-amz-copy-source")] "s3:PutObject" None yes;
    GetObject: GET Object [] "s3:GetObject" None yes;
    HeadObject: HEAD Object [] "s3:GetObject" None yes;
    DeleteObject: DELETE Object [] "s3:DeleteObject" None yes;
    CreateMultipartUpload: POST Object [Parameter("uploads")] "s3:PutObject" None yes;
    UploadPart: PUT Object [Parameter("partNumber"), Parameter("uploadId")] "s3:PutObject" Object yes;
    UploadPartCopy: PUT Object [Parameter("partNumber"), Parameter("uploadId"), Header("x-amz-copy-source")] "s3:PutObject" None yes;
    CompleteMultipartUpload: POST Object [Parameter("uploadId")] "s3:PutObject" Document(4 * MIB) yes;
    AbortMultipartUpload: DELETE Object [Parameter("uploadId")] "s3:AbortMultipartUpload" None yes;
    ListParts: GET Object [Parameter("uploadId")] "s3:ListMultipartUploadParts" None yes;
    GetPart: GET Object [Parameter("part"), Parameter("uploadId")] "s3:GetObject" None no;
    OptionsObject: OPTIONS Object [] "s3:GetBucketCORS" None yes;
    GetObjectAcl: GET Object [Parameter("acl")] "s3:GetObjectAcl" None yes;
    PutObjectAcl: PUT Object [Parameter("acl")] "s3:PutObjectAcl" Document(MIB) yes;
    ListObjectAnnotations: GET Object [Parameter("annotation")] "s3:ListObjectAnnotations" None no;
    GetObjectAnnotation: GET Object [Parameter("annotation"), Parameter("annotationName")] "s3:GetObjectAnnotation" None no;
    PutObjectAnnotation: PUT Object [Parameter("annotation"), Parameter("annotationName")] "s3:PutObjectAnnotation" Document(MIB) no;
    DeleteObjectAnnotation: DELETE Object [Parameter("annotation"), Parameter("annotationName")] "s3:DeleteObjectAnnotation" None no;
    GetObjectAttributes: GET Object [Parameter("attributes")] "s3:GetObjectAttributes" None yes;
    UpdateObjectEncryption: PUT Object [Parameter("encryption")] "s3:UpdateObjectEncryption" Document(MIB) no;
    GetObjectLegalHold: GET Object [Parameter("legal-hold")] "s3:GetObjectLegalHold" None yes;
    PutObjectLegalHold: PUT Object [Parameter("legal-hold")] "s3:PutObjectLegalHold" Document(MIB) yes;
    RenameObject: PUT Object [Parameter("renameObject")] "s3:PutObject" None yes;
    RestoreObject: POST Object [Parameter("restore")] "s3:RestoreObject" Document(MIB) yes;
    GetObjectRetention: GET Object [Parameter("retention")] "s3:GetObjectRetention" None yes;
    PutObjectRetention: PUT Object [Parameter("retention")] "s3:PutObjectRetention" Document(MIB) yes;
    SelectObjectContent: POST Object [Parameter("select"), Value("select-type", "2")] "s3:GetObject" Document(MIB) no;
    GetObjectTagging: GET Object [Parameter("tagging")] "s3:GetObjectTagging" None yes;
    PutObjectTagging: PUT Object [Parameter("tagging")] "s3:PutObjectTagging" Document(MIB) yes;
    DeleteObjectTagging: DELETE Object [Parameter("tagging")] "s3:DeleteObjectTagging" None yes;
    GetObjectTorrent: GET Object [Parameter("torrent")] "s3:GetObjectTorrent" None no;
    ListTagsForResource: GET ControlTags [] "s3:ListTagsForResource" None yes;
    TagResource: POST ControlTags [] "s3:TagResource" Document(MIB) yes;
    UntagResource: DELETE ControlTags [] "s3:UntagResource" None yes;
}

impl Operation {
    /// Returns all rows, in table order.
    pub fn rows() -> &'static [OperationRow] {
        ROWS
    }

    /// Returns the operation's row in constant time.
    pub fn row(self) -> &'static OperationRow {
        ROWS.get(self as usize).expect("each operation has a row")
    }

    /// Returns the name in the API reference, which metrics and audit records also use.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// Returns the operation of a request, or `None` if no row matches. If several rows match, the row with
    /// the most query selectors wins. A tie is broken by the number of header selectors.
    ///
    /// Cost: one pass over the table.
    pub(crate) fn find(
        method: &Method,
        kind: TargetKind,
        query: &Query,
        headers: &HeaderMap,
    ) -> Option<Self> {
        ROWS.iter()
            .filter(|row| row.method == *method && row.kind == kind)
            .filter(|row| {
                row.selectors
                    .iter()
                    .all(|selector| selector.is_in(query, headers))
            })
            .max_by_key(|row| row.rank())
            .map(|row| row.operation)
    }
}

impl OperationRow {
    /// Returns whether a selector of the operation uses this query parameter.
    pub(crate) fn has_parameter(&self, name: &str) -> bool {
        self.selectors
            .iter()
            .any(|selector| selector.parameter() == Some(name))
    }

    fn rank(&self) -> (usize, usize) {
        let in_query = self
            .selectors
            .iter()
            .filter(|selector| selector.parameter().is_some());
        let in_query = in_query.count();
        (in_query, self.selectors.len() - in_query)
    }
}

impl OperationSelector {
    /// Returns the name of the query parameter, or `None` for a header.
    pub(crate) const fn parameter(self) -> Option<&'static str> {
        match self {
            Self::Parameter(name) | Self::Value(name, _) => Some(name),
            Self::Header(_) => None,
        }
    }

    fn is_in(self, query: &Query, headers: &HeaderMap) -> bool {
        match self {
            Self::Parameter(name) => query.contains(name),
            Self::Value(name, value) => query.get(name) == Some(value),
            // A presigned request may have headers in its query.
            Self::Header(name) => headers.contains_key(name) || query.contains(name),
        }
    }

    fn text(self) -> String {
        match self {
            Self::Parameter(name) => format!("?{name}"),
            Self::Value(name, value) => format!("?{name}={value}"),
            Self::Header(name) => format!("{name}:"),
        }
    }
}

/// Formats the operations in Markdown: a table of those that have a handler, and the names of the others.
pub fn compatibility_markdown() -> String {
    let mut rows: Vec<&OperationRow> = ROWS.iter().collect();
    rows.sort_by_key(|row| row.name);
    let (implemented, missing): (Vec<_>, Vec<_>) =
        rows.into_iter().partition(|row| row.is_implemented);
    let mut text = format!(
        "{} of {} operations have a handler:\n\n| operation | request | permission |\n|---|---|---|\n",
        implemented.len(),
        ROWS.len()
    );
    for row in implemented {
        let path = match row.kind {
            TargetKind::Service => "/",
            TargetKind::Bucket => "/bucket",
            TargetKind::Object => "/bucket/key",
            TargetKind::ControlTags => "/v20180820/tags/arn",
        };
        let mut request = format!("{} {path}", row.method);
        for selector in row.selectors {
            request.push(' ');
            request.push_str(&selector.text());
        }
        let permission = if row.method == Method::OPTIONS {
            "none".to_owned()
        } else {
            format!("`{}`", row.action)
        };
        writeln!(text, "| {} | `{request}` | {permission} |", row.name)
            .expect("writing to a string does not fail");
    }
    let missing: Vec<&str> = missing.into_iter().map(|row| row.name).collect();
    text + "\nNot implemented (501 `NotImplemented`): " + &missing.join(", ") + ".\n"
}

#[cfg(test)]
mod tests {
    use super::TargetKind::{Bucket, Object, Service};
    use super::*;
    use std::collections::HashSet;

    /// Creates a request that has exactly the selectors of a row.
    fn request_for(row: &OperationRow) -> (Query, HeaderMap) {
        let mut headers = HeaderMap::new();
        let mut query = Vec::new();
        for selector in row.selectors {
            match *selector {
                OperationSelector::Parameter(name) => query.push(name.to_owned()),
                OperationSelector::Value(name, value) => query.push(format!("{name}={value}")),
                OperationSelector::Header(name) => {
                    headers.insert(name, "x".parse().unwrap());
                }
            }
        }
        (Query::parse(Some(&query.join("&"))).unwrap(), headers)
    }

    #[test]
    fn selectors_of_each_row_select_that_row() {
        let mut seen = HashSet::new();
        for row in Operation::rows() {
            let (query, headers) = request_for(row);
            let found = Operation::find(&row.method, row.kind, &query, &headers);
            assert_eq!(found, Some(row.operation));
            assert!(
                seen.insert((row.method.clone(), row.kind, row.selectors)),
                "{row:?}"
            );
            assert_eq!(row.operation.row().operation, row.operation);
        }
    }

    #[test]
    fn no_request_matches_two_operations_equally() {
        for row in Operation::rows() {
            let (query, headers) = request_for(row);
            let best = row.rank();
            let rivals = Operation::rows().iter().filter(|other| {
                other.operation != row.operation
                    && other.method == row.method
                    && other.kind == row.kind
                    && other
                        .selectors
                        .iter()
                        .all(|selector| selector.is_in(&query, &headers))
                    && other.rank() >= best
            });
            assert_eq!(rivals.count(), 0, "{row:?}");
        }
    }

    #[test]
    fn requests_without_selectors_have_at_most_one_operation() {
        let empty = (Query::default(), HeaderMap::new());
        for (method, kind, expected) in [
            (Method::GET, Service, Some(Operation::ListBuckets)),
            (Method::GET, Bucket, Some(Operation::ListObjects)),
            (Method::GET, Object, Some(Operation::GetObject)),
            (Method::HEAD, Service, None),
            (Method::HEAD, Bucket, Some(Operation::HeadBucket)),
            (Method::HEAD, Object, Some(Operation::HeadObject)),
            (Method::PUT, Service, None),
            (Method::PUT, Bucket, Some(Operation::CreateBucket)),
            (Method::PUT, Object, Some(Operation::PutObject)),
            (Method::POST, Service, None),
            (Method::POST, Bucket, Some(Operation::PostObject)),
            (Method::POST, Object, None),
            (Method::DELETE, Service, None),
            (Method::DELETE, Bucket, Some(Operation::DeleteBucket)),
            (Method::DELETE, Object, Some(Operation::DeleteObject)),
            (Method::PATCH, Object, None),
        ] {
            let found = Operation::find(&method, kind, &empty.0, &empty.1);
            assert_eq!(found, expected, "{method} {kind:?}");
        }
    }

    #[test]
    fn compatibility_table_lists_every_operation() {
        let text = compatibility_markdown();
        let (implemented, missing) = text.split_once("Not implemented").unwrap();
        for row in Operation::rows() {
            let is_listed = if row.is_implemented {
                implemented.contains(&format!("| {} |", row.name))
            } else {
                missing.contains(row.name)
            };
            assert!(is_listed, "{row:?}");
        }
        assert!(
            implemented
                .contains("| ListObjectsV2 | `GET /bucket ?list-type=2` | `s3:ListBucket` |\n")
        );
    }
}
