//! Decisions about a `Bucket`: its name, the namespace's limits, and its settings.

use cairn_access_admin::buckets::QuotaLimits;
use cairn_policy::CannedPolicy;
use cairn_provisioning::declaration::bucket::{
    BucketSpec, CorsRule, ExpiryRule, LockSpec, PolicySpec, RetentionSpec, VersioningSpec,
};
use cairn_provisioning::managed::Owner;

use super::Plan;
use crate::resource::Resource;
use crate::resource::bucket::{Bucket, Cors, Expiry, Lock};
use crate::resource::status::{Problem, Reason};

impl Plan<'_> {
    /// Returns the user that owns the buckets of a namespace. It keeps each limit that the namespace's rule lacks.
    pub(crate) fn owner(&self, namespace: &str) -> Owner {
        let id = self.names.owner(namespace);
        let held = self.inventory.owners.iter().find(|owner| owner.id == id);
        let mut quota = held.map_or_default(|owner| owner.quota);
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
        Owner { id, quota }
    }

    /// Returns the bucket that a resource requires, without what `check_withheld` reports. While a namespace is suspended,
    /// its buckets have no expiry, because the team can neither correct a rule nor save the objects.
    pub(crate) fn bucket(&self, resource: &Resource<Bucket>) -> Result<BucketSpec, Problem> {
        let namespace = &resource.metadata.namespace;
        if !self.has_bucket(resource) {
            self.check_active(namespace)?;
            self.check_lock(resource)?;
        } else if self.check_active(namespace).is_err() {
            return Ok(BucketSpec {
                name: resource.bucket_name(),
                owner: Some(self.names.owner(namespace)),
                expiry: Some(Vec::new()),
                ..BucketSpec::default()
            });
        }
        let spec = resource.spec.as_ref().map_err(Problem::clone)?;
        resource
            .check_name()
            .map_err(|reason| Problem::new(Reason::InvalidSpec, reason))?;
        self.admit_bucket(resource)?;
        let may_lock = self.check_lock(resource).is_ok();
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
            lock: spec.lock.as_ref().filter(|_| may_lock).map(lock),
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
        self.check_active(&resource.metadata.namespace)?;
        self.check_lock(resource)?;
        if resource.requests_public() && !self.is_public(resource) {
            return Err(Problem::new(
                Reason::PublicAccessNotAllowed,
                "the bucket works, but is private: remove publicRead, or have the administrator allow public buckets in this namespace",
            ));
        }
        Ok(())
    }

    /// Counts a bucket against its namespace's limit. Only one that `exists` for certain can be granted.
    pub(crate) fn record_bucket(&mut self, resource: &Resource<Bucket>, exists: bool) {
        let name = resource.bucket_name();
        let namespace = &resource.metadata.namespace;
        if !self.owners.contains_key(&name) {
            self.usage_mut(namespace).buckets += 1;
            if exists {
                self.owners.insert(name, namespace.clone());
            }
        }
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
