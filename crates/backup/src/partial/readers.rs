//! Keeps a restore from giving files to somebody who could not read them at the time of the point.

use std::sync::Arc;

use cairn_access_admin::grants::{FileLocation, NewReaders};
use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Plan, Restore};
use cairn_admin_api::units::listed;
use cairn_cluster_client::settings::BucketWithSettings;

use super::saved::SavedBucket;
use super::store::RunningStore;

/// Number of new readers that a message names.
const NAMED_MAX: usize = 5;

/// Returns the notes on who gets the files in `destination`, which exists unless the plan creates it. Refuses a restore
/// that gives them to others than before, unless the operator has allowed that.
pub(super) async fn check(
    store: &RunningStore,
    saved: &SavedBucket<'_>,
    destination: &BucketWithSettings,
    restore: &Restore,
    plan: &Plan,
) -> Result<Vec<String>, ChangeError> {
    let directory = store.identities.latest().await?;
    let name = &plan.to_bucket;
    let owner = destination.bucket.owner.as_str();
    let is_root = owner == store.identities.config().root.identity.id.as_str();
    let mut notes = Vec::new();
    let is_namesake = !plan.creates_bucket
        && destination.bucket.name == saved.entry.name
        && destination.bucket.bucket != saved.entry.bucket;
    if is_namesake {
        notes.push(format!(
            "The present bucket {name} was created after the backup."
        ));
    }
    // A restore itself gives the bucket of a deleted owner to the root user.
    let is_inherited = is_root && directory.owner_id(&saved.entry.owner).is_none();
    let has_other_owner = !plan.creates_bucket && owner != saved.entry.owner && !is_inherited;
    if has_other_owner {
        let described = if is_root { "the root user" } else { owner };
        notes.push(other_owner_note(restore, described)?);
    }
    // Naming a bucket consents to its owner. But all IAM users of the default account create buckets as the root user.
    let trusted_owner = (has_other_owner && !is_root).then_some(owner);
    let after = FileLocation {
        bucket: destination,
        path: &plan.to_path,
        directory: &directory,
    };
    let concern = match Box::pin(compare(store, saved, plan, after, trusted_owner)).await {
        Ok(None) => return Ok(notes),
        Ok(Some(readers)) => format!(
            "in {name}, these files become readable for {readers}, who could not read them at the time of the backup"
        ),
        Err(ChangeError::Refused(reason)) => {
            format!("it is not known who gains access to these files in {name}, because {reason}")
        }
        Err(error) => return Err(error),
    };
    if !restore.allows_new_readers {
        return Err(ChangeError::Refused(format!(
            "{concern}: restore to another bucket with --to, or pass --allow-new-readers"
        )));
    }
    notes.push(format!("Warning: {concern}."));
    Ok(notes)
}

/// Returns the note on a bucket whose owner differs from that in the point. Anybody may have taken the name of a deleted
/// bucket, so the operator must have named such a bucket as the destination.
fn other_owner_note(restore: &Restore, owner: &str) -> Result<String, ChangeError> {
    if restore.to.is_none() && !restore.allows_new_readers {
        let name = &restore.bucket;
        return Err(ChangeError::Refused(format!(
            "bucket {name} now belongs to {owner}, who did not own it in the backup and would get its objects: restore \
             to another bucket, or name {name} as the destination"
        )));
    }
    Ok(format!(
        "The objects go to {owner}, who did not own them in the backup."
    ))
}

/// Names those who may read the files at `after`, and could not in the point; `None` if there is nobody.
async fn compare(
    store: &RunningStore,
    saved: &SavedBucket<'_>,
    plan: &Plan,
    after: FileLocation<'_>,
    trusted_owner: Option<&str>,
) -> Result<Option<String>, ChangeError> {
    let bucket = BucketWithSettings {
        bucket: Arc::new(saved.entry.clone()),
        settings: saved.settings().await?,
    };
    let directory = saved.point.directory(&store.identities).await?;
    let before = FileLocation {
        bucket: &bucket,
        path: &plan.from_path,
        directory: &directory,
    };
    Ok(
        match store
            .grants
            .new_readers(before, after, trusted_owner)
            .await?
        {
            NewReaders::Everybody => Some("everybody".to_owned()),
            NewReaders::People(people) => {
                let first = people.iter().take(NAMED_MAX);
                let mut names: Vec<_> = first.map(ToString::to_string).collect();
                if people.len() > NAMED_MAX {
                    names.push(format!("{} more", people.len() - NAMED_MAX));
                }
                (!names.is_empty()).then(|| listed(&names))
            }
        },
    )
}
