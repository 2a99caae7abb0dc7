//! Finds the people who could read files in a new location, and could not where and when the files were before.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_identity::Directory;
use cairn_policy::Identity;
use cairn_runtime::timer_now;
use cairn_types::name::ObjectKey;
use futures::future::BoxFuture;

use super::probe::{Probe, UsualConditions};
use super::{Grants, Holder, Person, held};

/// Time after which a comparison is given up. Whoever writes a policy can make each decision slow.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(5);

/// Folder or file, with all that decides who may read it.
#[derive(Clone, Copy)]
pub struct FileLocation<'a> {
    /// Bucket with its policy and ACL. It need not exist.
    pub bucket: &'a BucketWithSettings,
    /// Folder with its final slash, one key, or empty.
    pub path: &'a str,
    /// Users and roles with their policies and grants.
    pub directory: &'a Directory,
}

/// Senders who gain the right to read.
pub enum NewReaders {
    /// Requests without a key gain it.
    Everybody,
    /// These users and roles gain it. The list may be empty.
    People(Vec<Person>),
}

impl Grants {
    /// Compares who may read the files at `after` with who could at `before`. The ACLs and tags of single objects do
    /// not count. `trusted_owner` is the canonical id of an owner whose users and roles are left out.
    ///
    /// # Errors
    /// `Refused` if that takes too long, or the metadata is unavailable.
    pub fn new_readers<'a>(
        &'a self,
        before: FileLocation<'a>,
        after: FileLocation<'a>,
        trusted_owner: Option<&'a str>,
    ) -> BoxFuture<'a, Result<NewReaders, ChangeError>> {
        Box::pin(async move {
            let deadline = timer_now() + COMPARISON_TIMEOUT;
            let conditions = UsualConditions::new(&*self.source)?;
            let former_rules = self.source.rules(before.bucket, None).await?;
            let present_rules = self.source.rules(after.bucket, None).await?;
            let former = Probe {
                bucket: &before.bucket.bucket.name,
                path: before.path,
                rules: &*former_rules,
                conditions: &conditions,
                identity: None,
                with_own: true,
            };
            let present = Probe {
                bucket: &after.bucket.bucket.name,
                path: after.path,
                rules: &*present_rules,
                ..former
            };
            if gains(former, present, &[]) {
                return Ok(NewReaders::Everybody);
            }
            let mut people = Vec::new();
            for holder in Holder::all(after.directory) {
                tokio::task::yield_now().await;
                if timer_now() > deadline {
                    return Err(ChangeError::refused(
                        "the policies take too long to compare",
                    ));
                }
                let identity = holder.identity(&self.identities, after.directory)?;
                if trusted_owner == Some(identity.id.as_str()) {
                    continue;
                }
                // Ids are never reused, so a later user of the same name had only the rights of everybody.
                let earlier = Holder::by_id(before.directory, &holder.entity().id);
                let earlier = earlier.map(|one| one.identity(&self.identities, before.directory));
                let earlier = earlier.transpose()?;
                let mut grants = held::entries(holder.permissions());
                grants.retain(|grant| grant.bucket == present.bucket.as_str());
                let folders: Vec<_> = grants.into_iter().map(|grant| grant.folder).collect();
                let present = sent_by(present, Some(&identity));
                if gains(sent_by(former, earlier.as_ref()), present, &folders) {
                    people.push(holder.person(after.directory));
                }
            }
            Ok(NewReaders::People(people))
        })
    }
}

const fn sent_by<'a>(probe: Probe<'a>, identity: Option<&'a Identity>) -> Probe<'a> {
    Probe { identity, ..probe }
}

/// Whether the sender may read a key of `present`, and could not read its counterpart in `former`. `folders` are those
/// of the sender's grants in the present bucket.
fn gains(former: Probe<'_>, present: Probe<'_>, folders: &[String]) -> bool {
    let moved = |key: &ObjectKey, from: &str, to: &str| {
        let rest = key.as_str().strip_prefix(from)?;
        ObjectKey::parse(&format!("{to}{rest}")).ok()
    };
    let mut keys = present.keys();
    let reached = folders.iter().filter(|one| present.is_reached_by(one));
    keys.extend(reached.filter_map(|folder| present.key_in(folder)));
    for key in former.keys() {
        keys.extend(moved(&key, former.path, present.path));
    }
    keys.iter().any(|key| {
        let counterpart = moved(key, present.path, former.path);
        counterpart.is_some_and(|counterpart| present.reading(key) > former.reading(&counterpart))
    })
}
