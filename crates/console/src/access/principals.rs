//! Users and roles as policies name them, and the person's right to see their names.

use cairn_access_admin::grants::{Holder, Person, PersonKind};
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use serde_json::Value;

use super::policy::named_in;
use crate::{Context, PageError, people};

/// Whether a statement of a bucket policy names a user or role, in any spelling.
pub(super) fn is_named_in(holder: Holder<'_>, statement: &Value, directory: &Directory) -> bool {
    let names = named_in(statement);
    names.iter().any(|name| has_name(holder, name, directory))
}

/// Whether an ARN or a canonical id in a bucket policy stands for a user or role.
pub(super) fn has_name(holder: Holder<'_>, name: &str, directory: &Directory) -> bool {
    Holder::find(directory, DEFAULT_ACCOUNT, name)
        .is_some_and(|named| named.entity().id == holder.entity().id)
}

/// Returns the users and roles that the person may list, without those that are suspended.
pub(super) async fn listable(context: &Context) -> Result<Vec<Person>, PageError> {
    let directory = context.services().identities.current().await?;
    let account = context.identity()?.account().as_str();
    let [users, roles] = ["user", "role"].map(|kind| {
        format!(
            "arn:aws:iam::{}:{kind}/",
            directory.printed_account(account)
        )
    });
    let lists_users = people::may(context, "iam:ListUsers", &users).await;
    let lists_roles = people::may(context, "iam:ListRoles", &roles).await;
    let is_listable = |person: &Person| {
        let lists_kind = match person.kind {
            PersonKind::User => lists_users,
            PersonKind::Role => lists_roles,
            _ => false,
        };
        lists_kind && !person.is_suspended && (context.is_operator() || person.account == account)
    };
    let all = Holder::all(&directory).into_iter();
    Ok(all
        .map(|holder| holder.person(&directory))
        .filter(is_listable)
        .collect())
}
