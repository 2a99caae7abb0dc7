//! `GetBucketReplication`, `PutBucketReplication` and `DeleteBucketReplication`.
//!
//! Replication later acts for the bucket's owner. The caller must therefore be allowed to do all that the rules
//! will do: read the selected versions, and write them to each destination in this cluster.

use std::collections::BTreeMap;

use cairn_policy::{Action, Subject};
use cairn_replication::Destination;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::output::{bucket_configured, setting_removed};
use cairn_s3::replication::{Configuration, Rule};
use cairn_s3::xml::replication::{parse_replication, write_replication};
use cairn_types::name::BucketName;
use cairn_types::settings::{DocumentKind, SettingChange};
use cairn_types::version::Versioning;

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::api_error::ApiError;
use crate::authorize::action::{
    BYPASS_GOVERNANCE, REPLICATE_DELETE, REPLICATE_OBJECT, REPLICATE_TAGS,
};
use crate::encryption::authorize_key_replication;
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

const KIND: DocumentKind = DocumentKind::Replication;
const READ_ACTIONS: [Action; 2] = [
    Action::new("s3:GetObject"),
    Action::new("s3:GetObjectVersion"),
];
const TAG_ACTIONS: [Action; 2] = [
    Action::new("s3:PutObjectTagging"),
    Action::new("s3:PutObjectVersionTagging"),
];
const LOCK_ACTIONS: [Action; 3] = [
    Action::new("s3:PutObjectLegalHold"),
    Action::new("s3:PutObjectRetention"),
    BYPASS_GOVERNANCE,
];

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let missing = || Err(Code::ReplicationConfigurationNotFoundError);
    bucket_settings::get_document(context, KIND, missing).await
}

/// Replaces all rules.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let configuration = context.read_document(body, parse_replication).await?;
    let document = bucket_settings::document(write_replication(&configuration))?;
    let (gateway, access) = (context.gateway, context.bucket_access()?);
    let source = access.fresh_rules().await?;
    context.require_feeds().await?;
    check_source(&source)?;
    check_rules(context, &configuration).await?;
    let (bucket, has_lock) = (access.entry(), source.settings.lock.is_some());
    let is_root_owned = source.owner == *gateway.identities.root_id();
    let subscriptions =
        gateway
            .remotes
            .subscriptions(&bucket, is_root_owned, has_lock, &configuration);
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

fn check_source(source: &BucketRules) -> Result<(), ApiError> {
    if source.settings.versioning == Some(Versioning::Enabled) {
        return Ok(());
    }
    Err(invalid(
        "Versioning must be 'Enabled' on the bucket to apply a replication configuration",
    ))
}

/// Checks the caller's permissions for the enabled rules, and their destinations in this cluster.
async fn check_rules(
    context: OperationContext<'_>,
    configuration: &Configuration,
) -> Result<(), ApiError> {
    let access = context.bucket_access()?;
    let mut by_destination = BTreeMap::<&str, Vec<&Rule>>::new();
    for rule in configuration.enabled_rules() {
        by_destination
            .entry(&rule.destination.bucket)
            .or_default()
            .push(rule);
    }
    if configuration
        .enabled_rules()
        .any(|rule| rule.kms_objects == Some(true))
    {
        authorize_key_replication(access.caller())?;
    }
    for (arn, rules) in by_destination {
        access
            .authorize_prefix(&READ_ACTIONS, common_prefix(&rules))
            .await?;
        if let Some(Destination {
            remote: None,
            bucket,
        }) = Destination::parse(arn)
        {
            check_destination(context, &bucket, &rules).await?;
        }
    }
    Ok(())
}

async fn check_destination(
    context: OperationContext<'_>,
    name: &str,
    rules: &[&Rule],
) -> Result<(), ApiError> {
    let source = context.bucket_access()?;
    let missing = || invalid("Destination bucket must exist.");
    let name = BucketName::parse(name).map_err(|_| missing())?;
    let look_up = async {
        let authorizer = &context.gateway.authorizer;
        let access = authorizer
            .bucket_access(source.caller(), &name, context.request_engine)
            .await?;
        access
            .fresh_rules()
            .await
            .map(|settings| (access, settings))
    };
    let (access, destination) = match look_up.await {
        Err(error) if error.code() == Code::NoSuchBucket => return Err(missing()),
        found => found?,
    };
    let mut actions = vec![
        Action::new("s3:PutObject"),
        REPLICATE_OBJECT,
        REPLICATE_TAGS,
    ];
    // The owner's permissions are checked at each copy, so its rules may go to a bucket that denies it these.
    let is_by_owner = context.verified.caller().identity().is_some_and(|author| {
        author.id == source.rules().owner
            && author.session().is_none()
            && !matches!(author.subject(), Subject::User(_) | Subject::Role(_))
    });
    if !is_by_owner {
        actions.extend(TAG_ACTIONS);
        if destination.settings.lock.is_some() {
            actions.extend(LOCK_ACTIONS);
        }
    }
    if rules.iter().any(|rule| rule.replicates_markers()) {
        actions.extend([Action::new("s3:DeleteObject"), REPLICATE_DELETE]);
    }
    if rules
        .iter()
        .any(|rule| rule.version_deletions == Some(true))
    {
        actions.extend([Action::new("s3:DeleteObjectVersion"), REPLICATE_DELETE]);
    }
    access
        .authorize_prefix(&actions, common_prefix(rules))
        .await?;
    let entry = access.entry();
    let mut accounts = rules
        .iter()
        .filter_map(|rule| rule.destination.account.as_deref());
    Err(invalid(if entry.bucket == source.entry().bucket {
        "Destination bucket cannot be the same as the source bucket."
    } else if destination.settings.versioning != Some(Versioning::Enabled) {
        "Destination bucket must have versioning enabled."
    } else if source.rules().settings.lock.is_some() && destination.settings.lock.is_none() {
        "Destination bucket must have Object Lock enabled, because the source bucket has."
    } else if accounts.any(|account| !access.owner_ids(&entry).contains(&account)) {
        "The Account of the destination does not own the destination bucket."
    } else {
        return Ok(());
    }))
}

/// Returns the longest prefix of all keys that the rules select.
fn common_prefix<'a>(rules: &[&'a Rule]) -> &'a str {
    let prefixes = rules.iter().map(|rule| rule.filter.prefix());
    let common = prefixes.reduce(|common, prefix| {
        let equal = common
            .chars()
            .zip(prefix.chars())
            .take_while(|(left, right)| left == right);
        common
            .split_at(equal.map(|(letter, _)| letter.len_utf8()).sum())
            .0
    });
    common.unwrap_or_default()
}

fn invalid(message: &'static str) -> ApiError {
    S3Error::with_message(Code::InvalidRequest, message).into()
}
