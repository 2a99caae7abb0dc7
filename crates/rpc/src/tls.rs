//! Mutual TLS between the processes of a cluster.
//!
//! A certificate names its [`Holder`]: cluster, role and node. Host names and addresses are not checked, so
//! nodes can move. Both sides check again for every call what they have checked in the handshake, because
//! connections outlive certificates:
//!
//! - The dialing side sends new calls over a new connection once the old one is outdated (see
//!   `ServerSession`).
//! - The serving side refuses calls of a client that it would no longer accept (see `ClientSession`).
//!
//! Neither side closes a connection, so calls in flight always finish.

mod console;
mod credentials;
mod handshake;
mod holder;
mod records;
mod session;
mod stream;
mod verifier;

use std::collections::HashMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use cairn_types::id::NodeId;

use crate::identity::Role;
pub use console::ConsoleTrust;
pub use credentials::{AUTHORITY_NAME, Credentials, CredentialsError, Validity};
pub(crate) use handshake::HandshakeError;
pub use holder::{Holder, HolderError};
pub(crate) use session::{ClientSession, ExpectedServer, ServerSession};
pub(crate) use stream::TlsStream;

/// TLS state of a process: its current credentials, and the names of the nodes of its cluster. Clones share
/// the state.
#[derive(Clone)]
pub struct Tls {
    credentials: Arc<ArcSwap<Credentials>>,
    names: Arc<ArcSwap<HashMap<NodeId, NodeName>>>,
}

/// Role and name under which a node is known in its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeName {
    /// Role of the node.
    pub role: Role,
    /// The node's `node.name`.
    pub name: String,
}

impl Tls {
    /// Creates the state with its first credentials.
    pub fn new(credentials: Credentials) -> Self {
        Self {
            credentials: Arc::new(ArcSwap::from_pointee(credentials)),
            names: Arc::default(),
        }
    }

    /// Returns the current credentials.
    pub fn credentials(&self) -> Arc<Credentials> {
        self.credentials.load_full()
    }

    /// Replaces the credentials. They apply to all calls that start from now on.
    pub fn replace(&self, credentials: Credentials) {
        self.credentials.store(Arc::new(credentials));
    }

    /// Records the names of nodes. From now on, only a certificate that covers a node's name may call or
    /// respond as that node.
    pub(crate) fn learn_names(&self, nodes: &[(NodeId, NodeName)]) {
        self.names.rcu(|known| {
            let mut names = HashMap::clone(known);
            names.extend(nodes.iter().cloned());
            names
        });
    }

    fn is_current(&self, credentials: &Arc<Credentials>) -> bool {
        Arc::ptr_eq(&self.credentials.load(), credentials)
    }

    /// Checks that a certificate may stand for `node`, if the name of that node is known.
    fn check_node(&self, holder: &Holder, node: NodeId) -> Result<(), String> {
        match self.names.load().get(&node) {
            Some(NodeName { role, name }) if !holder.covers(*role, name) => Err(format!(
                "node {node} is known as {} node {name}, but the certificate is for {holder}",
                role.name()
            )),
            _ => Ok(()),
        }
    }
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}
