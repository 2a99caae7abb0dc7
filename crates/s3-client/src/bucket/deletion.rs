//! Deletion of named objects that also frees their space in a bucket with versioning.
//!
//! Only the versions of a name that the caller deletes go. Versions that somebody else has hidden stay, as their only
//! way back. A lifecycle rule for noncurrent versions is the operator's choice to keep them for a while, and stands. If
//! the key may not read the rules, there may be one, so the versions stay.

use std::io;
use std::time::Duration;

use cairn_runtime::{polling, timer_now};
use cairn_s3::xml::Reply;
use futures::TryStreamExt;
use http::Method;
use tokio::time::Instant;

use super::Bucket;
use crate::error::if_found;
use crate::{Request, Response, Version};

/// Age at which the lifecycle rules are read again.
const RULES_INTERVAL: Duration = Duration::from_mins(1);

/// Maximum number of versions of one name that a deletion removes.
const VERSIONS_MAX: usize = 10_000;

/// Fate of the space of a deleted object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// The space is free, or a lifecycle rule will free it.
    Freed,
    /// A delete marker hides the object, because a lock, a rule or a lacking permission keeps its versions.
    Kept,
}

/// Effect of a bucket's lifecycle rules on the noncurrent versions under a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum VersionRules {
    /// No rule concerns these versions, so a deletion removes them.
    Absent,
    /// A rule expires some of them. The operator has chosen to keep versions, so all stay.
    ExpireSome,
    /// A rule expires all of them.
    ExpireAll,
    /// The server refuses to return the rules, so the versions stay.
    Unreadable,
}

/// Last reading of the lifecycle rules of a bucket that has turned out to keep versions.
#[derive(Clone, Copy)]
pub(super) struct VersionExpiry {
    read_at: Instant,
    rules: VersionRules,
}

impl Bucket {
    /// Deletes an object, if it exists, with all its versions.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the plain deletion.
    pub async fn delete(&self, name: &str) -> io::Result<Space> {
        let is_versioned = self.version_expiry.lock().is_some();
        // Without a marker, an object stays visible until its space is free, so an interrupted deletion is repeated.
        if is_versioned
            && self.version_rules().await? == VersionRules::Absent
            && self.delete_versions(name).await? == Space::Freed
        {
            return Ok(Space::Freed);
        }
        let request = self.request(Method::DELETE, name);
        let response = if_found(self.client.send(request).await)?;
        let is_hidden = response.as_ref().is_some_and(Response::is_delete_marker);
        if !is_hidden {
            return Ok(Space::Freed);
        }
        match self.version_rules().await? {
            VersionRules::ExpireAll => Ok(Space::Freed),
            VersionRules::Absent if !is_versioned => self.delete_versions(name).await,
            VersionRules::Absent | VersionRules::ExpireSome | VersionRules::Unreadable => {
                Ok(Space::Kept)
            }
        }
    }

    /// Returns the effect of the lifecycle rules under the prefix. Call this only for a bucket with versioning.
    ///
    /// # Errors
    /// When the server does not reply, or fails.
    pub async fn version_rules(&self) -> io::Result<VersionRules> {
        let known = *self.version_expiry.lock();
        if let Some(known) =
            known.filter(|known| timer_now() - known.read_at < polling::scaled(RULES_INTERVAL))
        {
            return Ok(known.rules);
        }
        let request = Request::bucket(Method::GET, &self.name).flag("lifecycle");
        let rules = match self.client.send(request).await {
            Ok(response) => effect_of_rules(&response.body, &self.prefix),
            Err(error) => match error.status().map(|status| status.as_u16()) {
                // AWS returns 400 for an expired token.
                Some(400 | 401 | 403) => VersionRules::Unreadable,
                Some(404 | 405 | 501) => VersionRules::Absent,
                _ => return Err(error.into()),
            },
        };
        let read_at = timer_now();
        *self.version_expiry.lock() = Some(VersionExpiry { read_at, rules });
        Ok(rules)
    }

    /// Returns whether a name whose deletion has returned [`Space::Kept`] may still take space that no lifecycle rule
    /// will free.
    ///
    /// # Errors
    /// When the server does not reply, fails, or does not permit the listing of versions.
    pub async fn keeps_space_of(&self, name: &str) -> io::Result<bool> {
        if self.version_rules().await? == VersionRules::ExpireAll {
            return Ok(false);
        }
        let versions = self.versions_of(name).await?;
        Ok(versions.iter().any(|version| version.len.is_some()))
    }

    /// Deletes the versions and markers of a name, oldest first, so that no earlier content becomes current.
    async fn delete_versions(&self, name: &str) -> io::Result<Space> {
        let deletion = async {
            for version in self.versions_of(name).await?.iter().rev() {
                self.delete_version(name, &version.id).await?;
            }
            Ok::<_, io::Error>(Space::Freed)
        };
        deletion.await.or_else(|error| match error.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput => Ok(Space::Kept),
            _ => Err(error),
        })
    }

    /// Returns the versions and markers of a name, newest first.
    async fn versions_of(&self, name: &str) -> io::Result<Vec<Version>> {
        let mut versions = Vec::new();
        let mut pages = self.versions(name);
        while let Some(page) = pages.try_next().await? {
            // A name is listed before all names that begin with it.
            let has_passed = page.versions.iter().any(|version| version.key != name);
            let listed = page.versions.into_iter();
            versions.extend(listed.filter(|version| version.key == name));
            if versions.len() > VERSIONS_MAX {
                let reason = "the object has too many versions";
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            }
            if has_passed {
                break;
            }
        }
        // Some servers list all markers apart from the versions.
        versions.sort_by_key(|version| std::cmp::Reverse((version.is_latest, version.modified)));
        Ok(versions)
    }
}

/// Returns the strongest effect of a rule on the noncurrent versions under `prefix`. A rule that spares the newest of
/// them does not expire all, because a deleted name has only one.
fn effect_of_rules(configuration: &[u8], prefix: &str) -> VersionRules {
    let document = Reply::parse(configuration).document;
    let is_unset = |value: Option<&str>| value.is_none_or(|value| value == "0");
    let effects = document.find_all(&["Rule"]).into_iter().filter_map(|rule| {
        let expiration = *rule.find_all(&["NoncurrentVersionExpiration"]).first()?;
        let rule_prefix = rule.find("Prefix").unwrap_or_default();
        let overlaps = prefix.starts_with(rule_prefix) || rule_prefix.starts_with(prefix);
        let expires_all = prefix.starts_with(rule_prefix)
            && rule.find("Key").is_none()
            && is_unset(rule.find("ObjectSizeGreaterThan"))
            && is_unset(rule.find("ObjectSizeLessThan"))
            && is_unset(expiration.find("NewerNoncurrentVersions"));
        let effect = if expires_all {
            VersionRules::ExpireAll
        } else {
            VersionRules::ExpireSome
        };
        (overlaps && rule.find("Status") == Some("Enabled")).then_some(effect)
    });
    effects.max().unwrap_or(VersionRules::Absent)
}

#[cfg(test)]
mod tests {
    use super::VersionRules::{Absent, ExpireAll, ExpireSome};
    use super::*;

    #[test]
    fn every_rule_under_the_prefix_counts_but_only_a_plain_one_frees_the_space() {
        let newer = "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>";
        for (filter, expiration, effect) in [
            ("<Prefix>copies/</Prefix>", "", ExpireAll),
            ("<Prefix>other/</Prefix>", "", Absent),
            ("<Prefix>copies/a/</Prefix>", "", ExpireSome),
            ("<Tag><Key>a</Key><Value>b</Value></Tag>", "", ExpireSome),
            (
                "<ObjectSizeGreaterThan>9</ObjectSizeGreaterThan>",
                "",
                ExpireSome,
            ),
            ("<ObjectSizeLessThan>9</ObjectSizeLessThan>", "", ExpireSome),
            ("", newer, ExpireSome),
        ] {
            let rules = format!(
                "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter>{filter}</Filter>\
                 <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>{expiration}\
                 </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
            );
            assert_eq!(
                effect_of_rules(rules.as_bytes(), "copies/"),
                effect,
                "{rules}"
            );
        }
    }
}
