//! Command line of the load tool.

use std::path::PathBuf;

use clap::{Args as Group, Parser, Subcommand, ValueEnum};

use crate::events::EventsArgs;
use crate::expiry::ExpiryArgs;
use crate::identity::IdentityArgs;
use crate::tenants::TenantsArgs;

/// Load tool for S3 endpoints: open and closed loop, HDR histograms, and the server's own counters.
#[derive(Debug, Parser)]
#[command(name = "cairn-bench", version)]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) target: TargetArgs,
    /// Print the results as JSON instead of a table.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options that select the endpoint.
#[derive(Debug, Clone, Group)]
pub(crate) struct TargetArgs {
    /// Endpoint to test, such as `http://127.0.0.1:9000`; by default a `cairn dev` is started and stopped.
    /// Several endpoints, separated by commas, get the requests in turn.
    #[arg(long, global = true)]
    pub(crate) endpoint: Option<String>,
    /// PEM file with the certificate to trust. The endpoints then start with `https://`.
    #[arg(long, global = true)]
    pub(crate) ca_file: Option<PathBuf>,
    /// `cluster.json` of a cluster. Requests go to its gateways in turn, and the reports add up the counters
    /// of all processes.
    #[arg(long, global = true, conflicts_with = "endpoint")]
    pub(crate) cluster: Option<PathBuf>,
    /// Console of the endpoint, such as 127.0.0.1:9001, to read /metrics before and after each measurement.
    #[arg(long, global = true)]
    pub(crate) console: Option<std::net::SocketAddr>,
    /// Access key [default: `AWS_ACCESS_KEY_ID`].
    #[arg(long, global = true)]
    pub(crate) access_key: Option<String>,
    /// Secret key [default: `AWS_SECRET_ACCESS_KEY`]. Prefer the variable: other users of this machine can
    /// see arguments in the process list.
    #[arg(long, global = true)]
    pub(crate) secret_key: Option<String>,
    /// Region of the signatures.
    #[arg(long, global = true, default_value = "us-east-1")]
    pub(crate) region: String,
    /// Number of data directories of the started server.
    #[arg(long, global = true, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) disks: u16,
    /// Directory in which the server's directories are created and kept. By default, they are created beside
    /// this binary and removed at the end.
    #[arg(long, global = true)]
    pub(crate) data: Option<PathBuf>,
    /// Environment variable of the started server, as NAME=VALUE; repeatable.
    #[arg(long = "env", global = true, value_parser = parse_variable)]
    pub(crate) environment: Vec<(String, String)>,
    /// Way in which the signature covers the body of an upload.
    #[arg(long, global = true, value_enum, default_value_t = Signing::None)]
    pub(crate) sign: Signing,
}

/// Way in which the signature covers a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Signing {
    /// Not at all, as with most SDKs over HTTPS.
    None,
    /// One hash of the whole body, as with boto3 and the AWS CLI over HTTP.
    Body,
    /// Chunks of 64 KiB, as with warp, mc and the Java SDK over HTTP.
    Chunks,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run selected operations against any endpoint.
    Run(RunArgs),
    /// Run the standard benchmarks: small and large writes and reads, heads and lists.
    Suite(SuiteArgs),
    /// Measure listings at several positions in a bucket with a large number of keys.
    Keys(KeysArgs),
    /// Run large concurrent uploads against a server with little memory.
    Memory(MemoryArgs),
    /// Measure start-up time, idle memory and the reset of 1,000 objects, on disk and in memory.
    Start(StartArgs),
    /// Measure a cluster and kill some of its processes: the cluster of `--cluster`, or a new one.
    Cluster(ClusterArgs),
    /// Measure reductions of a 64 MiB array: on the cluster of `--cluster`, or on a new one.
    ActiveStorage(ActiveStorageArgs),
    /// Compare PUT and GET with and without encryption at rest. An existing endpoint needs
    /// `encryption.enabled = false`.
    Encryption(EncryptionArgs),
    /// Measure reads and writes before and while a lifecycle rule expires many objects.
    Expiry(ExpiryArgs),
    /// Measure the cost of session tokens and of many users with policies, always on a new cluster.
    Identity(IdentityArgs),
    /// Measure small writes with a change feed and a webhook against those without, always on a new server.
    Events(EventsArgs),
    /// Measure one account's small reads beside a greedy account, with and without limits, always on a new server.
    Tenants(TenantsArgs),
}

/// Operation of a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    /// Write new objects.
    Put,
    /// Read whole random objects.
    Get,
    /// Request the heads of random objects.
    Head,
    /// List 1,000 keys, starting at a random key.
    List,
    /// List the common prefixes below a prefix with a large number of keys.
    ListDelimiter,
    /// Delete each object once.
    Delete,
    /// Mix of 45 % get, 30 % head, 15 % put and 10 % delete.
    Mixed,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct RunArgs {
    /// Operations to measure, one after the other.
    #[arg(long = "op", value_delimiter = ',', default_value = "put,get")]
    pub(crate) operations: Vec<Operation>,
    /// Object sizes to measure, one after the other: 4KiB,64KiB,1MiB,64MiB.
    #[arg(long = "size", value_delimiter = ',', default_value = "1MiB", value_parser = parse_size)]
    pub(crate) sizes: Vec<u64>,
    /// Number of concurrent requests.
    #[arg(long, default_value_t = 16)]
    pub(crate) clients: u32,
    /// Requests per second (open loop); `--clients` then limits the concurrent requests.
    #[arg(long)]
    pub(crate) rate: Option<f64>,
    /// Seconds per measurement.
    #[arg(long, default_value_t = 10)]
    pub(crate) seconds: u64,
    /// Operations per measurement, instead of a duration.
    #[arg(long, conflicts_with = "seconds")]
    pub(crate) count: Option<u64>,
    /// Number of objects to write before measuring an operation that needs existing objects.
    #[arg(long, default_value_t = 500)]
    pub(crate) objects: u64,
    /// Bucket to use; by default a new one, which is removed at the end.
    #[arg(long)]
    pub(crate) bucket: Option<String>,
    /// Write no objects first, but use those that `--op put --count OBJECTS` has left in the bucket. Reads take
    /// them in order, so that `--count OBJECTS` reads each exactly once.
    #[arg(long, requires = "bucket")]
    pub(crate) existing: bool,
    /// Do not remove the new bucket at the end.
    #[arg(long)]
    pub(crate) keep: bool,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct SuiteArgs {
    /// Seconds per measurement.
    #[arg(long, default_value_t = 10)]
    pub(crate) seconds: u64,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct KeysArgs {
    /// Number of keys in the bucket.
    #[arg(long, default_value_t = 1_000_000)]
    pub(crate) count: u64,
    /// Number of common prefixes of the keys. By default, a listing of the prefixes has about four pages.
    #[arg(long, default_value_t = 4_000)]
    pub(crate) prefixes: u64,
    /// Number of pages measured at each position.
    #[arg(long, default_value_t = 100)]
    pub(crate) pages: u64,
    /// Number of concurrent writers.
    #[arg(long, default_value_t = 128)]
    pub(crate) clients: u32,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct MemoryArgs {
    /// Memory limit of the server in MiB. It is set by a cgroup, or by `RLIMIT_DATA` if this user may not
    /// create one.
    #[arg(long, default_value_t = 512)]
    pub(crate) limit_mib: u64,
    /// Number of concurrent uploads.
    #[arg(long, default_value_t = 100)]
    pub(crate) uploads: u32,
    /// Object size.
    #[arg(long, default_value = "64MiB", value_parser = parse_size)]
    pub(crate) size: u64,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct StartArgs {
    /// Number of new servers to measure for each kind of store.
    #[arg(long, default_value_t = 5)]
    pub(crate) rounds: u32,
    /// Number of objects to write before the restarts.
    #[arg(long, default_value_t = 10_000)]
    pub(crate) objects: u64,
    /// Object size.
    #[arg(long, default_value = "64KiB", value_parser = parse_size)]
    pub(crate) size: u64,
}

/// Benchmark of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Figure {
    /// Syncs per small write, and bytes sent between roles.
    SmallWrites,
    /// Bytes sent between roles per object byte, for large objects.
    LargeObjects,
    /// Large objects with TLS between roles, compared with the same cluster without. Restarts the cluster.
    Tls,
    /// Mixed load through one gateway, and through all gateways.
    Gateways,
    /// Reads while `--parity` storage nodes are down, compared with reads while all are up.
    DeadStorage,
    /// Time from the loss of a leader to the first acknowledged write.
    LeaderLoss,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct ClusterArgs {
    /// Benchmarks to run [default: all].
    #[arg(long = "figure", value_delimiter = ',')]
    pub(crate) figures: Vec<Figure>,
    /// Seconds per measurement.
    #[arg(long, default_value_t = 10)]
    pub(crate) seconds: u64,
    /// Number of leaders to kill.
    #[arg(long, default_value_t = 20)]
    pub(crate) kills: u32,
    /// Number of storage nodes to kill; at most the parity of the cluster's profile.
    #[arg(long, default_value_t = 2)]
    pub(crate) parity: usize,
}

/// Benchmark of active storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ActiveStorageFigure {
    /// Sum, min and max on one core, compared with `NumPy`. Needs no server.
    Arithmetic,
    /// Time of a sum over a link of 1 Gbit/s, compared with GET and `NumPy`. Needs root, and always starts a
    /// cluster of its own.
    Link,
    /// Bytes sent between roles and to the client, per byte of the array.
    Traffic,
    /// Latency of small GETs beside 16 sums, compared with their latency alone.
    Interference,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct ActiveStorageArgs {
    /// Benchmarks to run [default: all].
    #[arg(long = "figure", value_delimiter = ',')]
    pub(crate) figures: Vec<ActiveStorageFigure>,
    /// Seconds for each of the eight rounds of `interference`.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub(crate) seconds: u64,
}

#[derive(Debug, Clone, Group)]
pub(crate) struct EncryptionArgs {
    /// Seconds per round, with encryption and again without.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub(crate) seconds: u64,
    /// Number of rounds per measurement.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
}

/// Parses a size such as `4KiB`, `1MiB`, `2GiB`, or a number of bytes.
fn parse_size(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|character: char| !character.is_ascii_digit());
    let unit = match text.get(digits.len()..).unwrap_or_default() {
        "" | "B" => 1,
        "KiB" | "K" => 1 << 10,
        "MiB" | "M" => 1 << 20,
        "GiB" | "G" => 1 << 30,
        other => {
            return Err(format!(
                "unknown unit {other:?}, expected B, KiB, MiB or GiB"
            ));
        }
    };
    let number: u64 = digits
        .parse()
        .map_err(|_| format!("{text:?} is not a size"))?;
    number
        .checked_mul(unit)
        .ok_or_else(|| format!("{text:?} is too large"))
}

fn parse_variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(format!("{text:?} is not NAME=VALUE")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn command_line_is_valid() {
        Args::command().debug_assert();
    }

    #[test]
    fn sizes_accept_binary_units() {
        assert_eq!(parse_size("4KiB"), Ok(4_096));
        assert_eq!(parse_size("64M"), Ok(64 << 20));
        assert_eq!(parse_size("0"), Ok(0));
        for wrong in ["", "KiB", "1kb", "-1", "99999999999GiB"] {
            assert!(parse_size(wrong).is_err(), "{wrong}");
        }
    }
}
