//! Finds the people who could read files in a new location, and could not where and when the files were before.
//!
//! A sender is cleared only by a proof: nothing that decides about the sender has changed, or for each real key, the
//! most that the sender might be allowed now is no more than the least that it was allowed before.

mod roles;
mod side;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_identity::Directory;
use cairn_policy::Identity;
use cairn_policy::policy::Bound;
use cairn_types::encryption::KmsParameters;
use cairn_types::name::ObjectKey;
use cairn_types::settings::ObjectSettings;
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
    /// Whether files may have owners and ACLs of their own here.
    pub has_object_acls: bool,
}

/// Names of the senders who are not cleared.
#[derive(Default)]
pub struct NewReaders {
    /// Senders who gain the right to read a file.
    pub certain: Vec<String>,
    /// Senders who may gain it, depending on conditions, sessions, the right to change an ACL, or who assumes a role.
    pub uncertain: Vec<String>,
}

/// Comparison in progress, which needs the keys of the files until it is decided.
pub struct ReaderComparison {
    former: Side,
    present: Side,
    undecided: Vec<Sender>,
    /// Senders who can gain a file only because of its own owner, ACL or KMS key.
    cleared_for_plain_files: Vec<Sender>,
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
                former,
                present,
                undecided: Vec::new(),
                cleared_for_plain_files: Vec::new(),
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
    /// Whether no further key can change the result of [`Self::finish`].
    pub fn is_decided(&self) -> bool {
        self.undecided.is_empty()
    }

    /// Compares the readers of one file, given its former key, and its owner, ACL and tags at both times.
    pub fn examine<'a>(
        &'a mut self,
        former_key: &'a ObjectKey,
        before: &'a ObjectSettings,
        after: &'a ObjectSettings,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // A file without a valid new key is not restored.
            let Some(key) = self.present.counterpart(&self.former, former_key) else {
                return;
            };
            let former_file = self.former.file(former_key, before);
            let file = self.present.file(&key, after);
            for sender in std::mem::take(&mut self.undecided) {
                tokio::task::coop::consume_budget().await;
                let former = sender.former.as_ref();
                let present = sender.present.as_ref();
                if !self.present.bound_allows(present, &file)
                    || self.former.bound_allows(former, &former_file)
                {
                    self.undecided.push(sender);
                    continue;
                }
                let is_certain = !sender.is_opened_role
                    && self.present.allows(present, &file)
                    && !self.former.allows(former, &former_file);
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

    /// Returns the senders who might read one file now, and were not certain to before. Each file with an owner, an ACL
    /// or a KMS key of its own needs this check, because [`Self::examine`] leaves out the KMS key, and the senders who
    /// are cleared for other files. The comparison must not have examined any file.
    pub fn new_readers_of<'a>(
        &'a self,
        former_key: &'a ObjectKey,
        before: &'a ObjectSettings,
        after: &'a ObjectSettings,
        kms: Option<&'a KmsParameters>,
    ) -> BoxFuture<'a, Vec<String>> {
        Box::pin(async move {
            let mut names = Vec::new();
            let Some(key) = self.present.counterpart(&self.former, former_key) else {
                return names;
            };
            let former_file = self.former.file(former_key, before).sealed_with(kms);
            let file = self.present.file(&key, after).sealed_with(kms);
            for sender in self.undecided.iter().chain(&self.cleared_for_plain_files) {
                tokio::task::coop::consume_budget().await;
                if self.present.bound_allows(sender.present.as_ref(), &file)
                    && !self
                        .former
                        .bound_allows(sender.former.as_ref(), &former_file)
                {
                    names.push(sender.name.clone());
                }
            }
            names
        })
    }

    /// Returns the result. Unless the comparison is decided, it must have examined all files.
    pub fn finish(self) -> NewReaders {
        self.readers
    }

    /// Adds a sender, who is undecided unless it can read no plain file now, or could read all of them before.
    fn add(&mut self, sender: Sender) {
        let could_read_all = self.former.bound_for_all(sender.former.as_ref()) == Some(true);
        let reads_none = self.present.bound_for_all(sender.present.as_ref()) == Some(false);
        if reads_none && !self.present.has_object_acls {
            return;
        }
        if could_read_all || reads_none {
            self.cleared_for_plain_files.push(sender);
        } else {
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
