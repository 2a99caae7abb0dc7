//! Check of `cluster.members` for a process that cannot remember the metadata nodes.

use anyhow::Result;
use cairn_config::Member;
use cairn_rpc::socket::Dialer;
use cairn_types::cluster::MetaNode;
use cairn_types::id::NodeId;

use super::{files, member_of};
use crate::roles::discovery::{self, MemberResponse};

/// Maximum length of the value that an obstacle proposes, in bytes. The whole obstacle may have 400.
const VALUE_LEN_MAX: usize = 220;

/// Returns the obstacle to a start if `configured` leads to none of the present `nodes`, or to so few that all of
/// them may be down while the cluster works.
pub(super) async fn find(
    configured: &[Member],
    nodes: &[MetaNode],
    dialer: &Dialer,
) -> Result<Option<String>> {
    let is_listed = |node: &MetaNode| configured.contains(&member_of(node));
    if describe(nodes, is_listed).is_none() {
        return Ok(None);
    }
    // A host name or a Kubernetes service may lead to a node that has registered another address.
    let (as_configured, as_registered) = futures::try_join!(
        discovery::identify_members(configured.iter().cloned(), dialer),
        discovery::identify_members(nodes.iter().map(member_of), dialer),
    )?;
    Ok(describe(nodes, |node| {
        let is_named = configured.iter().any(|member| member.name == node.name);
        // The other address of a node that is down cannot be tested.
        let is_untested = is_named && !has_responded(&as_registered, node.id);
        is_listed(node) || has_responded(&as_configured, node.id) || is_untested
    }))
}

/// Describes the obstacle, if `is_found` holds for too few of the nodes.
pub(super) fn describe(nodes: &[MetaNode], is_found: impl Fn(&MetaNode) -> bool) -> Option<String> {
    let voters = nodes.iter().filter(|node| node.is_voter);
    let voters: Vec<_> = voters.map(member_of).collect();
    let tolerated_failures = voters.len().checked_sub(1)? / 2;
    let cause = match nodes.iter().filter(|node| is_found(node)).count() {
        0 => "none of the present metadata nodes".to_owned(),
        found if found <= tolerated_failures => format!(
            "only {found} of the {} metadata nodes, which may be down at that time",
            nodes.len()
        ),
        _ => return None,
    };
    let mut value = format!("{:?}", files::entries(&voters));
    if value.len() > VALUE_LEN_MAX {
        "the metadata nodes that `cairn admin node list` lists".clone_into(&mut value);
    }
    Some(format!(
        "its setting cluster.members leads to {cause}: set it to {value}, and restart the process"
    ))
}

fn has_responded(responses: &[MemberResponse], node: NodeId) -> bool {
    let mut identities = responses.iter().filter_map(|one| one.identity.as_ref());
    identities.any(|identity| identity.node == node)
}
