//! Test group that applies commands and answers queries.

use bytes::Bytes;
use cairn_catalog::{APPLY_VERSION, Txn, apply};
use cairn_testkit::{BTreeStore, audit};
use cairn_types::cluster::Profile;
use cairn_types::etag::ETag;
use cairn_types::id::{BlobId, BucketId, Epoch, GroupId, PlacementGroupId, RequestId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{Counters, Deleted, GroupStatus, WriteCondition};
use cairn_types::namespace::{
    Command, DataMutation, DataQuery, DataReply, DataView, Mutation, MutationRequest, Query,
    Refusal, Reply, RootMutation, RootQuery, RootReply, RootView, Uptime, View,
};
use cairn_types::object::{Content, Extent, NewObject, ObjectHeaders};
use cairn_types::settings::{InitialSettings, ObjectSettings};
use cairn_types::time::Timestamp;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const GROUP: GroupId = GroupId::new(3);

pub(crate) const BUCKET: BucketId = BucketId::new(1);

/// Result of deleting a key in a bucket without versioning.
pub(crate) const REMOVED: Deleted = Deleted::Removed { is_marker: false };

/// Result of a command. The explanatory text of a refusal is removed, so that results can be compared.
pub(crate) type MutationResult = Result<DataReply, Refusal>;

pub(crate) fn apply_data(store: &mut impl Txn, command: &Command) -> MutationResult {
    let applied = apply(store, GROUP, command).expect("the rows are consistent");
    match applied.result {
        Ok(Reply::Data(reply)) => Ok(reply),
        Ok(Reply::Root(reply)) => panic!("unexpected reply of a data group: {reply:?}"),
        Err(refusal) => Err(without_reason(refusal)),
    }
}

pub(crate) fn query_data(store: &BTreeStore, query: DataQuery) -> Result<DataView, Refusal> {
    let answer =
        cairn_catalog::query(store, GROUP, &Query::Data(query)).expect("the rows are consistent");
    match answer {
        Ok(View::Data(view)) => Ok(view),
        Ok(View::Root(view)) => panic!("unexpected reply of a data group: {view:?}"),
        Err(refusal) => Err(without_reason(refusal)),
    }
}

pub(crate) fn malformed() -> Refusal {
    Refusal::Malformed {
        reason: String::new(),
    }
}

pub(crate) fn conflict() -> Refusal {
    Refusal::TopologyConflict {
        reason: String::new(),
    }
}

fn without_reason(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::Malformed { .. } => malformed(),
        Refusal::TopologyConflict { .. } => conflict(),
        refusal => refusal,
    }
}

/// Random numbers from a seed.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    /// Returns a number below `end`, or 0.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = xxh3_64(&self.0.to_be_bytes());
        usize::try_from(self.0 % end.max(1) as u64).unwrap()
    }
}

/// Data and clock of a test group, which applies commands one at a time.
pub(crate) struct Group {
    pub(crate) store: BTreeStore,
    pub(crate) now: Timestamp,
    /// Uptime of the next commands.
    pub(crate) uptime: Option<Uptime>,
    /// Apply version of the next commands.
    pub(crate) apply_version: u32,
    /// Source of request ids, blob ids and random bits.
    pub(crate) serial: u128,
    /// Commands so far, if they are recorded.
    pub(crate) log: Option<Vec<Command>>,
}

impl Group {
    /// Creates an empty group that uses apply version 1.
    pub(crate) fn new() -> Self {
        Self {
            store: BTreeStore::new(),
            now: Timestamp::from_millis(1_700_000_000_000),
            uptime: None,
            apply_version: 1,
            serial: 0,
            log: None,
        }
    }

    /// Creates a data group with one bucket, under the newest apply version.
    pub(crate) fn with_bucket() -> Self {
        let mut group = Self::new();
        group.apply_version = APPLY_VERSION;
        let done = group.mutate(DataMutation::OpenBucket {
            bucket: BUCKET,
            name: BucketName::parse("a-bucket").unwrap(),
            epoch: Epoch::new(1),
            initial: InitialSettings::default(),
        });
        assert_eq!(done, Ok(DataReply::Done));
        group
    }

    /// Returns a command with a new request id.
    pub(crate) fn command(&mut self, mutation: Mutation) -> Command {
        self.serial += 1;
        // Like a client, after the group has refused its first attempt.
        let held = self.uptime.and_then(|uptime| {
            let next = cairn_catalog::next_clock(&self.store, GROUP, self.now, uptime);
            next.ok().map(|next| next.time)
        });
        let command = Command {
            apply_version: self.apply_version,
            request: MutationRequest {
                request: RequestId::new(self.serial),
                id_created_at: held.unwrap_or(self.now),
                guard: None,
                origin: None,
                mutation,
            },
            proposed: self.now,
            uptime: self.uptime,
            random: self.serial << 64 | self.serial,
        };
        if let Some(log) = &mut self.log {
            log.push(command.clone());
        }
        command
    }

    pub(crate) fn mutate(&mut self, mutation: DataMutation) -> MutationResult {
        let command = self.command(Mutation::Data(mutation));
        apply_data(&mut self.store, &command)
    }

    pub(crate) fn mutate_root(&mut self, mutation: RootMutation) -> Result<RootReply, Refusal> {
        let command = self.command(Mutation::Root(mutation));
        let applied =
            apply(&mut self.store, GroupId::ROOT, &command).expect("the rows are consistent");
        match applied.result {
            Ok(Reply::Root(reply)) => Ok(reply),
            Ok(Reply::Data(reply)) => panic!("unexpected reply of the root group: {reply:?}"),
            Err(refusal) => Err(without_reason(refusal)),
        }
    }

    pub(crate) fn query(&self, query: DataQuery) -> Result<DataView, Refusal> {
        query_data(&self.store, query)
    }

    pub(crate) fn query_root(&self, query: RootQuery) -> Result<RootView, Refusal> {
        let query = Query::Root(query);
        match cairn_catalog::query(&self.store, GroupId::ROOT, &query)
            .expect("the rows are consistent")
        {
            Ok(View::Root(view)) => Ok(view),
            Ok(View::Data(view)) => panic!("unexpected reply of the root group: {view:?}"),
            Err(refusal) => Err(without_reason(refusal)),
        }
    }

    pub(crate) fn put(&mut self, key: &str, object: NewObject) -> MutationResult {
        self.mutate(DataMutation::PutObject {
            bucket: BUCKET,
            key: object_key(key),
            object,
            condition: WriteCondition::Always,
        })
    }

    pub(crate) fn delete(&mut self, keys: &[&str]) -> MutationResult {
        self.mutate(DataMutation::DeleteObjects {
            bucket: BUCKET,
            targets: keys.iter().map(|key| object_key(key).into()).collect(),
        })
    }

    /// Returns the id of a new blob.
    pub(crate) fn blob(&mut self) -> BlobId {
        self.serial += 1;
        let serial = u32::try_from(self.serial).unwrap();
        BlobId::new(
            PlacementGroupId::new(1),
            GROUP,
            self.now.as_millis(),
            serial,
        )
    }

    pub(crate) fn status(&self) -> GroupStatus {
        match self.query(DataQuery::Status) {
            Ok(DataView::Status(status)) => status,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn counters(&self) -> Counters {
        match self.query(DataQuery::Counters { bucket: BUCKET }) {
            Ok(DataView::Counters(counters)) => counters,
            other => panic!("{other:?}"),
        }
    }

    /// Asserts that the rows are consistent.
    pub(crate) fn audit(&self) {
        assert_eq!(audit(&self.store).unwrap(), []);
    }
}

pub(crate) fn object_key(key: &str) -> ObjectKey {
    ObjectKey::parse(key).unwrap()
}

/// Returns an object that is stored inline.
pub(crate) fn inline(bytes: &'static [u8]) -> NewObject {
    object(
        bytes.len() as u64,
        Content::Inline(Bytes::from_static(bytes)),
    )
}

pub(crate) fn object(len: u64, content: Content) -> NewObject {
    NewObject {
        len,
        etag: ETag::from_md5([5; 16]),
        checksum: None,
        headers: ObjectHeaders::default(),
        settings: ObjectSettings::default(),
        content,
        announced_id: None,
    }
}

/// Returns an extent of a complete blob with profile 2+1.
pub(crate) fn extent(blob: BlobId, len: u64) -> Extent {
    let profile = Profile::new(2, 1).unwrap();
    Extent {
        blob,
        plain_len: len,
        stored_len: len,
        profile,
        cell_len: 1 << 20,
        erasure_code: 1,
        codec: 0,
        cipher: 0,
        narrow_shards: Vec::new(),
        roots: vec![[7; 16]; profile.width()],
        missing_shards: Vec::new(),
    }
}
