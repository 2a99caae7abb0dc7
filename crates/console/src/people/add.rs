//! The form that creates a user with rights in one bucket, and with a key.
//!
//! The rights are an inline policy, because a bucket policy has room for only a few dozen people.

use askama::Template;
use cairn_identity::User;
use cairn_policy::Action;
use cairn_policy::context::Context as Conditions;
use cairn_types::name::{BucketName, ObjectKey};

use super::editor::for_iam;
use super::keys::Secret;
use super::kind::{Entity, Kind};
use super::may;
use super::results::CreatedKey;
use crate::access::grant::identity_policy;
use crate::error::sentence;
use crate::layout::{Layout, Place};
use crate::objects::Folder;
use crate::{Command, Context, Document, PageError, Response, buckets, text};

const ACTIONS: [&str; 3] = ["iam:CreateUser", "iam:PutUserPolicy", "iam:CreateAccessKey"];

/// Maximum number of buckets in the menu. With more, the name is typed.
const CHOICES_MAX: u32 = 200;

#[derive(Template)]
#[template(path = "people/add.html")]
struct AddPage<'a> {
    context: &'a Context,
    /// Empty if the bucket's name has to be typed.
    choices: Vec<BucketName>,
}

/// Rights of a new user.
pub(super) struct Access {
    pub(super) folder: Folder,
    pub(super) may_write: bool,
    /// Whether the gateway lets the user do so, despite the bucket's policy.
    pub(super) is_effective: bool,
}

/// Whether the person may make all calls of the form.
pub(crate) async fn may_add(context: &Context) -> bool {
    let arn = Kind::User.arn(context, "*");
    for action in ACTIONS {
        if !may(context, action, &arn).await {
            return false;
        }
    }
    true
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    if !may_add(context).await {
        return Err(PageError::denied());
    }
    let names = buckets::names(context, "", "", CHOICES_MAX).await?;
    let entries = names
        .filter(|names| !names.is_truncated)
        .unwrap_or_default()
        .entries;
    let choices = entries.into_iter().map(|(name, _)| name).collect();
    Layout::new(Place::People, text::add_person::title())
        .render(context, &AddPage { context, choices })
        .await
}

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    if !may_add(context).await {
        return Err(PageError::denied());
    }
    let user = Kind::User.named(context.field("name").trim());
    let folder = typed_folder(context).await?;
    let policy_name = format!("bucket-{}", folder.bucket);
    let creation = user.call("iam:CreateUser");
    creation.send(context).await?;
    let error = match equip(
        context,
        user,
        folder,
        &policy_name,
        creation.command(context),
    )
    .await
    {
        Ok(secret) => return secret.show(context).await,
        Err(error) => error,
    };
    // Without the user, the form can be sent again. If its policy stays, the second call fails too.
    let removal = user
        .call("iam:DeleteUserPolicy")
        .with("PolicyName", &policy_name);
    removal.send(context).await.ok();
    if user.call("iam:DeleteUser").send(context).await.is_ok() {
        return Err(error);
    }
    let message = text::add_person::unfinished(user.name, &error);
    Err(error.with_message(message))
}

/// Returns the folder of the form. Its bucket must be one that the policies of the person's account can open.
async fn typed_folder(context: &Context) -> Result<Folder, PageError> {
    let bucket = BucketName::parse(context.field("bucket").trim())
        .map_err(|error| PageError::invalid(sentence(&error.to_string())))?;
    let rights = context.bucket_rights(&bucket).await?;
    if rights.iam_facts().account != context.identity()?.account() {
        return Err(PageError::invalid(text::add_person::foreign_bucket(
            &bucket,
        )));
    }
    // The folder of a link is exact: it may begin with a space or a slash.
    let mut prefix = match context.field("folder") {
        linked if linked == context.query("folder") => linked.to_owned(),
        typed => typed.trim().trim_start_matches('/').to_owned(),
    };
    // Without the slash, `reports` would also open `reports-secret/`.
    if !prefix.is_empty() && !prefix.ends_with('/') {
        prefix.push('/');
    }
    Ok(Folder::new(bucket, &prefix))
}

/// Gives a new user the policy and a key. The key comes last, so that no failure loses its secret.
async fn equip<'a>(
    context: &Context,
    user: Entity<'a>,
    folder: Folder,
    policy_name: &str,
    creation: Command,
) -> Result<Secret<'a>, PageError> {
    let may_write = context.field("level") == "write";
    let policy = identity_policy(&folder.bucket, &folder.prefix, may_write);
    let grant = user
        .call("iam:PutUserPolicy")
        .with("PolicyName", policy_name)
        .with("PolicyDocument", &for_iam(&policy.to_string()));
    grant.send(context).await?;
    let is_effective = is_effective(context, user, &folder, may_write).await?;
    let issue = user.call("iam:CreateAccessKey");
    let key = CreatedKey::read_xml(&issue.send(context).await?).AccessKey;
    Ok(Secret {
        holder: user,
        access_key: key.AccessKeyId,
        value: key.SecretAccessKey,
        command: Some(
            creation
                .and(grant.command(context))
                .and(issue.command(context)),
        ),
        access: Some(Access {
            folder,
            may_write,
            is_effective,
        }),
    })
}

async fn is_effective(
    context: &Context,
    user: Entity<'_>,
    folder: &Folder,
    may_write: bool,
) -> Result<bool, PageError> {
    let service = &context.services().identities;
    let directory = service.latest().await?;
    let stored = directory.find::<User>(context.identity()?.account().as_str(), user.name);
    let (Some(stored), Ok(key)) = (stored, ObjectKey::parse(&format!("{}*", folder.prefix))) else {
        return Ok(false);
    };
    let identity = service.user_identity(&directory, stored)?;
    let rights = context.bucket_rights(&folder.bucket).await?;
    let allows = |action| {
        rights
            .decide(
                Some(&identity),
                Action::new(action),
                Some(&key),
                &Conditions::new(),
            )
            .is_allowed()
    };
    Ok(allows("s3:GetObject") && (!may_write || allows("s3:PutObject")))
}
