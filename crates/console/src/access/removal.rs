//! Forms that take away a grant, or what a statement of a bucket policy allows to one person.

use cairn_access_admin::grants::{BucketFolder, Holder};
use cairn_identity::DEFAULT_ACCOUNT;
use serde_json::Value;

use super::grants;
use super::policy::{POLICY, STATEMENTS, Statement, statements};
use super::principals::{has_name, is_named_in};
use crate::settings::json::{digest, set};
use crate::{Context, Document, PageError, Response, format, pointer, text};

pub(super) async fn remove_grant(context: &Context) -> Result<Response, PageError> {
    let location = BucketFolder::new(context.query("bucket"), context.query("folder"))?;
    let revoked = grants::take(context, context.field("person"), &location).await?;
    if revoked.removed.is_empty() {
        return Err(PageError::conflict(text::access_list::no_grant()));
    }
    let name = format::name(&revoked.who);
    let notice = if revoked.manager.is_some() {
        text::access_list::removed_managed(name, format::name(&location))
    } else if revoked.provisioned.is_empty() {
        text::access_list::removed(name, format::name(&location))
    } else {
        text::access_list::removed_provisioned(name, format::name(&location))
    };
    // `cairn admin revoke` would also remove the grants for the folders within this one.
    Ok(context.done(
        &context.back_or(POLICY.link(&location.bucket)),
        notice,
        None,
    ))
}

/// Removes a user or role from the statement whose digest is in the field `item`, if that allows something. Unlike
/// an index, a digest cannot select another statement after a change of the policy.
pub(super) async fn stop_sharing(context: &Context) -> Result<Response, PageError> {
    let stored = POLICY.store.read(context, &context.bucket()?).await?;
    let directory = context.services().identities.current().await?;
    let no_grant = || PageError::conflict(text::access_list::no_statement());
    let holder =
        Holder::find(&directory, DEFAULT_ACCOUNT, context.field("person")).ok_or_else(no_grant)?;
    let mut kept = statements(&stored.document).to_vec();
    let is_selected = |statement: &Value| digest(statement) == context.field("item");
    let index = kept.iter().position(is_selected).ok_or_else(no_grant)?;
    let statement = kept.get_mut(index).filter(|statement| {
        Statement::read(statement).Effect == "Allow" && is_named_in(holder, statement, &directory)
    });
    let statement = statement.ok_or_else(no_grant)?;
    if !remove_names(statement, |name| has_name(holder, name, &directory)) {
        kept.remove(index);
    }
    let mut policy = Value::Null;
    if !kept.is_empty() {
        policy.clone_from(&stored.document);
        set(&mut policy, STATEMENTS, kept.into());
    }
    let command = POLICY.store.save(context, &stored, &policy).await?;
    let notice =
        text::access_list::stopped(format::name(holder.person(&directory)), &stored.bucket);
    Ok(context.done(
        &context.back_or(POLICY.link(&stored.bucket)),
        notice,
        command,
    ))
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
