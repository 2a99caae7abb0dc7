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
    /// A delete marker hides the object, because a lock or a lacking permission keeps its versions.
    Kept,
}

/// Last reading of the lifecycle rules of a bucket that has turned out to keep versions.
#[derive(Clone, Copy)]
pub(super) struct VersionExpiry {
    read_at: Instant,
    has_rule: Option<bool>,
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
            && self.expires_versions().await? == Some(false)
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
        match self.expires_versions().await? {
            Some(true) => Ok(Space::Freed),
            Some(false) if !is_versioned => self.delete_versions(name).await,
            Some(false) | None => Ok(Space::Kept),
        }
    }

    /// Returns whether a lifecycle rule expires the noncurrent versions under the prefix; `None` if the key may not read
    /// the rules. Call this only for a bucket with versioning.
    ///
    /// # Errors
    /// When the server does not reply, or fails.
    pub async fn expires_versions(&self) -> io::Result<Option<bool>> {
        let known = *self.version_expiry.lock();
        if let Some(known) =
            known.filter(|known| timer_now() - known.read_at < polling::scaled(RULES_INTERVAL))
        {
            return Ok(known.has_rule);
        }
        let request = Request::bucket(Method::GET, &self.name).flag("lifecycle");
        let has_rule = match self.client.send(request).await {
            Ok(response) => Some(has_expiry_rule(&response.body, &self.prefix)),
            Err(error) => match error.status().map(|status| status.as_u16()) {
                Some(401 | 403) => None,
                Some(400 | 404 | 405 | 501) => Some(false),
                _ => return Err(error.into()),
            },
        };
        let read_at = timer_now();
        *self.version_expiry.lock() = Some(VersionExpiry { read_at, has_rule });
        Ok(has_rule)
    }

    /// Returns whether a name whose deletion has returned [`Space::Kept`] may still take space that no lifecycle rule
    /// will free.
    ///
    /// # Errors
    /// When the server does not reply, fails, or does not permit the listing of versions.
    pub async fn keeps_space_of(&self, name: &str) -> io::Result<bool> {
        if self.expires_versions().await? == Some(true) {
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

/// Whether a rule expires all noncurrent versions under `prefix`. A rule that spares the newest of them expires none
/// here, because a deleted name has only one.
fn has_expiry_rule(configuration: &[u8], prefix: &str) -> bool {
    let rules = Reply::parse(configuration).document;
    let is_unset = |value: Option<&str>| value.is_none_or(|value| value == "0");
    rules.find_all(&["Rule"]).into_iter().any(|rule| {
        let mut expirations = rule.find_all(&["NoncurrentVersionExpiration"]).into_iter();
        rule.find("Status") == Some("Enabled")
            && prefix.starts_with(rule.find("Prefix").unwrap_or_default())
            && rule.find("Key").is_none()
            && is_unset(rule.find("ObjectSizeGreaterThan"))
            && is_unset(rule.find("ObjectSizeLessThan"))
            && expirations.any(|expiration| is_unset(expiration.find("NewerNoncurrentVersions")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rule_that_expires_every_deleted_name_counts() {
        let newer = "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>";
        for (filter, expiration, counts) in [
            ("<Prefix>copies/</Prefix>", "", true),
            ("<Prefix>other/</Prefix>", "", false),
            ("<Tag><Key>a</Key><Value>b</Value></Tag>", "", false),
            (
                "<ObjectSizeGreaterThan>9</ObjectSizeGreaterThan>",
                "",
                false,
            ),
            ("<ObjectSizeLessThan>9</ObjectSizeLessThan>", "", false),
            ("", newer, false),
        ] {
            let rules = format!(
                "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter>{filter}</Filter>\
                 <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>{expiration}\
                 </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
            );
            assert_eq!(
                has_expiry_rule(rules.as_bytes(), "copies/"),
                counts,
                "{rules}"
            );
        }
    }
}
