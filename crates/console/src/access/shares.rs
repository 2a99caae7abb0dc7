//! The statements of bucket policies that name one user or role, for the page of that principal.

use std::time::Duration;

use askama::Template;
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::name::BucketName;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::meaning::Meaning;
use super::policy::{POLICY, STATEMENTS, Statement, statements};
use super::principals::Principal;
use crate::objects::Rights;
use crate::settings::json::set;
use crate::{Context, Document, Link, PageError, Response, buckets, format, pointer, text};

/// Maximum number of buckets whose policies are read. No index leads from a principal to its buckets.
const BUCKETS_MAX: u32 = 200;

/// Time after which a bucket is left out, so that one data group cannot hold up the page.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Template)]
#[template(path = "access/shares.html")]
pub(crate) struct Shares<'a> {
    context: &'a Context,
    arn: String,
    found: Vec<(BucketName, Meaning)>,
    /// Buckets to which the person may give access.
    changeable: Vec<BucketName>,
    is_incomplete: bool,
}

impl<'a> Shares<'a> {
    /// Searches the buckets that the person may list. Returns `None` for a group, and if there is nothing to show
    /// or to offer.
    pub(crate) async fn find(context: &'a Context, arn: &str) -> Result<Option<Self>, PageError> {
        let directory = context.services().identities.current().await?;
        let Some(principal) = Principal::find(&directory, DEFAULT_ACCOUNT, arn) else {
            return Ok(None);
        };
        let names = buckets::names(context, "", "", BUCKETS_MAX)
            .await?
            .unwrap_or_default();
        let mut shares = Self {
            context,
            arn: principal.arn(&directory),
            found: Vec::new(),
            changeable: Vec::new(),
            is_incomplete: names.is_truncated || names.is_partial,
        };
        let reads = names.entries.into_iter().map(|(name, _)| async move {
            (
                timeout(READ_TIMEOUT, Rights::of(context, &name)).await,
                name,
            )
        });
        for (read, name) in join_all(reads).await {
            let Ok(Ok(rights)) = read else {
                shares.is_incomplete = true;
                continue;
            };
            shares
                .changeable
                .extend(rights.may_give_access().then(|| name.clone()));
            let meaning = rights
                .policy()
                .and_then(|policy| meaning_for(principal, &policy, &directory));
            shares.found.extend(meaning.map(|meaning| (name, meaning)));
        }
        let is_empty =
            shares.found.is_empty() && shares.changeable.is_empty() && !shares.is_incomplete;
        Ok((!is_empty).then_some(shares))
    }
}

/// Removes a user or role from the grants of a bucket policy. Denials, and grants to others, stay.
pub(super) async fn stop(context: &Context) -> Result<Response, PageError> {
    let stored = POLICY.store.read(context, &context.bucket()?).await?;
    let directory = context.services().identities.current().await?;
    let no_grant = || PageError::conflict(text::shares::no_grant());
    let principal = Principal::find(&directory, DEFAULT_ACCOUNT, context.field("person"))
        .ok_or_else(no_grant)?;
    let mut kept = statements(&stored.document).to_vec();
    kept.retain_mut(|statement| {
        Statement::read(statement).Effect != "Allow"
            || remove_names(statement, |name| principal.has_name(name, &directory))
    });
    if kept == statements(&stored.document) {
        return Err(no_grant());
    }
    let mut policy = Value::Null;
    if !kept.is_empty() {
        policy.clone_from(&stored.document);
        set(&mut policy, STATEMENTS, kept.into());
    }
    let command = POLICY.store.save(context, &stored, &policy).await?;
    let notice = text::shares::stopped(format::name(principal.label()), &stored.bucket);
    Ok(context.done(&POLICY.link(&stored.bucket), notice, command))
}

/// Removes principals from a statement, and returns whether any are left.
fn remove_names(statement: &mut Value, is_removed: impl Fn(&str) -> bool) -> bool {
    let Some(Value::Object(kinds)) = statement.pointer_mut(pointer!(Statement: Principal)) else {
        return true;
    };
    let stays = |name: &Value| !name.as_str().is_some_and(&is_removed);
    kinds.retain(|_, named| match named {
        Value::Array(names) => {
            names.retain(stays);
            !names.is_empty()
        }
        name => stays(name),
    });
    !kinds.is_empty()
}

/// Describes the statements that name a principal; `None` if there are none.
fn meaning_for(principal: Principal<'_>, policy: &Value, directory: &Directory) -> Option<Meaning> {
    let names_principal = |statement: &&Value| principal.is_named_in(statement, directory);
    let own: Vec<_> = statements(policy).iter().filter(names_principal).collect();
    (!own.is_empty()).then(|| Meaning::of(&json!({ "Statement": own }).to_string()))
}
