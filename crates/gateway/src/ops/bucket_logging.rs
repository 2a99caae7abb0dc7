//! `GetBucketLogging`, `PutBucketLogging`, and Ceph's `PostBucketLogging`, which closes the log.

use cairn_policy::user_names::split_tenant;
use cairn_request_log::{DeliveryError, EmptyLog, LogRules, LogSource};
use cairn_s3::code::Code;
use cairn_s3::date::format_http_date;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::S3Error;
use cairn_s3::new_key;
use cairn_s3::output::{bucket_configured, setting};
use cairn_s3::xml::bucket_logging::{Logging, parse_logging, write_flushed, write_logging};
use cairn_types::settings::DocumentKind;
use http::{HeaderValue, header};

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::api_error::ApiError;
use crate::request_body::RequestBody;
use crate::request_log::LogTarget;
use crate::response_body::ResponseBody;
use crate::rules::BucketRules;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let log = context.bucket_access()?.rules().log.clone();
    let logging = log.as_ref().map(|log| &log.rules.logging);
    let mut response = setting(write_logging(logging, context.dialect()));
    if let Some(log) = log {
        let date = HeaderValue::try_from(format_http_date(log.rules.modified));
        response
            .headers_mut()
            .insert(header::LAST_MODIFIED, date.expect("a date is header text"));
    }
    Ok(with_index(current.index, response))
}

/// Sets or removes the configuration. A change first closes the log under the old configuration.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let logging = context.read_document(body, parse_logging).await?;
    let access = context.bucket_access()?;
    let dialect = context.dialect();
    let source = access.fresh_rules().await?;
    let is_owner = access.caller().writer(&source) == Some(&source.owner)
        || access.caller().acts_for_cluster_root();
    if dialect.checks_logging_as_rgw() && !is_owner && (logging.is_some() || source.log.is_some()) {
        return Err(Code::AccessDenied.into());
    }
    let mut rules = match logging {
        Some(logging) => Some(Box::pin(checked_rules(context, &source, logging)).await?),
        None => None,
    };
    let gateway = context.gateway;
    let mut flushed = None;
    let mut is_refused = false;
    match (&mut rules, &source.log) {
        (Some(new), Some(old)) if new.logging == old.rules.logging => {
            new.modified = old.rules.modified;
        }
        (new, Some(old)) => {
            let empty = if new.is_some() {
                EmptyLog::Written
            } else {
                old.at_removal()
            };
            let closed = gateway.logs.access.close(gateway, old, empty).await;
            is_refused = matches!(
                closed,
                Err(DeliveryError::Denied(_) | DeliveryError::NoTarget)
            );
            flushed = closed.unwrap_or_default();
        }
        (_, None) => {}
    }
    let text = rules.as_ref().map(LogRules::encode);
    let consumers = rules.iter().map(LogRules::subscription).collect();
    let index = bucket_settings::subscribe(context, DocumentKind::Logging, text, consumers).await?;
    if is_refused && let Some(log) = &source.log {
        // The lines that the old target has refused now go to the new one.
        flushed = gateway.try_close_log(log, EmptyLog::Written).await;
    }
    let response = if dialect.serves_rgw_extensions() && source.log.is_some() {
        setting(write_flushed("PutBucketLoggingOutput", flushed.as_deref()))
    } else {
        bucket_configured()
    };
    Ok(with_index(index, response))
}

/// Writes the pending lines now. The response names the log object, if there were any.
pub(super) async fn post(context: OperationContext<'_>) -> OperationResult {
    let gateway = context.gateway;
    let closed = match &context.bucket_access()?.fresh_rules().await?.log {
        Some(log) => {
            gateway
                .logs
                .access
                .close(gateway, log, EmptyLog::Written)
                .await
        }
        None => Ok(None),
    };
    let key = closed.map_err(|error| rejection(&error, gateway.config.compatibility.dialect()))?;
    Ok(setting(write_flushed("PostBucketLoggingOutput", key.as_deref())).map(ResponseBody::full))
}

/// Rejects a new prefix whose log objects would lead out of the target bucket.
fn check_prefix(source: &BucketRules, prefix: &str) -> Result<(), S3Error> {
    match &source.log {
        Some(log) if log.rules.logging.prefix == prefix => Ok(()),
        _ => new_key::check(&format!("{prefix}LOG")),
    }
}

/// Checks that logs can be delivered with a configuration.
async fn checked_rules(
    context: OperationContext<'_>,
    source: &BucketRules,
    mut logging: Logging,
) -> Result<LogRules, ApiError> {
    check_prefix(source, &logging.prefix)?;
    let gateway = context.gateway;
    let dialect = gateway.config.compatibility.dialect();
    let now = gateway.clock.now();
    let is_rgw = dialect.checks_logging_as_rgw();
    let rejected = |error| rejection(&error, dialect);
    let target = match LogTarget::fetch(gateway, &logging.target).await {
        Err(error) if error.code() == Code::NoSuchBucket => Err(rejected(DeliveryError::NoTarget)),
        fetched => fetched,
    }?;
    let owner = source.owner.as_str();
    let target_owner = target.rules.owner.as_str();
    if !is_rgw && owner != target_owner {
        return Err(rejected(DeliveryError::Unsuitable(
            "must have the same owner as the logged bucket",
        )));
    }
    if logging.tenant.as_deref().unwrap_or(split_tenant(owner).0) != split_tenant(target_owner).0 {
        return Err(rejected(DeliveryError::NoTarget));
    }
    if is_rgw {
        logging.grants.clear();
    } else if !(logging.is_journal
        || logging.key_prefix.is_empty() && logging.key_suffix.is_empty())
    {
        return Err(S3Error::with_message(
            Code::InvalidArgument,
            "A Filter needs the LoggingType Journal",
        )
        .into());
    }
    let rules = LogRules {
        logging,
        source: LogSource {
            bucket: context.bucket_access()?.entry().name.as_str().to_owned(),
            owner: owner.to_owned(),
            account: if is_rgw {
                owner
            } else {
                source.account.as_str()
            }
            .to_owned(),
            region: gateway.config.region.clone(),
        },
        target_owner: target_owner.to_owned(),
        modified: now,
    };
    // As on AWS, the target's permission may come later. The lines wait for it.
    let checked = if is_rgw {
        target.check(&rules, &rules.new_key(now, now))
    } else {
        target.check_settings()
    };
    checked.map_err(rejected)?;
    let is_logged =
        target.rules.log.is_some() || rules.logging.target.as_str() == rules.source.bucket;
    if is_rgw && (is_logged || target.rules.encryption.default.is_some()) {
        return Err(rejected(DeliveryError::Unsuitable(
            "must have neither logging nor default encryption",
        )));
    }
    target.acl(&rules.logging).await?;
    let access = context.bucket_access()?;
    let logging = &rules.logging;
    access
        .refuse_denied_logging(&logging.target, &logging.prefix)
        .await?;
    Ok(rules)
}

fn rejection(error: &DeliveryError, dialect: Dialect) -> ApiError {
    let code = match error {
        DeliveryError::Failed(_) => return ApiError::unknown_outcome(error),
        _ if !dialect.checks_logging_as_rgw() => Code::InvalidTargetBucketForLogging,
        DeliveryError::NoTarget => Code::NoSuchKey,
        DeliveryError::Denied(_) => Code::AccessDenied,
        DeliveryError::Unsuitable(_) => Code::InvalidArgument,
    };
    S3Error::with_message(code, error.to_string().replacen("the", "The", 1)).into()
}
