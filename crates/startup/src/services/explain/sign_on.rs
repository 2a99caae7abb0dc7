//! Callers who sign on with a web token or a password.

use cairn_admin_api::ChangeError;
use cairn_policy::{Action, Arn, ArnKind, Provider, WebIdentity};

/// Returns a user of the provider that `typed` names; `None` if the request is not a sign-on. The user has no
/// claims, because they are among the condition keys of the request.
pub(super) fn find_user(
    typed: &str,
    action: Action,
    role: &str,
) -> Result<Option<WebIdentity>, ChangeError> {
    let oidc = Arn::parse(typed).filter(|arn| arn.kind == ArnKind::OidcProvider);
    let provider = match (action.as_str(), oidc) {
        ("sts:AssumeRoleWithLDAPIdentity", None) if typed == "ldap" => Provider::Ldap,
        (
            "sts:AssumeRoleWithWebIdentity" | "sts:TagSession" | "sts:SetSourceIdentity",
            Some(arn),
        ) => {
            if Arn::parse(role).is_some_and(|role| role.account != arn.account) {
                return Err(ChangeError::refused(
                    "the provider must be in the account of the role",
                ));
            }
            Provider::Oidc(arn)
        }
        ("sts:AssumeRoleWithLDAPIdentity" | "sts:AssumeRoleWithWebIdentity", _) | (_, Some(_)) => {
            return Err(ChangeError::refused(
                "the ARN of an OIDC provider goes with sts:AssumeRoleWithWebIdentity, and the user ldap with \
                 sts:AssumeRoleWithLDAPIdentity",
            ));
        }
        _ => return Ok(None),
    };
    Ok(Some(WebIdentity {
        provider,
        claims: Vec::new(),
    }))
}
