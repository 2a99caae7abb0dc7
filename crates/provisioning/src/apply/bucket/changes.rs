//! Compares the required settings of a bucket with its current settings.

use cairn_policy::policy::Policy;
use cairn_s3::xml::public_access_block::parse_public_access_block;
use cairn_types::settings::{BucketSettings, DocumentKind, SettingChange};
use cairn_types::version::Versioning;

use crate::conflict::Conflict;
use crate::declaration::bucket::VersioningSpec;
use crate::declaration::bucket::validate::{DesiredBucket, DesiredLock, DesiredPolicy};

impl DesiredBucket {
    /// Makes the initial policy the required one, unless another policy is required. Only for a new bucket.
    pub(super) fn adopt_initial_policy(&mut self) {
        self.policy
            .get_or_insert_with(|| self.initial_policy.clone());
    }

    /// Returns the changes that turn `current` into the required settings, in the order in which they must be
    /// applied: Object Lock can be enabled only after versioning.
    pub(super) fn changes(&self, current: &BucketSettings) -> Result<Vec<SettingChange>, Conflict> {
        let mut changes = Vec::new();
        changes.extend(self.versioning_change(current)?);
        match (self.lock, current.lock) {
            (Some(DesiredLock::Off), Some(_)) => {
                let reason = "the bucket has Object Lock, which cannot be disabled";
                return Err(Conflict::of("lock", reason));
            }
            (Some(DesiredLock::On(lock)), before) if before != Some(lock) => {
                changes.push(SettingChange::Lock(lock));
            }
            _ => {}
        }
        if let Some(quota) = self.quota.filter(|quota| *quota != current.quota) {
            changes.push(SettingChange::Quota(quota));
        }
        for (kind, document) in self.documents.iter().cloned() {
            if document.as_ref() != current.documents.get(&kind) {
                changes.push(SettingChange::Document { kind, document });
            }
        }
        changes.extend(self.policy_change(current)?);
        Ok(changes)
    }

    fn versioning_change(
        &self,
        current: &BucketSettings,
    ) -> Result<Option<SettingChange>, Conflict> {
        let versioning = match (self.versioning, current.versioning) {
            (None, _) | (Some(VersioningSpec::Off), None) => return Ok(None),
            (Some(VersioningSpec::Enabled), _) => Versioning::Enabled,
            (Some(VersioningSpec::Suspended | VersioningSpec::Off), _) => Versioning::Suspended,
        };
        if versioning == Versioning::Suspended && current.lock.is_some() {
            let reason = "the bucket has Object Lock, so its versioning cannot be suspended";
            return Err(Conflict::of("versioning", reason));
        }
        let is_different = current.versioning != Some(versioning);
        Ok(is_different.then_some(SettingChange::Versioning(versioning)))
    }

    fn policy_change(&self, current: &BucketSettings) -> Result<Option<SettingChange>, Conflict> {
        match &self.policy {
            Some(DesiredPolicy::None) if current.policy.is_some() => {
                Ok(Some(SettingChange::Policy(None)))
            }
            Some(DesiredPolicy::Some { stored, parsed })
                if current.policy.as_ref() != Some(stored) =>
            {
                check_public_access(parsed, current)?;
                Ok(Some(SettingChange::Policy(Some(stored.clone()))))
            }
            _ => Ok(None),
        }
    }
}

/// Rejects a public policy if the bucket's public access block forbids it.
fn check_public_access(policy: &Policy, settings: &BucketSettings) -> Result<(), Conflict> {
    let Some(document) = settings.documents.get(&DocumentKind::PublicAccessBlock) else {
        return Ok(());
    };
    let block = parse_public_access_block(document.text()).map_err(|error| {
        let reason = format!("the bucket's public access block cannot be read: {error}");
        Conflict::of("policy", reason)
    })?;
    block.check_policy(policy).map_err(|error| {
        let reason = format!(
            "{error}: delete the bucket's public access block, or for a new bucket turn off s3.block_public_access"
        );
        Conflict::of("policy", reason)
    })
}
