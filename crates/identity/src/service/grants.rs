//! Removal of the grants to a vacant name from bucket policies, bucket ACLs and topic policies.
//!
//! These name their principals by text, so a namesake would inherit the grants. They are removed after a
//! deletion, and again before a name is taken, because the first removal may not have happened.

use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, MutateError};
use cairn_types::namespace::{Refusal, SettingsGuard};
use cairn_types::settings::{BucketPolicy, BucketSettings, Document, SettingChange};
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::IdentityService;
use crate::vacant_name::VacantName;
use crate::{IdentityError, Topic};

/// Maximum number of writes to the settings of one bucket, including those that meet a concurrent change.
const ATTEMPTS: usize = 16;

impl IdentityService {
    /// Returns a client for the buckets of the cluster.
    pub fn buckets(&self) -> Buckets {
        Buckets::new(self.shared.meta.clone())
    }

    /// Removes all grants to a name, unless somebody has it. Cost: one query per bucket.
    pub(super) fn remove_grants<'a>(
        &'a self,
        name: &'a VacantName,
    ) -> BoxFuture<'a, Result<(), IdentityError>> {
        Box::pin(async move {
            let buckets = self.buckets();
            let mut all = buckets.all_settings(None);
            while let Some(read) = all.try_next().await? {
                match self.clean_bucket(name, &buckets, read).await {
                    Err(IdentityError::Metadata(MutateError::Refused(Refusal::NoSuchBucket))) => {}
                    cleaned => cleaned?,
                }
            }
            while self.clean_one_topic(name).await? {}
            Ok(())
        })
    }

    async fn clean_bucket(
        &self,
        name: &VacantName,
        buckets: &Buckets,
        mut read: BucketWithSettings,
    ) -> Result<(), IdentityError> {
        for _ in 0..ATTEMPTS {
            let Some(change) = next_removal(name, &read.settings) else {
                return Ok(());
            };
            // Checked between the read and the guarded write, so that a new holder of the name loses no grant.
            if name.is_taken(&*self.latest().await?) {
                return Ok(());
            }
            let guarded = buckets.guarded(SettingsGuard {
                bucket: read.bucket.bucket,
                settings: read.settings.epoch,
            });
            match guarded.change_settings(&read.bucket, &change).await {
                Ok(_) => {
                    tracing::info!(bucket = %read.bucket.name, "removed the grants to a deleted principal");
                }
                Err(MutateError::Refused(Refusal::SettingsChanged)) => {}
                Err(error) => return Err(error.into()),
            }
            read = buckets.settings(&read.bucket).await?.value;
        }
        Err(IdentityError::Contended)
    }

    /// Returns `false` if no topic has a grant to remove.
    async fn clean_one_topic(&self, name: &VacantName) -> Result<bool, IdentityError> {
        let cleaning = self.change_without_barrier(|transaction| {
            let directory = transaction.directory();
            let cleaned = directory.all::<Topic>().find_map(|topic| {
                let policy = name.remove_from_policy(topic.policy.as_bytes())?;
                Some(Topic {
                    policy,
                    ..topic.clone()
                })
            });
            match cleaned {
                Some(topic) if !name.is_taken(directory) => transaction.put(topic).map(|()| true),
                _ => Ok(false),
            }
        });
        cleaning.await
    }
}

fn next_removal(name: &VacantName, settings: &BucketSettings) -> Option<SettingChange> {
    if let Some(acl) = settings
        .acl
        .as_ref()
        .and_then(|acl| name.remove_from_acl(acl))
    {
        return Some(SettingChange::Acl(acl));
    }
    let policy = settings.policy.as_ref()?;
    let text = Document::new(name.remove_from_policy(policy.text.text())?.into()).ok()?;
    let rest = (!text.text().is_empty()).then_some(BucketPolicy { text, ..*policy });
    Some(SettingChange::Policy(rest))
}
