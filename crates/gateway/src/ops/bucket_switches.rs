//! `GetBucketRequestPayment` and `PutBucketRequestPayment`, `GetBucketAccelerateConfiguration` and
//! `PutBucketAccelerateConfiguration`.

use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::xml::switches::{
    Payer, parse_accelerate, parse_request_payment, write_accelerate, write_request_payment,
};
use cairn_types::settings::DocumentKind;

use super::bucket_settings;
use super::{OperationContext, OperationResult};
use crate::request_body::RequestBody;

pub(super) async fn get_payment(context: OperationContext<'_>) -> OperationResult {
    let kind = DocumentKind::RequestPayment;
    bucket_settings::get_document(context, kind, || {
        Ok(write_request_payment(Payer::default()))
    })
    .await
}

pub(super) async fn put_payment(
    context: OperationContext<'_>,
    body: RequestBody,
) -> OperationResult {
    let payer = context.read_document(body, parse_request_payment);
    let text = write_request_payment(payer.await?);
    bucket_settings::put_document(context, DocumentKind::RequestPayment, text).await
}

pub(super) async fn get_acceleration(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, DocumentKind::Accelerate, || {
        Ok(write_accelerate(None))
    })
    .await
}

/// Stores the configuration of transfer acceleration. As in S3, the bucket's name must not contain dots,
/// because accelerated requests address the bucket in the host name.
pub(super) async fn put_acceleration(
    context: OperationContext<'_>,
    body: RequestBody,
) -> OperationResult {
    let bucket = context.route.target.bucket();
    if bucket.is_some_and(|name| name.as_str().contains('.')) {
        return Err(S3Error::with_message(
            Code::InvalidRequest,
            "S3 Transfer Acceleration is not supported for buckets with periods (.) in their names",
        )
        .into());
    }
    let acceleration = context.read_document(body, parse_accelerate).await?;
    let text = write_accelerate(Some(acceleration));
    bucket_settings::put_document(context, DocumentKind::Accelerate, text).await
}
