//! Sections for the processes of a cluster, and the checks of their settings.

use std::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::num::NonZeroU16;
use std::path::PathBuf;

use cairn_types::cluster::{Profile, is_node_name};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;

use crate::declaration::section;
use crate::{Config, ConfigError, Period};

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
    #[serde(deny_unknown_fields, default)]
    pub struct NodeSection {
        /// Name of this process: 1 to 63 characters of a-z, 0-9, `-` and `.`, unique among the processes of its
        /// role.
        #[setting(Node, Public)]
        pub name: String,
        /// Address on which this process listens for other roles, as `host:port`. Not used by `cairn gateway`.
        #[setting(Node, Public)]
        pub address: String,
        /// Address at which other roles reach this process, if it differs from `node.address`.
        #[setting(Node, Public)]
        pub(crate) advertise: String,
        /// Failure zone of this node, such as a room or a rack. The shards of an object are spread over zones.
        #[setting(Node, Public)]
        pub zone: String,
        /// Name of the machine, if several nodes share one. The shards of an object are spread over machines.
        #[setting(Node, Public)]
        pub host: String,
        /// Number of threads that serve requests, at most 1,024. 0 means one per CPU. Fewer threads are more
        /// efficient if many processes share a machine.
        #[setting(Node, Public)]
        pub(crate) worker_threads: u16,
        /// Directory in which a gateway remembers the metadata nodes. Default: the variable `STATE_DIRECTORY`, which
        /// systemd sets.
        #[setting(Node, Public)]
        state_directory: PathBuf,
    }
}

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct ClusterSection {
        /// The cluster's initial metadata nodes, each as `name=host:port`. They create the cluster, and other
        /// processes find the cluster through them.
        #[setting(Node, Public)]
        pub members: Vec<String>,
        /// File with the master key, which must be the same for all processes: 64 hexadecimal digits, or 32 bytes
        /// in base64. Alternative: environment variable `CAIRN_MASTER_KEY`.
        #[setting(Node, SecretFile)]
        pub master_key_file: PathBuf,
        /// Whether the process may start even if its master key decrypts none of the stored secrets.
        #[setting(Node, Public)]
        pub replace_lost_master_key: bool,
        /// Provisioning file that gateways apply after their start, and whenever its content changes.
        #[setting(Node, Public)]
        pub provision_file: PathBuf,
        /// Time after its last part at which an unfinished multipart upload is aborted; 0 means never. The default
        /// applies only to stores that were created with it, and never had a longer time.
        #[setting(Node, Public)]
        pub abort_uploads_after: Period,
        /// Time for which a disk or storage node may be away before other disks take its place. The default outlasts
        /// the reboot of a server, and adds little to a rebuild of hours.
        #[setting(Node, Public)]
        pub away_grace: Period,
    }
}

impl Default for ClusterSection {
    fn default() -> Self {
        Self {
            members: Vec::new(),
            master_key_file: PathBuf::new(),
            replace_lost_master_key: false,
            provision_file: PathBuf::new(),
            abort_uploads_after: Period::from_secs(7 * 86_400),
            away_grace: Period::from_secs(1200),
        }
    }
}

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct PoolSection {
        /// Erasure profile such as `4+2` (data+parity). Empty selects a profile by the storage nodes and their
        /// disks. A changed profile applies to new objects only.
        #[setting(Node, Public)]
        pub profile: String,
        /// Length of a cell for new objects: a multiple of 64, from 64 to 1,048,576. Small cells are slow, and
        /// meant for tests.
        #[setting(Node, Public)]
        pub cell_len_bytes: u32,
    }
}

impl Default for PoolSection {
    fn default() -> Self {
        Self {
            profile: String::new(),
            cell_len_bytes: cairn_erasure::geometry::DEFAULT_CELL_LEN,
        }
    }
}

section! {
    /// Settings that matter only until a new cluster accepts its first write.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
    #[serde(deny_unknown_fields, default)]
    pub struct BootstrapSection {
        /// Number of storage nodes with disks of the default class for which a new cluster waits before it creates its
        /// first pool.
        #[setting(Node, Public)]
        pub storage_nodes: u16,
    }
}

/// Entry of `cluster.members`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Name of the node.
    pub name: String,
    /// Address as `host:port`.
    pub address: String,
}

impl Member {
    /// Reads `name=host:port`.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, address) = text.split_once('=')?;
        let name = name.trim();
        let address = address.trim();
        (is_node_name(name) && is_address(address)).then(|| Self {
            name: name.to_owned(),
            address: address.to_owned(),
        })
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}

impl NodeSection {
    /// Returns `node.state_directory` or its default; `None` if the process has no such directory.
    #[expect(
        clippy::disallowed_methods,
        reason = "this crate reads the environment"
    )]
    pub fn state_directory(&self) -> Option<PathBuf> {
        if !self.state_directory.as_os_str().is_empty() {
            return Some(self.state_directory.clone());
        }
        let listed = std::env::var_os("STATE_DIRECTORY")?;
        std::env::split_paths(&listed).find(|path| path.is_absolute())
    }

    /// Creates the runtime that serves requests. Blocks while threads start.
    ///
    /// # Errors
    /// When the operating system refuses to start threads.
    pub fn runtime(&self) -> std::io::Result<Runtime> {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        if self.worker_threads > 0 {
            builder.worker_threads(usize::from(self.worker_threads));
        }
        builder.enable_all().build()
    }

    /// Returns the address at which other roles reach this process.
    pub fn advertised(&self) -> String {
        if self.advertise.is_empty() {
            self.address.clone()
        } else {
            self.advertise.clone()
        }
    }
}

impl Config {
    /// Returns the entries of `cluster.members`, in order.
    ///
    /// # Errors
    /// When the list is empty or an entry is invalid.
    pub fn members(&self) -> Result<Vec<Member>, ConfigError> {
        let invalid = |reason: String| ConfigError::value("cluster.members", reason);
        let mut members: Vec<Member> = Vec::new();
        for text in &self.cluster.members {
            let member = Member::parse(text)
                .ok_or_else(|| invalid(format!("has {text:?}, which is not name=host:port")))?;
            let twice =
                |known: &Member| known.name == member.name || known.address == member.address;
            if members.iter().any(twice) {
                return Err(invalid(format!(
                    "has {text:?}, which repeats the name or address of another member"
                )));
            }
            members.push(member);
        }
        if members.is_empty() {
            return Err(invalid(
                "must list the first metadata nodes, each as name=host:port".to_owned(),
            ));
        }
        Ok(members)
    }

    /// Returns the configured erasure profile of the cluster.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn pool_profile(&self) -> Result<Option<Profile>, ConfigError> {
        parse_profile("pool.profile", &self.pool.profile)
    }

    /// Checks the settings that a role requires.
    ///
    /// # Errors
    /// When a setting is missing or invalid.
    pub fn check_role(&self, role: Role) -> Result<(), ConfigError> {
        self.check_membership(role)
            .map_err(|error| self.locate(error))
    }

    /// Checks the name, addresses and directories with which a process takes part in a cluster.
    fn check_membership(&self, role: Role) -> Result<(), ConfigError> {
        let value = |setting, reason: &str| Err(ConfigError::value(setting, reason));
        if !is_node_name(&self.node.name) {
            let reason = format!(
                "must be 1 to 63 characters of a-z, 0-9, - and ., such as meta-1, not {:?}",
                self.node.name
            );
            return value("node.name", &reason);
        }
        self.pool_profile()?;
        let members = self.members()?;
        if role != Role::Gateway {
            for (setting, address) in [
                ("node.address", &self.node.address),
                ("node.advertise", &self.node.advertised()),
            ] {
                check_address(setting, address)?;
                if !self.tls.is_enabled() {
                    check_loopback(setting, address)?;
                }
            }
            check_reachable(&self.node)?;
        }
        match role {
            Role::Meta if self.meta.directory.as_os_str().is_empty() => {
                return value("meta.directory", "must be set to the data directory");
            }
            Role::Storage if self.storage.directories.is_empty() => {
                return value("storage.directories", "must list one directory per disk");
            }
            Role::Storage => drop(self.disk_classes(&self.storage.directories)?),
            Role::Gateway | Role::Meta => {}
        }
        let own = members.iter().find(|member| member.name == self.node.name);
        match own {
            Some(own) if role == Role::Meta && own.address != self.node.advertised() => {
                let reason = format!(
                    "lists {} at {}, but node.address or node.advertise is {}",
                    own.name,
                    own.address,
                    self.node.advertised()
                );
                Err(ConfigError::value("cluster.members", reason))
            }
            _ => Ok(()),
        }
    }
}

/// Parses an erasure profile. Returns `None` for an empty string.
pub(super) fn parse_profile(
    setting: &'static str,
    text: &str,
) -> Result<Option<Profile>, ConfigError> {
    if text.is_empty() {
        return Ok(None);
    }
    let profile = Profile::parse(&text.replace(char::is_whitespace, "")).map_err(|_| {
        let profiles = Profile::ALL.map(|profile| profile.to_string()).join(", ");
        ConfigError::value(setting, format!("must be one of {profiles}, not {text:?}"))
    })?;
    Ok(Some(profile))
}

/// Whether a text is `host:port`. Port 0 is refused, because other processes could not find the selected
/// port.
fn is_address(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<NonZeroU16>().is_ok())
}

fn check_address(setting: &'static str, address: &str) -> Result<(), ConfigError> {
    if is_address(address) {
        return Ok(());
    }
    let reason = format!("must be host:port, not {address:?}");
    Err(ConfigError::value(setting, reason))
}

/// Rejects a node that would register "all interfaces" as its address, which leads other machines to
/// themselves.
fn check_reachable(node: &NodeSection) -> Result<(), ConfigError> {
    let address = node.advertised();
    let parsed = address.parse::<SocketAddr>();
    if parsed.is_ok_and(|parsed| parsed.ip().is_unspecified()) {
        let reason = format!(
            "must be the host:port at which other processes reach this node, not {address}"
        );
        return Err(ConfigError::value("node.advertise", reason));
    }
    Ok(())
}

/// Rejects addresses other than loopback, for connections that are neither encrypted nor authenticated.
fn check_loopback(setting: &'static str, address: &str) -> Result<(), ConfigError> {
    let is_loopback = address
        .to_socket_addrs()
        .is_ok_and(|mut found| found.all(|found| is_loopback(found.ip())));
    if is_loopback {
        return Ok(());
    }
    let reason = format!(
        "must be a loopback address, not {address}, unless connections between roles use TLS: set \
             tls.ca_file, tls.certificate_file and tls.key_file (see `cairn admin ca --help`)"
    );
    Err(ConfigError::value(setting, reason))
}

fn is_loopback(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}

/// Role of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// S3 gateway.
    Gateway,
    /// Metadata node.
    Meta,
    /// Storage node.
    Storage,
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn config(members: &[&str]) -> Config {
        let mut config = Config::default();
        config.node.name = "meta-1".to_owned();
        config.node.address = "127.0.0.1:7001".to_owned();
        config.meta.directory = PathBuf::from("meta");
        config.cluster.members = members.iter().map(|&member| member.to_owned()).collect();
        config
    }

    fn refusal(config: &Config) -> String {
        config.check_role(Role::Meta).unwrap_err().to_string()
    }

    #[test]
    fn members_need_a_name_and_an_address() {
        let members = config(&["meta-1=127.0.0.1:7001", "meta-2=localhost:7002"]);
        members.check_role(Role::Meta).unwrap();
        let names: Vec<String> = members
            .members()
            .unwrap()
            .into_iter()
            .map(|m| m.name)
            .collect();
        assert_eq!(names, ["meta-1", "meta-2"]);
        for wrong in [
            "",
            "meta-1",
            "=127.0.0.1:1",
            "m=127.0.0.1",
            "M=127.0.0.1:1",
            "m=h:70000",
            "m=h:0",
        ] {
            assert!(
                refusal(&config(&[wrong])).contains("not name=host:port"),
                "{wrong}"
            );
        }
        assert!(refusal(&config(&[])).contains("first metadata nodes"));
    }

    #[test]
    fn contradicting_members_are_refused() {
        for twice in [
            ["meta-1=127.0.0.1:7001", "meta-1=127.0.0.1:7002"],
            ["meta-1=127.0.0.1:7001", "meta-2=127.0.0.1:7001"],
        ] {
            assert!(refusal(&config(&twice)).contains("another member"));
        }
        let elsewhere = config(&["meta-1=127.0.0.1:7009"]);
        assert!(refusal(&elsewhere).contains("127.0.0.1:7009"));
    }

    #[test]
    fn port_zero_is_refused() {
        for (address, advertise) in [
            ("127.0.0.1:0", ""),
            ("127.0.0.1:0", "127.0.0.1:7001"),
            ("127.0.0.1:7001", "127.0.0.1:0"),
        ] {
            let mut unknown = config(&["meta-1=127.0.0.1:7001"]);
            unknown.node.address = address.to_owned();
            unknown.node.advertise = advertise.to_owned();
            assert!(refusal(&unknown).contains("127.0.0.1:0"), "{address}");
        }
    }

    #[test]
    fn addresses_beyond_loopback_are_refused() {
        let mut open = config(&["meta-1=0.0.0.0:7001"]);
        open.node.address = "0.0.0.0:7001".to_owned();
        assert!(refusal(&open).contains("loopback"));
    }

    #[test]
    fn node_with_tls_listens_anywhere_but_must_advertise_a_host() {
        let mut open = config(&["meta-1=meta-1.invalid:7001"]);
        open.tls.certificate_file = PathBuf::from("tls.crt");
        open.node.address = "0.0.0.0:7001".to_owned();
        assert!(refusal(&open).contains("node.advertise must be"));
        open.node.advertise = "meta-1.invalid:7001".to_owned();
        open.check_role(Role::Meta).unwrap();
    }
}
