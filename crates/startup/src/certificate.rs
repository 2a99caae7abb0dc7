//! TLS certificate of the S3 API: loaded at startup, and reloaded when its files change. [`PemFiles`] does the
//! same for any other certificate.

pub(crate) mod directory;
mod watch;

use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_cluster_client::reports::ReportedCertificate;
use cairn_config::S3Section;
use cairn_gateway::Tls;
use cairn_rpc::tls::Validity;
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Tasks};
use cairn_status::inspect::SelfChecks;
use futures::future::BoxFuture;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use crate::context::ProcessContext;
pub use watch::PemFiles;

/// Loads the certificate for HTTPS listeners; `None` if none is configured. A task in `tasks` reloads the
/// certificate when its files change.
///
/// # Errors
/// When the files cannot be read, or hold no certificate with its key.
pub fn load<'a>(
    section: &'a S3Section,
    context: &'a ProcessContext,
    checks: &'a SelfChecks,
    tasks: &'a Tasks,
) -> BoxFuture<'a, Result<Option<Arc<Tls>>>> {
    Box::pin(async move {
        if section.tls_certificate_file.as_os_str().is_empty() {
            return Ok(None);
        }
        let names = || {
            format!(
                "cannot use {} (s3.tls_certificate_file) with {} (s3.tls_key_file)",
                section.tls_certificate_file.display(),
                section.tls_key_file.display()
            )
        };
        let paths = [&section.tls_certificate_file, &section.tls_key_file].map(Clone::clone);
        let files = PemFiles::read(paths).await.with_context(names)?;
        let [certificate, key] = files.contents();
        let tls = Arc::new(Tls::new(certificate, key).with_context(names)?);
        publish_expiry(certificate, &context.metrics, checks);
        let served = Arc::clone(&tls);
        let metrics = context.metrics.clone();
        let results = checks.clone();
        files.watch("s3.tls_*", checks, tasks, move |[certificate, key]| {
            served.replace(certificate, key)?;
            publish_expiry(certificate, &metrics, &results);
            Ok(())
        });
        Ok(Some(tls))
    })
}

/// Describes the certificate in the file that `setting` names, for the status.
pub fn reported(setting: &str, validity: Validity) -> ReportedCertificate {
    ReportedCertificate {
        setting: setting.to_owned(),
        not_before: validity.not_before.as_secs(),
        not_after: validity.not_after.as_secs(),
        id: 0,
        is_between_authorities: false,
    }
}

/// Passes the expiry time of the first certificate in a PEM file to the metrics and the status.
fn publish_expiry(pem: &[u8], metrics: &Metrics, checks: &SelfChecks) {
    const GAUGE: &str = "cairn_tls_certificate_expiry_time_seconds";
    let certificate = CertificateDer::from_pem_slice(pem).ok();
    if let Some(validity) = certificate.and_then(|der| Validity::of(&der)) {
        let end = gauge_value(validity.not_after.as_secs());
        metrics.gauge(GAUGE, &[]).set(end);
        checks.set_certificate(reported("s3.tls_certificate_file", validity));
    } else {
        tracing::warn!("failed to read the expiry time of the TLS certificate");
        metrics.remove_gauge(GAUGE, &[]);
    }
}
