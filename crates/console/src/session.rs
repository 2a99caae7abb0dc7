//! Sessions: sealed cookies that name an access key. Each request looks the key up again, so a session ends with
//! its key, user, role or provider.

mod revocations;
mod sign_outs;

use std::sync::Arc;
use std::time::Duration;

use cairn_identity::Signer;
use cairn_policy::Subject;
use cairn_runtime::millis;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;

use crate::cookie::Cookie;
use crate::error::in_time;
use crate::seal::{mac, random_token};
use crate::{Context, PageError, Response, text};
use revocations::Revocation;
pub(crate) use sign_outs::SignOuts;

pub(crate) const COOKIE: Cookie = Cookie {
    name: "session",
    lifetime: None,
};

/// Time after which a session ends in any case.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_hours(12);
const IDLE_TIMEOUT: Duration = Duration::from_mins(30);

/// Age at which activity replaces the cookie.
const RENEWAL_INTERVAL: Duration = Duration::from_mins(1);

/// Tolerated difference between the clocks of gateways, as for signatures.
const CLOCK_GRACE: Duration = Duration::from_mins(15);

/// Maximum length of the sealed claims. Browsers drop cookies of more than 4,096 bytes.
const SEALED_LEN_MAX: usize = 4_000;

/// Access key of a session, without its secret.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SessionKey {
    pub(crate) id: String,
    /// Session token of temporary credentials.
    pub(crate) token: Option<String>,
    pub(crate) end_ms: Option<u64>,
}

impl SessionKey {
    pub(crate) fn permanent(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            token: None,
            end_ms: None,
        }
    }

    /// Returns the holder of the key; `None` if the key is not valid now. Fails for a well-known key in a public browser.
    pub(crate) async fn signer(&self, context: &Context) -> Result<Option<Arc<Signer>>, PageError> {
        let gateway = &context.services().gateway;
        let signer = in_time(gateway.signer(&self.id, self.token.as_deref())).await?;
        if let Some(signer) = &signer
            && !in_time(gateway.accepts_key_from(&context.browser, signer)).await?
        {
            return Err(PageError::denied().with_message(cairn_gateway::WELL_KNOWN_KEY_IS_REFUSED));
        }
        Ok(signer)
    }
}

/// Content of the cookie.
#[derive(Clone, Serialize, Deserialize)]
struct Claims {
    id: String,
    key: SessionKey,
    /// Ends the session when the key gets another secret or holder.
    proof: String,
    started_ms: u64,
    renewed_ms: u64,
}

impl Claims {
    fn is_current(&self, now: Timestamp) -> bool {
        let end_ms =
            (self.started_ms + millis(SESSION_TIMEOUT)).min(self.renewed_ms + millis(IDLE_TIMEOUT));
        (self.renewed_ms.saturating_sub(millis(CLOCK_GRACE))..end_ms).contains(&now.as_millis())
    }

    fn seal(&self, context: &Context) -> String {
        let json = serde_json::to_vec(self).expect("the claims have no maps");
        context.state().sealer.seal(&purpose(context), json)
    }

    fn open(context: &Context) -> Option<Self> {
        let json = context
            .state()
            .sealer
            .open(&purpose(context), COOKIE.get(context)?)?;
        serde_json::from_slice(&json).ok()
    }
}

/// Verified session of one request.
pub(crate) struct Session {
    pub(crate) signer: Arc<Signer>,
    pub(crate) csrf: String,
    claims: Claims,
    /// `false` if the latest sign-outs were unavailable. A renewed cookie could then outlive its revocation.
    is_renewable: bool,
}

impl Session {
    /// Starts a session for a person who has proved to hold `key`.
    pub(crate) fn start(context: &Context, key: SessionKey, signer: Arc<Signer>) -> Self {
        let id = random_token();
        let now_ms = context.now().as_millis();
        let claims = Claims {
            proof: proof(&id, &signer),
            id,
            key,
            started_ms: now_ms,
            renewed_ms: now_ms,
        };
        Self::new(claims, signer)
    }

    /// Gives the browser its first cookie.
    pub(crate) fn store(
        &self,
        context: &Context,
        response: &mut Response,
    ) -> Result<(), PageError> {
        let sealed = self.claims.seal(context);
        if sealed.len() > SEALED_LEN_MAX {
            return Err(PageError::invalid(text::sign_in::too_large()));
        }
        COOKIE.set(context, response, &sealed);
        Ok(())
    }

    /// Ends the session on all gateways. After an error, it has certainly ended only on this one.
    pub(crate) async fn end(&self, context: &Context) -> Result<(), PageError> {
        context
            .state()
            .sign_outs
            .add(self.revocation(context.now()))
            .await
    }

    pub(crate) const fn key(&self) -> &SessionKey {
        &self.claims.key
    }

    pub(crate) fn person_name(&self) -> &str {
        let identity = &self.signer.credential.identity;
        match (identity.session(), identity.subject()) {
            (Some(session), _) => &session.name,
            (None, Subject::User(_)) => &identity.subject_arn().name,
            _ if identity.display_name.is_empty() => identity.id.as_str(),
            _ => &identity.display_name,
        }
    }

    fn new(claims: Claims, signer: Arc<Signer>) -> Self {
        Self {
            signer,
            csrf: hex::encode(mac(&claims.id, "csrf")),
            claims,
            is_renewable: true,
        }
    }

    /// Returns the revocation of a sign-out at the time `now`.
    fn revocation(&self, now: Timestamp) -> Revocation {
        let identity = &self.signer.credential.identity;
        let account = if identity.is_root {
            ""
        } else {
            identity.account().as_str()
        };
        let person = self
            .signer
            .federation()
            .map_or(identity.arn(), |origin| &origin.subject);
        let expires = now.plus_millis(millis(IDLE_TIMEOUT + 2 * CLOCK_GRACE));
        Revocation::new(
            [account, person, &self.claims.id],
            self.claims.started_ms,
            expires,
        )
    }
}

/// Verifies the session of a request. The error has the status 401 if there is none.
pub(crate) async fn resume(context: &Context) -> Result<Session, PageError> {
    let claims = Claims::open(context).filter(|claims| claims.is_current(context.now()));
    let claims = claims.ok_or_else(PageError::signed_out)?;
    let is_same = |signer: &Arc<Signer>| {
        proof(&claims.id, signer)
            .as_bytes()
            .ct_eq(claims.proof.as_bytes())
            .into()
    };
    let signer = claims.key.signer(context).await?.filter(is_same);
    let mut session = Session::new(claims, signer.ok_or_else(PageError::signed_out)?);
    let sign_outs = &context.state().sign_outs;
    // Operators need their pages most while the metadata is unavailable. Changes wait for the latest sign-outs.
    if session.signer.credential.identity.is_root
        && (!context.is_post() || context.route() == "sign-out")
    {
        session.is_renewable = sign_outs.try_refresh().await;
    } else {
        sign_outs.refresh().await?;
    }
    if sign_outs.covers(&session.revocation(context.now())) {
        return Err(PageError::signed_out());
    }
    Ok(session)
}

/// Restarts the idle time. Leaves that to the next request after a redirect, which may have replaced or removed
/// the cookie.
pub(crate) fn renew(context: &Context, response: &mut Response) {
    let renewed_ms = context.now().as_millis();
    if let Some(Session {
        claims,
        is_renewable: true,
        ..
    }) = &context.session
        && renewed_ms >= claims.renewed_ms + millis(RENEWAL_INTERVAL)
        && !context.is_refresh()
        && !response.status().is_redirection()
    {
        let claims = Claims {
            renewed_ms,
            ..claims.clone()
        };
        COOKIE.set(context, response, &claims.seal(context));
    }
}

fn purpose(context: &Context) -> String {
    format!("session {}", context.state().config.cluster_id)
}

fn proof(id: &str, signer: &Signer) -> String {
    let holder = signer.user_id().unwrap_or_default();
    hex::encode(mac(
        signer.credential.secret.expose(),
        format!("console session {id} {holder}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_ends_after_30_idle_minutes_and_after_12_hours() {
        let cases = [
            (0, 29, true),
            (0, 30, false),
            (20, 49, true),
            (715, 719, true),
            (715, 720, false),
            (20, 6, true),
            (20, 4, false),
        ];
        for (renewed_minute, minute, is_current) in cases {
            let claims = Claims {
                id: String::new(),
                key: SessionKey::permanent("key"),
                proof: String::new(),
                started_ms: 0,
                renewed_ms: renewed_minute * 60_000,
            };
            assert_eq!(
                claims.is_current(Timestamp::from_millis(minute * 60_000)),
                is_current,
                "{minute}"
            );
        }
    }
}
