//! Command-line arguments. The doc comments are the help texts, to which the module `help` adds examples.

mod controller;
mod foreign;
mod recover;
mod setup;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cairn_config::{Environment, ForeignCommand, values};
use cairn_runtime::text;
use cairn_types::id::ClusterId;
use clap::error::ErrorKind;
use clap::{ArgGroup, Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::operator::wait::WaitArguments;
use crate::{help, operator};

pub use controller::ControllerArguments;
pub(crate) use foreign::is_program_name;
pub use recover::RecoverArguments;
pub use setup::SetupArguments;

/// Cairn, an S3-compatible distributed object store.
///
/// To try it, run `cairn dev`: a complete S3 server in one process, on 127.0.0.1:9000, with its data in
/// ./cairn-data. For real data, run `cairn setup DIR…`, or without systemd `cairn serve DIR…`.
/// A cluster consists of `cairn meta`, `cairn storage` and `cairn gateway` processes.
#[derive(Debug, Parser)]
#[command(name = "cairn", version, propagate_version = true)]
pub struct Arguments {
    /// Subcommand with its arguments.
    #[command(subcommand)]
    pub command: Command,
}

impl Arguments {
    /// Parses the arguments of the process. Exits after printing an error, the help or the version.
    /// The version ends with `commit`, if there is one.
    pub fn of_process(commit: Option<&str>) -> Self {
        // An invalid environment is reported later, by the command that reads it.
        let is_container =
            Environment::of_process().is_ok_and(|environment| environment.is_container());
        let words: Vec<OsString> = std::env::args_os().collect();
        if let Some(line) = foreign::minio_version(&words, commit) {
            exit_with(line);
        }
        Self::of_words(words, is_container).unwrap_or_else(|error| {
            if let Some(line) = commit.and_then(|commit| version_line(&error, commit)) {
                exit_with(line);
            }
            error.exit()
        })
    }

    /// Parses a command line that begins with the name of the program. The command lines of other S3 servers
    /// are accepted as forms of `cairn dev`.
    ///
    /// # Errors
    /// When the words are invalid, or request the help or the version.
    pub fn of_words(words: Vec<OsString>, is_container: bool) -> Result<Self, clap::Error> {
        let (words, foreign) = foreign::translate(words, is_container);
        let matches = Self::command()
            .try_get_matches_from(&words)
            .map_err(|error| {
                // The complete help is built only here, so that a valid command starts without that cost.
                let complete = help::command().try_get_matches_from(&words).err();
                help::with_tips(complete.unwrap_or(error), &words)
            })?;
        let mut arguments = Self::from_arg_matches(&matches)?;
        match &mut arguments.command {
            Command::Dev(dev) => dev.foreign = foreign,
            Command::Admin(admin) => admin.wait = WaitArguments::find(&matches),
            _ => {}
        }
        Ok(arguments)
    }
}

fn exit_with(line: String) -> ! {
    std::process::exit(i32::from(crate::text::write_stdout(line).is_err()))
}

/// Returns the version with the commit after it, if `error` is a request for the version.
fn version_line(error: &clap::Error, commit: &str) -> Option<String> {
    (error.kind() == ErrorKind::DisplayVersion)
        .then(|| format!("{} ({commit})\n", error.to_string().trim_end()))
}

/// Subcommand of `cairn`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Set up a single server as a service of systemd, and start it.
    ///
    /// Needs root. Checks the directories and ports, writes the settings to /etc/cairn, waits until the server is
    /// ready, and prints its endpoint and keys. If repeated, it changes only what differs: further directories are
    /// added to the store, and none is removed. It never uses a directory that holds other data.
    Setup(SetupArguments),
    /// Run an S3 server for real data on one machine.
    ///
    /// The root keys are `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY`. Without them, the first start
    /// generates keys and prints their file. For HTTPS, set `s3.tls_certificate_file` and `s3.tls_key_file`.
    Serve(ServerArguments),
    /// Run an S3 server for tests and development, with well-known keys.
    Dev(DevArguments),
    /// Run an S3 gateway of a cluster.
    ///
    /// Gateways store nothing: run as many as you need.
    Gateway(RoleArguments),
    /// Run a metadata node of a cluster.
    Meta(RoleArguments),
    /// Run a storage node of a cluster, which holds the object data.
    Storage(RoleArguments),
    /// Create buckets and keys from resources of Kubernetes.
    ///
    /// Makes a store match the resources of the kinds `Bucket` and `BucketAccess`, and writes a Secret for each
    /// access. It never deletes a bucket. `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY` must be the store's
    /// root keys. The Helm chart runs this command if `controller.enabled` is set.
    Controller(ControllerArguments),
    /// Check whether a server is ready.
    ///
    /// Exits with 0 if it is, and with 1 if not. With --problems, the store must also be free of problems.
    Healthcheck(ConsoleArguments),
    /// Show and manage a running server or cluster.
    Admin(AdminArguments),
    /// Bring a damaged or lost store back, with the smallest loss.
    ///
    /// Looks at the disks, the copies of the metadata and the backups, and shows what has happened, what it would do,
    /// and what that loses. It changes nothing until you agree, and keeps the files that it replaces. At the end, you
    /// decide whether this is now the real store. After an interruption, repeat it.
    ///
    /// For the service, run it as root. For a server that you start yourself, run it as the same user, with the same
    /// variables, directories and options as `cairn serve`. For a cluster, see `cairn-cluster recover`.
    ///
    /// Exits with 2 if something is left to do, or objects are unreadable.
    Recover(Box<RecoverArguments>),
    /// Restore a backup onto a new server or a new cluster.
    ///
    /// Try `cairn recover` first, which chooses the way. This command is for a cluster without `cairn-cluster`.
    ///
    /// The backup may be of either, and the machines and disks may differ from the original's. Run this as the user of
    /// the server. After an interruption, repeat it.
    ///
    /// For a single server, name its empty directories, and start it afterwards. Exits with 1 if objects are missing;
    /// the others are restored.
    ///
    /// For a cluster, run this on one stopped metadata node with its configuration. That restores the metadata. Then
    /// start all processes: they restore the objects, which `cairn admin restore --wait` follows.
    Restore(FullRestoreArguments),
    /// Rebuild damaged metadata that no other copy can replace.
    ///
    /// Stop the server first. The original files are kept. If changes would be lost, the command reports how
    /// many and changes nothing.
    #[command(hide = true)]
    Salvage(SalvageArguments),
    /// Print a script that completes `cairn` commands in a shell.
    ///
    /// Save the script where your shell looks for it, and open a new shell. For bash, that is
    /// `~/.local/share/bash-completion/completions/cairn`; for zsh, `_cairn` in a directory of `$fpath`; for fish,
    /// `~/.config/fish/completions/cairn.fish`.
    Completions {
        /// Shell for which the script is written.
        shell: clap_complete::Shell,
    },
    /// Write the manual pages of all commands.
    #[command(hide = true)]
    Manpage {
        /// Directory for the pages, created if missing.
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Print a generated part of the manual's reference as Markdown.
    #[command(hide = true)]
    Reference {
        /// Part to print.
        part: crate::manual::ReferencePart,
    },
    /// Decode the first rows of a Parquet file for the console, which starts this command itself.
    #[command(hide = true, name = "parquet-head")]
    ParquetHead,
}

/// Arguments of `cairn dev`.
#[derive(Debug, Default, Args)]
pub struct DevArguments {
    /// Arguments that `cairn serve` has too.
    #[command(flatten)]
    pub server: ServerArguments,
    /// Keep all data in memory, for tests. The data is lost when the server stops, and no DIR is used.
    #[arg(long)]
    pub in_memory: bool,
    /// TOML, YAML or JSON file with rules that make selected requests fail on purpose, for tests.
    #[arg(long, value_name = "FILE")]
    pub faults: Option<PathBuf>,
    /// Set if the command line had the form of another S3 server.
    #[arg(skip)]
    pub foreign: Option<ForeignCommand>,
}

/// Arguments of `cairn serve`.
#[derive(Debug, Clone, Default, Args)]
pub struct ServerArguments {
    /// Data directories, one per disk, created if missing [default for `dev`: cairn-data]. Their number selects the
    /// erasure profile (data+parity): 1 directory → 1+0, 2 → 1+1, 3 → 2+1, 4-5 → 2+2, 6-11 → 4+2, 12 and more
    /// → 8+4. A range such as `/mnt/disk{1...4}` stands for several directories.
    #[arg(value_name = "DIR")]
    pub directories: Vec<PathBuf>,
    /// Address of the S3 API, as HOST:PORT or :PORT [default: 127.0.0.1:9000]. Port 0 selects a free port.
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub address: Option<SocketAddr>,
    /// Port of the S3 API. Changes only the port of the configured address [default: 9000].
    #[arg(long, conflicts_with = "address")]
    pub port: Option<u16>,
    /// Address of the console (web pages, health checks, metrics, admin API), as HOST:PORT or :PORT [default:
    /// 127.0.0.1:9001].
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub console_address: Option<SocketAddr>,
    /// Port of the console. Changes only the port of the configured address [default: 9001].
    #[arg(long, value_name = "PORT", conflicts_with = "console_address")]
    pub console_port: Option<u16>,
    /// Address on which buckets are served as websites, as HOST:PORT or :PORT [default: none].
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub website_address: Option<SocketAddr>,
    /// Configuration file in TOML. Environment variables (`CAIRN_<SECTION>_<KEY>`) override it, and
    /// command-line arguments override both.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Erasure profile (data+parity): 1+0, 1+1, 2+1, 2+2, 4+2 or 8+4 [default: by the number of directories].
    #[arg(long, value_name = "K+M")]
    pub profile: Option<String>,
    /// TOML or YAML file of users and buckets to create or update at startup and on SIGHUP; see `cairn admin
    /// provision --help`.
    #[arg(long, value_name = "FILE")]
    pub provision: Option<PathBuf>,
    /// Directory for a copy of the metadata, such as an SSD. Repeat it for each copy [default: the data
    /// directories].
    #[arg(long, value_name = "DIR")]
    pub meta_directory: Vec<PathBuf>,
    /// File with the master key, apart from the disks. `serve` creates it [default: a copy on each disk].
    #[arg(long, value_name = "FILE")]
    pub master_key_file: Option<PathBuf>,
    /// Give up the missing disks, and use empty directories in their place. Give this for one start only.
    #[arg(long, hide = true)]
    pub replace_lost: bool,
    /// Start with half of the disks although they may lack changes, and give up those changes. If the
    /// directories hold two histories, DIR names the one to keep. Give this for one start only.
    #[arg(long, value_name = "DIR", num_args = 0..=1, require_equals = true, hide = true)]
    pub accept_outdated: Option<Vec<PathBuf>>,
    /// Accept no clients, and stop at the end of standard input. `cairn recover` starts the server in this way.
    #[arg(long, hide = true)]
    pub for_recovery: bool,
    /// Prepare the store for a cluster, and exit: move the metadata into this directory, and print the
    /// settings of the first metadata node and the first storage node.
    #[arg(long, value_name = "DIR", requires = "node_name")]
    pub hand_over: Option<PathBuf>,
    /// Name that this machine's storage node will have in the cluster.
    #[arg(long, value_name = "NAME", requires = "hand_over")]
    pub node_name: Option<String>,
}

/// Arguments of `cairn gateway`, `cairn meta` and `cairn storage`.
#[derive(Debug, Args)]
pub struct RoleArguments {
    /// Configuration file in TOML. Environment variables (`CAIRN_<SECTION>_<KEY>`) override it, and can replace
    /// it. `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY` must be set, to the same keys for all processes
    /// of a cluster.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// Arguments of `cairn healthcheck`.
#[derive(Debug, Args)]
pub struct ConsoleArguments {
    /// Console address of the server, as HOST:PORT or :PORT [default: 127.0.0.1:9001].
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub console_address: Option<SocketAddr>,
    /// Configuration file of the server, to read the console address from.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Also fail if the status has a problem, such as a dead disk. This is for monitors: a restart cures none of them.
    #[arg(long)]
    pub problems: bool,
}

/// Arguments of `cairn admin`.
#[derive(Debug, Args)]
pub struct AdminArguments {
    #[command(subcommand)]
    pub(crate) command: AdminCommand,
    /// Print JSON instead of text.
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    pub(crate) target: TargetArguments,
    /// `--wait` and `--timeout` of the subcommand.
    #[arg(skip)]
    pub(crate) wait: WaitArguments,
}

/// Server or cluster to contact. Accepted before and after the subcommand.
#[derive(Debug, Args)]
pub struct TargetArguments {
    /// Directory of a cluster, from `cairn-cluster up` [default: `CAIRN_CLUSTER`, else the server or cluster of
    /// this machine]. Its machines are tried in turn, with TLS. The cluster.json of a local cluster works too.
    #[arg(long, value_name = "DIR", global = true)]
    pub cluster: Option<PathBuf>,
    /// Console address of a server, as HOST:PORT or :PORT [default: 127.0.0.1:9001]. Requests are signed with
    /// `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY`, by default the keys that `cairn serve` has generated.
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address, global = true)]
    pub console_address: Option<SocketAddr>,
    /// Configuration file of a server, to read the console address from.
    #[arg(long, value_name = "FILE", global = true)]
    pub config: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Show whether the server or cluster is healthy, and what to do if not.
    ///
    /// Shows what is missing and what is being repaired. Exits with 2 if there are problems.
    Status {
        /// Also show every node, disk, master key and metadata group, and every finding.
        #[arg(long)]
        all: bool,
    },
    /// Show the status continuously.
    ///
    /// On a terminal, the status is redrawn. Otherwise each change is printed as a line. Ctrl-C ends the command.
    Watch(operator::watch::WatchArguments),
    /// Count the objects that have lost shards.
    ///
    /// A shard is the part of an object that is on one disk. Each version of an object is counted. Exits with 2 if
    /// any shard is lost. With --wait, the count is repeated until none is.
    Census(operator::census::CensusArguments),
    /// List damaged objects and leftover shards.
    ///
    /// A shard is the part of an object that is on one disk. Lists the versions that lack shards, and the shards
    /// that belong to no version. Also compares the cold tiers with the metadata, at one request for each 1,000
    /// objects. Changes nothing without --give-up. Exits with 2 if shards or archived objects are missing, or a
    /// tier fails.
    Fsck(operator::census::FsckArguments),
    /// Show what the loss of disks, nodes or zones would do.
    ///
    /// Changes nothing.
    #[command(subcommand)]
    WhatIf(operator::census::ForecastCommand),
    /// Show, add, replace or remove disks.
    Disk {
        #[command(subcommand)]
        command: Option<operator::disks::DiskCommand>,
    },
    /// Show, add or remove the nodes of a cluster; prepare a stop.
    Node {
        #[command(subcommand)]
        command: Option<operator::nodes::NodeCommand>,
    },
    /// `node prepare-stop`, as the units of the previous release call it during an upgrade. Goes after 0.2.
    #[command(hide = true)]
    PrepareStop(operator::stop::StopArguments),
    /// Show, add or move the groups into which the metadata is divided.
    MetadataGroup {
        #[command(subcommand)]
        command: Option<operator::metadata_groups::MetadataGroupCommand>,
    },
    /// Show the sets of disks that hold objects together.
    PlacementGroup {
        #[command(subcommand)]
        command: Option<operator::reports::PlacementGroupCommand>,
    },
    /// Show the used space, and when the disks will be full.
    Capacity,
    /// Show recent traffic, failing jobs, warnings and failed requests.
    ///
    /// Covers all processes. The traffic is that of the last day.
    Activity {
        /// List all periodic jobs with their last runs, not only the failing ones.
        #[arg(long)]
        jobs: bool,
    },
    /// Show the busiest users, buckets and addresses of the last minutes.
    ///
    /// Covers all gateways. The share of time is the part of all requests' time, without waits for their clients.
    /// On a terminal, the text is updated until Ctrl-C.
    Top(operator::top::TopArguments),
    /// List slow requests, or explain one: client, metadata or which disk.
    ///
    /// Each gateway keeps the newest requests that took at least `log.slow_request`, by default one second, until
    /// it restarts. Failed requests are also found by their id.
    Requests(operator::requests::RequestsArguments),
    /// Show each request as it ends, with the time of its phases.
    ///
    /// Covers all gateways. A line has the time, user, address, operation, bucket/key, status, duration, phases
    /// and id, and in a cluster the gateway. Notes about missing gateways or requests go to standard error.
    Trace(operator::trace::TraceArguments),
    /// Show the level of the log, or change it for a while.
    ///
    /// Covers all processes, and needs no restart. Exits with 2 if a process has not responded.
    LogLevel(operator::log_level::LogLevelArguments),
    /// Check all stored data and metadata for damage.
    Scrub {
        #[command(subcommand)]
        command: Option<operator::scrub::ScrubCommand>,
    },
    /// Show, pause or resume the even filling of disks.
    ///
    /// Cairn moves data from fuller to emptier disks by itself.
    Rebalance(operator::rebalance::RebalanceArguments),
    /// Show, pause or slow down the rebuilding of lost data.
    ///
    /// Repair begins by itself. With --wait, the command ends when a new count finds that nothing is missing.
    Repair(operator::repair::RepairArguments),
    /// Rewrite older objects with the current erasure profile.
    ///
    /// The objects of a bucket are stored like new objects of their storage class. This runs in the background.
    ///
    /// Objects stay readable, and keep their version ids, times and locks. With --wait, the command exits with 2
    /// if data was left unconverted.
    Convert(operator::convert::ConvertArguments),
    /// Show, make or verify the backup.
    ///
    /// It has the metadata, and with backup.destination the objects too.
    /// Exits with 2 if the backup is failing, out of date or not configured.
    Backup(operator::backup::BackupArguments),
    /// Rebuild the metadata after most of its copies are lost or damaged.
    ///
    /// This command is for a cluster without `cairn-cluster`. Elsewhere, `cairn recover` chooses the way.
    ///
    /// Needs no server. Stop all processes of the cluster. Then run this once, on one metadata node, as the user of
    /// its server and with its configuration (--config). Files in its directory are kept. The other metadata nodes
    /// then start with empty directories. Changes that the backup or this node's copy lacks are lost.
    /// For a single server, stop it, and use --from-disks.
    RestoreMetadata(RestoreArguments),
    /// Show how far `cairn restore` has come with the objects of a cluster.
    ///
    /// Exits with 2 while the restore has not ended, and if the backup has lacked objects. For single buckets or files,
    /// see `cairn admin backup restore`.
    #[command(hide = true)]
    Restore(WaitArguments),
    /// Declare a restored or copied store to be the real one.
    ///
    /// After a restore, a copy or --accept-outdated, a store is quiet. It serves reads and writes, but its lifecycle
    /// rules expire and move nothing, it aborts no uploads, and it holds back replication, events, imports, changes of
    /// cold tiers and backups to other places. This command lets all of that resume, and takes the cold tiers over from
    /// any other copy. Never run it on a trial whose original is in use.
    #[command(hide = true)]
    Promote {
        /// Only show what would resume.
        #[arg(long)]
        dry_run: bool,
    },
    /// Use a backup's place or a cold tier that was emptied or replaced.
    ///
    /// A store leaves a mark in each such place. If the mark is gone, the place may be an empty mount point, so the
    /// store writes nothing there until you run this command.
    ///
    /// After a promotion, the command also confirms that no other copy of the store uses a cold tier. Until then, the
    /// store deletes no object there that was archived before the promotion.
    AcceptPlace {
        /// `backup`, or a cold tier as `tiers.NAME`.
        place: String,
        /// Go on without a confirmation. Without a terminal, this replaces the answer wherever one is needed.
        #[arg(long)]
        yes: bool,
    },
    /// Create certificates for TLS inside a cluster.
    ///
    /// Needs no server.
    Ca(crate::ca::Arguments),
    /// Replace the master key, the root keys, the certificates or their CA.
    ///
    /// For one server, run the command on its machine, as root or as the user of the server. For a cluster, run it on
    /// your own computer: with --cluster it logs in to the machines with SSH, and with --kubernetes it uses kubectl.
    ///
    /// The command waits until all processes use the new keys. If it is interrupted, repeat it: it resumes.
    Rotate(operator::rotate::RotateArguments),
    /// Give a person access to a bucket or a folder.
    ///
    /// Creates the user if necessary, and prints a card with the endpoint, new keys and client settings.
    Grant(operator::grants::GrantArguments),
    /// End a person's grants, and show what still lets that person in.
    Revoke(operator::grants::RevokeArguments),
    /// Show who can read, write and delete in a bucket, a folder or one object.
    ///
    /// Lists the grants, and beside them the policies, ACLs and ownership that let somebody in.
    Access(operator::grants::AccessArguments),
    /// Show, create, change or delete users.
    User {
        #[command(subcommand)]
        command: Option<operator::users::UserCommand>,
    },
    /// Show, create or delete the keys with which users sign requests.
    AccessKey {
        #[command(subcommand)]
        command: Option<operator::access_keys::AccessKeyCommand>,
    },
    /// Manage accounts, which keep tenants apart.
    ///
    /// Each account has its own root user, IAM users, roles and buckets.
    Account {
        #[command(subcommand)]
        command: Option<operator::accounts::AccountCommand>,
    },
    /// Manage IAM users, groups, roles and policies.
    ///
    /// Acts on the default account. The commands and options are those of `aws iam`.
    #[command(subcommand)]
    Iam(operator::iam::IamCommand),
    /// Show why a request would be allowed or denied.
    ///
    /// Names the statement of a policy that decides. Exits with 2 if the request would be denied.
    Explain(operator::explain::ExplainArguments),
    /// Manage the keys that encrypt objects.
    ///
    /// For the keys of users, see `cairn admin access-key`.
    Key {
        #[command(subcommand)]
        command: Option<operator::keys::KeyCommand>,
    },
    /// Show or choose where each storage class is stored.
    StorageClass {
        #[command(subcommand)]
        command: Option<operator::storage_classes::StorageClassCommand>,
    },
    /// Show, create, share, limit or delete buckets; expire old objects.
    Bucket {
        #[command(subcommand)]
        command: Option<operator::buckets::BucketCommand>,
    },
    /// Show, test, replay or skip event notifications.
    Events {
        #[command(subcommand)]
        command: Option<operator::events::EventsCommand>,
    },
    /// Show, repeat or verify the replication of buckets.
    Replication {
        #[command(subcommand)]
        command: Option<operator::replication::ReplicationCommand>,
    },
    /// Restore a folder of a versioned bucket to how it was at a time.
    ///
    /// Adds copies of earlier versions and delete markers, and removes no version. Waits through a restart of the
    /// server. If the command is interrupted, run it again with the same time. Exits with 2 if it skips an object.
    Rewind(operator::rewind::RewindArguments),
    /// Create or update users and buckets from a file.
    ///
    /// The file is in TOML or YAML. Everything that it does not mention stays as it is.
    ///
    /// Each user (`[[user]]` in TOML, an item of `users:` in YAML) has `id`, `access_key` and `secret_key`, and
    /// optionally `display_name`, `email` and `tenant`. Each bucket (`[[bucket]]`, or an item of `buckets:`) has
    /// `name`, and optionally `owner`, `versioning`, `lock`, `policy`, `cors`, `tags`, `quota`, `expiry` and `website`.
    /// Each account (`[[account]]`) has its number as `id`, the keys of its root, and optionally `name` and `email`. Each
    /// further key (`[[key]]`) has `user`, `access_key` and `secret_key`, and optionally `name`, `expires` and `policy`.
    /// Each `[[grant]]` gives a user access to a bucket or folder. An entry with `absent = true` is deleted. Applying the
    /// same file again changes nothing.
    ///
    /// A change that deletes objects or lowers a protection needs a confirmation. `--dry-run` shows these changes, with
    /// the number of objects that each new rule of expiry would delete at once.
    Provision {
        /// TOML or YAML file with the users and buckets.
        file: PathBuf,
        #[command(flatten)]
        consent: operator::consent::Consent,
    },
    /// Move in from MinIO or another S3 server: buckets, users and policies.
    Import {
        #[command(subcommand)]
        command: Option<operator::import::ImportCommand>,
    },
    /// Switch the removal of unused data on or off.
    ///
    /// The collector removes data on the disks that belongs to no object. A restore of the metadata switches it
    /// off, and `cairn recover --real` switches it on again.
    Collector {
        #[arg(value_enum, default_value = "status")]
        action: operator::collector::CollectorAction,
    },
    /// Show or change the settings of backup, alerts, tiers, remotes and targets.
    ///
    /// The store keeps these settings, and applies a change on all nodes without a restart. A setting that a
    /// configuration file or a variable names is pinned: it can be changed only there.
    Config {
        #[command(subcommand)]
        command: Option<operator::config::ConfigCommand>,
    },
    /// Show or test the alerts by mail and webhook.
    ///
    /// Cairn sends a message when a problem or warning begins, gets worse or ends. To get them, set `alerts.smtp_url`
    /// and `alerts.mail_to`, or `alerts.webhooks.NAME.url`, with `cairn admin config set`. See also the page "Alerts" of
    /// the manual.
    Alerts {
        #[command(subcommand)]
        command: Option<operator::alerts::AlertsCommand>,
    },
    /// Show or confirm a step of the system clock.
    ///
    /// After a large step or a long stop, lifecycle rules delete nothing early and no lock ends early: both go by
    /// the time that has certainly passed.
    Clock {
        #[command(subcommand)]
        command: Option<operator::clock::ClockCommand>,
    },
    /// Delete everything on a `cairn dev` test server.
    ///
    /// Deletes all buckets, objects and IAM entities, and restores the initial buckets and fault rules.
    Reset,
    /// Make requests to a `cairn dev` test server fail.
    ///
    /// Shows, replaces or removes the rules that select the failing requests.
    Faults(operator::controls::FaultsArguments),
}

fn parse_address(typed: &str) -> Result<SocketAddr, String> {
    values::address(text::unquote(typed)).map_err(|expected| format!("must be {expected}"))
}

pub(crate) fn parse_duration(typed: &str) -> Result<Duration, String> {
    typed.parse().map(cairn_config::Period::get)
}

pub(crate) fn parse_boolean(typed: &str) -> Result<bool, String> {
    values::boolean(text::unquote(typed)).map_err(|expected| format!("must be {expected}"))
}

/// Options of `cairn admin restore-metadata`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("source").required(true)))]
pub struct RestoreArguments {
    /// Restore the backup on the storage disks. For one server, give --config, or name the directories that it
    /// is started with. For a cluster, name none, and start the storage nodes first.
    #[arg(long, value_name = "DIR", group = "source", num_args = 0..)]
    pub from_disks: Option<Vec<PathBuf>>,
    /// Restore the newest state in a backup of the metadata alone: an absolute path or `s3://bucket/prefix`. For the
    /// backup at backup.destination, use `cairn restore`.
    #[arg(long, value_name = "PLACE", group = "source")]
    pub from_backup: Option<String>,
    /// Restore from the copy of the metadata in this node's directory.
    #[arg(long, group = "source")]
    pub from_replica: bool,
    /// Cluster to restore, if the backup's location has several.
    #[arg(long, value_name = "ID", value_parser = ClusterId::parse, conflicts_with = "from_replica")]
    pub cluster_id: Option<ClusterId>,
    /// History to restore, if several copies of the cluster have written backups. The refusal lists the numbers.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["from_replica", "from_disks"])]
    pub history: Option<u64>,
    /// File with the master key, which --from-disks needs [default: `cluster.master_key_file`, or master.key in the
    /// directories].
    #[arg(long, value_name = "FILE")]
    pub master_key_file: Option<PathBuf>,
    /// Continue even if the source is damaged, so that some of its changes cannot be restored.
    #[arg(long)]
    pub accept_loss: bool,
    /// Restore into a temporary directory, report the result, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
}

/// Arguments of `cairn restore`.
#[derive(Debug, Args)]
pub struct FullRestoreArguments {
    /// Empty data directories, one per disk [default: serve.directories].
    #[arg(value_name = "DIR")]
    pub directories: Vec<PathBuf>,
    /// Place of the backup: a path or `s3://bucket/prefix` [default: backup.destination].
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    /// Your copy of the master key [default: `cluster.master_key_file`].
    #[arg(long, value_name = "FILE")]
    pub master_key_file: Option<PathBuf>,
    /// PEM file with the private CA of the bucket's server. The restored store goes on using it, so all its metadata
    /// nodes need the file at this path [default: `backup.ca_file`].
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Configuration file of the new server, or of a metadata node of the new cluster.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Only list the points in time that can be restored, one on each line, oldest first.
    #[arg(long)]
    pub list: bool,
    /// Number or time of the point to restore, from --list [default: the newest, unless the place has several
    /// histories].
    #[arg(long, value_name = "POINT")]
    pub point: Option<String>,
}

/// Arguments of `cairn salvage`.
#[derive(Debug, Args)]
pub struct SalvageArguments {
    /// Metadata directory of a stopped server: `meta` in a directory of `cairn serve`, or `meta.directory`.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Continue even if the newest changes cannot be recovered. Objects written by those changes are lost.
    #[arg(long)]
    pub accept_loss: bool,
    /// Turn one of several metadata copies into the only copy. It may lack the newest changes, and the other
    /// copies must never be started again.
    #[arg(long)]
    pub only_copy: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::metadata_groups::MetadataGroupCommand;

    #[test]
    fn command_line_definition_is_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn only_the_version_names_the_commit() {
        let line = |flag: &str| {
            let error = Arguments::of_words(vec!["cairn".into(), flag.into()], false).unwrap_err();
            version_line(&error, "0123abc")
        };
        let expected = concat!("cairn ", env!("CARGO_PKG_VERSION"), " (0123abc)\n");
        assert_eq!(line("--version").as_deref(), Some(expected));
        assert_eq!(line("--help"), None);
    }

    #[test]
    fn units_of_the_previous_release_can_prepare_a_stop() {
        let line = "cairn admin prepare-stop --config meta.toml --timeout 1m";
        let command = Arguments::try_parse_from(line.split(' ')).unwrap().command;
        let Command::Admin(admin) = command else {
            panic!("{command:?}");
        };
        assert!(matches!(admin.command, AdminCommand::PrepareStop(_)));
    }

    #[test]
    fn wait_is_found_at_every_depth() {
        for (line, waits, has_timeout) in [
            ("cairn admin status", false, false),
            ("cairn admin backup verify", false, false),
            ("cairn admin node prepare-stop --timeout 5s", false, false),
            ("cairn admin census --wait", true, false),
            ("cairn admin repair --wait", true, false),
            ("cairn admin backup verify --wait --timeout 5s", true, true),
        ] {
            let words = line.split(' ').map(OsString::from).collect();
            let Command::Admin(admin) = Arguments::of_words(words, false).unwrap().command else {
                panic!("{line}");
            };
            assert_eq!(admin.wait.wait, waits, "{line}");
            assert_eq!(admin.wait.timeout.is_some(), has_timeout, "{line}");
        }
    }

    #[test]
    fn target_options_are_accepted_before_and_after_the_subcommand() {
        for line in [
            "cairn admin --cluster F --json metadata-group transfer-leader 3 meta-2",
            "cairn admin metadata-group --cluster F transfer-leader 3 meta-2 --json",
            "cairn admin --json metadata-group transfer-leader 3 meta-2 --cluster=F",
        ] {
            let arguments = Arguments::try_parse_from(line.split(' ')).unwrap();
            let Command::Admin(admin) = arguments.command else {
                panic!("{line}");
            };
            assert_eq!(admin.target.cluster, Some(PathBuf::from("F")), "{line}");
            assert!(admin.json, "{line}");
            let AdminCommand::MetadataGroup {
                command: Some(MetadataGroupCommand::TransferLeader { group, name }),
            } = admin.command
            else {
                panic!("{line}");
            };
            assert_eq!((group, name.as_deref()), (3, Some("meta-2")), "{line}");
        }
        for wrong in [
            "cairn admin",
            "cairn admin node add",
            "cairn admin metadata-group transfer-leader x",
        ] {
            assert!(
                Arguments::try_parse_from(wrong.split(' ')).is_err(),
                "{wrong}"
            );
        }
    }
}
