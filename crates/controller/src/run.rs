//! The loop of passes, and its log.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_provisioning::managed::Inventory;
use cairn_runtime::SystemClock;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, JobResult, NoGroups, Outcome, Run};
use cairn_runtime::net::TcpListener;
use futures::future::{self, LocalBoxFuture};

use crate::cache::Cache;
use crate::health;
use crate::kubernetes::ApiServer;
use crate::names::Names;
use crate::options::Options;
use crate::pass::{Pass, Progress};
use crate::store::Store;

/// Shortest pause between two passes, so that a namespace which keeps changing its resources cannot load the store.
const BUSY_INTERVAL: Duration = Duration::from_millis(500);

/// Wait after a change for those that were made with it, such as the `Bucket` of an access.
const CHANGE_GRACE: Duration = Duration::from_millis(100);

/// Controller for one Kubernetes cluster and one store.
#[derive(Debug)]
pub struct Controller {
    options: Options,
    api: ApiServer,
    store: Store,
}

/// State of the loop of passes.
struct Passes<'a> {
    options: &'a Options,
    api: &'a ApiServer,
    store: Store,
    /// CA certificates of the endpoint, as they were last read.
    ca: Option<String>,
    /// Failures of the last pass, which are not logged again.
    failures: BTreeSet<String>,
}

impl Controller {
    /// Creates the controller, without any request.
    ///
    /// # Errors
    /// When an option is invalid.
    pub fn new(options: Options, api: ApiServer, store: Store) -> Result<Self> {
        options.check()?;
        Ok(Self {
            options,
            api,
            store,
        })
    }

    /// Runs passes until the future is dropped, which is safe at any time. Failed requests are logged and repeated.
    ///
    /// # Errors
    /// When the address for probes cannot be used.
    pub fn run(self) -> LocalBoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let Self {
                options,
                api,
                store,
            } = self;
            let is_ready = Cell::new(false);
            let cache = Cache::new();
            let mut passes = Passes {
                options: &options,
                api: &api,
                store,
                ca: None,
                failures: BTreeSet::new(),
            };
            let work = future::join(
                cache.follow(&api, &options),
                passes.repeat(&cache, &is_ready),
            );
            let Some(address) = options.health_address else {
                work.await;
                return Ok(());
            };
            let listener = TcpListener::bind(address)
                .await
                .with_context(|| format!("cannot listen on --health-address {address}"))?;
            future::join(health::serve(&listener, &is_ready), work).await;
            Ok(())
        })
    }
}

impl Passes<'_> {
    async fn repeat(&mut self, cache: &Cache, is_ready: &Cell<bool>) {
        let cluster_id = self.cluster_id().await;
        tracing::info!(
            name = self.options.name,
            cluster_id,
            "started the controller"
        );
        let names = Names::new(&self.options.name, &cluster_id);
        let interval = Interval::Pause(self.options.interval);
        let job =
            Job::new("apply resources", interval, NoGroups, DiskNeed::None).with_own_finding();
        let mut last_inventory: Option<Inventory> = None;
        let mut number = 0;
        let work = async |_: &mut Run| -> JobResult {
            let mut progress = Progress::default();
            progress.failures.extend(self.read_ca().await.err());
            let mut pass = Pass {
                options: self.options,
                names: &names,
                api: self.api,
                store: &mut self.store,
                ca: self.ca.as_deref(),
                number,
                now: SystemClock::shared().now(),
                progress,
            };
            let snapshot = pass.read(cache).await;
            is_ready.set(
                snapshot
                    .as_ref()
                    .is_some_and(|read| read.inventory.is_some()),
            );
            if let Some(mut snapshot) = snapshot {
                Box::pin(pass.apply(&mut snapshot, last_inventory.as_ref())).await;
                last_inventory = snapshot.inventory.or(last_inventory.take());
            }
            let failures = pass.progress.failures;
            number += 1;
            self.log(failures);
            let failure = self.failures.first();
            failure.map_or(Ok(Outcome::Done), |failure| Err(failure.as_str().into()))
        };
        job.repeat_locally(async || next_change(cache).await, work)
            .await;
    }

    /// Returns the id of the Kubernetes cluster, as soon as it is known.
    async fn cluster_id(&mut self) -> String {
        if let Some(id) = &self.options.cluster_id {
            return id.clone();
        }
        loop {
            match self.api.cluster_id().await {
                Ok(id) => return id,
                Err(error) => self.log([format!("read the id of the cluster: {error}")].into()),
            }
            tokio::time::sleep(self.options.interval).await;
        }
    }

    /// Reads the endpoint's CA certificates, which may have been renewed. A public CA needs no file.
    async fn read_ca(&mut self) -> Result<(), String> {
        let Some(file) = &self.options.endpoint_ca_file else {
            return Ok(());
        };
        self.ca = match tokio::fs::read_to_string(file).await {
            Ok(text) => (!text.is_empty()).then_some(text),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(format!("read {}: {error}", file.display())),
        };
        Ok(())
    }

    fn log(&mut self, failures: BTreeSet<String>) {
        for error in failures.difference(&self.failures) {
            tracing::warn!(error, "a step of the controller failed, and is repeated");
        }
        if failures.is_empty() && !self.failures.is_empty() {
            tracing::info!("all steps of the controller succeed again");
        }
        self.failures = failures;
    }
}

/// Waits until changed resources are due for a pass.
async fn next_change(cache: &Cache) {
    tokio::time::sleep(BUSY_INTERVAL).await;
    cache.changed().await;
    tokio::time::sleep(CHANGE_GRACE).await;
}
