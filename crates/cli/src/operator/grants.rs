//! `cairn admin grant` and `cairn admin revoke`.

mod policy;

use anyhow::{Context, Result, ensure};
use cairn_admin::buckets::Bucket;
use cairn_admin::iam::{IamCall, PATH};
use cairn_admin::listener::api;
use cairn_admin::peer::CommandError;
use clap::Args;
use http::StatusCode;
use serde::Serialize;
use serde_json::Value;

use super::{Cli, block_on, fetch, request};
use policy::Grants;

/// Arguments of `cairn admin grant`.
#[derive(Debug, Args)]
pub(crate) struct GrantArguments {
    /// Name of the IAM user.
    user: String,
    /// Bucket, or folder in a bucket.
    #[arg(value_name = "BUCKET[/PREFIX]")]
    place: String,
    /// Allow uploads and deletions too. Without this, the user can only list and read there.
    #[arg(long)]
    write: bool,
}

/// Arguments of `cairn admin revoke`.
#[derive(Debug, Args)]
pub(crate) struct RevokeArguments {
    /// Name of the IAM user.
    user: String,
    /// Bucket or folder. Grants for folders within it end too [default: all].
    #[arg(value_name = "BUCKET[/PREFIX]")]
    place: Option<String>,
}

/// Access of a user, in the format of `--json`.
#[derive(Default, Serialize)]
struct Card {
    user: String,
    may_write: Grants,
    endpoint: Option<String>,
    region: Option<String>,
    /// Set only if the key is new, because a secret is shown once.
    access_key: Option<String>,
    secret_key: Option<String>,
}

pub(super) fn grant(cli: &Cli, arguments: &GrantArguments) -> Result<()> {
    let (user, place) = (&arguments.user, folder(&arguments.place));
    let name = place.split('/').next().unwrap_or_default();
    let buckets: Vec<Bucket> = request(cli.api.query(api::BUCKETS))?;
    let bucket = buckets.iter().find(|bucket| bucket.name == name);
    let bucket = bucket.with_context(|| {
        format!("bucket {name} does not exist: create it with `cairn admin bucket create {name}`")
    })?;
    ensure!(
        bucket.owned_by_root,
        "bucket {name} belongs to {}, who can give access with a bucket policy",
        bucket.owner
    );
    let server = fetch(cli)?.server;
    let mut grants = load(cli, user)?;
    grants.insert(place, arguments.write);
    if iam(cli, "GetUser", user, &[])?.is_none() {
        iam(cli, "CreateUser", user, &[])?;
    }
    store(cli, user, &grants)?;
    let keys = iam(cli, "ListAccessKeys", user, &[])?.unwrap_or_default();
    let key = match keys.pointer("/AccessKeyMetadata/0") {
        Some(_) => None,
        None => iam(cli, "CreateAccessKey", user, &[])?,
    };
    let field = |name: &str| {
        Some(
            key.as_ref()?
                .get("AccessKey")?
                .get(name)?
                .as_str()?
                .to_owned(),
        )
    };
    let card = Card {
        user: user.clone(),
        may_write: grants,
        endpoint: server.as_ref().map(|server| server.endpoint.clone()),
        region: server.map(|server| server.region).or(cli
            .api
            .signers
            .first()
            .map(|signer| signer.region.clone())),
        access_key: field("AccessKeyId"),
        secret_key: field("SecretAccessKey"),
    };
    cli.print(&card, || {
        format!(
            "{}\n\n{}",
            card.rights(),
            card.settings(&folder(&arguments.place))
        )
    })
}

pub(super) fn revoke(cli: &Cli, arguments: &RevokeArguments) -> Result<()> {
    let user = &arguments.user;
    iam(cli, "GetUser", user, &[])?.with_context(|| format!("IAM user {user} does not exist"))?;
    let place = arguments.place.as_deref().map(folder).unwrap_or_default();
    let mut card = Card {
        user: user.clone(),
        may_write: load(cli, user)?,
        ..Card::default()
    };
    let revoked = card
        .may_write
        .extract_if(.., |granted, _| granted.starts_with(&place))
        .count();
    ensure!(
        revoked > 0,
        "there is no such grant: {}",
        card.rights().replace('\n', "; ")
    );
    store(cli, user, &card.may_write)?;
    cli.print(&card, || card.rights())
}

impl Card {
    fn rights(&self) -> String {
        let user = &self.user;
        if self.may_write.is_empty() {
            return format!(
                "{user} has no grants; other policies still apply until `cairn admin user remove {user}`"
            );
        }
        let lines = self.may_write.iter().map(|(place, may_write)| {
            format!(
                "{user} may read {}{place}",
                if *may_write { "and write " } else { "" }
            )
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn settings(&self, place: &str) -> String {
        let endpoint = self.endpoint.as_deref().unwrap_or("URL-OF-YOUR-GATEWAYS");
        let region = self.region.as_deref().unwrap_or_default();
        let Some((id, secret)) = self.access_key.as_ref().zip(self.secret_key.as_ref()) else {
            return format!(
                "The keys stay the same. For another pair, run `cairn admin user key-add {}`.",
                self.user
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
fn folder(typed: &str) -> String {
    let place = typed.strip_prefix("s3://").unwrap_or(typed);
    let place = place
        .strip_suffix("/*")
        .or(place.strip_suffix('/'))
        .unwrap_or(place);
    format!("{place}/")
}

fn load(cli: &Cli, user: &str) -> Result<Grants> {
    let Some(found) = iam(cli, "GetUserPolicy", user, &[("PolicyName", policy::NAME)])? else {
        return Ok(Grants::new());
    };
    found.get("PolicyDocument").and_then(policy::parse).with_context(|| {
        format!("the policy {} of {user} was edited: change it with `cairn admin iam`, or delete it", policy::NAME)
    })
}

fn store(cli: &Cli, user: &str, grants: &Grants) -> Result<()> {
    let (name, document) = (
        ("PolicyName", policy::NAME),
        policy::document(grants).to_string(),
    );
    let stored = if grants.is_empty() {
        iam(cli, "DeleteUserPolicy", user, &[name])?
    } else {
        iam(
            cli,
            "PutUserPolicy",
            user,
            &[name, ("PolicyDocument", &document)],
        )?
    };
    stored
        .map(drop)
        .with_context(|| format!("{user} was changed meanwhile: repeat the command"))
}

/// Runs an action for a user. Returns `None` if the user or the policy does not exist.
fn iam(cli: &Cli, action: &str, user: &str, more: &[(&str, &str)]) -> Result<Option<Value>> {
    let parameters = more.iter().copied().chain([("UserName", user)]);
    let call = IamCall {
        action: action.to_owned(),
        parameters: parameters
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
    };
    match block_on(cli.api.post(PATH, &call))? {
        Err(CommandError::Refused {
            status: StatusCode::NOT_FOUND,
            ..
        }) => Ok(None),
        output => Ok(Some(output?)),
    }
}
