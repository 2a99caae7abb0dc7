//! Replication of one version: decides what the destination lacks, sends it, and records the result.

use cairn_s3::replication::Rule;
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::replication::{CopyState, RecordedCopy};
use cairn_types::time::Timestamp;
use futures::FutureExt;

use super::Pass;
use crate::error::{CopyError, if_present};
use crate::link::copy_reader::UNREADABLE;
use crate::source::Version;
use crate::state::Walk;
use crate::{Omission, native};

/// Work that a version needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    /// It has not been sent.
    Creation,
    /// The destination may have it.
    Check,
    /// The destination may have it, but may have lost its bytes.
    Proof,
    /// Only its tags, lock and ACL may be sent.
    Settings,
}

impl Pass {
    /// Brings the copy of a version up to date, for an entry of the feed or for a walk. Returns the reason if
    /// the rules leave the version out.
    pub(super) async fn replicate(
        &self,
        key: &ObjectKey,
        id: VersionId,
        is_null: bool,
        walk: Option<&Walk>,
    ) -> Result<Option<Omission>, CopyError> {
        let Some(version) = self.link.source.version(key, id, is_null).await? else {
            return Ok(None);
        };
        let rule = self.link.rules.of_version(key, version.object.as_deref());
        if let Ok(rule) = rule
            && let Some(need) = self.need(&version, rule, walk)
        {
            self.update(&version, is_null, rule, need).await?;
        }
        Ok(rule.err())
    }

    /// Sends a version, and records the result.
    async fn update(
        &self,
        version: &Version,
        is_null: bool,
        rule: &Rule,
        need: Need,
    ) -> Result<(), CopyError> {
        let link = &self.link;
        let key = &version.key;
        let id = version.id;
        let mut remote_id = link.remote_id(id, version.state.copy(&link.name));
        let mut sent = self.send(version, rule, need, &mut remote_id).boxed().await;
        let check = self.needs_last_attempt(rule, id, version.object.as_deref(), &sent);
        if check.boxed().await? {
            sent = self.send(version, rule, need, &mut remote_id).boxed().await;
        }
        if let (Ok(()), Some(object)) = (&sent, &version.object) {
            let tags = object
                .settings
                .tags
                .iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned()));
            self.results().state.last_copy = Some((key.as_str().to_owned(), tags.collect()));
        }
        let state = CopyState {
            destination: link.name.clone(),
            change: version.state.change,
            failure: self.settle(key, id, sent)?,
            foreign_version: remote_id.clone().filter(|_| !link.capabilities.is_native),
        };
        if version.state.copy(&link.name) == Some(&state) {
            return Ok(());
        }
        let copy = RecordedCopy {
            key: key.clone(),
            version: id,
            state,
        };
        let deletes = rule.version_deletions == Some(true);
        if link.capabilities.is_native && !deletes {
            return self.record(copy).await;
        }
        // Stored at once: the key's next version needs the foreign id, and so does the entry of a deletion.
        let exists = self.store(vec![copy]).await?;
        match remote_id {
            Some(remote_id) if !exists && deletes && !is_null => {
                self.delete(rule, key, id, &remote_id).await
            }
            _ => Ok(()),
        }
    }

    /// Removes the copy of a version.
    pub(super) async fn delete(
        &self,
        rule: &Rule,
        key: &ObjectKey,
        version: VersionId,
        remote_id: &str,
    ) -> Result<(), CopyError> {
        let attempt = || async {
            self.link.authorize(key, None).await?;
            let mut request = self.link.version(key, remote_id).delete();
            if self.link.capabilities.is_native {
                request = native::identified(request, version);
            }
            if_present(self.link.client.send(request).await)?;
            Ok(())
        };
        let mut sent = attempt().await;
        if self
            .needs_last_attempt(rule, version, None, &sent)
            .boxed()
            .await?
        {
            sent = attempt().await;
        }
        self.settle(key, version, sent).map(drop)
    }

    fn need(&self, version: &Version, rule: &Rule, walk: Option<&Walk>) -> Option<Need> {
        let state = &version.state;
        let name = &self.link.name;
        let is_resync = walk.is_some_and(|walk| walk.is_resync);
        let is_queued = |copy: &RecordedCopy| {
            copy.version == version.id
                && copy.key == version.key
                && copy.state.change >= state.change
        };
        let is_settled =
            state.current_copy(name).is_some() || self.results().copies.iter().any(is_queued);
        if (is_settled && !is_resync) || walk.is_some_and(|walk| !walk.covers(rule, state.change)) {
            return None;
        }
        if state.origin.is_replicated() && !walk.is_some_and(|walk| walk.includes_replicas) {
            let is_known = self.link.remote_id(version.id, state.copy(name)).is_some();
            return (is_known && rule.replica_modifications == Some(true) && state.change > 0)
                .then_some(Need::Settings);
        }
        // Downloads may cost money. But a copy that was unreadable must not count as complete without one.
        let failure = state.copy(name).and_then(|copy| copy.failure.as_ref());
        let may_read = self.link.capabilities.accepts_refills
            || walk.is_some_and(|walk| walk.downloads_copies)
            || failure.is_some_and(|reason| reason.contains(UNREADABLE));
        Some(match state.copy(name) {
            None if walk.is_none() => Need::Creation,
            _ if is_resync && may_read => Need::Proof,
            _ if is_resync => Need::Check,
            Some(copy) if copy.failure.is_none() => Need::Settings,
            _ => Need::Check,
        })
    }

    /// Sets `remote_id` as soon as the copy exists, so that it is recorded even if its settings are refused.
    async fn send(
        &self,
        version: &Version,
        rule: &Rule,
        need: Need,
        remote_id: &mut Option<String>,
    ) -> Result<(), CopyError> {
        let object = version.object.as_deref();
        self.link.authorize(&version.key, object).await?;
        let is_absent = match (need, &*remote_id) {
            (Need::Settings, _) => false,
            (Need::Check | Need::Proof, Some(id)) => {
                self.link.head(&version.key, id, object).await?.is_none()
            }
            (Need::Check | Need::Proof | Need::Creation, _) => true,
        };
        if is_absent && self.link.capabilities.is_native {
            let creating = self.create(version, rule).boxed();
            self.link
                .while_authorized(&version.key, object, creating)
                .await?;
        } else if is_absent {
            let creating = self.create_foreign(version, rule).boxed();
            *remote_id = self
                .link
                .while_authorized(&version.key, object, creating)
                .await?;
        }
        let (Some(object), Some(id)) = (object, remote_id) else {
            return Ok(());
        };
        if need == Need::Proof && !is_absent {
            self.verify(version, object, rule, id).boxed().await?;
        }
        // Also after a creation: an earlier attempt may have made the copy, with the settings of that time.
        if need == Need::Settings || version.state.settings_changed > Timestamp::default() {
            self.send_settings(version, &object.settings, id).await?;
        }
        // ACLs have no time of change, so that of a replica could overwrite a newer one.
        if (is_absent || !version.state.origin.is_replicated())
            && !self.link.send_acl(object, rule, id).await?
        {
            self.results().state.count([Omission::Acl]);
        }
        Ok(())
    }
}
