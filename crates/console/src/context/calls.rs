//! Requests of S3, IAM, STS and the admin API in the name of the person. None of them leaves the process.

use std::time::Duration;

use bytes::Bytes;
use cairn_admin::listener::LocalCall;
use cairn_gateway::{CallError, ORIGIN_PARAMETER, ResponseBody};
use cairn_identity_api::Service;
use cairn_request_log::RequestRecord;
use cairn_s3::xml::Element;
use http::{Method, Request};
use http_body_util::BodyExt;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::link::encode_query;
use crate::route::Audience;
use crate::s3::Signing;
use crate::{Context, PageError, S3Request, S3Response, text};

/// Maximum length of a response of the gateway, in bytes.
const RESPONSE_LEN_MAX: usize = 16 << 20;

impl Context {
    /// Sends a request through the gateway. Every response but a success is an error.
    pub(crate) async fn s3(&self, request: S3Request) -> Result<S3Response, PageError> {
        let request = self.signing()?.sign(request, "s3")?;
        let is_change = !request.method().is_safe();
        self.call(request)
            .await
            .map_err(|error| error.of_change(is_change))
    }

    /// Like `s3`, but returns `None` if the bucket lacks the object or the setting.
    pub(crate) async fn s3_optional(
        &self,
        request: S3Request,
    ) -> Result<Option<S3Response>, PageError> {
        match self.s3(request).await {
            Err(error) if error.is_not_found() && error.code() != "NoSuchBucket" => Ok(None),
            result => result.map(Some),
        }
    }

    /// Like `s3` for a GET, but returns the unread body, which may have any length.
    pub(crate) async fn s3_stream(&self, request: S3Request) -> Result<ResponseBody, PageError> {
        let request = self.signing()?.sign(request, "s3")?;
        let gateway = &self.services().gateway;
        let response = gateway.call_streaming(&self.browser, request).await;
        let (head, body) = response.map_err(PageError::unavailable)?.into_parts();
        if head.status.is_success() {
            return Ok(body);
        }
        let body = body.collect().await.map_err(PageError::unavailable)?;
        Err(PageError::of_response(S3Response {
            status: head.status,
            headers: head.headers,
            body: body.to_bytes(),
        }))
    }

    /// Returns a URL with which anybody can send the request, with its headers, as this person.
    pub(crate) fn presign(
        &self,
        request: &S3Request,
        lifetime: Duration,
    ) -> Result<String, PageError> {
        self.signing()?
            .presign(request.clone(), &self.s3_url, lifetime)
    }

    /// Like `presign`, and lets the console's scripts use the URL whatever the bucket's CORS rules are.
    pub(crate) fn presign_for_script(
        &self,
        request: &S3Request,
        lifetime: Duration,
    ) -> Result<String, PageError> {
        let request = request
            .clone()
            .query(ORIGIN_PARAMETER, self.console_url.origin());
        self.presign(&request, lifetime)
    }

    /// Calls an action of STS that needs no signature.
    pub(crate) async fn sts(
        &self,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Element, PageError> {
        let request = action_request(Service::Sts, action, parameters).into_http()?;
        action_result(action, &self.call(request).await?)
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

    fn signing(&self) -> Result<Signing<'_>, PageError> {
        let session = self.session()?;
        Ok(Signing {
            key: session.key(),
            secret: &session.signer.credential.secret,
            region: self.region(),
            now: self.now(),
        })
    }

    /// Calls an action of IAM or SNS. Returns the element with its result, which is empty if there is none.
    pub(crate) async fn call_action(
        &self,
        service: Service,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Element, PageError> {
        let request = action_request(service, action, parameters);
        let response = self
            .call(self.signing()?.sign(request, service.name())?)
            .await;
        let is_read = ["Get", "List", "Simulate"]
            .iter()
            .any(|verb| action.starts_with(verb));
        action_result(
            action,
            &response.map_err(|error| error.of_change(!is_read))?,
        )
    }

    async fn call(&self, request: Request<Bytes>) -> Result<S3Response, PageError> {
        // The body of a GET may be an object that only looks like an error.
        let may_fail_late = request.method() != Method::GET;
        let calling = self
            .services()
            .gateway
            .call(&self.browser, request, RESPONSE_LEN_MAX);
        let response = Box::pin(calling).await.map_err(|error| match error {
            CallError::TooLong => PageError::invalid(text::error::long_response()),
            CallError::Interrupted => PageError::unavailable(error),
        })?;
        let (head, body) = response.into_parts();
        let response = S3Response {
            status: head.status,
            headers: head.headers,
            body,
        };
        if !response.status.is_success()
            || may_fail_late && response.xml().is_ok_and(|root| root.name() == "Error")
        {
            return Err(PageError::of_response(response));
        }
        Ok(response)
    }

    async fn call_admin(&self, path: &str, body: Option<Bytes>) -> Result<String, PageError> {
        self.require_audience(match (self.audience, &body) {
            (Audience::Observer, None) | (Audience::Maintainer, _) => self.audience,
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
        reply.map_err(|(status, reason)| PageError::of_admin(status, &reason))
    }
}

fn action_request(service: Service, action: &str, parameters: &[(&str, &str)]) -> S3Request {
    let fields = [
        &[("Action", action), ("Version", service.version())],
        parameters,
    ]
    .concat();
    S3Request::new(Method::POST, String::new())
        .header("content-type", "application/x-www-form-urlencoded")
        .body(encode_query(fields))
}

fn action_result(action: &str, response: &S3Response) -> Result<Element, PageError> {
    let name = format!("{action}Result");
    let root = response.xml()?;
    let result = root.elements().iter().find(|child| child.name() == name);
    Ok(result.cloned().unwrap_or_default())
}
