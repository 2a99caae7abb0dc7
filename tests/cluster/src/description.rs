//! `cluster.json`: processes, endpoints and credentials of a local cluster.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection;
use cairn_dev_tests::metrics::Scrape;
use cairn_dev_tests::sign::Signer;
use serde::Deserialize;

const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Contents of `cluster.json`.
#[derive(Clone, Debug, Deserialize)]
pub struct Description {
    /// S3 endpoints, one `http://` URL for each gateway.
    pub endpoints: Vec<String>,
    /// Region that requests are signed for.
    pub region: String,
    /// Access key of the root user.
    pub access_key: String,
    /// Secret key of the root user.
    pub secret_key: String,
    /// Whether the roles use TLS between each other.
    #[serde(default, rename = "tls")]
    pub has_tls: bool,
    /// All processes, including stopped ones.
    pub processes: Vec<Process>,
}

/// Process of a cluster.
#[derive(Clone, Debug, Deserialize)]
pub struct Process {
    /// Process name, such as `meta-2`.
    pub name: String,
    /// Gateway, metadata node or storage node.
    pub role: Role,
    /// Process id; `None` if the process does not run.
    pub pid: Option<u32>,
    /// Listen address: S3 for a gateway, gRPC for the others.
    pub address: SocketAddr,
    /// Listen address of health checks and metrics.
    pub admin: SocketAddr,
    /// Data directories.
    pub data: Vec<PathBuf>,
    /// Path of the configuration file.
    pub config: PathBuf,
}

/// Role of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// S3 gateway.
    Gateway,
    /// Metadata node.
    Meta,
    /// Storage node.
    Storage,
}

/// Failure to read `cluster.json`.
#[derive(Debug, thiserror::Error)]
pub enum DescriptionError {
    /// The file cannot be read.
    #[error("read {}: {source}", path.display())]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// I/O error.
        source: io::Error,
    },
    /// The file does not have the expected format.
    #[error("parse {}: {source}", path.display())]
    Parse {
        /// Path of the file.
        path: PathBuf,
        /// Syntax or type error.
        source: serde_json::Error,
    },
}

impl Description {
    /// Reads a `cluster.json`.
    ///
    /// # Errors
    /// If the file is missing or has another format.
    pub fn read(path: &Path) -> Result<Self, DescriptionError> {
        let text = fs::read(path).map_err(|source| DescriptionError::Read {
            path: path.to_owned(),
            source,
        })?;
        serde_json::from_slice(&text).map_err(|source| DescriptionError::Parse {
            path: path.to_owned(),
            source,
        })
    }

    /// Returns the processes of a role, in the order of their numbers.
    pub fn of_role(&self, role: Role) -> impl Iterator<Item = &Process> {
        self.processes
            .iter()
            .filter(move |process| process.role == role)
    }

    /// Returns the names of all processes of a role.
    pub fn names(&self, role: Role) -> Vec<String> {
        self.of_role(role)
            .map(|process| process.name.clone())
            .collect()
    }

    /// Returns the process with this name.
    ///
    /// # Panics
    /// If no process has this name.
    pub fn process(&self, name: &str) -> &Process {
        self.processes
            .iter()
            .find(|process| process.name == name)
            .unwrap_or_else(|| panic!("no process has the name {name:?}"))
    }

    /// Creates a signer with the credentials of the root user.
    pub fn signer(&self) -> Signer {
        Signer {
            access_key: self.access_key.clone(),
            secret_key: self.secret_key.clone(),
            region: self.region.clone(),
        }
    }

    /// Creates a client for each gateway.
    pub fn clients(&self) -> Vec<S3Client> {
        self.of_role(Role::Gateway)
            .map(|gateway| self.client(gateway))
            .collect()
    }

    /// Creates one client that uses all gateways in turn.
    ///
    /// # Panics
    /// If there is no gateway.
    pub fn spread_client(&self) -> S3Client {
        let gateways = self.of_role(Role::Gateway);
        let hosts = gateways.map(|gateway| gateway.address.to_string());
        S3Client::with_hosts(hosts.collect(), self.signer())
    }

    /// Creates a client for one gateway.
    pub fn client(&self, gateway: &Process) -> S3Client {
        S3Client::new(gateway.address.to_string(), self.signer())
    }
}

impl Process {
    /// Fetches the current metrics; `None` if the process does not return them, for example because it has
    /// exited.
    pub fn scrape(&self) -> Option<Scrape> {
        let response = connection::fetch(self.admin, "/metrics", ADMIN_TIMEOUT).ok()?;
        (response.status == 200).then(|| Scrape::parse(&response.text()))
    }

    /// Returns status and text of a health check such as `/-/writable`; `None` if there is no response.
    pub fn health(&self, page: &str) -> Option<(u16, String)> {
        let response = connection::fetch(self.admin, page, ADMIN_TIMEOUT).ok()?;
        Some((response.status, response.text()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_contains_running_and_stopped_processes() {
        let text = r#"{"endpoints": ["http://127.0.0.1:1"], "region": "r", "access_key": "a", "secret_key": "s", "more": 1,
            "processes": [
              {"name": "meta-1", "role": "meta", "pid": 7, "address": "127.0.0.1:2", "admin": "127.0.0.1:3", "data": ["/d"],
               "config": "/c"},
              {"name": "gateway-1", "role": "gateway", "pid": null, "address": "127.0.0.1:1", "admin": "127.0.0.1:4", "data": [],
               "config": "/g"}]}"#;
        let described: Description = serde_json::from_str(text).unwrap();
        assert_eq!(described.names(Role::Meta), ["meta-1"]);
        assert_eq!(described.process("meta-1").pid, Some(7));
        assert_eq!(described.process("gateway-1").pid, None);
        assert_eq!(described.clients()[0].host(), "127.0.0.1:1");
        assert_eq!(described.names(Role::Storage), Vec::<String>::new());
    }
}
