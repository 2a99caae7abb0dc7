//! Retries, deadlines and errors of the metadata client, against fake metadata nodes over real gRPC.
#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests panic as the tests themselves do"
)]

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_cluster_client::meta::NodeError;
use cairn_cluster_client::{
    Buckets, Identities, IdentityFollower, IdentitySnapshot, MetaClient, MutateError, QueryError,
    TopologyCache, Uploads,
};
use cairn_rpc::identity::{CallerCheck, CallerIdentity, META_CALLERS, Role};
use cairn_rpc::in_process::{InProcess, in_process};
use cairn_rpc::proto::meta::meta_server::MetaServer;
use cairn_rpc::proto::meta::{GroupStatus, GroupVote};
use cairn_rpc::socket::{Dialer, listen};
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_testkit::metadata_service::{self, MetadataNode, MetadataService, NodeReply};
use cairn_testkit::topology::empty_topology;
use cairn_types::account::CanonicalId;
use cairn_types::cluster::{PlacementGroup, Topology};
use cairn_types::etag::ETag;
use cairn_types::id::{
    BucketId, ClusterId, Epoch, GroupId, NodeId, PlacementGroupId, PoolId, RequestId, UploadId,
};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{Counters, UploadKey};
use cairn_types::namespace::identity::{
    AccountChanges, IdentityVersion, RecordChange, RecordChanges,
};
use cairn_types::namespace::root::{BucketEntry, BucketState, KeyRange};
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Mutation, MutationRequest, Query, Refusal, Reply,
    RootReply, RootView, View,
};
use cairn_types::object::{Content, NewPart};
use cairn_types::outcome::Outcome;
use cairn_types::time::Timestamp;
use tonic::Status;

const GROUP: GroupId = GroupId::new(1);

/// Behaviour of a node for one call.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a test has only a few answers")]
enum Answer {
    /// Default reply to the mutation or query.
    Done,
    Refusal(Refusal),
    /// Reply to a mutation.
    Reply(Reply),
    /// Reply to a query.
    View(View),
    /// Refusal of a follower, which may name the leader.
    NotLeader(Option<u64>),
    /// Failure after which the mutation may have been applied.
    Lost,
    /// No reply at all.
    Hang,
    /// Definite failure.
    Status(tonic::Code),
}

/// Metadata node with scripted answers.
#[derive(Clone, Default)]
struct Node {
    script: Arc<Mutex<VecDeque<Answer>>>,
    /// Answer to give once the script is used up; `None` means `Done`.
    default: Arc<Mutex<Option<Answer>>>,
    mutations: Arc<Mutex<Vec<MutationRequest>>>,
    queries: Arc<AtomicUsize>,
    vote: Arc<Mutex<Option<GroupVote>>>,
}

impl Node {
    fn answer_next(&self, answers: impl IntoIterator<Item = Answer>) {
        self.script.lock().unwrap().extend(answers);
    }

    fn answer_always(&self, answer: Answer) {
        *self.default.lock().unwrap() = Some(answer);
    }

    /// Returns the ids of all mutations so far.
    fn request_ids(&self) -> Vec<RequestId> {
        let mutations = self.mutations.lock().unwrap();
        mutations.iter().map(|mutation| mutation.request).collect()
    }

    fn mutation_count(&self) -> usize {
        self.mutations.lock().unwrap().len()
    }

    fn query_count(&self) -> usize {
        self.queries.load(Ordering::SeqCst)
    }

    /// Takes the next scripted answer. Answers that represent a failure are returned as a gRPC status.
    async fn next_answer(&self) -> Result<Answer, Status> {
        let next = self.script.lock().unwrap().pop_front();
        let answer = next.or_else(|| self.default.lock().unwrap().clone());
        match answer.unwrap_or(Answer::Done) {
            Answer::NotLeader(leader) => {
                Err(cairn_rpc::status::not_leader(leader.map(NodeId::new)))
            }
            Answer::Lost => Err(cairn_rpc::status::unknown(Status::unavailable("lost"))),
            Answer::Hang => std::future::pending().await,
            Answer::Status(code) => Err(cairn_rpc::status::refused(Status::new(code, "no"))),
            reply => Ok(reply),
        }
    }
}

#[tonic::async_trait]
impl MetadataNode for Node {
    async fn mutate(
        &self,
        _: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        self.mutations.lock().unwrap().push(request);
        let result = match self.next_answer().await? {
            Answer::Refusal(refusal) => Err(refusal),
            Answer::Reply(reply) => Ok(reply),
            _ => Ok(Reply::Data(DataReply::Done)),
        };
        Ok(NodeReply { result, index: 42 })
    }

    async fn query(&self, _: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        self.queries.fetch_add(1, Ordering::SeqCst);
        // A real node takes time to reply, during which other calls begin.
        tokio::task::yield_now().await;
        let result = match (self.next_answer().await?, query) {
            (Answer::Refusal(refusal), _) => Err(refusal),
            (Answer::View(view), _) => Ok(view),
            (_, Query::Root(_)) => Ok(View::Root(RootView::Topology(Some(topology())))),
            (_, Query::Data(_)) => Ok(View::Data(DataView::FreedBlobs(Vec::new()))),
        };
        Ok(NodeReply { result, index: 43 })
    }

    fn for_batch(&self) -> Option<Self> {
        Some(self.clone())
    }

    fn vote(&self) -> Option<GroupVote> {
        *self.vote.lock().unwrap()
    }

    async fn status(&self) -> Result<Vec<GroupStatus>, Status> {
        self.next_answer().await?;
        Ok(vec![GroupStatus {
            group: 7,
            state: "follower".to_owned(),
            leader: 0,
            term: 3,
            voters: vec![1, 2],
            state_hash: cairn_rpc::bytes::from_u128(9),
            ..GroupStatus::default()
        }])
    }

    async fn transfer_leader(&self) -> Result<(), Status> {
        self.next_answer().await.map(drop)
    }
}

/// Starts nodes 1, 2, … in this process, and creates a client for them.
fn nodes<const N: usize>(tasks: &Tasks, request_timeout: Duration) -> ([Node; N], MetaClient) {
    let nodes: [Node; N] = std::array::from_fn(|_| Node::default());
    let channels = (1..).zip(&nodes).map(|(id, node)| {
        let channel = metadata_service::serve(node.clone(), tasks);
        (NodeId::new(id), channel)
    });
    let clock = SystemClock::shared();
    let client = MetaClient::new(caller(), channels.collect(), clock, request_timeout);
    (nodes, client)
}

const CLUSTER: ClusterId = ClusterId::new(1);

fn caller() -> CallerIdentity {
    CallerIdentity::new(CLUSTER, NodeId::new(100), Role::Gateway)
}

fn topology() -> Topology {
    Topology {
        cluster: CLUSTER,
        epoch: Epoch::new(7),
        ..empty_topology()
    }
}

/// Serves a node on a loopback socket under this id, and returns its address.
async fn serve(tasks: &Tasks, id: NodeId, node: &Node) -> String {
    let metrics = Metrics::new();
    let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
    let check = CallerCheck::new(CLUSTER, id, META_CALLERS);
    let service = MetaServer::with_interceptor(MetadataService(node.clone()), check);
    let server = cairn_rpc::server::builder(&metrics).add_service(service);
    tasks.spawn("serve", async move {
        server.serve_with_incoming(incoming).await.unwrap();
    });
    address.to_string()
}

fn mutation() -> Mutation {
    Mutation::Data(DataMutation::FenceBucket {
        bucket: BucketId::new(1),
        epoch: Epoch::new(1),
    })
}

fn query() -> Query {
    Query::Data(DataQuery::FreedBlobs {
        after: None,
        limit: 1,
    })
}

fn bucket_name() -> BucketName {
    BucketName::parse("bucket").unwrap()
}

fn directory_entry(bucket: u64, state: BucketState, epoch: u64) -> BucketEntry {
    BucketEntry {
        bucket: BucketId::new(bucket),
        name: bucket_name(),
        owner: "owner".to_owned(),
        created: Timestamp::default(),
        state,
        epoch: Epoch::new(epoch),
        initial: cairn_types::settings::InitialSettings::default(),
        ranges: vec![KeyRange {
            start: String::new(),
            group: GROUP,
            epoch: Epoch::new(1),
        }],
    }
}

/// Returns the directory's answer for an active bucket.
fn active_bucket(bucket: u64, epoch: u64) -> Answer {
    let entry = directory_entry(bucket, BucketState::Active, epoch);
    Answer::View(View::Root(RootView::Bucket(entry)))
}

const NO_SUCH_BUCKET: Answer = Answer::Refusal(Refusal::NoSuchBucket);
const OUTDATED_STEP: Answer = Answer::Refusal(Refusal::BucketInTransition {
    bucket: BucketId::new(1),
});

/// Clock of a group that is far ahead of the client's.
const GROUP_CLOCK: Timestamp = Timestamp::from_millis(4_000_000_000_000);
const TOO_OLD: Refusal = Refusal::RequestTooOld { clock: GROUP_CLOCK };

const LONG: Duration = Duration::from_secs(10);
const SHORT: Duration = Duration::from_millis(300);

#[tokio::test]
async fn client_finds_the_leader_and_sends_later_requests_to_it_first() {
    let tasks = Tasks::new();
    let ([one, two, three], client) = nodes::<3>(&tasks, LONG);
    one.answer_always(Answer::NotLeader(Some(3)));
    two.answer_always(Answer::NotLeader(None));
    let applied = client.mutate(GROUP, mutation()).await.unwrap();
    assert_eq!(applied.value, Reply::Data(DataReply::Done));
    assert_eq!(applied.index, 42);
    assert_eq!(three.mutation_count(), 1);

    let before = [&one, &two].map(Node::mutation_count);
    for _ in 0..5 {
        client.mutate(GROUP, mutation()).await.unwrap();
    }
    assert_eq!([&one, &two].map(Node::mutation_count), before);
    assert_eq!(three.mutation_count(), 6);
    assert_eq!(client.query(GROUP, &query()).await.unwrap().index, 43);
    assert_eq!(one.query_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn request_leaves_a_silent_leader_as_soon_as_most_nodes_have_voted_for_another() {
    let tasks = Tasks::new();
    let ([one, two, three], client) = nodes::<3>(&tasks, LONG);
    for follower in [&two, &three] {
        follower.answer_always(Answer::NotLeader(Some(1)));
    }
    client.mutate(GROUP, mutation()).await.unwrap();
    one.answer_always(Answer::Hang);
    let vote_for_three = |node: &Node| {
        *node.vote.lock().unwrap() = Some(GroupVote { term: 2, node: 3 });
    };
    *two.vote.lock().unwrap() = Some(GroupVote { term: 1, node: 1 });
    vote_for_three(&three);

    let mut request = client.mutate(GROUP, mutation());
    // The second attempt at node 1 begins after 1.5 s, and has 3 s.
    let waited = tokio::time::timeout(Duration::from_secs(3), &mut request).await;
    assert!(waited.is_err());
    assert_eq!(one.mutation_count(), 3, "one vote is too few");
    vote_for_three(&two);
    three.answer_always(Answer::Done);
    let waited = tokio::time::timeout(SHORT, request).await;
    waited.unwrap().unwrap();
    assert_eq!(three.request_ids().last(), one.request_ids().last());
}

#[tokio::test]
async fn failure_of_another_node_does_not_change_the_known_leader() {
    let tasks = Tasks::new();
    let ([one, two], client) = nodes::<2>(&tasks, LONG);
    one.answer_always(Answer::NotLeader(None));
    client.mutate(GROUP, mutation()).await.unwrap();
    // The leader fails once, the other node names no leader, and then the leader replies again.
    two.answer_next([Answer::Lost]);
    client.mutate(GROUP, mutation()).await.unwrap();
    let before = one.mutation_count();
    for _ in 0..5 {
        client.mutate(GROUP, mutation()).await.unwrap();
    }
    assert_eq!(one.mutation_count(), before);
}

#[tokio::test]
async fn status_and_leader_transfer_are_requested_from_one_node_with_a_short_timeout() {
    let tasks = Tasks::new();
    let ([one, two], client) = nodes::<2>(&tasks, LONG);
    let mut known = client.nodes();
    known.sort_unstable();
    assert_eq!(known, [NodeId::new(1), NodeId::new(2)]);
    let status = client.node_status(NodeId::new(2)).await.unwrap().replicas;
    assert_eq!(status.len(), 1);
    assert_eq!((status[0].group, status[0].term), (GroupId::new(7), 3));
    assert_eq!(status[0].voters, [NodeId::new(1), NodeId::new(2)]);
    assert_eq!((status[0].leader, status[0].state_hash), (None, 9));

    let unknown = client.node_status(NodeId::new(3)).await;
    assert_eq!(unknown.unwrap_err(), NodeError::Unknown);
    one.answer_next([Answer::Hang]);
    let late = client.node_status(NodeId::new(1)).await.unwrap_err();
    assert!(matches!(late, NodeError::Failed { .. }), "{late:?}");

    two.answer_next([Answer::NotLeader(Some(1))]);
    let transfer = || client.transfer_leader(GROUP, NodeId::new(2), NodeId::new(1));
    let refused = transfer().await.unwrap_err();
    assert_eq!(refused.to_string(), "this node does not lead the group");
    transfer().await.unwrap();
}

#[tokio::test]
async fn requests_are_retried_until_a_leader_is_elected() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    node.answer_next(vec![Answer::NotLeader(None); 6]);
    assert!(client.mutate(GROUP, mutation()).await.is_ok());
    node.answer_next(vec![Answer::NotLeader(None); 6]);
    assert!(client.query(GROUP, &query()).await.is_ok());
}

#[tokio::test]
async fn all_attempts_of_a_mutation_carry_one_request_id() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    node.answer_next([Answer::Lost, Answer::NotLeader(None), Answer::Lost]);
    client.mutate(GROUP, mutation()).await.unwrap();
    let ids = node.request_ids();
    assert_eq!(ids.len(), 4);
    assert!(ids.iter().all(|id| Some(id) == ids.first()));

    client.mutate(GROUP, mutation()).await.unwrap();
    assert_ne!(node.request_ids().last(), ids.first());
}

#[tokio::test]
async fn mutation_without_a_reply_is_unknown_only_if_an_attempt_was_lost() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, SHORT);
    node.answer_always(Answer::NotLeader(None));
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert!(
        matches!(error, MutateError::Unavailable { .. }),
        "{error:?}"
    );
    assert_eq!(error.outcome(), Outcome::Refused);

    node.answer_next([Answer::Lost]);
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert!(matches!(error, MutateError::Unknown { .. }), "{error:?}");
    assert_eq!(error.outcome(), Outcome::Unknown);

    let error = client.query(GROUP, &query()).await.unwrap_err();
    assert!(matches!(error, QueryError::Unavailable { .. }), "{error:?}");
}

#[tokio::test]
async fn refusal_is_definite_unless_the_group_may_have_forgotten_a_lost_attempt() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, SHORT);
    node.answer_next([Answer::Refusal(Refusal::BucketNotEmpty)]);
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert_eq!(error, MutateError::Refused(Refusal::BucketNotEmpty));

    node.answer_next([Answer::Lost, Answer::Refusal(TOO_OLD)]);
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);

    node.answer_next([Answer::Refusal(Refusal::NoSuchKey)]);
    let error = client.query(GROUP, &query()).await.unwrap_err();
    assert_eq!(error, QueryError::Refused(Refusal::NoSuchKey));
}

#[tokio::test]
async fn mutation_is_sent_once_more_with_the_time_of_a_group_whose_clock_is_far_ahead() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    node.answer_next([Answer::Refusal(TOO_OLD)]);
    client.mutate(GROUP, mutation()).await.unwrap();
    let ids = node.request_ids();
    assert_eq!(ids.len(), 2);
    assert_ne!(ids[0], ids[1]);
    assert_eq!(node.mutations.lock().unwrap()[1].id_created_at, GROUP_CLOCK);

    node.answer_next([Answer::Refusal(TOO_OLD), Answer::Refusal(TOO_OLD)]);
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert_eq!(error, MutateError::Refused(TOO_OLD));
    assert_eq!(node.mutation_count(), 4);
}

#[tokio::test]
async fn request_that_every_node_would_reject_is_not_retried() {
    let tasks = Tasks::new();
    let ([one, two], client) = nodes::<2>(&tasks, LONG);
    for node in [&one, &two] {
        node.answer_always(Answer::Status(tonic::Code::FailedPrecondition));
    }
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Refused);
    assert_eq!(one.mutation_count() + two.mutation_count(), 1);
}

#[tokio::test]
async fn request_continues_at_another_node_when_one_hangs() {
    let tasks = Tasks::new();
    let ([one, two], client) = nodes::<2>(&tasks, LONG);
    one.answer_next([Answer::Hang]);
    one.answer_always(Answer::NotLeader(Some(2)));
    two.answer_next([Answer::NotLeader(Some(1))]);
    // Whichever node is tried first, node 1 hangs once before node 2 accepts the request. Later requests go
    // to node 2 only.
    client.mutate(GROUP, mutation()).await.unwrap();
    assert_eq!(two.mutation_count(), 2);
    let before = one.mutation_count();
    assert!(before >= 1);
    for _ in 0..5 {
        client.mutate(GROUP, mutation()).await.unwrap();
    }
    assert_eq!(one.mutation_count(), before);
}

#[tokio::test]
async fn request_that_reaches_its_deadline_fails_as_one_that_runs_out_of_time() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let begin = client.clock().monotonic();
    let hurried = || client.with_deadline(client.clock().monotonic() + SHORT);
    node.answer_always(Answer::NotLeader(None));
    let error = hurried().mutate(GROUP, mutation()).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Refused, "{error:?}");
    let error = hurried().query(GROUP, &query()).await.unwrap_err();
    assert!(matches!(error, QueryError::Unavailable { .. }), "{error:?}");

    for unanswered in [Answer::Lost, Answer::Hang] {
        node.answer_next([unanswered]);
        let error = hurried().mutate(GROUP, mutation()).await.unwrap_err();
        assert_eq!(error.outcome(), Outcome::Unknown, "{error:?}");
    }
    assert!(client.clock().monotonic() < begin + LONG);
}

#[tokio::test]
async fn deadline_leaves_a_definite_result_definite_and_an_unknown_one_unknown() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let mutate = async || {
        let hurried = client.with_deadline(client.clock().monotonic() + SHORT);
        hurried.mutate(GROUP, mutation()).await.unwrap_err()
    };
    node.answer_always(Answer::NotLeader(None));
    node.answer_next([Answer::Refusal(Refusal::BucketNotEmpty)]);
    let refused = MutateError::Refused(Refusal::BucketNotEmpty);
    assert_eq!(mutate().await, refused);
    // The first attempt is refused as too old, and the retry with a new request id reaches no leader before
    // the deadline.
    node.answer_next([Answer::Refusal(TOO_OLD)]);
    assert_eq!(mutate().await.outcome(), Outcome::Refused);
    // The group no longer remembers whether it applied the lost attempt.
    node.answer_next([Answer::Lost, Answer::Refusal(TOO_OLD)]);
    assert_eq!(mutate().await.outcome(), Outcome::Unknown);
}

#[tokio::test]
async fn request_after_its_deadline_is_not_sent() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let now = client.clock().monotonic();
    let error = client.with_deadline(now).mutate(GROUP, mutation()).await;
    assert_eq!(error.unwrap_err().outcome(), Outcome::Refused);
    assert_eq!((node.mutation_count(), node.query_count()), (0, 0));

    // The client without the deadline is not affected.
    client.mutate(GROUP, mutation()).await.unwrap();
}

#[tokio::test]
async fn late_deadline_does_not_extend_a_request() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, SHORT);
    node.answer_always(Answer::NotLeader(None));
    let begin = client.clock().monotonic();
    let patient = client.with_deadline(begin + LONG);
    assert!(patient.query(GROUP, &query()).await.is_err());
    assert!(client.clock().monotonic() < begin + LONG);
}

#[tokio::test]
async fn part_is_committed_to_a_bucket_whose_deletion_was_reverted() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let uploads = Uploads::new(Buckets::new(client));
    let bucket = directory_entry(1, BucketState::Active, 2);
    let upload = UploadKey {
        bucket: bucket.bucket,
        key: ObjectKey::parse("key").unwrap(),
        upload: UploadId::new(9),
    };
    let part = NewPart {
        len: 1,
        etag: ETag::from_md5([0; 16]),
        checksum: None,
        content: Content::Inline(bytes::Bytes::from_static(b"x")),
        default_checksum: None,
        key_fingerprint: None,
        replaces_slice: None,
    };
    let last_modified = Timestamp::from_millis(5);
    let committed = Answer::Reply(Reply::Data(DataReply::PartCommitted { last_modified }));
    // The client removes the fence, and then the group accepts the part.
    node.answer_next([NO_SUCH_BUCKET, active_bucket(1, 4), Answer::Done, committed]);
    let put = async || uploads.put_part(&bucket, &upload, 1, &part).await;
    assert_eq!(put().await.unwrap().value, last_modified);
    // The state of the bucket has changed since it was looked up, so it is unknown whether the upload still
    // exists.
    node.answer_next([NO_SUCH_BUCKET, active_bucket(1, 4), OUTDATED_STEP]);
    let error = put().await.unwrap_err();
    assert!(
        matches!(error, MutateError::Unavailable { .. }),
        "{error:?}"
    );
    // Another bucket has the name, so the upload was removed with its bucket.
    node.answer_next([NO_SUCH_BUCKET, active_bucket(2, 2)]);
    let removed = MutateError::Refused(Refusal::NoSuchUpload);
    assert_eq!(put().await.unwrap_err(), removed);
    assert_eq!(node.mutation_count(), 3 + 2 + 1);
}

#[tokio::test]
async fn deletion_that_another_client_finishes_succeeds() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let buckets = Buckets::new(client);
    let empty = Answer::View(View::Data(DataView::Counters(Counters::default())));
    let deleting = directory_entry(1, BucketState::Deleting, 3);
    let begun = Answer::Reply(Reply::Root(RootReply::Bucket(deleting)));
    // Another client has finished the deletion and freed the name. In the second case, a new bucket has
    // already taken the name.
    for after in [NO_SUCH_BUCKET, active_bucket(2, 2)] {
        node.answer_next([active_bucket(1, 2), empty.clone(), begun.clone()]);
        node.answer_next([NO_SUCH_BUCKET, after]);
        buckets.delete(&bucket_name()).await.unwrap();
        assert!(node.script.lock().unwrap().is_empty());
    }
    assert_eq!(node.mutation_count(), 2 * 2, "begin, and an outdated fence");
    // Another client deletes the bucket before this client begins.
    node.answer_next([active_bucket(1, 2), empty, OUTDATED_STEP, NO_SUCH_BUCKET]);
    let error = buckets.delete(&bucket_name()).await.unwrap_err();
    assert_eq!(error, MutateError::Refused(Refusal::NoSuchBucket));
}

#[tokio::test]
async fn client_follows_nodes_to_new_addresses_and_skips_one_at_the_wrong_address() {
    let tasks = Tasks::new();
    let [old, new] = [Node::default(), Node::default()];
    let one = NodeId::new(1);
    let two = NodeId::new(2);
    let old_address = serve(&tasks, one, &old).await;
    let clock = SystemClock::shared();
    let dialer = Dialer::new(&Metrics::new());
    let known = [(one, old_address.clone())];
    let client = MetaClient::dial(caller(), dialer, &known, clock, LONG).unwrap();
    client.mutate(GROUP, mutation()).await.unwrap();
    assert_eq!(old.mutation_count(), 1);

    // Node 1 still serves its old address, which is now listed for node 2. It rejects requests for node 2.
    let new_address = serve(&tasks, one, &new).await;
    client.set_nodes(&[(two, old_address), (one, new_address)]);
    for _ in 0..5 {
        client.mutate(GROUP, mutation()).await.unwrap();
    }
    assert_eq!((old.mutation_count(), new.mutation_count()), (1, 5));

    client.set_nodes(&[]);
    client.set_nodes(&[(two, "no address".to_owned())]);
    client.mutate(GROUP, mutation()).await.unwrap();
    assert_eq!(new.mutation_count(), 6);
}

#[tokio::test]
async fn reply_of_a_data_group_does_not_end_the_silence_of_the_root_group() {
    let tasks = Tasks::new();
    let node = Node::default();
    let id = NodeId::new(1);
    let known = [(id, serve(&tasks, id, &node).await)];
    let dialer = Dialer::new(&Metrics::new());
    let client = MetaClient::dial(caller(), dialer, &known, SystemClock::shared(), LONG).unwrap();
    node.answer_next([Answer::Status(tonic::Code::InvalidArgument)]);
    client.mutate(GroupId::ROOT, mutation()).await.unwrap_err();

    client.mutate(GROUP, mutation()).await.unwrap();
    assert!(client.unanswered_for() > Duration::ZERO);
    client.mutate(GroupId::ROOT, mutation()).await.unwrap();
    assert_eq!(client.unanswered_for(), Duration::ZERO);
}

#[tokio::test]
async fn request_in_flight_continues_at_the_new_address_of_a_node() {
    let tasks = Tasks::new();
    let node = Node::default();
    let one = NodeId::new(1);
    let two = NodeId::new(2);
    let clock = SystemClock::shared();
    let dialer = Dialer::new(&Metrics::new());
    // The socket is bound but does not listen, so it refuses connections.
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = refusing.local_addr().unwrap().to_string();
    let known = [one, two].map(|node| (node, address.clone()));
    let client = MetaClient::dial(caller(), dialer, &known, clock, LONG).unwrap();
    assert_eq!(client.unanswered_for(), Duration::ZERO, "no request yet");
    let move_node = async {
        while client.unanswered_for() < Duration::from_millis(50) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        client.update_addresses(&[(two, serve(&tasks, two, &node).await)]);
    };
    let (applied, ()) = tokio::join!(client.mutate(GROUP, mutation()), move_node);
    applied.unwrap();
    assert_eq!(node.mutation_count(), 1);
    assert_eq!(client.unanswered_for(), Duration::ZERO);
    let mut nodes = client.nodes();
    nodes.sort();
    assert_eq!(nodes, [one, two], "nodes without a new address stay listed");
}

#[tokio::test]
async fn pages_of_a_changing_topology_get_the_epoch_of_the_first() {
    let page = |epoch, ids: &[u32]| {
        let group = |id: &u32| PlacementGroup {
            id: PlacementGroupId::new(*id),
            pool: PoolId::new(1),
            epoch: Epoch::new(1),
            members: Vec::new(),
            is_retiring: false,
            is_filled: false,
        };
        Topology {
            epoch: Epoch::new(epoch),
            placement_groups: ids.iter().map(group).collect(),
            ..topology()
        }
    };
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let topology = page(7, &[1, 2]);
    let next = PlacementGroupId::new(3);
    let views = [
        RootView::TopologyPage { topology, next },
        RootView::Topology(Some(page(8, &[3, 4]))),
    ];
    node.answer_next(views.map(|view| Answer::View(View::Root(view))));
    let cache = TopologyCache::load(client).await.unwrap();
    assert_eq!(cache.current().topology(), &page(7, &[1, 2, 3, 4]));
}

#[tokio::test]
async fn concurrent_refreshes_of_the_topology_share_a_query() {
    let tasks = Tasks::new();
    let ([node], client) = nodes::<1>(&tasks, LONG);
    let topology = TopologyCache::load(client).await.unwrap();
    let before = node.query_count();
    let refreshed = futures::future::join_all((0..20).map(|_| topology.refresh())).await;
    assert!(refreshed.iter().all(Result::is_ok));
    // The first caller causes one query. All others share a second one, which starts after their calls.
    let queries = node.query_count() - before;
    assert!((1..=2).contains(&queries), "{queries} queries");
}

#[tokio::test]
async fn mutation_certainly_had_no_effect_if_no_node_was_connected() {
    let (connection, incoming): (InProcess, _) = in_process();
    drop(incoming);
    let channels = vec![(NodeId::new(1), connection.channel())];
    let clock = SystemClock::shared();
    let client = MetaClient::new(caller(), channels, clock, SHORT);
    let error = client.mutate(GROUP, mutation()).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Refused, "{error:?}");
}

#[derive(Clone, Default)]
struct AccountsOnly(Arc<Identities>);

impl IdentitySnapshot for AccountsOnly {
    fn apply_records(&mut self, _: Vec<RecordChange>) {}

    fn set_accounts(&mut self, accounts: Arc<Identities>, _: &[CanonicalId]) {
        self.0 = accounts;
    }

    fn set_version(&mut self, _: IdentityVersion) {}
}

#[tokio::test]
async fn follower_shares_the_refreshes_for_unknown_keys() {
    let tasks = Tasks::on(tokio::runtime::Handle::current());
    let ([node], client) = nodes(&tasks, Duration::from_secs(10));
    for epoch in 2..20 {
        let page = RecordChanges {
            version: IdentityVersion {
                accounts: Epoch::new(epoch),
                ..IdentityVersion::default()
            },
            forgotten_through: Epoch::new(0),
            changes: Vec::new(),
            truncated: false,
            accounts: Some(AccountChanges::default()),
        };
        node.answer_next([Answer::View(View::Root(RootView::IdentityChanges(page)))]);
    }
    let follower = IdentityFollower::new(client, AccountsOnly::default());
    follower.watch(&tasks);
    let first = follower.current().await.unwrap().0.epoch();
    assert!(follower.fresh().is_some());
    for refreshed in futures::future::join_all((0..100).map(|_| follower.refresh())).await {
        assert!(refreshed.unwrap().0.epoch() > first);
    }

    // A caller that is no longer polled in the middle of an update holds up no other.
    let mut stalled = follower.latest();
    assert!(futures::poll!(&mut stalled).is_pending());
    let other = tokio::time::timeout(Duration::from_mins(1), follower.latest());
    other.await.unwrap().unwrap();
}
