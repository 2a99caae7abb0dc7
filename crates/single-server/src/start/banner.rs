//! The startup banners. Test libraries wait for the lines of `cairn dev`, so their text must never change.

use std::io::{self, Write};
use std::net::SocketAddr;

use cairn_admin_api::status::{ClusterStatus, FindingKind};
use cairn_cli::local_server::{console_url, external_address, local_address};
use cairn_cli::operator::safety_lines;
use cairn_config::{Config, LogFormatName};

use super::Plan;

/// Line that the MinIO module of Testcontainers for Java waits for, including its spaces.
const STATUS: &str = "Status:         1 Online, 0 Offline.";

/// Findings that the banner of `cairn serve` shows, because the operator may have started the wrong store.
const NOTED_KINDS: [FindingKind; 3] = [
    FindingKind::Quiet,
    FindingKind::OtherCopy,
    FindingKind::EmptyStore,
];

/// Prints the banner of `cairn dev`, for a server that listens on `s3` and `console`. Blocks.
pub(super) fn print(config: &Config, s3: SocketAddr, console: SocketAddr, expects_rustfs: bool) {
    let banner = text(config, s3, console, expects_rustfs);
    // Programs that parse a JSON log on stderr would fail on the banner.
    let is_text_allowed =
        config.mode().prints_banner_as_minio() || config.log.format == LogFormatName::Text;
    // Write errors are ignored: the server runs even if its output is closed.
    if is_text_allowed && !is_stderr_same_as_stdout() {
        let _ = io::stderr().write_all(banner.as_bytes());
    }
    let _ = io::stdout().write_all(banner.as_bytes());
}

/// Prints the banner of `cairn serve`. Blocks.
pub(super) fn print_summary(plan: &Plan, console: SocketAddr, status: &ClusterStatus) {
    let Some(server) = &status.server else {
        return;
    };
    let keys = plan
        .secrets
        .root
        .file
        .as_ref()
        .map(|file| file.display().to_string());
    let mut lines = vec![
        format!("API: {}", server.endpoint),
        format!("Console: {}", console_url(&plan.config, console)),
        format!(
            "Root keys: in {}",
            keys.as_deref()
                .unwrap_or("CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY")
        ),
    ];
    let sites = plan.config.website.entrance();
    lines.extend(sites.map(|(protocol, port)| format!("Websites: {protocol} on port {port}")));
    lines.extend(
        safety_lines(status)
            .iter()
            .map(|line| format!("Store: {line}")),
    );
    let on_disk = server.directories.iter().find(|one| one.has_master_key);
    let key = server
        .master_key_source
        .clone()
        .or(on_disk.map(|one| format!("{}/master.key", one.path)));
    lines.extend(
        key.map(|key| format!("Back up: {key}; without this master key, no object can be read")),
    );
    let missing = server.directories.iter().filter(|one| !one.is_present);
    lines.extend(missing.map(|one| format!("Missing: {}; see `cairn admin status`", one.path)));
    let noted = status
        .findings
        .iter()
        .filter(|one| one.is_among(&NOTED_KINDS));
    lines.extend(noted.map(|finding| format!("Note: {}", finding.message)));
    // The server runs even if its output is closed.
    let summary = cairn_admin_api::printable::text(&lines.join("\n"));
    let _ = writeln!(io::stdout(), "{summary}\nReady.");
}

fn text(config: &Config, s3: SocketAddr, console: SocketAddr, expects_rustfs: bool) -> String {
    let shown = |address| {
        if config.mode().prints_banner_as_minio() {
            external_address(address)
        } else {
            address
        }
    };
    let public = match config.server_public_url() {
        "" => config.s3.url(shown(s3)),
        url => url.to_owned(),
    };
    let mut lines = vec![
        if config.mode().prints_banner_as_minio() {
            format!("API: {public}  {}", config.s3.url(local_address(s3)))
        } else {
            format!("API: {public}")
        },
        format!("Console: http://{}", shown(console)),
    ];
    if expects_rustfs {
        let local = config.s3.url(format_args!("localhost:{}", s3.port()));
        lines.push(format!("RustFS Http API: {public}  {local}"));
    }
    format!("{}\n{STATUS}\nReady.\n", lines.join("\n"))
}

/// Whether both streams lead to the same terminal, pipe or file, where the banner would appear twice.
fn is_stderr_same_as_stdout() -> bool {
    match (
        rustix::fs::fstat(io::stdout()),
        rustix::fs::fstat(io::stderr()),
    ) {
        (Ok(stdout), Ok(stderr)) => {
            (stdout.st_dev, stdout.st_ino) == (stderr.st_dev, stderr.st_ino)
        }
        _ => false,
    }
}
