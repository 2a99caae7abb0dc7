//! Users, groups, roles, their policies and their access keys.
//!
//! The pages call IAM with the person's own credentials. For users, operators call the admin API instead
//! wherever it has the same function.

mod add;
mod call;
mod check;
mod editor;
mod identity;
mod keys;
mod kind;
mod list;
mod managed;
mod relations;
mod results;
mod revoke;
mod users;

use cairn_policy::Resource;

use crate::{Context, Route, routes};
pub(crate) use add::may_add;

pub(crate) const ROUTES: &[Route] = routes![
    GET "people" SignedIn => list::show,
    POST "create-identity" SignedIn => identity::create | list::show,
    GET "add-person" SignedIn => add::show,
    POST "add-person" SignedIn => add::submit | add::show,
    POST "revoke-access" SignedIn => revoke::submit | identity::show,
    GET "identity" SignedIn => identity::show,
    POST "delete-identity" SignedIn => identity::delete | identity::show,
    POST "edit-user" Operator => users::edit | identity::show,
    POST "suspend-user" Operator => users::suspend | identity::show,
    POST "add-member" SignedIn => relations::add_member | identity::show,
    POST "remove-member" SignedIn => relations::remove_member | identity::show,
    POST "attach-policy" SignedIn => relations::attach | identity::show,
    POST "detach-policy" SignedIn => relations::detach | identity::show,
    POST "delete-inline-policy" SignedIn => relations::delete_inline | identity::show,
    GET "my-keys" SignedIn => keys::show,
    POST "create-key" SignedIn => keys::create | keys::show,
    POST "set-key-status" SignedIn => keys::set_status | keys::show,
    POST "delete-key" SignedIn => keys::delete | keys::show,
    GET "policy" SignedIn => editor::show,
    POST "policy" SignedIn => editor::submit | editor::show,
    POST "delete-policy" SignedIn => managed::delete | editor::show,
];

/// Whether the person may list any kind of entity.
pub(crate) async fn is_offered(context: &Context) -> bool {
    !list::listable_kinds(context).await.is_empty()
}

/// Whether the person has stored access keys, and may list them.
pub(crate) async fn offers_own_keys(context: &Context) -> bool {
    match keys::own_arn(context) {
        Some(arn) => may(context, "iam:ListAccessKeys", arn).await,
        None => false,
    }
}

/// Decides an action of IAM. Needs no metadata for an operator, to whom no identity policy applies.
async fn may(context: &Context, action: &'static str, arn: &str) -> bool {
    context.is_operator() || context.may(action, Resource::Arn(arn)).await
}
