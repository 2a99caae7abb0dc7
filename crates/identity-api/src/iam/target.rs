//! Resources on which actions are authorized.
//!
//! No function here fails because an entity is missing or present: only an authorized caller may learn that.

use cairn_identity::{Directory, Entity, Group, ManagedPolicy, OidcProvider, Role, User, UserKind};

use super::entities::{self, Resource, Selector};
use super::scope::{Scope, visible};
use super::{Result, access_keys, providers, users};
use crate::query::Rule;

/// Resource of a call.
#[derive(Default)]
pub(super) struct Target<'a> {
    /// ARN with the stored path and spelling, so that another spelling of a name evades no `Deny`.
    pub(super) arn: String,
    /// ARN after a change of name or path. The caller needs the permission on both.
    pub(super) new_arn: Option<String>,
    /// Resource as the request describes it, for the message of a denial.
    pub(super) label: String,
    pub(super) entity: Option<&'a Entity>,
    /// Id of the policy that is the entity's permissions boundary.
    pub(super) boundary: Option<&'a str>,
}

impl<'a> Target<'a> {
    /// Creates a target that is not a stored entity.
    pub(super) fn plain(arn: &str) -> Self {
        Self {
            arn: arn.to_owned(),
            label: arn.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn stored<R: Resource>(directory: &Directory, record: &'a R) -> Self {
        Self {
            entity: Some(record.entity()),
            boundary: record.boundary(),
            ..Self::plain(&directory.arn(record))
        }
    }

    fn labelled(self, label: String) -> Self {
        Self { label, ..self }
    }
}

/// Returns the target of an action that has no particular resource.
#[expect(
    clippy::unnecessary_wraps,
    reason = "the table of actions needs one signature"
)]
pub(super) fn whole_account<'a>(_: &Scope<'a>) -> Result<Target<'a>> {
    Ok(Target::plain("*"))
}

/// Returns the path that a listing covers, such as `arn:aws:iam::111122223333:user/team/`.
pub(super) fn listed<'a, R: Resource>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let path = entities::path_prefix(scope)?.trim_end_matches(|character| character != '/');
    Ok(Target::plain(&scope.arn_for::<R>(path, "")))
}

/// Returns the entity that the request selects. A missing one is assumed to have the path `/`.
pub(super) fn selected<'a, R: Resource>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let (name, record) = scope.select::<R>()?;
    let target = match (record, R::SELECTOR) {
        (Some(record), _) => Target::stored(scope.directory, record),
        (None, Selector::Name(_)) => Target::plain(&scope.arn_for::<R>("/", name)),
        (None, Selector::Arn(_)) => Target::plain(name),
    };
    Ok(target.labelled(format!("{} {name}", R::KIND)))
}

pub(super) fn created<'a, R: Resource>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let (path, name) = entities::path_and_name::<R>(scope)?;
    Ok(Target::plain(&scope.arn_for::<R>(path, name)))
}

pub(super) fn created_provider<'a>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let (_, name) = providers::url_and_name(scope)?;
    Ok(Target::plain(&scope.arn_for::<OidcProvider>("/", name)))
}

pub(super) fn renamed<'a, R: Resource>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let (path, name) = entities::new_path_and_name::<R>(scope)?;
    Ok(Target {
        new_arn: Some(scope.arn_for::<R>(path, name)),
        ..selected::<R>(scope)?
    })
}

/// Returns the user in the optional parameter `UserName`, or else the caller.
pub(super) fn user_or_caller<'a>(scope: &Scope<'a>) -> Result<Target<'a>> {
    if scope.params.get("UserName").is_some() {
        return selected::<User>(scope);
    }
    Ok(match users::calling_user(scope)? {
        Some(user) => key_holder(scope, user),
        None => Target::plain(scope.caller.arn()),
    })
}

/// Returns the holder of the key in the parameter `AccessKeyId`.
pub(super) fn holder_of_key<'a>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let id = access_keys::key_id(scope)?;
    let holder = access_keys::find_holder(scope, id);
    let target = holder.map_or_else(|| Target::plain("*"), |user| key_holder(scope, user));
    Ok(target.labelled(format!("access key {id}")))
}

/// Returns the user or role in the parameter `PolicySourceArn`.
pub(super) fn simulated<'a>(scope: &Scope<'a>) -> Result<Target<'a>> {
    let arn = scope.params.required("PolicySourceArn", Rule::ARN)?;
    Ok(by_arn(scope.directory, scope.account(), arn).labelled(arn.to_owned()))
}

/// Returns the entity of any kind that has this ARN in `account`, or else a target with only the ARN.
pub(super) fn by_arn<'a>(directory: &'a Directory, account: &str, arn: &str) -> Target<'a> {
    fn find<'a, R: Resource>(
        directory: &'a Directory,
        account: &str,
        arn: &str,
    ) -> Option<Target<'a>> {
        visible::<R>(directory, account, arn).map(|record| Target::stored(directory, record))
    }
    [
        find::<User>,
        find::<Group>,
        find::<Role>,
        find::<ManagedPolicy>,
        find::<OidcProvider>,
    ]
    .iter()
    .find_map(|find| find(directory, account, arn))
    .unwrap_or_else(|| Target::plain(arn))
}

fn key_holder<'a>(scope: &Scope<'a>, user: &'a User) -> Target<'a> {
    match user.kind() {
        UserKind::AccountRoot => Target::plain(&scope.directory.root_arn(scope.account())),
        UserKind::Iam | UserKind::Standalone => Target::stored(scope.directory, user),
    }
}
