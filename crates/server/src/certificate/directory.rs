//! Certificates of websites: one in each folder of a directory. A bad one affects no other.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_gateway::{Certificate, Tls};
use cairn_runtime::{SystemClock, Tasks, polling};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use super::watch::read_all;

/// Names of a chain and its key, as the manual, Certbot, Kubernetes and MinIO choose them.
const FILE_NAMES: [[&str; 2]; 4] = [
    ["certificate.pem", "key.pem"],
    ["fullchain.pem", "privkey.pem"],
    ["tls.crt", "tls.key"],
    ["public.crt", "private.key"],
];
const FOLDERS_MAX: usize = 1000;
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
const EXPIRY_WARNING_SECONDS: u64 = 14 * 86_400;

#[derive(Default)]
struct Folder {
    /// Last usable certificate, with its expiry in seconds since 1970.
    certificate: Option<(Certificate, u64)>,
    /// Files of that certificate.
    contents: Option<[Vec<u8>; 2]>,
    /// Last logged problem.
    problem: Option<String>,
}

/// Loads the certificates. A task in `tasks` follows the changes of the directory.
pub(crate) async fn load(directory: &Path, tasks: &Tasks) -> Result<Arc<Tls>> {
    let (directory, mut folders) = (directory.to_owned(), BTreeMap::new());
    let tls = Arc::new(Tls::by_host_name(Vec::new()));
    scan(&directory, &mut folders, &tls)
        .await
        .with_context(|| {
            format!(
                "cannot use {} (website.certificate_directory)",
                directory.display()
            )
        })?;
    if folders.is_empty() {
        tracing::warn!(
            ?directory,
            "website.certificate_directory has no folders yet; each certificate needs one"
        );
    }
    let served = Arc::clone(&tls);
    tasks.spawn("watch certificates of websites", async move {
        let mut problem = None;
        loop {
            polling::pause(SCAN_INTERVAL).await;
            warn_once(
                &directory,
                scan(&directory, &mut folders, &served).await,
                &mut problem,
            );
        }
    });
    Ok(tls)
}

async fn scan(directory: &Path, folders: &mut BTreeMap<PathBuf, Folder>, tls: &Tls) -> Result<()> {
    let (mut entries, mut paths) = (tokio::fs::read_dir(directory).await?, Vec::new());
    while let Some(entry) = entries.next_entry().await? {
        let is_file = tokio::fs::metadata(entry.path())
            .await
            .is_ok_and(|found| found.is_file());
        // Kubernetes keeps its own copies in hidden folders.
        if !is_file && !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    ensure!(
        paths.len() <= FOLDERS_MAX,
        "the directory has more than {FOLDERS_MAX} folders"
    );
    paths.sort_unstable();
    let mut has_changed = !folders.keys().eq(&paths);
    folders.retain(|path, _| paths.binary_search(path).is_ok());
    for path in paths {
        let folder = folders.entry(path.clone()).or_default();
        let loaded = folder.reload(&path).await;
        has_changed |= matches!(loaded, Ok(true));
        warn_once(
            &path,
            loaded.and_then(|_| folder.check_expiry()),
            &mut folder.problem,
        );
    }
    if has_changed {
        let mut all: Vec<_> = folders
            .values()
            .filter_map(|folder| folder.certificate.clone())
            .collect();
        // A forgotten certificate must not hide its successor.
        all.sort_by_key(|(_, expiry)| Reverse(*expiry));
        tls.replace_with(Tls::by_host_name(
            all.into_iter().map(|(one, _)| one).collect(),
        ));
    }
    Ok(())
}

impl Folder {
    /// Returns whether the certificate has changed. After an error, the previous one stays.
    async fn reload(&mut self, path: &Path) -> Result<bool> {
        let contents = read_files(path).await?;
        if self.contents.as_ref() == Some(&contents) {
            return Ok(false);
        }
        let [chain, key] = &contents;
        let certificate = Certificate::parse(chain, key)?;
        let der = CertificateDer::from_pem_slice(chain)?;
        let (_, first) = x509_parser::parse_x509_certificate(&der)?;
        let names = first
            .subject_alternative_name()?
            .context("the certificate has no subjectAltName, so it is valid for no host name")?;
        tracing::info!(?path, names = ?names.value.general_names, "loaded a certificate for websites");
        let expiry = first
            .validity()
            .not_after
            .timestamp()
            .try_into()
            .unwrap_or(0);
        self.certificate = Some((certificate, expiry));
        self.contents = Some(contents);
        Ok(true)
    }

    fn check_expiry(&self) -> Result<()> {
        let now = SystemClock::shared().now().as_secs();
        if let Some((_, expiry)) = self.certificate {
            ensure!(expiry > now, "the certificate has expired");
            ensure!(
                expiry - now > EXPIRY_WARNING_SECONDS,
                "the certificate expires within 14 days"
            );
        }
        Ok(())
    }
}

async fn read_files(folder: &Path) -> Result<[Vec<u8>; 2]> {
    for names in FILE_NAMES {
        let [chain, key] = names.map(|name| folder.join(name));
        if tokio::fs::try_exists(&chain).await? {
            return read_all(&[chain, key]).await;
        }
    }
    bail!("the folder has no certificate.pem, fullchain.pem, tls.crt or public.crt")
}

fn warn_once(path: &Path, result: Result<()>, logged: &mut Option<String>) {
    let problem = result.err().map(|error| format!("{error:#}"));
    if problem.is_some() && problem != *logged {
        tracing::warn!(
            ?path,
            problem,
            "found a problem with the certificates of websites"
        );
    }
    *logged = problem;
}
