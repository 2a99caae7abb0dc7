//! Decides what one key needs, and has it written.
//!
//! An object comes back as a new write. If all versions are requested, each missing one returns to its own place among
//! the versions of the key, with its id and date. A present object is never hidden, and is lost only with consent.

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Action, Plan, Restore};
use cairn_admin_api::printable::foreign;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_types::id::{Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::WriteCondition;
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::replication::Replica;

use super::copy::{Condition, Copier, Placement};
use super::destination::PresentKey;
use super::failure::Failure;
use super::readers::FileCheck;
use super::saved::Entry;

const OVERTAKEN: &str = "somebody else has changed the object during the restore";

const LOST: &str = "its data is lost, and cannot be repaired in place: choose to overwrite it";

/// Parameters that all keys of a step share.
pub(super) struct KeyRestorer<'a> {
    pub(super) copier: Copier<'a>,
    pub(super) restore: &'a Restore,
    pub(super) plan: &'a Plan,
    pub(super) file_check: FileCheck,
}

impl KeyRestorer<'_> {
    /// Returns the key that an entry is restored to, which may be invalid.
    pub(super) fn new_key(&self, entry: &Entry) -> String {
        let rest = entry.key.as_str().strip_prefix(&self.plan.from_path);
        format!("{}{}", self.plan.to_path, rest.unwrap_or_default())
    }

    /// Restores entries of one key, which are newest first. Returns the actions for each entry.
    pub(super) async fn restore(&self, entries: &[Entry]) -> Result<Vec<Vec<Action>>, ChangeError> {
        let Some(first) = entries.first() else {
            return Ok(Vec::new());
        };
        let name = self.new_key(first);
        let key = match ObjectKey::parse(&name) {
            Ok(key) => key,
            // The object that stands for a folder has no counterpart at the top of a bucket.
            Err(_) if name.is_empty() => return Ok(vec![Vec::new(); entries.len()]),
            Err(error) => return Ok(vec![vec![skip(error.to_string())]; entries.len()]),
        };
        let mut present = self.copier.destination.look_up(&key).await?;
        if self.restore.is_dry_run && !first.is_latest {
            // An earlier batch would have added the newer versions.
            present.newest = Order::new(u64::MAX);
        }
        let mut all = Vec::with_capacity(entries.len());
        for entry in entries {
            let mut actions = Vec::new();
            let treating = self.treat(entry, &key, &mut present, &mut actions);
            match Box::pin(treating).await {
                Ok(()) => {}
                Err(Failure::Skip(reason)) => actions.push(skip(foreign(reason))),
                Err(Failure::Overtaken) => actions.push(skip(OVERTAKEN.to_owned())),
                Err(Failure::Stop(error)) => return Err(error),
            }
            all.push(actions);
        }
        Ok(all)
    }

    async fn treat(
        &self,
        entry: &Entry,
        key: &ObjectKey,
        present: &mut PresentKey,
        actions: &mut Vec<Action>,
    ) -> Result<(), Failure> {
        if let Some(id) = entry.version {
            let is_on_top = id.order() > present.newest;
            if is_on_top || !self.copier.destination.has_version(key, id).await? {
                actions.push(self.add_version(entry, id, key, present).await?);
                present.newest = present.newest.max(id.order());
            } else if entry.len.is_some() && !(entry.is_latest && id.order() == present.newest) {
                // The current version is checked below.
                actions.extend(self.repair_earlier(entry, id, key).await?);
            }
            if is_on_top {
                return Ok(());
            }
        }
        if entry.is_latest && entry.len.is_some() {
            actions.extend(self.make_current(entry, key, present).await?);
        }
        Ok(())
    }

    /// Inserts a missing version or delete marker at its place.
    async fn add_version(
        &self,
        entry: &Entry,
        id: VersionId,
        key: &ObjectKey,
        present: &PresentKey,
    ) -> Result<Action, Failure> {
        let is_on_top = id.order() > present.newest;
        let identity = Replica {
            version: id,
            last_modified: entry.modified,
            etag: None,
        };
        let added = Action::AddVersion {
            version: id.to_string(),
            is_marker: entry.len.is_none(),
        };
        if entry.len.is_none() {
            if is_on_top && present.current.is_some() {
                return Err(Failure::skip(
                    "a delete marker would hide the present object",
                ));
            }
            if !self.restore.is_dry_run {
                self.copier.write_marker(key, &identity, entry).await?;
            }
            return Ok(added);
        }
        if is_on_top && !entry.is_latest {
            return Err(Failure::skip(
                "an earlier version would become current, because the newer one has not come back",
            ));
        }
        let saved = self.copier.saved.version(entry).await?;
        let placement = Placement {
            key,
            identity: Some(identity),
            condition: WriteCondition::Always,
            newest: present.newest,
        };
        self.copy(&saved, &placement).await?;
        Ok(if is_on_top {
            write_action(present)
        } else {
            added
        })
    }

    /// Checks the bytes of a version that is present, and repairs them if they are lost.
    async fn repair_earlier(
        &self,
        entry: &Entry,
        id: VersionId,
        key: &ObjectKey,
    ) -> Result<Option<Action>, Failure> {
        let saved = self.copier.saved.version(entry).await?;
        let repairing = self.copier.repair(key, id, &saved, self.restore.is_dry_run);
        Ok(match Box::pin(repairing).await? {
            Condition::Readable => None,
            Condition::Repaired => Some(Action::Repair),
            Condition::Lost => Some(skip(
                "the data of this version is lost, and cannot be repaired in place: restore it under another name"
                    .to_owned(),
            )),
        })
    }

    /// Writes the object of the point as the newest version, unless the key has an identical one that is readable.
    async fn make_current(
        &self,
        entry: &Entry,
        key: &ObjectKey,
        present: &PresentKey,
    ) -> Result<Option<Action>, Failure> {
        let destination = self.copier.destination;
        let saved = self.copier.saved.version(entry).await?;
        let mut refusal = Action::Keep;
        if let Some(current) = present
            .current
            .as_ref()
            .filter(|_| is_identical(present, &saved))
        {
            let repairing =
                self.copier
                    .repair(key, current.version, &saved, self.restore.is_dry_run);
            match Box::pin(repairing).await? {
                Condition::Readable => return Ok(None),
                Condition::Repaired => return Ok(Some(Action::Repair)),
                Condition::Lost => {
                    refusal = skip(format!("{LOST}{}", CommandLineNote("--overwrite")));
                }
            }
        }
        if !self.restore.overwrites && destination.would_lose(key, present).await? {
            return Ok(Some(refusal));
        }
        let placement = Placement {
            key,
            identity: None,
            condition: match &present.current {
                Some(current) => WriteCondition::IfMatch(current.etag.clone()),
                None => WriteCondition::IfAbsent,
            },
            newest: present.newest,
        };
        match self.copy(&saved, &placement).await {
            // The other writer may be an interrupted run of the same restore.
            Err(Failure::Overtaken) => {
                if !is_identical(&destination.look_up(key).await?, &saved) {
                    return Err(Failure::Overtaken);
                }
            }
            copied => copied?,
        }
        Ok(Some(write_action(present)))
    }

    /// Copies a version. A dry run only checks that this is possible.
    async fn copy(&self, saved: &ObjectVersion, placement: &Placement<'_>) -> Result<(), Failure> {
        let original = self.copier.prepare(saved).await?;
        if !self.restore.allows_new_readers {
            Box::pin(self.file_check.admit(&self.copier, self.plan, saved)).await?;
        }
        if self.restore.is_dry_run {
            return Ok(());
        }
        Box::pin(self.copier.write(original, placement)).await
    }
}

const fn skip(reason: String) -> Action {
    Action::Skip { reason }
}

const fn write_action(present: &PresentKey) -> Action {
    match present.current {
        Some(_) => Action::Replace,
        None => Action::Create,
    }
}

/// Whether the current object has the bytes, headers and tags of `saved`. Storage class, encryption, ACL and lock are
/// not compared, because a copy need not get those of its original.
fn is_identical(present: &PresentKey, saved: &ObjectVersion) -> bool {
    present.current.as_deref().is_some_and(|current| {
        let headers = ObjectHeaders {
            storage_class: saved.headers.storage_class,
            encryption: saved.headers.encryption.clone(),
            ..current.headers.clone()
        };
        current.len == saved.len
            && current.etag == saved.etag
            && headers == saved.headers
            && current.settings.tags == saved.settings.tags
    })
}
