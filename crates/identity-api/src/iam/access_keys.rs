//! Actions on access keys. The root of an account has no name, so only the root itself can reach its keys.

use cairn_identity::{AccessKey, KeyPair, Transaction, User, UserKind};
use cairn_s3::xml::writer::XmlWriter;

use super::entities::write_time;
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{Result, users};
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule, write_list};

/// Rule for an id. It is less strict than on AWS, because administrators may choose ids.
const KEY_ID: Rule = Rule::new(1, 128, Alphabet::Printable);

/// Service and region of a key that has not been used.
const NOT_APPLICABLE: &str = "N/A";

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let user = holder(scope)?;
    let pair = KeyPair::generate();
    let key = transaction.add_key(user.clone(), &pair)?;
    Ok(Reply::new(|xml| {
        xml.open("AccessKey");
        write_key(xml, user, &key);
        xml.text("SecretAccessKey", pair.secret.expose());
        xml.close("AccessKey");
    }))
}

pub(super) fn list(scope: &Scope<'_>) -> Result {
    let user = holder(scope)?;
    let mut pager = Pager::new(scope.params)?;
    let page = pager.items(&user.keys, |key| key.id.clone());
    Ok(pager.reply(|xml| {
        write_list(xml, "AccessKeyMetadata", page, |xml, key| {
            write_key(xml, user, key);
        });
    }))
}

pub(super) fn update(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let status = scope.params.choice("Status", &["Active", "Inactive"])?;
    let is_active = status.ok_or_else(|| QueryError::missing("Status"))? == "Active";
    let (mut user, id) = (holder(scope)?.clone(), key_id(scope)?);
    let key = user.keys.iter_mut().find(|key| key.id == id);
    key.ok_or_else(|| no_such_key(id))?.is_active = is_active;
    transaction.put(user)?;
    Ok(Reply::EMPTY)
}

pub(super) fn delete(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let (mut user, id) = (holder(scope)?.clone(), key_id(scope)?);
    let index = user.keys.iter().position(|key| key.id == id);
    user.keys.remove(index.ok_or_else(|| no_such_key(id))?);
    transaction.put(user)?;
    Ok(Reply::EMPTY)
}

pub(super) fn last_use(scope: &Scope<'_>) -> Result {
    let id = key_id(scope)?;
    let user = find_holder(scope, id).ok_or_else(|| no_such_key(id))?;
    let last_use = scope.directory.key_last_use(id);
    Ok(Reply::new(|xml| {
        write_user_name(xml, user);
        xml.open("AccessKeyLastUsed");
        if let Some(last_use) = last_use {
            write_time(xml, "LastUsedDate", last_use.time_ms);
        }
        xml.text(
            "ServiceName",
            last_use.map_or(NOT_APPLICABLE, |last_use| &last_use.service),
        );
        xml.text(
            "Region",
            last_use.and(scope.region).unwrap_or(NOT_APPLICABLE),
        );
        xml.close("AccessKeyLastUsed");
    }))
}

pub(super) fn key_id<'a>(scope: &Scope<'a>) -> Result<&'a str> {
    scope.params.required("AccessKeyId", KEY_ID)
}

/// Returns the user of the caller's account that has this key.
pub(super) fn find_holder<'a>(scope: &Scope<'a>, id: &str) -> Option<&'a User> {
    let (user, _) = scope.directory.key(id)?;
    let is_visible = match user.kind() {
        UserKind::AccountRoot => scope.signer.user_id() == Some(user.entity.id.as_str()),
        UserKind::Iam | UserKind::Standalone => user.entity.account == scope.account(),
    };
    is_visible.then_some(user)
}

fn holder<'a>(scope: &Scope<'a>) -> Result<&'a User> {
    users::named_or_calling(scope)?.ok_or_else(|| {
        let message =
            "The keys of the cluster's root user come from the configuration. Specify UserName.";
        QueryError::new(ErrorCode::ValidationError, message)
    })
}

fn no_such_key(id: &str) -> QueryError {
    no_such_entity("access key", id)
}

fn write_key(xml: &mut XmlWriter, user: &User, key: &AccessKey) {
    write_user_name(xml, user);
    xml.text("AccessKeyId", &key.id);
    xml.text("Status", if key.is_active { "Active" } else { "Inactive" });
    write_time(xml, "CreateDate", key.created_ms);
}

fn write_user_name(xml: &mut XmlWriter, user: &User) {
    if user.kind() != UserKind::AccountRoot {
        xml.text("UserName", &user.entity.name);
    }
}
