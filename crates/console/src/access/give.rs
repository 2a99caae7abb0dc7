//! The page that gives a person access to a prefix, and its result.

use askama::Template;
use cairn_identity::Directory;
use cairn_types::name::ObjectKey;
use serde_json::Value;

use super::grant::Grant;
use super::meaning::Meaning;
use super::policy::POLICY;
use super::principals::{Principal, Visibility};
use super::readers::decide_read;
use crate::error::sentence;
use crate::layout::{BucketTab, Layout};
use crate::settings::store::Stored;
use crate::settings::{change, json};
use crate::{Context, Link, PageError, Response, format, text};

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

#[derive(Template)]
#[template(path = "access/given.html")]
struct GivenPage {
    name: String,
    /// Whether the gateway lets the person read.
    is_effective: bool,
    link_to_send: String,
    meaning: Meaning,
    document: String,
    access: Link,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let stored = changeable_policy(context).await?;
    let directory = context.services().identities.current().await?;
    let layout = Layout::bucket(&stored.bucket, BucketTab::Access, text::give::title());
    if let Some(page) = given(context, &stored, &directory).await? {
        return layout.render(context, &page).await;
    }
    let visibility = Visibility::of(context, &directory).await?;
    let rights = context.bucket_rights(&stored.bucket).await?;
    let mut people = Principal::all(&directory);
    people.retain(|person| visibility.includes(*person) && !person.is_account_root());
    people.truncate(CHOICES_MAX);
    let page = GivePage {
        context,
        choices: people
            .iter()
            .map(|person| (person.arn(&directory), person.label()))
            .collect(),
        may_publish: !rights.iam_facts().public_access.block_public_policy,
        may_add_person: crate::people::may_add(context).await,
    };
    layout.render(context, &page).await
}

pub(super) async fn save(context: &Context) -> Result<Response, PageError> {
    let stored = changeable_policy(context).await?;
    let prefix = context
        .optional("prefix")
        .unwrap_or(context.field("prefix"));
    if !prefix.is_empty() {
        ObjectKey::parse(prefix)
            .map_err(|error| PageError::invalid(sentence(&error.to_string())))?;
    }
    if context.field("step") == "publish" {
        let policy = Grant::public(&stored.bucket, prefix).added_to(&stored.document)?;
        let review = change::review(context, &POLICY, &stored, &policy.to_string()).await?;
        return super::page(context, Some(review)).await;
    }
    let directory = context.services().identities.current().await?;
    let person = chosen(context, &directory)?;
    let (arn, level) = (person.arn(&directory), context.field("level"));
    let policy = Grant::personal(&stored.bucket, prefix, &arn, level == "write")
        .added_to(&stored.document)?;
    let command = POLICY.store.save(context, &stored, &policy).await?;
    let result = Link::to("give-access")
        .with("bucket", &stored.bucket)
        .with("prefix", prefix)
        .with("person", arn)
        .with("level", level);
    let (name, prefix) = (format::name(person.label()), format::name(prefix));
    let notice = if level == "write" {
        text::give::saved_write(name, &stored.bucket, prefix)
    } else {
        text::give::saved_read(name, &stored.bucket, prefix)
    };
    Ok(context.done(&result, notice, command))
}

async fn changeable_policy(context: &Context) -> Result<Stored, PageError> {
    let stored = POLICY.store.read(context, &context.bucket()?).await?;
    let may_change = POLICY.store.may_change(context, &stored.bucket).await;
    may_change.then_some(stored).ok_or_else(PageError::denied)
}

fn chosen<'a>(context: &Context, directory: &'a Directory) -> Result<Principal<'a>, PageError> {
    let typed = match (context.field("person"), context.field("name").trim()) {
        (typed, "") | ("", typed) if !typed.is_empty() => typed,
        _ => return Err(PageError::invalid(text::give::choose())),
    };
    let found = Principal::find(directory, context.identity()?.account().as_str(), typed);
    found.ok_or_else(|| PageError::invalid(text::give::unknown(format::name(typed))))
}

/// Returns the result for the grant in the query, if the policy really has it.
async fn given(
    context: &Context,
    stored: &Stored,
    directory: &Directory,
) -> Result<Option<GivenPage>, PageError> {
    let (bucket, prefix, arn) = (
        &stored.bucket,
        context.query("prefix"),
        context.query("person"),
    );
    let grant = Grant::personal(bucket, prefix, arn, context.query("level") == "write");
    let person = Principal::find(directory, context.identity()?.account().as_str(), arn);
    let Some(person) = person.filter(|_| grant.is_in(&stored.document)) else {
        return Ok(None);
    };
    let rights = context.bucket_rights(bucket).await?;
    let decision = decide_read(
        &rights,
        Some(&person.identity(context, directory)?),
        &format!("{prefix}*"),
    );
    let document = json::pretty(&grant.added_to(&Value::Null)?);
    Ok(Some(GivenPage {
        name: format::name(person.label()),
        is_effective: person.is_active(directory)
            && decision.is_some_and(|decision| decision.is_allowed()),
        link_to_send: context.absolute(
            &Link::to("objects")
                .with("bucket", bucket)
                .with("prefix", prefix),
        ),
        meaning: Meaning::of(&document),
        document,
        access: POLICY.link(bucket),
    }))
}
