//! Endpoints of the admin API for `cairn admin provision` and `cairn controller`. The listener has checked the
//! signature and begun the audit record before a call arrives here.

use cairn_access_admin::AccessAdmin;
use cairn_admin_api::ChangeError;
use cairn_admin_api::bodies::{ErrorResponse, json_of, read};
use cairn_runtime::timer_now;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::apply::losses::review;
use crate::apply::preview::{COUNT_TIMEOUT, preview};
use crate::apply::{Provisioned, apply, check};
use crate::declaration::Declaration;
use crate::managed;
use crate::run::apply_without_losses;

/// Path of the endpoint that checks a list of declarations. It changes nothing, but requires POST because the
/// list is in the body.
pub const CHECK_PATH: &str = "/admin/v1/check-provisioning";

/// Path of the endpoint that describes the changes that a checked list of declarations would make. It changes nothing.
pub const PREVIEW_PATH: &str = "/admin/v1/preview-provisioning";

/// Path of the endpoint that takes an [`ApplyRequest`].
pub const APPLY_PATH: &str = "/admin/v1/provision";

/// Path of the endpoint that applies a checked list of declarations as a server applies its file: without the changes
/// that need consent. The response has a line for each of these.
pub const APPLY_WITHOUT_LOSSES_PATH: &str = "/admin/v1/provision-without-losses";

/// Path of the endpoint that applies the declaration of a user, without consent. Only the `cairn admin` of
/// the previous release calls it. Goes after 0.2.
pub const APPLY_USER_PATH: &str = "/admin/v1/provision-user";

/// Path of the endpoint that responds when all provisioned entries hold on every gateway.
pub const BARRIER_PATH: &str = "/admin/v1/identity-barrier";

/// Path of the endpoint that lists all that one manager holds. It changes nothing, but requires POST because the
/// manager's name is in the body.
pub const INVENTORY_PATH: &str = "/admin/v1/managed-inventory";

/// Path of the endpoint that applies one change of a manager.
pub const MANAGE_PATH: &str = "/admin/v1/provision-managed";

/// Request to apply one declaration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyRequest {
    /// Entry to apply.
    #[serde(flatten)]
    pub entry: Declaration,
    /// Whether the operator has agreed to the losses that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Endpoint that [`serve`] serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProvisionCall {
    /// A POST to [`CHECK_PATH`].
    Check,
    /// A POST to [`PREVIEW_PATH`].
    Preview,
    /// A POST to [`APPLY_PATH`].
    Apply,
    /// A POST to [`APPLY_WITHOUT_LOSSES_PATH`].
    ApplyWithoutLosses,
    /// A POST to [`APPLY_USER_PATH`].
    ApplyUser,
    /// A POST to [`INVENTORY_PATH`].
    Inventory,
    /// A POST to [`MANAGE_PATH`].
    Manage,
}

/// Takes the JSON body of an authenticated call, and returns the JSON of the response.
///
/// No single declaration waits until its change holds on all gateways: the client requests one barrier after its last entry.
///
/// # Errors
/// The response to an invalid body or to a failed change.
pub fn serve<'a>(
    admin: &'a AccessAdmin,
    call: ProvisionCall,
    body: &'a [u8],
) -> BoxFuture<'a, Result<String, ErrorResponse>> {
    Box::pin(async move {
        Ok(match call {
            ProvisionCall::Check => {
                let entries: Vec<Declaration> = read(body)?;
                json_of(&check(admin, &entries).await?)
            }
            ProvisionCall::Preview => {
                let entries: Vec<Declaration> = read(body)?;
                json_of(&preview(admin, &entries).await?)
            }
            ProvisionCall::Apply => json_of(&apply_confirmed(admin, &read(body)?).await?),
            ProvisionCall::ApplyUser => {
                let entry = Declaration::User(read(body)?);
                json_of(&apply_confirmed(admin, &ApplyRequest { entry, yes: false }).await?)
            }
            ProvisionCall::ApplyWithoutLosses => {
                let entries: Vec<Declaration> = read(body)?;
                let applied = apply_without_losses(&entries, admin, 1).await;
                let consent =
                    applied.map_err(|error| ChangeError::Incomplete(error.to_string()))?;
                json_of(&consent.err().map_or_default(|missing| missing.0))
            }
            ProvisionCall::Inventory => json_of(&managed::inventory(admin, &read(body)?).await?),
            ProvisionCall::Manage => json_of(&managed::change(admin, &read(body)?).await?),
        })
    })
}

/// Applies an entry, unless it would destroy data or lower a protection without consent.
async fn apply_confirmed(
    admin: &AccessAdmin,
    request: &ApplyRequest,
) -> Result<Provisioned, ChangeError> {
    if !request.yes {
        let deadline = timer_now() + COUNT_TIMEOUT;
        let losses = review(admin, &request.entry, deadline).await?.losses;
        ChangeError::require_consent(false, &losses)?;
    }
    apply(admin, &request.entry).await
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::ErrorCode;
    use http::StatusCode;

    use super::*;
    use crate::test_cluster::TestCluster;

    #[tokio::test(start_paused = true)]
    async fn revocation_does_not_wait_for_the_consent_to_another_entry() {
        let cluster = TestCluster::start().await;
        let mut left_out = Vec::new();
        for text in [
            "users: [{id: ann, access_key: ANN1, secret_key: anns-secret}, {id: bob, access_key: BOB1, secret_key: bobs-secret}]\n\
             keys: [{user: bob, access_key: JOB1, secret_key: jobs-secret, expires: 2999-01-01}]",
            "users: [{id: ann, absent: true}]\n\
             keys: [{user: bob, access_key: JOB1, secret_key: jobs-secret}]",
        ] {
            let body = json_of(&cluster.plan(text).declarations);
            let served = serve(
                &cluster.admin,
                ProvisionCall::ApplyWithoutLosses,
                body.as_bytes(),
            )
            .await;
            left_out.extend(serde_json::from_str::<Vec<String>>(&served.unwrap()).unwrap());
        }

        assert_eq!(
            left_out,
            ["an access key of user bob: access key JOB1 no longer expires"]
        );
        let directory = cluster.admin.users.directory().await.unwrap();
        assert!(directory.key("ANN1").is_none());
        let (bob, _) = directory.key("JOB1").unwrap();
        assert!(bob.key_terms["JOB1"].expires_ms.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn loss_is_refused_without_consent() {
        let cluster = TestCluster::start().await;
        let user =
            r#"{"user": {"id": "bob", "access_key": "BOB123", "secret_key": "bobs-secret"}}"#;
        let key = |terms: &str, consent: &str| {
            format!(
                r#"{{"key": {{"id": "bob", "access_key": "JOB1", "secret_key": "jobs-secret", "terms": {{{terms}}}}}{consent}}}"#
            )
        };
        for (body, expected) in [
            (user.to_owned(), None),
            (key(r#""expires_ms": 30000000000000"#, ""), None),
            (key(r#""expires_ms": 40000000000000"#, ""), None),
            (key("", ""), Some(ErrorCode::Unconfirmed)),
            (key("", r#", "yes": false"#), Some(ErrorCode::Unconfirmed)),
            (key("", r#", "yes": true"#), None),
            (key("", ""), None),
        ] {
            let served = serve(&cluster.admin, ProvisionCall::Apply, body.as_bytes()).await;
            assert_eq!(served.err().map(|error| error.code), expected, "{body}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn calls_have_the_released_wire_format() {
        let cluster = TestCluster::start().await;
        let user = r#"{"id": "bob", "access_key": "BOB123", "secret_key": "bobs-secret"}"#;
        for (call, body, expected) in [
            (ProvisionCall::Check, r#"[{"absent_user": "bob"}]"#, "null"),
            (
                ProvisionCall::Apply,
                r#"{"bucket": {"name": "photos"}}"#,
                "{\n  \"bucket\": \"photos\",\n  \"changed\": true,\n  \"done\": \"created bucket photos\"\n}",
            ),
            (
                ProvisionCall::ApplyUser,
                user,
                "{\n  \"id\": \"bob\",\n  \"changed\": true,\n  \"done\": \"created user bob\"\n}",
            ),
        ] {
            let json = serve(&cluster.admin, call, body.as_bytes()).await;
            assert_eq!(json.unwrap(), expected);
        }
        for (body, expected) in [
            (r#"{"bucket": {"nam": "photos"}}"#, StatusCode::BAD_REQUEST),
            (
                r#"{"bucket": {"name": "photos", "owner": "bob"}}"#,
                StatusCode::CONFLICT,
            ),
        ] {
            let served = serve(&cluster.admin, ProvisionCall::Apply, body.as_bytes()).await;
            assert_eq!(served.unwrap_err().code.status(), expected, "{body}");
        }
    }
}
