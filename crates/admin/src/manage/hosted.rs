//! Requests to the services that run beside the root group's leader: the backup, the alerts and the settings.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::BackupCall;
use cairn_cluster_client::meta::HostedKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::ClusterManager;

/// Time for which a call waits for its reply. It is below the timeouts of the admin API's clients.
const CALL_TIMEOUT: Duration = Duration::from_secs(40);

impl ClusterManager {
    /// Sends a request to the backup of everything, which serves it at most once.
    ///
    /// # Errors
    /// `Incomplete` if the reply is lost, `Unavailable` during an election, or the error of the request itself.
    pub(crate) async fn call_backup<T: DeserializeOwned>(
        &self,
        call: &BackupCall,
    ) -> Result<T, ChangeError> {
        self.call_hosted(HostedKind::FullBackup, call).await
    }

    /// Sends a request to a service, which serves it at most once. The request travels as JSON, and so does its
    /// `Result<T, ChangeError>`.
    ///
    /// # Errors
    /// `Incomplete` if the reply is lost, `Unavailable` during an election, or the error of the request itself.
    pub(crate) async fn call_hosted<T: DeserializeOwned>(
        &self,
        kind: HostedKind,
        call: &(impl Serialize + Sync),
    ) -> Result<T, ChangeError> {
        let request = serde_json::to_vec(call).map_err(ChangeError::refused)?;
        let calling = self.meta.call_hosted(kind, request.into(), CALL_TIMEOUT);
        let reply = calling.await?;
        serde_json::from_slice(&reply).unwrap_or_else(|error| {
            let reason = format!("the reply of the leader of group 0 is malformed: {error}");
            Err(ChangeError::Incomplete(reason))
        })
    }
}
