//! Paths of the services that the Debian package, `cairn setup` and `cairn-cluster` install.

/// Settings of the single server.
pub const CONFIG_FILE: &str = "/etc/cairn/cairn.toml";

/// Root keys of the single server.
pub const KEYS_FILE: &str = "/etc/cairn/root-keys.env";

/// Directory with the settings of the roles, as `ROLE.toml`, on a machine of a cluster.
pub const CLUSTER_DIRECTORY: &str = "/etc/cairn/cluster";

/// Root keys on a machine of a cluster.
pub const CLUSTER_KEYS_FILE: &str = "/etc/cairn/cluster/root-keys.env";
