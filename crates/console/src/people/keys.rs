//! Access keys of a user. An empty name stands for the person who is signed in.

use askama::Template;
use cairn_access_admin::grants::{Grant, Level};
use cairn_access_admin::users::{Terms, User, UserChangeResult, parse_expiry};
use cairn_admin::listener::users::{ADD_KEY, REMOVE_KEY};
use cairn_policy::policy::{Attachment, Mistake, mistakes_in};
use cairn_s3::date::format_iso8601;
use cairn_types::time::Timestamp;
use serde_json::json;

use super::call::Call;
use super::editor::pretty;
use super::kind::{Entity, Kind};
use super::results::{CreatedKey, KeyUsage};
use super::{identity, may, users};
use crate::clients::Clients;
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Document, Link, PageError, Response, link, text};

const LOOPBACK: [&str; 3] = ["//127.0.0.1:", "//localhost:", "//[::1]:"];

#[derive(Template)]
#[template(path = "people/keys.html")]
pub(super) struct Keys<'a> {
    context: &'a Context,
    holder: Entity<'a>,
    rows: Vec<Key>,
    selection: KeySelection,
    may_create: bool,
    may_update: bool,
    may_delete: bool,
}

/// Keys that a listing has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeySelection {
    All,
    /// All but the key that has the user's name, which MinIO's admin API leaves out.
    ServiceAccounts,
}

struct Key {
    id: String,
    is_active: bool,
    created: Option<Timestamp>,
    last_use: LastUse,
    name: String,
    expires: Option<Timestamp>,
    policy: Option<String>,
}

enum LastUse {
    Unknown,
    Never,
    At(Timestamp),
}

#[derive(Template)]
#[template(path = "people/own_keys.html")]
struct OwnKeysPage<'a> {
    /// `None` for a person without stored keys.
    keys: Option<Keys<'a>>,
}

/// New access key. The console stores the secret nowhere, not even in a notice.
pub(super) struct Secret<'a> {
    pub(super) holder: Entity<'a>,
    pub(super) access_key: String,
    pub(super) value: String,
    /// `None` if the person has no command that does the same.
    pub(super) command: Option<Command>,
    /// Grant that the holder has been given together with the key.
    pub(super) grant: Option<Grant>,
}

/// Response to the POST that has created a key: a card to hand over. The page makes no further call whose failure
/// would lose the secret.
#[derive(Template)]
#[template(path = "people/secret.html")]
struct SecretPage<'a> {
    context: &'a Context,
    secret: &'a Secret<'a>,
    title: &'a str,
    console: String,
    /// Whether the card is for another person, but its addresses work only on this machine.
    is_local: bool,
    missing_folder: Option<String>,
    clients: Clients,
}

impl<'a> Keys<'a> {
    /// Returns `None` unless `holder` is a user whose keys the person may list.
    pub(super) async fn load(
        context: &'a Context,
        holder: Entity<'a>,
        arn: &str,
    ) -> Result<Option<Self>, PageError> {
        if holder.kind != Kind::User || !may(context, "iam:ListAccessKeys", arn).await {
            return Ok(None);
        }
        let mut rows = Vec::new();
        let listing = call("iam:ListAccessKeys", holder.name);
        let selection = if listing.needs_minio(context).await {
            KeySelection::ServiceAccounts
        } else {
            KeySelection::All
        };
        for key in listing
            .list(context)
            .await?
            .members(|page| page.AccessKeyMetadata)
        {
            rows.push(Key {
                last_use: last_use(context, &key.AccessKeyId, arn).await,
                id: key.AccessKeyId,
                is_active: key.Status == "Active",
                created: key.CreateDate,
                name: key.KeyName,
                expires: key.Expiration,
                policy: key
                    .PolicyDocument
                    .as_deref()
                    .map(link::decode)
                    .transpose()?,
            });
        }
        rows.sort_by_key(|key| key.created);
        Ok(Some(Self {
            context,
            holder,
            rows,
            selection,
            may_create: may(context, "iam:CreateAccessKey", arn).await,
            may_update: may(context, "iam:UpdateAccessKey", arn).await,
            may_delete: may(context, "iam:DeleteAccessKey", arn).await,
        }))
    }

    /// Whether some keys are active, and the person may deactivate or delete all of them.
    pub(super) fn are_stoppable(&self) -> bool {
        (self.may_update || self.may_delete)
            && self.selection == KeySelection::All
            && self.rows.iter().any(|key| key.is_active)
    }

    /// Whether there are keys, and none of them is active.
    pub(super) fn are_all_inactive(&self) -> bool {
        self.selection == KeySelection::All
            && !self.rows.is_empty()
            && self.rows.iter().all(|key| !key.is_active)
    }

    /// Returns the keys of a user of another account, with the functions of the admin API.
    pub(super) fn of_foreign(context: &'a Context, user: &'a User) -> Self {
        let rows = user.keys.iter().map(|key| Key {
            id: key.access_key.clone(),
            is_active: key.active,
            created: Some(Timestamp::from_millis(key.created_ms)),
            last_use: LastUse::Unknown,
            name: key.terms.name.clone(),
            expires: key.terms.expires_ms.map(Timestamp::from_millis),
            policy: key.terms.policy.clone(),
        });
        Self {
            context,
            holder: users::entity(user),
            rows: rows.collect(),
            selection: KeySelection::All,
            may_create: true,
            may_update: false,
            may_delete: true,
        }
    }
}

impl Key {
    fn mistakes(&self) -> Vec<Mistake> {
        let policy = self.policy.as_deref().unwrap_or_default();
        mistakes_in(policy.as_bytes(), Attachment::Identity)
    }

    fn is_expired(&self, context: &Context) -> bool {
        self.expires.is_some_and(|end| end <= context.now())
    }
}

impl<'a> Secret<'a> {
    pub(super) fn of_result(name: &'a str, result: UserChangeResult, command: Command) -> Self {
        Self {
            holder: Kind::User.named(name),
            access_key: result.access_key.unwrap_or_default(),
            value: result.secret_key.unwrap_or_default(),
            command: Some(command),
            grant: None,
        }
    }

    pub(super) async fn show(self, context: &Context) -> Result<Response, PageError> {
        let item = if self.holder.name.is_empty() {
            MenuItem::MyKeys
        } else {
            MenuItem::People
        };
        let grant = self.grant.as_ref();
        let path = grant.map(|grant| format!("{}/{}", grant.bucket, grant.folder));
        let title = match grant {
            Some(_) => text::give::result(self.holder.name),
            None => text::access_keys::new_title().to_owned(),
        };
        let link = grant.map_or(Link::to(""), |grant| {
            let bucket = Link::to("objects").with("bucket", &grant.bucket);
            bucket.with("prefix", &grant.folder)
        });
        let page = SecretPage {
            context,
            secret: &self,
            title: &title,
            console: context.absolute(&link),
            missing_folder: crate::access::grants::missing_folder(context, grant).await,
            is_local: grant.is_some()
                && LOOPBACK.iter().any(|host| context.s3_url().contains(host)),
            clients: Clients::new(
                context,
                &self.access_key,
                &self.value,
                path.as_deref(),
                grant.is_none(),
            ),
        };
        Layout::new(item, &title).render(context, &page).await
    }
}

/// Returns the person's ARN; `None` for the root user and for temporary credentials, which have no stored keys.
pub(super) fn own_arn(context: &Context) -> Option<&str> {
    let identity = context.identity().ok()?;
    (!identity.is_root && identity.session().is_none()).then(|| identity.arn())
}

/// Shows the page that has the keys of the user in the query.
pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    if context.optional("name").is_some() {
        return identity::show(context).await;
    }
    let keys = match own_arn(context) {
        Some(arn) => Some(
            Keys::load(context, Kind::User.named(""), arn)
                .await?
                .ok_or_else(PageError::denied)?,
        ),
        None => None,
    };
    Layout::new(MenuItem::MyKeys, text::access_keys::own_title())
        .render(context, &OwnKeysPage { keys })
        .await
}

pub(super) async fn create(context: &Context) -> Result<Response, PageError> {
    let name = context.query("name");
    let terms = typed_terms(context)?;
    let label = Some(terms.name.as_str()).filter(|label| !label.is_empty());
    let end = terms
        .expires_ms
        .map(Timestamp::from_millis)
        .map(format_iso8601);
    let policy = terms.policy.as_deref();
    let secret = if context.is_operator() {
        let result = users::change(context, ADD_KEY, json!({"id": name, "terms": terms})).await?;
        let mut command = Command::admin("access-key create");
        for (option, value) in [
            ("--name", label),
            ("--expires", end.as_deref()),
            ("--policy-file", policy.and(Some("policy.json"))),
        ] {
            if let Some(value) = value {
                command = command.option(option, value);
            }
        }
        Secret::of_result(name, result, users::with_name(command, name))
    } else {
        let mut call = call("iam:CreateAccessKey", name);
        for (parameter, value) in [
            ("KeyName", label),
            ("Expiration", end.as_deref()),
            ("PolicyDocument", policy),
        ] {
            if let Some(value) = value {
                call = call.with(parameter, value);
            }
        }
        let key = CreatedKey::read(&call.send(context).await?).AccessKey;
        Secret {
            holder: Kind::User.named(name),
            access_key: key.AccessKeyId,
            value: key.SecretAccessKey,
            command: call
                .usable_command(context)
                .await
                .filter(|_| terms.is_empty()),
            grant: None,
        }
    };
    secret.show(context).await
}

pub(super) async fn set_status(context: &Context) -> Result<Response, PageError> {
    let name = context.query("name");
    let id = context.field("key");
    let status = context.field("status");
    let notice = if status == "Active" {
        text::access_keys::did_activate(id)
    } else {
        text::access_keys::did_deactivate(id)
    };
    let call = call("iam:UpdateAccessKey", name)
        .with("AccessKeyId", id)
        .with("Status", status);
    call.change(context, &page_of(name), notice).await
}

pub(super) async fn delete(context: &Context) -> Result<Response, PageError> {
    let name = context.query("name");
    let id = context.field("key");
    let page = page_of(name);
    let notice = text::people::did_delete(id);
    if context.is_operator() {
        users::change(context, REMOVE_KEY, json!({"access_key": id})).await?;
        return Ok(context.done(
            &page,
            notice,
            users::with_name(Command::admin("access-key delete"), id),
        ));
    }
    call("iam:DeleteAccessKey", name)
        .with("AccessKeyId", id)
        .change(context, &page, notice)
        .await
}

/// Deletes all keys of a user through IAM, and returns the commands that do the same.
pub(super) async fn delete_all(context: &Context, name: &str) -> Result<Vec<Command>, PageError> {
    let listing = call("iam:ListAccessKeys", name).list(context).await?;
    let mut commands = Vec::new();
    for key in listing.members(|page| page.AccessKeyMetadata) {
        let deletion = call("iam:DeleteAccessKey", name).with("AccessKeyId", &key.AccessKeyId);
        deletion.send(context).await?;
        commands.push(deletion.command(context));
    }
    Ok(commands)
}

fn typed_terms(context: &Context) -> Result<Terms, PageError> {
    let filled = |name| Some(context.field(name).trim()).filter(|typed| !typed.is_empty());
    let end = filled("expires").map(parse_expiry).transpose();
    Ok(Terms {
        name: filled("label").unwrap_or_default().to_owned(),
        expires_ms: end.map_err(|_| PageError::invalid(text::access_keys::invalid_expiry()))?,
        policy: filled("limit").map(str::to_owned),
    })
}

async fn last_use(context: &Context, id: &str, holder_arn: &str) -> LastUse {
    let action = "iam:GetAccessKeyLastUsed";
    if !may(context, action, holder_arn).await {
        return LastUse::Unknown;
    }
    let call = Call::new(action).with("AccessKeyId", id);
    let Ok(result) = call.send(context).await else {
        return LastUse::Unknown;
    };
    let used = KeyUsage::read(&result).AccessKeyLastUsed;
    used.LastUsedDate.map_or(LastUse::Never, LastUse::At)
}

fn call(action: &'static str, name: &str) -> Call {
    match name {
        "" => Call::new(action),
        _ => Kind::User.named(name).call(action),
    }
}

fn page_of(name: &str) -> Link {
    match name {
        "" => Link::to("my-keys"),
        _ => Kind::User.named(name).page(),
    }
}
