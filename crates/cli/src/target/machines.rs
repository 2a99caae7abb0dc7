//! Consoles of a cluster that `cairn-cluster` has set up. Those of other machines are called with TLS only.
//!
//! Gateways come before metadata nodes, because some commands need a gateway.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cairn_admin_api::peer::{AdminClient, Console};
use cairn_config::{Config, Environment, RootCredentials};
use cairn_rpc::tls::ConsoleTrust;
use cairn_runtime::text;

use crate::local_server::{local_address, signer};
use crate::operator::report_line;

/// Console port that `cairn-cluster` gives to a gateway.
const GATEWAY_PORT: u16 = 9001;

/// Console port that `cairn-cluster` gives to a metadata node.
const META_PORT: u16 = 9102;

/// Maximum length in bytes of a file in the cluster's directory.
const FILE_LEN_MAX: u64 = 1024 * 1024;

/// Returns the client for the directory of `cairn-cluster up`. Blocks.
pub(super) fn of_directory(directory: &Path) -> Result<AdminClient> {
    let read = |name: &str| {
        let path = directory.join(name);
        text::read_file(&path, FILE_LEN_MAX)
            .with_context(|| format!("cannot read {}", path.display()))
    };
    let members = read("members").with_context(|| {
        format!(
            "{} is not a directory of `cairn-cluster up`",
            directory.display()
        )
    })?;
    let trust = ConsoleTrust::from_pem(read("ca.crt")?.as_bytes(), None)
        .with_context(|| format!("cannot use ca.crt in {}", directory.display()))?;
    let keys = RootCredentials::read(&directory.join("root-keys.env"))?;
    let region = if directory.join("region").exists() {
        read("region")?
    } else {
        Config::default().s3.region
    };
    let gateways = packed_gateways(directory);
    let gateways = gateways.iter().map(|host| (host.as_str(), GATEWAY_PORT));
    let members = members.split_whitespace().map(|host| (host, META_PORT));
    let consoles = secure_consoles(gateways.chain(members), &trust)?;
    ensure!(
        !consoles.is_empty(),
        "{} names no machine",
        directory.join("members").display()
    );
    Ok(AdminClient {
        consoles,
        signers: vec![signer(keys, text::trim(&region))],
        are_keys_guessed: false,
    })
}

/// Returns the client for a machine that has the files of its roles in `settings`; `None` if it has no role. Blocks.
///
/// The machine's own processes come first, and are called with plain HTTP. That works after the certificates
/// have expired too.
pub(super) fn of_member(
    settings: &Path,
    keys: RootCredentials,
    environment: &Environment,
) -> Option<AdminClient> {
    let [gateway, meta, storage] = ["gateway", "meta", "storage"].map(|role| {
        let file = settings.join(format!("{role}.toml"));
        let config = file
            .exists()
            .then(|| Config::load(Some(&file), environment))?;
        config.map_err(|error| warn(&error.into())).ok()
    });
    let config = gateway.as_ref().or(meta.as_ref()).or(storage.as_ref())?;
    let own = gateway.iter().chain(&meta);
    let own = own.map(|role| Console::from(local_address(role.console.address)));
    let port_of =
        |role: Option<&Config>, default| role.map_or(default, |role| role.console.address.port());
    let ports = [
        port_of(gateway.as_ref(), GATEWAY_PORT),
        port_of(meta.as_ref(), META_PORT),
    ];
    let others = other_members(config, ports).inspect_err(warn);
    let consoles: Vec<Console> = own.chain(others.unwrap_or_default()).collect();
    (!consoles.is_empty()).then(|| AdminClient {
        consoles,
        signers: vec![signer(keys, &config.s3.region)],
        are_keys_guessed: false,
    })
}

/// Returns the consoles at `ports` of the other machines in `cluster.members`. Blocks.
fn other_members(config: &Config, ports: [u16; 2]) -> Result<Vec<Console>> {
    if !config.tls.is_enabled() {
        return Ok(Vec::new());
    }
    let read =
        |file: &Path| fs::read(file).with_context(|| format!("cannot read {}", file.display()));
    let certificate = read(&config.tls.certificate_file)?;
    let trust = ConsoleTrust::from_pem(&read(&config.tls.ca_file)?, Some(&certificate))?;
    let members = config.members()?;
    let others = members
        .iter()
        .filter(|member| member.name != config.node.name);
    let hosts = others.filter_map(|member| Some(member.address.rsplit_once(':')?.0));
    let addresses = ports
        .into_iter()
        .flat_map(|port| hosts.clone().map(move |host| (host, port)));
    secure_consoles(addresses, &trust)
}

/// Returns the machines that have a gateway's certificate from the directory, in the order of their names. Blocks.
fn packed_gateways(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory.join("gateway"))
        .into_iter()
        .flatten()
        .flatten();
    let packed = entries.filter(|entry| entry.path().is_dir());
    let mut names: Vec<String> = packed
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names
}

fn secure_consoles<'a>(
    addresses: impl Iterator<Item = (&'a str, u16)>,
    trust: &ConsoleTrust,
) -> Result<Vec<Console>> {
    let consoles = addresses.map(|(host, port)| {
        Console::of_cluster(&format!("{host}:{port}"), trust)
            .with_context(|| format!("{host:?} is not the name of a machine"))
    });
    consoles.collect()
}

/// Reports a file that cannot be used. The other roles and machines may still respond.
fn warn(error: &anyhow::Error) {
    report_line(&format!("cairn: warning: {error:#}"));
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::arguments::{AdminCommand, Arguments, Command};

    /// Creates the directory of a cluster with the members `a` and `b`, and a gateway on `b`.
    fn cluster_directory() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        for line in ["init", "issue --role gateway --node b"] {
            let line = format!("cairn admin ca {line} --directory");
            let words = line
                .split(' ')
                .map(OsString::from)
                .chain([directory.path().into()]);
            let Command::Admin(admin) =
                Arguments::of_words(words.collect(), false).unwrap().command
            else {
                panic!("{line}");
            };
            let AdminCommand::Ca(ca) = admin.command else {
                panic!("{line}");
            };
            crate::ca::run(&ca, true).unwrap();
        }
        let keys = "CAIRN_ROOT_ACCESS_KEY=root1\nCAIRN_ROOT_SECRET_KEY=12345678\n";
        fs::write(directory.path().join("root-keys.env"), keys).unwrap();
        fs::write(directory.path().join("members"), "a\nb\n").unwrap();
        directory
    }

    fn urls(client: &AdminClient) -> String {
        let urls: Vec<String> = client.consoles.iter().map(Console::to_string).collect();
        urls.join(" ")
    }

    #[test]
    fn directory_gives_only_consoles_with_tls() {
        let directory = cluster_directory();
        fs::write(directory.path().join("region"), "eu-1\n").unwrap();
        let client = of_directory(directory.path()).unwrap();
        assert_eq!(client.signers[0].region, "eu-1");
        assert_eq!(
            urls(&client),
            "https://b:9001 https://a:9102 https://b:9102"
        );

        fs::remove_file(directory.path().join("ca.crt")).unwrap();
        let error = of_directory(directory.path()).unwrap_err().to_string();
        assert!(error.contains("ca.crt"), "{error}");
    }

    #[test]
    fn machine_calls_its_own_roles_and_then_the_other_members() {
        let directory = cluster_directory();
        let path = directory.path();
        let client = || {
            let keys = RootCredentials::read(&path.join("root-keys.env")).unwrap();
            of_member(path, keys, &Environment::default())
        };
        let add_role = |role: &str, port: u16| {
            let files = path.join("gateway/b");
            let files = files.display();
            let text = format!(
                "node.name = 'b'\ncluster.members = ['a=a:9101', 'b=b:9101']\nconsole.address = '0.0.0.0:{port}'\n\
                 [tls]\nca_file = '{files}/ca.crt'\ncertificate_file = '{files}/tls.crt'\nkey_file = '{files}/tls.key'\n"
            );
            fs::write(path.join(format!("{role}.toml")), text).unwrap();
        };
        assert!(client().is_none());

        add_role("storage", 9202);
        assert_eq!(urls(&client().unwrap()), "https://a:9001 https://a:9102");

        add_role("meta", 7102);
        fs::write(path.join("gateway.toml"), "[broken").unwrap();
        assert_eq!(
            urls(&client().unwrap()),
            "http://127.0.0.1:7102 https://a:9001 https://a:7102"
        );
    }
}
