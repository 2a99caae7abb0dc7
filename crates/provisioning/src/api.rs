//! Endpoints of the admin API for `cairn admin provision` and `cairn controller`. The listener has checked the
//! signature and begun the audit record before a call arrives here.

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::users::Subject;
use cairn_admin_api::bodies::{ErrorResponse, json_of, read};
use futures::future::BoxFuture;

use crate::apply::preview::preview;
use crate::apply::{apply, check, user};
use crate::declaration::Declaration;
use crate::managed;

/// Path of the endpoint that checks a list of declarations. It changes nothing, but requires POST because the
/// list is in the body.
pub const CHECK_PATH: &str = "/admin/v1/check-provisioning";

/// Path of the endpoint that describes the changes that a checked list of declarations would make. It changes nothing.
pub const PREVIEW_PATH: &str = "/admin/v1/preview-provisioning";

/// Path of the endpoint that applies one declaration.
pub const APPLY_PATH: &str = "/admin/v1/provision";

/// Path of the endpoint that applies the declaration of a user. Servers of earlier releases have only this one.
pub const APPLY_USER_PATH: &str = "/admin/v1/provision-user";

/// Path of the endpoint that responds when all provisioned entries hold on every gateway.
pub const BARRIER_PATH: &str = "/admin/v1/identity-barrier";

/// Path of the endpoint that lists all that one manager holds. It changes nothing, but requires POST because the
/// manager's name is in the body.
pub const INVENTORY_PATH: &str = "/admin/v1/managed-inventory";

/// Path of the endpoint that applies one change of a manager.
pub const MANAGE_PATH: &str = "/admin/v1/provision-managed";

/// Endpoint that [`serve`] serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProvisionCall {
    /// A POST to [`CHECK_PATH`].
    Check,
    /// A POST to [`PREVIEW_PATH`].
    Preview,
    /// A POST to [`APPLY_PATH`].
    Apply,
    /// A POST to [`APPLY_USER_PATH`].
    ApplyUser,
    /// A POST to [`INVENTORY_PATH`].
    Inventory,
    /// A POST to [`MANAGE_PATH`].
    Manage,
}

/// Takes the JSON body of an authenticated call, and returns the JSON of the response.
///
/// No declaration waits until its change holds on all gateways: the client requests one barrier after its last entry.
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
            ProvisionCall::Apply => json_of(&apply(admin, &read(body)?).await?),
            ProvisionCall::ApplyUser => {
                let done = user::apply(admin, Subject::User, &read(body)?).await?;
                tracing::info!(
                    path = APPLY_USER_PATH,
                    id = done.id,
                    changed = done.changed,
                    "applied a user change"
                );
                json_of(&done)
            }
            ProvisionCall::Inventory => json_of(&managed::inventory(admin, &read(body)?).await?),
            ProvisionCall::Manage => json_of(&managed::change(admin, &read(body)?).await?),
        })
    })
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;
    use crate::test_cluster::TestCluster;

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
