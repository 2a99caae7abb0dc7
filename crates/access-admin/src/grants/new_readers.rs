//! Finds the people who could read files in a new location, and could not where and when the files were before.
//!
//! A sender is cleared only by a proof: nothing that decides about the sender has changed, or for each real key, the
//! most that the sender might be allowed now is no more than the least that it was allowed before.

mod roles;
mod side;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_identity::Directory;
use cairn_policy::policy::Bound;
use cairn_policy::{CanonicalId, Identity};
use cairn_types::name::ObjectKey;
use futures::future::BoxFuture;

use super::{Grants, Holder};
use side::{Reader, Side};

/// Name of the senders without a key.
const EVERYBODY: &str = "everybody";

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

/// Names of the senders who are not cleared.
#[derive(Default)]
pub struct NewReaders {
    /// Senders who gain the right to read a file.
    pub certain: Vec<String>,
    /// Senders who may gain it, depending on conditions, sessions, the owners of objects, or who assumes a role.
    pub uncertain: Vec<String>,
}

/// Comparison in progress, which needs the keys of the files until it is decided.
pub struct ReaderComparison {
    former: Side,
    present: Side,
    /// Former owner of the bucket, if a file of somebody else might lose its owner, and so come under the bucket's rules.
    former_owner: Option<CanonicalId>,
    undecided: Vec<Sender>,
    readers: NewReaders,
}

/// Sender at both times. A reader that is `None` has only the rights of everybody.
struct Sender {
    name: String,
    former: Option<Reader>,
    present: Option<Reader>,
    /// Whether this is a role that others may assume than before.
    is_opened_role: bool,
}

/// User or role that exists now.
struct Member<'a> {
    holder: Holder<'a>,
    present: Identity,
    /// `None` if it did not exist before, or was suspended only then. An earlier namesake has another id.
    former: Option<(Holder<'a>, Identity)>,
}

impl Grants {
    /// Begins to compare who may read the files at `after` with who could at `before`. `trusted_owner` is the
    /// canonical id of an owner whose users and roles are left out. Whoever writes a policy can make this slow, so the
    /// caller needs a timeout.
    ///
    /// # Errors
    /// A policy or an identity cannot be read.
    pub fn compare_readers<'a>(
        &'a self,
        before: FileLocation<'a>,
        after: FileLocation<'a>,
        trusted_owner: Option<&'a str>,
    ) -> BoxFuture<'a, Result<ReaderComparison, ChangeError>> {
        Box::pin(async move {
            let former = Side::new(&*self.source, before, Bound::Lower).await?;
            let present = Side::new(&*self.source, after, Bound::Upper).await?;
            let is_same_location = present.is_like(&former);
            let mut comparison = ReaderComparison {
                former_owner: former.owner_with_acls().filter(|_| !is_same_location),
                former,
                present,
                undecided: Vec::new(),
                readers: NewReaders::default(),
            };
            if !is_same_location {
                comparison.add(Sender {
                    name: EVERYBODY.to_owned(),
                    former: None,
                    present: None,
                    is_opened_role: false,
                });
            }
            let members = self.members(before.directory, after.directory).await?;
            let opened = roles::opened(before.directory, after.directory, &members).await;
            for member in &members {
                tokio::task::yield_now().await;
                let is_opened = opened.contains(&member.holder.entity().id);
                let is_unchanged = is_same_location && !member.is_changed() && !is_opened;
                if is_unchanged || trusted_owner == Some(member.present.id.as_str()) {
                    continue;
                }
                let former = member.former.as_ref().filter(|_| !is_opened);
                let sender = Sender {
                    name: member.holder.person(after.directory).to_string(),
                    former: former
                        .map(|(holder, identity)| comparison.former.reader(*holder, identity)),
                    present: Some(comparison.present.reader(member.holder, &member.present)),
                    is_opened_role: is_opened && member.former.is_some(),
                };
                comparison.add(sender);
            }
            Ok(comparison)
        })
    }

    async fn members<'a>(
        &self,
        before: &'a Directory,
        after: &'a Directory,
    ) -> Result<Vec<Member<'a>>, ChangeError> {
        let mut members = Vec::new();
        for holder in Holder::all(after) {
            tokio::task::yield_now().await;
            let is_resumed = |earlier: &Holder<'_>| {
                earlier.person(before).is_suspended && !holder.person(after).is_suspended
            };
            let earlier = Holder::by_id(before, &holder.entity().id);
            let former = match earlier.filter(|earlier| !is_resumed(earlier)) {
                Some(earlier) => Some((earlier, earlier.identity(&self.identities, before)?)),
                None => None,
            };
            members.push(Member {
                holder,
                present: holder.identity(&self.identities, after)?,
                former,
            });
        }
        Ok(members)
    }
}

impl ReaderComparison {
    /// Whether no further key can change the result.
    pub fn is_decided(&self) -> bool {
        self.undecided.is_empty()
    }

    /// Compares the readers of one file, given its former key and the owner that was stored with it.
    pub fn examine<'a>(
        &'a mut self,
        former_key: &'a ObjectKey,
        owner: Option<&'a CanonicalId>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // A file without a valid new key is not restored.
            let Some(key) = self.present.counterpart(&self.former, former_key) else {
                return;
            };
            let owners = owner.zip(self.former_owner.as_ref());
            let is_foreign = owners.is_some_and(|(of_file, of_bucket)| of_file != of_bucket);
            for sender in std::mem::take(&mut self.undecided) {
                tokio::task::coop::consume_budget().await;
                let former = sender.former.as_ref();
                let present = sender.present.as_ref();
                if !self.present.bound_allows(present, &key)
                    || (!is_foreign && self.former.bound_allows(former, former_key))
                {
                    self.undecided.push(sender);
                    continue;
                }
                let is_certain = !sender.is_opened_role
                    && self.present.allows(present, &key)
                    && !self.former.allows(former, former_key);
                let is_everybody = present.is_none();
                if is_certain {
                    self.readers.certain.push(sender.name);
                } else {
                    self.readers.uncertain.push(sender.name);
                }
                if is_everybody {
                    self.undecided.clear();
                    return;
                }
            }
        })
    }

    /// Returns the result. Unless the comparison is decided, it must have examined all files.
    pub fn finish(self) -> NewReaders {
        self.readers
    }

    /// Adds a sender, unless it can read none of the files now, or could read all of them before.
    fn add(&mut self, sender: Sender) {
        let could_read_all = self.former_owner.is_none()
            && self.former.bound_for_all(sender.former.as_ref()) == Some(true);
        if !could_read_all && self.present.bound_for_all(sender.present.as_ref()) != Some(false) {
            self.undecided.push(sender);
        }
    }
}

impl Member<'_> {
    fn is_changed(&self) -> bool {
        let former = self.former.as_ref();
        former.is_none_or(|(_, identity)| *identity != self.present)
    }
}
