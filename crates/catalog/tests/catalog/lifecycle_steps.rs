//! Steps of clients and of the lifecycle worker on a test group.

use bytes::Bytes;
use cairn_types::archive::{RemoteCopy, RestoreState};
use cairn_types::id::{Epoch, VersionId};
use cairn_types::namespace::data::{
    KeyAction, KeyDecision, KeyHistory, LifecycleMutation, LifecycleQuery, LifecycleView,
    ScheduledKey, VersionTarget,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::settings::{Document, DocumentKind, SettingChange};
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use crate::group::{BUCKET, Group, MutationResult, extent, object, object_key};

/// Time that the clock of no test reaches.
pub(crate) const FAR_FUTURE: Timestamp = Timestamp::from_millis(u64::MAX);

/// Returns the change that stores or removes a lifecycle document.
pub(crate) fn rules(is_stored: bool) -> SettingChange {
    SettingChange::Document {
        kind: DocumentKind::Lifecycle,
        document: is_stored.then(|| Document::new(Bytes::from_static(b"<Rules/>")).unwrap()),
    }
}

pub(crate) fn target(key: &str, version: VersionId) -> VersionTarget {
    VersionTarget {
        bucket: BUCKET,
        key: object_key(key),
        version: Some(NamedVersion::Id(version)),
    }
}

pub(crate) fn archive(version: VersionId, copy: u128) -> KeyAction {
    KeyAction::Archive {
        version,
        class: StorageClass::Glacier,
        copy,
        digest: [9; 32],
    }
}

impl Group {
    /// Creates a data group whose bucket has a lifecycle document and no running scan.
    pub(crate) fn with_rules() -> Self {
        let mut group = Self::with_bucket();
        group.set(rules(true));
        group.continue_scan(1);
        group
    }

    pub(crate) fn set(&mut self, change: SettingChange) {
        self.try_set(change).unwrap();
    }

    pub(crate) fn try_set(&mut self, change: SettingChange) -> MutationResult {
        let bucket = BUCKET;
        let epoch = Epoch::new(1);
        let mutation = DataMutation::ChangeSettings {
            bucket,
            epoch,
            change,
        };
        self.mutate(mutation)
    }

    /// Returns content of `len` bytes in one new blob.
    pub(crate) fn new_body(&mut self, len: u64) -> Content {
        Content::Extents(vec![extent(self.blob(), len)])
    }

    /// Stores an object of 7 bytes in one blob.
    pub(crate) fn put_blob(&mut self, key: &str) -> VersionId {
        let body = self.new_body(7);
        match self.put(key, object(7, body)) {
            Ok(DataReply::Committed(committed)) => committed.version,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn tag(&mut self, key: &str, version: VersionId, value: &str) -> MutationResult {
        let tags = Tags::of_object(vec![("tag".to_owned(), value.to_owned())]).unwrap();
        let target = target(key, version);
        self.mutate(DataMutation::SetObjectTags { target, tags })
    }

    pub(crate) fn newest(&self, key: &str) -> ObjectVersion {
        let query = DataQuery::Object {
            bucket: BUCKET,
            key: object_key(key),
            version: None,
        };
        match self.query(query) {
            Ok(DataView::Object(version)) => *version,
            other => panic!("{other:?}"),
        }
    }

    /// Applies a mutation and audits the rows.
    pub(crate) fn lifecycle(&mut self, mutation: LifecycleMutation) -> MutationResult {
        let result = self.mutate(DataMutation::Lifecycle(mutation));
        self.audit();
        result
    }

    pub(crate) fn view(&self, query: LifecycleQuery) -> LifecycleView {
        match self.query(DataQuery::Lifecycle(query)) {
            Ok(DataView::Lifecycle(view)) => view,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn start_scan(&mut self) {
        let mutation = LifecycleMutation::StartScan { bucket: BUCKET };
        self.lifecycle(mutation).unwrap();
    }

    pub(crate) fn continue_scan(&mut self, limit: u32) {
        let bucket = BUCKET;
        let mutation = LifecycleMutation::ContinueScan { bucket, limit };
        self.lifecycle(mutation).unwrap();
    }

    pub(crate) fn is_scanning(&self) -> bool {
        self.view(LifecycleQuery::Scans) == LifecycleView::Scans(vec![BUCKET])
    }

    pub(crate) fn due_page(
        &self,
        after: Option<ScheduledKey>,
        until: Timestamp,
        limit: u32,
    ) -> Vec<(ScheduledKey, KeyHistory)> {
        match self.view(LifecycleQuery::Due {
            after,
            until,
            limit,
        }) {
            LifecycleView::Due(keys) => keys,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the keys that are due now, in order and joined by spaces.
    pub(crate) fn due(&self) -> String {
        let page = self.due_page(None, self.now, 1_000);
        let keys: Vec<_> = page.iter().map(|(entry, _)| entry.key.as_str()).collect();
        keys.join(" ")
    }

    pub(crate) fn history(&self, key: &str) -> KeyHistory {
        self.history_after(key, None)
    }

    pub(crate) fn history_after(&self, key: &str, after: Option<VersionId>) -> KeyHistory {
        let bucket = BUCKET;
        let key = object_key(key);
        match self.view(LifecycleQuery::History { bucket, key, after }) {
            LifecycleView::History(history) => history,
            other => panic!("{other:?}"),
        }
    }

    /// Returns a decision with the key's current stamp, which keeps the key scheduled but not due.
    pub(crate) fn decision(&self, key: &str, actions: &[KeyAction]) -> KeyDecision {
        KeyDecision {
            key: object_key(key),
            stamp: self.history(key).stamp,
            actions: actions.to_vec(),
            next: Some(FAR_FUTURE),
        }
    }

    pub(crate) fn decide(&mut self, decision: KeyDecision) -> Vec<bool> {
        let bucket = BUCKET;
        let decisions = vec![decision];
        match self.lifecycle(LifecycleMutation::Decide { bucket, decisions }) {
            Ok(DataReply::Decided(applied)) => applied,
            other => panic!("{other:?}"),
        }
    }

    /// Sends one action with the key's current stamp, and returns whether it was applied.
    pub(crate) fn act(&mut self, key: &str, action: KeyAction) -> bool {
        self.decide(self.decision(key, &[action]))[0]
    }

    pub(crate) fn reschedule(&mut self, key: &str, next: Option<Timestamp>) {
        let decision = self.decision(key, &[]);
        self.decide(KeyDecision { next, ..decision });
    }

    pub(crate) fn reserve_copy(&mut self, id: u128) -> MutationResult {
        let tier = "cold".to_owned();
        self.lifecycle(LifecycleMutation::ReserveCopy(RemoteCopy { id, tier }))
    }

    /// Returns the ids of the unreferenced copies, and whether each is freed.
    pub(crate) fn copies(&self, after: Option<u128>) -> Vec<(u128, bool)> {
        let view = self.view(LifecycleQuery::UnreferencedCopies { after });
        let LifecycleView::UnreferencedCopies(copies) = view else {
            panic!("{view:?}");
        };
        let copies = copies.iter();
        copies.map(|one| (one.copy.id, one.is_freed)).collect()
    }

    pub(crate) fn archive_newest(&mut self, key: &str, copy: u128) -> VersionId {
        let version = self.newest(key).version;
        self.reserve_copy(copy).unwrap();
        assert!(self.act(key, archive(version, copy)));
        version
    }

    /// Requests a restore for 2 days, or moves its end to `until`. Returns the previous state.
    pub(crate) fn request_restore(
        &mut self,
        key: &str,
        version: VersionId,
        until: Timestamp,
    ) -> Result<RestoreState, Refusal> {
        let mutation = LifecycleMutation::RequestRestore {
            target: target(key, version),
            days: 2,
            until,
        };
        match self.lifecycle(mutation)? {
            DataReply::RestoreRequested(before) => Ok(before),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn restore_body(
        &mut self,
        key: &str,
        version: VersionId,
        attempt: u64,
        part: u16,
        content: &Content,
    ) -> MutationResult {
        self.lifecycle(LifecycleMutation::RestoreBody {
            bucket: BUCKET,
            key: object_key(key),
            version,
            attempt,
            part,
            content: content.clone(),
        })
    }
}
