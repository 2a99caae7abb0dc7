//! Actions on access keys. The root of an account has no name, so only the root itself can reach its keys.

use cairn_identity::{AccessKey, KeyPair, KeyTerms, Transaction, User, UserKind};
use cairn_policy::policy::Attachment;
use cairn_s3::date::parse_iso8601;
use cairn_s3::xml::writer::XmlWriter;

use super::entities::write_time;
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{Result, users};
use crate::document;
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule, write_list};

/// Rule for an id. It is less strict than on AWS, because administrators may choose ids.
const KEY_ID: Rule = Rule::new(1, 128, Alphabet::Printable);

/// Service and region of a key that has not been used.
const NOT_APPLICABLE: &str = "N/A";

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let user = holder(scope)?;
    if user.is_root_stand_in() {
        users::require_root_for_stand_in(scope)?;
    }
    let signer = scope.signer;
    if signer.key_terms().is_some_and(KeyTerms::is_limiting)
        && signer.access_key().is_some_and(|id| user.key(id).is_some())
    {
        let message =
            "An access key with an expiry or a policy cannot create keys for its own user.";
        return Err(QueryError::new(ErrorCode::AccessDenied, message));
    }
    let pair = KeyPair::generate();
    let key = transaction.add_key_with_terms(user.clone(), &pair, requested_terms(scope)?)?;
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
    let mut user = holder(scope)?.clone();
    let id = key_id(scope)?;
    let key = user.keys.iter_mut().find(|key| key.id == id);
    key.ok_or_else(|| no_such_key(id))?.is_active = is_active;
    transaction.put(user)?;
    Ok(Reply::EMPTY)
}

pub(super) fn delete(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let mut user = holder(scope)?.clone();
    let id = key_id(scope)?;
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

/// Reads the parameters that Cairn adds to `CreateAccessKey`.
fn requested_terms(scope: &Scope<'_>) -> Result<KeyTerms> {
    let mut terms = KeyTerms {
        name: scope.params.get("KeyName").unwrap_or_default().to_owned(),
        ..KeyTerms::default()
    };
    if let Some(text) = scope.params.get("Expiration") {
        let message = "Expiration must be a time such as 2030-01-31T12:00:00Z.";
        let invalid = || QueryError::new(ErrorCode::ValidationError, message);
        terms.expires_ms = Some(parse_iso8601(text).ok_or_else(invalid)?.as_millis());
    }
    if scope.params.get("PolicyDocument").is_some() {
        terms.policy = Some(scope.document("PolicyDocument", Attachment::Identity)?);
    }
    Ok(terms)
}

fn no_such_key(id: &str) -> QueryError {
    no_such_entity("access key", id)
}

fn write_key(xml: &mut XmlWriter, user: &User, key: &AccessKey) {
    write_user_name(xml, user);
    xml.text("AccessKeyId", &key.id);
    xml.text("Status", if key.is_active { "Active" } else { "Inactive" });
    write_time(xml, "CreateDate", key.created_ms);
    let Some(terms) = user.key_terms.get(&key.id) else {
        return;
    };
    xml.text("KeyName", &terms.name);
    if let Some(end_ms) = terms.expires_ms {
        write_time(xml, "Expiration", end_ms);
    }
    if let Some(policy) = terms.effective_policy() {
        document::write(xml, "PolicyDocument", &policy);
    }
}

fn write_user_name(xml: &mut XmlWriter, user: &User) {
    if user.kind() != UserKind::AccountRoot {
        xml.text("UserName", &user.entity.name);
    }
}
