//! Keeps a restore from giving files to somebody who could not read them at the time of the point.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_access_admin::grants::{FileLocation, NewReaders, ReaderComparison};
use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Cursor, Plan, Restore};
use cairn_admin_api::printable::foreign;
use cairn_admin_api::units::listed;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_identity::Directory;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_s3::replication::{Configuration, Rule};
use cairn_s3::xml::replication::parse_replication;
use cairn_types::encryption::EncryptionMode;
use cairn_types::object::ObjectVersion;
use cairn_types::settings::{BucketSettings, DocumentKind, ObjectSettings};
use tokio::sync::OnceCell;

use super::copy::Copier;
use super::destination::{RestoredAccess, has_acls};
use super::failure::Failure;
use super::new_bucket::NewBucket;
use super::saved::{Entry, PAGE_LEN_MAX, SavedBucket};
use super::store::{RunningStore, bucket_name};

/// Time after which the readers count as unknown. Whoever writes a policy can make each decision slow.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(10);

/// Check of the files that one step copies, if they have an owner, an ACL or a KMS key of their own.
///
/// A listing lacks ACLs and encryption. So [`check`] could find these files only by reading all records within its
/// timeout, which would refuse large folders that have no such file.
#[derive(Default)]
pub(super) struct FileCheck(OnceCell<ReaderComparison>);

/// Rules and users at the time of the point.
struct SavedAccess {
    bucket: BucketWithSettings,
    directory: Directory,
}

impl FileCheck {
    /// Skips a version that may have a new reader. The copy of a version with SSE-KMS keeps its key. Other versions may
    /// get the default key of the destination, which can only exclude readers.
    pub(super) async fn admit(
        &self,
        copier: &Copier<'_>,
        plan: &Plan,
        version: &ObjectVersion,
    ) -> Result<(), Failure> {
        let encryption = version.headers.encryption.as_deref();
        let kms = match encryption.map(|encryption| &encryption.mode) {
            Some(EncryptionMode::Kms(kms)) => Some(kms),
            _ => None,
        };
        let before = &version.settings;
        if kms.is_none() && before.owner.is_none() && before.acl.is_none() {
            return Ok(());
        }
        let store = &copier.destination.store;
        let comparison = self
            .0
            .get_or_try_init(|| begin_comparison(store, copier.saved, plan))
            .await?;
        let after = copier.destination.metadata(version).settings;
        let names = comparison
            .new_readers_of(&version.key, before, &after, kms)
            .await;
        if names.is_empty() {
            return Ok(());
        }
        Err(Failure::Skip(format!(
            "with its ACL, owner or KMS key, it may become readable for {}: restore to another bucket, or allow new \
             readers{note}",
            listed(&names),
            note = CommandLineNote("--to, --allow-new-readers")
        )))
    }
}

impl SavedAccess {
    async fn read(store: &RunningStore, saved: &SavedBucket<'_>) -> Result<Self, ChangeError> {
        let bucket = BucketWithSettings {
            bucket: Arc::new(saved.entry.clone()),
            settings: saved.settings().await?,
        };
        let directory = saved.point.directory(&store.identities).await?;
        Ok(Self { bucket, directory })
    }

    fn location<'a>(&'a self, plan: &'a Plan) -> Result<FileLocation<'a>, ChangeError> {
        Ok(FileLocation {
            bucket: &self.bucket,
            path: &plan.from_path,
            directory: &self.directory,
            has_object_acls: has_acls(&self.bucket.settings)?,
        })
    }
}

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
    let is_root = is_root(store, owner);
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
    if !plan.creates_bucket && owner != saved.entry.owner && !is_inherited {
        let described = if is_root { "the root user" } else { owner };
        notes.push(other_owner_note(restore, described)?);
    }
    let access = RestoredAccess::new(saved, plan, owner, &destination.settings).await?;
    let after = FileLocation {
        bucket: destination,
        path: &plan.to_path,
        directory: &directory,
        has_object_acls: access.has_old_access,
    };
    let mut concerns = Vec::new();
    match Box::pin(compare(store, saved, plan, after, &access)).await {
        Ok(readers) => concerns.extend(reader_concerns(name, &readers)),
        Err(ChangeError::Refused(reason)) => concerns.push(format!(
            "it is not known who gains access to these files in {name}, because {reason}"
        )),
        Err(error) => return Err(error),
    }
    concerns.extend(replication_concern(saved, destination, plan).await?);
    if concerns.is_empty() {
        return Ok(notes);
    }
    let concern = concerns.join("; ");
    if !restore.allows_new_readers {
        return Err(ChangeError::Refused(format!(
            "{concern}: restore to another bucket, or allow new readers{note}",
            note = CommandLineNote("--to, --allow-new-readers")
        )));
    }
    notes.push(format!("Warning: {concern}."));
    Ok(notes)
}

fn is_root(store: &RunningStore, owner: &str) -> bool {
    owner == store.identities.config().root.identity.id.as_str()
}

/// Returns the owner to whom the operator has consented by naming the destination. That is never the root user, as whom
/// all IAM users of the default account create buckets.
fn trusted_owner<'a>(
    store: &RunningStore,
    saved: &SavedBucket<'_>,
    destination: &'a BucketWithSettings,
    plan: &Plan,
) -> Option<&'a str> {
    let owner = destination.bucket.owner.as_str();
    (!plan.creates_bucket && owner != saved.entry.owner && !is_root(store, owner)).then_some(owner)
}

/// Returns the note on a bucket whose owner differs from that in the point. Anybody may have taken the name of a deleted
/// bucket, so the operator must have named such a bucket as the destination.
fn other_owner_note(restore: &Restore, owner: &str) -> Result<String, ChangeError> {
    if restore.to.is_none() && !restore.allows_new_readers {
        let name = &restore.bucket;
        return Err(ChangeError::Refused(format!(
            "bucket {name} now belongs to {owner}, who did not own it in the backup and would get its objects: restore \
             to another bucket, or allow new readers{note}",
            note = CommandLineNote(format_args!("name {name} as the destination"))
        )));
    }
    Ok(format!(
        "The objects go to {owner}, who did not own them in the backup."
    ))
}

/// Describes the buckets that replication would newly send the files to; `None` if there are none.
async fn replication_concern(
    saved: &SavedBucket<'_>,
    destination: &BucketWithSettings,
    plan: &Plan,
) -> Result<Option<String>, ChangeError> {
    // Former rules that cannot be parsed count as having sent nothing.
    let former = replication_of(&saved.settings().await?).unwrap_or_default();
    let Some(present) = replication_of(&destination.settings) else {
        return Ok(Some(format!(
            "it is not known where {} replicates these files to, because its rules cannot be parsed",
            plan.to_bucket
        )));
    };
    let receivers = Vec::from_iter(new_receivers(&former, &present, plan));
    Ok((!receivers.is_empty()).then(|| {
        format!(
            "{} replicates these files to {}, which did not get them at the time of the backup",
            plan.to_bucket,
            foreign(listed(&receivers))
        )
    }))
}

/// Returns the replication rules of a bucket, which may have none; `None` if its document cannot be parsed.
fn replication_of(settings: &BucketSettings) -> Option<Configuration> {
    match settings.documents.get(&DocumentKind::Replication) {
        Some(document) => parse_replication(document.text()).ok(),
        None => Some(Configuration::default()),
    }
}

/// Returns the ARNs of the buckets to which `present` sends restored keys whose originals `former` did not
/// certainly send there.
fn new_receivers(former: &Configuration, present: &Configuration, plan: &Plan) -> BTreeSet<String> {
    let mut receivers = BTreeSet::new();
    for rule in present.enabled_rules() {
        let prefix = rule.filter.prefix();
        let original = match prefix.strip_prefix(plan.to_path.as_str()) {
            Some(rest) if !plan.is_file => format!("{}{rest}", plan.from_path),
            _ if plan.to_path.starts_with(prefix) => plan.from_path.clone(),
            _ => continue,
        };
        let was_sent = former
            .enabled_rules()
            .any(|earlier| original.starts_with(earlier.filter.prefix()) && covers(earlier, rule));
        if !was_sent {
            receivers.insert(rule.destination.bucket.clone());
        }
    }
    receivers
}

/// Whether `earlier` sends all that `rule` sends, to the same receiver, apart from the prefixes of both.
fn covers(earlier: &Rule, rule: &Rule) -> bool {
    let mut required_tags = earlier.filter.tags.iter();
    earlier.destination.bucket == rule.destination.bucket
        && required_tags.all(|tag| rule.filter.tags.contains(tag))
        && (earlier.kms_objects == rule.kms_objects || earlier.kms_objects == Some(true))
}

/// Finds those who may read the files at `after`, and could not in the point. `Refused` means that this is unknown.
async fn compare(
    store: &RunningStore,
    saved: &SavedBucket<'_>,
    plan: &Plan,
    after: FileLocation<'_>,
    access: &RestoredAccess,
) -> Result<NewReaders, ChangeError> {
    let former = SavedAccess::read(store, saved).await?;
    let before = former.location(plan)?;
    let trusted_owner = trusted_owner(store, saved, after.bucket, plan);
    let comparing = async {
        let comparison = store.grants.compare_readers(before, after, trusted_owner);
        examine_files(comparison.await?, saved, plan, access).await
    };
    let compared = tokio::time::timeout(COMPARISON_TIMEOUT, comparing).await;
    compared.map_err(|_| {
        ChangeError::refused("there are too many files or policies to compare at once")
    })?
}

/// Begins to compare the point with the destination as it is now, or as a dry run would create it.
async fn begin_comparison(
    store: &RunningStore,
    saved: &SavedBucket<'_>,
    plan: &Plan,
) -> Result<ReaderComparison, ChangeError> {
    let name = bucket_name(&plan.to_bucket)?;
    let destination = match store.bucket(&name).await? {
        Some(present) => present,
        None => NewBucket::plan(store, saved, plan)
            .await?
            .preview(&saved.entry),
    };
    let owner = destination.bucket.owner.as_str();
    let access = RestoredAccess::new(saved, plan, owner, &destination.settings).await?;
    let directory = store.identities.latest().await?;
    let after = FileLocation {
        bucket: &destination,
        path: &plan.to_path,
        directory: &directory,
        has_object_acls: access.has_old_access,
    };
    let former = SavedAccess::read(store, saved).await?;
    let before = former.location(plan)?;
    let trusted_owner = trusted_owner(store, saved, &destination, plan);
    store
        .grants
        .compare_readers(before, after, trusted_owner)
        .await
}

/// Passes the plan's files to a comparison, until that is decided.
async fn examine_files(
    mut comparison: ReaderComparison,
    saved: &SavedBucket<'_>,
    plan: &Plan,
    access: &RestoredAccess,
) -> Result<NewReaders, ChangeError> {
    let mut cursor = Cursor::default();
    while !comparison.is_decided() {
        let (entries, has_more) = saved
            .entries(
                &plan.from_path,
                &cursor,
                PAGE_LEN_MAX,
                plan.has_all_versions,
            )
            .await?;
        let is_selected = |entry: &&Entry| !plan.is_file || entry.key.as_str() == plan.from_path;
        for entry in entries.iter().filter(is_selected) {
            let before = saved_settings(saved, entry, access).await?;
            let after = access.settings(&before);
            comparison.examine(&entry.key, &before, &after).await;
        }
        let Some(last) = entries.last().filter(|last| has_more && is_selected(last)) else {
            break;
        };
        last.key.as_str().clone_into(&mut cursor.after_key);
        cursor.after_version = last.version.map(|id| id.with_foreign(None).to_string());
    }
    Ok(comparison.finish())
}

/// Returns the settings of a file in the point. A listing lacks them, so they are read only if they can hide a new
/// reader: the ACL comes back, or the file had another owner than its bucket.
async fn saved_settings(
    saved: &SavedBucket<'_>,
    entry: &Entry,
    access: &RestoredAccess,
) -> Result<ObjectSettings, ChangeError> {
    let owner = entry.owner.as_ref();
    let is_foreign = owner.is_some_and(|owner| owner.as_str() != saved.entry.owner);
    if entry.len.is_none() || !(access.has_old_access || is_foreign) {
        return Ok(ObjectSettings::default());
    }
    Ok(saved.version(entry).await?.settings)
}

fn reader_concerns(bucket: &str, readers: &NewReaders) -> Vec<String> {
    let mut concerns = Vec::new();
    if !readers.certain.is_empty() {
        concerns.push(format!(
            "in {bucket}, these files become readable for {}, who could not read them at the time of the backup",
            listed(&readers.certain)
        ));
    }
    if !readers.uncertain.is_empty() {
        concerns.push(format!(
            "it is not known who gains access to these files in {bucket}, because the rules for {} differ from those \
             at the time of the backup, and depend on conditions, sessions, ACLs, or the trust of a role",
            listed(&readers.uncertain)
        ));
    }
    concerns
}

#[cfg(test)]
mod tests {
    use cairn_types::settings::{Document, InitialSettings};

    use super::*;

    fn rule(prefix: &str) -> Configuration {
        let text = format!(
            "<ReplicationConfiguration><Rule><Prefix>{prefix}</Prefix><Status>Enabled</Status><Destination>\
             <Bucket>arn:aws:s3:::partner</Bucket></Destination></Rule></ReplicationConfiguration>"
        );
        parse_replication(text.as_bytes()).unwrap()
    }

    #[test]
    fn unparsable_replication_rules_do_not_count_as_none() {
        let mut settings: BucketSettings = InitialSettings::default().into();
        assert!(replication_of(&settings).is_some());
        let text = "<ReplicationConfiguration><Rule>".to_owned();
        let document = Document::new(text.into()).unwrap();
        settings
            .documents
            .insert(DocumentKind::Replication, document);
        assert!(replication_of(&settings).is_none());
    }

    #[test]
    fn replication_of_tagged_files_is_no_proof_for_all_files() {
        let mut tagged = rule("");
        tagged.rules[0].filter.tags = vec![("share".to_owned(), "yes".to_owned())];
        let plan = Plan::default();
        assert_eq!(new_receivers(&tagged, &rule(""), &plan).len(), 1);
        assert!(new_receivers(&rule(""), &tagged, &plan).is_empty());
    }

    #[test]
    fn replication_counts_only_for_files_that_it_did_not_send_before() {
        for (former, present, from, to, is_new) in [
            (None, "shared/", "", "", true),
            (None, "shared/", "private/", "private/", false),
            (Some("shared/"), "shared/", "", "", false),
            (Some("shared/"), "shared/", "shared/a/", "shared/b/", false),
            (Some("shared/"), "shared/", "private/", "shared/old/", true),
            (Some("shared/a/"), "shared/", "", "", true),
        ] {
            let plan = Plan {
                from_path: from.to_owned(),
                to_path: to.to_owned(),
                ..Plan::default()
            };
            let former = former.map_or_default(rule);
            let receivers = new_receivers(&former, &rule(present), &plan);
            assert_eq!(receivers.len(), usize::from(is_new), "{from} to {to}");
        }
    }
}
