//! Sealing of stored data keys with the newest version of their key. No object data is read or written.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use bytes::Bytes;
use cairn_types::id::{BucketId, GroupId};
use cairn_types::key_names::is_key_name;
use cairn_types::namespace::data::{ListedDataKey, ResealedDataKey};
use futures::future::BoxFuture;
use futures::future::join_all;

use crate::envelope::{Envelope, KeyOrigin};
use crate::keys::context;
use crate::provider::{IssuedKey, KeyRequest};
use crate::{KeyError, Keys};

/// Number of data keys that are opened concurrently and stored by one command. It is small because the command
/// rewrites whole versions, including inline bytes.
const BATCH: usize = 50;

/// Result of resealing one page of a bucket's data keys. The counts cover only the named key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResealedPage {
    /// Number of data keys that were sealed again.
    pub resealed: u64,
    /// Number of data keys that were under the newest version already.
    pub current: u64,
    /// Number of data keys that stay as they are, because the version that seals them is lost or retired.
    pub unreadable: u64,
    /// Position of the next page; `None` after the last one.
    pub next: Option<Bytes>,
}

impl Keys {
    /// Checks that a provider has an enabled key with this name.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn check<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), KeyError>> {
        Box::pin(async move {
            if !is_key_name(name) {
                return Err(KeyError::NotFound(name.to_owned()));
            }
            let may_reuse = false;
            self.issue(KeyRequest { name, may_reuse }).await.map(drop)
        })
    }

    /// Seals again those data keys of one page that are under older versions of the key `name`. `from` is
    /// empty for the first page of a bucket in a data group.
    ///
    /// # Errors
    /// The key cannot be used, or a metadata request fails. Repeating or cancelling the call is harmless.
    pub fn reseal_page<'a>(
        &'a self,
        name: &'a str,
        group: GroupId,
        bucket: BucketId,
        from: Bytes,
    ) -> BoxFuture<'a, Result<ResealedPage, KeyError>> {
        Box::pin(async move {
            let (entries, next) = self.stored.data_keys(group, bucket, from).await?;
            let mut page = ResealedPage {
                next,
                ..ResealedPage::default()
            };
            let mut newest = HashMap::new();
            let mut outdated = Vec::new();
            for entry in &entries {
                let envelope = Envelope::parse(&entry.encryption.sealed_key);
                let Some(envelope) = envelope.filter(|envelope| envelope.name == name) else {
                    continue;
                };
                let provider = self.provider(envelope.origin)?;
                let may_reuse = false;
                let issued = match newest.entry(envelope.origin) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(slot) => {
                        slot.insert(provider.issue(KeyRequest { name, may_reuse }).await?)
                    }
                };
                if provider.version(envelope.reference) < provider.version(&issued.reference) {
                    outdated.push((entry, envelope.origin, issued.clone()));
                } else {
                    page.current += 1;
                }
            }
            for batch in outdated.chunks(BATCH) {
                let mut resealing = Vec::new();
                let mut keys = Vec::new();
                for (entry, origin, issued) in batch {
                    resealing.push(self.reseal(entry, *origin, name, issued));
                }
                for result in join_all(resealing).await {
                    match result {
                        Ok(key) => keys.push(key),
                        Err(
                            KeyError::Damaged | KeyError::Disabled(_) | KeyError::OtherMasterKey(_),
                        ) => page.unreadable += 1,
                        Err(error) => return Err(error),
                    }
                }
                if !keys.is_empty() {
                    page.resealed += keys.len() as u64;
                    self.stored.reseal(group, keys).await?;
                }
            }
            Ok(page)
        })
    }

    async fn reseal(
        &self,
        entry: &ListedDataKey,
        origin: KeyOrigin,
        name: &str,
        issued: &IssuedKey,
    ) -> Result<ResealedDataKey, KeyError> {
        let key = self.open(&entry.encryption, None).await?;
        Ok(ResealedDataKey {
            holder: entry.holder.clone(),
            old: entry.encryption.sealed_key.clone(),
            new: Envelope::seal(origin, name, issued, &key, context(&entry.encryption.mode)),
        })
    }
}
