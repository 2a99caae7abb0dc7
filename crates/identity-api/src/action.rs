//! Actions of all services.

use cairn_policy::Action;

use crate::iam::{self, IamAction};
use crate::query::{ErrorCode, Params, QueryError, Service};
use crate::sns::SnsAction;
use crate::sts::StsAction;

/// Action of IAM, STS or SNS that Cairn implements.
#[derive(Debug, Clone, Copy)]
pub struct ApiAction(pub(crate) Route);

/// Row in the table of one service.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Route {
    Iam(&'static IamAction),
    Sns(SnsAction),
    Sts(StsAction),
}

impl ApiAction {
    /// Returns every action, those of STS first.
    pub fn all() -> impl Iterator<Item = Self> {
        let sts = StsAction::ALL.iter().copied().map(Route::Sts);
        sts.chain(iam::ACTIONS.iter().map(Route::Iam))
            .chain(SnsAction::ALL.map(Route::Sns))
            .map(Self)
    }

    /// Returns the action that the parameters `Action` and `Version` select. `Version` may be absent.
    ///
    /// # Errors
    /// `MissingAction`, or `InvalidAction` for an unknown action or version.
    pub fn of(params: &Params) -> Result<Self, QueryError> {
        let missing =
            || QueryError::new(ErrorCode::MissingAction, "The parameter Action is missing.");
        let name = params.get("Action").ok_or_else(missing)?;
        let version = params.get("Version");
        Self::all()
            .find(|action| action.name() == name)
            .filter(|action| version.is_none_or(|version| version == action.service().version()))
            .ok_or_else(|| {
                let version = version.unwrap_or("NO_VERSION_SPECIFIED");
                let message =
                    format!("Could not find operation {name:.64} for version {version:.64}");
                QueryError::new(ErrorCode::InvalidAction, message)
            })
    }

    /// Returns the action with a name such as `iam:CreateUser`, in any case.
    pub fn by_permission(name: &str) -> Option<Self> {
        Self::all().find(|action| action.permission().as_str().eq_ignore_ascii_case(name))
    }

    /// Returns the action as policies spell it, such as `iam:CreateUser`.
    pub fn permission(self) -> Action {
        match self.0 {
            Route::Iam(action) => action.permission,
            Route::Sns(action) => action.permission(),
            Route::Sts(action) => action.permission(),
        }
    }

    /// Returns the value of the parameter `Action`, such as `CreateUser`.
    pub fn name(self) -> &'static str {
        let permission = self.permission().as_str();
        permission
            .split_once(':')
            .map_or(permission, |(_, name)| name)
    }

    /// Returns the service for which a request must be signed.
    pub const fn service(self) -> Service {
        match self.0 {
            Route::Iam(_) => Service::Iam,
            Route::Sns(_) => Service::Sns,
            Route::Sts(_) => Service::Sts,
        }
    }

    /// Whether a request must be signed. The other actions authenticate the caller by their parameters.
    pub fn needs_signature(self) -> bool {
        match self.0 {
            Route::Iam(_) | Route::Sns(_) => true,
            Route::Sts(action) => action.needs_signature(),
        }
    }
}
