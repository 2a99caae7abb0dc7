//! `cairn admin account quota` and `cairn admin user quota`, and the options that they share with buckets.

use std::num::{NonZeroU32, NonZeroU64};

use anyhow::Result;
use cairn_access_admin::buckets::{Limit, LimitsEdit, QuotaLimits};
use cairn_access_admin::users::Subject;
use cairn_admin::quotas::{EDIT_PATH, OwnerQuota, OwnerQuotaEdit};
use cairn_admin_api::units::{Size, counted};
use cairn_config::values::{self, Parsed, byte_rate_limit, quota_limit, rate_limit};
use cairn_runtime::text;
use clap::Args;

use super::{Cli, request};
use crate::text::Table;

#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct QuotaArguments {
    /// Limit on the size of all versions and of the parts of unfinished uploads, such as 10GiB.
    #[arg(long, value_name = "SIZE|none", value_parser = parse_bytes)]
    bytes: Option<Limit>,
    /// Limit on the number of current objects.
    #[arg(long, value_name = "COUNT|none", value_parser = parse_objects)]
    objects: Option<Limit>,
    /// Limit on the requests per second, through all gateways together.
    #[arg(long, value_name = "COUNT|none", value_parser = parse_rate)]
    requests_per_second: Option<Limit<NonZeroU32>>,
    /// Limit on the bytes of uploads and downloads per second, through all gateways together, such as 50MiB.
    #[arg(long, value_name = "SIZE|none", value_parser = parse_byte_rate)]
    bytes_per_second: Option<Limit<NonZeroU64>>,
    /// Remove all limits.
    #[arg(long, conflicts_with_all = ["bytes", "objects", "requests_per_second", "bytes_per_second"])]
    clear: bool,
}

impl QuotaArguments {
    /// Returns the typed changes.
    pub(super) fn edit(&self) -> LimitsEdit {
        LimitsEdit {
            bytes: self.or_removal(self.bytes),
            objects: self.or_removal(self.objects),
            requests_per_second: self.or_removal(self.requests_per_second),
            bytes_per_second: self.or_removal(self.bytes_per_second),
        }
    }

    fn or_removal<T>(&self, limit: Option<Limit<T>>) -> Option<Limit<T>> {
        limit.or(self.clear.then_some(Limit { max: None }))
    }
}

/// Changes the quota of an account or a user, and prints it with the usage.
pub(super) fn run(cli: &Cli, subject: Subject, name: &str, limits: &QuotaArguments) -> Result<()> {
    let edit = OwnerQuotaEdit {
        subject,
        name: name.to_owned(),
        limits: limits.edit(),
    };
    let quota: OwnerQuota = request(cli.api.post(EDIT_PATH, &edit))?;
    if let Some(manager) = &quota.manager
        && *limits != QuotaArguments::default()
    {
        super::report_line(&format!(
            "cairn: warning: the controller {manager} of Kubernetes undoes a change of --bytes, and of each other limit \
             that its values name: set those in controller.namespaceLimits"
        ));
    }
    cli.print(&quota, || quota_table(&quota, name))
}

fn parse_bytes(typed: &str) -> Result<Limit, String> {
    limit(quota_limit(text::unquote(typed), values::size))
}

fn parse_objects(typed: &str) -> Result<Limit, String> {
    limit(quota_limit(text::unquote(typed), values::count))
}

fn parse_rate(typed: &str) -> Result<Limit<NonZeroU32>, String> {
    limit(rate_limit(text::unquote(typed)))
}

fn parse_byte_rate(typed: &str) -> Result<Limit<NonZeroU64>, String> {
    limit(byte_rate_limit(text::unquote(typed)))
}

fn limit<T>(parsed: Parsed<Option<T>>) -> Result<Limit<T>, String> {
    match parsed {
        Ok(max) => Ok(Limit { max }),
        Err(expected) => Err(format!("must be none, or {expected}")),
    }
}

pub(super) fn limits_text(quota: QuotaLimits) -> String {
    let rate = quota.requests_per_second.map(|rate| u64::from(rate.get()));
    let limits = [
        quota.bytes.map(|bytes| Size(bytes).to_string()),
        quota.objects.map(|objects| counted(objects, "object")),
        rate.map(|rate| format!("{}/s", counted(rate, "request"))),
        (quota.bytes_per_second).map(|rate| format!("{}/s", Size(rate.get()))),
    ];
    limits.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// Returns the table for humans, in which the owner is called `name`.
fn quota_table(quota: &OwnerQuota, name: &str) -> String {
    Table::of(std::slice::from_ref(quota))
        .column("OWNER", |_| name)
        .column("OBJECTS", |row| row.objects)
        .column("STORED", |row| Size(row.stored_bytes))
        .column("QUOTA", |row| limits_text(row.quota))
        .finish()
}
