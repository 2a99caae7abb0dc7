//! The four operations on metrics configurations. One document holds all configurations of a bucket, sorted by id.

use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::output::{setting, setting_removed};
use cairn_s3::xml::metrics::{
    CONFIGURATIONS_MAX, MetricsConfiguration, parse_metrics, write_metrics, write_metrics_list,
};
use cairn_types::settings::{DocumentKind, SettingChange};

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Metrics;

pub(super) async fn list(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, KIND, || Ok(write_metrics_list(&[]))).await
}

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let index = bucket_settings::read(context).await?.index;
    let rules = context.bucket_access()?.rules();
    let id = requested_id(context);
    let found = rules.metrics.iter().find(|stored| stored.id == id);
    let configuration = found.ok_or(Code::NoSuchConfiguration)?;
    Ok(with_index(index, setting(write_metrics(configuration))))
}

/// Adds or replaces a configuration. As on AWS, the status is 204.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let new = context.read_document(body, parse_metrics).await?;
    let id = requested_id(context);
    if new.id != id {
        let message = "The Id in the document must equal the parameter id";
        return Err(S3Error::invalid_argument("id", id, message).into());
    }
    edit(context, |all| {
        all.retain(|stored| stored.id != id);
        if all.len() >= CONFIGURATIONS_MAX {
            let message = format!("A bucket can have {CONFIGURATIONS_MAX} metrics configurations.");
            return Err(S3Error::with_message(Code::TooManyConfigurations, message));
        }
        let place = all.partition_point(|stored| stored.id < new.id);
        all.insert(place, new.clone());
        Ok(())
    })
    .await
}

pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    let id = requested_id(context);
    edit(context, |all| {
        let place = all.iter().position(|stored| stored.id == id);
        all.remove(place.ok_or(Code::NoSuchConfiguration)?);
        Ok(())
    })
    .await
}

fn requested_id(context: OperationContext<'_>) -> &str {
    context.route.query.get("id").unwrap_or_default()
}

/// Applies `change` to the bucket's configurations, and again if another request changes them first.
async fn edit(
    context: OperationContext<'_>,
    change: impl Fn(&mut Vec<MetricsConfiguration>) -> Result<(), S3Error>,
) -> OperationResult {
    let index = bucket_settings::change(context, |rules| {
        let mut all = rules.metrics.clone();
        change(&mut all)?;
        let text = (!all.is_empty()).then(|| write_metrics_list(&all));
        Ok(SettingChange::Document {
            kind: KIND,
            document: text.map(bucket_settings::document).transpose()?,
        })
    })
    .await?;
    Ok(with_index(index, setting_removed()))
}
