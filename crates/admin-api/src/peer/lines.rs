//! Responses without an end, which have one JSON value per line.

use std::time::Duration;

use bytes::BytesMut;
use cairn_remote::ByteStream;
use futures::StreamExt;
use serde::de::DeserializeOwned;

use super::{CommandError, NO_RESPONSE};

/// Maximum length of a line, in bytes.
const LINE_LEN_MAX: usize = 1024 * 1024;

/// Open response of another process. Dropping it closes the connection.
pub struct Lines {
    url: String,
    body: ByteStream,
    unread: BytesMut,
}

impl Lines {
    pub(super) fn new(url: String, body: ByteStream) -> Self {
        Self {
            url,
            body,
            unread: BytesMut::new(),
        }
    }

    /// Waits for the next value. Cancel safe.
    ///
    /// # Errors
    /// `Unreachable` if the response ends or sends nothing for `timeout`; `InvalidResponse`.
    pub async fn read<T: DeserializeOwned>(
        &mut self,
        timeout: Duration,
    ) -> Result<T, CommandError> {
        let unreachable = |reason: &str| CommandError::Unreachable {
            url: self.url.clone(),
            reason: reason.to_owned(),
        };
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                return Ok(serde_json::from_slice(&self.unread.split_to(end + 1))?);
            }
            if self.unread.len() > LINE_LEN_MAX {
                return Err(unreachable("a line of the response is too long"));
            }
            match tokio::time::timeout(timeout, self.body.next()).await {
                Ok(Some(Ok(piece))) => self.unread.extend_from_slice(&piece),
                Ok(_) => return Err(unreachable("the connection has ended")),
                Err(_) => return Err(unreachable(NO_RESPONSE)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::stream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn values_are_read_across_pieces_until_the_sender_falls_silent() {
        let pieces = ["1", "2\n3\n4", "5\n6"].map(|piece| Ok(Bytes::from(piece)));
        let body = stream::iter(pieces).chain(stream::pending());
        let mut lines = Lines::new("http://127.0.0.1:1".to_owned(), body.boxed());
        let timeout = Duration::from_secs(1);
        for expected in [12, 3, 45] {
            assert_eq!(lines.read::<u8>(timeout).await.unwrap(), expected);
        }
        assert!(lines.read::<u8>(timeout).await.unwrap_err().is_transient());
    }
}
