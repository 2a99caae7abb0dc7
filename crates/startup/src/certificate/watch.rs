//! PEM files that are loaded again when their content changes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Tasks, text, threads};
use cairn_status::inspect::SelfChecks;

/// Interval at which the files are checked. The check compares their contents, because modification times may
/// stay the same when Kubernetes replaces files by swapping symbolic links.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Number of checks that must find the same invalid files before a warning is logged.
const CHECKS_BEFORE_WARNING: u32 = 4;

/// Files that belong together, such as a certificate and its key.
pub struct PemFiles<const N: usize> {
    paths: [PathBuf; N],
    /// Bytes of the files in use, before decoding.
    loaded: [Vec<u8>; N],
    /// Decoded contents at the start.
    contents: [Vec<u8>; N],
}

impl<const N: usize> PemFiles<N> {
    /// Reads the files on a blocking thread.
    ///
    /// # Errors
    /// When a file cannot be read. The error names its path.
    pub async fn read(paths: [PathBuf; N]) -> Result<Self> {
        let loaded = read_bytes(&paths).await?;
        let contents = loaded.clone().map(decode);
        Ok(Self {
            paths,
            loaded,
            contents,
        })
    }

    /// Returns the contents, in the order of the paths.
    pub const fn contents(&self) -> &[Vec<u8>; N] {
        &self.contents
    }

    /// Passes changed contents to `load` until `tasks` is stopped. `settings` names the files in the log.
    ///
    /// Files are not written in an instant, nor all at the same moment, and the beginning of a file can be
    /// valid by itself. So contents are loaded only after two checks have read the same. If `load` fails, it
    /// is tried again at each check, because a certificate may become valid with time; one warning is logged,
    /// and `results` has an obstacle to a restart until the files are usable again.
    pub fn watch(
        self,
        settings: &'static str,
        results: &SelfChecks,
        tasks: &Tasks,
        load: impl FnMut(&[Vec<u8>; N]) -> Result<()> + Send + 'static,
    ) {
        let results = results.clone();
        tasks.spawn("watch certificate", async move {
            let previous: Result<_, String> = Ok(self.loaded.clone());
            let checks = 0_u32;
            let interval = Interval::Pause(CHECK_INTERVAL);
            let job = Job::new("reload certificates", interval, NoGroups, DiskNeed::None)
                .with_own_finding();
            let state = (self, load, results, previous, checks);
            job.repeat(state, |(files, load, results, previous, checks), _| {
                Box::pin(async move {
                    let found = read_bytes(&files.paths).await;
                    let found = found.map_err(|error| format!("{error:#}"));
                    if found != *previous {
                        *previous = found;
                        *checks = 1;
                        return Ok(Outcome::NotDue);
                    }
                    *checks = checks.saturating_add(1);
                    let loaded = match found {
                        Ok(bytes) if bytes == files.loaded => Ok(()),
                        Ok(bytes) => load(&bytes.clone().map(decode)).map(|()| {
                            files.loaded = bytes;
                            tracing::info!(settings, "reloaded TLS certificate");
                        }),
                        Err(unreadable) => Err(anyhow!(unreadable)),
                    };
                    match &loaded {
                        Ok(()) => results.set_obstacle(settings, None),
                        Err(error) if *checks == CHECKS_BEFORE_WARNING => {
                            tracing::warn!(
                                settings,
                                error = format!("{error:#}"),
                                "failed to reload the TLS certificate; the previous one stays in use"
                            );
                            let obstacle = format!(
                                "the certificate's files in the settings {settings} are unusable ({error:#}): put them back, or \
                                 install a new certificate with its key"
                            );
                            results.set_obstacle(settings, Some(obstacle));
                        }
                        Err(_) => {}
                    }
                    loaded?;
                    Ok(Outcome::Done)
                })
            })
            .await;
        });
    }
}

/// Returns the contents of the files in UTF-8.
pub(super) async fn read_all<const N: usize>(paths: &[PathBuf; N]) -> Result<[Vec<u8>; N]> {
    Ok(read_bytes(paths).await?.map(decode))
}

/// Reads all files in one job, because waking a thread costs more than reading a file.
async fn read_bytes<const N: usize>(paths: &[PathBuf; N]) -> Result<[Vec<u8>; N]> {
    let paths = paths.clone();
    let reading = threads::spawn_blocking(move || {
        let mut files = [const { Vec::new() }; N];
        for (bytes, path) in files.iter_mut().zip(&paths) {
            *bytes = cairn_remote::read_pem_file(path)
                .with_context(|| format!("read {}", path.display()))?;
        }
        anyhow::Ok(files)
    });
    reading.await?
}

/// Converts a file to UTF-8. PEM allows comments in any encoding, so a file that cannot be decoded stays as it is.
fn decode(bytes: Vec<u8>) -> Vec<u8> {
    let decoded = text::read(bytes.as_slice(), bytes.len() as u64);
    decoded.map_or(bytes, String::into_bytes)
}
