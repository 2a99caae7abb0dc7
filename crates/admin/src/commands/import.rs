//! `cairn admin import`. The command line reads the source, and sends one request for each identity.

use cairn_minio::import::{self, Outcome, Step};
use cairn_minio::mapping::MappingError;

use super::Admin;
use crate::model::error::ChangeError;

/// Path of the endpoint that takes a [`Step`] and returns its [`Outcome`].
pub const IDENTITY_PATH: &str = "/admin/v1/import-identity";

/// Path of the endpoint that ends an import of identities.
pub const FINISH_PATH: &str = "/admin/v1/finish-identity-import";

/// Path of the endpoint that lists the active access keys of imported users.
pub const KEYS_PATH: &str = "/admin/v1/imported-keys";

pub(crate) async fn keys(admin: &Admin) -> Result<Vec<String>, ChangeError> {
    Ok(import::active_keys(&*admin.users.directory().await?))
}

pub(crate) async fn identity(admin: &Admin, step: Step) -> Result<Outcome, ChangeError> {
    let outcome = import::apply(admin.users.service(), &step).await?;
    if !step.is_dry_run && matches!(outcome, Outcome::Created | Outcome::Replaced) {
        tracing::info!(name = step.name, ?outcome, "imported an identity");
    }
    Ok(outcome)
}

pub(crate) async fn finish(admin: &Admin) -> Result<(), ChangeError> {
    import::finish(admin.users.service())
        .await
        .map_err(|error| match error {
            MappingError::Identity(error) => error.into(),
            error => ChangeError::refused(error),
        })
}
