//! Replicas of the Raft groups that hold the metadata.

crate::words! {
    /// Role of a replica in its group, in the view of its own node.
    pub enum ReplicaState {
        /// The replica accepts changes, and sends them to the others.
        Leader = "leader",
        /// The replica votes, and copies the log of the leader.
        Follower = "follower",
        /// The replica has started an election.
        Candidate = "candidate",
        /// The replica copies the log, but does not vote.
        Learner = "learner",
        /// The replica has shut down, usually after an error.
        Stopped = "stopped",
    }
}
