//! Chooses the voters among the running replicas, and lets half of them go on without the others.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use cairn_meta::GroupMembers;
use cairn_types::cluster::ReplicaState;
use cairn_types::id::{GroupId, NodeId};

use super::{Replicas, with_addresses};
use crate::directories::Directories;

/// Progress of a change of voters, from one round to the next.
#[derive(Debug, Default)]
pub(crate) struct VoterChange {
    /// Voters that the groups are getting; empty between two changes.
    target: BTreeSet<NodeId>,
    /// Index in each group's log that all voters have to apply before they count as up to date.
    goals: BTreeMap<u32, u64>,
}

impl Replicas {
    /// Returns the union of the voters of all groups.
    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        self.voter_sets()
            .into_iter()
            .flat_map(|(_, voters)| voters)
            .collect()
    }

    /// Whether `nodes` include at least half of each set of voters.
    pub(crate) fn has_half(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let sets = self.voter_sets();
        !sets.is_empty()
            && sets
                .iter()
                .all(|(_, voters)| 2 * (voters & nodes).len() >= voters.len())
    }

    /// Whether the responses of absent voters are still assumed, so that their replicas must stay closed.
    pub(crate) fn has_assumed_voters(&self) -> bool {
        !self.opener.frontiers.assumed_voters.is_empty()
    }

    /// Returns one absent voter of each set of which exactly half run, unless the set has an assumed voter.
    pub(super) fn ties(&self) -> Vec<(GroupId, NodeId)> {
        let running = self.nodes();
        let assumed_voters = &self.opener.frontiers.assumed_voters;
        let mut ties = Vec::new();
        for (group, voters) in self.voter_sets() {
            let absent = &voters - &running;
            let is_covered = |node: &NodeId| {
                assumed_voters.contains(group.get(), node.get()) || ties.contains(&(group, *node))
            };
            if 2 * absent.len() == voters.len() && !absent.iter().any(is_covered) {
                ties.extend(absent.first().map(|node| (group, *node)));
            }
        }
        ties
    }

    /// Lets the running replicas go on if they are exactly half of the voters. The caller must have checked
    /// that they are up to date.
    pub(crate) async fn break_ties(&self, directories: &mut Directories) -> Result<()> {
        let ties = self.ties();
        if ties.is_empty() {
            return Ok(());
        }
        let survivors = &self.voters() & &self.nodes();
        // The roster is durable before the first change that the other half lacks.
        directories.narrow_holders(&survivors);
        directories.store_roster().await?;
        tracing::warn!(
            copies = survivors.len(),
            "half of the copies of the metadata are away; going on with the others"
        );
        self.keep_voters(&survivors);
        for (group, node) in ties {
            self.opener.frontiers.assumed_voters.add(group, node);
        }
        Ok(())
    }

    /// Works towards `count` voters among the `eligible` replicas. Returns whether no change is in progress.
    pub(crate) fn adjust_voters(
        &self,
        eligible: &BTreeSet<NodeId>,
        count: usize,
        change: &mut VoterChange,
    ) -> bool {
        let voters = self.voters();
        let running = self.nodes();
        // New voters wait until the assumed voters have left, which is quick.
        let target = if self.has_assumed_voters() || eligible.is_empty() {
            &voters & &running
        } else {
            let kept = voters.intersection(eligible);
            kept.chain(eligible.difference(&voters))
                .take(count)
                .copied()
                .collect()
        };
        // A voter that is away keeps its vote until another replica can take its place.
        let may_stay = change.target.is_empty()
            && !self.has_assumed_voters()
            && voters.len() <= count
            && target == &voters & &running;
        if may_stay
            && self
                .newest_members()
                .iter()
                .all(|group| has_only(group, &voters))
        {
            return true;
        }
        let mut members = self
            .running
            .iter()
            .filter(|replica| target.contains(&replica.node));
        if members.all(|replica| {
            replica
                .meta
                .group_members()
                .iter()
                .all(|group| has_only(group, &target))
        }) {
            self.keep_voters(&BTreeSet::new());
            self.opener.frontiers.assumed_voters.clear();
            if !std::mem::take(&mut change.target).is_empty() {
                tracing::info!(voters = ?target, "changed the voters of the metadata");
            }
            return true;
        }
        if change.target != target {
            tracing::info!(?voters, ?target, "changing the voters of the metadata");
        }
        self.keep_voters(&target);
        *change = VoterChange {
            target,
            goals: BTreeMap::new(),
        };
        false
    }

    /// Whether all running voters have applied the entries that the leaders had when this was first called after
    /// the last change of voters.
    pub(crate) fn are_voters_up_to_date(&self, change: &mut VoterChange) -> bool {
        let voters = self.voters();
        let running = self
            .running
            .iter()
            .filter(|replica| voters.contains(&replica.node));
        let Ok(groups) = running
            .map(|replica| replica.meta.status())
            .collect::<Result<Vec<_>, _>>()
        else {
            return false;
        };
        for leader in groups
            .iter()
            .flatten()
            .filter(|group| group.state == ReplicaState::Leader.name())
        {
            // A new leader may have a shorter log.
            let goal = change.goals.entry(leader.group).or_insert(u64::MAX);
            *goal = leader.last_log_index.min(*goal);
        }
        let mut all = groups.iter().flatten();
        all.all(|group| {
            change
                .goals
                .get(&group.group)
                .is_some_and(|goal| group.applied_index >= *goal)
        })
    }

    fn keep_voters(&self, voters: &BTreeSet<NodeId>) {
        for replica in &self.running {
            replica.meta.keep_voters(with_addresses(voters));
        }
    }

    /// Returns the newest members of each group that any replica has. A replica that was away may have older ones.
    fn newest_members(&self) -> Vec<GroupMembers> {
        let mut all: Vec<_> = self
            .running
            .iter()
            .flat_map(|replica| replica.meta.group_members())
            .collect();
        all.sort_by_key(|members| (members.group, std::cmp::Reverse(members.position)));
        all.dedup_by_key(|members| members.group);
        all
    }

    fn voter_sets(&self) -> Vec<(GroupId, BTreeSet<NodeId>)> {
        let groups = self.newest_members().into_iter();
        let sets = groups.flat_map(|members| std::iter::repeat(members.group).zip(members.voters));
        sets.filter(|(_, voters)| !voters.is_empty()).collect()
    }
}

fn has_only(group: &GroupMembers, voters: &BTreeSet<NodeId>) -> bool {
    group.voters.iter().eq([voters]) && !group.has_learners
}
