//! Temporary credentials that the admin API issues for its own use.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_identity::{SessionDetails, SessionSource, SessionSubject};
use cairn_s3_client::Keys;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

use super::Users;

impl Users {
    /// Returns temporary credentials of the root user that may do only what `policy` allows, and their end.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn limited_root_keys(
        &self,
        policy: String,
        lifetime: Duration,
    ) -> BoxFuture<'_, Result<(Keys, Timestamp), ChangeError>> {
        Box::pin(async move {
            let service = &self.service;
            let root = service.signer(&service.config().root_key, None).await;
            let root = root.map_err(|error| ChangeError::Unavailable(error.to_string()))?;
            let details = SessionDetails {
                policy: Some(policy),
                ..SessionDetails::default()
            };
            let source = SessionSource::Signer(&root);
            let issuing = service.issue_session(source, SessionSubject::Caller, details, lifetime);
            let session = issuing.await?;
            let token = session.token.expose();
            let keys = Keys::new(session.key.id.as_str(), session.key.secret, Some(token));
            let keys = keys.expect("a generated id and a token in base 64 fit into headers");
            Ok((keys, session.expires))
        })
    }
}
