//! Bucket policies for anonymous access that are selected by a name.

use cairn_types::name::BucketName;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// Access that a bucket grants to everybody, without a signature. The names and the permissions are those of
/// `mc anonymous set`, so that programs that were set up with that command keep working.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CannedPolicy {
    /// The bucket has no policy.
    #[default]
    None,
    /// Everybody may list and read objects.
    Download,
    /// Everybody may write and delete objects.
    Upload,
    /// Everybody may list, read, write and delete objects.
    Public,
}

impl CannedPolicy {
    /// Parses `none` (or `private`), `download`, `upload` or `public`, in any case.
    pub fn parse(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "none" | "private" => Some(Self::None),
            "download" => Some(Self::Download),
            "upload" => Some(Self::Upload),
            "public" => Some(Self::Public),
            _ => None,
        }
    }

    /// Returns the policy for a bucket as JSON, or `None` if the bucket is to have no policy.
    pub fn to_json(self, bucket: &BucketName) -> Option<String> {
        if self == Self::None {
            return None;
        }
        let mut on_bucket = vec!["s3:GetBucketLocation"];
        let mut on_objects = Vec::new();
        if matches!(self, Self::Download | Self::Public) {
            on_bucket.push("s3:ListBucket");
            on_objects.push("s3:GetObject");
        }
        if matches!(self, Self::Upload | Self::Public) {
            on_bucket.push("s3:ListBucketMultipartUploads");
            on_objects.extend([
                "s3:PutObject",
                "s3:DeleteObject",
                "s3:AbortMultipartUpload",
                "s3:ListMultipartUploadParts",
            ]);
        }
        let statement = |actions: Vec<&str>, suffix: &str| {
            json!({
                "Effect": "Allow",
                "Principal": {"AWS": ["*"]},
                "Action": actions,
                "Resource": [format!("arn:aws:s3:::{bucket}{suffix}")],
            })
        };
        let statements = [statement(on_bucket, ""), statement(on_objects, "/*")];
        Some(json!({"Version": "2012-10-17", "Statement": statements}).to_string())
    }
}
