//! Certificates of websites: one in each folder of a directory. An unusable certificate affects no other.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_cluster_client::reports::ReportedCertificate;
use cairn_gateway::{Certificate, Tls};
use cairn_rpc::tls::Validity;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_runtime::{SystemClock, Tasks};
use cairn_status::inspect::SelfChecks;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use x509_parser::extensions::GeneralName;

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

/// Maximum length of a folder's name in the status, in bytes. The report of a process must stay short.
const REPORTED_NAME_LEN_MAX: usize = 48;

/// State of one folder after the last scan.
#[derive(Default)]
struct Folder {
    /// Last usable certificate.
    certificate: Option<LoadedCertificate>,
    /// Contents of the files from which `certificate` was loaded.
    contents: Option<[Vec<u8>; 2]>,
    /// Last logged problem.
    problem: Option<String>,
}

struct LoadedCertificate {
    served: Certificate,
    /// Host names in lowercase, some of which may begin with `*.`.
    names: Vec<String>,
    reported: ReportedCertificate,
}

/// Loads the certificates. A task in `tasks` follows the changes of the directory, and passes them to `checks`.
pub(crate) async fn load(directory: &Path, checks: &SelfChecks, tasks: &Tasks) -> Result<Arc<Tls>> {
    let directory = directory.to_owned();
    let mut folders = BTreeMap::new();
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
    let checks = checks.clone();
    tasks.spawn("watch certificates of websites", async move {
        let problem = None;
        checks.set_website_certificates(in_use(&folders), SystemClock::shared().now());
        let job = Job::new(
            "reload certificates of websites",
            Interval::ScaledBeat(SCAN_INTERVAL),
            NoGroups,
            DiskNeed::None,
        );
        let state = (directory, folders, served, checks, problem);
        job.repeat(state, |(directory, folders, served, checks, problem), _| {
            Box::pin(async move {
                let scanned = scan(directory, folders, served).await;
                checks.set_website_certificates(in_use(folders), SystemClock::shared().now());
                warn_once(directory, scanned, problem);
                first_failure(directory, problem.as_deref(), folders)
            })
        })
        .await;
    });
    Ok(tls)
}

/// Returns the problem of the directory, or else that of its first unusable folder.
fn first_failure(
    directory: &Path,
    problem: Option<&str>,
    folders: &BTreeMap<PathBuf, Folder>,
) -> JobResult {
    let of_folders = folders
        .iter()
        .map(|(path, folder)| (path.as_path(), folder.problem.as_deref()));
    for (path, problem) in std::iter::once((directory, problem)).chain(of_folders) {
        if let Some(problem) = problem {
            return Err(Failure::of(path.display(), problem));
        }
    }
    Ok(Outcome::Done)
}

/// Reloads all folders, and passes their certificates to `tls` if any has changed.
async fn scan(directory: &Path, folders: &mut BTreeMap<PathBuf, Folder>, tls: &Tls) -> Result<()> {
    let mut entries = tokio::fs::read_dir(directory).await?;
    let mut paths = Vec::new();
    while let Some(entry) = entries.next_entry().await? {
        let is_file = tokio::fs::metadata(entry.path())
            .await
            .is_ok_and(|found| found.is_file());
        // Kubernetes keeps its own copies in hidden folders, and a file system has `lost+found` at its root.
        let name = entry.file_name();
        if !is_file && !name.as_encoded_bytes().starts_with(b".") && name != "lost+found" {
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
        warn_once(&path, loaded.map(drop), &mut folder.problem);
    }
    if has_changed {
        let all = by_precedence(folders).into_iter();
        let served = all.map(|one| one.served.clone());
        tls.replace_with(Tls::by_host_name(served.collect()));
    }
    Ok(())
}

/// Returns the certificates, latest expiry first, so that a forgotten certificate does not hide its successor.
fn by_precedence(folders: &BTreeMap<PathBuf, Folder>) -> Vec<&LoadedCertificate> {
    let all = folders.values().filter_map(|one| one.certificate.as_ref());
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|one| Reverse(one.reported.not_after));
    all
}

/// Returns the certificates that visitors get for at least one host name.
fn in_use(folders: &BTreeMap<PathBuf, Folder>) -> Vec<ReportedCertificate> {
    let mut covered: BTreeSet<&str> = BTreeSet::new();
    let mut used = Vec::new();
    for certificate in by_precedence(folders) {
        let is_covered = |name: &String| {
            let wildcard = name.split_once('.').map(|(_, rest)| format!("*.{rest}"));
            covered.contains(name.as_str())
                || wildcard.is_some_and(|wildcard| covered.contains(wildcard.as_str()))
        };
        if !certificate.names.iter().all(is_covered) {
            used.push(certificate.reported.clone());
        }
        covered.extend(certificate.names.iter().map(String::as_str));
    }
    used
}

impl Folder {
    /// Returns whether the certificate has changed. After an error, the previous certificate stays.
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
        let names = names.value.general_names.iter();
        let names = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            _ => None,
        });
        let validity = Validity::of(&der).context("the certificate has no period of validity")?;
        let mut folder = path.file_name().unwrap_or_default().display().to_string();
        folder.truncate(folder.floor_char_boundary(REPORTED_NAME_LEN_MAX));
        let setting = format!("website.certificate_directory/{folder}");
        self.certificate = Some(LoadedCertificate {
            served: certificate,
            names: names.collect(),
            reported: super::reported(&setting, validity),
        });
        self.contents = Some(contents);
        Ok(true)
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

/// Logs the error in `result`, unless it equals the `logged` one.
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
