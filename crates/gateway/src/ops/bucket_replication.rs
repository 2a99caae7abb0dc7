//! `GetBucketReplication`, `PutBucketReplication` and `DeleteBucketReplication`.
//!
//! The rules are stored with their role or their author, whose rights at that moment decide about each copy. The
//! checks of permissions here only report early that a rule could copy nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_identity::Role;
use cairn_policy::Action;
use cairn_policy::authorization::{Decision, decide_action};
use cairn_replication::{Actor, Destination};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::output::{bucket_configured, setting_removed};
use cairn_s3::replication::{Configuration, Rule, STATUS_HEADER};
use cairn_s3::xml::replication::{parse_replication, write_replication};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::object::ObjectVersion;
use cairn_types::settings::{DocumentKind, SettingChange};
use cairn_types::version::Versioning;
use http::{HeaderMap, HeaderValue};

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::api_error::ApiError;
use crate::authorize::action::REPLICATE_OBJECT;
use crate::authorize::{BucketAccess, PermissionCheck};
use crate::replication_rights::S3_PRINCIPAL;
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

const KIND: DocumentKind = DocumentKind::Replication;
const UNVERSIONED: &str = "Destination bucket must have versioning enabled.";
const PASS_ROLE: Action = Action::new("iam:PassRole");
/// Name of the session in which replication uses a role, as on AWS.
const SESSION_NAME: &str = "s3-replication";

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let missing = || Err(Code::ReplicationConfigurationNotFoundError);
    bucket_settings::get_document(context, KIND, missing).await
}

/// Replaces all rules.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let configuration = context.read_document(body, parse_replication).await?;
    let document = bucket_settings::document(write_replication(&configuration))?;
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let source = access.fresh_rules().await?;
    check_source(&source)?;
    let actor = match passed_role(context, &configuration.role).await? {
        Some(role) => role,
        None => author(context).await?,
    };
    check_rules(context, &configuration, &actor).await?;
    let bucket = access.entry();
    let has_lock = source.settings.lock.is_some();
    let is_root_owned = source.owner == *gateway.identities.root_id();
    let subscriptions =
        gateway
            .remotes
            .subscriptions(&bucket, is_root_owned, has_lock, &configuration, &actor);
    let change = SettingChange::Subscribed {
        kind: KIND,
        document: Some(document),
        subscriptions: subscriptions.await?,
    };
    let index = bucket_settings::change(context, |rules| {
        // The right to use a remote was checked for the owner of this bucket, not for that of a namesake.
        if access.entry().bucket != bucket.bucket {
            return Err(Code::OperationAborted.into());
        }
        check_source(rules).map(|()| change.clone())
    });
    Ok(with_index(index.await?, bucket_configured()))
}

/// Ends all replication at once. Succeeds if there are no rules.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    let index = bucket_settings::subscribe(context, KIND, None, Vec::new());
    Ok(with_index(index.await?, setting_removed()))
}

/// Adds `x-amz-replication-status` to the response to a read, if the version is a replica, or if a rule selects it.
pub(super) async fn report_status(
    context: OperationContext<'_>,
    access: &BucketAccess,
    headers: &mut HeaderMap,
    version: &ObjectVersion,
) {
    let rules = access.rules();
    let bucket = access.entry();
    let buckets = context.gateway.engine.buckets();
    if let Some(status) = rules.replication.status(buckets, &bucket, version).await {
        headers.insert(STATUS_HEADER, HeaderValue::from_static(status));
    }
}

fn check_source(source: &BucketRules) -> Result<(), ApiError> {
    if source.settings.versioning == Some(Versioning::Enabled) {
        return Ok(());
    }
    Err(invalid(
        "Versioning must be 'Enabled' on the bucket to apply a replication configuration",
    ))
}

/// Returns the role with this ARN; `None` if the caller's account has no such role.
async fn passed_role(context: OperationContext<'_>, arn: &str) -> Result<Option<Actor>, ApiError> {
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let author = context.signer()?;
    let service = &gateway.identities.service;
    let bucket = access.entry();
    let directory = service.current().await?;
    let is_visible =
        |role: &&Role| author.is_root || role.entity.account == author.account().as_str();
    let Some(role) = directory.by_arn(arn.trim()).filter(is_visible) else {
        return Ok(None);
    };
    let arn = directory.arn(role);
    let mut conditions = access.caller().all_conditions().clone();
    conditions.add_text("iam:PassedToService", S3_PRINCIPAL);
    conditions.add_text(
        "iam:AssociatedResourceArn",
        &format!("arn:aws:s3:::{}", bucket.name),
    );
    conditions.add_resource_tags(&cairn_identity::Tag::pairs(&role.entity.tags));
    if !author.is_root
        && let Decision::Deny(reason) = decide_action(author, PASS_ROLE, &arn, &conditions)
    {
        let message = reason.message(author, PASS_ROLE, &arn);
        return Err(S3Error::with_message(Code::AccessDenied, message).into());
    }
    if !gateway.is_trusted_by(&directory, role, &bucket) {
        return Err(invalid(
            "The trust policy of the Role must allow s3.amazonaws.com to assume it.",
        ));
    }
    Ok(Some(Actor {
        is_role: true,
        delegation: service.role_delegation(role, SESSION_NAME),
        arn,
    }))
}

async fn author(context: OperationContext<'_>) -> Result<Actor, ApiError> {
    Ok(Actor {
        is_role: false,
        delegation: context.delegation().await?,
        arn: context.signer()?.arn().to_owned(),
    })
}

/// Checks the destinations in this cluster, and an author's permissions. A role often gets its policies later.
async fn check_rules(
    context: OperationContext<'_>,
    configuration: &Configuration,
    actor: &Actor,
) -> Result<(), ApiError> {
    let mut by_destination = BTreeMap::<_, Vec<&Rule>>::new();
    for rule in &configuration.rules {
        if let Some(destination) = Destination::parse(&rule.destination.bucket) {
            by_destination
                .entry(destination)
                .or_default()
                .extend(rule.is_enabled.then_some(rule));
        }
    }
    for (destination, rules) in by_destination {
        let checks = async {
            if let (false, Some(rule)) = (actor.is_role, rules.first()) {
                check_author(context, &destination, rule).await?;
            }
            if destination.remote.is_none() {
                check_destination(context, &destination, &rules).await?;
            }
            Ok::<_, ApiError>(())
        };
        checks.await.map_err(|error| match error.code() {
            Code::NoSuchBucket if rules.is_empty() => invalid(UNVERSIONED),
            Code::NoSuchBucket => invalid("Destination bucket must exist."),
            _ => error,
        })?;
    }
    Ok(())
}

/// Checks that the caller could copy the key `PREFIX*`. The headers of this request satisfy no condition.
async fn check_author(
    context: OperationContext<'_>,
    destination: &Destination,
    rule: &Rule,
) -> Result<(), ApiError> {
    let Ok(key) = ObjectKey::parse(&format!("{}*", rule.filter.prefix())) else {
        return Ok(());
    };
    let gateway = context.gateway;
    let bucket = context.bucket_access()?.entry();
    let author = Arc::new(context.signer()?.clone());
    let source = gateway
        .replication_access(Arc::clone(&author), &bucket.name, &key)
        .await?;
    if rule.filter.tags.is_empty() {
        source.authorize_source(&key, None, false)?;
    }
    if destination.remote.is_some() {
        return source.authorize_remote(REPLICATE_OBJECT, destination, &key);
    }
    let access = gateway
        .replication_access(author, &local_name(destination)?, &key)
        .await?;
    access
        .authorize(PermissionCheck::on_object(REPLICATE_OBJECT, &key))
        .await
        .map(drop)
}

/// Checks a destination in this cluster for its enabled `rules`. Disabled ones need only its versioning.
async fn check_destination(
    context: OperationContext<'_>,
    destination: &Destination,
    rules: &[&Rule],
) -> Result<(), ApiError> {
    let source = context.bucket_access()?;
    let authorizer = &context.gateway.authorizer;
    let (entry, destination) = authorizer
        .fetch_rules(&local_name(destination)?, context.engine())
        .await?;
    let mut accounts = rules
        .iter()
        .filter_map(|rule| rule.destination.account.as_deref());
    Err(invalid(
        if destination.settings.versioning != Some(Versioning::Enabled) {
            UNVERSIONED
        } else if rules.is_empty() {
            return Ok(());
        } else if entry.bucket == source.entry().bucket {
            "Destination bucket cannot be the same as the source bucket."
        } else if source.rules().settings.lock.is_some() && destination.settings.lock.is_none() {
            "Destination bucket must have Object Lock enabled, because the source bucket has."
        } else if accounts.any(|account| !source.owner_ids(&entry).contains(&account)) {
            "The Account of the destination does not own the destination bucket."
        } else {
            return Ok(());
        },
    ))
}

fn local_name(destination: &Destination) -> Result<BucketName, Code> {
    BucketName::parse(&destination.bucket).map_err(|_| Code::NoSuchBucket)
}

fn invalid(message: &'static str) -> ApiError {
    S3Error::with_message(Code::InvalidRequest, message).into()
}
