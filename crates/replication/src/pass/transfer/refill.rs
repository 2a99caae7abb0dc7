//! Part of a resync that makes sure that an existing copy can be read.

use std::collections::{BTreeMap, BTreeSet};

use cairn_engine::{DataCheck, LostBody};
use cairn_s3::replication::Rule;
use cairn_types::encryption::EncryptionMode;
use cairn_types::object::{Content, ObjectVersion};

use super::{Body, Pass, bare_body, whole_body};
use crate::error::CopyError;
use crate::headers;
use crate::link::copy_reader::CopyReader;
use crate::refill::{self, RefillRequest};
use crate::source::{ObjectReader, Version};

impl Pass {
    /// Has the copy with the id `id` read, and sends the bodies again that the destination has lost.
    pub(in crate::pass) async fn verify(
        &self,
        version: &Version,
        object: &ObjectVersion,
        rule: &Rule,
        id: &str,
    ) -> Result<(), CopyError> {
        if object.len == 0 {
            return Ok(());
        }
        if !self.link.capabilities.accepts_refills {
            return self.download_copy(object, id).await;
        }
        let Some(first) = self.find_loss(object, id, 0).await? else {
            return Ok(());
        };
        let reader = self.link.source.open(object).await?;
        let mut bodies = self.bodies(version, &reader).await?;
        let mut sent = BTreeSet::new();
        let mut next = Some(first);
        while let Some(lost) = next {
            let body = match lost.span {
                Some((start, len)) => start
                    .checked_add(len)
                    .filter(|end| *end <= object.len)
                    .map(|_| bare_body(start, len)),
                None => bodies.remove(&lost.part),
            };
            let body = body.filter(|_| sent.insert(lost.part)).ok_or_else(|| {
                CopyError::Refused(
                    "the destination cannot read its copy, even after it was sent again".to_owned(),
                )
            })?;
            // The destination has masked the ETags of parts itself, and an original has its own key.
            let is_masked_here = matches!(
                headers::encryption_mode(object),
                Some(EncryptionMode::Kms(_))
            ) && lost.part == 0
                && !version.state.origin.is_replicated();
            let etag_key = reader.key.clone().filter(|_| is_masked_here);
            let request = self.link.object(&version.key).put();
            let request = self
                .described(request, version, object, rule)
                .edit_headers(|headers| {
                    RefillRequest::Replace { lost, etag_key }.write(headers);
                });
            let refusal = match self.put(request, &reader, &body).await {
                Ok(_) => None,
                Err(error @ CopyError::Refused(_)) => Some(error),
                Err(error) => return Err(error),
            };
            next = self.find_loss(object, id, lost.position).await?;
            // The destination also refuses a body that has just come back through a version that shares it.
            let is_still_lost = next.is_some_and(|next| next.part == lost.part);
            if let Some(refusal) = refusal.filter(|_| is_still_lost) {
                return Err(refusal);
            }
        }
        Ok(())
    }

    /// Lets the destination read its copy from `position` on, and returns the first body that it has lost.
    async fn find_loss(
        &self,
        object: &ObjectVersion,
        id: &str,
        mut position: u64,
    ) -> Result<Option<LostBody>, CopyError> {
        loop {
            let request = self.link.version(&object.key, id).head();
            let request = request.edit_headers(|headers| {
                RefillRequest::Check(position).write(headers);
            });
            let response = self.link.client.send(request).await?;
            match refill::parse_result(&response.headers) {
                Some(DataCheck::Readable) => return Ok(None),
                Some(DataCheck::Lost(lost)) => return Ok(Some(lost)),
                Some(DataCheck::Unfinished(next)) if next > position => position = next,
                Some(DataCheck::Unfinished(_)) | None => {
                    return Err(CopyError::Doubtful(
                        "the destination has not checked its copy".to_owned(),
                    ));
                }
            }
        }
    }

    /// Returns the parts by their numbers, or a version without parts under the number 0.
    async fn bodies(
        &self,
        version: &Version,
        reader: &ObjectReader<'_>,
    ) -> Result<BTreeMap<u16, Body>, CopyError> {
        match &reader.object.content {
            Content::Parts { .. } => self.source_parts(reader).await,
            _ => Ok(BTreeMap::from([(0, whole_body(version, reader.object))])),
        }
    }

    /// Reads a copy at a destination that can neither check nor replace it.
    async fn download_copy(&self, object: &ObjectVersion, id: &str) -> Result<(), CopyError> {
        let mut copy = CopyReader::new(&self.link, object, id);
        loop {
            match copy.next().await {
                Ok(Some(_)) => {}
                Ok(None) => return Ok(()),
                Err(CopyError::Refused(_)) if copy.is_archived() => return Ok(()),
                Err(CopyError::Doubtful(reason)) => {
                    return Err(CopyError::Refused(format!(
                        "{reason}; the destination cannot replace lost data, so delete version {id} there"
                    )));
                }
                Err(error) => return Err(error),
            }
        }
    }
}
