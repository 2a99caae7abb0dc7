//! The root user, and the check of its signatures.

use std::cell::Cell;
use std::sync::Arc;

use cairn_admin::{Authenticate, storage_keys};
use cairn_admin_api::ErrorCode;
use cairn_admin_api::bodies::ErrorResponse;
use cairn_config::RootCredentials;
use cairn_gateway::{WELL_KNOWN_KEY_IS_REFUSED, is_from_private_client};
use cairn_identity::IdentityService;
use cairn_policy::{Credential, SecretKey};
use cairn_runtime::SharedClock;
use cairn_s3::auth::{Authenticator, Caller};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::query::Query;

/// Finds a configured root key. No stored key and no session counts, whatever their policies.
pub(crate) fn root_credential(
    identities: &IdentityService,
    access_key: &str,
) -> Option<Credential> {
    let config = identities.config();
    if access_key == config.root_key {
        return Some(config.root.clone());
    }
    let (_, secret) = config
        .further_root_keys
        .iter()
        .find(|(key, _)| key == access_key)?;
    // As in S3 requests, an additional root key stops working when a stored user has the same key.
    let is_free = identities.last_known().key(access_key).is_none();
    is_free.then(|| Credential {
        secret: secret.clone(),
        identity: Arc::clone(&config.root.identity),
    })
}

/// Creates the check that an admin request is signed with a key that `root_credential` finds. A well-known key
/// works only for a private client.
pub fn root_check(
    region: &str,
    clock: SharedClock,
    root_credential: impl Fn(&str) -> Option<Credential> + Send + Sync + 'static,
) -> Authenticate {
    let authenticator =
        Authenticator::new(region.to_owned(), true).of_service(cairn_admin_api::peer::SERVICE);
    Arc::new(move |parts| {
        let query = Query::parse(parts.uri.query()).map_err(|error| denial(&error))?;
        let is_well_known = Cell::new(false);
        let verified = authenticator.verify(parts, &query, clock.now(), |key: &str| {
            let credential = root_credential(key)?;
            is_well_known.set(is_guessable(key, credential.secret.expose()));
            Some(credential)
        });
        // Presigned URLs are refused: a leaked URL must not grant admin access.
        match verified.map_err(|error| denial(&error))?.caller() {
            _ if is_well_known.get() && !is_from_private_client(parts) => Err(ErrorResponse::new(
                ErrorCode::AccessDenied,
                WELL_KNOWN_KEY_IS_REFUSED,
            )),
            Caller::Signed(_, identity) if identity.is_root => Ok(()),
            Caller::Signed(..) | Caller::Presigned(..) | Caller::Anonymous => {
                let reason = "AccessDenied: sign with the root key, in the Authorization header";
                Err(ErrorResponse::new(ErrorCode::AccessDenied, reason))
            }
        }
    })
}

/// Whether a pair is well known, or the storage keys of such a pair.
fn is_guessable(access_key: &str, secret_key: &str) -> bool {
    if access_key == storage_keys::ACCESS_KEY {
        return RootCredentials::well_known_keys()
            .any(|root| storage_keys::secret_key(root) == secret_key);
    }
    RootCredentials::is_well_known_pair(access_key, secret_key)
}

/// Returns the admin API's error for a request whose signature has not been accepted.
fn denial(error: &S3Error) -> ErrorResponse {
    let code = match error.code() {
        Code::InvalidAccessKeyId | Code::SignatureDoesNotMatch => ErrorCode::WrongKey,
        _ => ErrorCode::AccessDenied,
    };
    ErrorResponse::new(code, error.to_string())
}

/// Returns an access key together with its secret key, in the form that verifies signatures.
pub fn key_pair(credentials: &RootCredentials) -> (String, SecretKey) {
    let secret_key = SecretKey::new(credentials.secret_key.expose());
    (credentials.access_key.clone(), secret_key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_keys_are_as_guessable_as_their_root_keys() {
        for (root, expected) in [("minioadmin", true), ("a-long-secret", false)] {
            assert_eq!(is_guessable(root, root), expected);
            let derived = storage_keys::secret_key(root);
            assert_eq!(is_guessable(storage_keys::ACCESS_KEY, &derived), expected);
        }
    }
}
