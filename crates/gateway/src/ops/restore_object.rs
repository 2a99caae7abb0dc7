//! `RestoreObject`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::input::ObjectInput;
use cairn_s3::output::{object_configured, restore_requested, with_version_id};
use cairn_s3::xml::restore::parse_restore;
use cairn_types::archive::RestoreState;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::{ApiError, UnavailableReason};
use crate::request_body::RequestBody;

/// Starts to copy an archived version back from its cold tier, or changes the lifetime of that copy.
pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let input = ObjectInput::parse(&context.request())?;
    let days = context.read_document(body, parse_restore).await?;
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let key = &input.key;
    let object = access.stored_version(key, input.version, context.action(), false);
    let object = object.await?;
    let class = object.value.headers.storage_class;
    let (index, response) = if let Some(archive) = &object.value.archive {
        if matches!(archive.restore, RestoreState::NotRequested) {
            // Boxed to keep the futures of requests small.
            Box::pin(gateway.admit_restore(context, object.value.len)).await?;
        }
        let version = Some(NamedVersion::of(object.value.version, object.value.is_null));
        let until = gateway
            .config
            .lifecycle_day
            .after(gateway.clock.now(), days);
        let request = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            let objects = engine.objects();
            Ok(objects
                .request_restore(&bucket, key, version, days, until)
                .await?)
        };
        let before = access.retry_on_settings_change(request).await?;
        (before.index, restore_requested(before.value)?)
    } else if gateway.is_always_restored(class) {
        (object.index, object_configured())
    } else if gateway.engine.has_tier(class) {
        // Success would promise a readable copy, which the pending move to the tier removes.
        let message = "The object is waiting to be moved to its cold tier. It can be read until then, and \
                       restored afterwards.";
        let error = ApiError::unavailable(
            UnavailableReason::Overtaken,
            &"the version is not archived yet",
        );
        return Err(error.replace_message(message));
    } else {
        return Err(Refusal::InvalidObjectState.into());
    };
    Ok(with_index(index, with_version_id(response, input.version)))
}
