//! Names, expiries and policies of access keys.

use std::path::PathBuf;

use anyhow::{Context, Result};
use cairn_access_admin::users::{Terms, parse_expiry};
use cairn_config::values;
use cairn_runtime::{SystemClock, text};
use clap::Args;

const POLICY_FILE_LEN_MAX: u64 = 128 * 1024;

/// Options that name and limit a new access key.
#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct TermsArguments {
    /// Label that shows what the key is for.
    #[arg(long)]
    name: Option<String>,
    /// End of the key: a duration (90d), a date in UTC (2030-01-31), or a time (2030-01-31T12:00:00Z).
    #[arg(long, value_name = "WHEN", value_parser = parse_end)]
    expires: Option<u64>,
    /// File with a policy. The key may do only what both this policy and its user's rights allow.
    #[arg(long, value_name = "FILE")]
    policy_file: Option<PathBuf>,
}

impl TermsArguments {
    pub(super) fn read(&self) -> Result<Terms> {
        let policy = self.policy_file.as_ref().map(|path| {
            text::read_file(path, POLICY_FILE_LEN_MAX)
                .with_context(|| format!("cannot read the policy from {}", path.display()))
        });
        Ok(Terms {
            name: self.name.clone().unwrap_or_default(),
            expires_ms: self.expires,
            policy: policy.transpose()?,
        })
    }
}

fn parse_end(typed: &str) -> Result<u64, String> {
    match values::duration(typed) {
        // A bare number would count as milliseconds.
        Ok(millis) if typed.ends_with(char::is_alphabetic) => {
            let now = SystemClock::shared().now();
            Ok(now.plus_millis(millis.unsigned_abs()).as_millis())
        }
        Err(values::MINUTES_OR_MONTHS) => Err(format!("must be {}", values::MINUTES_OR_MONTHS)),
        _ => {
            parse_expiry(typed).map_err(|forms| format!("must be a duration such as 90d, {forms}"))
        }
    }
}
