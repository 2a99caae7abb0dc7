//! Ways to run a store, each with the places of its keys.

pub(super) mod cluster_directory;
pub(super) mod kubernetes;
pub(super) mod one_server;

use std::rc::Rc;

use anyhow::Result;
use cairn_admin::keys::secrets::SecretGroup;
use cairn_admin_api::status::ClusterStatus;
use cairn_rpc::identity::Role;

use super::folders::{Folder, StoredFile};
use super::root_keys::RootPair;
use super::waiting::Waiter;

/// Store with the files of its keys. All methods block, and fail with advice if the site has no such files.
pub(super) trait Site {
    /// Returns the present status.
    fn status(&self) -> Result<ClusterStatus>;

    /// Returns the result of `cairn admin key secrets`.
    fn secrets(&self) -> Result<Vec<SecretGroup>>;

    /// Returns the files of the master key.
    fn master_key_files(&self) -> Result<MasterKeyFiles>;

    /// Returns the CA, and the processes that get certificates from it.
    fn certification(&self) -> Result<Certification>;

    /// Returns the file with the secret key of the root user, from which new processes get it.
    fn root_keys_file(&self) -> Result<StoredFile>;

    /// Stores the pair in that file and all others, and restarts the processes that lack it.
    fn install_root_keys(&self, pair: &RootPair, waiter: &Waiter) -> Result<()>;
}

/// Files from which the processes read the master keys, also those that are down.
pub(super) struct MasterKeyFiles {
    /// File of which the operator keeps a copy. The other files of a rotation are beside it.
    pub(super) main: StoredFile,
    pub(super) copies: Vec<StoredFile>,
}

/// CA of a cluster, with the recipients of its certificates.
pub(super) struct Certification {
    /// Place of `ca.crt` and `ca.key`.
    pub(super) authority: Rc<dyn Folder>,
    /// Lifetime of the certificates.
    pub(super) days: u64,
    pub(super) recipients: Vec<Recipient>,
}

/// Process with a certificate, or processes that share one.
pub(super) struct Recipient {
    pub(super) role: Role,
    /// Name in the certificate, which may end in `*`.
    pub(super) node: String,
    /// Place of `ca.crt`, of the certificate and of its key.
    pub(super) folder: Rc<dyn Folder>,
    /// Name of those two files, without `.crt` and `.key`.
    pub(super) stem: String,
}

/// Describes a rotation that has not restarted a machine or a pod, as when the cluster cannot spare it.
fn stopped_at(name: &str) -> String {
    format!(
        "the rotation has stopped at {name}; to resume, remove the cause, and repeat the command"
    )
}
