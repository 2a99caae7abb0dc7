//! Steps for one `BucketAccess`: the owner of its namespace, its user or role, and then its Secret.

use cairn_provisioning::managed::{Applied, Change, Login, PrincipalSpec};
use serde_json::Value;

use super::Pass;
use crate::kubernetes::ApiError;
use crate::names::digest;
use crate::plan::{AccessPlan, Credentials, Plan, SecretContent};
use crate::resource::Resource;
use crate::resource::access::Access;
use crate::resource::status::{Problem, Reason, Status};
use crate::store::StoreError;

impl Pass<'_> {
    /// Applies an access, and records the finished steps in `status`. If `is_due`, writes even an unchanged Secret.
    pub(super) async fn apply_access(
        &mut self,
        plan: &mut Plan<'_>,
        resource: &Resource<Access>,
        status: &mut Status,
        is_due: bool,
    ) -> Result<(), Problem> {
        self.check_revocation(resource, status)?;
        let spec = resource
            .spec
            .as_ref()
            .map_err(|problem| describe_unapplied(plan, resource, problem, status))?;
        let AccessPlan {
            principal,
            known_buckets,
            problem,
        } = plan
            .access(resource, spec)
            .map_err(|problem| describe_unapplied(plan, resource, &problem, status))?;
        self.apply_owner(plan, &resource.metadata.namespace).await?;
        let held = plan.principal(&principal.name);
        let change = Change::Principal(principal.clone());
        let result = self.store.ensure(&self.names.manager, change, held).await;
        if !matches!(result, Err(StoreError::Refused(_))) {
            plan.record_principal(resource);
        }
        let applied = self.settle(result)?;
        status.known_buckets = known_buckets;
        describe(&principal, &applied, status);
        let missing_bucket = applied.missing_buckets.first();
        let problem = problem.or_else(|| missing_bucket.map(|bucket| missing(bucket)));
        // An application must not start before it has all its buckets. Later, it still needs its new keys.
        if problem.is_none() || status.secret_name.is_some() {
            let credentials =
                credentials(principal.login, applied).ok_or_else(Problem::store_unavailable)?;
            let content = SecretContent {
                options: self.options,
                ca: self.ca,
                credentials: &credentials,
                known_buckets: &status.known_buckets,
            };
            let secret = content.object(resource, spec);
            let name = resource.secret_name(spec);
            self.write_secret(&resource.metadata.namespace, name, &secret, status, is_due)
                .await?;
            (status.access_key, status.role_arn) = match credentials {
                Credentials::Key { id, .. } => (Some(id), None),
                Credentials::Role { arn } => (None, Some(arn)),
            };
        }
        problem.map_or(Ok(()), Err)?;
        match &spec.service_account {
            // One check finds a misspelled name; a check in each pass would only load the API server.
            Some(account) if !resource.status.is_ready(resource.metadata.generation) => {
                self.check_service_account(&resource.metadata.namespace, account)
                    .await
            }
            _ => Ok(()),
        }
    }

    /// Fails if this pass could not reduce the rights of an access.
    fn check_revocation(
        &self,
        resource: &Resource<Access>,
        status: &mut Status,
    ) -> Result<(), Problem> {
        let names = self.names.principals(&resource.metadata);
        let Some(problem) = names
            .iter()
            .find_map(|name| self.progress.revocations.get(name))
        else {
            return Ok(());
        };
        if problem.reason == Reason::AccessEnded {
            status.buckets = None;
        }
        Err(problem.clone())
    }

    async fn check_service_account(&mut self, namespace: &str, name: &str) -> Result<(), Problem> {
        let mut message = format!(
            "Kubernetes does not report whether the service account {name} exists; the administrator finds the cause in the controller's log"
        );
        if !self.progress.stalled.contains(namespace) {
            match self.api.lacks_service_account(namespace, name).await {
                Ok(false) => return Ok(()),
                Ok(true) => {
                    message = format!(
                        "this namespace has no service account {name}: create it, or correct serviceAccount"
                    );
                }
                Err(error) => self.fail_request("read a service account", namespace, &error),
            }
        }
        Err(Problem::new(Reason::ServiceAccountNotFound, message))
    }

    async fn write_secret(
        &mut self,
        namespace: &str,
        name: &str,
        secret: &Value,
        status: &mut Status,
        is_due: bool,
    ) -> Result<(), Problem> {
        let hash = format!("{:.16}", digest(&secret.to_string()));
        let is_written = status.secret_digest.as_ref() == Some(&hash);
        if is_written && !is_due {
            return Ok(());
        }
        if self.progress.stalled.contains(namespace) {
            // The status is not written either.
            return Err(Problem::new(
                Reason::SecretNotWritten,
                "Kubernetes does not respond",
            ));
        }
        let error = match self.api.write_secret(namespace, name, secret).await {
            Ok(version) => {
                status.secret_name = Some(name.to_owned());
                status.secret_version = Some(version);
                status.secret_digest = Some(hash);
                return Ok(());
            }
            Err(error) => error,
        };
        let problem = match &error {
            ApiError::Refused { fields, .. } if fields.iter().any(|field| field == "type") => {
                Problem::new(
                    Reason::SecretConflict,
                    format!(
                        "a Secret {name} exists that is not this access's: set secret.name, or delete that Secret if no other access or application uses it"
                    ),
                )
            }
            // OpenShift lets only those change the owners of a Secret who may delete it.
            ApiError::Refused { message, .. } if message.contains("cannot set an ownerRef") => {
                Problem::new(
                    Reason::SecretNotWritten,
                    format!(
                        "the Secret {name} has lost its owner, as after a restore: delete it, and the controller creates it again"
                    ),
                )
            }
            ApiError::Refused {
                status: code,
                message,
                ..
            } if matches!(code.as_u16(), 400 | 403 | 413 | 422) => {
                Problem::new(Reason::SecretNotWritten, message)
            }
            _ => {
                self.fail_request("write a Secret", namespace, &error);
                if is_written {
                    return Ok(());
                }
                Problem::new(Reason::SecretNotWritten, error.to_string())
            }
        };
        status.secret_digest = None;
        Err(problem)
    }
}

/// Records the buckets that are left to an access which cannot be applied. Returns its problem, which reports the loss of
/// the last one.
fn describe_unapplied(
    plan: &Plan<'_>,
    resource: &Resource<Access>,
    problem: &Problem,
    status: &mut Status,
) -> Problem {
    let remaining = plan.remaining_buckets(resource);
    status.buckets = (!remaining.is_empty()).then(|| remaining.join(","));
    if remaining.is_empty() && status.secret_name.is_some() {
        return Problem::new(
            problem.reason,
            format!("the access has ended: {}", problem.message),
        );
    }
    problem.clone()
}

/// Records the granted buckets and the number of earlier keys.
fn describe(principal: &PrincipalSpec, applied: &Applied, status: &mut Status) {
    let mut granted: Vec<&str> = Vec::new();
    for grant in &principal.grants {
        if !applied.missing_buckets.contains(&grant.bucket)
            && !granted.contains(&grant.bucket.as_str())
        {
            granted.push(&grant.bucket);
        }
    }
    status.buckets = (!granted.is_empty()).then(|| granted.join(","));
    status.old_keys = match &principal.login {
        Login::Keys { kept, .. } => Some(kept.len()),
        Login::Token(_) => None,
    };
}

fn credentials(login: Login, applied: Applied) -> Option<Credentials> {
    Some(match login {
        Login::Keys { current, .. } => Credentials::Key {
            id: current?,
            secret: applied.secret_key?,
        },
        Login::Token(_) => Credentials::Role { arn: applied.arn? },
    })
}

fn missing(bucket: &str) -> Problem {
    let message = format!(
        "the bucket {bucket} does not exist in Cairn, or has another owner than the one who shares it"
    );
    Problem::new(Reason::BucketNotFound, message)
}
