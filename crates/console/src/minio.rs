//! Calls of MinIO's admin API, for people whose policies came from MinIO and so have `admin:` actions in place of
//! those of IAM. The API applies the same limits as to `mc admin`.

use cairn_gateway::MinioAdminCall;
use cairn_policy::Action;
use cairn_s3_client::Request;
use http::Method;
use serde_json::Value;

use crate::{Context, PageError};

/// Starts the call with this path below `/minio/admin/v3/`.
pub(crate) fn request(method: Method, name: &str) -> Request {
    Request::new(method, format!("minio/admin/v3/{name}")).extension(MinioAdminCall)
}

impl Context {
    /// Sends a `request`, and returns its JSON; `null` if the reply is empty.
    pub(crate) async fn call_minio(&self, request: Request) -> Result<Value, PageError> {
        let response = self.s3(request).await?;
        Ok(serde_json::from_slice(&response.body).unwrap_or_default())
    }

    /// Whether a page should offer a call. `effect` is the action of IAM that it stands for, with its ARN.
    pub(crate) async fn may_call_minio(
        &self,
        name: &str,
        effect: Option<(&'static str, &str)>,
    ) -> bool {
        let Ok(session) = self.session() else {
            return false;
        };
        let effect = effect.map(|(action, arn)| (Action::new(action), arn));
        let gateway = &self.services().gateway;
        gateway
            .may_call_minio(&self.browser, &session.signer, name, effect)
            .await
    }
}
