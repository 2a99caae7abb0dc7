//! Rights that must end. They are changes of their own, so that no invalid or refused setting can keep a right alive.

use std::collections::BTreeMap;

use cairn_policy::CannedPolicy;
use cairn_provisioning::declaration::bucket::{BucketSpec, PolicySpec};
use cairn_provisioning::managed::{
    BucketGrant, Change, HeldBucket, HeldPrincipal, Login, PrincipalSpec,
};

use super::Plan;
use super::access::subject;
use crate::resource::Resource;
use crate::resource::access::{Access, BUCKETS_MAX};

/// Maximum number of grants after a reduction: one for each folder of the earlier and of the current resource.
const GRANTS_MAX: usize = 2 * BUCKETS_MAX;

impl Plan<'_> {
    /// Returns the changes that remove principals, grants, keys and public access. None of them adds a right.
    pub(crate) fn revocations(&self) -> Vec<Change> {
        let principals = self
            .inventory
            .principals
            .iter()
            .filter_map(|held| self.reduce(held));
        let buckets = self
            .inventory
            .buckets
            .iter()
            .filter_map(|held| self.close(held));
        principals.chain(buckets).collect()
    }

    /// Whether one of the revocations concerns the user or the role of an access.
    pub(crate) fn revokes_from(&self, resource: &Resource<Access>) -> bool {
        let names = self.names.principals(&resource.metadata);
        let mut held = names.iter().filter_map(|name| self.principal(name));
        held.any(|principal| self.reduce(principal).is_some())
    }

    /// Returns the buckets that an access still reaches after the revocations.
    pub(crate) fn remaining_buckets(&self, resource: &Resource<Access>) -> Vec<String> {
        let mut buckets = Vec::new();
        for name in self.names.principals(&resource.metadata) {
            let Some(held) = self.principal(&name) else {
                continue;
            };
            let grants = match self.reduce(held) {
                None => held.grants.clone(),
                Some(Change::Principal(reduced)) => reduced.grants,
                Some(_) => Vec::new(),
            };
            buckets.extend(grants.into_iter().map(|grant| grant.bucket));
        }
        buckets.sort();
        buckets.dedup();
        buckets
    }

    /// Ends a bucket's public access.
    fn close(&self, held: &HeldBucket) -> Option<Change> {
        let namespace = self.names.namespace(&held.owner)?;
        let holder = self.holder(namespace, &held.name);
        if !held.has_policy || holder.is_some_and(|holder| self.is_public(holder)) {
            return None;
        }
        Some(Change::Bucket(Box::new(BucketSpec {
            name: held.name.clone(),
            owner: Some(held.owner.clone()),
            policy: Some(PolicySpec::Canned(CannedPolicy::None)),
            ..BucketSpec::default()
        })))
    }

    fn reduce(&self, held: &HeldPrincipal) -> Option<Change> {
        let absent = || Some(Change::AbsentPrincipal(held.name.clone()));
        let Some(resource) = self.accesses.get(&held.name) else {
            return absent();
        };
        let metadata = &resource.metadata;
        let is_role = held.name == self.names.role(metadata);
        if self.is_replaced(held, resource, is_role) {
            return absent();
        }
        let references = resource.references().iter();
        let allowed: Vec<BucketGrant> = references
            .filter_map(|reference| self.resolve(&metadata.namespace, reference).ok())
            .collect();
        let kept = self.valid_keys(held, resource);
        let has_only_allowed = held.grants.iter().all(|grant| {
            allowed
                .iter()
                .any(|other| overlap(grant, other).as_ref() == Some(grant))
        });
        if has_only_allowed && kept.len() == held.keys.len() {
            return None;
        }
        let login = match &held.trust {
            Some(trust) => Login::Token(trust.clone()),
            // A trust policy that was edited by hand cannot be repeated.
            None if is_role => return absent(),
            None => Login::Keys {
                current: None,
                kept,
            },
        };
        Some(Change::Principal(PrincipalSpec {
            name: held.name.clone(),
            label: held.label.clone(),
            grants: intersection(&held.grants, &allowed),
            login,
        }))
    }

    /// Whether the resource requires another principal. A user stays until the role that follows it exists. The role of
    /// a service account that is no longer named ends at once, and its sessions with it.
    fn is_replaced(
        &self,
        held: &HeldPrincipal,
        resource: &Resource<Access>,
        is_role: bool,
    ) -> bool {
        let metadata = &resource.metadata;
        match resource.service_account() {
            Some(account) if is_role => {
                let trust = held.trust.as_ref();
                trust.is_some_and(|trust| trust.subject != subject(metadata, account))
            }
            Some(_) => self.principal(&self.names.role(metadata)).is_some(),
            None => is_role,
        }
    }
}

/// Returns the rights that both lists give, with one grant for each folder. Rights beyond [`GRANTS_MAX`] grants end too.
fn intersection(held: &[BucketGrant], allowed: &[BucketGrant]) -> Vec<BucketGrant> {
    let mut by_folder: BTreeMap<(String, String), BucketGrant> = BTreeMap::new();
    for grant in held {
        for part in allowed.iter().filter_map(|other| overlap(grant, other)) {
            let level = part.level;
            let kept = by_folder
                .entry((part.bucket.clone(), part.folder.clone()))
                .or_insert(part);
            kept.level = kept.level.max(level);
        }
    }
    by_folder.into_values().take(GRANTS_MAX).collect()
}

/// Returns the rights that both grants give.
pub(super) fn overlap(a: &BucketGrant, b: &BucketGrant) -> Option<BucketGrant> {
    let (outer, inner) = if a.folder.len() <= b.folder.len() {
        (a, b)
    } else {
        (b, a)
    };
    let is_nested =
        a.bucket == b.bucket && a.owner == b.owner && inner.folder.starts_with(&outer.folder);
    is_nested.then(|| BucketGrant {
        level: a.level.min(b.level),
        ..inner.clone()
    })
}
