//! Name in a certificate: `cairn://CLUSTER/ROLE/NODE`.

use cairn_types::cluster::is_node_name;
use tonic::Status;
use x509_parser::extensions::GeneralName;

use crate::identity::Role;
use crate::status::refused;

const SCHEME: &str = "cairn://";

/// Process or processes that a certificate is for. Displayed as the URI in the certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    cluster: String,
    role: Role,
    /// Name of one node, or a prefix of names followed by `*`.
    node: String,
}

/// Reason why a certificate or a text names no valid holder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HolderError {
    /// The certificate has no such name, or several.
    #[error(
        "the certificate must have exactly one URI subject alternative name cairn://CLUSTER/ROLE/NODE"
    )]
    Missing,
    /// The URI has other parts or another role.
    #[error("{0:?} must be cairn://CLUSTER/ROLE/NODE, with the role meta, storage or gateway")]
    Form(String),
    /// The name of the cluster is invalid.
    #[error("the name of a cluster must be 1 to 63 characters of a-z, 0-9, - and ., not {0:?}")]
    Cluster(String),
    /// The name of the node is invalid.
    #[error(
        "the name of a node must be 1 to 63 characters of a-z, 0-9, - and ., or a prefix followed by *, not {0:?}"
    )]
    Node(String),
}

impl Holder {
    /// Creates a holder. `node` is the name of a node, or a prefix of names followed by `*`.
    ///
    /// # Errors
    /// When a name is invalid.
    pub fn new(cluster: &str, role: Role, node: &str) -> Result<Self, HolderError> {
        Self::check_cluster(cluster)?;
        if node != "*" && !is_node_name(node.strip_suffix('*').unwrap_or(node)) {
            return Err(HolderError::Node(node.to_owned()));
        }
        Ok(Self {
            cluster: cluster.to_owned(),
            role,
            node: node.to_owned(),
        })
    }

    /// Checks the name of a cluster, which follows the same rule as that of a node.
    ///
    /// # Errors
    /// When the name is invalid.
    pub fn check_cluster(name: &str) -> Result<(), HolderError> {
        if is_node_name(name) {
            Ok(())
        } else {
            Err(HolderError::Cluster(name.to_owned()))
        }
    }

    /// Reads the holder from a certificate in DER, without verifying the certificate.
    pub(super) fn of_certificate(der: &[u8]) -> Result<Self, HolderError> {
        let (_, certificate) =
            x509_parser::parse_x509_certificate(der).map_err(|_| HolderError::Missing)?;
        let extension = certificate.subject_alternative_name().ok().flatten();
        let names = extension
            .iter()
            .flat_map(|names| &names.value.general_names);
        let mut uris = names.filter_map(|name| match name {
            GeneralName::URI(uri) if uri.starts_with(SCHEME) => Some(*uri),
            _ => None,
        });
        match (uris.next(), uris.next()) {
            (Some(uri), None) => Self::parse(uri),
            _ => Err(HolderError::Missing),
        }
    }

    fn parse(uri: &str) -> Result<Self, HolderError> {
        let invalid = || HolderError::Form(uri.to_owned());
        let path = uri.strip_prefix(SCHEME).ok_or_else(invalid)?;
        let (cluster, rest) = path.split_once('/').ok_or_else(invalid)?;
        let (role, node) = rest.split_once('/').ok_or_else(invalid)?;
        Self::new(cluster, Role::parse(role).ok_or_else(invalid)?, node)
    }

    /// Returns the name of the cluster.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Returns the role.
    pub const fn role(&self) -> Role {
        self.role
    }

    /// Whether the process with this role and name may use the certificate.
    pub fn covers(&self, role: Role, name: &str) -> bool {
        self.role == role
            && match self.node.strip_suffix('*') {
                Some(prefix) => name.starts_with(prefix),
                None => name == self.node,
            }
    }

    /// Checks that a caller with this certificate may act as the process with this role and name.
    ///
    /// # Errors
    /// `PERMISSION_DENIED`, with the outcome `Refused`.
    pub fn require(&self, role: Role, name: &str) -> Result<(), Status> {
        if self.covers(role, name) {
            return Ok(());
        }
        Err(self.deny(&format!("act as {} node {name}", role.name())))
    }

    /// Creates the error for a call that this certificate does not permit. `action` follows "may not".
    pub fn deny(&self, action: &str) -> Status {
        let reason = format!("the certificate for {self} may not {action}");
        refused(Status::permission_denied(reason))
    }
}

impl std::fmt::Display for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            cluster,
            role,
            node,
        } = self;
        write!(f, "{SCHEME}{cluster}/{}/{node}", role.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_covers_its_name_or_its_prefix_in_its_role() {
        for (uri, name, is_covered) in [
            ("cairn://c/meta/meta-1", "meta-1", true),
            ("cairn://c/meta/meta-1", "meta-10", false),
            ("cairn://c/meta/meta-*", "meta-10", true),
            ("cairn://c/meta/meta-*", "meta", false),
            ("cairn://c/meta/*", "any", true),
            ("cairn://c/storage/*", "any", false),
        ] {
            let holder = Holder::parse(uri).unwrap();
            assert_eq!(holder.covers(Role::Meta, name), is_covered, "{uri} {name}");
            assert_eq!(holder.to_string(), uri);
        }
    }

    #[test]
    fn malformed_names_are_refused() {
        for uri in [
            "cairn://c/meta",
            "cairn://c/meta/",
            "cairn:///meta/a",
            "cairn://*/meta/a",
            "cairn://c/admin/a",
            "cairn://c/meta/a/b",
            "cairn://c/meta/*a",
            "cairn://c/meta/a**",
            "cairn://c/meta/A",
        ] {
            assert!(Holder::parse(uri).is_err(), "{uri}");
        }
    }
}
