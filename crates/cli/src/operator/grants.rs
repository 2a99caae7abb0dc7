//! `cairn admin grant`, `revoke` and `access`.

mod text;

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use cairn_access_admin::grants::{
    Access, Grant, GrantSpec, Granted, Level, PersonKind, Revoked, Right,
};
use cairn_admin::access::{GRANT_PATH, LIST_PATH, REVOKE_PATH, Selection};
use cairn_admin_api::printable::operand;
use clap::Args;
use serde::Serialize;

use super::{Cli, fetch, request};

/// Maximum number of grants that a card lists.
const LISTED_MAX: usize = 10;

/// Arguments of `cairn admin grant`.
#[derive(Debug, Args)]
pub(crate) struct GrantArguments {
    /// Name of the user, or ARN of a role or of another account's user.
    user: String,
    /// Bucket, or folder in a bucket.
    #[arg(value_name = "BUCKET[/PREFIX]")]
    place: String,
    /// Allow uploads and deletions too. Without this, the user can only list and read there, including earlier
    /// versions.
    #[arg(long)]
    write: bool,
}

/// Arguments of `cairn admin revoke`.
#[derive(Debug, Args)]
pub(crate) struct RevokeArguments {
    /// Name of the user, or ARN of a role or of another account's user.
    user: String,
    /// Bucket or folder. Grants for folders within it end too [default: all].
    #[arg(value_name = "BUCKET[/PREFIX]")]
    place: Option<String>,
}

/// Arguments of `cairn admin access`.
#[derive(Debug, Args)]
pub(crate) struct AccessArguments {
    /// Bucket, folder with its final slash, or key of one object [default: all buckets].
    #[arg(value_name = "BUCKET[/PATH]")]
    place: Option<String>,
    /// Show only the access of this user, or of the role or user with this ARN.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
}

/// Result of `grant` and `revoke`, in the format of `--json`.
#[derive(Default, Serialize)]
struct Card {
    user: String,
    /// Whether `grant` has created the user.
    is_new_user: bool,
    /// Levels of the grants that are stored with the user, by `BUCKET/FOLDER`.
    may_write: BTreeMap<String, bool>,
    endpoint: Option<String>,
    region: Option<String>,
    /// Set only if the key is new, because a secret is shown once.
    access_key: Option<String>,
    secret_key: Option<String>,
    /// Level of the grant that `grant` has replaced.
    previous: Option<Level>,
    /// Grants that `revoke` has ended.
    removed: Vec<Grant>,
    /// All that lets the user into the named place now.
    access: Access,
}

pub(super) fn grant(cli: &Cli, arguments: &GrantArguments) -> Result<()> {
    let place = folder(&arguments.place);
    let (bucket, folder) = split(&place);
    super::warn_of_prefix(&folder);
    let spec = GrantSpec {
        user: arguments.user.clone(),
        bucket,
        folder,
        level: Level::of(arguments.write),
    };
    // Fetched first, so that no failure can lose a new secret.
    let server = fetch(cli)?.server;
    let granted: Granted = request(cli.api.post(GRANT_PATH, &spec))?;
    let rights = rights(&granted);
    let region = cli.api.signers.first().map(|signer| signer.region.clone());
    let own_endpoint = server.as_ref().map(|server| server.endpoint.clone());
    let (access_key, secret_key) = granted
        .key
        .map(|key| (key.access_key, key.secret_key))
        .unzip();
    let card = Card {
        user: arguments.user.clone(),
        is_new_user: granted.is_new_user,
        may_write: may_write(granted.held),
        endpoint: own_endpoint.or(granted.endpoint),
        region: server.map(|server| server.region).or(region),
        access_key,
        secret_key,
        previous: granted.previous,
        removed: Vec::new(),
        access: granted.access,
    };
    cli.print(&card, || match granted.grant.who.kind {
        PersonKind::Role => rights.clone(),
        _ => format!("{rights}\n\n{}", card.settings(&place)),
    })
}

pub(super) fn revoke(cli: &Cli, arguments: &RevokeArguments) -> Result<()> {
    let place = arguments.place.as_deref().map(folder);
    let selection = select(Some(&arguments.user), place.as_deref());
    let revoked: Revoked = request(cli.api.post(REVOKE_PATH, &selection))?;
    let who = &revoked.who;
    let place = place.as_deref().unwrap_or("any bucket");
    let remaining = text::remaining(who, place, &revoked.remaining);
    ensure!(
        !revoked.removed.is_empty(),
        "there is no such grant: {who} has none for {place}. {}",
        remaining.replace("\n  ", ", ").replace('\n', "; ")
    );
    for place in &revoked.provisioned {
        super::report_line(&format!(
            "cairn: warning: a provisioning file gave the grant for {place}, and gives it again whenever it is \
             applied: set `absent: true` in its entry"
        ));
    }
    if let Some(manager) = &revoked.manager {
        super::report_line(&format!(
            "cairn: warning: the controller {manager} of Kubernetes manages {who}, and gives the grants again within \
             seconds: change or delete its BucketAccess, or add a Deny to the bucket policy"
        ));
    }
    let card = Card {
        user: arguments.user.clone(),
        may_write: may_write(revoked.held),
        removed: revoked.removed,
        access: revoked.remaining,
        ..Card::default()
    };
    cli.print(&card, || {
        let ended = |grant: &Grant| {
            format!(
                "revoked the grant of {who} to {} {}\n",
                grant.level.verbs(),
                grant.path()
            )
        };
        card.removed.iter().map(ended).collect::<String>() + &remaining
    })
}

pub(super) fn list(cli: &Cli, arguments: &AccessArguments) -> Result<()> {
    let place = arguments
        .place
        .as_deref()
        .map(|typed| typed.strip_prefix("s3://").unwrap_or(typed));
    let selection = select(arguments.user.as_ref(), place);
    let access: Access = request(cli.api.post(LIST_PATH, &selection))?;
    cli.print(&access, || {
        let listing = text::listing(&access);
        match place.filter(|_| !selection.path.is_empty() && !selection.path.ends_with('/')) {
            Some(key) => {
                format!("Access to the one object {key} (for a folder, add a slash):\n{listing}")
            }
            None => listing,
        }
    })
}

/// Describes the person's grants, and the side effects and obstacles of the new one.
fn rights(granted: &Granted) -> String {
    let Granted { grant, held, .. } = granted;
    let who = &grant.who;
    let mut listed = if held.len() > LISTED_MAX {
        BTreeMap::new()
    } else {
        held.clone()
    };
    listed.insert(grant.path(), grant.level);
    let mut lines = Vec::from_iter(granted.is_new_user.then(|| format!("created user {who}")));
    for (place, level) in &listed {
        let is_hindered = grant.obstacle.is_some() && *place == grant.path();
        let relation = if is_hindered { "has a grant to" } else { "may" };
        lines.push(format!("{who} {relation} {} {place}", level.verbs()));
    }
    if held.len() > LISTED_MAX {
        lines.push(format!(
            "{who} has {} grants: `cairn admin access --user {}` lists them",
            held.len(),
            who.reference()
        ));
    }
    if granted.previous > Some(grant.level) {
        lines.push(format!(
            "This replaces the grant to write {}. To undo that: cairn admin grant {} --write",
            grant.path(),
            text::arguments(grant)
        ));
        let changes = |can: &[Right]| {
            can.iter()
                .any(|right| matches!(right, Right::Write | Right::Delete | Right::DeleteVersions))
        };
        let mut writing = granted.access.clone();
        writing.grants.retain(|grant| changes(&grant.can));
        writing.others.retain(|other| changes(&other.can));
        if !writing.grants.is_empty() || !writing.others.is_empty() {
            lines.push(text::remaining(who, &grant.path(), &writing));
        }
    }
    lines.extend(text::obstacle(grant));
    lines.join("\n")
}

fn may_write(held: BTreeMap<String, Level>) -> BTreeMap<String, bool> {
    held.into_iter()
        .map(|(place, level)| (place, level == Level::Write))
        .collect()
}

fn select(user: Option<&String>, place: Option<&str>) -> Selection {
    let (bucket, path) = place.map(split).unzip();
    Selection {
        user: user.cloned(),
        bucket,
        path: path.unwrap_or_default(),
    }
}

/// Returns the bucket, and the path in it.
pub(super) fn split(place: &str) -> (String, String) {
    let (bucket, path) = place.split_once('/').unwrap_or((place, ""));
    (bucket.to_owned(), path.to_owned())
}

impl Card {
    fn settings(&self, place: &str) -> String {
        let endpoint = self.endpoint.as_deref().unwrap_or("URL-OF-YOUR-GATEWAYS");
        let region = self.region.as_deref().unwrap_or_default();
        let Some((id, secret)) = self.access_key.as_ref().zip(self.secret_key.as_ref()) else {
            return format!(
                "The keys stay the same. For another pair, run `cairn admin access-key create {}`.",
                operand(&self.user)
            );
        };
        let place = place.replace('\'', r"'\''");
        let trust = if endpoint.starts_with("https:") {
            "\n\nWith a self-signed certificate, hand its file over too: for AWS_CA_BUNDLE, `rclone --ca-cert`, or ~/.mc/certs/CAs."
        } else {
            ""
        };
        format!(
            "Endpoint:   {endpoint}\nRegion:     {region}\nAccess key: {id}\nSecret key: {secret} (shown only now)\n\n\
             AWS CLI:\n  export AWS_ACCESS_KEY_ID={id} AWS_SECRET_ACCESS_KEY={secret}\n  \
             aws --endpoint-url {endpoint} --region {region} s3 ls 's3://{place}'\n\
             rclone:\n  rclone config create cairn s3 provider=Other endpoint={endpoint} region={region} \
             no_check_bucket=true access_key_id={id} secret_access_key={secret}\n\
             mc:\n  mc alias set cairn {endpoint} {id} {secret}{trust}"
        )
    }
}

/// Returns `bucket/` or `bucket/prefix/`. The slash keeps a grant for `al` from covering `alice`.
pub(super) fn folder(typed: &str) -> String {
    let place = typed.strip_prefix("s3://").unwrap_or(typed);
    let place = place
        .strip_suffix("/*")
        .or(place.strip_suffix('/'))
        .unwrap_or(place);
    format!("{place}/")
}
