//! TLS certificate of the S3 API: loaded at startup, and reloaded when its files change.

mod expiry;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_gateway::Tls;
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Tasks, text};

use crate::config::S3Section;

/// Interval at which the files are checked. The check compares their contents, because modification times may
/// stay the same when Kubernetes replaces files by swapping symbolic links.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The TLS certificate that is being served, and the files that it is reloaded from.
#[derive(Debug)]
struct Certificate {
    tls: Arc<Tls>,
    files: Files,
    loaded: Contents,
    metrics: Metrics,
}

#[derive(Debug)]
struct Files {
    certificate: PathBuf,
    key: PathBuf,
}

#[derive(PartialEq, Eq)]
struct Contents {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl std::fmt::Debug for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("***")
    }
}

/// Loads the certificate for HTTPS listeners; `None` if none is configured. A task in `tasks` reloads the
/// certificate when its files change.
pub(crate) async fn load(
    section: &S3Section,
    metrics: &Metrics,
    tasks: &Tasks,
) -> Result<Option<Arc<Tls>>> {
    let certificate = Certificate::load(section, metrics).await?;
    let tls = certificate.as_ref().map(Certificate::tls);
    if let Some(certificate) = certificate {
        certificate.export_expiry();
        certificate.watch(tasks);
    }
    Ok(tls)
}

impl Certificate {
    /// Loads the configured certificate and key; `None` if none are configured.
    async fn load(section: &S3Section, metrics: &Metrics) -> Result<Option<Self>> {
        if section.tls_certificate_file.as_os_str().is_empty() {
            return Ok(None);
        }
        let files = Files {
            certificate: section.tls_certificate_file.clone(),
            key: section.tls_key_file.clone(),
        };
        let names = || {
            format!(
                "cannot use {} (s3.tls_certificate_file) with {} (s3.tls_key_file)",
                files.certificate.display(),
                files.key.display()
            )
        };
        let loaded = files.read().await.with_context(names)?;
        let tls = Tls::new(&loaded.certificate, &loaded.key).with_context(names)?;
        Ok(Some(Self {
            tls: Arc::new(tls),
            files,
            loaded,
            metrics: metrics.clone(),
        }))
    }

    fn tls(&self) -> Arc<Tls> {
        Arc::clone(&self.tls)
    }

    fn export_expiry(&self) {
        const GAUGE: &str = "cairn_tls_certificate_expiry_time_seconds";
        if let Some(end) = expiry::not_after(&self.loaded.certificate) {
            self.metrics
                .gauge(GAUGE, &[])
                .set(gauge_value(end.as_secs()));
        } else {
            tracing::warn!("failed to read the expiry time of the TLS certificate");
            self.metrics.remove_gauge(GAUGE, &[]);
        }
    }

    /// Checks the files for changes until `tasks` is stopped.
    fn watch(mut self, tasks: &Tasks) {
        tasks.spawn("certificate", async move {
            let mut rejected = None;
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                match self.files.read().await {
                    Ok(contents) => self.reload(contents, &mut rejected),
                    // Files may be missing while they are replaced. The loaded certificate stays in use.
                    Err(error) => tracing::debug!(%error, "failed to read the TLS certificate"),
                }
            }
        });
    }

    /// Loads `contents` if they differ from the loaded certificate and key.
    ///
    /// The two files are not replaced at the same moment, so they may not match for a short time. An invalid
    /// pair is therefore logged only if the next check reads it again. `rejected` holds the last invalid pair
    /// and whether it has been logged.
    fn reload(&mut self, contents: Contents, rejected: &mut Option<(Contents, bool)>) {
        if contents == self.loaded {
            *rejected = None;
            return;
        }
        match self.tls.replace(&contents.certificate, &contents.key) {
            Ok(()) => {
                self.loaded = contents;
                self.export_expiry();
                *rejected = None;
                tracing::info!("reloaded TLS certificate");
            }
            Err(error) => {
                *rejected = match rejected.take() {
                    Some((same, is_logged)) if same == contents => {
                        if !is_logged {
                            tracing::warn!(%error, "failed to reload the TLS certificate");
                        }
                        Some((contents, true))
                    }
                    _ => Some((contents, false)),
                };
            }
        }
    }
}

impl Files {
    async fn read(&self) -> Result<Contents> {
        let read = async |path: &PathBuf| {
            let contents = tokio::fs::read(path).await;
            let bytes = contents.with_context(|| format!("read {}", path.display()))?;
            // PEM allows comments in any encoding, so a file that cannot be decoded is used as it is.
            let decoded = text::read(bytes.as_slice(), bytes.len() as u64);
            anyhow::Ok(decoded.map_or(bytes, String::into_bytes))
        };
        Ok(Contents {
            certificate: read(&self.certificate).await?,
            key: read(&self.key).await?,
        })
    }
}
