//! `cairn admin import`. For identities, the command line reads the source, and sends one request for each. Buckets
//! are read by the gateways.

use cairn_admin_api::{ChangeError, printable};
use cairn_import::control::{
    Action, ChangeRequest, Control, Imports, OrdinaryBuckets, OrdinaryRequest, Plan, PlanRequest,
    StartRequest, StatusRequest, SurveyRequest,
};
use cairn_import::{ImportError, Phase, Survey};
use cairn_minio::import::{self, Outcome, Step};
use cairn_minio::mapping::MappingError;

use super::Admin;

/// Path of the endpoint that takes a [`Step`] and returns its [`Outcome`].
pub const IDENTITY_PATH: &str = "/admin/v1/import-identity";

/// Path of the endpoint that ends an import of identities.
pub const FINISH_PATH: &str = "/admin/v1/finish-identity-import";

/// Path of the endpoint that lists the active access keys of imported users.
pub const KEYS_PATH: &str = "/admin/v1/imported-keys";

/// Path of the endpoint that takes a [`PlanRequest`] and returns a [`Plan`] without counts.
pub const PLAN_PATH: &str = "/admin/v1/plan-import";

/// Path of the endpoint that takes a [`SurveyRequest`] and returns a [`Survey`].
pub const SURVEY_PATH: &str = "/admin/v1/survey-import";

/// Path of the endpoint that takes a [`StartRequest`] and returns [`Imports`].
pub const START_PATH: &str = "/admin/v1/start-import";

/// Path of the endpoint that takes a [`StatusRequest`] and returns [`Imports`].
pub const STATUS_PATH: &str = "/admin/v1/imports";

/// Path of the endpoint that takes a [`ChangeRequest`] and returns [`Imports`].
pub const CHANGE_PATH: &str = "/admin/v1/change-import";

/// Path of the endpoint that takes an [`OrdinaryRequest`] and returns [`OrdinaryBuckets`].
pub const ORDINARY_PATH: &str = "/admin/v1/make-buckets-ordinary";

/// Reason why the imports of a quiet store stand still.
const QUIET: &str = "this store is quiet, so its imports make no passes: if it is now the real one, run `cairn recover --real`";

#[expect(
    clippy::needless_pass_by_value,
    reason = "`map_err` passes the error by value"
)]
fn change_error(error: ImportError) -> ChangeError {
    let text = printable::line(&error.to_string());
    match error {
        ImportError::Refused(_) | ImportError::Archived => ChangeError::Refused(text),
        ImportError::Unavailable(_) | ImportError::Changed => ChangeError::Unavailable(text),
    }
}

pub(crate) async fn plan(admin: &Admin, request: PlanRequest) -> Result<Plan, ChangeError> {
    let imports = &admin.outbound()?.imports;
    imports.plan(request).await.map_err(change_error)
}

pub(crate) async fn survey(admin: &Admin, request: SurveyRequest) -> Result<Survey, ChangeError> {
    // Other roles may have no route to the source.
    admin.outbound()?;
    Control::survey(request).await.map_err(change_error)
}

pub(crate) async fn start(admin: &Admin, request: StartRequest) -> Result<Imports, ChangeError> {
    let imports = &admin.outbound()?.imports;
    imports.start(request).await.map_err(change_error)
}

pub(crate) async fn status(admin: &Admin, request: StatusRequest) -> Result<Imports, ChangeError> {
    let control = &admin.outbound()?.imports;
    let mut imports = control.status(request).await.map_err(change_error)?;
    if admin.manager.topology.current().controls().is_quiet
        && !imports
            .buckets
            .iter()
            .all(|one| one.phase == Phase::Finished)
    {
        imports.warnings.push(QUIET.to_owned());
    }
    Ok(imports)
}

pub(crate) async fn change(admin: &Admin, request: ChangeRequest) -> Result<Imports, ChangeError> {
    let needs_pass = matches!(
        request.action,
        Action::Compare { .. } | Action::Finish { .. } | Action::Abandon
    );
    if needs_pass && admin.manager.layout().await?.controls().is_quiet {
        return Err(ChangeError::Refused(QUIET.to_owned()));
    }
    let imports = &admin.outbound()?.imports;
    imports.change(request).await.map_err(change_error)
}

pub(crate) async fn make_ordinary(
    admin: &Admin,
    request: OrdinaryRequest,
) -> Result<OrdinaryBuckets, ChangeError> {
    Ok(admin.outbound()?.imports.make_ordinary(request).await)
}

pub(crate) async fn keys(admin: &Admin) -> Result<Vec<String>, ChangeError> {
    Ok(import::active_keys(&*admin.access.users.directory().await?))
}

pub(crate) async fn identity(admin: &Admin, step: Step) -> Result<Outcome, ChangeError> {
    let outcome = import::apply(admin.access.users.service(), &step).await?;
    if !step.is_dry_run && matches!(outcome, Outcome::Created | Outcome::Replaced) {
        tracing::info!(name = step.name, ?outcome, "imported an identity");
    }
    Ok(outcome)
}

pub(crate) async fn finish(admin: &Admin) -> Result<(), ChangeError> {
    import::finish(admin.access.users.service())
        .await
        .map_err(|error| match error {
            MappingError::Identity(error) => error.into(),
            error => ChangeError::refused(error),
        })
}
