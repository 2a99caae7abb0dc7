//! Tests of the records that have further members.

use cairn_types::id::{Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::replication::CopyState;
use cairn_types::storage_class::StorageClass;

use super::{Change, ChangeKind, Event, RecordWriter, Subscriber, Timestamp, Value, json};

/// Rules of a consumer in metadata format 8, which must stay readable.
const STORED: &str = concat!(
    r#"{"bucket":"photos","owner":"alice","account":"000000000000","is_by_publisher":false,"document":""#,
    "<NotificationConfiguration><QueueConfiguration><Id>a</Id><Queue>arn:cairn:sqs::hook:webhook</Queue>",
    "<Event>s3:LifecycleTransition</Event><Event>s3:ObjectRestore:*</Event><Event>s3:Replication:*</Event>",
    r#"</QueueConfiguration></NotificationConfiguration>"}"#
);

fn record(kind: ChangeKind) -> Value {
    let (subscriber, rules) = Subscriber::decode(STORED.as_bytes()).unwrap();
    let failed = CopyState {
        destination: "west".to_owned(),
        failure: Some("refused".to_owned()),
        ..CopyState::default()
    };
    let change = Change {
        kind,
        key: ObjectKey::parse("key").unwrap(),
        version: VersionId::new(Order::new(1), 1),
        is_null: true,
        len: 0,
        etag: None,
        is_replicated: false,
        origin: None,
        copies: vec![CopyState::default(), failed],
    };
    let event = Event {
        name: rules[0].event_name(kind, "key").unwrap(),
        rule: &rules[0],
        sequence: 1,
        time: Timestamp::from_millis(0),
        change: &change,
    };
    let message = RecordWriter::new(&subscriber, "eu", "").message(&event, None);
    serde_json::from_slice::<Value>(&message.body).unwrap()["Records"][0].take()
}

#[test]
fn transition_and_restore_name_the_storage_class() {
    let class = StorageClass::Glacier;
    let expires = Timestamp::from_millis(1);
    assert_eq!(
        record(ChangeKind::Transition(class))["lifecycleEventData"],
        json!({"transitionEventData": {"destinationStorageClass": "GLACIER"}})
    );
    assert_eq!(
        record(ChangeKind::RestoreCompleted { class, expires })["glacierEventData"]["restoreEventData"],
        json!({"lifecycleRestorationExpiryTime": "1970-01-01T00:00:00.001Z", "lifecycleRestoreStorageClass": "GLACIER"})
    );
}

#[test]
fn failed_replication_names_the_copy_that_failed_last() {
    assert_eq!(
        record(ChangeKind::ReplicationFailed)["replicationEventData"],
        json!({"destinationBucket": "west", "failureReason": "refused"})
    );
}
