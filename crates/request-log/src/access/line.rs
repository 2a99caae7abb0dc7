//! Lines of access logs and journals. They lack their first field, the bucket's owner, which is added with the
//! bucket's configuration.
//!
//! Source: AWS, "Amazon S3 server access log format"; Ceph, "Bucket Logging".

use std::fmt::{Display, Write};

use cairn_s3::auth::{SignatureLocation, SignatureVersion};
use cairn_s3::dialect::Dialect;
use cairn_s3::operations::{Operation, OperationSelector, TargetKind};
use cairn_types::acl::Group;
use cairn_types::namespace::feed::{Change, ChangeKind};
use cairn_types::time::Timestamp;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

use super::LogRules;
use crate::redact::{self, shortened};
use crate::{ObjectRecord, RequestRecord};

/// Characters that are percent-encoded in quotes, in other fields, and in keys, so that no client can forge a field.
const IN_QUOTES: &AsciiSet = &CONTROLS.add(b'"').add(b'\\').add(b'[').add(b']');
const IN_WORD: &AsciiSet = &CONTROLS.add(b'"').add(b'\\').add(b' ').add(b'\'');
const IN_KEY: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

/// Text in which each field is preceded by a space.
#[derive(Default)]
struct Fields(String);

/// Formats a time in UTC with a pattern of `strftime`.
pub(super) fn format_time(time: Timestamp, pattern: &str) -> impl Display {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds)
        .unwrap_or(jiff::Timestamp::MAX)
        .strftime(pattern)
}

/// Appends a line with its first field to `text`.
pub(super) fn complete(text: &mut String, rules: &LogRules, line: &str) {
    text.extend(utf8_percent_encode(&rules.source.owner, IN_WORD));
    text.push_str(line);
}

/// Returns the line of a request, and one for each entry of `DeleteObjects`.
pub(super) fn of_request(record: &RequestRecord, dialect: Dialect) -> String {
    let mut fields = Fields(String::with_capacity(512));
    fields.request(record, &operation_name(record, dialect), None, dialect);
    let operation = if dialect.writes_rgw_log_lines() {
        "REST.POST.DELETE_MULTI_OBJECT"
    } else {
        "BATCH.DELETE.OBJECT"
    };
    for object in &record.deleted {
        fields.request(record, operation, Some(object), dialect);
    }
    fields.0
}

/// Returns the line for the reading half of a copy, or for the old key of a rename.
pub(super) fn of_copy_source(record: &RequestRecord, dialect: Dialect) -> String {
    let operation = match record.s3_operation {
        Some(Operation::UploadPartCopy) => "REST.COPY.PART_GET",
        Some(Operation::RenameObject) => "REST.PUT.RENAME_OBJECT_SOURCE",
        _ => "REST.COPY.OBJECT_GET",
    };
    let mut fields = Fields::default();
    fields.request(record, operation, record.copy_source.as_ref(), dialect);
    fields.0
}

/// Returns the line of a change, if the journal covers it. Log objects are left out, because a journal in its own
/// bucket would never end.
pub(super) fn of_change(rules: &LogRules, time: Timestamp, change: &Change) -> Option<String> {
    let key = change.key.as_str();
    let logging = &rules.logging;
    let is_log_object = (change.origin.as_ref()).is_some_and(|origin| {
        origin.principal == Group::LOG_DELIVERY_SERVICE && origin.request_id.is_empty()
    });
    if is_log_object || !key.starts_with(&logging.key_prefix) || !key.ends_with(&logging.key_suffix)
    {
        return None;
    }
    let mut fields = Fields::default();
    fields.bucket_and_time(Some(&rules.source.bucket), time);
    fields.value(Some(change_name(change.kind)?));
    fields.text(Some(key), IN_KEY);
    fields.value(change.etag.as_ref().map(|_| change.len));
    fields.value((!change.is_null).then_some(change.version));
    fields.value(change.etag.as_ref());
    Some(fields.0 + "\n")
}

impl Fields {
    /// Adds the line of a request, or that of a further object which it names.
    fn request(
        &mut self,
        record: &RequestRecord,
        operation: &str,
        object: Option<&ObjectRecord>,
        dialect: Dialect,
    ) {
        let bucket = object.and_then(|object| object.bucket.as_deref());
        self.bucket_and_time(bucket.or(record.bucket.as_deref()), record.time);
        self.value(record.client);
        self.text(record.requester.as_deref(), IN_WORD);
        self.value(record.request_id.as_ref());
        self.text(Some(operation), IN_WORD);
        match object {
            Some(object) => self.further_object(record, object),
            None => self.addressed_object(record),
        }
        self.text(Some(record.host_id), IN_WORD);
        self.value(record.signature.map(|method| match method.version {
            SignatureVersion::Two => "SigV2",
            SignatureVersion::Four => "SigV4",
        }));
        self.value(
            record
                .cipher_suite
                .map(|name| name.replace("TLS13_", "TLS_")),
        );
        self.value(record.signature.map(|method| match method.location {
            SignatureLocation::Header => "AuthHeader",
            SignatureLocation::Query => "QueryString",
            SignatureLocation::Form => "HtmlForm",
        }));
        self.text(record.host.as_deref(), IN_WORD);
        self.value(record.tls_version.map(|version| format!("TLSv{version}")));
        // There are no access points, and the region of a client is unknown.
        self.0.push_str(" -");
        self.value(record.needs_acl.then_some("Yes"));
        self.0.push_str(if dialect.writes_rgw_log_lines() {
            "\n"
        } else {
            " -\n"
        });
    }

    /// Adds the fields from the key to the version id.
    fn addressed_object(&mut self, record: &RequestRecord) {
        self.text(record.key.as_deref().map(|key| record.shown(key)), IN_KEY);
        let query = record
            .query
            .as_deref()
            .map(|query| format!("?{}", redact::query(query)));
        let target = record.shown(&record.path).to_owned() + &query.unwrap_or_default();
        self.quoted(Some(&format!(
            "{} {target} {}",
            record.method, record.protocol
        )));
        self.value(record.status);
        self.value(record.error);
        self.value(Some(record.sent_bytes).filter(|len| *len > 0));
        self.value(record.object_len);
        self.value(Some(record.duration.as_millis()));
        self.value(record.turnaround.map(|time| time.as_millis()));
        self.quoted(record.referer.as_deref().map(redact::referer).as_deref());
        self.quoted(record.user_agent.as_deref());
        self.text(record.requested_version.as_deref(), IN_WORD);
    }

    /// Like `addressed_object`, but without the fields that describe the transfer.
    fn further_object(&mut self, record: &RequestRecord, object: &ObjectRecord) {
        self.text(Some(&object.key), IN_KEY);
        self.0.push_str(" -");
        self.value(object.status.or(record.status));
        self.value(object.error.or(record.error));
        self.0.push_str(" -");
        self.value(object.size);
        self.0.push_str(" - - - -");
        self.text(object.version_id.as_deref(), IN_WORD);
    }

    fn bucket_and_time(&mut self, bucket: Option<&str>, time: Timestamp) {
        self.value(bucket);
        self.value(Some(format_time(time, "[%d/%b/%Y:%H:%M:%S +0000]")));
    }

    fn quoted(&mut self, text: Option<&str>) {
        let text = utf8_percent_encode(shortened(text.unwrap_or("-")), IN_QUOTES);
        self.value(Some(format_args!("\"{text}\"")));
    }

    fn text(&mut self, text: Option<&str>, encoded: &'static AsciiSet) {
        let text = text.filter(|text| !text.is_empty());
        self.value(text.map(|text| utf8_percent_encode(shortened(text), encoded)));
    }

    fn value(&mut self, value: Option<impl Display>) {
        match value {
            Some(value) => write!(self.0, " {value}").expect("a string accepts all text"),
            None => self.0.push_str(" -"),
        }
    }
}

/// Returns `REST.METHOD.RESOURCE`. The resource is usually the query parameter that selects the operation.
fn operation_name(record: &RequestRecord, dialect: Dialect) -> String {
    let method = &record.method;
    if record.api == "website" {
        return format!("WEBSITE.{method}.OBJECT");
    }
    let Some(row) = record.s3_operation.map(Operation::row) else {
        let is_reduction = record.api == "active-storage";
        return format!(
            "REST.{method}.{}",
            if is_reduction { "REDUCTION" } else { "UNKNOWN" }
        );
    };
    let parameter = row.selectors.iter().find_map(|selector| match selector {
        OperationSelector::Parameter(name) => Some(*name),
        OperationSelector::Value(..) | OperationSelector::Header(_) => None,
    });
    let is_object = row.kind == TargetKind::Object;
    let is_rgw = dialect.writes_rgw_log_lines();
    let resource = match (row.operation, parameter) {
        (Operation::CopyObject, _) if !is_rgw => return "REST.COPY.OBJECT".to_owned(),
        (Operation::UploadPartCopy, _) if !is_rgw => return "REST.COPY.PART".to_owned(),
        (Operation::UploadPart | Operation::UploadPartCopy, _) => "part",
        (Operation::OptionsBucket | Operation::OptionsObject, _) => "preflight",
        (Operation::PostObject, _) => "object",
        (Operation::DeleteObjects, _) if is_rgw => "delete-multi-object",
        (Operation::DeleteObjects, _) => "multi-object-delete",
        (_, Some("uploadId")) => "upload",
        (_, Some("versions")) => "bucketversions",
        (_, Some("policy")) => "bucketpolicy",
        (_, Some("logging")) => "logging-status",
        (_, Some("tagging")) if is_object => "object-tagging",
        (_, Some(name)) => name,
        (_, None) if is_object => "object",
        (_, None) if row.kind == TargetKind::ControlTags => "tagging",
        (_, None) => "bucket",
    };
    let mut name = format!("REST.{method}.");
    for letter in resource.chars() {
        if !letter.is_ascii_lowercase() {
            name.push('_');
        }
        name.extend((letter != '-').then(|| letter.to_ascii_uppercase()));
    }
    name
}

/// Returns the operation of a change that affects the content or the protection of an object.
const fn change_name(kind: ChangeKind) -> Option<&'static str> {
    Some(match kind {
        ChangeKind::Put | ChangeKind::Copy => "REST.PUT.OBJECT",
        ChangeKind::Post => "REST.POST.OBJECT",
        ChangeKind::CompleteUpload => "REST.POST.UPLOAD",
        ChangeKind::Delete | ChangeKind::DeleteMarker => "REST.DELETE.OBJECT",
        ChangeKind::Expire => "S3.EXPIRE.OBJECT",
        ChangeKind::ExpireMarker => "S3.CREATE.DELETEMARKER",
        ChangeKind::Transition(_) => "S3.TRANSITION.OBJECT",
        ChangeKind::PutTags => "REST.PUT.OBJECT_TAGGING",
        ChangeKind::DeleteTags => "REST.DELETE.OBJECT_TAGGING",
        ChangeKind::PutAcl => "REST.PUT.ACL",
        ChangeKind::PutRetention => "REST.PUT.RETENTION",
        ChangeKind::PutLegalHold => "REST.PUT.LEGAL_HOLD",
        ChangeKind::RestoreRequested
        | ChangeKind::RestoreCompleted { .. }
        | ChangeKind::RestoreExpired
        | ChangeKind::Get
        | ChangeKind::Head
        | ChangeKind::ReplicationFailed => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(operation: Operation) -> RequestRecord {
        RequestRecord {
            s3_operation: Some(operation),
            method: operation.row().method.to_string(),
            ..RequestRecord::default()
        }
    }

    #[test]
    fn operations_have_the_names_of_aws() {
        for (operation, name) in [
            (Operation::ListObjectsV2, "REST.GET.BUCKET"),
            (Operation::CreateMultipartUpload, "REST.POST.UPLOADS"),
            (Operation::UploadPart, "REST.PUT.PART"),
            (Operation::AbortMultipartUpload, "REST.DELETE.UPLOAD"),
            (Operation::GetObjectTagging, "REST.GET.OBJECT_TAGGING"),
            (
                Operation::PutPublicAccessBlock,
                "REST.PUT.PUBLIC_ACCESS_BLOCK",
            ),
        ] {
            assert_eq!(operation_name(&record(operation), Dialect::Aws), name);
        }
    }

    #[test]
    fn texts_of_clients_stay_within_their_fields() {
        let text = || Some("a \"\n".to_owned());
        let record = RequestRecord {
            path: "/\"".to_owned(),
            protocol: "HTTP/1.1",
            key: text(),
            user_agent: text(),
            host: text(),
            ..record(Operation::GetObject)
        };
        let expected = " - [01/Jan/1970:00:00:00 +0000] - - - REST.GET.OBJECT a%20%22%0A \"GET /%22 HTTP/1.1\" \
            - - - - 0 - \"-\" \"a %22%0A\" - - - - - a%20%22%0A - - - -\n";
        assert_eq!(of_request(&record, Dialect::Aws), expected);
    }
}
