//! Connections of a process to other roles: with mutual TLS if `[tls]` is configured, otherwise plain.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use cairn_cluster_client::reports::ReportedCertificate;
use cairn_config::{Config, Role};
use cairn_rpc::identity;
use cairn_rpc::socket::{self, Dialer, Incoming};
use cairn_rpc::tls::{Credentials, Tls};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_startup::certificate::{self, PemFiles};
use cairn_startup::system::sockets::cannot_listen;
use cairn_status::inspect::SelfChecks;

/// Interval at which the remaining lifetime of the certificate is checked.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Interval at which a warning about the expiry of the same certificate is repeated.
const EXPIRY_WARNING_INTERVAL: Duration = Duration::from_hours(1);

const SETTING: &str = "tls.certificate_file";

/// Factory of the dialer and the listener of a process.
pub(super) struct Transport {
    dialer: Dialer,
    tls: Option<Tls>,
    metrics: Metrics,
}

impl Transport {
    /// Loads the certificate, if one is configured. Tasks in `tasks` reload it when its files change, and warn
    /// before it expires.
    ///
    /// # Errors
    /// When the files cannot be read, or other processes would not accept them as this process's.
    pub(super) async fn load(
        config: &Config,
        role: Role,
        metrics: &Metrics,
        checks: &SelfChecks,
        tasks: &Tasks,
    ) -> Result<Self> {
        let role = match role {
            Role::Gateway => identity::Role::Gateway,
            Role::Meta => identity::Role::Meta,
            Role::Storage => identity::Role::Storage,
        };
        let tls = if config.tls.is_enabled() {
            Some(load_tls(config, role, metrics, checks, tasks).await?)
        } else {
            tracing::info!(
                "connections between roles are not encrypted, so nodes listen on loopback only; set \
                 tls.ca_file, tls.certificate_file and tls.key_file to use several machines"
            );
            None
        };
        Ok(Self {
            dialer: Dialer::new(metrics).with_tls(tls.clone()),
            tls,
            metrics: metrics.clone(),
        })
    }

    /// Returns the factory of channels to other roles.
    pub(super) fn dialer(&self) -> Dialer {
        self.dialer.clone()
    }

    /// Returns the certificates of this process, if it has any.
    pub(super) fn tls(&self) -> Option<Tls> {
        self.tls.clone()
    }

    /// Listens for other roles on `node.address`. Returns the bound address and the stream of connections.
    pub(super) async fn listen(&self, config: &Config) -> Result<(SocketAddr, Incoming)> {
        let listening = socket::listen(&config.node.address, &self.metrics).await;
        let failed = |error| cannot_listen(error, &config.node.address, "node.address");
        let (address, incoming) = listening.map_err(failed)?;
        Ok((address, incoming.with_tls(self.tls.clone())))
    }
}

async fn load_tls(
    config: &Config,
    role: identity::Role,
    metrics: &Metrics,
    checks: &SelfChecks,
    tasks: &Tasks,
) -> Result<Tls> {
    let section = &config.tls;
    let name = config.node.name.clone();
    let with_advice = |error: anyhow::Error| {
        anyhow!(
            "cannot use {} (tls.certificate_file) with {} (tls.key_file) and {} (tls.ca_file): {error:#}. \
             Correct these settings, or get new files with `cairn admin ca issue --directory CA_DIRECTORY \
             --role {} --node {name}`",
            section.certificate_file.display(),
            section.key_file.display(),
            section.ca_file.display(),
            role.name(),
        )
    };
    let paths = [
        &section.ca_file,
        &section.certificate_file,
        &section.key_file,
    ];
    let files = PemFiles::read(paths.map(Clone::clone)).await;
    let files = files.map_err(with_advice)?;
    let first = credentials(files.contents(), role, &name).map_err(with_advice)?;
    tracing::info!(certificate = %first.holder(), "connections between roles use mutual TLS");
    let expiry = metrics.gauge("cairn_rpc_certificate_expiry_time_seconds", &[]);
    let results = checks.clone();
    let publish = move |loaded: &Credentials| {
        let validity = loaded.validity();
        expiry.set(gauge_value(validity.not_after.as_secs()));
        results.set_certificate(ReportedCertificate {
            id: loaded.id(),
            is_between_authorities: loaded.is_between_authorities(),
            ..certificate::reported(SETTING, validity)
        });
    };
    publish(&first);
    let cluster = first.holder().cluster().to_owned();
    let tls = Tls::new(first);
    let in_use = tls.clone();
    files.watch("tls.*", checks, tasks, move |contents| {
        let renewed = credentials(contents, role, &name)?;
        let holder = renewed.holder();
        ensure!(
            holder.cluster() == cluster,
            "the certificate is for {holder}, but this process belongs to cluster {cluster}"
        );
        in_use.replace(renewed);
        publish(&in_use.credentials());
        Ok(())
    });
    tasks.spawn("warn of expiry", warn_of_expiry(tls.clone()));
    Ok(tls)
}

/// Reads the credentials of the process with this role and name.
fn credentials(
    [ca, certificate, key]: &[Vec<u8>; 3],
    role: identity::Role,
    name: &str,
) -> Result<Credentials> {
    let credentials = Credentials::new(ca, certificate, key)?;
    let holder = credentials.holder();
    ensure!(
        holder.covers(role, name),
        "the certificate is for {holder}, but this process is {} node {name}",
        role.name()
    );
    Ok(credentials)
}

/// Warns during the last tenth of the certificate's lifetime, and after it. Runs forever.
async fn warn_of_expiry(tls: Tls) {
    let clock = SystemClock::shared();
    let last_warning = None;
    let interval = Interval::ScaledBeat(EXPIRY_CHECK_INTERVAL);
    let job = Job::new(
        "check the expiry of the certificate",
        interval,
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    job.repeat(
        (tls, clock, last_warning),
        |(tls, clock, last_warning), _| {
            Box::pin(async move {
                let validity = tls.credentials().validity();
                let now = Duration::from_millis(clock.now().as_millis());
                let remaining = validity.not_after.saturating_sub(now);
                let lifetime = validity.not_after.saturating_sub(validity.not_before);
                let subject = (validity, remaining.is_zero());
                let is_repetition = last_warning.is_some_and(|(last, at)| {
                    last == subject && now.saturating_sub(at) < EXPIRY_WARNING_INTERVAL
                });
                if remaining <= lifetime / 10 && !is_repetition {
                    *last_warning = Some((subject, now));
                    if remaining.is_zero() {
                        tracing::error!(
                            "the certificate in tls.certificate_file has expired, so other processes refuse this one: \
                             renew it"
                        );
                    } else {
                        tracing::warn!(
                            remaining_hours = remaining.as_secs() / 3_600,
                            "the certificate in tls.certificate_file expires soon: renew it"
                        );
                    }
                }
                Ok(Outcome::Done)
            })
        },
    )
    .await;
}
