//! Distinction between a version that is refused and a link that refuses every write.

use bytes::Bytes;
use cairn_s3::replication::Rule;
use cairn_s3_client::{Rejection, Request};
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::settings::ObjectSettings;
use cairn_types::tag::Tags;
use futures::StreamExt;

use super::Pass;
use crate::error::CopyError;
use crate::link::Capabilities;
use crate::{headers, native};

/// End of the key of the write check, after the prefix of the rule or a key that was copied.
const CHECK_NAME: &str = ".cairn-write-check";

impl Pass {
    /// Returns whether `sent` would make a change fail, although other writes are possible. The change must then be
    /// sent once more, because an outage may have ended just before this check. Fails during an outage.
    pub(super) async fn needs_last_attempt(
        &self,
        rule: &Rule,
        version: VersionId,
        object: Option<&ObjectVersion>,
        sent: &Result<(), CopyError>,
    ) -> Result<bool, CopyError> {
        let reason = match sent {
            Err(CopyError::Refused(reason)) => reason,
            Err(CopyError::Doubtful(reason)) if self.is_doubted_too_long(version) => reason,
            _ => return Ok(false),
        };
        let link = &self.link;
        let bucket = &link.destination.bucket;
        Capabilities::probe(&link.client, bucket, link.capabilities.has_lock).await?;
        // Rights may cover only a part of what the rule selects. The last copy shows such a part.
        let last_copy = self.results().state.last_copy.clone();
        if let Some(sample) = last_copy
            && self.can_copy(sample, rule, version, object).await == Ok(true)
        {
            return Ok(true);
        }
        let sample = (rule.filter.prefix().to_owned(), rule.filter.tags.clone());
        if self.can_copy(sample, rule, version, object).await? {
            return Ok(true);
        }
        Err(CopyError::Unavailable(format!(
            "the destination refuses every write: {reason}"
        )))
    }

    /// Whether an ordinary object with this start of its key and these tags could be copied now.
    async fn can_copy(
        &self,
        (start, tags): (String, Vec<(String, String)>),
        rule: &Rule,
        version: VersionId,
        object: Option<&ObjectVersion>,
    ) -> Result<bool, CopyError> {
        let link = &self.link;
        let (start, _) =
            start.split_at(start.floor_char_boundary(ObjectKey::MAX_LEN - CHECK_NAME.len()));
        let Ok(key) = ObjectKey::parse(&format!("{start}{CHECK_NAME}")) else {
            return Ok(true);
        };
        let ordinary = object.map(|object| ObjectVersion {
            key: key.clone(),
            headers: ObjectHeaders::default(),
            settings: ObjectSettings {
                tags: Tags::of_object(tags).unwrap_or_default(),
                ..ObjectSettings::default()
            },
            ..object.clone()
        });
        link.authorize(&key, ordinary.as_ref()).await?;
        let request = || {
            let request = link.object(&key).put();
            if link.capabilities.is_native {
                native::identified(request, version)
            } else {
                request
            }
        };
        // A policy that demands a form of encryption refuses only the versions without that form.
        let kms_key = rule.destination.kms_key.as_deref();
        for request in [
            request(),
            request().header(headers::ENCRYPTION, "AES256"),
            headers::with_kms(request(), kms_key),
        ] {
            if self.accepts_write(request, &key).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sends a byte with a wrong MD5. A server that gets as far as noticing that accepts writes, and stores nothing.
    async fn accepts_write(&self, request: Request, key: &ObjectKey) -> Result<bool, CopyError> {
        let link = &self.link;
        let request = request.content_md5([1; 16]);
        let body = futures::stream::iter([Ok(Bytes::from_static(b"?"))]).boxed();
        match link.client.upload(request, 1, body).await {
            Ok(stored) => {
                if let Some(id) = stored.header("x-amz-version-id")
                    && let Err(error) = link.client.send(link.version(key, id).delete()).await
                {
                    tracing::warn!(%error, destination = link.name, "failed to delete the object of a write check");
                }
                Ok(true)
            }
            Err(error) if error.rejection().is_some_and(is_about_digest) => Ok(true),
            Err(error) => match CopyError::from(error) {
                CopyError::Refused(_) => Ok(false),
                error => Err(error),
            },
        }
    }
}

/// Whether a server has rejected the MD5 of a body. Not all servers use the code `BadDigest`.
fn is_about_digest(rejection: &Rejection) -> bool {
    let text = rejection.to_string().to_ascii_lowercase();
    rejection.status() == 400
        && ["digest", "md5", "checksum"]
            .iter()
            .any(|word| text.contains(word))
}
