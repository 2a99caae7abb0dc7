//! The fields of `cairn admin status --json` that the tests use.

use std::collections::BTreeMap;

use serde::Deserialize;

/// State of a cluster.
#[derive(Clone, Debug, Deserialize)]
pub struct Status {
    /// All Raft groups.
    pub groups: Vec<Group>,
    /// All registered nodes.
    pub nodes: Vec<Node>,
    /// All registered disks.
    pub disks: Vec<Disk>,
    /// One line per problem.
    pub problems: Vec<String>,
    /// Blobs with a shard on a disk that is not in service; `None` until they are counted.
    pub blobs_on_unavailable_disks: Option<u64>,
}

/// State of a Raft group.
#[derive(Clone, Debug, Deserialize)]
pub struct Group {
    /// Group number; 0 is the root group.
    pub group: u16,
    /// Process name of the leader; `None` if no leader is known.
    pub leader: Option<String>,
    /// Current Raft term.
    #[serde(default)]
    pub term: u64,
    /// Process names of the voters.
    #[serde(default)]
    pub voters: Vec<String>,
    /// Process names of the learners.
    #[serde(default)]
    pub learners: Vec<String>,
    /// State of each replica.
    #[serde(default)]
    pub replicas: Vec<Replica>,
}

/// Replica of a group on one metadata node.
#[derive(Clone, Debug, Deserialize)]
pub struct Replica {
    /// Process name.
    pub node: String,
    /// Role that the node reports: `leader`, `follower`, `candidate`, `learner` or `stopped`.
    #[serde(default)]
    pub state: String,
    /// Index of the last log entry.
    #[serde(default)]
    pub last_log_index: Option<u64>,
    /// Index of the last applied log entry.
    #[serde(default)]
    pub applied_index: Option<u64>,
    /// Index of the last log entry in the latest snapshot.
    #[serde(default)]
    pub snapshot_index: Option<u64>,
    /// Index of the last purged log entry.
    #[serde(default)]
    pub purged_index: Option<u64>,
    /// Chained hash of all applied entries.
    #[serde(default)]
    pub state_hash: Option<String>,
}

/// State of a node.
#[derive(Clone, Debug, Deserialize)]
pub struct Node {
    /// Process name.
    pub name: String,
    /// gRPC address.
    pub address: String,
    /// `up` or `down`.
    pub state: String,
    /// Zone; may be empty.
    #[serde(default)]
    pub zone: String,
}

/// State of a disk.
#[derive(Clone, Debug, Deserialize)]
pub struct Disk {
    /// Process name of the node.
    pub node: String,
    /// `in service`, `out of service` or `missing`.
    pub state: String,
}

impl Status {
    /// Returns the group with this number.
    pub fn group(&self, number: u16) -> Option<&Group> {
        self.groups.iter().find(|group| group.group == number)
    }

    /// Returns the numbers of the groups that each process leads.
    pub fn led(&self) -> BTreeMap<&str, Vec<u16>> {
        let mut led: BTreeMap<&str, Vec<u16>> = BTreeMap::new();
        for group in &self.groups {
            if let Some(leader) = &group.leader {
                led.entry(leader).or_default().push(group.group);
            }
        }
        led
    }

    /// Whether every group has a leader.
    pub fn is_led(&self) -> bool {
        !self.groups.is_empty() && self.groups.iter().all(|group| group.leader.is_some())
    }

    /// Whether the message of any reported problem contains `text`.
    pub fn reports(&self, text: &str) -> bool {
        self.problems.iter().any(|problem| problem.contains(text))
    }

    /// Returns the number of nodes in a state.
    pub fn nodes_in(&self, state: &str) -> usize {
        let mut nodes = self.nodes.iter();
        nodes.by_ref().filter(|node| node.state == state).count()
    }
}

impl Group {
    /// Returns the replica of this group on a node.
    pub fn replica(&self, node: &str) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    /// Whether all voters have the same state. `None` if they cannot be compared, because one is unavailable
    /// or has applied fewer entries than the others.
    pub fn agrees(&self) -> Option<bool> {
        let mut applied = Vec::new();
        for voter in &self.voters {
            let replica = self.replica(voter)?;
            applied.push((replica.applied_index?, replica.state_hash.as_deref()?));
        }
        let (first, rest) = applied.split_first()?;
        let have_same_index = rest.iter().all(|other| other.0 == first.0);
        have_same_index.then(|| rest.iter().all(|other| other.1 == first.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(hashes: &[(&str, u64, &str)]) -> Group {
        let replicas: Vec<String> = hashes
            .iter()
            .map(|(node, applied, hash)| {
                format!(
                    r#"{{"node": "{node}", "applied_index": {applied}, "state_hash": "{hash}"}}"#
                )
            })
            .collect();
        let text = format!(
            r#"{{"group": 1, "leader": null, "voters": ["a", "b"], "replicas": [{}]}}"#,
            replicas.join(",")
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn agreement_needs_equal_applied_index() {
        assert_eq!(group(&[("a", 7, "x"), ("b", 7, "x")]).agrees(), Some(true));
        assert_eq!(group(&[("a", 7, "x"), ("b", 7, "y")]).agrees(), Some(false));
        assert_eq!(group(&[("a", 7, "x"), ("b", 8, "x")]).agrees(), None);
        assert_eq!(group(&[("a", 7, "x")]).agrees(), None);
    }
}
