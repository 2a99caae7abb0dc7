//! Start of the S3 gateway, of the web pages and of the consumers of feeds, for `cairn gateway` and `cairn dev`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin::{Admin, Outbound};
use cairn_console::Pages;
use cairn_engine::Engine;
use cairn_events::Notifier;
use cairn_federation::Federation;
use cairn_feed::{Handler, Runner};
use cairn_gateway::{DevOptions, Gateway, GatewayConfig, Services};
use cairn_replication::{Dependencies, Replication};
use cairn_request_log::AuditLog;
use cairn_runtime::Tasks;
use cairn_types::namespace::feed::ConsumerKind;

use crate::clients::{Clients, ProcessContext};
use crate::config::Config;
use crate::remotes::Remotes;
use crate::root_iam::RootIam;
use crate::web_pages::WebPages;

/// Parts of a process on which its gateway builds.
pub(crate) struct GatewayParts<'a> {
    pub(crate) config: &'a Config,
    pub(crate) context: &'a ProcessContext,
    pub(crate) clients: &'a Clients,
    pub(crate) engine: &'a Engine,
    pub(crate) admin: &'a Admin,
    pub(crate) remotes: &'a Remotes,
    pub(crate) audit: &'a AuditLog,
    /// `None` if the pages are off.
    pub(crate) pages: Option<&'a WebPages>,
}

impl GatewayParts<'_> {
    /// Creates the gateway and starts its background work, without waiting for any request. `s3_addresses` are the
    /// bound addresses of the S3 API, the main one last. `dev` is `None` in a cluster.
    ///
    /// `tasks` must stop after the listeners and before the clients, because they store the last log lines and
    /// cursors at their stop.
    pub(crate) fn start(
        &self,
        s3_addresses: Vec<SocketAddr>,
        federation: Federation,
        dev: Option<DevOptions>,
        tasks: &Tasks,
    ) -> Arc<Gateway> {
        let (config, metrics) = (self.config, &self.context.metrics);
        let identities = self.admin.users.service();
        let notifier_config = config.notifier(self.remotes.targets.clone());
        let meta = self.clients.meta.clone();
        let notifier = Notifier::new(notifier_config, meta, identities.clone(), metrics.clone());
        let with_api = || {
            self.clients
                .gateway_identities(config, identities.clone(), federation.clone())
        };
        let services = Services {
            identities: with_api(),
            keys: self.admin.keys.clone(),
            remotes: self.remotes.replication.clone(),
            notifier: notifier.clone(),
        };
        let s3_port = s3_addresses.last().unwrap_or(&config.s3.address).port();
        let gateway_config = GatewayConfig {
            region: config.s3.region.clone(),
            dialect: config.s3.dialect.into(),
            domains: config.s3.domains.clone(),
            block_public_access: config.s3.block_public_access,
            signatures: config.s3.signatures(),
            idle_timeout: Duration::from_millis(config.s3.idle_timeout_ms),
            drain_delay: Duration::from_millis(config.s3.drain_delay_ms),
            active_storage: config.active_storage.for_gateway(s3_addresses),
            lifecycle_day: config.lifecycle.day(),
            console: config.console.origins(),
            dev,
        };
        let (engine, clock) = (self.engine.clone(), Arc::clone(&self.context.clock));
        let gateway = Gateway::new(engine, services, gateway_config, clock, metrics.clone());
        let gateway =
            Arc::new(gateway.with_logs(self.audit.clone(), config.access_log.for_gateway()));
        gateway.watch_limits(tasks);
        let replication = self.start_consumers(&gateway, notifier, tasks);
        self.admin.outbound.get_or_init(|| Outbound {
            targets: self.remotes.targets.clone(),
            replication,
            failures: gateway.recent_failures(),
            iam: Box::new(RootIam {
                identities: with_api(),
                clock: Arc::clone(&self.context.clock),
            }),
        });
        if let Some(pages) = self.pages {
            pages.open(self.create_pages(&gateway, s3_port, federation));
        }
        gateway
    }

    fn create_pages(
        &self,
        gateway: &Arc<Gateway>,
        s3_port: u16,
        federation: Federation,
    ) -> Arc<Pages> {
        let Config { console, s3, .. } = self.config;
        let config = cairn_console::Config {
            public_url: console.public_url(),
            s3_url: console.s3_url(),
            s3_port,
            s3_has_tls: !s3.tls_certificate_file.as_os_str().is_empty(),
            region: s3.region.clone(),
            cluster_id: self
                .clients
                .topology
                .current()
                .topology()
                .cluster
                .to_string(),
        };
        let services = cairn_console::Services {
            gateway: Arc::clone(gateway),
            admin: self.admin.clone(),
            audit: self.audit.clone(),
            identities: self.admin.users.service().clone(),
            federation,
            buckets: self.engine.buckets().clone(),
            meta: self.clients.meta.clone(),
            clock: Arc::clone(&self.context.clock),
        };
        Pages::new(config, services)
    }

    fn start_consumers(
        &self,
        gateway: &Arc<Gateway>,
        notifier: Notifier,
        tasks: &Tasks,
    ) -> Replication {
        let root = &self.admin.users.service().config().root;
        let replication = Replication::new(Dependencies {
            engine: self.engine.clone(),
            keys: self.admin.keys.clone(),
            remotes: self.remotes.replication.clone(),
            local: Arc::<Gateway>::clone(gateway),
            root_owner: root.identity.id.to_string(),
            metrics: self.context.metrics.clone(),
        });
        notifier.start(tasks);
        let logs = gateway.start_access_logs(tasks);
        let handlers: [(_, Arc<dyn Handler>); 4] = [
            (ConsumerKind::Notification, Arc::new(notifier)),
            (ConsumerKind::Replication, Arc::new(replication.clone())),
            (ConsumerKind::Journal, Arc::clone(&logs)),
            (ConsumerKind::AccessLog, logs),
        ];
        let runner = Runner {
            meta: self.clients.meta.clone(),
            handlers: BTreeMap::from(handlers),
        };
        cairn_feed::start(runner, tasks);
        replication
    }
}
