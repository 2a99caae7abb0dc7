//! Decides which buckets appear in the list of a caller who does not own them, or may not list all buckets.

use cairn_types::name::BucketName;

use super::own_access::OwnAccess;
use super::request_keys::RequestKeys;
use super::{AllowReason, BucketFacts, Decision, Request, StepBudget, decide_within};
use crate::acl::Grantee;
use crate::action::Action;
use crate::context::Context;
use crate::identity::Identity;
use crate::policy::Policy;
use crate::requester::Requester;
use crate::resource::Resource;

/// Maximum number of folders that are tried in one bucket.
const PREFIXES_MAX: usize = 16;

/// Whether an identity may read a bucket's location, list the bucket, or list a folder that a policy names. Public
/// grants do not count, so that nobody learns the names of the public buckets of others. Without `bucket`, only
/// the identity's own policies are evaluated, which is a forecast and authorizes nothing.
///
/// Cost: at most the steps for one key of `DeleteObjects`, so a costly policy hides no other bucket.
pub fn may_browse(
    identity: &Identity,
    name: &BucketName,
    bucket: Option<BucketFacts<'_>>,
    context: &Context,
) -> bool {
    let budget = &StepBudget::of_item();
    let listing = Request {
        requester: &Requester::Principal(identity),
        action: Action::new("s3:ListBucket"),
        resource: Resource::Bucket(name),
        bucket,
        object: None,
        context,
    };
    let stored = bucket.and_then(|bucket| bucket.policy);
    let private = stored.and_then(Policy::without_public_grants);
    let policy = private.as_ref().or(stored);
    let is_allowed = |request: Request<'_>| {
        let Some(facts) = bucket else {
            return OwnAccess::evaluate(&request, budget).is_ok_and(|own| own.is_sufficient());
        };
        let bucket = Some(BucketFacts { policy, ..facts });
        match decide_within(&Request { bucket, ..request }, budget) {
            Decision::Deny(_) | Decision::Allow(AllowReason::Acl(Grantee::Group(_))) => false,
            // A public grant can make the public access block shut others out.
            Decision::Allow(_) => private.is_none() || decide_within(&request, budget).is_allowed(),
        }
    };
    let may_list = |prefix: &str| {
        let mut keys = context.clone();
        keys.remove("s3:prefix");
        keys.remove("s3:delimiter");
        keys.add_text("s3:prefix", prefix);
        keys.add_text("s3:delimiter", "/");
        let context = &keys;
        is_allowed(Request { context, ..listing })
    };
    let action = Action::new("s3:GetBucketLocation");
    if may_list("") || is_allowed(Request { action, ..listing }) {
        return true;
    }
    let own = identity
        .all_policies()
        .map(|own| (RequestKeys::for_iam(&listing), own));
    let shared = policy.map(|policy| (RequestKeys::for_bucket_policy(&listing), policy));
    own.chain(shared)
        .flat_map(|(keys, policy)| {
            keys.within(budget, |request| {
                policy.granted_prefixes(request, PREFIXES_MAX)
            })
            .unwrap_or_default()
        })
        .take(PREFIXES_MAX)
        .any(|prefix| may_list(&prefix))
}
