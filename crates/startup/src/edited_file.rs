//! Notices that the configuration file was edited after the start, and reports that for the status.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use cairn_config::{Config, LoadedFile, Role};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Tasks, error_chain, threads};
use cairn_status::inspect::SelfChecks;
use cairn_types::mode::Mode;

/// Interval at which the file is read. It is parsed only if its text has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Time for which a new text must stay the same before it counts. An editor may be writing the file, or Kubernetes
/// may be exchanging its directory.
const SETTLE_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of settings that a finding names.
const NAMED_MAX: usize = 5;

struct FileWatch {
    file: LoadedFile,
    mode: Mode,
    role: Option<Role>,
    checks: SelfChecks,
}

/// Starts the task that reports to `checks`, unless the process has no configuration file. `role` is `None` for a
/// single server. Blocks briefly.
pub fn watch(config: &Config, role: Option<Role>, checks: &SelfChecks, tasks: &Tasks) {
    let Some(file) = config.loaded_file.clone() else {
        return;
    };
    let disks = if is_on_sleeping_disk(file.path(), config) {
        DiskNeed::Awake
    } else {
        DiskNeed::None
    };
    let watch = FileWatch {
        file,
        mode: config.mode(),
        role,
        checks: checks.clone(),
    };
    tasks.spawn_essential("check the configuration file", watch.run(disks));
}

impl FileWatch {
    async fn run(self, disks: DiskNeed) {
        let interval = Interval::ScaledBeat(CHECK_INTERVAL);
        let job = Job::new("check the configuration file", interval, NoGroups, disks);
        let seen = None;
        let judged = None;
        job.repeat((self, seen, judged), |(check, seen, judged), run| {
            Box::pin(async move {
                let file = check.file.clone();
                let present = Some(threads::spawn_blocking(move || file.fingerprint()).await?);
                if std::mem::replace(seen, present) != present {
                    run.wait_next(Interval::Pause(SETTLE_INTERVAL));
                } else if *judged != present {
                    let would_start = check.judge().await;
                    *judged = present.filter(|_| would_start);
                }
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    /// Publishes what a restart would make of the file. Returns whether it would succeed. A failure may end without
    /// an edit, as when a host name resolves again.
    async fn judge(&self) -> bool {
        let file = self.file.clone();
        let mode = self.mode;
        let role = self.role;
        let Ok(changed) = threads::spawn_blocking(move || file.changed_settings(mode, role)).await
        else {
            return false;
        };
        let obstacle = changed.as_ref().err().map(|error| {
            format!(
                "{}; correct the file before the next restart",
                error_chain(error)
            )
        });
        self.checks.set_obstacle("configuration file", obstacle);
        let names = changed.as_deref().unwrap_or_default();
        self.checks
            .set_unloaded_edit(describe(self.file.path(), names));
        changed.is_ok()
    }
}

/// Returns a text such as `/etc/cairn.toml (log.filter)`; `None` if no setting has changed.
fn describe(path: &Path, settings: &[String]) -> Option<String> {
    let names = settings.iter().take(NAMED_MAX).map(String::as_str);
    let more = (settings.len() > NAMED_MAX).then_some("…");
    let names: Vec<&str> = names.chain(more).collect();
    (!names.is_empty()).then(|| format!("{} ({})", path.display(), names.join(", ")))
}

/// Whether a file shares its file system with a directory whose disk may sleep. Blocks.
fn is_on_sleeping_disk(path: &Path, config: &Config) -> bool {
    let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
    let mut directories = config
        .data_directories()
        .iter()
        .chain(&config.serve.meta_directories);
    config.disk_sleep().is_some() && directories.any(|directory| device(directory) == device(path))
}
