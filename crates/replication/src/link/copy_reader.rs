//! Reads of the bytes of a copy, which distinguish a lost copy from a destination that is down.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_runtime::{error_chain, timer_now};
use cairn_s3_client::{Cause, Error as RequestError};
use cairn_types::object::ObjectVersion;
use futures::TryStreamExt;
use http::Method;

use super::Link;
use crate::error::CopyError;
use crate::{headers, source};

/// Beginning of the reason for a copy whose bytes are lost. The states of versions store it, so it must not change.
pub(crate) const UNREADABLE: &str = "the destination cannot read its copy";

/// Number of bytes that one request reads.
const RANGE_LEN: u64 = 4 << 20;

/// Pause before the second attempt of a request.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Time after which a failed request is not repeated, because the server has waited for its disks already.
const SLOW_FAILURE_TIMEOUT: Duration = Duration::from_secs(2);

/// Bytes of a copy in the form in which they travel.
pub(crate) struct CopyReader<'a> {
    link: &'a Link,
    original: &'a ObjectVersion,
    /// Id of the copy at the destination.
    id: &'a str,
    offset: u64,
    len: u64,
    is_archived: bool,
}

impl<'a> CopyReader<'a> {
    pub(crate) fn new(link: &'a Link, original: &'a ObjectVersion, id: &'a str) -> Self {
        Self {
            link,
            original,
            id,
            offset: 0,
            len: source::travel_len(original),
            is_archived: false,
        }
    }

    /// Whether a read was refused because the copy is in an archive.
    pub(crate) const fn is_archived(&self) -> bool {
        self.is_archived
    }

    /// Returns the next bytes, or `None` at the end. The error is `Doubtful` if the destination works, but cannot
    /// read them.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, CopyError> {
        let len = RANGE_LEN.min(self.len - self.offset);
        if len == 0 {
            return Ok(None);
        }
        let started = timer_now();
        let mut result = self.request(len).await;
        if result.is_err() && timer_now() - started < SLOW_FAILURE_TIMEOUT {
            tokio::time::sleep(RETRY_INTERVAL).await;
            result = self.request(len).await;
        }
        let error = match result {
            Ok(bytes) => {
                self.offset += len;
                return Ok(Some(bytes));
            }
            Err(error) => error,
        };
        if let Some(rejection) = error.rejection()
            && (!rejection.status().is_server_error() || rejection.code == "SlowDown")
        {
            self.is_archived = rejection.code == "InvalidObjectState";
            return Err(error.into());
        }
        let found = self
            .link
            .head(&self.original.key, self.id, Some(self.original))
            .await;
        Err(match found {
            Ok(Some(_)) => CopyError::Doubtful(format!("{UNREADABLE}: {}", error_chain(&error))),
            Ok(None) => CopyError::Unfinished,
            Err(error) => CopyError::Unavailable(error.to_string()),
        })
    }

    async fn request(&self, len: u64) -> Result<Bytes, RequestError> {
        let copy = self.link.version(&self.original.key, self.id);
        let request = copy.get().range(self.offset..self.offset + len);
        let request = headers::with_sealed_key(request, Some(self.original));
        let mut body = self.link.client.download(request).await?.into_body();
        let interrupted = |error| RequestError::new(Method::GET, Cause::Io(error));
        let mut bytes = BytesMut::new();
        while bytes.len() as u64 <= len
            && let Some(piece) = body.try_next().await.map_err(interrupted)?
        {
            bytes.extend_from_slice(&piece);
        }
        if bytes.len() as u64 != len {
            return Err(RequestError::malformed(
                Method::GET,
                "the response has another length than the requested range",
            ));
        }
        Ok(bytes.freeze())
    }
}
