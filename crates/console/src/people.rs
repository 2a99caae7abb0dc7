//! Users, groups, roles, their policies and their access keys.
//!
//! The pages call IAM with the person's own credentials. For users, operators call the admin API instead
//! wherever it has the same function, and administrators from MinIO call MinIO's.

mod add;
mod call;
mod check;
mod editor;
mod identity;
mod keys;
mod kind;
mod list;
mod lock_out;
mod managed;
mod minio;
mod relations;
mod results;
mod sources;
mod users;

use cairn_policy::Resource;

use crate::access::grants;
use crate::{Context, Route, routes};
pub(crate) use add::may_add;
use kind::Kind;
pub(crate) use minio::may_grant as may_grant_as_on_minio;
pub(crate) use sources::{page_of, page_of_policy, removal_of_policy};
pub(crate) use users::with_name;

pub(crate) const ROUTES: &[Route] = routes![
    GET "people" SignedIn => list::show,
    POST "create-group" SignedIn => identity::create_group | list::show,
    GET "add-person" SignedIn => add::show,
    POST "add-person" SignedIn => add::submit | add::show,
    POST "revoke-access" SignedIn => lock_out::submit | identity::show,
    POST "restore-access" SignedIn => lock_out::restore | identity::show,
    GET "identity" SignedIn => identity::show,
    POST "delete-identity" SignedIn => identity::delete | identity::show,
    POST "edit-user" Operator => users::edit | identity::show,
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

/// Whether the person may store grants with the users of their account.
pub(crate) async fn may_grant_to_users(context: &Context) -> bool {
    grants::may(context, "iam:PutUserPolicy", &Kind::User.arn(context, "*")).await
}

/// Whether the person may make a call of IAM, or its counterpart in MinIO's admin API. Needs no metadata for an
/// operator, to whom no identity policy applies.
pub(crate) async fn may(context: &Context, action: &'static str, arn: &str) -> bool {
    context.is_operator()
        || context.may(action, Resource::Arn(arn)).await
        || minio::permits(context, action, arn).await
}
