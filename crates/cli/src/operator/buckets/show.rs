//! `cairn admin bucket show`.

use std::fmt;

use anyhow::Result;
use cairn_access_admin::buckets::ROOT_NAME;
use cairn_access_admin::grants::Grant;
use cairn_admin::bucket_overview::{Overview, PATH, RuleSummary};
use cairn_admin::usage::UsageRequest;
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time};

use super::public::describe;
use crate::operator::quotas::limits_text;
use crate::operator::{Cli, request};
use crate::text::Text;

/// Maximum number of lines for one setting.
const LINES_MAX: usize = 20;

pub(super) fn run(cli: &Cli, name: &str) -> Result<()> {
    let bucket = name.to_owned();
    let overview: Overview = request(cli.api.post(PATH, &UsageRequest { bucket }))?;
    cli.print(&overview, || overview.text())
}

impl Text for Overview {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bucket = &self.bucket;
        let owner = if bucket.owned_by_root {
            ROOT_NAME
        } else {
            &bucket.owner
        };
        let size = format!(
            "{} ({}; {} with versions and uploads)",
            bucket.objects,
            Size(bucket.bytes),
            Size(bucket.stored_bytes)
        );
        let lock = self.lock.as_deref().unwrap_or("off");
        let encryption = self.encryption.as_deref().unwrap_or("the server's default");
        let grants: Vec<_> = self.grants.iter().map(grant_line).collect();
        let rules: Vec<_> = self.rules.iter().map(rule_line).collect();
        field(f, "Bucket", &bucket.name)?;
        field(f, "Owner", owner)?;
        field(f, "Created", &Time(self.created_ms).to_string())?;
        field(f, "Objects", &size)?;
        field(f, "Quota", &limits_text(bucket.quota))?;
        field(f, "Versioning", &self.versioning)?;
        field(f, "Object Lock", lock)?;
        field(f, "Encryption", encryption)?;
        list(f, "Public", &public_lines(self))?;
        list(f, "Grants", &grants)?;
        list(f, "Lifecycle", &rules)?;
        field(f, "Also set", &self.settings.join(", "))
    }
}

fn field(f: &mut fmt::Formatter<'_>, label: &str, value: &str) -> fmt::Result {
    let value = if value.is_empty() { "none" } else { value };
    let label = if label.is_empty() {
        String::new()
    } else {
        format!("{label}:")
    };
    writeln!(f, "{label:13}{}", printable::line(value))
}

fn list(f: &mut fmt::Formatter<'_>, label: &str, lines: &[String]) -> fmt::Result {
    field(f, label, lines.first().map_or("", String::as_str))?;
    for line in lines.iter().take(LINES_MAX).skip(1) {
        field(f, "", line)?;
    }
    match lines.len().saturating_sub(LINES_MAX) {
        0 => Ok(()),
        more => field(f, "", &format!("and {more} more, which --json lists")),
    }
}

fn public_lines(overview: &Overview) -> Vec<String> {
    let Some(public) = &overview.public else {
        return vec!["unknown, because the check took too long or failed".to_owned()];
    };
    let mut lines: Vec<_> = public.iter().map(describe).collect();
    if overview.has_public_acls {
        lines.push("each object whose ACL is public".to_owned());
    }
    if lines.is_empty() {
        let no = if overview.blocks_public_policies {
            "no, and public policies are blocked"
        } else {
            "no"
        };
        lines.push(no.to_owned());
    }
    lines
}

fn grant_line(grant: &Grant) -> String {
    format!("{} may {} {}", grant.who, grant.level.verbs(), grant.path())
}

fn rule_line(rule: &RuleSummary) -> String {
    let state = if rule.is_enabled { "" } else { ", disabled" };
    format!("{} (rule {}{state})", rule.description, rule.id)
}
