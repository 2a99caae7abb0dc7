//! Consumers of feeds: their rules over time, their cursors, their end, and the lease.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use cairn_types::namespace::feed::{
    ConsumerKind, DRAIN_LIMIT, FeedMutation, FeedQuery, FeedView, LEASE_TIME, Progress,
};
use cairn_types::namespace::{DataMutation, DataReply, Refusal};
use cairn_types::settings::SettingChange;

use crate::feed_steps::{consumer, hook, hooks, limits, subscribed};
use crate::group::{Dice, Group, inline, malformed};
use crate::purge::{drain, fence, purge};

/// Returns the names of the consumers on each page.
fn pages(group: &Group, only_pending: bool) -> Vec<Vec<String>> {
    let mut pages = Vec::new();
    let mut after = None;
    loop {
        let view = group.feed_view(FeedQuery::Consumers {
            bucket: None,
            only_pending,
            after,
        });
        let FeedView::Consumers(page) = view else {
            panic!("{view:?}");
        };
        pages.push(page.consumers.into_iter().map(|one| one.id.name).collect());
        after = page.next;
        if after.is_none() {
            return pages;
        }
    }
}

/// Returns an empty bucket whose consumers `x`, `y` and `site` have two entries to handle.
fn with_backlog() -> Group {
    let mut group = Group::with_bucket();
    group.set(hooks(&[("x", ""), ("y", "")]));
    group.set(subscribed(ConsumerKind::Replication, &[("site", "")]));
    group.put_blob("a");
    group.delete(&["a"]).unwrap();
    group
}

/// Returns the sequence numbers of the entries that a consumer still has to deliver, with their rules.
fn undelivered(group: &Group, name: &str) -> Vec<(u64, Bytes)> {
    let Some(batch) = group.batch(&hook(name)) else {
        return Vec::new();
    };
    let entries = batch.entries.iter().filter_map(|entry| {
        let sequence = entry.position.sequence;
        let period = batch.periods.iter().rfind(|one| one.after < sequence);
        Some((sequence, period.unwrap().rules.clone()?))
    });
    entries.collect()
}

#[test]
fn each_consumer_gets_exactly_the_entries_of_its_configurations_with_their_rules() {
    const NAMES: [&str; 2] = ["x", "y"];
    for seed in 0..20 {
        println!("seed {seed}");
        let mut group = Group::with_bucket();
        let mut dice = Dice(seed);
        let mut configured = BTreeMap::new();
        let mut queues = BTreeMap::from(NAMES.map(|name| (name, VecDeque::new())));
        for _ in 0..150 {
            let name = NAMES[dice.below(2)];
            match dice.below(12) {
                0 => group
                    .set([SettingChange::Feed(None), limits(500, 1 << 20)][dice.below(2)].clone()),
                choice @ 1..=4 => {
                    configured.remove(name);
                    configured.extend(["old", "new"].get(choice - 1).map(|rules| (name, *rules)));
                    group.set(hooks(&Vec::from_iter(configured.clone())));
                }
                5..=8 if group.batch(&hook(name)).is_some() => {
                    let first = group.batch(&hook(name)).unwrap().entries.into_iter().next();
                    let handled = first.map_or(0, |entry| entry.position.sequence);
                    group.consume(&hook(name), 1);
                    queues
                        .get_mut(name)
                        .unwrap()
                        .retain(|(sequence, _)| *sequence != handled);
                }
                _ => {
                    group.put("a", inline(b"1")).unwrap();
                    for (name, rules) in &configured {
                        queues
                            .get_mut(name)
                            .unwrap()
                            .push_back((group.ends().1, Bytes::from(*rules)));
                    }
                }
            }
            group.idle(300);
            let pending = pages(&group, true).concat();
            for (name, queue) in &queues {
                assert_eq!(*queue, undelivered(&group, name));
                let has_work = group
                    .batch(&hook(name))
                    .is_some_and(|batch| !batch.entries.is_empty());
                assert_eq!(pending.iter().any(|one| one == name), has_work);
            }
        }
    }
}

#[test]
fn progress_is_saved_only_at_the_current_revision_and_within_the_feed() {
    let mut group = with_backlog();
    let first = group.batch(&hook("x")).unwrap();
    assert_eq!(first.consumer.oldest_pending, Some(group.now));
    group.consume(&hook("x"), 2);
    let outdated = group.save(&hook("x"), first.consumer.revision, Progress::default());
    assert_eq!(outdated, Err(Refusal::PreconditionFailed));

    let mut current = group.batch(&hook("x")).unwrap().consumer;
    current.progress.cursor.sequence += 1;
    let beyond = group.save(&hook("x"), current.revision, current.progress);
    assert_eq!(beyond, Err(malformed()));
    let rewound = group.save(&hook("x"), current.revision, Progress::default());
    let replay = group.batch(&hook("x")).unwrap();
    let revision = replay.consumer.revision;
    assert_eq!(rewound, Ok(DataReply::Saved { revision }));
    assert!(revision > current.revision);
    assert_eq!(replay.entries, first.entries);
}

#[test]
fn consumers_outlive_their_bucket_until_they_finish_or_their_time_is_over() {
    let mut group = with_backlog();
    fence(&mut group, 2).unwrap();
    drain(&mut group, 3).unwrap();
    group.idle(DRAIN_LIMIT.as_secs() - 1);
    assert_eq!(pages(&group, true), [["x", "y"]]);
    assert_eq!(undelivered(&group, "x").len(), 2);
    group.consume(&hook("x"), 2);
    assert_eq!(pages(&group, false), [["y"]]);
    group.idle(1);
    assert_eq!(group.feed_row_count(), 0);
}

#[test]
fn purge_removes_feeds_and_consumers_at_once() {
    let mut group = with_backlog();
    group.set(limits(60, 1 << 20));
    group.put_blob("b");
    purge(&mut group, 2).unwrap();
    drain(&mut group, 3).unwrap();
    assert_eq!(group.feed_row_count(), 0);
}

#[test]
fn replication_has_only_its_newest_rules_and_ends_with_its_configuration() {
    let mut group = with_backlog();
    let site = consumer(ConsumerKind::Replication, "site");
    group.consume(&site, 1);
    for (rules, is_busy) in [("", false), ("new", true)] {
        group.set(subscribed(site.kind, &[("site", rules)]));
        let batch = group.batch(&site).unwrap();
        assert_eq!(batch.consumer.progress.is_busy, is_busy);
        assert_eq!((batch.periods.len(), batch.entries.len()), (1, 1));
    }
    group.set(subscribed(site.kind, &[]));
    assert_eq!(pages(&group, false), [["x", "y"]]);
}

#[test]
fn stalled_consumer_collects_a_limited_number_of_rules_and_can_always_be_removed() {
    let mut group = Group::with_bucket();
    let large = |text: &str| hooks(&[("x", &text.repeat(900 << 10))]);
    for text in ["1", "2"] {
        group.set(large(text));
        group.put_blob("a");
    }
    assert_eq!(group.try_set(large("3")), Err(malformed()));
    group.set(hooks(&[]));
    group.consume(&hook("x"), 1);
    group.set(large("3"));
    assert_eq!(group.batch(&hook("x")).unwrap().periods.len(), 2);
}

#[test]
fn consumers_are_limited_in_number_and_listed_in_pages() {
    let mut group = Group::with_bucket();
    let names: Vec<_> = (100..357).map(|number| number.to_string()).collect();
    let all: Vec<_> = names.iter().map(|name| (name.as_str(), "")).collect();
    assert_eq!(group.try_set(hooks(&all)), Err(malformed()));
    assert_eq!(group.try_set(hooks(&[all[0]; 2])), Err(malformed()));
    group.set(hooks(&all[..20]));
    for name in &names[..20] {
        let mut stored = group.batch(&hook(name)).unwrap().consumer;
        stored.progress.state = vec![0; 64 << 10].into();
        group
            .save(&stored.id, stored.revision, stored.progress)
            .unwrap();
    }
    assert_eq!(pages(&group, false), [&names[..16], &names[16..20]]);
    group.store.reset_read_counts();
    assert!(pages(&group, true).concat().is_empty());
    assert_eq!(group.store.reset_read_counts().nexts, 0);
}

#[test]
fn lease_has_one_holder_until_it_ends_or_is_released() {
    let mut group = Group::with_bucket();
    let lease = |holder| FeedMutation::Lease { holder };
    let release = |holder| FeedMutation::Release { holder };
    let almost = LEASE_TIME.as_secs() - 1;
    for (seconds, mutation, is_accepted) in [
        (0, lease(1), true),
        (almost, lease(1), true),
        (0, release(2), true),
        (almost, lease(2), false),
        (1, lease(2), true),
        (0, lease(1), false),
        (0, release(2), true),
        (0, lease(1), true),
    ] {
        group.idle(seconds);
        let result = group.mutate(DataMutation::Feed(mutation.clone()));
        assert_eq!(result.is_ok(), is_accepted, "{mutation:?}");
    }
}
