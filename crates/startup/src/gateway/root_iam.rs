//! Runs the IAM calls of the admin API, and converts their results to JSON.

use cairn_admin::iam::{IamCall, IamHandler, IamOutput};
use cairn_admin_api::ChangeError;
use cairn_gateway::Identities;
use cairn_identity_api::{ApiAction, Call, ErrorCode, Params, QueryError, Service};
use cairn_policy::context::Context;
use cairn_runtime::SharedClock;
use cairn_s3::xml::{Element, Reply};
use futures::future::BoxFuture;
use percent_encoding::percent_decode_str;
use serde_json::Value;

/// The IAM API with the credentials of the root user.
pub(crate) struct RootIam {
    pub(crate) identities: Identities,
    pub(crate) clock: SharedClock,
}

impl IamHandler for RootIam {
    fn call(&self, call: IamCall) -> BoxFuture<'_, Result<IamOutput, ChangeError>> {
        Box::pin(async move {
            let Identities { service, api } = &self.identities;
            let unknown = || ChangeError::NoSuch(format!("IAM has no action {:?}", call.action));
            let action = ApiAction::all()
                .find(|action| action.service() == Service::Iam && action.name() == call.action);
            let root = service.signer(&service.config().root_key, None).await.ok();
            let form = form_urlencoded::Serializer::new(String::new())
                .extend_pairs(&call.parameters)
                .finish();
            let call = Call {
                action: action.ok_or_else(unknown)?,
                params: &Params::parse(None, form.as_bytes()).map_err(|error| failure(&error))?,
                signer: root.as_deref(),
                // No policy, and so no condition, applies to the root user.
                context: &Context::new(),
                now: self.clock.now(),
                request_id: "",
                replaced: None,
            };
            let response = api.handle(&call).await.map_err(|error| failure(&error))?;
            let root = Reply::parse(response.body()).into_root();
            let unreadable = || {
                ChangeError::Incomplete(
                    "the action succeeded, but its result is not XML".to_owned(),
                )
            };
            let root = root.ok_or_else(unreadable)?;
            let result = root
                .elements()
                .iter()
                .find(|part| part.name().ends_with("Result"));
            Ok(result.map_or_default(members))
        })
    }
}

fn failure(error: &QueryError) -> ChangeError {
    let message = format!("{:?}: {}", error.code(), error.message());
    match error.code() {
        ErrorCode::NoSuchEntity => ChangeError::NoSuch(message),
        ErrorCode::ServiceUnavailable => ChangeError::Unavailable(message),
        ErrorCode::ServiceFailure => ChangeError::Incomplete(message),
        _ => ChangeError::Refused(message),
    }
}

fn members(element: &Element) -> IamOutput {
    let children = element.elements().iter();
    children
        .map(|child| (child.name().to_owned(), value(child)))
        .collect()
}

/// Converts an element to JSON. XML has no types, but the names that IAM uses imply them.
fn value(element: &Element) -> Value {
    let name = element.name();
    let text = element.text();
    let children = element.elements();
    let is_json = name.starts_with("Is")
        || ["Count", "Duration", "Document"]
            .iter()
            .any(|end| name.ends_with(end));
    match children.first().map(Element::name) {
        Some("member" | "entry") => children.iter().map(value).collect(),
        Some(_) => members(element).into(),
        None if name.ends_with("LastUsed") => IamOutput::new().into(),
        None if text.is_empty()
            && (name.ends_with('s') || name.ends_with("List") || name == "AccessKeyMetadata") =>
        {
            Value::Array(Vec::new())
        }
        None if is_json => {
            let decoded = percent_decode_str(text).decode_utf8_lossy();
            decoded.parse().unwrap_or_else(|_| decoded.into())
        }
        None => text.into(),
    }
}
