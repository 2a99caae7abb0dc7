//! Servers that `cairn admin` calls, and their keys.
//!
//! The first of these applies: the options, `CAIRN_CLUSTER`, the cluster that this machine belongs to, and the
//! server of `local_server`.

mod cluster_file;
mod machines;

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use cairn_admin::storage_keys;
use cairn_admin_api::peer::AdminClient;
use cairn_config::{Environment, installed};
use cairn_runtime::text;

use crate::arguments::TargetArguments;
use crate::local_server::{LocalServer, service_keys};

/// Returns the client for a command that any gateway or metadata node can run. Blocks.
pub(crate) fn client(arguments: &TargetArguments) -> Result<AdminClient> {
    if names_process(arguments) {
        ensure!(
            arguments.cluster.is_none(),
            "--cluster cannot be combined with --console-address or --config"
        );
        return local(arguments);
    }
    let environment = Environment::of_process()?;
    match named_cluster(arguments, &environment) {
        Some(path) if path.is_dir() => return machines::of_directory(&path),
        Some(path) => return cluster_file::read(&path),
        None => {}
    }
    let settings = Path::new(installed::CLUSTER_DIRECTORY);
    let keys = service_keys(installed::CLUSTER_KEYS_FILE, &environment);
    ensure!(
        keys.as_ref()
            .is_none_or(|keys| keys.access_key != storage_keys::ACCESS_KEY),
        "a machine with only a storage node has no root keys: run the command on a machine with another role, or on \
         your own computer with --cluster"
    );
    keys.and_then(|keys| machines::of_member(settings, keys, &environment))
        .map_or_else(|| local(arguments), Ok)
}

/// Returns the client for `node prepare-stop`, which must never go on to another process. Blocks.
pub(crate) fn one_process(arguments: &TargetArguments) -> Result<AdminClient> {
    let has_cluster = named_cluster(arguments, &Environment::of_process()?).is_some();
    ensure!(
        arguments.cluster.is_none() && (names_process(arguments) || !has_cluster),
        "node prepare-stop concerns one process: name it with --config or --console-address, and leave out --cluster"
    );
    let mut client = local(arguments)?;
    let of_storage: Vec<_> = client.signers.iter().map(storage_keys::signer).collect();
    client.signers.extend(of_storage);
    Ok(client)
}

/// Returns the directory or file of the cluster that `client` would call; `None` for a process of this machine.
pub(crate) fn cluster_path(arguments: &TargetArguments) -> Result<Option<PathBuf>> {
    let named = named_cluster(arguments, &Environment::of_process()?);
    Ok(named.filter(|_| arguments.cluster.is_some() || !names_process(arguments)))
}

fn names_process(arguments: &TargetArguments) -> bool {
    arguments.console_address.is_some() || arguments.config.is_some()
}

fn named_cluster(arguments: &TargetArguments, environment: &Environment) -> Option<PathBuf> {
    let variable = environment.get("CLUSTER").map(text::unquote);
    arguments.cluster.clone().or(variable.map(PathBuf::from))
}

fn local(arguments: &TargetArguments) -> Result<AdminClient> {
    let server = LocalServer::find(arguments.config.as_deref())?;
    let (signers, are_keys_guessed) = server.signers()?;
    Ok(AdminClient {
        consoles: vec![arguments.console_address.unwrap_or(server.console()).into()],
        signers,
        are_keys_guessed,
    })
}
