//! `GetBucketLifecycleConfiguration`, `PutBucketLifecycleConfiguration` and `DeleteBucketLifecycle`.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_policy::Action;

use cairn_lifecycle::Configuration;
use cairn_s3::code::Code;
use cairn_s3::output::{bucket_configured, setting};
use cairn_s3::xml::lifecycle::{
    MINIMUM_SIZE_HEADER, minimum_size_header, parse_lifecycle, write_lifecycle,
};
use cairn_types::settings::{DocumentKind, SettingChange};
use http::{HeaderValue, Response};

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Lifecycle;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let rules = context.bucket_access()?.rules();
    let configuration = rules.lifecycle.as_ref();
    let configuration = configuration.ok_or(Code::NoSuchLifecycleConfiguration)?;
    let response = with_minimum_size(setting(write_lifecycle(configuration)), configuration);
    Ok(with_index(current.index, response))
}

/// Replaces all rules. They also apply to the objects that the bucket already has.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let minimum_size = context.parts.headers.get(MINIMUM_SIZE_HEADER);
    let minimum_size =
        minimum_size.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let dialect = context.dialect();
    let random = cairn_runtime::random::u128();
    let parse =
        move |document: &[u8]| parse_lifecycle(document, minimum_size.as_deref(), dialect, random);
    let configuration = context.read_document(body, parse).await?;
    let access = context.bucket_access()?;
    access.refuse_denied(&effects(&configuration)).await?;
    let document = configuration.to_document();
    let change = SettingChange::Document {
        kind: KIND,
        document: Some(document.map_err(|_| Code::MaxMessageLengthExceeded)?),
    };
    let index = bucket_settings::change(context, |_| Ok(change.clone())).await?;
    let response = with_minimum_size(bucket_configured(), &configuration);
    Ok(with_index(index, response))
}

pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}

/// Returns the actions by which a client would remove what the rules remove, each with its prefix.
fn effects(configuration: &Configuration) -> BTreeSet<(Action, &str)> {
    let mut effects = BTreeSet::new();
    for rule in configuration.rules.iter().filter(|rule| rule.is_enabled) {
        for (action, is_used) in [
            ("s3:DeleteObject", rule.expiration.is_some()),
            (
                "s3:DeleteObjectVersion",
                rule.noncurrent_expiration.is_some(),
            ),
            ("s3:AbortMultipartUpload", rule.abort_upload_days.is_some()),
        ] {
            effects.extend(is_used.then(|| (Action::new(action), rule.filter.prefix())));
        }
    }
    effects
}

/// Adds the minimum size of objects for transitions. Terraform polls until it reads back the value that it
/// has sent.
fn with_minimum_size(
    mut response: Response<Bytes>,
    configuration: &Configuration,
) -> Response<Bytes> {
    if let Some(value) = minimum_size_header(configuration) {
        let headers = response.headers_mut();
        headers.insert(MINIMUM_SIZE_HEADER, HeaderValue::from_static(value));
    }
    response
}
