//! Condition keys that describe the sender of a request.
//!
//! Source: AWS, "AWS global condition context keys"; "IAM policy elements: Variables and tags".

use std::sync::LazyLock;

use super::{Identity, Provider, Session, SessionKind, Subject, WebIdentity};
use crate::arn::{ArnKind, Convention};
use crate::context::{Context, Value};
use crate::user_names::UserNames;

const PRINCIPAL_TAG: &str = "aws:PrincipalTag";

/// Keys of unsigned requests.
pub(crate) static ANONYMOUS_KEYS: LazyLock<Context> = LazyLock::new(|| {
    let mut keys = Context::new();
    keys.add_text("aws:PrincipalType", "Anonymous");
    keys.add_text("aws:PrincipalAccount", "anonymous");
    keys.add_text("aws:userid", "anonymous");
    keys
});

/// Returns the keys of an identity as IAM defines them.
pub(super) fn of_identity(identity: &Identity) -> Context {
    let mut keys = Context::new();
    let arn = identity.principal_arn();
    let principal_type = match arn.kind {
        ArnKind::Root => "Account",
        ArnKind::Role => "AssumedRole",
        ArnKind::FederatedUser => "FederatedUser",
        _ => "User",
    };
    keys.add_text("aws:PrincipalType", principal_type);
    keys.add_text("aws:PrincipalAccount", arn.account.as_str());
    keys.add_text("aws:PrincipalArn", &arn.to_text(identity.convention));
    keys.add("aws:PrincipalIsAWSService", Value::Flag(false));
    keys.add_text("aws:userid", &identity.user_id);
    if arn.kind == ArnKind::User {
        keys.add_text("aws:username", &arn.name);
    }
    keys.add_tags(PRINCIPAL_TAG, &identity.permissions.tags);
    if let Some(session) = &identity.session {
        keys.overlay(&of_session(session, identity.convention));
    }
    if identity.convention == Convention::Ceph {
        keys.add(
            "sts:authentication",
            Value::Flag(identity.session.is_some()),
        );
    }
    keys
}

/// Returns the keys that have other values in bucket policies, where the cluster's root and each standalone
/// user count as separate accounts. Stored bucket policies depend on these values.
pub(super) fn of_standalone(
    subject: &Subject,
    names: &UserNames,
    session: Option<SessionKind>,
) -> Context {
    let (id, display_name) = subject.owner();
    let mut keys = Context::new();
    keys.add_text("aws:PrincipalAccount", id.as_str());
    if session != Some(SessionKind::Federated) {
        keys.add_text("aws:PrincipalType", "Account");
        keys.add_text("aws:userid", id.as_str());
        keys.add_text("aws:username", display_name);
        for arn in &names.arns {
            keys.add_text("aws:PrincipalArn", arn);
        }
    }
    keys
}

fn of_session(session: &Session, convention: Convention) -> Context {
    let mut keys = session.web.as_ref().map_or_default(WebIdentity::keys);
    keys.add("aws:TokenIssueTime", Value::Time(session.issued));
    keys.add("aws:MultiFactorAuthPresent", Value::Flag(false));
    if let Some(source) = &session.source_identity {
        keys.add_text("aws:SourceIdentity", source);
    }
    keys.add_tags(PRINCIPAL_TAG, &session.tags);
    if convention == Convention::Ceph {
        for (key, _) in &session.tags {
            keys.add_text("aws:TagKeys", key);
        }
    }
    keys
}

impl WebIdentity {
    /// Returns `aws:FederatedProvider` and a key for each claim.
    pub(crate) fn keys(&self) -> Context {
        let mut keys = Context::new();
        let provider = match &self.provider {
            Provider::Oidc(arn) => arn.to_string(),
            Provider::Ldap => "ldap".to_owned(),
        };
        keys.add("aws:FederatedProvider", Value::Text(provider));
        if let Some(prefix) = self.provider.key_prefix() {
            for (claim, value) in &self.claims {
                keys.add_text(&format!("{prefix}:{claim}"), value);
            }
        }
        keys
    }
}
