//! Records for MinIO's stream of events.

use cairn_s3::notification::Rule;
use cairn_types::namespace::feed::{Entry, Payload};
use cairn_types::namespace::root::BucketEntry;

use crate::record::{Event, RecordWriter};
use crate::subscriber::Subscriber;

/// Returns the JSON line for an entry that `rule` selects. The record lacks the object's headers.
pub fn stream_line(
    bucket: &BucketEntry,
    region: &str,
    rule: &Rule,
    entry: &Entry,
) -> Option<Vec<u8>> {
    let Payload::Change(change) = &entry.payload else {
        return None;
    };
    // Policies have seen the prefix as literal text, so `*` is no wildcard in it.
    let key = change.key.as_str();
    rule.prefixes().find(|prefix| key.starts_with(prefix))?;
    let event = Event {
        name: rule.event_name(change.kind, key)?,
        rule,
        sequence: entry.position.sequence,
        time: entry.time,
        change,
    };
    let subscriber = Subscriber {
        bucket: bucket.name.to_string(),
        owner: bucket.owner.clone(),
        ..Subscriber::default()
    };
    let message = RecordWriter::new(&subscriber, region, "").message(&event, None);
    // Unlike its notifications, MinIO's stream has keys without percent-encoding.
    let mut line: serde_json::Value = serde_json::from_slice(&message.body).ok()?;
    *line.pointer_mut("/Records/0/s3/object/key")? = key.into();
    Some(format!("{line}\n").into_bytes())
}
