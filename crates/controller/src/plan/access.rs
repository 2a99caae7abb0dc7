//! Decisions about a `BucketAccess`: its grants, and its keys or its role.

use std::collections::BTreeMap;

use cairn_access_admin::buckets::ROOT_NAME;
use cairn_access_admin::grants::{BucketFolder, Level};
use cairn_provisioning::managed::{BucketGrant, HeldPrincipal, Login, PrincipalSpec, TokenTrust};

use super::Plan;
use super::revocation::overlap;
use crate::resource::access::{Access, Reference};
use crate::resource::status::{Problem, Reason};
use crate::resource::{Metadata, Resource};

/// Maximum number of valid keys of one access.
const KEYS_MAX: usize = 8;

/// Audience of the tokens that a role accepts.
const AUDIENCE: &str = "sts.amazonaws.com";

/// User or role that an access gets.
#[derive(Debug)]
pub(crate) struct AccessPlan {
    pub(crate) principal: PrincipalSpec,
    /// Next value of the status field of this name.
    pub(crate) known_buckets: BTreeMap<String, String>,
    /// First reason why the principal has less than the resource requires.
    pub(crate) problem: Option<Problem>,
}

impl Plan<'_> {
    /// Returns the principal of an access. A new one is created only with all its grants.
    pub(crate) fn access(
        &self,
        resource: &Resource<Access>,
        spec: &Access,
    ) -> Result<AccessPlan, Problem> {
        let namespace = &resource.metadata.namespace;
        self.check_active(namespace)?;
        let mut plan = self.login(resource, spec)?;
        for reference in &spec.buckets {
            let level = reference.access.unwrap_or(Level::Read);
            let resolved = self.resolve(namespace, reference);
            let resolved = resolved.and_then(|grant| self.admit_grant(resource, grant));
            if let Some(key) = reference.resource(namespace) {
                let current = resolved.as_ref().ok().map(|grant| &grant.bucket);
                if let Some(name) = current.or_else(|| resource.status.known_buckets.get(&key)) {
                    plan.known_buckets.insert(key, name.clone());
                }
            }
            let problem = match resolved {
                Ok(grant) => {
                    let problem = (grant.level < level).then(|| only_read(&grant.bucket));
                    plan.principal.grants.push(grant);
                    problem
                }
                Err(problem) => Some(problem),
            };
            plan.problem = plan.problem.take().or(problem);
        }
        if self.has_principal(resource) {
            return Ok(plan);
        }
        if let Some(problem) = plan.problem {
            return Err(problem);
        }
        let limit = self.options.rule(namespace).map_or(0, |rule| rule.accesses);
        if self.usage(namespace).principals >= limit {
            let message = format!(
                "the namespace's limit of accesses is {limit}: delete one, or have the administrator raise the limit"
            );
            return Err(Problem::new(Reason::LimitReached, message));
        }
        Ok(plan)
    }

    /// Counts the principal of an access, which exists or may exist, against its namespace's limit.
    pub(crate) fn record_principal(&mut self, resource: &Resource<Access>) {
        if !self.has_principal(resource) {
            self.usage_mut(&resource.metadata.namespace).principals += 1;
        }
    }

    /// Returns the controller's keys of a user that the resource has not revoked, oldest generation first.
    pub(super) fn valid_keys(
        &self,
        held: &HeldPrincipal,
        resource: &Resource<Access>,
    ) -> Vec<String> {
        let mut keys: Vec<String> = held.keys.iter().map(|key| key.id.clone()).collect();
        keys.retain(|id| {
            let generation = self.names.generation(&resource.metadata, id);
            generation.is_some_and(|generation| resource.keeps_key(generation))
        });
        keys.sort();
        keys
    }

    /// Fails for a grant on a bucket of a suspended namespace, unless the access has that right already.
    fn admit_grant(
        &self,
        resource: &Resource<Access>,
        grant: BucketGrant,
    ) -> Result<BucketGrant, Problem> {
        let names = self.names.principals(&resource.metadata);
        let principals = names.iter().filter_map(|name| self.principal(name));
        let mut held = principals.flat_map(|principal| &principal.grants);
        if !self.inventory.suspended_owners.contains(&grant.owner)
            || held.any(|other| overlap(&grant, other).as_ref() == Some(&grant))
        {
            return Ok(grant);
        }
        let message = format!(
            "the owner of the bucket {} is suspended, and can give no further access",
            grant.bucket
        );
        Err(Problem::new(Reason::BucketNotShared, message))
    }

    /// Returns the principal without its grants.
    fn login(&self, resource: &Resource<Access>, spec: &Access) -> Result<AccessPlan, Problem> {
        let metadata = &resource.metadata;
        let (name, login, problem) = if let Some(account) = &spec.service_account {
            let issuer = self.options.issuer.as_deref().ok_or_else(|| {
                Problem::new(
                    Reason::PodIdentityDisabled,
                    "the store does not accept the tokens of service accounts: remove serviceAccount to get a key, or have the administrator give the controller an issuer",
                )
            })?;
            let trust = TokenTrust::new(issuer, &subject(metadata, account), AUDIENCE);
            (self.names.role(metadata), Login::Token(trust), None)
        } else {
            let (login, problem) = self.keys(resource, spec);
            (self.names.user(metadata), login, problem)
        };
        Ok(AccessPlan {
            principal: PrincipalSpec {
                name,
                label: metadata.namespace.clone(),
                grants: Vec::new(),
                login,
            },
            known_buckets: BTreeMap::new(),
            problem,
        })
    }

    fn keys(&self, resource: &Resource<Access>, spec: &Access) -> (Login, Option<Problem>) {
        let metadata = &resource.metadata;
        let held = self.principal(&self.names.user(metadata));
        let mut kept = held.map_or_default(|held| self.valid_keys(held, resource));
        let wanted = self.names.key(metadata, spec.key_generation);
        kept.retain(|id| *id != wanted);
        if kept.len() < KEYS_MAX {
            return (
                Login::Keys {
                    current: Some(wanted),
                    kept,
                },
                None,
            );
        }
        let message = format!(
            "the access has {KEYS_MAX} valid keys, so the Secret keeps the newest of them: raise revokeKeysBefore"
        );
        let current = kept.pop();
        (
            Login::Keys { current, kept },
            Some(Problem::new(Reason::TooManyKeys, message)),
        )
    }

    /// Returns the grant for an entry of `buckets`, whose level is at most the one that the owner allows.
    pub(super) fn resolve(
        &self,
        namespace: &str,
        reference: &Reference,
    ) -> Result<BucketGrant, Problem> {
        let (bucket, owner) = match reference.resource(namespace) {
            Some(key) => self.find_bucket(namespace, &key)?,
            None => (
                reference.bucket_name.clone().unwrap_or_default(),
                ROOT_NAME.to_owned(),
            ),
        };
        let allowed = self.consent(&owner, &bucket, namespace).ok_or_else(|| {
            let message = format!("the administrator does not share the bucket {bucket} with this namespace; for a Bucket resource, write name in place of bucketName");
            Problem::new(Reason::BucketNotShared, message)
        })?;
        let location = BucketFolder::new(&bucket, &reference.folder)
            .map_err(|error| Problem::new(Reason::InvalidSpec, error.to_string()))?;
        Ok(BucketGrant {
            bucket,
            folder: location.folder,
            level: allowed.min(reference.access.unwrap_or(Level::Read)),
            owner,
        })
    }

    /// Returns the name and the owner of the bucket of the resource `key`, if `namespace` may use it.
    fn find_bucket(&self, namespace: &str, key: &str) -> Result<(String, String), Problem> {
        let resource = self
            .buckets
            .get(key)
            .filter(|one| one.level_of(namespace).is_some());
        let is_local = key.split('/').next() == Some(namespace);
        match resource {
            Some(one) if self.has_bucket(one) => {
                Ok((one.bucket_name(), self.names.owner(&one.metadata.namespace)))
            }
            Some(_) => Err(Problem::new(
                Reason::BucketNotFound,
                format!("the Bucket {key} is not ready: its status has the reason"),
            )),
            None if is_local => Err(Problem::new(
                Reason::BucketNotFound,
                format!(
                    "there is no Bucket {key} in this store: create it, or write the name of the resource, not the name in S3"
                ),
            )),
            // The message does not disclose which resources another namespace has.
            None => Err(Problem::new(
                Reason::BucketNotShared,
                format!(
                    "the Bucket {key} does not exist, or does not list the namespace {namespace} in shareWith"
                ),
            )),
        }
    }
}

/// Returns the claim `sub` in the tokens of a service account.
pub(super) fn subject(metadata: &Metadata, account: &str) -> String {
    format!("system:serviceaccount:{}:{account}", metadata.namespace)
}

fn only_read(bucket: &str) -> Problem {
    let message = format!(
        "the bucket {bucket} is shared only for reading: write access: read, or have its owner allow more"
    );
    Problem::new(Reason::BucketNotShared, message)
}
