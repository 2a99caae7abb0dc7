//! `cairn controller`: its options, keys and signals.

use std::str::FromStr;

use anyhow::{Context, Result, anyhow, ensure};
use cairn_admin_api::peer::Signer;
use cairn_cli::arguments::ControllerArguments;
use cairn_config::{Aliases, Config, Environment, RootKeys};
use cairn_controller::{ApiServer, Controller, Options, Store};
use cairn_policy::SecretKey;
use cairn_startup::settings;
use cairn_startup::system::shutdown::EXIT_TIMEOUT;
use cairn_startup::system::signals::Signals;
use futures::StreamExt;

/// Runs the controller until SIGTERM or SIGINT.
pub(crate) fn run(arguments: &ControllerArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let config = Config::load(None, &environment)?;
    let options = options(arguments)?;
    let root = RootKeys::of_dev(&config, &environment, &Aliases::default())?.primary;
    ensure!(
        !root.is_default(),
        "set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY to the root keys of the store"
    );
    let signer = Signer {
        secret_key: SecretKey::new(root.secret_key.expose()),
        access_key: root.access_key,
        region: arguments.region.clone(),
    };
    let store = Store::new(
        &arguments.console_address,
        arguments.console_ca_file.clone(),
        signer,
    )?;
    let url = arguments
        .api_url()
        .context("this is not a pod of Kubernetes: name the cluster with --api-server")?;
    let api = ApiServer::new(&url, &arguments.service_account_directory)?;
    let controller = Controller::new(options, api, store)?;
    settings::start_logging(&config, &environment)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("start the runtime")?;
    let ended = runtime.block_on(async {
        let mut signals = Signals::of_process().context("install the signal handlers")?;
        tokio::select! {
            ended = controller.run() => ended,
            _ = signals.next() => Ok(()),
        }
    });
    runtime.shutdown_timeout(EXIT_TIMEOUT);
    ended
}

fn options(arguments: &ControllerArguments) -> Result<Options> {
    Ok(Options {
        name: arguments.name.clone(),
        cluster_id: arguments.cluster_id.clone(),
        is_named_only: arguments.named_only,
        namespaces: parse_all("--namespace", &arguments.namespace)?,
        shares: parse_all("--share", &arguments.share)?,
        issuer: arguments.issuer.clone(),
        endpoint: arguments.endpoint.clone(),
        endpoint_ca_file: arguments.endpoint_ca_file.clone(),
        region: arguments.region.clone(),
        interval: arguments.interval,
        health_address: arguments.health_address,
    })
}

fn parse_all<T: FromStr<Err = String>>(flag: &str, values: &[String]) -> Result<Vec<T>> {
    let parse =
        |typed: &String| T::from_str(typed).map_err(|reason| anyhow!("{flag} {typed}: {reason}"));
    values.iter().map(parse).collect()
}
