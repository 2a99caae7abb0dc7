//! `cairn restore`: turns a backup of everything into a single server with any number of disks.
//!
//! The restored metadata refers to the disks of the original. The roles are started without a gateway and without
//! workers, each blob is written anew, and the old disks are then taken out of the topology.

mod points;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::units::{Size, Time, counted};
use cairn_cli::arguments::FullRestoreArguments;
use cairn_client::Blobs;
use cairn_config::{Aliases, Config, Environment, RootKeys, atomic_file};
use cairn_full_backup::OpenPoint;
use cairn_process::backup::{configured_store, new_target};
use cairn_process::clients::Clients;
use cairn_process::context::ProcessContext;
use cairn_process::keys::master_key::Secrets;
use cairn_process::monitoring::SINGLE_SERVER;
use cairn_process::system::shutdown;
use cairn_runtime::{SystemClock, Tasks};
use cairn_types::cluster::Topology;
use cairn_types::id::BlobId;
use cairn_types::mode::Mode;
use cairn_types::namespace::maintenance::MAX_RETIRED_GROUPS;
use cairn_types::namespace::{Control, MaintenanceMutation, RootMutation};
use cairn_types::storage_class::ClassTarget;

use self::points::{Histories, lacking_imports};
use crate::backup::last_point::LastPoint;
use crate::composition::Roles;
use crate::directories::Directories;
use crate::directories::ellipsis::expand_all;

/// File that keeps a server from starting with a part of its objects.
const MARKER: &str = "restore-unfinished";

/// Number of freed blobs that are forgotten at a time.
const PAGE_LEN: u32 = 500;

/// Interval at which the new copies of the metadata are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time after which the server is left to finish the copies of the metadata.
const COPIES_TIMEOUT: Duration = Duration::from_mins(10);

pub fn run(arguments: &FullRestoreArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let mut config = Config::load(arguments.config.as_deref(), &environment)?;
    if let Some(from) = &arguments.from {
        config.backup.url = if from.contains("://") {
            from.clone()
        } else {
            std::path::absolute(from)?.display().to_string()
        };
    }
    if let Some(file) = &arguments.master_key_file {
        config.cluster.master_key_file.clone_from(file);
    }
    if !arguments.directories.is_empty() {
        config.set_data_directories(arguments.directories.clone());
    }
    config.set_data_directories(expand_all(config.data_directories())?);
    config.serve.meta_directories = expand_all(&config.serve.meta_directories)?;
    config.set_mode(Mode::Restore)?;
    config.backup.on_disks = false;
    // Nothing listens, so the root keys do not matter.
    let root = RootKeys::of_dev(&config, &Environment::default(), &Aliases::default())?;
    let secrets = Secrets::configured(root, &config, &environment)?;
    cairn_process::system::open_files::raise();
    let runtime = config.node.runtime().context("start the runtime")?;
    let restored = runtime.block_on(Box::pin(restore(arguments, &config, &secrets)));
    runtime.shutdown_timeout(shutdown::EXIT_TIMEOUT);
    restored
}

/// Refuses the directories of a restore that has not ended. Blocks.
pub(crate) fn check_complete(directories: &Directories) -> Result<()> {
    let mut paths = directories.responsive().map(|one| &one.path);
    match paths.find(|path| path.join(MARKER).exists()) {
        Some(path) => bail!(
            "the restore into {} has not ended: wait for it, or empty all its directories and repeat `cairn restore`",
            path.display()
        ),
        None => Ok(()),
    }
}

/// Returns all directories, first those for the metadata.
fn directories(config: &Config) -> impl Iterator<Item = &PathBuf> {
    config
        .serve
        .meta_directories
        .iter()
        .chain(config.data_directories())
}

async fn restore(
    arguments: &FullRestoreArguments,
    config: &Config,
    secrets: &Secrets,
) -> Result<()> {
    let keys = secrets.ring().context(
        "the backup is encrypted: name your copy of the master key with --master-key-file",
    )?;
    let store =
        configured_store(&config.backup)?.context("name the place of the backup with --from")?;
    let histories = Histories::read(&store, keys).await?;
    if arguments.list {
        print(&histories.list().await?);
        return Ok(());
    }
    let (archive, point) = histories.select(arguments.point.as_deref()).await?;
    let open = OpenPoint::open(&archive, &point).await?;
    let meta = claim_directories(config)?;
    print(&format!(
        "Restoring {} from {}.",
        Size(point.len_bytes),
        Time(point.time_ms)
    ));
    if let Some(lack) = lacking_imports(&point) {
        print(&format!("This backup {lack}."));
    }
    let draft = open
        .restore_metadata(&new_target(&meta, String::new(), String::new()))
        .await?;
    let old = draft.report().topology.clone();
    draft
        .install()
        .context("move the restored files into place")?;

    let context = ProcessContext {
        clock: SystemClock::shared(),
        metrics: SINGLE_SERVER.metrics(),
        tasks: Tasks::new(),
    };
    let mut prepared = Directories::discover(config)?.prepare()?;
    // The original may run on this machine.
    prepared.forgo_witness();
    prepared.roster.has_own_keys = true;
    let mut roles = Box::pin(Roles::start(config, prepared, secrets, &context)).await?;
    let missing = Box::pin(fill(&mut roles, &open, &old, secrets)).await;
    let recorded = LastPoint::record(&roles.clients.meta, &archive, &point).await;
    roles.stop().await;
    shutdown::stop(&context.tasks).await;
    let missing = missing?;
    recorded?;
    for directory in directories(config) {
        fs::remove_file(directory.join(MARKER))?;
        fs::File::open(directory)?.sync_all()?;
    }
    ensure!(
        missing == 0,
        "the backup lacks {}; all else is restored. Start the server: `cairn admin fsck` names the objects",
        counted(missing, "blob")
    );
    print("Restored. Start `cairn serve` with these directories and the same --master-key-file.");
    print("Its configuration file is not part of the backup: set backup.url and HTTPS again.");
    print(super::QUIET);
    Ok(())
}

/// Checks that the directories are empty, and marks them. Returns the place of the first replica. Blocks.
fn claim_directories(config: &Config) -> Result<PathBuf> {
    let first = directories(config)
        .next()
        .filter(|_| !config.data_directories().is_empty());
    let meta = first
        .context("name one empty directory for each disk")?
        .join("meta");
    for directory in directories(config) {
        ensure!(
            !directory.join(MARKER).exists(),
            "{} has the files of a restore that has not ended: if none is running, empty its directories and repeat it",
            directory.display()
        );
        let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
        ensure!(
            entries.all(|entry| entry.file_name() == "lost+found"),
            "{} is not empty, and nothing was changed: a restore needs empty directories",
            directory.display()
        );
        let owner = fs::metadata(directory).map_or(0, |found| found.uid());
        ensure!(
            owner == 0 || !rustix::process::geteuid().is_root(),
            "the owner of {} could not use files of root: run the restore as that user, as with `sudo -u cairn`",
            directory.display()
        );
    }
    for directory in directories(config) {
        let marked = fs::create_dir_all(directory)
            .and_then(|()| atomic_file::write(&directory.join(MARKER), 0o644, ""));
        marked.with_context(|| format!("cannot use the directory {}", directory.display()))?;
    }
    fs::create_dir(&meta)?;
    Ok(meta)
}

/// Writes the blobs and the copies of the metadata. Returns the number of blobs that the backup lacks.
async fn fill(
    roles: &mut Roles,
    open: &OpenPoint,
    old: &Topology,
    secrets: &Secrets,
) -> Result<u64> {
    let clients = &roles.clients;
    clients.wait_for_format().await;
    cairn_process::history::record_full_restore(clients).await?;
    avoid_old_disks(clients, old).await?;
    let blobs = Blobs::new(clients.meta.clone());
    open.restore_blobs(&roles.engine, &blobs, |percent| {
        print(&format!("{percent} %"));
    })
    .await?;
    let missing = remove_old_disks(clients, old).await?;
    let deadline = clients.context.clock.monotonic() + COPIES_TIMEOUT;
    loop {
        Box::pin(roles.supervisor.run_round(secrets)).await?;
        let status = roles.supervisor.status.borrow().clone();
        let is_settled =
            roles.supervisor.directories.roster.holders.len() >= status.metadata_copies_wanted;
        if is_settled || clients.context.clock.monotonic() > deadline {
            return Ok(missing);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Makes all new blobs go to the new disks.
async fn avoid_old_disks(Clients { meta, topology, .. }: &Clients, old: &Topology) -> Result<()> {
    for (&class, target) in &old.storage_classes {
        if matches!(target, ClassTarget::Pool(_)) {
            print(&format!(
                "The class {} is stored like STANDARD; `cairn admin storage-class set` maps it again.",
                class.name()
            ));
            meta.mutate_root(RootMutation::MapStorageClass {
                class,
                target: None,
            })
            .await?;
        }
    }
    let write_pool = topology.refresh().await?.topology().write_pool;
    let active = old
        .placement_groups
        .iter()
        .filter(|group| group.pool == write_pool && !group.is_retiring);
    for groups in active
        .map(|group| group.id)
        .collect::<Vec<_>>()
        .chunks(MAX_RETIRED_GROUPS)
    {
        let groups = groups.to_vec();
        let topology_epoch = topology.current().topology().epoch;
        meta.maintain(MaintenanceMutation::RetirePlacementGroups {
            groups,
            topology_epoch,
        })
        .await?;
        topology.refresh().await?;
    }
    Ok(())
}

/// Takes the original's disks out of the topology, unless blobs are left on them. Returns the number of those.
async fn remove_old_disks(Clients { meta, topology, .. }: &Clients, old: &Topology) -> Result<u64> {
    let blobs = Blobs::new(meta.clone());
    let layout = topology.refresh().await?;
    let mut missing = 0;
    for group in old
        .placement_groups
        .iter()
        .filter_map(|group| layout.placement_group(group.id))
    {
        let before = missing;
        let mut starts: Vec<_> = old
            .data_groups
            .iter()
            .map(|data| BlobId::new(group.id, *data, 0, 0))
            .collect();
        while let Some(from) = starts.pop() {
            let (count, next) = blobs.count(from.group(), from).await?;
            missing += count;
            starts.extend(next);
        }
        if missing == before {
            meta.maintain(MaintenanceMutation::RemovePlacementGroup {
                group: group.id,
                epoch: group.epoch,
            })
            .await?;
        }
    }
    // All freed blobs were on the old disks.
    for &data in &old.data_groups {
        let mut after = None;
        while let page @ [.., last] = blobs.freed(data, after, PAGE_LEN).await?.as_slice() {
            blobs
                .forget(
                    data,
                    &page.iter().map(|freed| freed.blob).collect::<Vec<_>>(),
                )
                .await?;
            after = Some(last.clone());
        }
    }
    for disk in old.disks.iter().filter(|_| missing == 0) {
        meta.maintain(MaintenanceMutation::RetireDisk { disk: disk.id })
            .await?;
    }
    // The new disks have no shards of lost objects that the collector would have to leave.
    meta.maintain(MaintenanceMutation::SetControl(Control::CollectorOff(
        false,
    )))
    .await?;
    topology.refresh().await?;
    Ok(missing)
}

fn print(line: &str) {
    // The restore goes on even if the output is closed.
    let _ = writeln!(io::stdout(), "{}", cairn_admin::printable::text(line));
}
