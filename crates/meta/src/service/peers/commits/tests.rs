use futures::{FutureExt, StreamExt, stream};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;

use super::{AppendRequest, AppendRequests, batch_commits};
use crate::consensus::{Entry, LogId, Vote};

/// Index of the entry of a request, if it has one, and the committed index.
type Outline = (Option<u64>, u64);

fn log_id(index: u64) -> LogId {
    let term = 1;
    let node_id = 1;
    LogId::new(LeaderId { term, node_id }, index)
}

fn request((entry, committed): Outline) -> AppendRequest {
    let blank = |index| Entry::new(log_id(index), EntryPayload::Blank);
    AppendRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id(entry.map_or(committed, |index| index - 1))),
        entries: entry.into_iter().map(blank).collect(),
        leader_commit: Some(log_id(committed)),
    }
}

fn outline(request: &AppendRequest) -> Outline {
    let entry = request.entries.first().map(|entry| entry.log_id.index);
    (entry, request.leader_commit.unwrap().index)
}

/// Returns the batched form of a stream that stays open after these requests.
fn batched(requests: Vec<Outline>) -> AppendRequests {
    let requests = stream::iter(requests).map(request);
    batch_commits(requests.chain(stream::pending()).boxed())
}

/// Takes the requests that are sent without a delay. No timer fires meanwhile, because the runtime has one thread.
fn take_ready(requests: &mut AppendRequests) -> Vec<Outline> {
    std::iter::from_fn(|| Some(outline(&requests.next().now_or_never()??))).collect()
}

#[tokio::test]
async fn single_writer_costs_one_message_per_entry_and_the_last_commit_follows() {
    let writes = (1..=40).flat_map(|index| [(Some(index), index - 1), (None, index)]);
    let mut requests = batched(writes.collect());

    let mut expected: Vec<Outline> = (1..=33).map(|index| (Some(index), 0)).collect();
    expected.push((None, 33));
    expected.extend((34..=40).map(|index| (Some(index), 33)));
    assert_eq!(take_ready(&mut requests), expected);
    assert_eq!(outline(&requests.next().await.unwrap()), (None, 40));
}

#[tokio::test]
async fn heartbeats_and_committed_entries_pass_unchanged() {
    for outlines in [vec![(None, 7)], vec![(Some(1), 0), (Some(2), 2)]] {
        assert_eq!(take_ready(&mut batched(outlines.clone())), outlines);
    }
}

#[tokio::test]
async fn end_of_the_stream_releases_a_withheld_commit() {
    let outlines = [(Some(1), 0), (None, 1)];
    let requests = batch_commits(stream::iter(outlines).map(request).boxed());
    let sent = requests.collect::<Vec<_>>().now_or_never().unwrap();
    assert_eq!(sent.iter().map(outline).collect::<Vec<_>>(), outlines);
}
