//! Condition keys of a described request.

use std::net::IpAddr;

use cairn_admin::explain::ConditionKeys;
use cairn_admin_api::ChangeError;
use cairn_config::S3Section;
use cairn_policy::Action;
use cairn_policy::context::Context;
use cairn_types::time::Timestamp;

use super::is_of_s3;

/// Adds the keys that every ordinary request has, unless `keys` has them already.
pub(super) fn complete(
    mut keys: ConditionKeys,
    action: Action,
    is_signed: bool,
    s3: &S3Section,
    now: Timestamp,
) -> Result<ConditionKeys, ChangeError> {
    let seconds = i64::try_from(now.as_secs()).map_err(ChangeError::refused)?;
    let time = jiff::Timestamp::from_second(seconds).map_err(ChangeError::refused)?;
    let has_tls = !s3.tls_certificate_file.as_os_str().is_empty();
    let mut assume = |key: &str, value: &dyn ToString| {
        if !keys.keys().any(|given| given.eq_ignore_ascii_case(key)) {
            keys.insert(key.to_owned(), vec![value.to_string()]);
        }
    };
    assume("aws:CurrentTime", &time);
    assume("aws:EpochTime", &seconds);
    assume("aws:RequestedRegion", &s3.region);
    assume("aws:SecureTransport", &has_tls);
    assume("aws:ViaAWSService", &false);
    if is_of_s3(action) {
        assume(
            "s3:ObjectCreationOperation",
            &(action.as_str() == "s3:PutObject"),
        );
        if is_signed {
            assume("s3:authType", &"REST-HEADER");
            assume("s3:signatureversion", &"AWS4-HMAC-SHA256");
        }
    }
    Ok(keys)
}

/// Converts the keys. Refuses common mistakes, with which conditions would silently fail to match.
pub(super) fn parse(keys: &ConditionKeys) -> Result<Context, ChangeError> {
    let mut context = Context::new();
    for (key, values) in keys {
        for value in values {
            let expected = match key.to_ascii_lowercase().as_str() {
                "aws:sourceip" if value.parse::<IpAddr>().is_err() => Some("one IP address"),
                "aws:securetransport" if value.parse::<bool>().is_err() => Some("true or false"),
                "aws:currenttime" if value.parse::<jiff::Timestamp>().is_err() => {
                    Some("a time such as 2030-01-31T12:00:00Z")
                }
                _ => None,
            };
            if let Some(expected) = expected {
                return Err(ChangeError::refused(format!(
                    "{key} must be {expected}, not {value:?}"
                )));
            }
            let added = context.add_checked(key, value);
            added.map_err(|_| {
                ChangeError::refused(format!("no request has the condition key {key:?}"))
            })?;
        }
    }
    Ok(context)
}
