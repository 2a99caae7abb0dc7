//! Server side of the admin API's endpoints for provisioning. The crate `admin` has their paths, and has checked
//! the signature and begun the audit record before a call arrives here.

use std::sync::Arc;

use cairn_admin::Admin;
use cairn_admin::listener::{self, ErrorResponse, json_of};
use cairn_admin::provision::{APPLY_USER_PATH, ProvisionCall, ProvisionHandler};
use cairn_admin::users::Subject;

use crate::apply::{apply, check, user};
use crate::declaration::Declaration;

/// Returns the function for `Admin::provision_handler`.
///
/// No call waits until its change holds on all gateways: the client requests one barrier after its last entry.
pub fn handler() -> ProvisionHandler {
    Arc::new(|admin, call, body| Box::pin(serve(admin, call, body)))
}

async fn serve(admin: &Admin, call: ProvisionCall, body: &[u8]) -> Result<String, ErrorResponse> {
    Ok(match call {
        ProvisionCall::Check => {
            let entries: Vec<Declaration> = listener::read(body)?;
            json_of(&check(admin, &entries).await?)
        }
        ProvisionCall::Apply => json_of(&apply(admin, &listener::read(body)?).await?),
        ProvisionCall::ApplyUser => {
            let done = user::apply(admin, Subject::User, &listener::read(body)?).await?;
            tracing::info!(
                path = APPLY_USER_PATH,
                id = done.id,
                changed = done.changed,
                "applied a user change"
            );
            json_of(&done)
        }
    })
}
