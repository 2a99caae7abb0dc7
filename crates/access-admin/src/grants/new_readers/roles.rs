//! Roles that somebody might assume who could not before.

use std::collections::BTreeSet;

use cairn_identity::{Directory, OidcProvider, Role};
use cairn_policy::authorization::{TrustCaller, TrustRequest, decide_trust};
use cairn_policy::context::Context;
use cairn_policy::policy::{Bound, NamedPrincipal, Policy};
use cairn_policy::{Action, Arn, Identity};

use super::Member;

/// Role whose trust has not changed.
struct SteadyRole<'a> {
    id: &'a str,
    arn: Arn,
    lower: Policy,
    upper: Policy,
}

/// Returns the ids of the roles that are new, whose trust has changed or is unreadable, or that a changed user or
/// another such role might newly assume.
pub(super) async fn opened(
    before: &Directory,
    after: &Directory,
    members: &[Member<'_>],
) -> BTreeSet<String> {
    let mut opened = BTreeSet::new();
    let mut steady = Vec::new();
    for role in after.all::<Role>() {
        if let Some(role) = SteadyRole::of(role, before, after) {
            steady.push(role);
        } else {
            opened.insert(role.entity.id.clone());
        }
    }
    let mut pending: Vec<&Member<'_>> = members.iter().collect();
    pending.retain(|member| member.is_changed() || opened.contains(&member.holder.entity().id));
    while let Some(member) = pending.pop() {
        let present = member.present.bounded(Bound::Upper);
        let former = member.former.as_ref();
        let former = former.filter(|_| !opened.contains(&member.holder.entity().id));
        let former = former.map(|(_, identity)| identity.bounded(Bound::Lower));
        for role in &steady {
            tokio::task::coop::consume_budget().await;
            if role.gains(former.as_ref(), &present) && opened.insert(role.id.to_owned()) {
                let mut all = members.iter();
                pending.extend(all.find(|member| member.holder.entity().id == role.id));
            }
        }
    }
    opened
}

impl<'a> SteadyRole<'a> {
    fn of(role: &'a Role, before: &Directory, after: &Directory) -> Option<Self> {
        let earlier = before.get::<Role>(&role.entity.id)?;
        let policy = after.trust_policy(role).ok()?;
        let account = &role.entity.account;
        let trusts_provider = policy
            .principals()
            .any(|name| matches!(name, NamedPrincipal::Federated(_)));
        let has_same_providers = after
            .list::<OidcProvider>(account, None)
            .all(|provider| before.get(&provider.entity.id) == Some(provider));
        let is_steady = earlier.trust == role.trust
            && earlier.entity == role.entity
            && (has_same_providers || !trusts_provider);
        is_steady.then(|| Self {
            id: &role.entity.id,
            arn: after.arn_of(role),
            lower: policy.bounded(Bound::Lower),
            upper: policy.bounded(Bound::Upper),
        })
    }

    /// Whether a user or role might assume this role now, and was not certain to before.
    fn gains(&self, former: Option<&Identity>, present: &Identity) -> bool {
        self.admits(&self.upper, present)
            && !former.is_some_and(|former| self.admits(&self.lower, former))
    }

    fn admits(&self, policy: &Policy, identity: &Identity) -> bool {
        let request = TrustRequest {
            caller: TrustCaller::Signed(identity),
            action: Action::new("sts:AssumeRole"),
            role: &self.arn,
            policy,
            context: &Context::new(),
        };
        decide_trust(&request).is_allowed()
    }
}
