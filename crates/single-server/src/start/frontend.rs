//! The side of a server that faces its clients: the console, the gateway, and the readiness that they report.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_admin::Admin;
use cairn_admin::listener::{AdminListener, Probe};
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_cli::local_server::{local_address, s3_url};
use cairn_config::Config;
use cairn_federation::Federation;
use cairn_gateway::faults::Faults;
use cairn_gateway::{Gateway, OneServerOptions};
use cairn_request_log::AuditLog;
use cairn_runtime::Tasks;
use cairn_startup::context::ProcessContext;
use cairn_startup::gateway::GatewayParts;
use cairn_startup::gateway::web_pages::WebPages;
use cairn_startup::services::Services;
use cairn_startup::services::root_user;
use cairn_startup::settings;
use cairn_startup::system::sockets;
use tokio::sync::watch;

use super::init_directory::ScriptTarget;
use super::plan::Plan;
use super::setup::Setup;
use super::{banner, reaper};
use crate::composition::Roles;
use crate::replicas::Replicas;
use crate::test_controls::TestControls;

/// Timeout for the console's connections to end.
const CONSOLE_STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Parts of the server that face its clients. They exist before the metadata and the disks are opened.
pub(super) struct Frontend {
    s3_address: SocketAddr,
    console_address: SocketAddr,
    console: Arc<AdminListener>,
    pub(super) pages: Option<Arc<WebPages>>,
    probe: Probe,
    /// Metadata replicas that the probe checks. They are set when the start is complete.
    replicas: Arc<OnceLock<watch::Receiver<Replicas>>>,
    faults: Faults,
    audit: AuditLog,
    pub(super) s3_tasks: Tasks,
    console_tasks: Tasks,
}

impl Frontend {
    /// Starts the console, which reports `starting` until the server is ready.
    pub(super) async fn open_console(
        config: &Config,
        s3_address: SocketAddr,
        audit: AuditLog,
        context: &ProcessContext,
    ) -> Result<Self> {
        let options = "--console-address, --console-port or console.address";
        let listener = sockets::bind(config.console.address, options).await?;
        let console_address = listener.local_addr()?;
        let s3_tasks = context.tasks.child();
        let console_tasks = context.tasks.child();
        let replicas = Arc::new(OnceLock::new());
        let probe = readiness_probe(Arc::clone(&replicas), s3_tasks.clone());
        let console = AdminListener::for_one_server(
            context.metrics.clone(),
            Arc::clone(&probe),
            config.mode(),
            s3_address.port(),
        );
        console.protect_metrics(settings::metrics_access(config)?);
        let pages = WebPages::mount(config, &console);
        let serving = Arc::clone(&console).serve(listener, audit.clone(), console_tasks.clone());
        console_tasks.spawn_essential("console listener", serving);
        Ok(Self {
            s3_address,
            console_address,
            console,
            pages,
            probe,
            replicas,
            faults: Faults::default(),
            audit,
            s3_tasks,
            console_tasks,
        })
    }

    /// Creates the gateway, and enables the admin API and the test controls on the console.
    pub(super) fn create_gateway(
        &self,
        plan: &Plan,
        roles: &Roles,
        (services, admin): (&Services, &Admin),
        federation: Federation,
        context: &ProcessContext,
    ) -> Arc<Gateway> {
        let Plan {
            config,
            secrets,
            setup,
            ..
        } = plan;
        let controls = TestControls {
            is_enabled: config.dev.has_test_controls(&secrets.root),
            root_keys: secrets.root.all().map(root_user::key_pair).collect(),
            admin: admin.clone(),
            provisioner: setup.provisioner.clone(),
            faults: self.faults.clone(),
            initial_faults: setup.faults.clone(),
            tasks: self.console_tasks.clone(),
        }
        .into_handler();

        let s3_url = &s3_url(config, self.s3_address);
        roles.supervisor.status.send_modify(|status| {
            status.endpoint.clone_from(s3_url);
            status.region.clone_from(&config.s3.region);
        });
        self.console.open_controls(Arc::clone(&controls));
        let probe = Arc::clone(&self.probe);
        let options = OneServerOptions {
            is_ready: Arc::new(move || probe() == Readiness::Ready),
            is_in_memory: config.dev.in_memory,
            accepts_any_location: config.mode().accepts_any_location()
                && !config.is_set("s3.region"),
            creates_missing_buckets: config.dev.auto_create_buckets,
            cors_origins: config.cors_origins(&secrets.root),
            faults: self.faults.clone(),
            controls,
        };
        let extra_ports = config.dev.extra_ports.iter();
        let extra_addresses = extra_ports.map(|port| (self.s3_address.ip(), *port).into());
        let addresses = extra_addresses.chain([self.s3_address]).collect();
        let parts = GatewayParts {
            config,
            context,
            services,
            listener: &self.console,
            engine: &roles.engine,
            admin,
            remotes: &plan.remotes,
            audit: &self.audit,
            s3_url,
            pages: self.pages.as_deref(),
        };
        parts.start(addresses, federation, Some(options), &roles.consumer_tasks)
    }

    /// Runs the init scripts. Then lets the health checks succeed, and prints the banner.
    pub(super) async fn become_ready(
        &self,
        plan: &Plan,
        admin: &Admin,
        replicas: watch::Receiver<Replicas>,
    ) -> Result<()> {
        let config = &plan.config;
        let console = self.console_address;
        let target = ScriptTarget {
            config,
            endpoint: config.s3.url(local_address(self.s3_address)),
            console: local_address(console),
            root: &plan.secrets.root.primary,
        };
        let Setup {
            scripts,
            localstack_scripts,
            faults,
            ..
        } = &plan.setup;
        // Fault rules are meant for the tests, so they must not make an init script fail.
        let suspends_faults = scripts.len() + localstack_scripts.len() > 0 && !faults.is_empty();
        if suspends_faults {
            self.faults.replace(Vec::new());
        }
        for script in scripts {
            target.run(script).await?;
        }
        for script in localstack_scripts {
            target.attempt(script).await;
        }
        if suspends_faults {
            self.faults.replace(faults.clone());
        }
        reaper::start(&self.console_tasks).context("install the handler of SIGCHLD")?;
        tracing::info!(address = %console, web_pages = config.console.pages, "the console serves health checks (/-/ready), metrics (/metrics) and `cairn admin`");
        // Cannot fail, because the replicas are set only here.
        let _ = self.replicas.set(replicas);
        if config.mode().prints_status_in_banner() {
            banner::print_summary(plan, console, &admin.monitor.status().await);
        } else {
            banner::print(config, self.s3_address, console, plan.expects_rustfs);
        }
        Ok(())
    }

    /// Ends the console's connections, without a long wait for them.
    pub(super) async fn close_console(&self) {
        self.console_tasks.stop_and_join(CONSOLE_STOP_TIMEOUT).await;
    }
}

/// Creates the readiness probe. The process is ready when `replicas` has been set, the S3 API is not shutting
/// down, and the metadata groups have leaders.
fn readiness_probe(replicas: Arc<OnceLock<watch::Receiver<Replicas>>>, s3_tasks: Tasks) -> Probe {
    Arc::new(move || {
        if s3_tasks.is_stopping() {
            return Readiness::NotReady(NotReadyReason::Stopping);
        }
        match replicas.get() {
            None => Readiness::NotReady(NotReadyReason::Starting),
            Some(replicas) if replicas.borrow().is_ready() => Readiness::Ready,
            Some(_) => Readiness::NotReady(NotReadyReason::NoMetadataLeader),
        }
    })
}
