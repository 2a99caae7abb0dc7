//! The call of `mc admin trace`, whose response has no end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, Signer};
use cairn_runtime::slots::Slots;
use cairn_s3::query::Query;
use futures::StreamExt;
use futures::future::{self, BoxFuture};
use futures::stream::BoxStream;
use jiff::SignedDuration;

use super::input::Input;
use super::scope::Scope;
use super::{AdminApi, Call, Result, error};

/// Maximum number of open traces of a gateway. It leaves half of a gateway's subscriptions to `cairn admin trace`.
const TRACES_MAX: usize = 8;

/// Maximum number of these traces of one user.
const TRACES_PER_USER_MAX: u32 = 4;

/// Bit of S3 requests in the parameter `types`.
const S3_TYPE: u64 = 1 << 2;

/// White space between two documents, which clients skip.
const KEEP_ALIVE: &str = " ";

/// Function that starts a trace of all gateways; `None` if too many are running. The stream has an item at least
/// every three seconds, which is `None` if there is nothing to report.
pub type StartTrace = Arc<dyn Fn(TraceOptions) -> Option<TraceLines> + Send + Sync>;

/// Requests as they end, with `None` as a sign of life.
pub type TraceLines = BoxStream<'static, Option<TraceLine>>;

/// Selection of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceOptions {
    /// Whether only failed requests are selected.
    pub errors_only: bool,
    /// Shortest duration of a request.
    pub threshold: Duration,
}

/// Request, or a note about the trace.
#[derive(Debug)]
pub struct TraceLine {
    /// ARN of the authenticated caller of a request.
    pub principal: Option<String>,
    /// MinIO's `TraceInfo` as JSON, with a line feed.
    pub json: String,
}

/// Caller of a trace, by the requests that the caller may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceAudience {
    /// The root user, who sees all requests.
    Root,
    /// User of the store's only account, who also sees the requests without a valid signature.
    OnlyAccount,
    /// User who sees only the requests that are signed in the default account.
    OwnAccount,
}

impl TraceAudience {
    /// Returns the audience at present. Without a `directory`, the store may have other accounts.
    pub fn of(signer: &Signer, directory: Option<&Directory>) -> Self {
        let has_one_account = |directory: &Directory| {
            let mut entries = directory.accounts().entries().iter();
            !entries.any(|entry| entry.account.is_account_root)
        };
        if signer.credential.identity.is_root {
            Self::Root
        } else if directory.is_some_and(has_one_account) {
            Self::OnlyAccount
        } else {
            Self::OwnAccount
        }
    }

    /// Returns the piece of the body for these lines, with white space in place of the hidden ones.
    pub fn piece(self, lines: &[Option<TraceLine>]) -> Bytes {
        let mut piece = String::new();
        for line in lines {
            let visible = line.as_ref().filter(|line| self.may_see(line));
            piece.push_str(visible.map_or(KEEP_ALIVE, |line| &line.json));
        }
        piece.into()
    }

    fn may_see(self, line: &TraceLine) -> bool {
        match &line.principal {
            _ if self == Self::Root => true,
            // Ceph's dialect leaves the number of the default account out.
            Some(arn) => matches!(arn.split(':').nth(4), Some(DEFAULT_ACCOUNT | "")),
            None => self == Self::OnlyAccount,
        }
    }
}

/// Creates the slots for open traces.
pub(super) fn slots() -> Slots {
    Slots::new(TRACES_MAX, TRACES_PER_USER_MAX)
}

impl AdminApi {
    /// Authorizes a trace, and returns the lines of all accounts, which hold its slot. The caller must pass them through
    /// the present [`TraceAudience`], and drop them once [`Self::permits`] fails.
    ///
    /// # Errors
    /// See [`super::AdminError`].
    pub fn trace<'a>(&'a self, call: &'a Call<'a>) -> BoxFuture<'a, Result<TraceLines>> {
        Box::pin(async move {
            let directory = self.identities.latest().await?;
            Scope::authorize(&self.identities, call, &directory, &Input::default())?;
            let options = options_of(call.query)?;
            let selects_requests = selects_requests(call.query);
            let slot = self.traces.try_take(&call.signer.claimant());
            let slot = slot.ok_or_else(error::busy)?;
            let lines = (self.start_trace)(options).ok_or_else(error::busy)?;
            let selected = lines.scan(slot, move |_, line| {
                future::ready(Some(line.filter(|_| selects_requests)))
            });
            Ok(selected.boxed())
        })
    }
}

fn options_of(query: &Query) -> Result<TraceOptions> {
    let threshold = query.get("threshold").filter(|text| !text.is_empty());
    let threshold = threshold.map_or(Some(Duration::ZERO), |text| {
        text.parse::<SignedDuration>().ok()?.try_into().ok()
    });
    Ok(TraceOptions {
        errors_only: query.get("err") == Some("true"),
        threshold: threshold.ok_or_else(error::invalid_request)?,
    })
}

/// Whether S3 requests are among the selected kinds of calls. Cairn has none of MinIO's other kinds.
fn selects_requests(query: &Query) -> bool {
    let types = query.get("types").and_then(|text| text.parse::<u64>().ok());
    match types {
        Some(types @ 1..) => types & S3_TYPE != 0,
        _ => query.get("s3") != Some("false") || query.get("all") == Some("true"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threshold_has_the_form_of_a_duration_in_go() {
        for (text, expected_us) in [
            ("0s", Some(0)),
            ("250%C2%B5s", Some(250)),
            ("1.5ms", Some(1500)),
            ("1m30.5s", Some(90_500_000)),
            ("-1s", None),
            ("soon", None),
        ] {
            let query = Query::parse(Some(&format!("threshold={text}"))).unwrap();
            let threshold = options_of(&query).ok().map(|options| options.threshold);
            assert_eq!(threshold, expected_us.map(Duration::from_micros), "{text}");
        }
    }
}
