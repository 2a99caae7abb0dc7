//! Table of the calls, with their permissions.

use cairn_identity::Transaction;
use cairn_policy::Action;
use http::{Method, StatusCode};

use self::Handler::{GetQuota, Info, Read, Restart, SetQuota, Trace, Write};
use super::scope::Scope;
use super::{Result, attachments, error, groups, policies, service_accounts, users};

/// Row in the table of calls.
#[derive(Debug)]
pub struct AdminAction {
    /// Path below `/minio/admin/v3/`.
    pub name: &'static str,
    method: &'static str,
    pub(super) body: Body,
    /// Actions in MinIO's policies, one of which is enough.
    pub(super) permissions: &'static [Action],
    /// Action of IAM that is closest to the call, if there is one.
    pub(super) counterpart: Option<Action>,
    pub(super) audience: Audience,
    pub(super) handler: Handler,
}

/// Form of a request's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Body {
    Unparsed,
    Plain,
    Encrypted,
    /// Encrypted secret or terms of an access key.
    Key,
}

/// Callers of an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    /// Those with the permission.
    Admins,
    /// Also users of MinIO without the permission, about themselves.
    Users,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Handler {
    Read(fn(&Scope<'_>) -> Result),
    /// Handler that runs again if its transaction conflicts with another one.
    Write(fn(&Scope<'_>, &mut Transaction<'_>) -> Result),
    Info,
    GetQuota,
    SetQuota,
    Restart,
    Trace,
}

macro_rules! actions {
    (@iam) => { None };
    (@iam $name:ident) => { Some(Action::new(concat!("iam:", stringify!($name)))) };
    ($($method:ident $name:literal $body:ident, $audience:ident $($admin:ident)|+ $($iam:ident)?, $handler:expr;)+) => {
        &[$(AdminAction {
            name: $name,
            method: stringify!($method),
            body: Body::$body,
            permissions: &[$(Action::new(concat!("admin:", stringify!($admin)))),+],
            counterpart: actions!(@iam $($iam)?),
            audience: Audience::$audience,
            handler: $handler,
        }),+]
    };
}

static ACTIONS: &[AdminAction] = actions! {
    PUT "add-user" Key, Admins CreateUser CreateUser, Write(users::add);
    GET "user-info" Unparsed, Users GetUser GetUser, Read(users::info);
    GET "list-users" Unparsed, Admins ListUsers ListUsers, Read(users::list);
    DELETE "remove-user" Unparsed, Admins DeleteUser DeleteUser, Write(users::remove);
    PUT "set-user-status" Unparsed, Admins EnableUser UpdateAccessKey, Write(users::set_status);

    PUT "add-canned-policy" Unparsed, Admins CreatePolicy CreatePolicy, Write(policies::add);
    GET "info-canned-policy" Unparsed, Admins GetPolicy GetPolicyVersion, Read(policies::info);
    GET "list-canned-policies" Unparsed, Admins ListUserPolicies ListPolicies, Read(policies::list);
    DELETE "remove-canned-policy" Unparsed, Admins DeletePolicy DeletePolicy, Write(policies::remove);

    POST "idp/builtin/policy/attach" Encrypted, Admins UpdatePolicyAssociation | AttachUserOrGroupPolicy
        AttachUserPolicy, Write(attachments::attach);
    POST "idp/builtin/policy/detach" Encrypted, Admins UpdatePolicyAssociation | AttachUserOrGroupPolicy
        DetachUserPolicy, Write(attachments::detach);
    PUT "set-user-or-group-policy" Unparsed, Admins AttachUserOrGroupPolicy AttachUserPolicy,
        Write(attachments::replace);
    GET "idp/builtin/policy-entities" Unparsed, Admins ListUserPolicies ListEntitiesForPolicy,
        Read(attachments::entities);

    PUT "add-service-account" Key, Users CreateServiceAccount CreateAccessKey, Write(service_accounts::add);
    POST "update-service-account" Key, Admins UpdateServiceAccount UpdateAccessKey, Write(service_accounts::update);
    DELETE "delete-service-account" Unparsed, Users RemoveServiceAccount DeleteAccessKey,
        Write(service_accounts::delete);
    GET "info-service-account" Unparsed, Users ListServiceAccounts ListAccessKeys, Read(service_accounts::info);
    GET "info-access-key" Unparsed, Users ListServiceAccounts ListAccessKeys, Read(service_accounts::info_with_kind);
    GET "list-service-accounts" Unparsed, Users ListServiceAccounts ListAccessKeys, Read(service_accounts::list);
    GET "list-access-keys-bulk" Unparsed, Users ListServiceAccounts ListAccessKeys,
        Read(service_accounts::list_by_user);

    PUT "update-group-members" Plain, Admins AddUserToGroup AddUserToGroup, Write(groups::update_members);
    GET "group" Unparsed, Admins GetGroup GetGroup, Read(groups::info);
    GET "groups" Unparsed, Admins ListGroups ListGroups, Read(groups::list);
    PUT "set-group-status" Unparsed, Admins EnableGroup UpdateGroup, Write(groups::set_status);

    PUT "set-bucket-quota" Plain, Admins SetBucketQuota, SetQuota;
    GET "get-bucket-quota" Unparsed, Admins GetBucketQuota, GetQuota;
    GET "info" Unparsed, Admins ServerInfo, Info;
    POST "service" Unparsed, Admins ServiceRestart, Restart;
    GET "trace" Unparsed, Admins ServerTrace, Trace;
};

/// Parts of the names of missing calls, each with its replacement. The first match counts.
const REPLACEMENTS: [(&str, &str); 14] = [
    ("idp", "Cairn's settings for single sign-on"),
    ("config", "Cairn's configuration file"),
    ("import", "`cairn admin import`"),
    ("export", "`cairn admin backup`"),
    ("heal", "`cairn admin repair`"),
    ("rebalance", "`cairn admin rebalance`"),
    ("pools", "`cairn admin disk drain`"),
    ("tier", "`cairn admin storage-class`"),
    ("replication", "`cairn admin replication`"),
    ("remote-target", "`cairn admin replication`"),
    ("kms", "`cairn admin key`"),
    ("usage", "`cairn admin capacity`"),
    ("accountinfo", "`cairn admin bucket list`"),
    ("top", "`cairn admin top`"),
];

impl AdminAction {
    /// Returns the action with this path below `/minio/admin/v3/`.
    pub fn named(name: &str) -> Option<&'static Self> {
        ACTIONS.iter().find(|action| action.name == name)
    }

    /// Whether the action is that of [`super::AdminApi::trace`].
    pub const fn is_trace(&self) -> bool {
        matches!(self.handler, Trace)
    }

    /// Finds the action of a request for a path below `/minio/admin/`.
    ///
    /// # Errors
    /// Status 426 for another version than 3, which makes clients fall back, and 501 for a call that Cairn lacks.
    pub fn of(method: &Method, path: &str) -> Result<&'static Self> {
        let name = path.strip_prefix("/minio/admin/v3/").ok_or_else(|| {
            let message = "Cairn has version 3 of MinIO's admin API.";
            error::rejected(
                StatusCode::UPGRADE_REQUIRED,
                "XMinioAdminVersionMismatch",
                message,
            )
        })?;
        let mut actions = ACTIONS.iter();
        let action = actions.find(|action| action.name == name && action.method == method.as_str());
        action.ok_or_else(|| {
            let known = REPLACEMENTS.iter().find(|(part, _)| name.contains(part));
            let other = known.map_or("`cairn admin --help` to find a command", |(_, other)| other);
            let message =
                format!("Cairn does not have this call of MinIO's admin API. Use {other}.");
            error::not_implemented(&message)
        })
    }
}
