//! Voters that an operator has chosen for data groups.

use std::collections::{BTreeMap, BTreeSet};

use super::MetaNode;
use crate::id::{GroupId, NodeId};
use crate::namespace::WorkRecord;

/// Names of the metadata nodes that are to vote in some data groups. The other nodes are learners there.
///
/// Each choice is a work record: its name is [`Self::RECORD_PREFIX`] and the number of the group, and its value
/// has one name per line. Names are used because a node gets a new id when it is replaced.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChosenVoters(BTreeMap<GroupId, BTreeSet<String>>);

impl ChosenVoters {
    /// Beginning of the names of the work records.
    pub const RECORD_PREFIX: &'static str = "voters/";

    /// Returns the record for a choice. Without names, it deletes the choice.
    pub fn record(group: GroupId, names: &[String]) -> WorkRecord {
        WorkRecord {
            name: format!("{}{group}", Self::RECORD_PREFIX),
            value: names.join("\n").into(),
        }
    }

    /// Reads the choices, and ignores all other records.
    pub fn from_records(records: &[WorkRecord]) -> Self {
        let choices = records.iter().filter_map(|record| {
            let number = record.name.strip_prefix(Self::RECORD_PREFIX)?;
            let names = str::from_utf8(&record.value).ok()?.lines();
            let names: BTreeSet<String> = names.map(str::to_owned).collect();
            (!names.is_empty()).then_some((GroupId::new(number.parse().ok()?), names))
        });
        Self(choices.collect())
    }

    /// Returns the nodes that are to vote in a group. A choice holds only while all its nodes are voters of the
    /// cluster; otherwise all voters are returned. So the removal of a node never leaves a group with too few.
    pub fn of<'a>(
        &self,
        group: GroupId,
        registered: impl IntoIterator<Item = &'a MetaNode>,
    ) -> BTreeSet<NodeId> {
        let mut voters: Vec<&MetaNode> = registered.into_iter().collect();
        voters.retain(|node| node.is_voter);
        let is_voter = |name: &String| voters.iter().any(|node| node.name == *name);
        let names = self.0.get(&group);
        if let Some(names) = names.filter(|names| names.iter().all(is_voter)) {
            voters.retain(|node| names.contains(&node.name));
        }
        voters.iter().map(|node| node.id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choice_holds_for_its_group_while_all_its_nodes_are_voters() {
        let mut nodes: Vec<MetaNode> = (1..=5)
            .map(|id| MetaNode {
                id: NodeId::new(id),
                name: format!("m{id}"),
                address: String::new(),
                admin_address: String::new(),
                incarnation: 1,
                is_voter: true,
            })
            .collect();
        let record = ChosenVoters::record(GroupId::new(2), &["m2", "m3", "m5"].map(str::to_owned));
        assert_eq!(record.name, "voters/2");
        assert_eq!(record.value, "m2\nm3\nm5");
        let chosen = ChosenVoters::from_records(&[record]);
        let voters = |group, nodes: &[MetaNode]| -> Vec<u64> {
            let voters = chosen.of(GroupId::new(group), nodes);
            voters.into_iter().map(NodeId::get).collect()
        };

        assert_eq!(voters(1, &nodes), [1, 2, 3, 4, 5]);
        assert_eq!(voters(2, &nodes), [2, 3, 5]);
        nodes[4].id = NodeId::new(6);
        assert_eq!(voters(2, &nodes), [2, 3, 6], "m5 was replaced");
        nodes.pop();
        assert_eq!(voters(2, &nodes), [1, 2, 3, 4], "m5 was removed");
    }
}
