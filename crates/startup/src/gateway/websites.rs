//! Listeners and settings of static websites, for `cairn gateway` and for a single server.

use std::sync::Arc;

use anyhow::Result;
use cairn_config::Config;
use cairn_gateway::listen::{self, ConnectionSlots, Listener, ListenerKind};
use cairn_gateway::{Gateway, Websites};
use cairn_runtime::Tasks;
use cairn_s3::route::Addressing;
use cairn_status::inspect::SelfChecks;
use futures::future::BoxFuture;

use crate::certificate;
use crate::gateway::trusted_proxies;
use crate::system::sockets;

/// Binds the configured addresses. A task in `tasks` follows the changes of the certificates.
///
/// # Errors
/// When an address is invalid or cannot be bound, or `website.certificate_directory` cannot be read.
pub fn bind<'a>(
    config: &'a Config,
    checks: &'a SelfChecks,
    tasks: &'a Tasks,
) -> BoxFuture<'a, Result<Vec<Listener>>> {
    Box::pin(async move {
        let [plain, secure] = config.website.addresses()?;
        let tls = match secure {
            Some(_) => Some(
                certificate::directory::load(&config.website.certificate_directory, checks, tasks)
                    .await?,
            ),
            None => None,
        };
        let mut listeners = Vec::new();
        for (address, setting, tls) in [
            (plain, "website.address", None),
            (secure, "website.tls_address", tls),
        ] {
            let Some(address) = address else { continue };
            let socket = sockets::bind(address, setting).await?;
            let address = socket.local_addr()?;
            tracing::info!(%address, https = tls.is_some(), "listening for visitors of websites");
            listeners.push(
                Listener::new(socket, tls)
                    .with_proxies(trusted_proxies(&config.s3))
                    .with_kind(ListenerKind::Website),
            );
        }
        Ok(listeners)
    })
}

/// Serves websites with at most half of the `slots`, so that visitors cannot lock out the clients of the S3 API.
pub fn serve(
    listeners: Vec<Listener>,
    gateway: &Arc<Gateway>,
    slots: &ConnectionSlots,
    tasks: &Tasks,
) {
    let slots = slots.half();
    for listener in listeners {
        let serving = listen::serve(listener, Arc::clone(gateway), slots.clone(), tasks.clone());
        tasks.spawn_essential_until_done("website listener", serving);
    }
}

/// Converts the settings of websites for the gateway. No website may take the host names of the console.
pub(crate) fn for_gateway(
    Config {
        website, console, ..
    }: &Config,
) -> Websites {
    let reserved = console.public_url().into_iter().chain(console.s3_url());
    Websites {
        domains: Addressing::new(website.domains.clone()),
        link_domain: website.domains.first().cloned(),
        entrance: website.entrance(),
        redirects_to_https: website.redirect_to_https,
        reserved_hosts: reserved.map(|url| url.authority().to_owned()).collect(),
    }
}
