//! Reads, checks and saves the document of a setting, with the rights of the person.

use cairn_gateway::SettingMode;
use cairn_policy::Resource;
use cairn_s3::operations::Operation;
use cairn_s3::xml::Reply;
use cairn_s3::xml::lifecycle::MINIMUM_SIZE_HEADER;
use cairn_s3_client::Request;
use cairn_types::id::Epoch;
use cairn_types::name::BucketName;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{quota, xml_mapping};
use crate::access::policy;
use crate::command::hyphenated;
use crate::{Command, Context, PageError, format, text};

/// Maximum number of values in a typed document, which bounds its memory. It leaves 50 for each lifecycle rule.
const VALUES_MAX: usize = 50_000;

/// API through which a setting is read and changed.
pub(crate) enum Store {
    S3(Subresource),
    /// The admin API for quotas.
    Quota,
}

/// Names of a setting in the S3 API.
pub(crate) struct Subresource {
    /// Query parameter that selects the setting.
    pub(crate) parameter: &'static str,
    /// Root element of the XML document; `None` for the policy, which is JSON.
    pub(crate) root: Option<&'static str>,
    /// Option of the AWS CLI that takes the document.
    pub(crate) option: &'static str,
    pub(crate) get: Operation,
    pub(crate) put: Operation,
    /// `None` if an empty document is put instead.
    pub(crate) delete: Option<Operation>,
}

/// Setting as it was read.
#[derive(Clone)]
pub(crate) struct Stored {
    pub(crate) bucket: BucketName,
    /// `null` if the setting is not set.
    pub(crate) document: Value,
    /// Epoch of the bucket's settings before the document was read.
    epoch: Epoch,
    /// Part of a lifecycle configuration that travels in a header.
    minimum_size: Option<String>,
}

impl Stored {
    /// Allows saving after this request has changed `count` other settings, each of which advances the epoch.
    pub(crate) fn after_own_changes(mut self, count: u64) -> Self {
        self.epoch = Epoch::new(self.epoch.get().saturating_add(count));
        self
    }
}

impl Store {
    pub(crate) fn read_action(&self) -> &'static str {
        match self {
            Self::S3(names) => names.get.row().action.as_str(),
            Self::Quota => "s3:ListBucket",
        }
    }

    pub(crate) async fn may_change(&self, context: &Context, bucket: &BucketName) -> bool {
        match self {
            Self::S3(names) => {
                context
                    .may(names.put.row().action.as_str(), Resource::Bucket(bucket))
                    .await
            }
            Self::Quota => quota::may_change(context).await,
        }
    }

    /// Whether a person who may change the setting may also remove it.
    pub(crate) async fn may_remove(&self, context: &Context, bucket: &BucketName) -> bool {
        let Self::S3(Subresource {
            delete: Some(delete),
            ..
        }) = self
        else {
            return true;
        };
        context
            .may(delete.row().action.as_str(), Resource::Bucket(bucket))
            .await
    }

    pub(crate) async fn read(
        &self,
        context: &Context,
        bucket: &BucketName,
    ) -> Result<Stored, PageError> {
        let rights = context.bucket_rights(bucket).await?;
        let mut stored = Stored {
            bucket: bucket.clone(),
            document: Value::Null,
            epoch: rights.settings().epoch,
            minimum_size: None,
        };
        let Self::S3(names) = self else {
            context
                .require(self.read_action(), Resource::Bucket(bucket))
                .await?;
            stored.document = quota::document(rights.settings().quota);
            return Ok(stored);
        };
        let request = Request::bucket(Method::GET, bucket.as_str()).flag(names.parameter);
        if let Some(response) = context.s3_optional(request).await? {
            stored.minimum_size = response.header(MINIMUM_SIZE_HEADER).map(str::to_owned);
            stored.document = match names.root {
                Some(_) => xml_mapping::to_json(&response.root().ok_or_else(PageError::not_xml)?),
                None => serde_json::from_slice(&response.body).map_err(PageError::internal)?,
            };
        }
        Ok(stored)
    }

    /// Checks a typed document as saving would, and returns it as it will be saved. An empty one removes the setting.
    pub(super) async fn check(
        &self,
        context: &Context,
        stored: &Stored,
        typed: &str,
    ) -> Result<Value, PageError> {
        let document = parse(typed)?;
        let Self::S3(names) = self else {
            return quota::check(&document);
        };
        let request = names.request(stored, &document)?;
        // Parsing has hidden repeated members, which the gateway rejects in a policy.
        let is_policy = names.root.is_none() && !document.is_null();
        let request = if is_policy {
            request.body(typed.trim().to_owned())
        } else {
            request
        };
        let checked = context.s3(request.extension(SettingMode::Check)).await;
        match (checked, names.root) {
            (Ok(_), Some(root)) => {
                let sent = Reply::parse(xml_mapping::to_xml(root, &document).as_bytes());
                Ok(xml_mapping::to_json(&sent.into_root().unwrap_or_default()))
            }
            (Ok(_), None) => Ok(document),
            (Err(error), None) => {
                Err(policy::explain(context, &stored.bucket, &document, error).await)
            }
            (Err(error), Some(_)) => Err(error),
        }
    }

    /// Replaces `stored`, and returns the command line that does the same. A setting of S3 is not saved if the
    /// bucket's settings have changed since `stored` was read.
    pub(crate) async fn save(
        &self,
        context: &Context,
        stored: &Stored,
        document: &Value,
    ) -> Result<Command, PageError> {
        let Self::S3(names) = self else {
            return quota::save(context, stored, document).await;
        };
        let request = names.request(stored, document)?;
        match context
            .s3(request.extension(SettingMode::StoreIfUnchanged(stored.epoch)))
            .await
        {
            Ok(_) => Ok(names.command(context, stored, document)),
            Err(error) if error.status() == StatusCode::PRECONDITION_FAILED => {
                Err(changed_meanwhile())
            }
            Err(error) => Err(error),
        }
    }
}

impl Subresource {
    fn deletion(&self, document: &Value) -> Option<Operation> {
        self.delete.filter(|_| document.is_null())
    }

    fn request(&self, stored: &Stored, document: &Value) -> Result<Request, PageError> {
        let request = |method| Request::bucket(method, stored.bucket.as_str()).flag(self.parameter);
        if self.deletion(document).is_some() {
            return Ok(request(Method::DELETE));
        }
        let Some(root) = self.root else {
            return Ok(request(Method::PUT).body(document.to_string()));
        };
        if let Some(name) = xml_mapping::malformed_name(document) {
            return Err(PageError::invalid(text::settings::unknown_member(
                format::name(name),
            )));
        }
        let put = request(Method::PUT).body(xml_mapping::to_xml(root, document));
        Ok(match &stored.minimum_size {
            Some(size) => put.header(MINIMUM_SIZE_HEADER, size),
            None => put,
        })
    }

    fn command(&self, context: &Context, stored: &Stored, document: &Value) -> Command {
        let command = |operation: Operation| {
            context
                .aws("s3api")
                .arg(hyphenated(operation.name()))
                .option("--bucket", &stored.bucket)
        };
        if let Some(operation) = self.deletion(document) {
            return command(operation);
        }
        let document = if document.is_null() {
            &json!({})
        } else {
            document
        };
        let put = command(self.put).document(self.option, document.to_string());
        match &stored.minimum_size {
            Some(size) => put.option("--transition-default-minimum-object-size", size),
            None => put,
        }
    }
}

/// Parses a typed document. An empty one is `null`.
pub(crate) fn parse(typed: &str) -> Result<Value, PageError> {
    if typed.trim().is_empty() {
        return Ok(Value::Null);
    }
    if typed.matches([',', '[', '{']).count() > VALUES_MAX {
        return Err(PageError::invalid(text::settings::too_large()));
    }
    let members = serde_json::from_str(typed).map(Value::Object);
    members.map_err(|error| PageError::invalid(text::settings::not_json(error)))
}

pub(crate) fn changed_meanwhile() -> PageError {
    PageError::conflict(text::settings::changed_meanwhile())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_that_would_expand_without_bound_is_rejected() {
        assert!(parse(&json!({"Rules": vec![1; VALUES_MAX]}).to_string()).is_err());
        assert!(xml_mapping::malformed_name(&json!({"A".repeat(100): [1, 1]})).is_some());
    }
}
