//! Decisions about a `Bucket`: its name, the namespace's limits, and its settings.

use cairn_access_admin::buckets::QuotaLimits;
use cairn_policy::CannedPolicy;
use cairn_provisioning::declaration::bucket::{
    BucketSpec, CorsRule, ExpiryRule, LockSpec, PolicySpec, RetentionSpec, VersioningSpec,
};
use cairn_provisioning::managed::{Change, HeldBucket, Owner};

use super::Plan;
use crate::resource::Resource;
use crate::resource::bucket::{Bucket, Cors, Expiry, Lock};
use crate::resource::status::{Problem, Reason};

impl Plan<'_> {
    /// Returns the user that owns the buckets of a namespace. It keeps each limit that the namespace's rule lacks.
    pub(crate) fn owner(&self, namespace: &str) -> Owner {
        let id = self.names.owner(namespace);
        let held = self.inventory.owners.iter().find(|owner| owner.id == id);
        let read_quota = held.map(|owner| owner.quota);
        let mut quota = read_quota.unwrap_or_default();
        if let Some(rule) = self.options.rule(namespace) {
            quota.bytes = rule.quota_bytes;
            if let Some(limit) = rule.objects {
                quota.objects = limit.max;
            }
            if let Some(limit) = rule.requests_per_second {
                quota.requests_per_second = limit.max;
            }
            if let Some(limit) = rule.bytes_per_second {
                quota.bytes_per_second = limit.max;
            }
        }
        Owner {
            id,
            quota,
            read_quota,
        }
    }

    /// Returns the bucket that a resource requires, without what `check_withheld` reports.
    pub(crate) fn bucket(&self, resource: &Resource<Bucket>) -> Result<BucketSpec, Problem> {
        let namespace = &resource.metadata.namespace;
        self.check_active(namespace)?;
        self.check_lock(resource)?;
        let spec = resource.spec.as_ref().map_err(Problem::clone)?;
        resource
            .check_name()
            .map_err(|reason| Problem::new(Reason::InvalidSpec, reason))?;
        self.admit_bucket(resource)?;
        let policy = if self.is_public(resource) {
            CannedPolicy::Download
        } else {
            CannedPolicy::None
        };
        Ok(BucketSpec {
            name: resource.bucket_name(),
            owner: Some(self.names.owner(namespace)),
            versioning: spec.versioning.map(|is_on| {
                if is_on {
                    VersioningSpec::Enabled
                } else {
                    VersioningSpec::Off
                }
            }),
            lock: spec.lock.as_ref().map(lock),
            policy: Some(PolicySpec::Canned(policy)),
            cors: Some(spec.cors.iter().map(cors_rule).collect()),
            expiry: Some(spec.expiry.iter().map(expiry_rule).collect()),
            quota: Some(QuotaLimits {
                bytes: spec.quota.bytes,
                objects: spec.quota.objects,
                ..QuotaLimits::default()
            }),
            ..BucketSpec::default()
        })
    }

    /// Fails if the bucket lacks a part of its resource that the administrator does not allow.
    pub(crate) fn check_withheld(&self, resource: &Resource<Bucket>) -> Result<(), Problem> {
        if resource.requests_public() && !self.is_public(resource) {
            return Err(Problem::new(
                Reason::PublicAccessNotAllowed,
                "the bucket works, but is private: remove publicRead, or have the administrator allow public buckets in this namespace",
            ));
        }
        Ok(())
    }

    /// Counts a bucket against its namespace's limit. Only one that `is_applied` for certain can be granted.
    pub(crate) fn record_bucket(&mut self, resource: &Resource<Bucket>, is_applied: bool) {
        let name = resource.bucket_name();
        let namespace = &resource.metadata.namespace;
        if is_applied {
            self.applied.insert(name.clone());
        }
        if !self.owners.contains_key(&name) {
            self.usage_mut(namespace).buckets += 1;
            if is_applied {
                self.owners.insert(name, namespace.clone());
            }
        }
    }

    /// Returns the changes that end the expiry of each bucket to which this pass has applied no resource, for whatever
    /// reason. The team may have changed the rules since, or may be unable to save its objects.
    pub(crate) fn expiry_pauses(&self) -> Vec<Change> {
        let is_paused = |held: &&HeldBucket| held.has_expiry && !self.applied.contains(&held.name);
        let pause = |held: &HeldBucket| {
            Change::Bucket(Box::new(BucketSpec {
                name: held.name.clone(),
                owner: Some(held.owner.clone()),
                expiry: Some(Vec::new()),
                ..BucketSpec::default()
            }))
        };
        let buckets = self.inventory.buckets.iter();
        buckets.filter(is_paused).map(pause).collect()
    }

    /// Adds a pause of the expiry to the problem of a resource that has a bucket, and may have rules for it.
    pub(crate) fn mention_pause(
        &self,
        resource: &Resource<Bucket>,
        mut problem: Problem,
    ) -> Problem {
        let has_no_rules = resource
            .spec
            .as_ref()
            .is_ok_and(|spec| spec.expiry.is_empty());
        let is_paused =
            self.has_bucket(resource) && !self.applied.contains(&resource.bucket_name());
        if is_paused && !has_no_rules && problem.reason != Reason::StoreUnavailable {
            problem
                .message
                .push_str("; meanwhile, no object of the bucket expires");
        }
        problem
    }

    /// Whether the bucket of a resource exists, and is this resource's.
    pub(crate) fn has_bucket(&self, resource: &Resource<Bucket>) -> bool {
        let name = resource.bucket_name();
        let metadata = &resource.metadata;
        let holder = self.holder(&metadata.namespace, &name);
        self.owners.get(&name) == Some(&metadata.namespace)
            && holder.is_some_and(|holder| holder.metadata.uid == metadata.uid)
    }

    pub(super) fn is_public(&self, resource: &Resource<Bucket>) -> bool {
        let rule = self.options.rule(&resource.metadata.namespace);
        resource.requests_public() && rule.is_some_and(|rule| rule.may_publish)
    }

    fn admit_bucket(&self, resource: &Resource<Bucket>) -> Result<(), Problem> {
        let name = resource.bucket_name();
        let namespace = &resource.metadata.namespace;
        if let Some(holder) = self.holder(namespace, &name)
            && holder.metadata.uid != resource.metadata.uid
        {
            let other = &holder.metadata.name;
            let message = format!(
                "the Bucket {other} in this namespace has the bucket {name}: delete one of the two resources"
            );
            return Err(Problem::new(Reason::BucketNameTaken, message));
        }
        let limit = self.options.rule(namespace).map_or(0, |rule| rule.buckets);
        match self.owners.get(&name) {
            Some(owner) if owner != namespace => Err(Problem::bucket_taken(&name)),
            None if self.usage(namespace).buckets >= limit => Err(Problem::new(
                Reason::LimitReached,
                format!(
                    "the namespace's limit of buckets is {limit}, including those of deleted resources: have the administrator delete a bucket or raise the limit"
                ),
            )),
            None => self.check_own_name(namespace, &name),
            Some(_) => Ok(()),
        }
    }

    /// Fails if a bucket would lock objects beyond the administrator's reach, without the administrator's consent.
    fn check_lock(&self, resource: &Resource<Bucket>) -> Result<(), Problem> {
        let namespace = &resource.metadata.namespace;
        let spec = resource.spec.as_ref().ok();
        let mode = spec.and_then(|spec| spec.lock.as_ref()?.mode.as_deref());
        let is_compliance = mode.is_some_and(|mode| mode.eq_ignore_ascii_case("compliance"));
        let rule = self.options.rule(namespace);
        if is_compliance && !rule.is_some_and(|rule| rule.may_lock_for_compliance) {
            return Err(Problem::new(
                Reason::LockNotAllowed,
                "nobody can lift a lock in the mode compliance: write governance, or have the administrator allow compliance in this namespace",
            ));
        }
        Ok(())
    }

    /// Fails for a default name of another namespace, and for a name outside the namespace's default names unless its
    /// rule allows those. Of the namespaces `shop` and `shop-eu`, the names that begin with `shop-eu-` are the latter's.
    fn check_own_name(&self, namespace: &str, name: &str) -> Result<(), Problem> {
        let rule = self.options.rule(namespace);
        let may_take_any_name = rule.is_some_and(|rule| rule.may_take_any_name);
        let mut starts = name
            .rmatch_indices('-')
            .filter_map(|(index, _)| name.get(..index));
        let is_known = |start: &&str| self.options.names(start) || self.usage.contains_key(*start);
        match starts.find(is_known) {
            Some(start) if start == namespace => Ok(()),
            None if may_take_any_name => Ok(()),
            Some(_) if may_take_any_name => Err(Problem::bucket_taken(name)),
            _ => Err(Problem::new(
                Reason::BucketNameTaken,
                format!(
                    "the administrator allows only names that begin with {namespace}-, and that are no default names of another namespace: create the resource again with another name or spec.bucketName"
                ),
            )),
        }
    }
}

fn lock(lock: &Lock) -> LockSpec {
    LockSpec::On(lock.mode.clone().map(|mode| RetentionSpec {
        mode,
        days: lock.days,
        years: lock.years,
    }))
}

fn cors_rule(rule: &Cors) -> CorsRule {
    CorsRule {
        id: None,
        allowed_origins: rule.allowed_origins.clone(),
        allowed_methods: rule.allowed_methods.clone(),
        allowed_headers: rule.allowed_headers.clone(),
        expose_headers: rule.expose_headers.clone(),
        max_age_seconds: rule.max_age_seconds,
    }
}

fn expiry_rule(rule: &Expiry) -> ExpiryRule {
    ExpiryRule {
        prefix: rule.prefix.clone(),
        days: rule.days,
        noncurrent_days: rule.noncurrent_days,
        keep_versions: rule.keep_versions,
        upload_days: rule.upload_days,
    }
}
