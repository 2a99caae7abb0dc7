//! Helpers of the fuzz targets: bodies that arrive in pieces, polling of futures that are always ready, and a
//! credential.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use cairn_policy::{CanonicalId, Credential, Identity, SecretKey};
use cairn_types::time::Timestamp;
use http::request::Parts;
use http_body::{Body, Frame};

/// Access key in AWS's published examples.
pub const ACCESS_KEY: &str = "AKIAIOSFODNN7EXAMPLE";
const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

/// Time of AWS's published examples: 24 May 2013, 00:00 UTC.
pub const NOW: Timestamp = Timestamp::from_millis(1_369_353_600_000);

/// Bytes, and the lengths of the pieces into which they are split. The fuzz input contains the number of
/// lengths, then the lengths, then the bytes.
#[derive(Debug)]
pub struct SplitInput<'a> {
    lengths: &'a [u8],
    /// All bytes, before they are split.
    pub bytes: Bytes,
}

/// Request body that arrives in pieces and is always ready.
#[derive(Debug)]
pub struct PiecewiseBody(VecDeque<Bytes>);

impl<'a> SplitInput<'a> {
    /// Parses a fuzz input; `None` if it is too short.
    pub fn parse(input: &'a [u8]) -> Option<Self> {
        let (count, rest) = input.split_first()?;
        let (lengths, bytes) = rest.split_at_checked(usize::from(count % 16))?;
        Some(Self {
            lengths,
            bytes: Bytes::copy_from_slice(bytes),
        })
    }

    /// Returns the bytes as a single piece.
    pub fn whole(&self) -> PiecewiseBody {
        PiecewiseBody([self.bytes.clone()].into())
    }

    /// Splits the bytes into pieces, repeating the lengths as often as needed; pieces may be empty.
    pub fn pieces(&self) -> PiecewiseBody {
        let mut rest = self.bytes.clone();
        let mut pieces = VecDeque::new();
        let mut lengths = self.lengths.iter().cycle();
        let is_endless = self.lengths.iter().all(|len| *len == 0);
        while !rest.is_empty() && !is_endless {
            let len = lengths.next().map_or(rest.len(), |len| usize::from(*len));
            pieces.push_back(rest.split_to(len.min(rest.len())));
        }
        pieces.push_back(rest);
        PiecewiseBody(pieces)
    }
}

impl Iterator for PiecewiseBody {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.0.pop_front()
    }
}

impl Body for PiecewiseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.next().map(|piece| Ok(Frame::data(piece))))
    }
}

/// Polls a future that is always ready, because all of its input is available.
///
/// # Panics
/// If the future is pending.
pub fn poll_ready<Output>(future: impl Future<Output = Output>) -> Output {
    let mut context = Context::from_waker(Waker::noop());
    match pin!(future).poll(&mut context) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("future is pending although all input is available"),
    }
}

/// Returns the credential of [`ACCESS_KEY`]; `None` for any other access key.
pub fn look_up_credential(access_key: &str) -> Option<Credential> {
    (access_key == ACCESS_KEY).then(|| Credential {
        secret: secret(),
        identity: Arc::new(Identity::root(
            CanonicalId::parse(&"a".repeat(64)).expect("64 hexadecimal digits"),
        )),
    })
}

/// Secret key in AWS's published examples.
pub fn secret() -> SecretKey {
    SecretKey::new(SECRET)
}

/// Parses a request head: a line with method and target, and one line per header. `None` for heads that an
/// HTTP server rejects.
pub fn parse_head(text: &str) -> Option<Parts> {
    let mut lines = text.split('\n');
    let (method, target) = lines.next()?.split_once(' ')?;
    let mut request = http::Request::builder().method(method).uri(target);
    for (name, value) in lines.filter_map(|line| line.split_once(':')) {
        request = request.header(name, value.trim().as_bytes());
    }
    Some(request.body(()).ok()?.into_parts().0)
}
