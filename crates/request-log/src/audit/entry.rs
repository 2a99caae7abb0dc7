//! JSON form of a record in the audit log.

use bytes::Bytes;
use cairn_runtime::printable;
use cairn_s3::date::format_iso8601;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use crate::redact::{self, shortened};
use crate::{ObjectRecord, RequestRecord};

/// Version of the format. New fields do not change it.
const FORMAT_VERSION: u32 = 1;

pub(super) struct AuditEntry<'a> {
    pub(super) record: &'a RequestRecord,
    /// Part of the record's deleted objects.
    pub(super) objects: &'a [ObjectRecord],
    pub(super) node: &'a str,
    pub(super) sequence: u64,
}

impl AuditEntry<'_> {
    /// Returns one line without its line feed, and without characters that a terminal obeys.
    pub(super) fn to_json(&self) -> Bytes {
        let json = serde_json::to_string(self).expect("all keys are strings");
        printable::json(&json)
            .into_bytes()
            .into_boxed_slice()
            .into()
    }
}

impl Serialize for AuditEntry<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let record = self.record;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("version", &FORMAT_VERSION)?;
        map.serialize_entry("time", &format_iso8601(record.time))?;
        map.serialize_entry("node", self.node)?;
        map.serialize_entry("sequence", &self.sequence)?;
        let query = record.query.as_deref().map(redact::query);
        let version = record
            .version
            .as_ref()
            .or(record.requested_version.as_ref());
        for (name, text) in [
            ("request_id", record.request_id.as_deref()),
            ("api", Some(record.api)),
            ("operation", Some(&record.operation)),
            ("outcome", Some(record.outcome())),
            ("error", record.error),
            ("principal", record.principal.as_deref()),
            ("access_key", record.access_key.as_deref()),
            (
                "auth_type",
                record.signature.map(|method| method.location.name()),
            ),
            ("bucket", record.bucket.as_deref()),
            ("key", record.key.as_deref().map(|key| record.shown(key))),
            ("version_id", version.map(String::as_str)),
            ("method", Some(&record.method)),
            ("host", record.host.as_deref()),
            ("path", Some(record.shown(&record.path))),
            ("query", query.as_deref()),
            ("user_agent", record.user_agent.as_deref()),
            ("tls_version", record.tls_version),
        ] {
            optional(&mut map, name, text.map(shortened))?;
        }
        optional(&mut map, "client", record.client)?;
        optional(&mut map, "proxy", record.proxy)?;
        optional(&mut map, "status", record.status)?;
        optional(&mut map, "size", record.object_len)?;
        map.serialize_entry("received_bytes", &record.received_bytes)?;
        map.serialize_entry("sent_bytes", &record.sent_bytes)?;
        map.serialize_entry("duration_us", &record.duration.as_micros())?;
        optional(&mut map, "copy_source", record.copy_source.as_ref())?;
        if !self.objects.is_empty() {
            map.serialize_entry("objects", self.objects)?;
        }
        if !record.parameters.is_empty() {
            map.serialize_entry("parameters", &record.parameters)?;
        }
        map.end()
    }
}

fn optional<M: SerializeMap>(
    map: &mut M,
    name: &str,
    value: Option<impl Serialize>,
) -> Result<(), M::Error> {
    value.map_or(Ok(()), |value| map.serialize_entry(name, &value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_a_terminal_obeys_are_escapes() {
        let key = "a\x1b\x7f\u{9b}\u{202e}";
        let entry = AuditEntry {
            record: &RequestRecord {
                key: Some(key.to_owned()),
                ..RequestRecord::default()
            },
            objects: &[],
            node: "",
            sequence: 0,
        };
        let line = entry.to_json();
        assert!(line.iter().all(u8::is_ascii_graphic), "{line:?}");
        let parsed: serde_json::Value = serde_json::from_slice(&line).unwrap();
        assert_eq!(parsed["key"], key);
    }
}
