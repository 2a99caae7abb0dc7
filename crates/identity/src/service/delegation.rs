//! Delegations: stored references to an identity, for work that happens after its request.
//!
//! A delegation has no secret, and must be kept where clients cannot write. It survives the rotation of keys and
//! the expiry of a session, and keeps the policies of both.
//! It ends with the user, the roles and the provider behind it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_policy::Identity;
use prost::Message;

use super::{IdentityService, Signer};
use crate::resolve::Holder;
use crate::token::Token;
use crate::{Directory, KeyTerms, OidcProvider, Role, User};

/// Stored form, which is written in URL-safe base 64.
#[derive(Message)]
#[prost(skip_debug)]
struct Delegation {
    /// Id of the user whose key began the chain of sessions; `None` for the cluster's root user, or without a key.
    #[prost(string, optional, tag = "1")]
    user_id: Option<String>,
    /// Session without its secret and its access key.
    #[prost(message, optional, tag = "2")]
    session: Option<Token>,
    /// Policy that the access key had.
    #[prost(string, optional, tag = "3")]
    key_policy: Option<String>,
}

impl Signer {
    /// Returns a delegation of the signer's permissions.
    pub fn delegation(&self) -> String {
        let key = self.basis.provenance().key.as_ref();
        let mut session = self.basis.token().map(|token| token.content.clone());
        if let Some(session) = &mut session {
            session.secret = String::new();
            session.provenance.key = None;
        }
        let user_id = key.and_then(|key| key.user_id.clone());
        let key_policy = self.key_terms().and_then(|terms| terms.policy.clone());
        let delegation = Delegation {
            user_id,
            session,
            key_policy,
        };
        URL_SAFE_NO_PAD.encode(delegation.encode_to_vec())
    }
}

impl IdentityService {
    /// Returns a delegation of a role's permissions to a session with this name. Does not check the trust policy.
    pub fn role_delegation(&self, role: &Role, session_name: &str) -> String {
        let mut session = Token {
            issued_ms: self.now().as_millis(),
            ..Token::default()
        };
        session.provenance.roles.push(role.entity.id.clone());
        session_name.clone_into(&mut session.details.name);
        let delegation = Delegation {
            session: Some(session),
            ..Delegation::default()
        };
        URL_SAFE_NO_PAD.encode(delegation.encode_to_vec())
    }

    /// Returns the identity that a delegation has in `directory`; `None` if the delegation has ended.
    pub fn delegated(&self, directory: &Directory, delegation: &str) -> Option<Identity> {
        let bytes = URL_SAFE_NO_PAD.decode(delegation).ok()?;
        let Delegation {
            user_id,
            session,
            key_policy,
        } = Delegation::decode(bytes.as_slice()).ok()?;
        let terms = KeyTerms {
            policy: key_policy,
            ..KeyTerms::default()
        };
        let mut resolver = self.resolver(directory);
        let mut holder = Holder::ClusterRoot;
        resolver.key_terms = Some(&terms);
        if let Some(id) = &user_id {
            let user = resolver.read_active::<User>(id);
            holder = Holder::User(user.filter(|user| !user.is_suspended)?);
        }
        if let Some(Token { provenance, .. }) = &session {
            if let Some(login) = &provenance.federation
                && !self.config().configured_providers.contains(&login.provider)
            {
                resolver.read_active::<OidcProvider>(&login.provider)?;
            }
            for id in &provenance.roles {
                holder = Holder::Role(resolver.read_active(id)?);
            }
        }
        resolver.identity(holder, session.as_ref()).ok()
    }
}
