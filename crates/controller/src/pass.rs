//! One pass: reads Cairn and the cache, revokes, and then applies each resource on its own.

mod access;
mod bucket;
mod revocation;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use cairn_provisioning::managed::{Applied, Inventory};
use cairn_runtime::timer_now;
use cairn_types::time::Timestamp;

use crate::cache::Cache;
use crate::kubernetes::{ApiError, ApiServer};
use crate::names::Names;
use crate::options::Options;
use crate::plan::{Plan, is_served};
use crate::resource::access::Access;
use crate::resource::bucket::Bucket;
use crate::resource::status::{Problem, Status};
use crate::resource::{Resource, Spec};
use crate::store::{Store, StoreError};

/// Number of unchanged Secrets that a pass writes again, in turns, to undo their edits and deletions.
const SECRET_CHECKS: usize = 10;

/// Time that one pass spends on the statuses of one namespace, not counting the last write.
const WRITE_TIME_MAX: Duration = Duration::from_secs(2);

/// Inputs of one pass.
pub(crate) struct Pass<'a> {
    pub(crate) options: &'a Options,
    pub(crate) names: &'a Names,
    pub(crate) api: &'a ApiServer,
    pub(crate) store: &'a mut Store,
    /// CA certificates of the endpoint.
    pub(crate) ca: Option<&'a str>,
    /// Number of earlier passes of this process.
    pub(crate) number: u64,
    pub(crate) now: Timestamp,
    pub(crate) progress: Progress,
}

/// Results that a pass collects.
#[derive(Default)]
pub(crate) struct Progress {
    /// Failed requests, for the log.
    pub(crate) failures: BTreeSet<String>,
    /// Namespaces in which a write got no response, or that have used up their `WRITE_TIME_MAX`. Their further writes
    /// wait for the next pass, so that large resources or a slow webhook in one namespace do not hold up the others.
    stalled: BTreeSet<String>,
    /// Time that the writes of statuses have taken, by namespace.
    write_times: BTreeMap<String, Duration>,
    /// Results for the owners of buckets, by namespace.
    owners: BTreeMap<String, Result<(), Problem>>,
    /// Problems of the users and roles whose rights could not be reduced, by name.
    revocations: BTreeMap<String, Problem>,
    /// Buckets to which somebody may still have a right that must end.
    unrevoked_buckets: BTreeSet<String>,
}

/// Own resources, oldest first, and the state of Cairn before they were taken from the cache.
pub(crate) struct Snapshot {
    /// `None` if Cairn is unavailable.
    pub(crate) inventory: Option<Inventory>,
    buckets: Vec<Rc<Resource<Bucket>>>,
    accesses: Vec<Rc<Resource<Access>>>,
}

impl Pass<'_> {
    /// Reads both sides. Returns `None` unless both kinds were listed completely.
    pub(crate) async fn read(&mut self, cache: &Cache) -> Option<Snapshot> {
        let inventory = self.store.inventory(&self.names.manager, self.number).await;
        let inventory = inventory
            .inspect_err(|error| self.fail(format!("read the store: {error}")))
            .ok();
        self.progress.failures.extend(cache.buckets.failures());
        self.progress.failures.extend(cache.accesses.failures());
        Some(Snapshot {
            inventory,
            buckets: cache.buckets.resources()?,
            accesses: cache.accesses.resources()?,
        })
    }

    /// Removes the differences between both sides. `earlier` is the last inventory that an earlier pass has read.
    pub(crate) async fn apply(&mut self, snapshot: &mut Snapshot, earlier: Option<&Inventory>) {
        self.claim(&mut snapshot.buckets).await;
        self.claim(&mut snapshot.accesses).await;
        let Snapshot {
            inventory,
            buckets,
            accesses,
        } = &*snapshot;
        let Some(inventory) = inventory else {
            self.report_outage(snapshot, earlier).await;
            return;
        };
        let options = self.options;
        let mut plan = Plan::new(
            options,
            self.names,
            inventory,
            buckets.iter().map(Rc::as_ref),
            accesses.iter().map(Rc::as_ref),
        );
        self.revoke(&plan).await;
        self.limit_namespaces(&plan, inventory).await;
        for resource in buckets.iter().filter(|one| is_served(options, one)) {
            let result = self.apply_bucket(&mut plan, inventory, resource).await;
            let mut status = resource.status.clone();
            status.bucket_name = plan.has_bucket(resource).then(|| resource.bucket_name());
            let result = result.map_err(|problem| plan.mention_pause(resource, problem));
            self.report(resource, status, result.err()).await;
        }
        self.pause_expiries(&plan).await;
        let turns = accesses.len().div_ceil(SECRET_CHECKS) as u64;
        for (resource, position) in accesses.iter().zip(self.number..) {
            if is_served(options, resource) {
                let mut status = resource.status.clone();
                let is_due = position.is_multiple_of(turns);
                let result = self
                    .apply_access(&mut plan, resource, &mut status, is_due)
                    .await;
                self.report(resource, status, result.err()).await;
            }
        }
    }

    /// Writes the controller's name into resources that have none. Of several controllers, only one succeeds.
    async fn claim<S: Spec>(&mut self, resources: &mut [Rc<Resource<S>>]) {
        for resource in resources {
            if resource.controller().is_none()
                && self.options.rule(&resource.metadata.namespace).is_some()
            {
                let mut status = resource.status.clone();
                status.controller = Some(self.options.name.clone());
                if let Some(version) = self.write_status(resource, &status).await {
                    let resource = Rc::make_mut(resource);
                    resource.metadata.resource_version = version;
                    resource.status = status;
                }
            }
        }
    }

    /// Reports that Cairn is unavailable. The `earlier` inventory shows which accesses wait for a revocation.
    async fn report_outage(&mut self, snapshot: &Snapshot, earlier: Option<&Inventory>) {
        let options = self.options;
        let names = self.names;
        let buckets = snapshot.buckets.iter().map(Rc::as_ref);
        let accesses = snapshot.accesses.iter().map(Rc::as_ref);
        let plan = earlier.map(|inventory| {
            Plan::new(options, names, inventory, buckets.clone(), accesses.clone())
        });
        for resource in buckets.filter(|bucket| is_served(options, bucket)) {
            let problem = Problem::store_unavailable();
            self.report(resource, resource.status.clone(), Some(problem))
                .await;
        }
        for resource in accesses.filter(|access| is_served(options, access)) {
            let problem = match &plan {
                Some(plan) if plan.revokes_from(resource) => Problem::revocation_pending(),
                _ => Problem::store_unavailable(),
            };
            self.report(resource, resource.status.clone(), Some(problem))
                .await;
        }
    }

    /// Writes the status if it has changed, and then the events of the change.
    async fn report<S: Spec>(
        &mut self,
        resource: &Resource<S>,
        mut status: Status,
        problem: Option<Problem>,
    ) {
        let metadata = &resource.metadata;
        status.controller = Some(self.options.name.clone());
        let warning = resource.spec.as_ref().ok().and_then(S::warning);
        let has_warning = warning.is_some();
        status.conclude(
            metadata.generation,
            problem.map_or(Ok(warning), Err),
            self.now,
        );
        if status == resource.status || self.write_status(resource, &status).await.is_none() {
            return;
        }
        for event in status.events_since(&resource.status, has_warning) {
            tracing::info!(kind = S::KIND, resource = %metadata, reason = event.reason, detail = event.message, "changed the status of a resource");
            if let Err(error) = self.api.write_event::<S>(metadata, &event, self.now).await {
                self.fail_request("create an event", &metadata.namespace, &error);
            }
        }
    }

    async fn write_status<S: Spec>(
        &mut self,
        resource: &Resource<S>,
        status: &Status,
    ) -> Option<String> {
        let namespace = &resource.metadata.namespace;
        if self.progress.stalled.contains(namespace) {
            return None;
        }
        let began = timer_now();
        let written = self.api.write_status(resource, status).await;
        let spent = self.progress.write_times.entry(namespace.clone());
        let spent = spent.or_default();
        *spent += timer_now().saturating_duration_since(began);
        if *spent > WRITE_TIME_MAX {
            self.progress.stalled.insert(namespace.clone());
        }
        written
            .inspect_err(|error| self.fail_request("write a status", namespace, error))
            .ok()
    }

    /// Converts the error of a change for the status, which does not show the administrator's addresses.
    fn settle(&mut self, result: Result<Applied, StoreError>) -> Result<Applied, Problem> {
        result.map_err(|error| match error {
            StoreError::Refused(problem) => problem,
            StoreError::Unavailable(reason) => {
                self.fail(format!("change the store: {reason}"));
                Problem::store_unavailable()
            }
        })
    }

    fn fail_request(&mut self, action: &str, namespace: &str, error: &ApiError) {
        if matches!(error, ApiError::NoResponse(_)) {
            self.progress.stalled.insert(namespace.to_owned());
        }
        if !error.is_outdated() {
            self.fail(format!("{action} in the namespace {namespace}: {error}"));
        }
    }

    fn fail(&mut self, failure: String) {
        self.progress.failures.insert(failure);
    }
}
