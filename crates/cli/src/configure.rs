//! Builds the configuration of a single server from all its sources.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use cairn_config::{Aliases, Config, Environment};
use cairn_types::mode::Mode;

use crate::arguments::{DevArguments, ServerArguments};

/// Data directory if none is configured.
const DEFAULT_DIRECTORY: &str = "cairn-data";

/// Loads the configuration of `cairn dev`. In rising order of precedence, its sources are the file, the aliases, the `CAIRN_`
/// variables and the command line. Blocks, but changes no file.
///
/// # Errors
/// When the file cannot be read, or a setting is unknown or invalid.
pub fn load(
    arguments: &DevArguments,
    environment: &Environment,
    aliases: &Aliases,
) -> Result<Config> {
    let mut config =
        Config::load_with_aliases(arguments.server.config.as_deref(), environment, aliases)?;
    apply_arguments(&mut config, &arguments.server);
    if let Some(file) = &arguments.faults {
        config.dev.faults_file.clone_from(file);
    }
    config.dev.in_memory |= arguments.in_memory;
    config.profile()?;
    if config.data_directories().is_empty() {
        config.set_data_directories(vec![PathBuf::from(DEFAULT_DIRECTORY)]);
    }
    if config.mode().takes_region_from_clients()
        && !config.is_set("s3.region")
        && let Some(region) = aliases.region_of_new_store()
    {
        region.clone_into(&mut config.s3.region);
    }
    place_console(&mut config, &arguments.server);
    if config.dev.container {
        config.dev.extra_ports.extend(aliases.expected_ports());
    }
    let taken = [config.s3.address.port(), config.console.address.port()];
    config.dev.extra_ports.retain(|port| !taken.contains(port));
    config.dev.extra_ports.sort_unstable();
    config.dev.extra_ports.dedup();
    Ok(config)
}

/// Like `load`, for `cairn serve`, which reads no aliases.
///
/// # Errors
/// Also when no directory is named, or a setting is meant for tests.
pub fn load_for_serve(arguments: &ServerArguments, environment: &Environment) -> Result<Config> {
    let mut config = Config::load(arguments.config.as_deref(), environment)?;
    apply_arguments(&mut config, arguments);
    config.profile()?;
    config.set_mode(Mode::Serve)?;
    config.check_one_server()?;
    ensure!(
        !config.data_directories().is_empty(),
        "name one directory for each disk, as in `cairn serve /srv/cairn`, or set serve.directories"
    );
    place_console(&mut config, arguments);
    Ok(config)
}

fn apply_arguments(config: &mut Config, arguments: &ServerArguments) {
    if !arguments.directories.is_empty() {
        config.set_data_directories(arguments.directories.clone());
    }
    if let Some(address) = arguments.address {
        config.s3.address = address;
    }
    if let Some(address) = arguments.console_address {
        config.console.address = address;
    }
    if let Some(address) = arguments.website_address {
        config.website.address = address.to_string();
    }
    if let Some(port) = arguments.port {
        config.s3.address.set_port(port);
    }
    if let Some(port) = arguments.console_port {
        config.console.address.set_port(port);
    }
    if let Some(profile) = &arguments.profile {
        config.set_profile(profile.clone());
    }
    if let Some(file) = &arguments.provision {
        config.set_server_provision_file(file.clone());
    }
    if !arguments.meta_directory.is_empty() {
        config
            .serve
            .meta_directories
            .clone_from(&arguments.meta_directory);
    }
    if let Some(file) = &arguments.master_key_file {
        config.cluster.master_key_file.clone_from(file);
    }
    config.storage.replace_lost |= arguments.replace_lost;
}

/// Adjusts the address of the console after all settings have been applied.
fn place_console(config: &mut Config, arguments: &ServerArguments) {
    let is_configured = config.is_set("console.address")
        || arguments.console_address.is_some()
        || arguments.console_port.is_some();
    let port = config.console.address.port();
    if config.mode().moves_console_off_s3_port()
        && !is_configured
        && port == config.s3.address.port()
    {
        config.console.address.set_port(port + 1);
    }
    // The console is never switched off completely, because `cairn healthcheck` and `cairn admin` need it.
    if !config.dev.expose_console {
        config.console.address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
}
