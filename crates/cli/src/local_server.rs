//! Finds the console and the keys of the server on this machine, for `cairn healthcheck` and `cairn admin`, and the
//! addresses at which other machines reach it.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cairn_admin_api::peer::Signer;
use cairn_config::{Aliases, Config, Environment, RootCredentials, RootKeys, installed};
use cairn_policy::SecretKey;
use x509_parser::extensions::GeneralName;

use crate::arguments::{Arguments, Command, DevArguments, ServerArguments, is_program_name};
use crate::configure;
use crate::operator::report_line;

/// Configuration that a server has if it was started with the same environment as this process.
pub(crate) struct LocalServer {
    config: Config,
    environment: Environment,
    aliases: Aliases,
}

impl LocalServer {
    /// Reads the server's configuration from `file` and the environment. Without a file, that of the installed
    /// service is read, or in a container the server's command line. Blocks.
    pub(crate) fn find(file: Option<&Path>) -> Result<Self> {
        let environment = Environment::of_process()?;
        let installed = Path::new(installed::CONFIG_FILE);
        let is_installed = installed.exists() && !Path::new(installed::CLUSTER_DIRECTORY).exists();
        if file.is_none()
            && is_installed
            && service_keys(installed::KEYS_FILE, &environment).is_some()
        {
            match Self::load(Some(installed), environment.clone()) {
                Ok(server) => return Ok(server),
                // The service may still run with the former content of the file.
                Err(error) => report_line(&format!("cairn: warning: {error:#}")),
            }
        }
        Self::load(file, environment)
    }

    fn load(file: Option<&Path>, environment: Environment) -> Result<Self> {
        let command = (environment.is_container() && file.is_none()).then(command_of_container);
        let with = |server| DevArguments {
            server,
            ..DevArguments::default()
        };
        let with_file = |config| {
            with(ServerArguments {
                config,
                ..ServerArguments::default()
            })
        };
        let arguments = match command.flatten() {
            Some(Command::Dev(arguments)) => arguments,
            Some(Command::Serve(server)) => with(server),
            Some(Command::Gateway(role) | Command::Meta(role) | Command::Storage(role)) => {
                with_file(role.config)
            }
            _ => with_file(file.map(Path::to_owned)),
        };
        let mut config = Config::load(arguments.server.config.as_deref(), &environment)?;
        let mut aliases = Aliases::default();
        // Only the processes of a cluster have members, and they read no aliases.
        if config.cluster.members.is_empty() {
            aliases = Aliases::of_process(arguments.foreign.as_ref())?;
            config = configure::load(&arguments, &environment, &aliases)?;
        }
        Ok(Self {
            config,
            environment,
            aliases,
        })
    }

    /// Returns the address at which this machine reaches the console.
    pub(crate) fn console(&self) -> SocketAddr {
        local_address(self.config.console.address)
    }

    /// Returns the files that may have the root keys.
    pub(crate) fn root_key_files(&self) -> Vec<PathBuf> {
        RootCredentials::local_files(&self.config)
    }

    /// Returns the root keys to try, and whether they are guesses because none is configured. Blocks.
    pub(crate) fn signers(&self) -> Result<(Vec<Signer>, bool)> {
        let root = RootKeys::of_dev(&self.config, &self.environment, &self.aliases)?.primary;
        let are_guessed = root.is_default();
        // `cairn serve` does not take its keys from the variables of other programs.
        let may_be_generated = are_guessed || root.alias().is_some();
        let mut pairs = if may_be_generated {
            RootCredentials::in_local_files(&self.config)
        } else {
            Vec::new()
        };
        pairs.insert(if are_guessed { pairs.len() } else { 0 }, root);
        let region = &self.config.s3.region;
        let signers = pairs.into_iter().map(|pair| signer(pair, region));
        Ok((signers.collect(), are_guessed))
    }
}

/// Returns the root keys of an installed service; `None` if this user cannot read them, or if the variables name
/// another server. Blocks.
pub(crate) fn service_keys(file: &str, environment: &Environment) -> Option<RootCredentials> {
    let keys = RootCredentials::read(Path::new(file)).ok()?;
    let access_key = environment.get("ROOT_ACCESS_KEY");
    let names_other = access_key.is_some_and(|key| key != keys.access_key)
        || environment.get("ROOT_ACCESS_KEY_FILE").is_some()
        || environment.get("CONSOLE_ADDRESS").is_some()
        || environment.is_container();
    (!names_other).then_some(keys)
}

/// Creates the signer of admin requests to a store in `region`.
pub(crate) fn signer(keys: RootCredentials, region: &str) -> Signer {
    Signer {
        secret_key: SecretKey::new(keys.secret_key.expose()),
        access_key: keys.access_key,
        region: region.to_owned(),
    }
}

/// Returns the command of the container's server, or `None` if no server runs. The server is not process 1 if a
/// shell or an init program has started it.
fn command_of_container() -> Option<Command> {
    let entries = fs::read_dir("/proc").ok()?.flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter_map(command_of_process).find(|command| {
        matches!(
            command,
            Command::Serve(_)
                | Command::Dev(_)
                | Command::Gateway(_)
                | Command::Meta(_)
                | Command::Storage(_)
        )
    })
}

/// Returns the command of a process, or `None` if the process does not run this program.
fn command_of_process(id: u32) -> Option<Command> {
    let line = fs::read(format!("/proc/{id}/cmdline")).ok()?;
    let words = line.strip_suffix(b"\0")?.split(|byte| *byte == 0);
    let words: Vec<OsString> = words
        .map(|word| OsStr::from_bytes(word).to_owned())
        .collect();
    if !is_program_name(words.first()?) {
        return None;
    }
    Some(Arguments::of_words(words, true).ok()?.command)
}

/// Returns the address at which a program on this machine reaches a listener.
pub fn local_address(listener: SocketAddr) -> SocketAddr {
    match listener {
        SocketAddr::V4(address) if address.ip().is_unspecified() => {
            (Ipv4Addr::LOCALHOST, address.port()).into()
        }
        SocketAddr::V6(address) if address.ip().is_unspecified() => {
            (Ipv6Addr::LOCALHOST, address.port()).into()
        }
        _ => listener,
    }
}

/// Returns the URL for clients of a server that listens on `s3`. Blocks.
pub fn s3_url(config: &Config, s3: SocketAddr) -> String {
    let name = certified_name(&config.s3.tls_certificate_file).filter(|_| !s3.ip().is_loopback());
    match (config.server_public_url(), config.console.s3_url(), name) {
        ("", Some(proxy), _) => proxy.origin().to_owned(),
        ("", None, Some(name)) => config.s3.url(format_args!("{name}:{}", s3.port())),
        ("", None, None) => config.s3.url(external_address(s3)),
        (url, ..) => url.to_owned(),
    }
}

/// Returns the URL for browsers of a console that listens on `console`, with a remark if no browser can use it. Blocks.
pub fn console_url(config: &Config, console: SocketAddr) -> String {
    let certificate = &config.s3.tls_certificate_file;
    let name = certified_name(certificate).filter(|_| !console.ip().is_loopback());
    match (config.console.public_url(), name) {
        (Some(url), _) => url.to_string(),
        (None, _) if !config.console.pages => format!("http://{}", external_address(console)),
        (None, Some(name)) => config.s3.url(format_args!("{name}:{}", console.port())),
        (None, None)
            if certificate.as_os_str().is_empty() && !config.mode().serves_pages_without_tls() =>
        {
            let address = local_address(console);
            let remark = if address.ip().is_loopback() {
                ""
            } else {
                " (needs HTTPS or console.public_url)"
            };
            format!("http://{address}{remark}")
        }
        (None, None) => config.s3.url(external_address(console)),
    }
}

/// Returns an address at which other machines or containers reach a listener. Falls back to loopback if the
/// listener uses all interfaces, but the machine has no other IPv4 address.
pub fn external_address(listener: SocketAddr) -> SocketAddr {
    if !listener.ip().is_unspecified() {
        return listener;
    }
    let routes = fs::read_to_string("/proc/net/fib_trie").unwrap_or_default();
    first_own_address(&routes).map_or_else(
        || local_address(listener),
        |ip| (ip, listener.port()).into(),
    )
}

/// Returns the first address of this machine, other than loopback, in the content of `/proc/net/fib_trie`. That
/// file lists each address on a line of its own, followed by one line for each of its routes.
fn first_own_address(routes: &str) -> Option<Ipv4Addr> {
    let mut current: Option<Ipv4Addr> = None;
    routes.lines().map(str::trim).find_map(|line| {
        if let Some(address) = line.strip_prefix("|-- ") {
            current = address.parse().ok();
        }
        current.filter(|address| line == "/32 host LOCAL" && !address.is_loopback())
    })
}

/// Returns a host name in the certificate of a PEM file that other machines can use. Blocks.
fn certified_name(file: &Path) -> Option<String> {
    let content = fs::read(file).ok()?;
    let (_, pem) = x509_parser::pem::parse_x509_pem(&content).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let names = &certificate
        .subject_alternative_name()
        .ok()??
        .value
        .general_names;
    names.iter().find_map(|name| match name {
        GeneralName::DNSName(name) if *name != "localhost" && !name.starts_with('*') => {
            Some((*name).to_owned())
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_address_is_neither_loopback_nor_a_network() {
        let loopback = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 127.0.0.1\n        /32 host LOCAL\n";
        let bridge = "     |-- 172.17.0.0\n        /16 link UNICAST\n     |-- 172.17.0.2\n        /32 host LOCAL\n";
        assert_eq!(first_own_address(loopback), None);
        let found = first_own_address(&format!("{loopback}{bridge}"));
        assert_eq!(found, Some(Ipv4Addr::new(172, 17, 0, 2)));
    }

    #[test]
    fn console_without_tls_is_announced_at_an_address_that_gets_pages() {
        let url = |address: &str| console_url(&Config::default(), address.parse().unwrap());
        assert_eq!(url("0.0.0.0:9001"), "http://127.0.0.1:9001");
        assert!(url("10.0.0.7:9001").contains("needs HTTPS"));
    }
}
