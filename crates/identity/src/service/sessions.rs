//! Issuing of temporary credentials.

use std::sync::Arc;
use std::time::Duration;

use cairn_policy::Identity;
use cairn_runtime::{Secret, millis};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

use super::{IdentityService, Signer};
use crate::token::{Provenance, TOKEN_LEN_MAX, Token};
use crate::{FederatedProvenance, IdentityError, KeyPair, Role, SessionDetails};

/// Requester of a session. The session ends with the key, user, roles and provider behind the requester.
#[derive(Debug)]
pub enum SessionSource<'a> {
    /// Sender of a request whose signature has been verified.
    Signer(&'a Signer),
    /// User whose login at a provider has been verified.
    Federation(FederatedProvenance),
}

/// Identity that a session acts as.
#[derive(Debug, Clone, Copy)]
pub enum SessionSubject<'a> {
    /// Assumed role.
    Role(&'a Role),
    /// Holder of the long-term key that requests the session.
    Caller,
    /// Federated user, whose permissions are a subset of that holder's.
    FederatedUser,
}

/// Temporary credentials.
pub struct IssuedSession {
    /// Access key id and secret.
    pub key: KeyPair,
    /// Session token of at most 7 KiB, which needs no escaping in URLs or XML.
    pub token: Secret<String>,
    /// End of the session, a whole second.
    pub expires: Timestamp,
    /// Length of the token relative to the limit.
    pub packed_percent: usize,
    /// Identity that requests of the session have now.
    pub identity: Arc<Identity>,
}

impl IdentityService {
    /// Issues a session, which the calling code must have authorized. Nothing is stored.
    ///
    /// # Errors
    /// `SessionRefused`, `TokenTooLarge`, `Key` or `Metadata`.
    pub fn issue_session<'a>(
        &'a self,
        source: SessionSource<'a>,
        subject: SessionSubject<'a>,
        details: SessionDetails,
        duration: Duration,
    ) -> BoxFuture<'a, Result<IssuedSession, IdentityError>> {
        Box::pin(async move {
            let is_login = matches!(source, SessionSource::Federation(_));
            let key_end_ms = match source {
                SessionSource::Signer(signer) => {
                    signer.key_terms().and_then(|terms| terms.expires_ms)
                }
                SessionSource::Federation(_) => None,
            };
            let provenance = provenance(source, subject).ok_or(IdentityError::SessionRefused)?;
            let sealing_key = self.cluster_keys().identity_key().await?;
            let directory = self.current().await?;
            let key = KeyPair::with_prefix("ASIA");
            let now = self.now();
            let end_ms = now.plus_millis(millis(duration)).as_millis();
            let content = Token {
                secret: key.secret.expose().to_owned(),
                provenance,
                details,
                issued_ms: now.as_millis(),
                expires_ms: end_ms.min(key_end_ms.unwrap_or(end_ms)) / 1000 * 1000,
                is_federated_user: matches!(subject, SessionSubject::FederatedUser),
                is_login,
            };
            let token = content.seal(&sealing_key, key.id.as_str());
            let percent = (100 * token.len()).div_ceil(TOKEN_LEN_MAX);
            if token.len() > TOKEN_LEN_MAX {
                return Err(IdentityError::TokenTooLarge { percent });
            }
            let mut resolver = self.resolver(&directory);
            let holder = self
                .holder(&mut resolver, &content.provenance)?
                .ok_or(IdentityError::SessionRefused)?;
            Ok(IssuedSession {
                key,
                token: Secret::new(token),
                expires: Timestamp::from_millis(content.expires_ms),
                packed_percent: percent,
                identity: Arc::new(resolver.identity(holder, Some(&content))?),
            })
        })
    }
}

/// Returns the provenance of a new session. Only a long-term key can get a session without a role, because
/// otherwise a session could shed its policies and its end.
fn provenance(source: SessionSource<'_>, subject: SessionSubject<'_>) -> Option<Provenance> {
    let (mut provenance, is_long_term) = match source {
        SessionSource::Signer(signer) => (
            signer.basis.provenance().clone(),
            signer.session().is_none(),
        ),
        SessionSource::Federation(login) => (
            Provenance {
                federation: Some(login),
                ..Provenance::default()
            },
            false,
        ),
    };
    let SessionSubject::Role(role) = subject else {
        return is_long_term.then_some(provenance);
    };
    provenance.roles.retain(|id| *id != role.entity.id);
    provenance.roles.push(role.entity.id.clone());
    Some(provenance)
}
