//! Calls about service accounts: the access keys of a user whose ids are not the user's name.

use std::collections::BTreeSet;

use cairn_identity::minio::ROOT_STAND_IN;
use cairn_identity::{AccessKey, KeyPair, KeyTerms, ManagedPolicy, Transaction, User};
use http::StatusCode;
use serde_json::{Map, Value, json};

use super::scope::Scope;
use super::{AdminError, Reply, Result, error, format_time, input, policies, users, without_empty};
use crate::mapping;

/// Code and text of the error for a missing service account. Terraform's provider compares the whole text.
const MISSING: (&str, &str) = (
    "XMinioInvalidIAMCredentials",
    "The specified service account is not found (Specified service account does not exist)",
);

/// Form of `MISSING` in a deletion.
const MISSING_AT_DELETION: (&str, &str) = (MISSING.0, "The specified service account is not found");

/// Form of `MISSING` in `info-access-key`.
const MISSING_ACCESS_KEY: (&str, &str) = (
    "XMinioAdminNoSuchAccessKey",
    "The specified access key does not exist.",
);

pub(super) fn add(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let input = scope.input;
    let generated = KeyPair::generate();
    let parent = named_or_own(scope, input.user.get())?;
    let mut user = if is_root_name(scope, parent) {
        mapping::root_stand_in(transaction)?
    } else {
        target_user(scope, parent)?.clone()
    };
    require_issuing(scope, &user)?;
    let id = input.access_key.get().unwrap_or(generated.id.as_str());
    let secret = input.secret_key.get().unwrap_or(generated.secret.expose());
    let pair = input::key_pair(id, secret)?;
    input::check_new_key(id)?;
    (scope.call.note)("accessKey", id);
    require_free(scope, id, parent)?;
    transaction.set_key(&mut user, &pair)?;
    let expiration = format_time(edit(scope, &mut user, id)?.expires_ms.unwrap_or(0));
    transaction.put(user)?;
    let credentials = json!({"accessKey": id, "secretKey": secret, "expiration": expiration});
    Ok(Reply::Encrypted(json!({"credentials": credentials})))
}

pub(super) fn update(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let (user, key) = selected(scope, "iam:UpdateAccessKey", MISSING)?;
    scope.require_on_keys("iam:UpdateAccessKey", user)?;
    // A new secret, or wider terms, are as good as a new key.
    require_issuing(scope, user)?;
    let mut user = user.clone();
    if let Some(secret) = scope.input.secret_key.get() {
        scope.set_key(transaction, &mut user, &input::key_pair(&key.id, secret)?)?;
    }
    edit(scope, &mut user, &key.id)?;
    transaction.put(user)?;
    Ok(Reply::NoContent)
}

pub(super) fn delete(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let (user, key) = selected(scope, "iam:DeleteAccessKey", MISSING_AT_DELETION)?;
    scope.require_on_keys("iam:DeleteAccessKey", user)?;
    let mut user = user.clone();
    user.keys.retain(|other| other.id != key.id);
    transaction.put(user)?;
    Ok(Reply::NoContent)
}

pub(super) fn info(scope: &Scope<'_>) -> Result {
    let (user, key) = selected(scope, "iam:ListAccessKeys", MISSING)?;
    Ok(Reply::Encrypted(details(scope, user, key).into()))
}

/// Like `info`, with the kind of the key.
pub(super) fn info_with_kind(scope: &Scope<'_>) -> Result {
    let (user, key) = selected(scope, "iam:ListAccessKeys", MISSING_ACCESS_KEY)?;
    let mut fields = details(scope, user, key);
    for (name, value) in [
        ("AccessKey", key.id.as_str()),
        ("userType", "Service Account"),
        ("userProvider", "builtin"),
    ] {
        fields.insert(name.to_owned(), value.into());
    }
    Ok(Reply::Encrypted(fields.into()))
}

pub(super) fn list(scope: &Scope<'_>) -> Result {
    let parent = named_or_own(scope, scope.call.query.get_nonempty("user"))?;
    Ok(Reply::Encrypted(
        json!({"accounts": accounts_of(scope, parent)?}),
    ))
}

/// Lists the service accounts of several users. Sessions are not stored, so none is listed.
pub(super) fn list_by_user(scope: &Scope<'_>) -> Result {
    let query = scope.call.query;
    let mut parents = scope.call.all("users")?;
    let types = ["users-only", "sts-only", "svcacc-only", "all"];
    if query
        .get("listType")
        .is_some_and(|given| !types.contains(&given))
    {
        return Err(error::bad_request(
            "InvalidRequest",
            "Invalid Request (invalid list type)",
        ));
    }
    if query.get("all") == Some("true") {
        if !parents.is_empty() {
            return Err(error::invalid_request());
        }
        parents.push(&scope.identities.config().root_key);
        parents.extend(scope.users().map(|user| user.entity.name.as_str()));
    } else if parents.is_empty() {
        parents.push(named_or_own(scope, None)?);
    }
    let mut listed = Map::new();
    for parent in parents {
        let accounts = match (query.get("listType"), accounts_of(scope, parent)?) {
            _ if !is_root_name(scope, parent) && scope.existing::<User>(parent).is_err() => {
                continue;
            }
            (Some("sts-only"), _) | (Some("svcacc-only"), None) => continue,
            (Some("users-only"), _) => None,
            (_, accounts) => accounts,
        };
        listed.insert(
            parent.to_owned(),
            json!({"serviceAccounts": accounts, "stsKeys": null}),
        );
    }
    Ok(Reply::Encrypted(listed.into()))
}

/// Applies the fields that the body has, and returns the new terms.
fn edit<'u>(scope: &Scope<'_>, user: &'u mut User, id: &str) -> Result<&'u KeyTerms> {
    let input = scope.input;
    let is_new = scope.directory.key(id).is_none();
    if let Some(status) = input.status.get() {
        mapping::set_key_active(user, id, input::is_enabled(status)?);
    }
    let terms = user.key_terms.entry(id.to_owned()).or_default();
    if let Some(name) = input.name.get() {
        name.clone_into(&mut terms.name);
    }
    if let Some(description) = input.description.get() {
        description.clone_into(&mut terms.description);
    }
    if let Some(expiration) = input.expiration.get() {
        terms.expires_ms = mapping::expiry_ms(expiration)?;
        if terms.is_expired(scope.call.now) {
            return Err(error::invalid("The expiration is in the past."));
        }
    }
    if let Some(policy) = &input.policy {
        // Clients request the rights of the user with a document that has neither version nor statements. As on
        // MinIO, an empty list of statements has that meaning only in an edit: it leaves a new key without rights.
        let is_unset =
            |field: &Value| field.is_null() || *field == "" || (!is_new && *field == json!([]));
        let fields = policy.as_object();
        let is_blank = fields.is_some_and(|all| all.values().all(is_unset));
        mapping::set_key_policy(terms, (!is_blank).then(|| policy.to_string()).as_deref())?;
    } else if input.has_no_key_fields() {
        // MinIO's client for Go leaves an empty policy out, so this is how Terraform's provider removes a policy.
        mapping::set_key_policy(terms, None)?;
    }
    Ok(terms)
}

fn require_issuing(scope: &Scope<'_>, user: &User) -> Result<()> {
    if user.is_root_stand_in()
        && !scope.is_root()
        && !scope.own_user().is_some_and(User::is_root_stand_in)
    {
        return Err(error::not_permitted());
    }
    scope.require_on_keys("iam:CreateAccessKey", user)
}

/// Returns the user who is to get a new service account.
fn target_user<'a>(scope: &Scope<'a>, name: &str) -> Result<&'a User> {
    scope.existing(name).map_err(|refusal| {
        if scope.is_self_service {
            return refusal;
        }
        let message = format!("Specified target user {name:.128} does not exist");
        error::rejected(StatusCode::NOT_FOUND, "XMinioAdminNoSuchUser", &message)
    })
}

/// Checks that nobody has the access key `id`, which a new service account of `parent` is to get.
fn require_free(scope: &Scope<'_>, id: &str, parent: &str) -> Result<()> {
    if scope.is_root_key(id) {
        return Err(error::reserved_key());
    }
    if id == parent {
        return Err(error::wrong_target());
    }
    if scope.service_account(id).is_some() {
        return Err(taken("already taken"));
    }
    let is_of_user = scope.directory.key(id).is_some()
        || id == ROOT_STAND_IN
        || mapping::find::<User>(scope.directory, id).is_some();
    if is_of_user {
        return Err(taken("is taken by another user"));
    }
    Ok(())
}

fn taken(ending: &str) -> AdminError {
    let message = format!(
        "Specified service account action is not allowed: the service account access key {ending}"
    );
    error::bad_request("XMinioIAMServiceAccountNotAllowed", &message)
}

/// Returns the service account in the parameter `accessKey`, after checking `action` on its user. The last argument
/// is the error for a missing one.
fn selected<'a>(
    scope: &Scope<'a>,
    action: &'static str,
    (code, message): (&'static str, &str),
) -> Result<(&'a User, &'a AccessKey)> {
    let id = scope.call.query.get_nonempty("accessKey");
    let (user, key) = scope
        .service_account(id.ok_or_else(error::invalid_request)?)
        .ok_or_else(|| error::rejected(StatusCode::NOT_FOUND, code, message))?;
    scope.require(action, user)?;
    Ok((user, key))
}

/// Returns the name of the parent that a call addresses. Some clients give their own access key for themselves.
fn named_or_own<'a>(scope: &Scope<'a>, name: Option<&'a str>) -> Result<&'a str> {
    let other = name.filter(|name| Some(*name) != scope.call.signer.access_key());
    let own = scope.own_user().map(|user| parent_name(scope, user));
    let root = scope
        .is_root()
        .then_some(scope.identities.config().root_key.as_str());
    let parent = other.or(own).or(root);
    parent.ok_or_else(|| error::invalid("A role has no service accounts. Name a user."))
}

fn is_root_name(scope: &Scope<'_>, name: &str) -> bool {
    name == scope.identities.config().root_key
}

fn parent_name<'a>(scope: &Scope<'a>, user: &'a User) -> &'a str {
    if user.is_root_stand_in() {
        &scope.identities.config().root_key
    } else {
        &user.entity.name
    }
}

/// Describes the service accounts of a parent; `None` if there are none.
fn accounts_of(scope: &Scope<'_>, parent: &str) -> Result<Option<Vec<Value>>> {
    let user = if is_root_name(scope, parent) {
        scope.stand_in()
    } else {
        scope.existing(parent).ok()
    };
    let user = match user {
        Some(user) => user,
        None if scope.is_self_service => return Err(error::not_permitted()),
        None => return Ok(None),
    };
    scope.require("iam:ListAccessKeys", user)?;
    let keys = user.keys.iter().filter(|key| key.id != user.entity.name);
    let accounts: Vec<_> = keys.map(|key| describe(scope, user, key)).collect();
    Ok((!accounts.is_empty()).then_some(accounts))
}

fn describe(scope: &Scope<'_>, user: &User, key: &AccessKey) -> Value {
    let terms = user.key_terms.get(&key.id).cloned().unwrap_or_default();
    without_empty(json!({
        "accessKey": key.id,
        "parentUser": parent_name(scope, user),
        "accountStatus": if key.is_active { "on" } else { "off" },
        "impliedPolicy": terms.policy.is_none(),
        "name": terms.name,
        "description": terms.description,
        "expiration": format_time(terms.expires_ms.unwrap_or(0)),
    }))
}

/// Describes a service account with its policy, as a call about one account does.
fn details(scope: &Scope<'_>, user: &User, key: &AccessKey) -> Map<String, Value> {
    let terms = user.key_terms.get(&key.id).cloned().unwrap_or_default();
    let own = terms.original_policy.or(terms.policy);
    let policy = own.map_or_else(
        || inherited_policy(scope, user),
        |text| policies::parse(&text),
    );
    let mut fields = describe(scope, user, key)
        .as_object()
        .cloned()
        .unwrap_or_default();
    let text = policies::shown(scope, policy).to_string();
    fields.insert("policy".to_owned(), text.into());
    fields.remove("accessKey");
    if terms.expires_ms.is_none() {
        fields.remove("expiration");
    }
    fields
}

/// Joins the attached policies of a user and its groups, as far as the caller may read them.
fn inherited_policy(scope: &Scope<'_>, user: &User) -> Value {
    let groups = users::groups(scope, user).filter(|group| !group.is_disabled);
    let of_groups = groups.flat_map(|group| &group.permissions.attached);
    let ids: BTreeSet<_> = of_groups.chain(&user.permissions.attached).collect();
    let mut statements = Vec::new();
    for policy in ids
        .into_iter()
        .filter_map(|id| scope.directory.get::<ManagedPolicy>(id))
    {
        if scope.is_self_service || scope.require("iam:GetPolicyVersion", policy).is_ok() {
            match policies::document(policy)
                .get_mut("Statement")
                .map(Value::take)
            {
                Some(Value::Array(list)) => statements.extend(list),
                single => statements.extend(single),
            }
        }
    }
    if statements.is_empty() {
        return json!({"Version": "", "Statement": null});
    }
    json!({"Version": "2012-10-17", "Statement": statements})
}
