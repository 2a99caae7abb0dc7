//! Sealing of the endpoints of topics.

use cairn_keys::KeyError;
use cairn_runtime::Secret;

use super::IdentityService;
use crate::{IdentityError, PushEndpoint};

impl IdentityService {
    /// Seals a URL, of which only `server` stays readable.
    ///
    /// # Errors
    /// `Key` or `Metadata`.
    pub async fn seal_endpoint(
        &self,
        server: String,
        url: &str,
    ) -> Result<PushEndpoint, IdentityError> {
        let key = self.cluster_keys().identity_key().await?;
        let sealed = key.seal(url.as_bytes(), &associated(&server));
        Ok(PushEndpoint { server, sealed })
    }

    /// Returns the URL of an endpoint.
    ///
    /// # Errors
    /// `Key` or `Metadata`.
    pub async fn open_endpoint(
        &self,
        endpoint: &PushEndpoint,
    ) -> Result<Secret<String>, IdentityError> {
        let keys = self.cluster_keys();
        let associated = associated(&endpoint.server);
        let plain = keys
            .open_identity_secret(&endpoint.sealed, &associated)
            .await?;
        let url = str::from_utf8(plain.expose()).map_err(|_| KeyError::Damaged)?;
        Ok(Secret::new(url.to_owned()))
    }
}

fn associated(server: &str) -> Vec<u8> {
    format!("push endpoint at {server}").into_bytes()
}
