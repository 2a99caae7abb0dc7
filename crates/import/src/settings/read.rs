//! Requests for the settings of a bucket at the source.

use std::collections::BTreeMap;

use cairn_s3::xml::Element;
use cairn_s3_client::{Client, Error as RequestError, Request, Response};
use cairn_types::name::BucketName;
use futures::future::join_all;
use http::{Method, StatusCode, header};

use super::Stage;
use crate::{ImportError, Server, Skip, Skips};

/// Maximum number of open uploads whose bucket is checked, with one request each.
const UPLOAD_CHECKS_MAX: usize = 100;

/// Setting of a bucket, in the order of storing: a lock needs versioning, and a block must precede the policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Setting {
    Versioning,
    Lock,
    Ownership,
    PublicAccess,
    Tags,
    Policy,
    Encryption,
    Cors,
    Notifications,
    Lifecycle,
    Quota,
    Replication,
    Logging,
    Website,
    Payment,
    Acl,
    Uploads,
}

/// Settings of S3, each with its query, the root of its XML document, and its name in notes.
#[rustfmt::skip]
pub(super) const REQUESTS: [(Setting, &str, &str, &str); 16] = [
    (Setting::Versioning, "versioning", "VersioningConfiguration", "versioning"),
    (Setting::Lock, "object-lock", "ObjectLockConfiguration", "Object Lock"),
    (Setting::Ownership, "ownershipControls", "OwnershipControls", "ownership controls"),
    (Setting::PublicAccess, "publicAccessBlock", "PublicAccessBlockConfiguration", "public access block"),
    (Setting::Tags, "tagging", "Tagging", "tags"),
    (Setting::Policy, "policy", "", "policy"),
    (Setting::Encryption, "encryption", "ServerSideEncryptionConfiguration", "encryption"),
    (Setting::Cors, "cors", "CORSConfiguration", "CORS"),
    (Setting::Notifications, "notification", "NotificationConfiguration", "notifications"),
    (Setting::Lifecycle, "lifecycle", "LifecycleConfiguration", "lifecycle"),
    (Setting::Replication, "replication", "ReplicationConfiguration", "replication"),
    (Setting::Logging, "logging", "BucketLoggingStatus", "logging"),
    (Setting::Website, "website", "WebsiteConfiguration", "website"),
    (Setting::Payment, "requestPayment", "RequestPaymentConfiguration", "request payment"),
    (Setting::Acl, "acl", "AccessControlPolicy", "ACL"),
    (Setting::Uploads, "uploads", "ListMultipartUploadsResult", "open uploads"),
];

/// Result of the request for one setting.
#[derive(Debug)]
pub(super) enum Reading {
    /// Response, and its root element, which is empty for JSON.
    Present(Box<Response>, Element),
    /// The bucket lacks the setting.
    Absent,
    /// The server lacks the feature.
    Unsupported,
    /// Reason why it is unknown whether the bucket has the setting.
    Unreadable(String),
}

/// Settings that a stage needs, as the source has returned them.
pub(super) struct SourceSettings {
    pub(super) is_minio: bool,
    pub(super) skips: Skips,
    pub(super) readings: BTreeMap<Setting, Reading>,
}

impl Setting {
    pub(super) fn name(self) -> &'static str {
        REQUESTS
            .iter()
            .find(|row| row.0 == self)
            .map_or("quota", |row| row.3)
    }

    /// Returns the name by which an operator passes over the setting; `None` if the setting is never an obstacle.
    pub(super) const fn skip(self) -> Option<Skip> {
        Some(match self {
            Self::Versioning => Skip::Versioning,
            Self::Lock => Skip::ObjectLock,
            Self::Ownership => Skip::OwnershipControls,
            Self::PublicAccess => Skip::PublicAccessBlock,
            Self::Tags => Skip::BucketTags,
            Self::Policy => Skip::Policy,
            Self::Encryption => Skip::Encryption,
            Self::Cors => Skip::Cors,
            Self::Notifications => Skip::Notifications,
            Self::Lifecycle => Skip::Lifecycle,
            _ => return None,
        })
    }

    const fn is_read_at(self, stage: Stage) -> bool {
        match stage {
            Stage::Start | Stage::Switch => true,
            Stage::Pass => matches!(self, Self::Versioning | Self::Lock),
            // Every bucket has an ACL, so its response shows the kind of server.
            Stage::End => matches!(self, Self::Lifecycle | Self::Quota | Self::Acl),
        }
    }
}

impl SourceSettings {
    /// Sends one GET for each setting. Fails if the source is unavailable.
    pub(super) async fn read(
        server: &Server,
        bucket: &BucketName,
        stage: Stage,
    ) -> Result<Self, ImportError> {
        let client = server.client();
        let get = |name| client.send(Request::bucket(Method::GET, bucket.as_str()).flag(name));
        let mut rows = REQUESTS.to_vec();
        rows.retain(|row| row.0.is_read_at(stage));
        let results = join_all(rows.iter().map(|row| get(row.1))).await;
        let mut readings = BTreeMap::new();
        for ((setting, _, root, _), result) in rows.into_iter().zip(results) {
            readings.insert(setting, Reading::of(result, root)?);
        }
        let is_minio = readings.values().any(Reading::is_from_minio);
        if is_minio && Setting::Quota.is_read_at(stage) {
            let request = Request::new(Method::GET, "minio/admin/v3/get-bucket-quota".to_owned());
            let result = client.send(request.query("bucket", bucket)).await;
            readings.insert(Setting::Quota, Reading::of(result, "")?);
        }
        if is_minio
            && let Some(Reading::Present(_, uploads)) = readings.get(&Setting::Uploads)
            && are_elsewhere(&client, bucket, uploads).await
        {
            readings.insert(Setting::Uploads, Reading::Absent);
        }
        Ok(Self {
            is_minio,
            skips: server.skips.clone(),
            readings,
        })
    }
}

impl Reading {
    /// Classifies a response. `expected` is the name of its root element, or empty for JSON.
    pub(super) fn of(
        result: Result<Response, RequestError>,
        expected: &str,
    ) -> Result<Self, ImportError> {
        let response = match result {
            Ok(response) => Box::new(response),
            Err(error) => return Self::of_error(error, expected),
        };
        Ok(match response.root() {
            _ if response.status == StatusCode::NO_CONTENT => Self::Absent,
            // A server that ignores an unknown query lists the bucket.
            Some(root) if root.name() == "ListBucketResult" => Self::Unsupported,
            _ if expected.is_empty() => Self::Present(response, Element::default()),
            Some(root) if root.name() == expected => Self::Present(response, root),
            // Older releases of Ceph have another name for this root.
            Some(root)
                if expected == "PublicAccessBlockConfiguration"
                    && root.name().starts_with("BlockPublicAccess") =>
            {
                Self::of_misnamed_block(response, &root, expected)
            }
            _ => Self::Unreadable(format!("the response is not a complete {expected}")),
        })
    }

    /// Gives a public access block its proper root. Ceph returns one that blocks nothing for a bucket without any.
    fn of_misnamed_block(mut response: Box<Response>, root: &Element, name: &str) -> Self {
        if root.elements().iter().all(|flag| flag.text() == "false") {
            return Self::Absent;
        }
        let text = String::from_utf8_lossy(&response.body).replace(root.name(), name);
        response.body = text.into();
        let root = response.root().unwrap_or_default();
        Self::Present(response, root)
    }

    fn of_error(error: RequestError, expected: &str) -> Result<Self, ImportError> {
        let rejection = error
            .rejection()
            .map(|rejection| (rejection.status().as_u16(), rejection.code.as_str()));
        match rejection {
            Some(
                (501, _)
                | (_, "NotImplemented" | "XNotImplemented" | "NotSupported" | "UnsupportedOperation"),
            ) => Ok(Self::Unsupported),
            // For a policy, which has no root, AWS returns 405 to keys of another account than the owner's.
            Some((405, "MethodNotAllowed")) if !expected.is_empty() => Ok(Self::Unsupported),
            // A 404 without a code may come from a proxy.
            Some((404, code)) if !matches!(code, "" | "NoSuchBucket") => Ok(Self::Absent),
            _ => match error.into() {
                ImportError::Refused(reason) => Ok(Self::Unreadable(reason)),
                error => Err(error),
            },
        }
    }

    /// Whether MinIO has sent the response. A proxy may replace `Server`, but not MinIO's ACL, which has no ids.
    pub(super) fn is_from_minio(&self) -> bool {
        let Self::Present(response, root) = self else {
            return false;
        };
        let server = response.headers.get(header::SERVER);
        server.is_some_and(|server| server.as_bytes().starts_with(b"MinIO"))
            || (root.find("Type") == Some("CanonicalUser") && root.find("ID").is_none())
    }
}

/// Whether all listed uploads evidently belong to other buckets. Without a prefix, MinIO lists those of all buckets.
async fn are_elsewhere(client: &Client, bucket: &BucketName, uploads: &Element) -> bool {
    let keys = uploads.find_all(&["Key"]);
    if keys.len() > UPLOAD_CHECKS_MAX {
        return false;
    }
    for key in keys {
        let request = Request::bucket(Method::GET, bucket.as_str()).flag("uploads");
        let result = client.send(request.query("prefix", key.text())).await;
        if !matches!(Reading::of(result, uploads.name()), Ok(Reading::Present(_, own)) if own.find("Key").is_none())
        {
            return false;
        }
    }
    true
}
