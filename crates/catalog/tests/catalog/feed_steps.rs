//! Steps of consumers and readers on a test group.

use std::cmp::Reverse;

use bytes::Bytes;
use cairn_catalog::has_pending_cleanup;
use cairn_types::namespace::data::{ListVersions, ListedVersion};
use cairn_types::namespace::feed::{
    Batch, Change, ChangeKind, ConsumerId, ConsumerKind, FeedId, FeedLimits, FeedMutation,
    FeedPage, FeedQuery, FeedView, Payload, Progress, Stream, Subscription,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataView};
use cairn_types::settings::{Document, DocumentKind, SettingChange};

use crate::group::{BUCKET, Group, MutationResult};

pub(crate) const CHANGES: FeedId = FeedId {
    bucket: BUCKET,
    stream: Stream::Changes,
};

pub(crate) fn limits(retention_seconds: u32, max_bytes: u64) -> SettingChange {
    SettingChange::Feed(Some(FeedLimits {
        retention_seconds,
        max_bytes,
    }))
}

pub(crate) fn consumer(kind: ConsumerKind, name: &str) -> ConsumerId {
    ConsumerId {
        bucket: BUCKET,
        kind,
        name: name.to_owned(),
    }
}

pub(crate) fn hook(name: &str) -> ConsumerId {
    consumer(ConsumerKind::Notification, name)
}

/// Returns the change that configures consumers by name and rules.
pub(crate) fn subscribed(kind: ConsumerKind, consumers: &[(&str, &str)]) -> SettingChange {
    let subscriptions = consumers.iter().map(|(name, rules)| Subscription {
        kind,
        name: (*name).to_owned(),
        rules: Bytes::copy_from_slice(rules.as_bytes()),
    });
    SettingChange::Subscribed {
        kind: match kind {
            ConsumerKind::Notification => DocumentKind::Notification,
            ConsumerKind::Import => DocumentKind::Import,
            ConsumerKind::Replication => DocumentKind::Replication,
            ConsumerKind::Journal | ConsumerKind::AccessLog => DocumentKind::Logging,
        },
        document: consumers
            .first()
            .map(|_| Document::new("<Rules/>".into()).unwrap()),
        subscriptions: subscriptions.collect(),
    }
}

pub(crate) fn hooks(consumers: &[(&str, &str)]) -> SettingChange {
    subscribed(ConsumerKind::Notification, consumers)
}

impl Group {
    pub(crate) fn feed_view(&self, query: FeedQuery) -> FeedView {
        match self.query(DataQuery::Feed(query)) {
            Ok(DataView::Feed(view)) => view,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn entries(&self, feed: FeedId, after: u64) -> FeedPage {
        let limit = 1_000;
        match self.feed_view(FeedQuery::Entries { feed, after, limit }) {
            FeedView::Entries(page) => page,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the sequence numbers of the change feed's tail and head.
    pub(crate) fn ends(&self) -> (u64, u64) {
        let page = self.entries(CHANGES, u64::MAX);
        (page.tail.sequence, page.head.sequence)
    }

    pub(crate) fn changes(&self, after: u64) -> Vec<Change> {
        let entries = self.entries(CHANGES, after).entries.into_iter();
        let changes = entries.map(|entry| match entry.payload {
            Payload::Change(change) => *change,
            Payload::Lines(lines) => panic!("{lines:?}"),
        });
        changes.collect()
    }

    pub(crate) fn batch(&self, id: &ConsumerId) -> Option<Batch> {
        let id = id.clone();
        let limit = 1_000;
        match self.feed_view(FeedQuery::Batch { id, limit }) {
            FeedView::Batch(batch) => batch.map(|batch| *batch),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn save(
        &mut self,
        id: &ConsumerId,
        revision: u64,
        progress: Progress,
    ) -> MutationResult {
        let id = id.clone();
        self.mutate(DataMutation::Feed(FeedMutation::Save {
            id,
            revision,
            progress,
        }))
    }

    /// Moves a consumer past its missed entries and at most `count` further ones.
    pub(crate) fn consume(&mut self, id: &ConsumerId, count: usize) {
        let Batch {
            consumer, entries, ..
        } = self.batch(id).unwrap();
        let start = consumer.progress.cursor.max(consumer.tail);
        let last = entries.iter().take(count).next_back();
        let progress = Progress {
            cursor: last.map_or(start, |entry| entry.position),
            ..Progress::default()
        };
        self.save(id, consumer.revision, progress).unwrap();
    }

    /// Lets time pass, runs the cleanup as an idle leader does, and audits the rows.
    pub(crate) fn idle(&mut self, seconds: u64) {
        self.now = self.now.plus_millis(seconds * 1_000);
        for _ in 0..10 {
            if !has_pending_cleanup(&self.store, self.now).unwrap() {
                return self.audit();
            }
            self.mutate(DataMutation::RunCleanup).unwrap();
        }
        panic!("the cleanup does not end");
    }

    /// Returns the number of rows of feeds, entries, consumers and their indexes.
    pub(crate) fn feed_row_count(&self) -> usize {
        let rows = self.store.rows();
        rows.filter(|(key, _)| (0x35..=0x3a).contains(&key[0]))
            .count()
    }

    /// Lists all versions, in pages of three.
    pub(crate) fn all_versions(&self) -> Vec<ListedVersion> {
        let mut all = Vec::new();
        let mut position = Some((String::new(), None));
        while let Some((after_key, after_version)) = position {
            let page = self.query(DataQuery::ListVersions(ListVersions {
                bucket: BUCKET,
                prefix: String::new(),
                delimiter: String::new(),
                after_key,
                after_version,
                limit: 3,
            }));
            let Ok(DataView::Versions { versions, next, .. }) = page else {
                panic!("{page:?}");
            };
            all.extend(versions);
            position = next;
        }
        all
    }
}

/// List of a bucket's versions that is built from the change feed alone.
#[derive(Default)]
pub(crate) struct Mirror {
    position: u64,
    creations: Vec<Change>,
}

impl Mirror {
    /// Replays the new entries, asserts that the result equals the bucket's listing, and returns the entries.
    pub(crate) fn follow(&mut self, group: &Group) -> Vec<Change> {
        use ChangeKind::{CompleteUpload, Delete, DeleteMarker, Expire, ExpireMarker, Put};
        let changes = group.changes(self.position);
        self.position += changes.len() as u64;
        let list = &mut self.creations;
        for change in &changes {
            let known = list.iter().position(|one| one.version == change.version);
            match (change.kind, known) {
                (Put | CompleteUpload | DeleteMarker | ExpireMarker, _) => {
                    list.retain(|one| !(change.is_null && one.is_null && one.key == change.key));
                    list.push(change.clone());
                }
                (Delete | Expire, Some(index)) => assert_eq!(list.remove(index).etag, change.etag),
                (_, known) => assert!(known.is_some(), "{change:?}"),
            }
        }
        list.sort_by_key(|one| (one.key.clone(), Reverse(one.version)));
        let replayed = list.iter().cloned().map(|one| {
            let content = one.etag.map(|etag| (etag, one.len));
            (one.key, one.version, one.is_null, content)
        });
        let listed = group.all_versions().into_iter().map(|one| {
            let content = one.object.map(|object| (object.etag, object.len));
            (one.key, one.version, one.is_null, content)
        });
        assert_eq!(replayed.collect::<Vec<_>>(), listed.collect::<Vec<_>>());
        changes
    }
}
