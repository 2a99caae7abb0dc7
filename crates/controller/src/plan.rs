//! All decisions of one pass. They follow from the options, the resources and the inventory, without input or output.

mod access;
mod bucket;
mod revocation;
mod secret;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cairn_access_admin::buckets::ROOT_NAME;
use cairn_access_admin::grants::Level;
use cairn_provisioning::managed::{HeldPrincipal, Inventory};

use crate::names::Names;
use crate::options::Options;
use crate::resource::Resource;
use crate::resource::access::Access;
use crate::resource::bucket::Bucket;
use crate::resource::status::{Problem, Reason};

pub(crate) use access::AccessPlan;
pub(crate) use secret::{Credentials, SecretContent};

/// State of Kubernetes and Cairn during one pass.
pub(crate) struct Plan<'a> {
    options: &'a Options,
    names: &'a Names,
    inventory: &'a Inventory,
    /// Each `Bucket` by `NAMESPACE/NAME`.
    buckets: BTreeMap<String, &'a Resource<Bucket>>,
    /// The `Bucket` that decides about a bucket, by `NAMESPACE/BUCKET`. Others with the same bucket have no effect.
    holders: BTreeMap<String, &'a Resource<Bucket>>,
    /// Each `BucketAccess` by the name of its user, and by that of its role.
    accesses: BTreeMap<String, &'a Resource<Access>>,
    principals: BTreeMap<&'a str, &'a HeldPrincipal>,
    /// Namespaces of the buckets that exist, by the name of the bucket.
    owners: BTreeMap<String, String>,
    /// Names of the buckets whose present resources Cairn has accepted in this pass.
    applied: BTreeSet<String>,
    /// Use of the limits, for each namespace that has a `Bucket` or something in Cairn.
    usage: BTreeMap<String, Usage>,
}

/// Numbers of the buckets and the principals that a namespace has, or may have after a request without a response.
#[derive(Clone, Copy, Default)]
struct Usage {
    buckets: usize,
    principals: usize,
}

/// Whether a resource is this controller's, or may become so. All others count as deleted.
pub(crate) fn is_own<S>(options: &Options, resource: &Resource<S>) -> bool {
    let is_chosen = resource
        .controller()
        .map_or(!options.is_named_only, |name| name == options.name);
    let metadata = &resource.metadata;
    let is_relevant =
        options.rule(&metadata.namespace).is_some() || resource.status.controller.is_some();
    is_chosen && is_relevant && metadata.deletion_timestamp.is_none()
}

/// Whether the controller applies a resource. An own resource that is not served can only lose rights.
pub(crate) fn is_served<S>(options: &Options, resource: &Resource<S>) -> bool {
    resource.controller() == Some(options.name.as_str())
        && options.rule(&resource.metadata.namespace).is_some()
}

impl<'a> Plan<'a> {
    /// Indexes the own resources. They must be complete, and include all for which the inventory has something.
    pub(crate) fn new(
        options: &'a Options,
        names: &'a Names,
        inventory: &'a Inventory,
        buckets: impl IntoIterator<Item = &'a Resource<Bucket>>,
        accesses: impl IntoIterator<Item = &'a Resource<Access>>,
    ) -> Self {
        let principals = inventory.principals.iter();
        let mut plan = Self {
            options,
            names,
            inventory,
            buckets: BTreeMap::new(),
            holders: BTreeMap::new(),
            accesses: BTreeMap::new(),
            principals: principals.map(|held| (held.name.as_str(), held)).collect(),
            owners: BTreeMap::new(),
            applied: BTreeSet::new(),
            usage: BTreeMap::new(),
        };
        for resource in buckets {
            plan.buckets.insert(resource.metadata.to_string(), resource);
            plan.usage_mut(&resource.metadata.namespace);
            let key = format!("{}/{}", resource.metadata.namespace, resource.bucket_name());
            let holder = plan.holders.entry(key).or_insert(resource);
            if seniority(resource) < seniority(holder) {
                *holder = resource;
            }
        }
        for resource in accesses {
            plan.accesses
                .insert(names.user(&resource.metadata), resource);
            plan.accesses
                .insert(names.role(&resource.metadata), resource);
            if plan.has_principal(resource) {
                plan.usage_mut(&resource.metadata.namespace).principals += 1;
            }
        }
        for held in &inventory.buckets {
            if let Some(namespace) = names.namespace(&held.owner) {
                plan.owners.insert(held.name.clone(), namespace.to_owned());
                plan.usage_mut(namespace).buckets += 1;
            }
        }
        plan
    }

    /// Returns the inventory's entry of a user or a role.
    pub(crate) fn principal(&self, name: &str) -> Option<&'a HeldPrincipal> {
        self.principals.get(name).copied()
    }

    fn has_principal(&self, resource: &Resource<Access>) -> bool {
        let names = self.names.principals(&resource.metadata);
        names.iter().any(|name| self.principal(name).is_some())
    }

    fn holder(&self, namespace: &str, bucket: &str) -> Option<&'a Resource<Bucket>> {
        self.holders.get(&format!("{namespace}/{bucket}")).copied()
    }

    /// Fails if the administrator has suspended a namespace. Cairn itself rejects the keys of such a namespace.
    fn check_active(&self, namespace: &str) -> Result<(), Problem> {
        let owner = self.names.owner(namespace);
        if self.inventory.suspended_owners.contains(&owner) {
            return Err(Problem::new(
                Reason::NamespaceSuspended,
                "the administrator has suspended this namespace in Cairn: its keys and roles do not work, and its resources can only give up rights",
            ));
        }
        Ok(())
    }

    /// Returns the highest level at which `namespace` may use a bucket of the owner with this id. A namespace that is
    /// not served may use none. Its keys stay, so that a mistake in the list of namespaces can be undone.
    fn consent(&self, owner: &str, bucket: &str, namespace: &str) -> Option<Level> {
        self.options.rule(namespace)?;
        if owner == ROOT_NAME {
            let shares = self.options.shares.iter();
            let shares =
                shares.filter(|share| share.bucket == bucket && share.namespace == namespace);
            return shares.map(|share| share.level).max();
        }
        self.holder(self.names.namespace(owner)?, bucket)?
            .level_of(namespace)
    }

    fn usage(&self, namespace: &str) -> Usage {
        self.usage.get(namespace).copied().unwrap_or_default()
    }

    fn usage_mut(&mut self, namespace: &str) -> &mut Usage {
        self.usage.entry(namespace.to_owned()).or_default()
    }
}

/// Returns a key that is lowest for the resource that has a bucket already, and otherwise for the oldest.
fn seniority(resource: &Resource<Bucket>) -> (bool, &str, &str) {
    let metadata = &resource.metadata;
    (
        resource.status.bucket_name.is_none(),
        &metadata.creation_timestamp,
        &metadata.name,
    )
}
