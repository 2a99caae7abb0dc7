//! Denials that a bucket's settings must not get around: lifecycle rules delete, and notifications and logs reveal
//! and write, long after the request that has stored them.

use std::collections::BTreeSet;

use cairn_policy::Action;
use cairn_policy::authorization::{Decision, DenyReason, key_below};
use cairn_types::name::BucketName;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;

impl BucketAccess {
    /// Rejects a caller who is explicitly denied an action on objects below its prefix. Tries the key `PREFIX*`, and
    /// each pattern that a policy withholds, taken literally. Conditions see an object without tags.
    ///
    /// # Errors
    /// `AccessDenied`, or the metadata is unavailable.
    pub(crate) async fn refuse_denied(
        &self,
        effects: &BTreeSet<(Action, &str)>,
    ) -> Result<(), ApiError> {
        self.fresh_rules().await?;
        // The values of policy variables do not depend on the action.
        let any_check = PermissionCheck::on_bucket(Action::new("s3:ListBucket"));
        let mut withheld = BTreeSet::from_iter(self.with_request(&any_check, |request, _| {
            let identity = self.caller.identity.iter();
            request.withheld_keys(identity.flat_map(|identity| identity.all_policies()))
        }));
        withheld.insert("*".to_owned());
        self.caller.budget.add_items(effects.len());
        let bucket = self.entry();
        for (action, prefix) in effects {
            for pattern in &withheld {
                if let Some(key) = key_below(bucket.name.as_str(), prefix, pattern) {
                    self.refuse_if_denied(&PermissionCheck::on_object(*action, &key))?;
                    self.caller.yield_after_work().await;
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Rejects a caller who is explicitly denied the names of the keys with a prefix.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn refuse_denied_listing(&self, prefix: &str) -> Result<(), ApiError> {
        let mut check = PermissionCheck::on_bucket(Action::new("s3:ListBucket"));
        check.conditions.add_text("s3:prefix", prefix);
        self.refuse_if_denied(&check)
    }

    /// Rejects a caller who is explicitly denied the names of this bucket's keys, or the writes of its log.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket`, or the metadata is unavailable.
    pub(crate) async fn refuse_denied_logging(
        &self,
        target: &BucketName,
        prefix: &str,
    ) -> Result<(), ApiError> {
        self.refuse_denied_listing("")?;
        let target = self
            .authorizer
            .bucket_access(&self.caller, target, &self.engine)
            .await?;
        target
            .refuse_denied(&[(Action::new("s3:PutObject"), prefix)].into())
            .await
    }

    /// Rejects a caller who may not perform an action on the bucket. Does not count toward the bucket's rate.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn require(&self, action: Action) -> Result<(), ApiError> {
        let check = PermissionCheck::on_bucket(action);
        match self.decide(&check).0 {
            Decision::Allow(_) => Ok(()),
            Decision::Deny(reason) => Err(self.denied(&check, &reason)),
        }
    }

    fn refuse_if_denied(&self, check: &PermissionCheck) -> Result<(), ApiError> {
        let change = PermissionCheck::on_bucket(Action::new("s3:PutBucketPolicy"));
        match self.decide(check).0 {
            // Archives deny deletions to everybody, and still expire. Whoever could lift the denial gains nothing.
            Decision::Deny(DenyReason::ByBucketPolicy(_))
                if self.decide(&change).0.is_allowed() =>
            {
                Ok(())
            }
            Decision::Deny(reason) if reason.is_final() => Err(self.denied(check, &reason)),
            _ => Ok(()),
        }
    }
}
