//! Requests of S3, IAM, STS and the admin API in the name of the person. None of them leaves the process.

use std::time::Duration;

use bytes::Bytes;
use cairn_admin::listener::LocalCall;
use cairn_gateway::{Caller, ORIGIN_PARAMETER};
use cairn_identity::ReplacedPolicy;
use cairn_identity_api::Service;
use cairn_request_log::RequestRecord;
use cairn_s3::xml::Element;
use cairn_s3_client::{Client, Keys, Presigner, Request, Response};
use http::{HeaderValue, Method};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::link::encode_query;
use crate::route::Audience;
use crate::{Context, PageError};

/// Maximum length of a response of the gateway, in bytes.
const RESPONSE_LEN_MAX: usize = 16 << 20;

/// Paths of the admin API that take a POST, but only return what an observer may see.
const OBSERVER_PATHS: [&str; 2] = [cairn_admin::requests::PATH, cairn_admin::top::PATH];

/// Lifetime of the presigned URLs that pages use themselves.
pub(crate) const URL_LIFETIME: Duration = Duration::from_mins(5);

impl Context {
    /// Returns a client of this process's gateway that signs as the person.
    pub(crate) fn client(&self) -> Result<Client, PageError> {
        Ok(self.client_with(Some(self.keys()?)))
    }

    /// Sends a request through the gateway. Every response but a success is an error.
    pub(crate) async fn s3(&self, request: Request) -> Result<Response, PageError> {
        Ok(self.client()?.send(request).await?)
    }

    /// Like `s3`, but returns `None` if the bucket lacks the object or the setting.
    pub(crate) async fn s3_optional(
        &self,
        request: Request,
    ) -> Result<Option<Response>, PageError> {
        match self.s3(request).await {
            Err(error) if error.is_not_found() && error.code() != "NoSuchBucket" => Ok(None),
            result => result.map(Some),
        }
    }

    /// Returns a URL with which anybody can send the request, with its headers, as this person.
    pub(crate) fn presign(
        &self,
        request: Request,
        lifetime: Duration,
    ) -> Result<String, PageError> {
        let presigner = Presigner {
            keys: &self.keys()?,
            origin: self.s3_url.origin(),
            region: self.region(),
            now: self.now(),
        };
        Ok(presigner.url(request, lifetime)?)
    }

    /// Like `presign`, and lets the console's scripts use the URL whatever the bucket's CORS rules are.
    pub(crate) fn presign_for_script(
        &self,
        request: Request,
        lifetime: Duration,
    ) -> Result<String, PageError> {
        let request = request.query(ORIGIN_PARAMETER, self.console_url.origin());
        self.presign(request, lifetime)
    }

    /// Calls an action of STS that needs no signature.
    pub(crate) async fn sts(
        &self,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Element, PageError> {
        let request = action_request(Service::Sts, action, parameters);
        let response = self.client_with(None).send(request).await;
        let response = response.map_err(|error| PageError::of_cause(error.cause))?;
        action_result(action, &response)
    }

    /// Sends a GET to the admin API. Needs an operator, unless the route's `Audience` allows the call.
    pub(crate) async fn admin_get<T: DeserializeOwned>(&self, path: &str) -> Result<T, PageError> {
        serde_json::from_str(&self.call_admin(path, None).await?).map_err(PageError::internal)
    }

    /// Sends a POST to the admin API. Needs an operator, unless the route's `Audience` allows the call.
    pub(crate) async fn admin<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, PageError> {
        let body = serde_json::to_vec(body).map_err(PageError::internal)?;
        let reply = self.call_admin(path, Some(body.into())).await?;
        serde_json::from_str(&reply).map_err(PageError::internal)
    }

    /// Like `admin`, but turns the consequences that the API lists into a question. `body` gets the yes. Also returns
    /// whether the change has needed one.
    pub(crate) async fn admin_with_yes<T: DeserializeOwned, Body: Serialize>(
        &self,
        path: &str,
        body: impl Fn(bool) -> Body,
    ) -> Result<(T, bool), PageError> {
        let consequences = match self.admin(path, &body(false)).await {
            Ok(reply) => return Ok((reply, false)),
            Err(error) => error.into_consequences()?,
        };
        self.require_yes(&serde_json::json!([path, body(false)]), consequences)?;
        Ok((self.admin(path, &body(true)).await?, true))
    }

    /// Calls an action of IAM or SNS. Returns the element with its result, which is empty if there is none.
    pub(crate) async fn call_action(
        &self,
        service: Service,
        action: &str,
        parameters: &[(&str, &str)],
        replaced: Option<ReplacedPolicy>,
    ) -> Result<Element, PageError> {
        let mut request = action_request(service, action, parameters);
        if let Some(replaced) = replaced {
            request = request.extension(replaced);
        }
        let response = self.client()?.send(request).await;
        let is_read = ["Get", "List", "Simulate"]
            .iter()
            .any(|verb| action.starts_with(verb));
        let response = response.map_err(|error| {
            let error = PageError::of_cause(error.cause).of_change(!is_read);
            match error.code() {
                "AccessDenied" | "AuthorizationError" => error.into_plain_denial(),
                _ => error,
            }
        })?;
        action_result(action, &response)
    }

    fn keys(&self) -> Result<Keys, PageError> {
        let session = self.session()?;
        let key = session.key();
        let token = key.token.as_deref().map(HeaderValue::from_str).transpose();
        Ok(Keys {
            access_key: key.id.clone(),
            secret_key: session.signer.credential.secret.clone(),
            session_token: token.map_err(PageError::internal)?,
        })
    }

    /// Without keys, the requests are not signed.
    fn client_with(&self, keys: Option<Keys>) -> Client {
        let caller = Caller::Browser(self.browser.clone(), keys);
        let client = self.services().gateway.client(caller);
        client.with_response_limit(RESPONSE_LEN_MAX)
    }

    async fn call_admin(&self, path: &str, body: Option<Bytes>) -> Result<String, PageError> {
        let is_query = body.is_none() || OBSERVER_PATHS.contains(&path);
        self.require_audience(match (self.audience, is_query) {
            (Audience::Observer, true) | (Audience::Maintainer, _) => self.audience,
            _ => Audience::Operator,
        })?;
        let identity = self.identity()?;
        let caller = RequestRecord {
            principal: (!identity.is_root).then(|| identity.arn().to_owned()),
            access_key: Some(self.access_key().to_owned()),
            ..self.browser.record()
        };
        let call = LocalCall {
            path,
            body,
            audit: &self.services().audit,
            caller,
        };
        let reply = Box::pin(self.services().admin.call(call)).await;
        reply.map_err(|error| PageError::of_admin(error.code, &error.text))
    }
}

fn action_request(service: Service, action: &str, parameters: &[(&str, &str)]) -> Request {
    let fields = [
        &[("Action", action), ("Version", service.version())],
        parameters,
    ]
    .concat();
    Request::new(Method::POST, String::new())
        .signed_for(service.name())
        .header("content-type", "application/x-www-form-urlencoded")
        .body(encode_query(fields))
}

fn action_result(action: &str, response: &Response) -> Result<Element, PageError> {
    let name = format!("{action}Result");
    let root = response.root().ok_or_else(PageError::not_xml)?;
    let result = root.elements().iter().find(|child| child.name() == name);
    Ok(result.cloned().unwrap_or_default())
}
