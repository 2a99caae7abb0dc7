//! Paths of the services that the Debian package, `cairn setup` and `cairn-cluster` install.

/// Settings of the single server.
pub const CONFIG_FILE: &str = "/etc/cairn/cairn.toml";

/// Root keys of the single server.
pub const KEYS_FILE: &str = "/etc/cairn/root-keys.env";

/// Further variables of the single server.
pub const VARIABLES_FILE: &str = "/etc/cairn/server.env";

/// State directory of the single server, which also has its master key.
pub const STATE_DIRECTORY: &str = "/var/lib/cairn-state";

/// Directory with the settings of the roles, as `ROLE.toml`, on a machine of a cluster.
pub const CLUSTER_DIRECTORY: &str = "/etc/cairn/cluster";

/// Root keys on a machine of a cluster.
pub const CLUSTER_KEYS_FILE: &str = "/etc/cairn/cluster/root-keys.env";
