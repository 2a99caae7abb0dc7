//! Sessions of temporary credentials, and users of external identity providers.

use std::fmt;

use cairn_types::time::Timestamp;

use super::NamedPolicy;
use crate::arn::Arn;

/// Properties of temporary credentials that affect authorization. `Debug` prints only the kind, because the
/// other fields may hold claims.
#[derive(Clone, PartialEq, Eq)]
pub struct Session {
    /// Origin of the session.
    pub kind: SessionKind,
    /// Name in the session's ARN. Ignored for [`SessionKind::User`].
    pub name: String,
    /// Value of `aws:TokenIssueTime`.
    pub issued: Timestamp,
    /// Session policies, one of which must allow a request. `None` sets no limit, except for
    /// [`SessionKind::Federated`], where it allows nothing.
    pub policies: Option<Vec<NamedPolicy>>,
    /// Session tags, which replace the subject's tags with the same keys.
    pub tags: Vec<(String, String)>,
    /// Value of `aws:SourceIdentity`.
    pub source_identity: Option<String>,
    /// External user who signed in.
    pub web: Option<WebIdentity>,
}

/// Origin of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SessionKind {
    /// Session that acts under the name of its user or root, as from `GetSessionToken`.
    User,
    /// Session from `GetFederationToken`.
    Federated,
    /// Session of a role.
    Role,
}

/// User whom an external identity provider has authenticated. `Debug` leaves out the claims.
#[derive(Clone, PartialEq, Eq)]
pub struct WebIdentity {
    /// Provider that authenticated the user.
    pub provider: Provider,
    /// Verified claims, such as `sub`. A repeated name has several values.
    pub claims: Vec<(String, String)>,
}

/// External identity provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Provider {
    /// OIDC provider, by its ARN in the account of the role.
    Oidc(Arn),
    /// LDAP directory of the cluster.
    Ldap,
}

/// Prefixes of the condition keys that no OIDC provider may supply, whatever its host is called.
const RESERVED_PREFIXES: [&str; 6] = ["aws", "iam", "kms", "ldap", "s3", "sts"];

impl WebIdentity {
    /// Returns the first value of a claim.
    pub fn claim(&self, name: &str) -> Option<&str> {
        let mut claims = self.claims.iter();
        claims.find_map(|(claim, value)| (claim == name).then_some(value.as_str()))
    }
}

impl Provider {
    /// Returns the prefix of the provider's condition keys; `None` if the prefix is reserved.
    pub(super) fn key_prefix(&self) -> Option<&str> {
        let Self::Oidc(arn) = self else {
            return Some("ldap");
        };
        let host = arn.name.split(':').next()?;
        let is_reserved = RESERVED_PREFIXES
            .iter()
            .any(|prefix| prefix.eq_ignore_ascii_case(host));
        (!is_reserved).then_some(&arn.name)
    }

    /// Whether a `Federated` principal names this provider, by ARN or by name.
    pub(crate) fn is_named_by(&self, principal: &str) -> bool {
        self.key_prefix() == Some(principal)
            || matches!(self, Self::Oidc(arn) if Arn::parse(principal).as_ref() == Some(arn))
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} session", self.kind)
    }
}

impl fmt::Debug for WebIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "user of {:?}", self.provider)
    }
}
