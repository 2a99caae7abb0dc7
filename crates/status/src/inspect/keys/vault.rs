//! State of this process's token for Vault.

use std::sync::Arc;

use cairn_admin_api::status::{Finding, FindingKind};
use cairn_admin_api::units::span;
use cairn_keys::{Keys, TokenTrouble};
use cairn_runtime::millis;
use futures::future::BoxFuture;

use super::master::KeyChecks;

/// Returns a task that renews the token forever, and records its state in `checks`; `None` without Vault.
pub(crate) fn keep_token(checks: &KeyChecks, keys: &Keys) -> Option<BoxFuture<'static, ()>> {
    let state = Arc::clone(&checks.vault_token);
    keys.keep_vault_token(Box::new(move |trouble| {
        if std::mem::replace(&mut *state.lock(), trouble).is_none()
            && let Some(trouble) = trouble
        {
            tracing::warn!(
                reason = describe(trouble),
                "the token for Vault must be replaced"
            );
        }
    }))
}

/// Reports a token that has ended or ends soon.
pub(crate) fn check(checks: &KeyChecks, is_single_server: bool) -> Option<Finding> {
    let trouble = (*checks.vault_token.lock())?;
    let kind = match trouble {
        TokenTrouble::Expiring(_) => FindingKind::VaultTokenExpiring,
        TokenTrouble::Rejected | TokenTrouble::Unreadable => FindingKind::VaultTokenRejected,
    };
    let name = if is_single_server {
        "the server"
    } else {
        &checks.process
    };
    let message = format!(
        "{name} needs a new token for the objects with keys in Vault, because {}",
        describe(trouble)
    );
    let cure = "put one into vault.token_file, which needs no restart";
    Some(kind.about(&checks.process, message).cure(cure))
}

fn describe(trouble: TokenTrouble) -> String {
    match trouble {
        TokenTrouble::Expiring(left) => {
            format!(
                "its token ends in {} and cannot be renewed",
                span(millis(left))
            )
        }
        TokenTrouble::Rejected => "its token has expired or was revoked".to_owned(),
        TokenTrouble::Unreadable => "it cannot read a token from its file".to_owned(),
    }
}
