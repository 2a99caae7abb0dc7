//! Publishes the state of the directories after each round.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use cairn_admin_api::Medium;
use cairn_admin_api::status::DirectoryStatus;
use cairn_startup::keys::master_key::Secrets;
use cairn_types::id::NodeId;

use super::Supervisor;
use crate::directories::{Directory, Presence, replica_count};

impl Supervisor {
    /// Publishes the state for `cairn admin` and for the `PoolKeeper`, and tends the copies of the master key.
    pub(crate) async fn publish(&mut self, secrets: &Secrets) {
        let published = self.status.borrow().directories.clone();
        // The rounds begin only after the master key has been checked against the metadata.
        let keys = secrets.clone();
        let may_write = self.progress.rounds > 0;
        let read = move |one: &Directory| {
            Some((
                medium_of(&one.path, &published)?,
                one.tend_master_key(&keys, may_write),
            ))
        };
        let facts = self.directories.in_each(Directory::is_present, read).await;
        secrets.forget_absent_copies(|path| facts.contains_key(path));
        let voters = self.replicas.voters();
        let holders = &self.directories.roster.holders;
        let is_current = |node: NodeId| {
            voters.contains(&node) && (holders.is_empty() || holders.contains(&node.get()))
        };
        // A replica judges its disk within seconds. If the hang lasts, the supervisor closes the replica.
        let is_ill = |one: &Directory| {
            self.replicas.is_ill(&one.meta_path())
                || (one.replica.is_some() && self.directories.hangs(one))
        };
        let directories = self.directories.expected().map(|one| DirectoryStatus {
            path: one.path.to_string_lossy().into_owned(),
            disk: one.disk_id(),
            is_for_metadata: one.is_for_metadata,
            is_present: one.is_present(),
            is_omitted: one.presence == Presence::Omitted,
            new_path: self
                .directories
                .new_path_for(one)
                .map(|path| path.to_string_lossy().into_owned()),
            other_history: match one.presence {
                Presence::Diverged(fork) => {
                    Some(fork.describe(&one.path, &self.directories.roster))
                }
                _ => None,
            },
            is_metadata_ill: is_ill(one),
            has_metadata: one.is_present()
                && !is_ill(one)
                && self
                    .replicas
                    .node_in(&one.meta_path())
                    .is_some_and(is_current),
            has_master_key: facts.get(&one.path).is_some_and(|facts| facts.1),
            master_key_warning: secrets.master_key_warning(&one.path),
            ..facts
                .get(&one.path)
                .map_or_else(DirectoryStatus::default, |facts| facts.0.clone().into())
        });
        let directories: Vec<_> = directories.collect();
        self.status.send_modify(|status| {
            status.directories = directories;
            status.metadata_copies_needed = voters.len().div_ceil(2);
            status.metadata_copies_wanted = replica_count(self.places().len());
            status.has_witness = self.directories.has_witness();
            status.master_key_source = secrets.master_key_source();
        });
    }
}

/// Returns the medium of a directory. Looks up its disks again only if its device has changed. Blocks.
fn medium_of(path: &Path, published: &[DirectoryStatus]) -> Option<Medium> {
    let device = std::fs::metadata(path).ok()?.dev();
    let known = published
        .iter()
        .find(|one| one.file_system == Some(device) && Path::new(&one.path) == path);
    known
        .map(DirectoryStatus::medium)
        .or_else(|| Medium::of(path))
}
