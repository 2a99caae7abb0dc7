//! The form that gives a person, or everybody, access to a folder.

use askama::Template;
use cairn_access_admin::buckets::public::with_public_prefix;
use cairn_access_admin::grants::{BucketFolder, Creation, Level};
use cairn_policy::Resource;
use cairn_types::name::BucketName;
use serde_json::json;

use super::grants;
use super::policy::POLICY;
use super::principals;
use crate::layout::{BucketTab, Layout};
use crate::settings::change;
use crate::{Context, Link, PageError, Response, format, people, text};

/// Maximum number of people to choose from. Others are named in a field.
const CHOICES_MAX: usize = 200;

#[derive(Template)]
#[template(path = "access/give.html")]
struct GivePage<'a> {
    context: &'a Context,
    /// ARN and name of each person.
    choices: Vec<(String, String)>,
    may_publish: bool,
    may_add_person: bool,
}

impl GivePage<'_> {
    /// Returns the ARN of the selected choice. The parameter `to` selects one in advance.
    fn person(&self) -> &str {
        self.context
            .typed("give-access", "person", self.context.query("to"))
    }

    /// Returns the content of the field for people who are not among the choices.
    fn other_name(&self) -> &str {
        let requested = self.context.query("to");
        let is_choice = self.choices.iter().any(|(arn, _)| arn == requested);
        self.context.typed(
            "give-access",
            "name",
            if is_choice { "" } else { requested },
        )
    }
}

/// Whether the person may store a grant with the bucket, or with the users of their account.
pub(super) async fn is_offered(context: &Context, bucket: &BucketName) -> bool {
    POLICY.store.may_change(context, bucket).await || people::may_grant_to_users(context).await
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    require_list(context, &bucket).await?;
    if !is_offered(context, &bucket).await {
        return Err(PageError::denied());
    }
    let rights = context.bucket_rights(&bucket).await?;
    let listable = principals::listable(context).await?;
    let page = GivePage {
        context,
        choices: (listable.iter().take(CHOICES_MAX))
            .map(|person| (person.arn.clone(), person.to_string()))
            .collect(),
        may_publish: POLICY.store.may_change(context, &bucket).await
            && !rights.iam_facts().public_access.block_public_policy,
        may_add_person: people::may_add(context).await,
    };
    Layout::bucket(&bucket, BucketTab::Access, text::give::title())
        .render(context, &page)
        .await
}

pub(super) async fn save(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    require_list(context, &bucket).await?;
    let linked = context.query("prefix");
    let folder = context
        .optional("prefix")
        .unwrap_or(context.field("prefix"));
    let location = grants::typed_location(bucket.as_str(), folder, linked)?;
    if context.field("step") == "publish" {
        return review_publication(context, &location).await;
    }
    let who = match (context.field("person"), context.field("name").trim()) {
        (typed, "") | ("", typed) if !typed.is_empty() => typed,
        _ => return Err(PageError::invalid(text::give::choose())),
    };
    let level = grants::typed_level(context);
    agree_to_other_level(context, who, &location, level).await?;
    let granted = grants::give(context, who, &location, level, Creation::Never).await?;
    let name = format::name(&granted.grant.who);
    let path = format::name(&location);
    let notice = match (level, granted.previous) {
        (Level::Write, _) => text::give::saved_write(name, path),
        (Level::Read, Some(Level::Write)) => text::give::narrowed(name, path),
        (Level::Read, _) => text::give::saved_read(name, path),
    };
    let notice = match cairn_config::prefix::warning(&location.folder) {
        Some(warning) => format!("{notice} {}", text::settings::doubtful_prefix(warning)),
        None => notice,
    };
    let result = POLICY
        .link(&bucket)
        .with("given", &granted.grant.who.arn)
        .with("folder", &location.folder);
    let command = grants::grant_command(context, &granted.grant);
    Ok(context.done(&result, notice, command))
}

/// Requires a yes to replace a grant of the other level, because the form does not show the present grants.
async fn agree_to_other_level(
    context: &Context,
    who: &str,
    location: &BucketFolder,
    level: Level,
) -> Result<(), PageError> {
    let listed = grants::of_bucket(context, &location.bucket, &location.folder, Some(who)).await;
    let access = match listed {
        Ok(access) => access,
        Err(error) if error.status().is_server_error() => return Err(error),
        // The change itself reports an unknown person or a missing right.
        Err(_) => return Ok(()),
    };
    let held = access.grants.iter();
    let held = held.filter(|grant| grant.folder == location.folder);
    let present = held.max_by_key(|grant| grant.level);
    let Some(present) = present.filter(|grant| grant.level != level) else {
        return Ok(());
    };
    let name = format::name(&present.who);
    let line = match level {
        Level::Read => text::give::narrows(name, format::name(location)),
        Level::Write => text::give::widens(name, format::name(location)),
    };
    context.require_yes(&json!([present.who.arn, present.level]), vec![line])
}

/// Fails unless the person may see the bucket's list of access, to which the form leads.
async fn require_list(context: &Context, bucket: &BucketName) -> Result<(), PageError> {
    let action = POLICY.store.read_action();
    context.require(action, Resource::Bucket(bucket)).await
}

async fn review_publication(
    context: &Context,
    location: &BucketFolder,
) -> Result<Response, PageError> {
    if !POLICY.store.may_change(context, &location.bucket).await {
        return Err(PageError::denied());
    }
    let stored = POLICY.store.read(context, &location.bucket).await?;
    let policy = with_public_prefix(&stored.document, &location.bucket, &location.folder)?;
    let review = change::review(context, &POLICY, &stored, &policy.to_string()).await?;
    super::page(context, Some(review)).await
}
