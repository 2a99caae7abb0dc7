//! Plans the keeper's actions: the steps of a membership change, and leadership transfers.

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::cluster::{ChosenVoters, MetaNode};
use cairn_types::id::{GroupId, NodeId};

use crate::consensus::Membership;
use crate::service::members::Members;

/// Planned transfer of a group's leadership from one node to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Transfer {
    pub(super) group: GroupId,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

/// Returns the members that a group should have: all registered nodes, as voters or learners.
pub(super) fn members(group: GroupId, registered: &[MetaNode], chosen: &ChosenVoters) -> Members {
    let voters = chosen.of(group, registered);
    let mut members = Members::default();
    for node in registered {
        let part = if voters.contains(&node.id) {
            &mut members.voters
        } else {
            &mut members.learners
        };
        part.insert(node.id, node.address.clone());
    }
    members
}

/// Whether a group already has exactly the target members and addresses, with no change of voters in
/// progress.
pub(super) fn is_settled(target: &Members, current: &Membership) -> bool {
    let voters = target.voters.keys().map(|node| node.get());
    let [current_voters] = current.get_joint_config().as_slice() else {
        return false;
    };
    let mut places: BTreeMap<u64, &str> = BTreeMap::new();
    for (node, address) in target.voters.iter().chain(&target.learners) {
        places.insert(node.get(), address);
    }
    let current = current
        .nodes()
        .map(|(node, place)| (*node, place.addr.as_str()));
    current_voters.iter().copied().eq(voters) && places.into_iter().eq(current)
}

/// Returns alternative membership changes, to be tried in order until one succeeds. The first one goes
/// straight to `target`.
///
/// If that change adds several voters, smaller alternatives follow, so that one lagging new voter does not
/// block the others. Each alternative adds one new voter and removes one departing voter, if there is one.
/// The number of voters therefore never drops, unless `target` has fewer.
pub(super) fn steps(target: &Members, current: &Membership) -> Vec<Members> {
    let mut steps = vec![target.clone()];
    let [current_voters] = current.get_joint_config().as_slice() else {
        return steps;
    };
    let target_ids: BTreeSet<u64> = target.voters.keys().map(|node| node.get()).collect();
    let new: Vec<u64> = target_ids.difference(current_voters).copied().collect();
    if new.len() < 2 {
        return steps;
    }
    let leaving = current_voters.difference(&target_ids).next();
    let places: BTreeMap<NodeId, String> = current
        .nodes()
        .map(|(node, place)| (NodeId::new(*node), place.addr.clone()))
        .chain(target.learners.clone())
        .chain(target.voters.clone())
        .collect();
    for joining in new {
        let mut voters = current_voters.clone();
        if let Some(leaving) = leaving {
            voters.remove(leaving);
        }
        voters.insert(joining);
        let is_voter = |node: &NodeId| voters.contains(&node.get());
        let is_target =
            |node: &NodeId| target.voters.contains_key(node) || target.learners.contains_key(node);
        let (voters, mut learners): (BTreeMap<_, _>, BTreeMap<_, _>) = places
            .clone()
            .into_iter()
            .partition(|(node, _)| is_voter(node));
        learners.retain(|node, _| is_target(node));
        steps.push(Members { voters, learners });
    }
    steps
}

/// Plans the leadership transfer between the two nodes whose numbers of led groups differ most. Returns `None`
/// unless they differ by at least two. `may_lead` returns whether one of `voters` votes in a group.
pub(super) fn transfer(
    leaders: &BTreeMap<GroupId, NodeId>,
    voters: &BTreeSet<NodeId>,
    may_lead: impl Fn(GroupId, NodeId) -> bool,
) -> Option<Transfer> {
    let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    for leader in leaders.values() {
        *counts.entry(*leader).or_default() += 1;
    }
    let led = |node: NodeId| counts.get(&node).copied().unwrap_or(0);
    let transfers = leaders.iter().filter_map(|(&group, &from)| {
        let successors = voters.iter().copied().filter(|to| may_lead(group, *to));
        let to = successors.min_by_key(|to| led(*to))?;
        (led(from) >= led(to) + 2).then_some(Transfer { group, from, to })
    });
    // Data groups are preferred over the root group, because moving the root group's leader also moves the
    // active keeper.
    transfers.max_by_key(|transfer| (led(transfer.from) - led(transfer.to), transfer.group))
}

#[cfg(test)]
mod tests {
    use openraft::BasicNode;

    use super::*;

    fn node(id: u64, is_voter: bool) -> MetaNode {
        MetaNode {
            id: NodeId::new(id),
            name: format!("m{id}"),
            address: format!("at-{id}"),
            admin_address: String::new(),
            incarnation: 1,
            is_voter,
        }
    }

    fn members(registered: &[MetaNode]) -> Members {
        super::members(GroupId::ROOT, registered, &ChosenVoters::default())
    }

    fn group(voters: &[&[u64]], all: &[u64]) -> Membership {
        let sets = voters.iter().map(|set| set.iter().copied().collect());
        let places = all
            .iter()
            .map(|id| (*id, BasicNode::new(format!("at-{id}"))))
            .collect::<BTreeMap<_, _>>();
        Membership::new(sets.collect(), places).unwrap()
    }

    fn voters(members: &Members) -> Vec<u64> {
        members.voters.keys().map(|node| node.get()).collect()
    }

    #[test]
    fn group_is_settled_with_exactly_the_target_members_at_their_addresses() {
        let target = members(&[node(1, true), node(2, true), node(3, false)]);
        assert!(is_settled(&target, &group(&[&[1, 2]], &[1, 2, 3])));
        assert!(
            !is_settled(&target, &group(&[&[1, 2]], &[1, 2])),
            "3 is missing"
        );
        assert!(
            !is_settled(&target, &group(&[&[1, 2]], &[1, 2, 3, 4])),
            "4 is unwanted"
        );
        assert!(!is_settled(&target, &group(&[&[1]], &[1, 2, 3])));
        assert!(!is_settled(&target, &group(&[&[1], &[1, 2]], &[1, 2, 3])));
        let mut moved = target.clone();
        moved
            .learners
            .insert(NodeId::new(3), "elsewhere".to_owned());
        assert!(!is_settled(&moved, &group(&[&[1, 2]], &[1, 2, 3])));
    }

    #[test]
    fn up_to_date_voters_can_join_without_the_others() {
        let registered = [node(1, true), node(4, true), node(5, true), node(6, false)];
        let target = members(&registered);
        let steps = steps(&target, &group(&[&[1, 2, 3]], &[1, 2, 3]));
        let requested: Vec<Vec<u64>> = steps.iter().map(voters).collect();
        assert_eq!(requested, [vec![1, 4, 5], vec![1, 3, 4], vec![1, 3, 5]]);
        for step in &steps[1..] {
            let all = step.voters.keys().chain(step.learners.keys());
            let all: BTreeSet<u64> = all.map(|node| node.get()).collect();
            assert_eq!(all, [1, 3, 4, 5, 6].into(), "2 is removed");
        }
        let one = super::steps(&target, &group(&[&[1, 4]], &[1, 4]));
        assert_eq!(one.len(), 1, "one new voter needs one step");
    }

    #[test]
    fn leaders_are_moved_until_every_voter_leads_as_many() {
        let mut leaders: BTreeMap<GroupId, NodeId> = (0..9)
            .map(|group| (GroupId::new(group), NodeId::new(1)))
            .collect();
        let available: BTreeSet<NodeId> = [1, 2, 3].map(NodeId::new).into();
        let mut moves = 0;
        while let Some(Transfer { group, from, to }) = transfer(&leaders, &available, |_, _| true) {
            assert_eq!(leaders.insert(group, to), Some(from));
            moves += 1;
            assert!(moves < 10);
        }
        for voter in &available {
            assert_eq!(
                leaders.values().filter(|leader| *leader == voter).count(),
                3
            );
        }
        let two = [1, 2].map(NodeId::new).into();
        assert_eq!(moves, 6);
        assert_eq!(
            transfer(&leaders, &two, |_, _| true),
            None,
            "3 each, and 3 of an unavailable node"
        );
        assert_eq!(transfer(&leaders, &BTreeSet::new(), |_, _| true), None);
    }

    #[test]
    fn leadership_moves_only_to_a_voter_of_the_group() {
        let from = NodeId::new(1);
        let to = NodeId::new(2);
        let leaders = (0..3).map(|group| (GroupId::new(group), from)).collect();
        let group = GroupId::new(1);
        let planned = transfer(&leaders, &[from, to].into(), |led, _| led <= group);
        assert_eq!(planned, Some(Transfer { group, from, to }));
    }
}
