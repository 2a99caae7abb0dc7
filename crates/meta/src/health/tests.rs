use std::sync::Arc;

use cairn_runtime::ManualClock;
use cairn_types::time::Timestamp;

use super::Illness::{CannotBeCalled, CannotCall, DiskHangs, Unspecified as Well};
use super::*;

/// Three nodes with the ids 0, 1 and 2.
struct Nodes {
    clock: Arc<ManualClock>,
    all: [Health; 3],
}

impl Nodes {
    fn new() -> Self {
        let clock = ManualClock::new(Timestamp::from_millis(0));
        let node = |()| Health::new(clock.clone(), Duration::from_millis(600), true);
        let nodes = Self {
            all: [(); 3].map(node),
            clock,
        };
        nodes.run(2_000, |_, _| true);
        nodes
    }

    /// Exchanges node heartbeats for a time, and returns the illnesses at its end.
    fn run(&self, time_ms: u64, can_call: impl Fn(u64, u64) -> bool) -> [Illness; 3] {
        for _ in 0..time_ms / 400 {
            self.clock.advance(Duration::from_millis(400));
            for (from, caller) in (0..).zip(&self.all) {
                // The members 3 and 4 are down all the time.
                caller.check(&(0..5).filter(|peer| *peer != from).collect());
                for (to, receiver) in (0..).zip(&self.all).filter(|(to, _)| *to != from) {
                    caller.record_call(to);
                    if can_call(from, to) {
                        receiver.record_request(from, caller.report_to(to));
                        caller.record_response(to);
                        caller.record_report(to, receiver.report_to(from));
                    }
                }
            }
        }
        self.all.each_ref().map(Health::illness)
    }
}

#[test]
fn node_whose_disk_hangs_is_ill_until_it_has_been_well_for_a_while() {
    let nodes = Nodes::new();
    let hung = nodes.all[0].disk().begin();
    assert_eq!(nodes.run(1_600, |_, _| true), [Well; 3]);
    assert_eq!(nodes.run(400, |_, _| true), [DiskHangs, Well, Well]);
    assert!(nodes.all[1].is_peer_ill(0) && !nodes.all[1].is_peer_ill(2));
    assert_eq!(nodes.all[1].ill_nodes(1), nodes.all[0].ill_nodes(0));
    assert!(nodes.all[0].successors().unwrap().into_keys().eq([1, 2]));
    drop(hung);
    assert_eq!(nodes.run(9_600, |_, _| true), [DiskHangs, Well, Well]);
    assert_eq!(nodes.run(800, |_, _| true), [Well; 3]);
    assert_eq!(nodes.all[0].successors(), None);
}

#[test]
fn disks_that_are_slow_by_turns_are_well() {
    let nodes = Nodes::new();
    let first = nodes.all.each_ref().map(|node| node.disk().begin());
    assert_eq!(nodes.run(3_200, |_, _| true), [Well; 3]);
    drop(first);
    for node in nodes.all.iter().cycle().take(12) {
        let _slow = node.disk().begin();
        assert_eq!(nodes.run(3_200, |_, _| true), [Well; 3]);
    }
}

#[test]
fn pause_of_the_process_is_no_illness() {
    let nodes = Nodes::new();
    let _interrupted = nodes.all[0].disk().begin();
    nodes.clock.advance(Duration::from_mins(1));
    assert_eq!(nodes.run(1_200, |_, _| true), [Well; 3]);
}

#[test]
fn only_a_block_in_one_direction_makes_a_node_ill() {
    type CanCall = fn(u64, u64) -> bool;
    let cases: [(CanCall, Illness); 5] = [
        (|_, to| to != 0, CannotBeCalled),
        (|from, _| from != 0, CannotCall),
        (|from, to| from != 0 && to != 0, Well),
        (|from, to| (from, to) != (1, 0), Well),
        (|from, to| (from, to) == (0, 1), Well),
    ];
    for (can_call, expected) in cases {
        let nodes = Nodes::new();
        assert_eq!(nodes.run(2_800, can_call), [expected, Well, Well]);
        assert_eq!(nodes.run(60_000, can_call), [expected, Well, Well]);
    }
}

#[test]
fn silence_must_last_longer_while_responses_are_slow() {
    let nodes = Nodes::new();
    for peer in [1, 2] {
        nodes.all[0].record_latency(peer, Duration::from_secs(1));
    }
    assert_eq!(nodes.run(3_600, |_, to| to != 0), [Well; 3]);
    assert_eq!(
        nodes.run(1_600, |_, to| to != 0),
        [CannotBeCalled, Well, Well]
    );
}

#[test]
fn node_that_returns_is_well_although_it_calls_first() {
    let nodes = Nodes::new();
    nodes.run(60_000, |from, to| from != 0 && to != 0);
    assert_eq!(nodes.run(1_200, |_, to| to != 0), [Well; 3]);
    assert_eq!(nodes.run(1_200, |_, _| true), [Well; 3]);
}

#[test]
fn pause_of_one_peer_does_not_hide_a_block() {
    let nodes = Nodes::new();
    nodes.all[0].record_latency(1, Duration::from_secs(5));
    assert_eq!(
        nodes.run(2_800, |_, to| to != 0),
        [CannotBeCalled, Well, Well]
    );
}
