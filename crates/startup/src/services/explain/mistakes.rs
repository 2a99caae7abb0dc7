//! Mistakes in the policies that have a part in a decision.

use cairn_cluster_client::Buckets;
use cairn_policy::policy::{Attachment, Mistake, matches_wildcards, mistakes_in};
use cairn_policy::{Action, Identity};
use cairn_types::name::BucketName;

/// Maximum number of a caller's policies that are searched.
const POLICIES_MAX: usize = 50;

/// Maximum number of mistakes in one explanation.
const MISTAKES_MAX: usize = 20;

/// Describes the mistakes in the policies of a caller, and in the policy of the bucket in the ARN `resource`.
pub(super) async fn find(
    buckets: &Buckets,
    identity: Option<&Identity>,
    action: Action,
    resource: &str,
) -> Vec<String> {
    let of_bucket = of_bucket(buckets, resource).await.unwrap_or_default();
    let of_bucket = of_bucket
        .into_iter()
        .map(|mistake| ("bucket policy", mistake));
    let policies = identity.into_iter().flat_map(|identity| {
        let permissions = identity.permissions();
        let limits = permissions.boundary.iter().chain(&permissions.key_policy);
        limits.chain(&permissions.policies)
    });
    let of_caller = policies.take(POLICIES_MAX).flat_map(|named| {
        let mistakes = named.policy.mistakes().into_iter();
        mistakes.map(move |mistake| (&*named.name, mistake))
    });
    let action = action.as_str().to_ascii_lowercase();
    let matters = |mistake: &Mistake| {
        let surplus = mistake.surplus_action.as_ref();
        surplus.is_none_or(|pattern| matches_wildcards(&pattern.to_ascii_lowercase(), &action))
    };
    of_bucket
        .chain(of_caller)
        .filter(|(_, mistake)| matters(mistake))
        .take(MISTAKES_MAX)
        .map(|(policy, mistake)| format!("{policy}, {mistake}"))
        .collect()
}

/// Returns the mistakes in the policy of the bucket in the ARN `resource`; `None` without a bucket or a policy.
async fn of_bucket(buckets: &Buckets, resource: &str) -> Option<Vec<Mistake>> {
    let name = resource.strip_prefix("arn:aws:s3:::")?.split('/').next()?;
    let name = &BucketName::parse(name).ok()?;
    let entry = buckets.fetch(name).await.ok()?.value;
    let policy = buckets.settings(&entry).await.ok()?.value.settings.policy?;
    let attachment = Attachment::Bucket { name, is_lax: true };
    Some(mistakes_in(policy.text.text(), attachment))
}
