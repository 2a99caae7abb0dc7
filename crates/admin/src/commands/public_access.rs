//! `cairn admin bucket public` and `private`: the access of callers without a key.

pub(super) mod settings;

use cairn_access_admin::buckets::public::{self, with_blocks};
use cairn_access_admin::buckets::{ATTEMPTS, bucket_name, keeps_changing};
use cairn_access_admin::grants::{Access, BucketFolder, Operator, OtherAccess, PersonKind};
use cairn_admin_api::ChangeError;
use cairn_s3::uri;
use cairn_types::settings::DocumentKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::settings::AccessSettings;
use super::Admin;

/// Path of the endpoint that takes an [`OpenRequest`] and returns an [`Opened`].
pub const OPEN_PATH: &str = "/admin/v1/make-public";

/// Path of the endpoint that takes a [`CloseRequest`] and returns a [`Closed`].
pub const CLOSE_PATH: &str = "/admin/v1/make-private";

/// Request to let everybody download the objects of a bucket or folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenRequest {
    /// Name of the bucket.
    pub bucket: String,
    /// Folder; empty for the whole bucket.
    pub folder: String,
    /// Whether a block of public policies may be lifted.
    pub lifts_block: bool,
    /// Whether nothing is changed.
    pub is_dry_run: bool,
}

/// Result of an [`OpenRequest`], in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// Name of the bucket.
    pub bucket: String,
    /// Folder with its final slash; empty for the whole bucket.
    pub folder: String,
    /// Start of the objects' URLs.
    pub url: String,
    /// Whether the request changes a setting, or would without a dry run.
    pub changed: bool,
    /// Whether the block of public policies is lifted by this request.
    pub lifts_block: bool,
    /// Reasons why callers may not get the objects.
    pub warnings: Vec<String>,
}

/// Request to end all public access to a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CloseRequest {
    /// Name of the bucket.
    pub bucket: String,
    /// Whether nothing is changed.
    pub is_dry_run: bool,
}

/// Result of a [`CloseRequest`], in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closed {
    /// Name of the bucket.
    pub bucket: String,
    /// Public statements that the request removes from the bucket policy.
    pub removed: Vec<Value>,
    /// Whether the request switches `IgnorePublicAcls` on.
    pub ignores_acls: bool,
    /// Whether the request blocks public policies again.
    pub restores_block: bool,
    /// Whether the bucket has a website, which then serves no objects.
    pub has_website: bool,
    /// Access without a key that is left, such as that from certain addresses; `None` if it was not checked, as in a
    /// dry run.
    pub remaining: Option<Vec<OtherAccess>>,
}

pub(crate) async fn open(admin: &Admin, request: OpenRequest) -> Result<Opened, ChangeError> {
    let s3_url = &admin.outbound()?.s3_url;
    let BucketFolder { bucket, folder } = BucketFolder::new(&request.bucket, &request.folder)?;
    for _ in 0..ATTEMPTS {
        let current = admin.access.buckets.require(&bucket).await?;
        let settings = AccessSettings::read(&bucket, &current.settings)?;
        let opening = public::open_prefix(&settings.policy, &bucket, &folder, settings.block)
            .map_err(ChangeError::refused)?;
        if settings.is_blocked() && !request.lifts_block {
            return Err(ChangeError::Refused(format!(
                "bucket {bucket} blocks public access: if these objects are meant to be public, add --lift-block"
            )));
        }
        // The block is last, so that no failure leaves it lifted without the statement that remembers it.
        let mut changes = Vec::from_iter(settings.policy_change(&opening.policy)?);
        changes.extend(settings.block_change(with_blocks(
            settings.block,
            &opening.lifted,
            false,
        ))?);
        if !request.is_dry_run {
            if !admin.access.buckets.store(&current, &changes).await? {
                continue;
            }
            tracing::info!(bucket = request.bucket, folder, "made objects public");
        }
        let warning = settings.encrypts_with_kms().then(|| {
            "the bucket encrypts new objects with a KMS key: they stay closed unless unsigned requests may use the key".to_owned()
        });
        return Ok(Opened {
            url: format!("{s3_url}/{bucket}/{}", uri::encode_path(&folder)),
            bucket: request.bucket,
            folder,
            changed: !changes.is_empty(),
            lifts_block: settings.is_blocked(),
            warnings: Vec::from_iter(warning),
        });
    }
    Err(keeps_changing(&bucket))
}

pub(crate) async fn close(admin: &Admin, request: CloseRequest) -> Result<Closed, ChangeError> {
    let name = bucket_name(&request.bucket)?;
    for _ in 0..ATTEMPTS {
        let current = admin.access.buckets.require(&name).await?;
        let settings = AccessSettings::read(&name, &current.settings)?;
        let closing = public::close(&settings.policy, &name);
        let mut block = with_blocks(settings.block, &closing.lifted, true);
        // A manager would store its policy again, but never lifts a block.
        if !closing.removed.is_empty()
            && admin
                .access
                .manager_of(&current.bucket.owner)
                .await?
                .is_some()
        {
            block.block_public_policy = true;
            block.restrict_public_buckets = true;
        }
        let restores_block = block != settings.block;
        // The ACLs of objects cannot be found without reading every object.
        block.ignore_public_acls |= settings.has_public_acls();
        // The block returns before the statements that remember it go.
        let mut changes = Vec::from_iter(settings.block_change(block)?);
        changes.extend(settings.policy_change(&closing.policy)?);
        let mut remaining = None;
        if !request.is_dry_run {
            if !admin.access.buckets.store(&current, &changes).await? {
                continue;
            }
            tracing::info!(bucket = request.bucket, "made a bucket private");
            // A failure of this check must not hide the removed statements.
            let access = admin
                .access
                .grants
                .of_bucket(&Operator, &name, "", None)
                .await;
            remaining = access.ok().and_then(anonymous_access);
        }
        return Ok(Closed {
            bucket: request.bucket,
            removed: closing.removed,
            ignores_acls: settings.has_public_acls(),
            restores_block,
            has_website: current
                .settings
                .documents
                .contains_key(&DocumentKind::Website),
            remaining,
        });
    }
    Err(keeps_changing(&name))
}

/// Returns the rows for callers without a key; `None` if the list is incomplete.
pub(super) fn anonymous_access(access: Access) -> Option<Vec<OtherAccess>> {
    let mut rows = access.others;
    rows.retain(|row| row.who.kind == PersonKind::Everybody);
    (!access.is_incomplete).then_some(rows)
}
