//! Files on the disks, as found by listing them and changed since.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_crypto::KeyRing;
use cairn_runtime::{random, threads};
use cairn_types::id::DiskId;
use futures::future::join_all;

use super::edition::Edition;
use super::placement::Target;
use super::service::{self, Action, Disks, PieceReply};

/// Disks that have the pieces of one edition, by the index of the piece.
pub(crate) type Holders = BTreeMap<usize, DiskId>;

pub(crate) struct Inventory {
    disks: Arc<dyn Disks>,
    keys: KeyRing,
    pub(crate) files: BTreeMap<String, BTreeMap<Edition, Holders>>,
    /// Disks that were listed, and have not failed since.
    pub(crate) working: BTreeSet<DiskId>,
    /// Last failure of any disk.
    pub(crate) failure: Option<String>,
}

impl Inventory {
    /// Lists the pieces of all disks in `ids` at once. A disk that fails is left out of `working`.
    pub(crate) async fn scan(disks: Arc<dyn Disks>, ids: &[DiskId], keys: KeyRing) -> Self {
        let lists = join_all(ids.iter().map(|disk| service::list(disks.as_ref(), *disk))).await;
        let mut inventory = Self {
            disks,
            keys,
            files: BTreeMap::new(),
            working: ids.iter().copied().collect(),
            failure: None,
        };
        for (&disk, names) in ids.iter().zip(lists) {
            let names = inventory.record(disk, names).unwrap_or_default();
            for (file, edition, index) in names.iter().filter_map(|name| Edition::parse(name)) {
                inventory.holders(&file, edition).insert(index, disk);
            }
        }
        inventory
    }

    /// Returns the newest edition of a file that has enough pieces and a known key.
    pub(crate) fn current(&self, file: &str) -> Option<(Edition, &Holders)> {
        let editions = self.files.get(file)?.iter();
        editions
            .map(|(edition, holders)| (*edition, holders))
            .rfind(|(edition, holders)| {
                holders.len() >= edition.profile.k() && self.keys.get(edition.key).is_some()
            })
    }

    /// Like `BackupStore::list`. Leaves out the files that have no current edition.
    pub(crate) fn list(&self, folder: &str) -> Vec<String> {
        let files = self.files.range(folder.to_owned()..);
        let files = files.map_while(|(file, _)| Some((file, file.strip_prefix(folder)?)));
        let readable = files.filter(|(file, _)| self.current(file).is_some());
        let names: BTreeSet<_> = readable
            .filter_map(|(_, rest)| rest.split('/').next())
            .collect();
        names.into_iter().map(str::to_owned).collect()
    }

    /// Returns the content of a file; `None` if it is missing or damaged. Reads all pieces, and removes the damaged
    /// ones, so that the next upkeep replaces them.
    pub(crate) async fn read(&mut self, file: &str) -> io::Result<Option<Bytes>> {
        let Some((edition, holders)) = self.current(file) else {
            return Ok(None);
        };
        let mut pieces = BTreeMap::new();
        let mut damaged = Holders::new();
        let holders = holders.clone();
        let mut silent = 0;
        for (index, disk, reply) in self
            .call_each(file, edition, &holders, &|_| Action::Read(true))
            .await
        {
            match reply.map(|reply| reply.content) {
                Some(Some(piece)) => drop(pieces.insert(index, piece)),
                Some(None) => drop(damaged.insert(index, disk)),
                None => silent += 1,
            }
        }
        if pieces.len() < edition.profile.k() {
            return if silent > 0 {
                Err(self.too_few_disks())
            } else {
                Ok(None)
            };
        }
        self.remove_pieces(file, edition, &damaged).await;
        let pieces = (0..edition.profile.width())
            .map(|index| pieces.remove(&index))
            .collect();
        let key = self.keys.get(edition.key);
        let file = file.to_owned();
        Ok(threads::spawn_blocking(move || edition.decode(&file, pieces, &key?)).await?)
    }

    /// Stores a new edition of a file on the working disks of `target`. Returns whether a write quorum has it.
    pub(crate) async fn write(
        &mut self,
        file: &str,
        content: Bytes,
        target: &Target,
    ) -> io::Result<bool> {
        let last = self.files.get(file).and_then(BTreeMap::last_key_value);
        let count = last.map_or(0, |(edition, _)| edition.number >> 32) + 1;
        let number = count << 32 | u64::from(random::u32());
        let key = self.keys.keys().swap_remove(0);
        let name = file.to_owned();
        let profile = target.profile;
        let encode = move || Edition::encode(&name, &content, number, &key, profile);
        let (edition, pieces) = threads::spawn_blocking(encode).await?;
        let action = |index: usize| {
            Action::Write(
                pieces
                    .get(index)
                    .cloned()
                    .expect("a target has one disk for each piece"),
            )
        };
        let replies = self
            .call_each(file, edition, &target.holders, &action)
            .await
            .into_iter();
        let stored: Holders = replies
            .filter_map(|(index, disk, reply)| reply.map(|_| (index, disk)))
            .collect();
        if stored.len() < target.quorum {
            self.remove_pieces(file, edition, &stored).await;
            return Ok(false);
        }
        *self.holders(file, edition) = stored;
        Ok(true)
    }

    /// Removes the selected editions of a file. Pieces on disks that fail turn up again in a later scan.
    pub(crate) async fn remove(
        &mut self,
        file: &str,
        is_selected: &(dyn Fn(Edition, &Holders) -> bool + Sync),
    ) {
        for (edition, holders) in self.files.get(file).cloned().unwrap_or_default() {
            if is_selected(edition, &holders) {
                self.remove_pieces(file, edition, &holders).await;
            }
        }
    }

    pub(crate) fn too_few_disks(&self) -> io::Error {
        let cause = self.failure.as_deref().unwrap_or("none is registered");
        io::Error::other(format!("too few storage disks are available ({cause})"))
    }

    async fn remove_pieces(&mut self, file: &str, edition: Edition, pieces: &Holders) {
        self.call_each(file, edition, pieces, &|_| Action::Remove(true))
            .await;
        self.holders(file, edition)
            .retain(|index, _| !pieces.contains_key(index));
        if let Some(editions) = self.files.get_mut(file) {
            editions.retain(|_, holders| !holders.is_empty());
            if editions.is_empty() {
                self.files.remove(file);
            }
        }
    }

    /// Sends one request for each piece, all at once. Returns the indexes and disks with their replies.
    async fn call_each(
        &mut self,
        file: &str,
        edition: Edition,
        holders: &Holders,
        action: &(dyn Fn(usize) -> Action + Sync),
    ) -> Vec<(usize, DiskId, Option<PieceReply>)> {
        let mut calls = Vec::new();
        for (&index, &disk) in holders {
            calls.push(service::call(
                self.disks.as_ref(),
                disk,
                edition.piece_name(file, index),
                action(index),
            ));
        }
        let replies = join_all(calls).await.into_iter().zip(holders);
        replies
            .map(|(reply, (&index, &disk))| (index, disk, self.record(disk, reply)))
            .collect()
    }

    /// Returns the value of a success. After a failure, the disk no longer counts as working.
    fn record<T>(&mut self, disk: DiskId, result: io::Result<T>) -> Option<T> {
        if let Err(error) = &result {
            self.working.remove(&disk);
            self.failure = Some(error.to_string());
        }
        result.ok()
    }

    fn holders(&mut self, file: &str, edition: Edition) -> &mut Holders {
        self.files
            .entry(file.to_owned())
            .or_default()
            .entry(edition)
            .or_default()
    }
}
