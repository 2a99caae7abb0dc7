//! `cairn admin bucket link`: presigned URLs for one object.
//!
//! Temporary credentials sign a link, which may do nothing else and end with it. So a link contains neither the
//! root's access key nor a signature against which its secret could be guessed.

use std::net::IpAddr;
use std::time::Duration;

use cairn_access_admin::buckets::{bucket_name, public};
use cairn_admin_api::ChangeError;
use cairn_policy::grants::escape;
use cairn_s3::new_key;
use cairn_s3_client::{Object, Presigner};
use cairn_types::name::{BucketName, ObjectKey};
use http::{StatusCode, Uri};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Admin, Outbound};

/// Path of the endpoint that takes a [`LinkRequest`] and returns a [`Link`]. It stores nothing.
pub const PATH: &str = "/admin/v1/link";

/// Longest lifetime of a link in seconds, which is the limit of S3's signatures.
pub const SECONDS_MAX: u64 = 604_800;

/// Description of a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkRequest {
    /// Name of the bucket.
    pub bucket: String,
    /// Key of the object.
    pub key: String,
    /// Lifetime, from 1 to [`SECONDS_MAX`].
    pub seconds: u64,
    /// Whether the link is for `PUT` instead of `GET`.
    #[serde(default)]
    pub is_upload: bool,
    /// Scheme, host and port at which the recipient reaches S3; `None` selects the gateway's own.
    #[serde(default)]
    pub endpoint: Option<String>,
}

/// Presigned URL, in the format of `--json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// URL, which is a secret.
    pub url: String,
    /// `GET` or `PUT`.
    pub method: String,
    /// End in milliseconds since 1970.
    pub expires_ms: u64,
    /// Size of the object that has the key now; `None` if there is none.
    pub bytes: Option<u64>,
}

/// Whether a URL has a loopback address, which other computers cannot reach.
pub fn is_local(url: &str) -> bool {
    let uri = url.parse::<Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let host = host.trim_end_matches('.');
    host == "localhost"
        || host.ends_with(".localhost")
        || host
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}

pub(crate) async fn create(admin: &Admin, request: LinkRequest) -> Result<Link, ChangeError> {
    let outbound = admin.outbound()?;
    let bucket = bucket_name(&request.bucket)?;
    ObjectKey::parse(&request.key).map_err(ChangeError::refused)?;
    if !(1..=SECONDS_MAX).contains(&request.seconds) {
        return Err(ChangeError::refused("a link lasts from 1 s to 7 days"));
    }
    admin.access.buckets.require(&bucket).await?;
    let object = Object::new(bucket.as_str(), &request.key);
    let bytes = match size_of_object(outbound, object).await {
        Err(ChangeError::NoSuch(_) | ChangeError::Refused(_)) if request.is_upload => None,
        size => Some(size?),
    };
    if bytes.is_none() {
        new_key::check(&request.key).map_err(|error| ChangeError::refused(error.message()))?;
    }
    let lifetime = Duration::from_secs(request.seconds);
    let now = admin.access.buckets.client().meta().clock().now();
    let policy = policy(&bucket, &request);
    let (keys, end) = admin
        .access
        .users
        .limited_root_keys(policy, lifetime)
        .await?;
    let presigner = Presigner {
        keys: &keys,
        origin: request.endpoint.as_deref().unwrap_or(&outbound.s3_url),
        region: &outbound.region,
        now,
    };
    let call = if request.is_upload {
        object.put()
    } else {
        object.get()
    };
    Ok(Link {
        method: call.method().to_string(),
        url: presigner
            .url(call, lifetime)
            .map_err(ChangeError::refused)?,
        expires_ms: end.as_millis(),
        bytes,
    })
}

async fn size_of_object(outbound: &Outbound, object: Object<'_>) -> Result<u64, ChangeError> {
    let Object { bucket, key, .. } = object;
    let head = outbound.s3.head(object).await;
    head.map(|head| head.size())
        .map_err(|error| match error.status() {
            Some(StatusCode::NOT_FOUND) => ChangeError::NoSuch(format!(
                "bucket {bucket} has no object {key:?}: name one object with its whole key, or add --upload for a link that creates it"
            )),
            Some(StatusCode::BAD_REQUEST) => ChangeError::refused(
                "the object is encrypted with a key of its client (SSE-C), so a link cannot read it",
            ),
            Some(StatusCode::FORBIDDEN) => ChangeError::refused(
                "a policy denies the root user this object, so a link cannot read it",
            ),
            _ => error.into(),
        })
}

/// Returns the policy of the credentials that sign a link.
fn policy(bucket: &BucketName, request: &LinkRequest) -> String {
    let (action, key_action) = if request.is_upload {
        ("s3:PutObject", "kms:GenerateDataKey")
    } else {
        ("s3:GetObject", "kms:Decrypt")
    };
    let object = format!("arn:aws:s3:::{bucket}/{}", escape(&request.key));
    let statements = json!([
        {"Effect": "Allow", "Action": action, "Resource": object},
        {"Effect": "Allow", "Action": key_action, "Resource": "*"},
    ]);
    json!({"Version": public::VERSION, "Statement": statements}).to_string()
}
