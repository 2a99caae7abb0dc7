//! Concurrent creation, deletion and use of buckets by several gateways.
//!
//! Any request may arrive late: after another gateway sent the same request, after the deletion was reverted,
//! after the bucket was deleted and created again, or after the sender gave up.

use std::collections::{BTreeMap, BTreeSet};

use cairn_catalog::apply;
use cairn_types::acl::Acl;
use cairn_types::id::{BucketId, ClusterId, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::{Counters, WriteCondition};
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Mutation, Query, Refusal, Reply, RootMutation,
    RootQuery, RootReply, RootView,
};
use cairn_types::object::{NewUpload, ObjectHeaders};
use cairn_types::settings::InitialSettings;
use proptest::collection::vec;
use proptest::prelude::{Just, ProptestConfig, Strategy, any, prop_oneof, proptest};
use proptest::sample::Index;

use crate::group::{Group, inline, object_key};

const DATA_GROUPS: u16 = 2;
const GATEWAYS: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    Create,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Open,
    Activate,
    Begin,
    Fence,
    Commit,
    Drain,
    Release,
    Revive,
    Unfence,
}

#[derive(Debug, Clone)]
enum NextAction {
    ReadState,
    Send(Step, BucketEntry),
    Done,
}

/// Gateway that creates or deletes a bucket.
#[derive(Debug, Clone)]
struct Gateway {
    goal: Goal,
    name: BucketName,
    next: NextAction,
}

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a test holds few")]
enum Message {
    Root(RootMutation),
    Data(GroupId, DataMutation),
}

#[derive(Debug, Clone)]
enum Action {
    Begin(usize, usize, Goal),
    Advance(usize),
    /// The next request of a gateway is delayed, and the gateway gives up.
    Delay(usize),
    /// A delayed request arrives.
    Deliver(Index),
    /// Writes an object. If the flag is set, uses the cached bucket entry instead of reading the directory.
    Put(usize, bool),
    Upload(usize, bool),
    Clear(usize),
}

fn action() -> impl Strategy<Value = Action> {
    let gateway = 0..GATEWAYS;
    let name = prop_oneof![5 => Just(0_usize), 1 => Just(1)];
    let goal = prop_oneof![1 => Just(Goal::Create), 2 => Just(Goal::Delete)];
    let begin = (gateway.clone(), name.clone(), goal);
    prop_oneof![
        4 => begin.prop_map(|(number, name, goal)| Action::Begin(number, name, goal)),
        20 => gateway.clone().prop_map(Action::Advance),
        2 => gateway.prop_map(Action::Delay),
        3 => any::<Index>().prop_map(Action::Deliver),
        4 => (name.clone(), any::<bool>()).prop_map(|(name, cached)| Action::Put(name, cached)),
        1 => (name.clone(), any::<bool>()).prop_map(|(name, cached)| Action::Upload(name, cached)),
        4 => name.prop_map(Action::Clear),
    ]
}

struct Simulation {
    root: Group,
    data: BTreeMap<GroupId, Group>,
    gateways: Vec<Gateway>,
    delayed: Vec<Message>,
    /// Most recent active directory entry for each bucket name, as a gateway would cache it.
    cache: BTreeMap<BucketName, BucketEntry>,
    /// Keys whose write was acknowledged and that were not deleted since.
    keys: BTreeMap<BucketId, BTreeSet<String>>,
    uploads: BTreeMap<BucketId, u64>,
    serial: u64,
}

fn name(index: usize) -> BucketName {
    BucketName::parse(["first", "second"][index]).unwrap()
}

fn is_stale(refusal: &Refusal) -> bool {
    matches!(
        refusal,
        Refusal::NoSuchBucket | Refusal::BucketInTransition { .. }
    )
}

impl Simulation {
    fn new() -> Self {
        let mut root = Group::new();
        let genesis = RootMutation::Genesis {
            cluster: ClusterId::new(7),
            data_group_count: DATA_GROUPS,
            region: "x".to_owned(),
            members: Vec::new(),
        };
        assert_eq!(root.mutate_root(genesis), Ok(RootReply::Done));
        let groups = (1..=DATA_GROUPS).map(|id| (GroupId::new(id), Group::new()));
        let idle = Gateway {
            goal: Goal::Create,
            name: name(0),
            next: NextAction::Done,
        };
        Self {
            root,
            data: groups.collect(),
            gateways: vec![idle; GATEWAYS],
            delayed: Vec::new(),
            cache: BTreeMap::new(),
            keys: BTreeMap::new(),
            uploads: BTreeMap::new(),
            serial: 0,
        }
    }

    fn send(&mut self, message: Message) -> Result<Reply, Refusal> {
        let (group, id, mutation) = match message {
            Message::Root(mutation) => (&mut self.root, GroupId::ROOT, Mutation::Root(mutation)),
            Message::Data(id, mutation) => {
                let group = self.data.get_mut(&id).unwrap();
                (group, id, Mutation::Data(mutation))
            }
        };
        let command = group.command(mutation);
        apply(&mut group.store, id, &command).unwrap().result
    }

    fn directory(&self, query: RootQuery) -> Option<BucketEntry> {
        match self.root.query_root(query) {
            Ok(RootView::Bucket(entry)) => Some(entry),
            Err(Refusal::NoSuchBucket) => None,
            other => panic!("{other:?}"),
        }
    }

    fn counters(&self, bucket: BucketId) -> Option<Counters> {
        let group = u16::try_from(bucket.get() % u64::from(DATA_GROUPS)).unwrap() + 1;
        let id = GroupId::new(group);
        let query = Query::Data(DataQuery::Counters { bucket });
        let store = &self.data[&id].store;
        match cairn_catalog::query(store, id, &query).unwrap() {
            Ok(cairn_types::namespace::View::Data(DataView::Counters(counters))) => Some(counters),
            Err(Refusal::NoSuchBucket) => None,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the next step of the creation or deletion in progress. For an active bucket without versions,
    /// this is the first step of a deletion.
    fn next_step(&self, entry: BucketEntry) -> NextAction {
        match entry.state {
            BucketState::Creating => NextAction::Send(Step::Open, entry),
            BucketState::Active => match self.counters(entry.bucket) {
                Some(counters) if counters.versions > 0 => NextAction::Done,
                _ => NextAction::Send(Step::Begin, entry),
            },
            BucketState::Deleting => NextAction::Send(Step::Fence, entry),
            BucketState::Draining { .. } => NextAction::Send(Step::Drain, entry),
        }
    }

    fn read_state(&mut self, gateway: &Gateway) -> NextAction {
        let name = gateway.name.clone();
        if gateway.goal == Goal::Delete {
            let found = self.directory(RootQuery::Bucket { name });
            return found.map_or(NextAction::Done, |entry| self.next_step(entry));
        }
        let owner = "me".to_owned();
        match self.send(Message::Root(RootMutation::ReserveBucket {
            name,
            owner,
            initial: initial_settings(),
            candidates: Vec::new(),
        })) {
            Ok(Reply::Root(RootReply::Bucket(entry))) => NextAction::Send(Step::Open, entry),
            Err(Refusal::BucketExists) => NextAction::Done,
            Err(Refusal::BucketInTransition { bucket }) => {
                match self.directory(RootQuery::BucketById { bucket }) {
                    Some(entry) if entry.state != BucketState::Active => self.next_step(entry),
                    _ => NextAction::ReadState,
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn send_step(&mut self, gateway: &Gateway, step: Step, entry: BucketEntry) -> NextAction {
        let done = match gateway.goal {
            Goal::Create => NextAction::ReadState,
            Goal::Delete => NextAction::Done,
        };
        let reply = match self.send(message(step, &entry)) {
            Ok(reply) => reply,
            Err(Refusal::BucketNotEmpty) if step == Step::Fence => {
                return NextAction::Send(Step::Revive, entry);
            }
            Err(refusal) if is_stale(&refusal) => {
                return if step == Step::Unfence {
                    done
                } else {
                    NextAction::ReadState
                };
            }
            Err(other) => panic!("{step:?} {entry:?} {other:?}"),
        };
        match (step, reply) {
            (Step::Activate, Reply::Root(RootReply::Bucket(entry))) => {
                self.cache.insert(entry.name.clone(), entry);
                NextAction::ReadState
            }
            (Step::Begin, Reply::Root(RootReply::Bucket(entry))) => {
                NextAction::Send(Step::Fence, entry)
            }
            (Step::Commit, Reply::Root(RootReply::Bucket(entry))) => {
                NextAction::Send(Step::Drain, entry)
            }
            (Step::Revive, Reply::Root(RootReply::Bucket(entry))) => {
                NextAction::Send(Step::Unfence, entry)
            }
            (Step::Drain, Reply::Data(DataReply::Drained { more: true })) => {
                NextAction::Send(Step::Drain, entry)
            }
            (Step::Open, _) => NextAction::Send(Step::Activate, entry),
            (Step::Fence, _) => NextAction::Send(Step::Commit, entry),
            (Step::Drain, _) => NextAction::Send(Step::Release, entry),
            (Step::Release | Step::Unfence, _) => done,
            other => panic!("{other:?}"),
        }
    }

    fn advance(&mut self, number: usize) {
        let gateway = self.gateways[number].clone();
        let next = match gateway.next.clone() {
            NextAction::Done => NextAction::Done,
            NextAction::ReadState => self.read_state(&gateway),
            NextAction::Send(step, entry) => self.send_step(&gateway, step, entry),
        };
        self.gateways[number].next = next;
    }

    /// Writes to a bucket like a gateway, and returns the bucket if the write was acknowledged.
    fn write(
        &mut self,
        name: &BucketName,
        use_cache: bool,
        mutation: impl Fn(BucketId) -> DataMutation,
    ) -> Option<BucketId> {
        let query = RootQuery::Bucket { name: name.clone() };
        let cached = self.cache.get(name).filter(|_| use_cache).cloned();
        let entry = cached.or_else(|| self.directory(query.clone()));
        let entry = entry.filter(|entry| entry.state == BucketState::Active)?;
        let group = entry.ranges[0].group;
        let result = self.send(Message::Data(group, mutation(entry.bucket)));
        if result.is_ok() {
            return Some(entry.bucket);
        }
        assert_eq!(result, Err(Refusal::NoSuchBucket));
        let entry = self.directory(query);
        let entry = entry.filter(|entry| entry.state == BucketState::Active)?;
        self.cache.insert(name.clone(), entry.clone());
        let unfenced = self.send(message(Step::Unfence, &entry));
        assert_eq!(unfenced, Ok(Reply::Data(DataReply::Done)));
        let group = entry.ranges[0].group;
        let result = self.send(Message::Data(group, mutation(entry.bucket)));
        assert!(result.is_ok(), "{entry:?} {result:?}");
        Some(entry.bucket)
    }

    fn put(&mut self, name: &BucketName, use_cache: bool) -> bool {
        self.serial += 1;
        let key = self.serial.to_string();
        let written = self.write(name, use_cache, |bucket| DataMutation::PutObject {
            bucket,
            key: object_key(&key),
            object: inline(b"x"),
            condition: WriteCondition::Always,
        });
        if let Some(bucket) = written {
            self.keys.entry(bucket).or_default().insert(key);
        }
        written.is_some()
    }

    fn upload(&mut self, name: &BucketName, use_cache: bool) {
        let written = self.write(name, use_cache, |bucket| DataMutation::CreateUpload {
            bucket,
            key: object_key("upload"),
            upload: NewUpload {
                settings: cairn_types::settings::ObjectSettings::default(),
                initiator: None,
                headers: ObjectHeaders::default(),
                checksum: None,
                ..NewUpload::default()
            },
        });
        if let Some(bucket) = written {
            *self.uploads.entry(bucket).or_default() += 1;
        }
    }

    /// Deletes all objects of a bucket.
    fn clear(&mut self, name: &BucketName) {
        let Some(entry) = self.directory(RootQuery::Bucket { name: name.clone() }) else {
            return;
        };
        let Some(keys) = self.keys.remove(&entry.bucket) else {
            return;
        };
        if !keys.is_empty() {
            let delete = DataMutation::DeleteObjects {
                bucket: entry.bucket,
                targets: keys.iter().map(|key| object_key(key).into()).collect(),
            };
            let result = self.send(Message::Data(entry.ranges[0].group, delete));
            assert!(result.is_ok(), "{entry:?} {result:?}");
        }
    }

    fn perform(&mut self, action: &Action) {
        match action {
            Action::Begin(number, index, goal) => {
                if matches!(self.gateways[*number].next, NextAction::Done) {
                    self.gateways[*number] = Gateway {
                        goal: *goal,
                        name: name(*index),
                        next: NextAction::ReadState,
                    };
                }
            }
            Action::Advance(number) => self.advance(*number),
            Action::Delay(number) => {
                if let NextAction::Send(step, entry) = &self.gateways[*number].next {
                    self.delayed.push(message(*step, entry));
                    self.gateways[*number].next = NextAction::Done;
                }
            }
            Action::Deliver(_) if self.delayed.is_empty() => {}
            Action::Deliver(index) => {
                let at = index.index(self.delayed.len());
                let message = self.delayed.remove(at);
                let _ignored = self.send(message);
            }
            Action::Put(index, use_cache) => {
                self.put(&name(*index), *use_cache);
            }
            Action::Upload(index, use_cache) => self.upload(&name(*index), *use_cache),
            Action::Clear(index) => self.clear(&name(*index)),
        }
    }

    /// Checks the invariants that hold after every request.
    fn check(&self) {
        let last = self.last_bucket();
        for bucket in (1..=last).map(BucketId::new) {
            let entry = self.directory(RootQuery::BucketById { bucket });
            let counters = self.counters(bucket);
            let keys = self.keys.get(&bucket).map_or(0, BTreeSet::len);
            let uploads = self.uploads.get(&bucket).copied().unwrap_or_default();
            match (entry.map(|entry| entry.state), counters) {
                (Some(BucketState::Active | BucketState::Deleting), Some(counters)) => {
                    assert_eq!(counters.versions, keys as u64, "{bucket:?}");
                    assert_eq!(counters.uploads, uploads, "{bucket:?}");
                }
                (Some(BucketState::Creating | BucketState::Draining { .. }), _) | (None, None) => {
                    assert_eq!(keys, 0);
                }
                other => panic!("unexpected state of {bucket:?}: {other:?}"),
            }
        }
    }

    fn last_bucket(&self) -> u64 {
        let rows = (1..).map(BucketId::new).take(200);
        let buckets = rows.filter(|bucket| {
            let bucket = *bucket;
            self.directory(RootQuery::BucketById { bucket }).is_some()
                || self.counters(bucket).is_some()
        });
        buckets.map(BucketId::get).max().unwrap_or(0)
    }

    /// Lets all gateways finish and all delayed requests arrive. Then creates a bucket with every
    /// name, writes to it and deletes it.
    fn finish_all(&mut self) {
        for number in 0..GATEWAYS {
            self.finish(number);
        }
        for message in std::mem::take(&mut self.delayed) {
            let _ignored = self.send(message);
            self.check();
        }
        for name in (0..2).map(name) {
            for goal in [Goal::Create, Goal::Delete] {
                self.gateways[0] = Gateway {
                    goal,
                    name: name.clone(),
                    next: NextAction::ReadState,
                };
                if goal == Goal::Delete {
                    assert!(self.put(&name, false), "write to {name:?} was refused");
                    self.clear(&name);
                }
                self.finish(0);
            }
            let query = RootQuery::Bucket { name };
            assert_eq!(self.directory(query), None);
        }
        self.root.audit();
        for group in self.data.values() {
            group.audit();
        }
    }

    fn finish(&mut self, number: usize) {
        for _ in 0..100 {
            if matches!(self.gateways[number].next, NextAction::Done) {
                return;
            }
            self.advance(number);
            self.check();
        }
        panic!("gateway does not finish: {:?}", self.gateways[number]);
    }
}

/// Settings with which all gateways create buckets.
fn initial_settings() -> InitialSettings {
    InitialSettings {
        acl: Some(Acl::default()),
        ..InitialSettings::default()
    }
}

fn message(step: Step, entry: &BucketEntry) -> Message {
    let bucket = entry.bucket;
    let epoch = entry.epoch;
    let group = entry.ranges[0].group;
    match step {
        Step::Open => Message::Data(
            group,
            DataMutation::OpenBucket {
                bucket,
                name: entry.name.clone(),
                epoch,
                initial: entry.initial.clone(),
            },
        ),
        Step::Fence => Message::Data(group, DataMutation::FenceBucket { bucket, epoch }),
        Step::Unfence => Message::Data(group, DataMutation::UnfenceBucket { bucket, epoch }),
        Step::Drain => {
            let BucketState::Draining { opened_below } = entry.state else {
                panic!("only draining buckets are drained: {entry:?}");
            };
            Message::Data(
                group,
                DataMutation::DrainBucket {
                    bucket,
                    epoch,
                    opened_below,
                    limit: 2,
                },
            )
        }
        Step::Activate => Message::Root(RootMutation::ActivateBucket { bucket, epoch }),
        Step::Begin => Message::Root(RootMutation::BeginDeleteBucket { bucket, epoch }),
        Step::Commit => Message::Root(RootMutation::CommitDeleteBucket { bucket, epoch }),
        Step::Revive => Message::Root(RootMutation::ReviveBucket { bucket, epoch }),
        Step::Release => Message::Root(RootMutation::ReleaseBucket { bucket }),
    }
}

/// Creates the first bucket and has two gateways start deleting it. Both have read the state `Deleting` when
/// this returns.
fn two_deletions() -> Simulation {
    let mut simulation = Simulation::new();
    simulation.perform(&Action::Begin(0, 0, Goal::Create));
    simulation.finish(0);
    simulation.perform(&Action::Begin(0, 0, Goal::Delete));
    simulation.advance(0);
    simulation.advance(0);
    simulation.perform(&Action::Begin(1, 0, Goal::Delete));
    simulation.advance(1);
    for gateway in &simulation.gateways[..2] {
        assert!(matches!(gateway.next, NextAction::Send(Step::Fence, _)));
    }
    simulation
}

#[test]
fn delayed_open_does_not_restore_drained_bucket() {
    // The first run has no other bucket. In the second run, a bucket with a lower id is still being created.
    for between in [None, Some(Goal::Create)] {
        let mut simulation = Simulation::new();
        if between.is_some() {
            simulation.perform(&Action::Begin(2, 1, Goal::Create));
            simulation.advance(2);
        }
        simulation.perform(&Action::Begin(0, 0, Goal::Create));
        simulation.advance(0);
        simulation.perform(&Action::Delay(0));
        for goal in [Goal::Create, Goal::Delete] {
            simulation.perform(&Action::Begin(1, 0, goal));
            simulation.finish(1);
        }
        let delayed = simulation.delayed.remove(0);
        assert!(matches!(
            delayed,
            Message::Data(_, DataMutation::OpenBucket { .. })
        ));
        assert_eq!(simulation.send(delayed), Err(Refusal::NoSuchBucket));
        // A write that uses a cached entry of the bucket is refused.
        assert!(!simulation.put(&name(0), true));
        simulation.check();
        simulation.finish_all();
    }
}

#[test]
fn delayed_fence_of_reverted_deletion_is_refused() {
    let mut simulation = two_deletions();
    let bucket = simulation.cache[&name(0)].bucket;
    assert!(simulation.put(&name(0), true));
    // The bucket is not empty, so its deletion is reverted and the fences are removed.
    simulation.finish(0);
    simulation.clear(&name(0));
    simulation.upload(&name(0), true);
    simulation.advance(1);
    assert!(matches!(simulation.gateways[1].next, NextAction::ReadState));
    simulation.check();
    assert!(simulation.put(&name(0), true));
    assert_eq!(
        simulation.counters(bucket).map(|counters| counters.uploads),
        Some(1)
    );
}

#[test]
fn delayed_revive_does_not_revert_newer_deletion() {
    let mut simulation = two_deletions();
    assert!(simulation.put(&name(0), true));
    for number in 0..2 {
        simulation.advance(number);
        assert!(matches!(
            simulation.gateways[number].next,
            NextAction::Send(Step::Revive, _)
        ));
    }
    simulation.advance(0);
    // The requests to remove the fences and to revive the bucket are delayed until the bucket is empty and
    // being deleted again.
    simulation.perform(&Action::Delay(0));
    simulation.perform(&Action::Delay(1));
    simulation.clear(&name(0));
    simulation.perform(&Action::Begin(2, 0, Goal::Delete));
    for _ in 0..3 {
        simulation.advance(2);
    }
    assert!(matches!(
        simulation.gateways[2].next,
        NextAction::Send(Step::Commit, _)
    ));
    for message in std::mem::take(&mut simulation.delayed) {
        assert!(is_stale(&simulation.send(message).unwrap_err()));
    }
    assert!(!simulation.put(&name(0), true));
    simulation.finish(2);
    simulation.finish_all();
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(500) })]

    #[test]
    fn delayed_steps_never_affect_later_attempts_or_buckets(actions in vec(action(), 1..200)) {
        let mut simulation = Simulation::new();
        for action in &actions {
            simulation.perform(action);
            simulation.check();
        }
        simulation.finish_all();
    }
}
