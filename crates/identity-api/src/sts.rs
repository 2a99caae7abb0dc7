//! Security Token Service, which issues temporary credentials. It stores nothing: a session is its token.

mod assume_role;
mod issue;
mod ldap;
mod own_sessions;
mod request;
mod trust;
mod web_identity;

use std::time::Duration;

use cairn_federation::{Federation, Throttle};
use cairn_policy::Action;
use cairn_runtime::SharedClock;
use cairn_types::mode::Mode;

use crate::query::{QueryError, Reply};
use crate::{Call, IdentityApi};
pub use ldap::SessionCheckError;
pub use trust::explain_assume_role;

/// Sessions that one caller gets from one gateway in a second. AWS has this limit for an account.
const SESSIONS_PER_SECOND: u32 = 600;

const TAG_SESSION: Action = Action::new("sts:TagSession");
const SET_SOURCE_IDENTITY: Action = Action::new("sts:SetSourceIdentity");

/// Identity providers and rate limits of a gateway's STS.
pub struct Sts {
    federation: Federation,
    sessions: Throttle,
    mode: Mode,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum StsAction {
    AssumeRole,
    AssumeRoleWithLdapIdentity,
    AssumeRoleWithWebIdentity,
    GetCallerIdentity,
    GetFederationToken,
    GetSessionToken,
}

impl Sts {
    /// Creates the service for the providers in `federation`.
    pub fn new(federation: Federation, clock: SharedClock) -> Self {
        let interval = Duration::from_secs(1) / SESSIONS_PER_SECOND;
        Self {
            federation,
            sessions: Throttle::new(SESSIONS_PER_SECOND, interval, clock),
            mode: Mode::default(),
        }
    }

    /// Sets the mode, which decides about the placeholders and durations of `AssumeRole`. The default is that of a
    /// cluster.
    #[must_use]
    pub fn with_mode(self, mode: Mode) -> Self {
        Self { mode, ..self }
    }
}

impl std::fmt::Debug for Sts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sts").finish_non_exhaustive()
    }
}

impl StsAction {
    pub(crate) const ALL: &[Self] = &[
        Self::AssumeRole,
        Self::AssumeRoleWithLdapIdentity,
        Self::AssumeRoleWithWebIdentity,
        Self::GetCallerIdentity,
        Self::GetFederationToken,
        Self::GetSessionToken,
    ];

    pub(crate) const fn permission(self) -> Action {
        Action::new(match self {
            Self::AssumeRole => "sts:AssumeRole",
            Self::AssumeRoleWithLdapIdentity => "sts:AssumeRoleWithLDAPIdentity",
            Self::AssumeRoleWithWebIdentity => "sts:AssumeRoleWithWebIdentity",
            Self::GetCallerIdentity => "sts:GetCallerIdentity",
            Self::GetFederationToken => "sts:GetFederationToken",
            Self::GetSessionToken => "sts:GetSessionToken",
        })
    }

    pub(crate) const fn needs_signature(self) -> bool {
        !matches!(
            self,
            Self::AssumeRoleWithLdapIdentity | Self::AssumeRoleWithWebIdentity
        )
    }

    pub(crate) async fn run(self, api: &IdentityApi, call: &Call<'_>) -> Result<Reply, QueryError> {
        match self {
            Self::AssumeRole if assume_role::names_role(call.params, api.sts.mode) => {
                assume_role::run(api, call).await
            }
            Self::AssumeRole => own_sessions::assume_self(api, call).await,
            Self::AssumeRoleWithLdapIdentity => ldap::run(api, call).await,
            Self::AssumeRoleWithWebIdentity => web_identity::run(api, call).await,
            Self::GetCallerIdentity => get_caller_identity(call),
            Self::GetFederationToken => own_sessions::get_federation_token(api, call).await,
            Self::GetSessionToken => own_sessions::get_session_token(api, call).await,
        }
    }
}

fn get_caller_identity(call: &Call<'_>) -> Result<Reply, QueryError> {
    let caller = &call.signer()?.credential.identity;
    Ok(Reply::new(|xml| {
        xml.text("Arn", caller.arn());
        xml.text("UserId", caller.user_id());
        xml.text("Account", caller.account().as_str());
    }))
}
