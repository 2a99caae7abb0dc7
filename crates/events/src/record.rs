//! JSON messages for events.
//!
//! Most of a record is the same for all events of a bucket, so it is written from text and not from a tree.

use std::collections::BTreeMap;
use std::io::{self, Write};

use cairn_s3::date::format_iso8601;
use cairn_s3::notification::{EventFormat, Rule};
use cairn_targets::Message;
use cairn_types::namespace::feed::{Change, ChangeKind, ChangeOrigin};
use cairn_types::object::ObjectHeaders;
use cairn_types::time::Timestamp;
use serde_json::{Value, json};

use crate::receiver::S3_SERVICE;
use crate::subscriber::Subscriber;

/// ETag that AWS reports for a delete marker: the MD5 of no bytes.
const MARKER_ETAG: &str = "d41d8cd98f00b204e9800998ecf8427e";

/// Change that a rule has selected.
pub(crate) struct Event<'a> {
    /// Name with `s3:`.
    pub(crate) name: &'static str,
    pub(crate) rule: &'a Rule,
    pub(crate) sequence: u64,
    pub(crate) time: Timestamp,
    pub(crate) change: &'a Change,
}

impl Event<'_> {
    /// Whether the record has `contentType` and `userMetadata`.
    pub(crate) fn has_headers(&self) -> bool {
        self.rule.destination.format == EventFormat::Minio
            && self.change.etag.is_some()
            && !matches!(self.change.kind, ChangeKind::Delete | ChangeKind::Expire)
    }
}

/// Writer of the messages of one consumer.
pub(crate) struct RecordWriter<'a> {
    bucket: &'a str,
    bucket_json: String,
    region: &'a str,
    opaque_data: &'a str,
}

impl<'a> RecordWriter<'a> {
    pub(crate) fn new(subscriber: &'a Subscriber, region: &'a str, opaque_data: &'a str) -> Self {
        let bucket = json!({
            "name": subscriber.bucket,
            "ownerIdentity": {"principalId": subscriber.owner},
            "arn": subscriber.bucket_arn(),
        });
        Self {
            bucket: &subscriber.bucket,
            bucket_json: bucket.to_string(),
            region,
            opaque_data,
        }
    }

    pub(crate) fn message(&self, event: &Event<'_>, headers: Option<&ObjectHeaders>) -> Message {
        let key = [self.bucket, event.change.key.as_str()].join("/");
        let mut body = Vec::with_capacity(896 + 2 * key.len());
        self.write(&mut body, event, headers, &key)
            .expect("writing to memory cannot fail");
        Message {
            key,
            body: body.into(),
        }
    }

    fn write(
        &self,
        out: &mut Vec<u8>,
        event: &Event<'_>,
        headers: Option<&ObjectHeaders>,
        key: &str,
    ) -> io::Result<()> {
        let format = event.rule.destination.format;
        out.push(b'{');
        if format != EventFormat::Aws {
            text(out, r#""EventName":"#, event.name)?;
            text(out, r#","Key":"#, key)?;
            out.push(b',');
        }
        let (version, source, name) = match format {
            EventFormat::Minio => ("2.0", "minio:s3", event.name),
            EventFormat::Aws | EventFormat::Cairn => (
                version(event.change.kind),
                "aws:s3",
                event.name.trim_start_matches("s3:"),
            ),
        };
        text(out, r#""Records":[{"eventVersion":"#, version)?;
        text(out, r#","eventSource":"#, source)?;
        text(out, r#","awsRegion":"#, self.region)?;
        text(out, r#","eventTime":"#, &format_iso8601(event.time))?;
        text(out, r#","eventName":"#, name)?;
        write_origin(out, event, self.region)?;
        text(
            out,
            r#","s3":{"s3SchemaVersion":"1.0","configurationId":"#,
            &event.rule.id,
        )?;
        write!(out, r#","bucket":{},"object":"#, self.bucket_json)?;
        write_object(out, event)?;
        if event.has_headers() {
            write_headers(out, headers)?;
        }
        out.write_all(b"}}")?;
        if let Some((member, data)) = further_data(event.change) {
            write!(out, r#","{member}":{data}"#)?;
        }
        if !self.opaque_data.is_empty() {
            text(out, r#","opaqueData":"#, self.opaque_data)?;
        }
        out.write_all(b"}]}")
    }
}

/// Returns the message that a receiver gets when a bucket starts to use it.
pub(crate) fn test_message(bucket: &str, origin: &ChangeOrigin, now: Timestamp) -> Message {
    let body = json!({
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": format_iso8601(now),
        "Bucket": bucket,
        "RequestId": origin.request_id,
        "HostId": origin.host_id,
    });
    Message {
        key: format!("{bucket}/"),
        body: body.to_string().into(),
    }
}

/// Writes literal JSON, and then `value` as a string.
fn text(out: &mut Vec<u8>, literal: &str, value: &str) -> io::Result<()> {
    out.extend_from_slice(literal.as_bytes());
    Ok(serde_json::to_writer(out, value)?)
}

fn write_origin(out: &mut Vec<u8>, event: &Event<'_>, region: &str) -> io::Result<()> {
    let origin = event.change.origin.as_ref();
    let (principal, request_id, host_id) = origin.map_or((S3_SERVICE, "", ""), |origin| {
        (&origin.principal, &origin.request_id, &origin.host_id)
    });
    let principal = if principal.is_empty() {
        "Anonymous"
    } else {
        principal
    };
    let address = origin.and_then(|origin| Some(origin.source_ip?.to_string()));
    let address = address.as_deref().unwrap_or(S3_SERVICE);
    text(out, r#","userIdentity":{"principalId":"#, principal)?;
    text(out, r#"},"requestParameters":{"sourceIPAddress":"#, address)?;
    if event.rule.destination.format == EventFormat::Minio {
        text(out, r#","principalId":"#, principal)?;
        text(out, r#","region":"#, region)?;
        text(
            out,
            r#"},"source":{"port":"","userAgent":"","host":"#,
            address,
        )?;
    }
    text(
        out,
        r#"},"responseElements":{"x-amz-request-id":"#,
        request_id,
    )?;
    text(out, r#","x-amz-id-2":"#, host_id)?;
    out.write_all(b"}")
}

/// Writes the member `object`, without its closing brace.
fn write_object(out: &mut Vec<u8>, event: &Event<'_>) -> io::Result<()> {
    let change = event.change;
    let is_minio = event.rule.destination.format == EventFormat::Minio;
    out.write_all(br#"{"key":""#)?;
    for piece in form_urlencoded::byte_serialize(change.key.as_str().as_bytes()) {
        let piece = if piece == "%2F" && !is_minio {
            "/"
        } else {
            piece
        };
        out.write_all(piece.as_bytes())?;
    }
    out.push(b'"');
    let is_setting = matches!(
        change.kind,
        ChangeKind::PutTags | ChangeKind::DeleteTags | ChangeKind::PutAcl
    );
    match (change.kind, &change.etag) {
        (ChangeKind::Delete | ChangeKind::Expire, _) => {}
        (_, None) => text(out, r#","eTag":"#, MARKER_ETAG)?,
        (_, Some(etag)) if is_setting && !is_minio => {
            write!(out, r#","eTag":"{etag}""#)?;
        }
        (_, Some(etag)) => write!(out, r#","size":{},"eTag":"{etag}""#, change.len)?,
    }
    if !change.is_null {
        write!(out, r#","versionId":"{}""#, change.version)?;
    }
    if is_setting && event.rule.destination.format == EventFormat::Aws {
        return Ok(());
    }
    // The width is fixed, so that sequencers compare alike as texts and as numbers.
    write!(out, r#","sequencer":"{:016X}""#, event.sequence)
}

/// Writes MinIO's members for an object's headers. Receivers rely on the members, so a lost version has empty ones.
fn write_headers(out: &mut Vec<u8>, headers: Option<&ObjectHeaders>) -> io::Result<()> {
    let Some(headers) = headers else {
        return out.write_all(br#","contentType":"","userMetadata":{}"#);
    };
    let content_type = headers
        .content_type
        .as_deref()
        .unwrap_or("binary/octet-stream");
    let mut metadata = BTreeMap::from([("content-type".to_owned(), content_type)]);
    for (name, value) in [
        ("cache-control", &headers.cache_control),
        ("content-disposition", &headers.content_disposition),
        ("content-encoding", &headers.content_encoding),
        ("content-language", &headers.content_language),
    ] {
        metadata.extend(value.as_deref().map(|value| (name.to_owned(), value)));
    }
    for (name, value) in &headers.user {
        let mut capitalized = "X-Amz-Meta-".to_owned();
        for letter in name.chars() {
            let is_first = capitalized.ends_with('-');
            capitalized.push(if is_first {
                letter.to_ascii_uppercase()
            } else {
                letter
            });
        }
        metadata.insert(capitalized, value);
    }
    text(out, r#","contentType":"#, content_type)?;
    write!(out, r#","userMetadata":{}"#, json!(metadata))
}

/// Returns the version of the record format with which AWS introduced an event.
const fn version(kind: ChangeKind) -> &'static str {
    match kind {
        ChangeKind::ReplicationFailed => "2.2",
        ChangeKind::Expire
        | ChangeKind::ExpireMarker
        | ChangeKind::Transition(_)
        | ChangeKind::PutTags
        | ChangeKind::DeleteTags
        | ChangeKind::PutAcl
        | ChangeKind::RestoreExpired => "2.3",
        _ => "2.1",
    }
}

/// Returns the member that only the records of some events have.
fn further_data(change: &Change) -> Option<(&'static str, Value)> {
    Some(match change.kind {
        ChangeKind::Transition(class) => {
            let data = json!({"destinationStorageClass": class.name()});
            ("lifecycleEventData", json!({"transitionEventData": data}))
        }
        ChangeKind::RestoreCompleted { class, expires } => {
            let data = json!({
                "lifecycleRestorationExpiryTime": format_iso8601(expires),
                "lifecycleRestoreStorageClass": class.name(),
            });
            ("glacierEventData", json!({"restoreEventData": data}))
        }
        ChangeKind::ReplicationFailed => {
            let copy = change.copies.last()?;
            let data =
                json!({"destinationBucket": copy.destination, "failureReason": copy.failure});
            ("replicationEventData", data)
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests;
