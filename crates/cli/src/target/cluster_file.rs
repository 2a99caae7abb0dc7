//! Reader for `cluster.json`, which contains the addresses and the root key of a cluster that
//! `deploy/local/cluster` runs.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use cairn_admin_api::peer::{AdminClient, Console, Signer};
use cairn_policy::SecretKey;
use serde::Deserialize;

/// Maximum length of the file in bytes. Each process takes a few hundred bytes.
const LEN_MAX: u64 = 16 * 1024 * 1024;

/// Fields of the file that are needed here. Others are ignored.
#[derive(Deserialize)]
struct ClusterFile {
    region: String,
    access_key: String,
    secret_key: String,
    processes: Vec<Process>,
}

#[derive(Deserialize)]
struct Process {
    role: String,
    admin: SocketAddr,
}

/// Reads the root key and the admin addresses of a cluster. The gateways come first, then the metadata nodes,
/// each in the order of the file. Does blocking I/O.
///
/// # Errors
/// When the file cannot be read, is malformed or too long, or contains neither a gateway nor a metadata node.
pub(super) fn read(path: &Path) -> Result<AdminClient> {
    let unreadable = || format!("cannot read {}", path.display());
    let invalid = |reason| anyhow!("{} is not a valid cluster.json: {reason}", path.display());
    let len = std::fs::metadata(path).with_context(unreadable)?.len();
    if len > LEN_MAX {
        let reason = format!("the file has {len} bytes, more than {LEN_MAX}");
        return Err(invalid(reason));
    }
    let text = cairn_runtime::text::read_file(path, LEN_MAX).with_context(unreadable)?;
    parse(text.as_bytes()).map_err(invalid)
}

fn parse(text: &[u8]) -> Result<AdminClient, String> {
    let file: ClusterFile = serde_json::from_slice(text).map_err(|error| {
        let hint = cairn_runtime::text::hint(&String::from_utf8_lossy(text), error.line());
        hint.map_or_else(|| error.to_string(), |hint| format!("{error}; {hint}"))
    })?;
    let of_role = |role: &'static str| {
        let processes = file.processes.iter();
        let processes = processes.filter(move |process| process.role == role);
        processes.map(|process| Console::from(process.admin))
    };
    let consoles: Vec<Console> = of_role("gateway").chain(of_role("meta")).collect();
    if consoles.is_empty() {
        return Err("it contains no gateway and no metadata node".to_owned());
    }
    Ok(AdminClient {
        consoles,
        are_keys_guessed: false,
        signers: vec![Signer {
            region: file.region,

            access_key: file.access_key,
            secret_key: SecretKey::new(&file.secret_key),
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_processes_are_included_and_gateways_come_first() {
        let text = r#"{"endpoints": ["http://127.0.0.1:1"], "region": "eu-1", "access_key": "a", "secret_key": "s", "profile": "",
            "processes": [
              {"name": "meta-1", "role": "meta", "pid": null, "address": "127.0.0.1:2", "admin": "127.0.0.1:3", "data": ["/d"]},
              {"name": "storage-1", "role": "storage", "pid": 8, "address": "127.0.0.1:4", "admin": "127.0.0.1:5", "data": []},
              {"name": "gateway-1", "role": "gateway", "pid": 7, "address": "127.0.0.1:1", "admin": "127.0.0.1:6", "data": []}]}"#;
        let target = parse(text.as_bytes()).unwrap();
        let urls: Vec<String> = target.consoles.iter().map(Console::to_string).collect();
        assert_eq!(urls, ["http://127.0.0.1:6", "http://127.0.0.1:3"]);
        assert_eq!(
            (
                target.signers[0].region.as_str(),
                target.signers[0].access_key.as_str()
            ),
            ("eu-1", "a")
        );
        assert!(
            !format!("{target:?}").contains("\"s\""),
            "the secret must not be printed"
        );
    }

    #[test]
    fn invalid_files_are_rejected_with_a_one_line_message() {
        let empty = r#"{"region": "r", "access_key": "a", "secret_key": "s", "processes": []}"#;
        for (text, reason) in [
            ("", "EOF"),
            ("[]", "expected"),
            ("{\n}", "region"),
            (empty, "no gateway"),
            (
                r#"{"region": "r", "access_key": "a", "secret_key": "s", "processes": [{"role": "meta", "admin": "x"}]}"#,
                "socket address",
            ),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(error.contains(reason) && !error.contains('\n'), "{error}");
        }
        let missing = read(Path::new("/nowhere/cluster.json")).unwrap_err();
        assert_eq!(missing.to_string(), "cannot read /nowhere/cluster.json");
    }
}
