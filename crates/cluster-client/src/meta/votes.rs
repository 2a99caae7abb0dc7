//! Confirms a leader's response with the votes of the other nodes, which are requested together with the query.
//!
//! A successor of the leader needs the votes of a majority, and a node never returns to an earlier vote. So if a
//! majority still had the leader's vote after the read began, no successor had acknowledged anything by then.
//! The leader would make the same check, but one round trip later. No clock is involved: a timeout only makes the
//! client repeat the query and leave the check to the leader.
//!
//! Source: Ongaro 2014, "Consensus: Bridging Theory and Practice", 6.4.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::Duration;

use cairn_rpc::proto::meta::{GroupVote, Leadership, VoterSet, VotesRequest};
use cairn_types::id::{GroupId, NodeId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::NodeStub;

/// Time for which a read waits for votes once it has the leader's response.
const VOTES_GRACE: Duration = Duration::from_millis(100);

/// Timeout of a call for votes.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Time without calls to a node after one has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of reads that wait for the next call to a node. Further reads do without that node's vote.
const QUEUE_LEN: usize = 16_384;

/// Group of a read, and the channel for a node's id and vote.
type WaitingRead = (GroupId, oneshot::Sender<(NodeId, GroupVote)>);

/// Reader of one node's votes. It has one call in flight, which serves the reads that began before that call.
pub(super) struct VoteReader {
    node: NodeId,
    stub: NodeStub,
    /// Queue and task, which start with the first read.
    running: OnceLock<(mpsc::Sender<WaitingRead>, JoinSet<()>)>,
}

/// Votes that were requested for one read.
pub(super) struct PendingVotes(FuturesUnordered<oneshot::Receiver<(NodeId, GroupVote)>>);

impl VoteReader {
    pub(super) fn new(node: NodeId, stub: NodeStub) -> Self {
        Self {
            node,
            stub,
            running: OnceLock::new(),
        }
    }

    /// Requests the node's vote in a group. The channel closes if the vote cannot be read.
    fn request(&self, group: GroupId) -> oneshot::Receiver<(NodeId, GroupVote)> {
        let (queue, _) = self.running.get_or_init(|| {
            let (sender, queue) = mpsc::channel(QUEUE_LEN);
            let mut task = JoinSet::new();
            task.spawn(run(self.node, self.stub.clone(), queue));
            (sender, task)
        });
        let (sender, vote) = oneshot::channel();
        let _ = queue.try_send((group, sender));
        vote
    }
}

impl PendingVotes {
    /// Requests the votes of nodes in a group, without waiting.
    pub(super) fn request<'a>(group: GroupId, nodes: impl Iterator<Item = &'a VoteReader>) -> Self {
        Self(nodes.map(|node| node.request(group)).collect())
    }

    /// Whether a majority of each set of voters has the vote of `leader`, which counts itself. Waits at most
    /// `VOTES_GRACE`.
    pub(super) async fn confirm(mut self, leader: NodeId, leadership: &Leadership) -> bool {
        let expected = GroupVote {
            term: leadership.term,
            node: leader.get(),
        };
        let mut agreeing = vec![leader.get()];
        let count = async {
            while !is_quorum(&agreeing, &leadership.voter_sets) {
                match self.0.next().await {
                    Some(Ok((node, vote))) if vote == expected => agreeing.push(node.get()),
                    Some(_) => {}
                    None => return false,
                }
            }
            true
        };
        tokio::time::timeout(VOTES_GRACE, count).await == Ok(true)
    }

    /// Returns the leader or candidate for which more than half of `node_count` nodes have the same vote. Waits at
    /// most `CALL_TIMEOUT`. The result is only a hint, because learners count too.
    pub(super) async fn choice_of_most(mut self, node_count: usize) -> Option<NodeId> {
        let mut votes = Vec::new();
        let count = async {
            loop {
                let Ok((_, vote)) = self.0.next().await? else {
                    continue;
                };
                votes.push(vote);
                if votes.iter().filter(|other| **other == vote).count() * 2 > node_count {
                    return Some(NodeId::new(vote.node));
                }
            }
        };
        tokio::time::timeout(CALL_TIMEOUT, count).await.ok()?
    }
}

fn is_quorum(nodes: &[u64], voter_sets: &[VoterSet]) -> bool {
    let has_majority = |voters: &VoterSet| {
        let agreeing = voters.nodes.iter().filter(|voter| nodes.contains(voter));
        agreeing.count() * 2 > voters.nodes.len()
    };
    !voter_sets.is_empty() && voter_sets.iter().all(has_majority)
}

async fn run(node: NodeId, mut stub: NodeStub, mut queue: mpsc::Receiver<WaitingRead>) {
    while let Some(first) = queue.recv().await {
        // Lets the other reads that are ready join.
        tokio::task::yield_now().await;
        // A read that arrives from here on needs the next call: this one may be answered before that read began.
        let others = (0..queue.len()).map_while(|_| queue.try_recv().ok());
        let reads = others.chain([first]).filter(|(_, read)| !read.is_closed());
        let reads: Vec<WaitingRead> = reads.collect();
        let groups: BTreeSet<u32> = reads.iter().map(|(group, _)| group.get().into()).collect();
        if groups.is_empty() {
            continue;
        }
        let groups = groups.into_iter().collect();
        let call = stub.votes(VotesRequest { groups });
        let Ok(Ok(response)) = tokio::time::timeout(CALL_TIMEOUT, call).await else {
            drop(reads);
            let discard = async { while queue.recv().await.is_some() {} };
            let _ = tokio::time::timeout(RETRY_INTERVAL, discard).await;
            continue;
        };
        for (group, read) in reads {
            if let Some(vote) = response.get_ref().votes.get(&group.get().into()) {
                // Fails if other nodes have confirmed the read already.
                let _ = read.send((node, *vote));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether these votes, as voter, term and candidate, confirm node 1 as the leader of term 5. One further node
    /// never responds.
    async fn confirms(voter_sets: &[&[u64]], votes: &[(u64, u64, u64)]) -> bool {
        let (_silent, missing) = oneshot::channel();
        let received = votes.iter().map(|&(voter, term, node)| {
            let (sender, vote) = oneshot::channel();
            let reported = (NodeId::new(voter), GroupVote { term, node });
            sender.send(reported).unwrap();
            vote
        });
        let voter_sets = voter_sets.iter().map(|nodes| VoterSet {
            nodes: nodes.to_vec(),
        });
        let leadership = Leadership {
            term: 5,
            voter_sets: voter_sets.collect(),
        };
        let pending = PendingVotes(received.chain([missing]).collect());
        pending.confirm(NodeId::new(1), &leadership).await
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_same_vote_at_a_majority_of_the_voters_confirms_a_leader() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        assert!(confirms(&[&[1]], &[]).await);
        assert!(confirms(three, &[(2, 6, 2), (3, 5, 1)]).await);
        assert!(!confirms(three, &[]).await);
        assert!(!confirms(three, &[(2, 6, 1), (3, 4, 1)]).await);
        assert!(!confirms(three, &[(2, 5, 3)]).await, "another candidate");
        assert!(!confirms(three, &[(4, 5, 1)]).await, "a learner");
        assert!(!confirms(&[&[1, 2, 3, 4]], &[(2, 5, 1), (2, 5, 1)]).await);
        assert!(!confirms(&[], &[(2, 5, 1)]).await);
    }

    #[tokio::test(start_paused = true)]
    async fn change_of_voters_needs_both_majorities() {
        let joint: &[&[u64]] = &[&[1, 2, 3], &[3, 4, 5]];
        assert!(confirms(joint, &[(3, 5, 1), (4, 5, 1)]).await);
        assert!(!confirms(joint, &[(2, 5, 1), (3, 5, 1)]).await);
        assert!(!confirms(joint, &[(4, 5, 1), (5, 5, 1)]).await);
        assert!(!confirms(&[&[2, 3, 4]], &[(2, 5, 1)]).await);
    }
}
