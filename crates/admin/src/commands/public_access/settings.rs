//! Stored settings that decide about public access, and their changes.

use cairn_admin_api::ChangeError;
use cairn_policy::ownership::Ownership;
use cairn_policy::policy::{Attachment, Policy};
use cairn_policy::public_access::PublicAccessBlock;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_s3::xml::public_access_block::{parse_public_access_block, write_public_access_block};
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketPolicy, BucketSettings, Document, DocumentKind, SettingChange};
use serde_json::Value;

/// Policy, public access block and ownership controls of a bucket.
pub(crate) struct AccessSettings<'a> {
    name: &'a BucketName,
    stored: &'a BucketSettings,
    pub(crate) block: PublicAccessBlock,
    /// `null` if the bucket has none.
    pub(crate) policy: Value,
}

impl<'a> AccessSettings<'a> {
    pub(crate) fn read(
        name: &'a BucketName,
        stored: &'a BucketSettings,
    ) -> Result<Self, ChangeError> {
        let block = stored.documents.get(&DocumentKind::PublicAccessBlock);
        let block = block
            .map(|document| parse_public_access_block(document.text()))
            .transpose()
            .map_err(|_| unreadable("public access block", name))?;
        let policy = match &stored.policy {
            Some(policy) => serde_json::from_slice(policy.text.text())
                .map_err(|_| unreadable("policy", name))?,
            None => Value::Null,
        };
        Ok(Self {
            name,
            stored,
            block: block.unwrap_or_default(),
            policy,
        })
    }

    /// Whether the block stands in the way of a public policy.
    pub(crate) const fn is_blocked(&self) -> bool {
        self.block.block_public_policy || self.block.restrict_public_buckets
    }

    /// Whether a public ACL of the bucket or of an object would take effect.
    pub(crate) fn has_public_acls(&self) -> bool {
        let controls = self.stored.documents.get(&DocumentKind::OwnershipControls);
        let ownership =
            controls.and_then(|document| parse_ownership_controls(document.text()).ok());
        ownership.is_none_or(Ownership::has_acls) && !self.block.ignore_public_acls
    }

    /// Whether new objects get a KMS key, which unsigned requests may not use by default.
    pub(crate) fn encrypts_with_kms(&self) -> bool {
        let document = self.stored.documents.get(&DocumentKind::Encryption);
        document
            .is_some_and(|document| String::from_utf8_lossy(document.text()).contains("aws:kms"))
    }

    /// Returns the change that stores `block`; `None` if the bucket has it.
    pub(crate) fn block_change(
        &self,
        block: PublicAccessBlock,
    ) -> Result<Option<SettingChange>, ChangeError> {
        let text = (block != self.block).then(|| write_public_access_block(block));
        text.map(|text| document_change(DocumentKind::PublicAccessBlock, text))
            .transpose()
    }

    /// Returns the change that stores `policy`; `None` if the bucket has it.
    pub(crate) fn policy_change(
        &self,
        policy: &Value,
    ) -> Result<Option<SettingChange>, ChangeError> {
        if *policy == self.policy {
            return Ok(None);
        }
        if policy.is_null() {
            return Ok(Some(SettingChange::Policy(None)));
        }
        let name = self.name;
        let text = policy.to_string();
        Policy::parse(text.as_bytes(), Attachment::Bucket { name, is_lax: true }).map_err(
            |error| ChangeError::Refused(format!("change the policy of bucket {name}: {error}")),
        )?;
        let old = self.stored.policy.as_ref();
        Ok(Some(SettingChange::Policy(Some(BucketPolicy {
            text: Document::new(text.into()).map_err(ChangeError::refused)?,
            is_owner_locked_out: old.is_some_and(|old| old.is_owner_locked_out),
        }))))
    }
}

pub(crate) fn document_change(
    kind: DocumentKind,
    text: String,
) -> Result<SettingChange, ChangeError> {
    let document = Some(Document::new(text.into()).map_err(ChangeError::refused)?);
    Ok(SettingChange::Document { kind, document })
}

/// Returns the error for a stored setting that cannot be parsed.
pub(crate) fn unreadable(setting: &str, name: &BucketName) -> ChangeError {
    ChangeError::Refused(format!(
        "the {setting} of bucket {name} cannot be read: replace it first"
    ))
}
