//! Finds the console and the keys of the server on this machine, for `cairn healthcheck` and `cairn admin`.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use anyhow::Result;
use cairn_admin::peer::Signer;
use cairn_config::{Aliases, Config, Environment, RootCredentials, RootKeys};
use cairn_policy::SecretKey;
use x509_parser::extensions::GeneralName;

use crate::arguments::{Arguments, Command, DevArguments, ServerArguments, is_program_name};
use crate::configure;

/// Configuration that a server has if it was started with the same environment as this process.
pub(crate) struct LocalServer {
    config: Config,
    environment: Environment,
    aliases: Aliases,
}

impl LocalServer {
    /// Reads the server's configuration from `file` and the environment. In a container, if no file is given,
    /// the server's command line is read too. Blocks.
    pub(crate) fn find(file: Option<&Path>) -> Result<Self> {
        let environment = Environment::of_process()?;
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
        let signers = pairs.into_iter().map(|pair| Signer {
            secret_key: SecretKey::new(pair.secret_key.expose()),
            access_key: pair.access_key,
            region: self.config.s3.region.clone(),
        });
        Ok((signers.collect(), are_guessed))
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

/// Returns a host name in the certificate of a PEM file that other machines can use. Blocks.
pub fn certified_name(file: &Path) -> Option<String> {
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
