//! Values of policy condition keys, taken from a request.

use std::net::IpAddr;

use cairn_policy::context::{Context, Value};
use cairn_s3::auth::{SignatureLocation, SignatureMethod, SignatureVersion};
use cairn_s3::date::parse_iso8601;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::xml::lock::{hold_name, mode_name};
use cairn_types::lock::{LegalHold, Retention};
use cairn_types::namespace::data::ETagCondition;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use http::HeaderMap;

use super::action::addresses_version;
use crate::origin::Encryption;

/// Inputs for policy conditions that do not come from the request line or the headers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestEnvironment<'a> {
    /// Address of the client; `None` if it is unknown.
    pub(crate) client: Option<IpAddr>,
    /// Encryption of the client's connection.
    pub(crate) encryption: Encryption,
    /// Region of the server.
    pub(crate) region: &'a str,
    /// Time of the authorization.
    pub(crate) now: Timestamp,
}

/// Operations whose headers determine the settings of a new object. A form has become a `PutObject`.
pub(super) const CREATIONS: [Operation; 3] = [
    Operation::PutObject,
    Operation::CopyObject,
    Operation::CreateMultipartUpload,
];

/// Headers whose condition key is `s3:` followed by the header's name, with the operations that apply them.
/// Elsewhere a header has no effect, so it must not satisfy a condition.
const PREFIXED_HEADERS: [(&[&str], &[Operation]); 6] = [
    (
        &[
            "x-amz-acl",
            "x-amz-grant-full-control",
            "x-amz-grant-read",
            "x-amz-grant-read-acp",
            "x-amz-grant-write",
            "x-amz-grant-write-acp",
        ],
        &[
            Operation::PutObject,
            Operation::CopyObject,
            Operation::CreateMultipartUpload,
            Operation::CreateBucket,
            Operation::PutBucketAcl,
            Operation::PutObjectAcl,
        ],
    ),
    (
        &["x-amz-bucket-namespace", "x-amz-object-ownership"],
        &[Operation::CreateBucket],
    ),
    (&["x-amz-metadata-directive"], &[Operation::CopyObject]),
    (
        &[
            "x-amz-server-side-encryption",
            "x-amz-server-side-encryption-aws-kms-key-id",
            "x-amz-storage-class",
            "x-amz-website-redirect-location",
        ],
        &CREATIONS,
    ),
    (
        &["x-amz-server-side-encryption-customer-algorithm"],
        &[
            Operation::PutObject,
            Operation::CopyObject,
            Operation::CreateMultipartUpload,
            Operation::GetObject,
            Operation::HeadObject,
            Operation::GetObjectAttributes,
            Operation::ListParts,
        ],
    ),
    (
        &["if-match", "if-none-match"],
        &[
            Operation::PutObject,
            Operation::CopyObject,
            Operation::CreateMultipartUpload,
            Operation::CompleteMultipartUpload,
            Operation::DeleteObject,
            Operation::GetObject,
            Operation::HeadObject,
        ],
    ),
];

/// Headers that describe the client with their condition keys.
const CLIENT_HEADERS: [(&str, &str); 2] =
    [("user-agent", "aws:UserAgent"), ("referer", "aws:Referer")];

/// Object lock headers with their condition keys.
const LOCK_HEADERS: [(&str, &str); 3] = [
    ("x-amz-object-lock-legal-hold", "s3:object-lock-legal-hold"),
    ("x-amz-object-lock-mode", "s3:object-lock-mode"),
    (
        "x-amz-object-lock-retain-until-date",
        "s3:object-lock-retain-until-date",
    ),
];

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Collects the values of the policy condition keys for a request. Keys that depend on the request's body are
/// added later, by each `PermissionCheck`, and those of the caller and the resource by the IAM function `decide`.
///
/// Source: AWS, "Actions, resources, and condition keys for Amazon S3"; "AWS global condition context keys".
pub(super) fn request_conditions(
    headers: &HeaderMap,
    query: &Query,
    operation: Operation,
    signature: Option<SignatureMethod>,
    environment: RequestEnvironment<'_>,
) -> Context {
    let mut context = environment_conditions(headers, environment);
    if let Some(method) = signature {
        add_signature(&mut context, method);
    }
    add_headers(&mut context, headers, operation);
    if CREATIONS.contains(&operation) {
        add_object_settings(&mut context, headers, operation, environment.now);
    }
    let creates_object = matches!(
        operation,
        Operation::PutObject | Operation::CopyObject | Operation::CompleteMultipartUpload
    );
    context.add("s3:ObjectCreationOperation", Value::Flag(creates_object));
    add_query(&mut context, query, operation);
    context
}

/// Adds the keys of a signature of Version 4 in the headers, for a decision without a request.
pub(super) fn add_usual_signature(context: &mut Context) {
    context.add_text("s3:authType", SignatureLocation::Header.name());
    context.add_text("s3:signatureversion", SignatureVersion::Four.name());
}

/// Returns the policy condition keys for the tags in a `PutObjectTagging` request.
pub(crate) fn tag_conditions(tags: &Tags) -> Context {
    let mut context = Context::new();
    add_tags(&mut context, tags.iter());
    context
}

/// Returns the policy condition keys for the retention in a `PutObjectRetention` request.
pub(crate) fn retention_conditions(retention: Option<Retention>, now: Timestamp) -> Context {
    let mut context = Context::new();
    if let Some(Retention { mode, until }) = retention {
        context.add_text("s3:object-lock-mode", mode_name(mode));
        context.add("s3:object-lock-retain-until-date", Value::Time(until));
        add_remaining_days(&mut context, until, now);
    }
    context
}

/// Returns the condition key for the document of `PutObjectLegalHold`.
pub(crate) fn legal_hold_conditions(hold: LegalHold) -> Context {
    let mut context = Context::new();
    context.add_text("s3:object-lock-legal-hold", hold_name(hold));
    context
}

/// Returns the condition key for an entry of `DeleteObjects`, whose `ETag` takes the place of `If-Match`.
pub(crate) fn delete_entry_conditions(etag: Option<&ETagCondition>) -> Context {
    let mut context = Context::new();
    match etag {
        Some(ETagCondition::Any) => context.add_text("s3:if-match", "*"),
        Some(ETagCondition::Is(etag)) => context.add_text("s3:if-match", &format!("\"{etag}\"")),
        None => {}
    }
    context
}

/// Returns the condition keys for the tags that `CreateBucket` or `TagResource` gives a bucket.
pub(crate) fn bucket_tag_conditions(tags: &Tags) -> Context {
    let tags = tags
        .iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    let mut context = Context::new();
    context.add_request_tags(&tags.collect::<Vec<_>>());
    context
}

/// Returns the condition keys for the client, its connection and the time, which all APIs have.
pub(crate) fn environment_conditions(
    headers: &HeaderMap,
    environment: RequestEnvironment<'_>,
) -> Context {
    let mut context = time_conditions(environment.now);
    add_mapped_headers(&mut context, headers, &CLIENT_HEADERS);
    if let Some(client) = environment.client {
        context.add("aws:SourceIp", Value::Address(client));
    }
    let is_encrypted = environment.encryption != Encryption::Plain;
    context.add("aws:SecureTransport", Value::Flag(is_encrypted));
    if let Encryption::Tls(Some(version)) = environment.encryption {
        context.add_text("s3:TlsVersion", version);
    }
    context.add_text("aws:RequestedRegion", environment.region);
    context.add("aws:ViaAWSService", Value::Flag(false));
    context
}

/// Returns the condition keys for the current time.
pub(super) fn time_conditions(now: Timestamp) -> Context {
    let mut context = Context::new();
    context.add("aws:CurrentTime", Value::Time(now));
    let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    context.add("aws:EpochTime", Value::Number(seconds));
    context
}

fn add_signature(context: &mut Context, method: SignatureMethod) {
    context.add_text("s3:authType", method.location.name());
    context.add_text("s3:signatureversion", method.version.name());
}

/// Adds the age of a presigned URL or a form, in milliseconds.
pub(super) fn add_signature_age(context: &mut Context, signed: Timestamp, now: Timestamp) {
    let age = now.as_millis().saturating_sub(signed.as_millis());
    let age = i64::try_from(age).unwrap_or(i64::MAX);
    context.add("s3:signatureAge", Value::Number(age));
}

fn add_headers(context: &mut Context, headers: &HeaderMap, operation: Operation) {
    let applied = PREFIXED_HEADERS
        .iter()
        .filter(|(_, operations)| operations.contains(&operation))
        .flat_map(|(names, _)| *names);
    for name in applied.chain(&["x-amz-content-sha256"]) {
        let mut text = text(headers, name).unwrap_or_default();
        if name.starts_with("x-amz-grant-") {
            text = cairn_s3::input::without_empty_grants(&text);
        }
        // Operations ignore or reject an empty value.
        if !text.is_empty() {
            context.add_text(&format!("s3:{name}"), &text);
        }
    }
    if matches!(operation, Operation::CopyObject | Operation::UploadPartCopy)
        && let Some(source) = text(headers, "x-amz-copy-source")
    {
        // If the copy source is malformed, its raw text is used. That is harmless, because the operation
        // rejects it before anything is copied.
        let path = cairn_s3::input::copy_source_path(&source);
        context.add_text("s3:x-amz-copy-source", path.as_deref().unwrap_or(&source));
    }
}

/// Adds the condition keys for the lock and the tags of a new object.
fn add_object_settings(
    context: &mut Context,
    headers: &HeaderMap,
    operation: Operation,
    now: Timestamp,
) {
    add_mapped_headers(context, headers, &LOCK_HEADERS);
    if let Some(until) = text(headers, "x-amz-object-lock-retain-until-date")
        && let Some(until) = parse_iso8601(&until)
    {
        add_remaining_days(context, until, now);
    }
    if applies_tagging_header(operation, headers)
        && let Some(tags) = text(headers, "x-amz-tagging")
        && let Ok(tags) = Query::parse(Some(&tags))
    {
        add_tags(context, tags.iter());
    }
}

/// Whether a new object gets the tags in `x-amz-tagging`. A copy ignores them unless it replaces the tags.
fn applies_tagging_header(operation: Operation, headers: &HeaderMap) -> bool {
    operation != Operation::CopyObject
        || text(headers, "x-amz-tagging-directive").as_deref() == Some("REPLACE")
}

fn add_mapped_headers(context: &mut Context, headers: &HeaderMap, keys: &[(&str, &str)]) {
    for (name, key) in keys {
        if let Some(text) = text(headers, name) {
            context.add_text(key, &text);
        }
    }
}

fn add_remaining_days(context: &mut Context, until: Timestamp, now: Timestamp) {
    let days = i64::try_from(until.millis_since(now) / DAY_MS).unwrap_or(i64::MAX);
    context.add(
        "s3:object-lock-remaining-retention-days",
        Value::Number(days),
    );
}

/// Adds the condition keys for the tags in a request.
fn add_tags<'a>(context: &mut Context, tags: impl Iterator<Item = (&'a str, &'a str)>) {
    for (key, value) in tags {
        context.add_text(&format!("s3:RequestObjectTag/{key}"), value);
        context.add_text("s3:RequestObjectTagKeys", key);
    }
}

fn add_query(context: &mut Context, query: &Query, operation: Operation) {
    let is_listing = matches!(
        operation,
        Operation::ListObjects | Operation::ListObjectsV2 | Operation::ListObjectVersions
    );
    if is_listing {
        for (parameter, key) in [("prefix", "s3:prefix"), ("delimiter", "s3:delimiter")] {
            if let Some(text) = query.get(parameter) {
                context.add_text(key, text);
            }
        }
        if let Some(text) = query.get("max-keys") {
            context.add_text("s3:max-keys", text);
        }
    }
    // Changes are not grouped, so a delimiter must not satisfy a condition.
    if let (Operation::ListBucketChanges, Some(prefix)) = (operation, query.get("prefix")) {
        context.add_text("s3:prefix", prefix);
    }
    if operation == Operation::UntagResource {
        for (_, key) in query.iter().filter(|(name, _)| *name == "tagKeys") {
            context.add_text("aws:TagKeys", key);
        }
    }
    if addresses_version(operation)
        && let Some(version) = query.get_nonempty("versionId")
    {
        context.add_text("s3:VersionId", version);
    }
}

/// Returns all values of a header joined with commas, which is also how operations read it.
pub(super) fn text(headers: &HeaderMap, name: &str) -> Option<String> {
    let values = headers.get_all(name).iter();
    let values = values.map(|value| String::from_utf8_lossy(value.as_bytes()).trim().to_owned());
    values.reduce(|joined, value| joined + "," + &value)
}

#[cfg(test)]
mod tests {
    use cairn_s3::auth::{SignatureLocation, SignatureVersion};
    use cairn_s3::route::Addressing;

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);
    const ANONYMOUS: Sender = None;

    type Sender = Option<SignatureMethod>;

    fn by_header() -> SignatureMethod {
        signed(SignatureLocation::Header, SignatureVersion::Four)
    }

    fn context(sender: Sender, target: &str, headers: &[(&str, &str)]) -> Context {
        let method = if target.contains("list") {
            "GET"
        } else {
            "PUT"
        };
        let mut request = http::Request::builder().method(method).uri(target);
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let parts = request.body(()).unwrap().into_parts().0;
        let route = Addressing::default().route(&parts).unwrap();
        let environment = RequestEnvironment {
            client: Some(IpAddr::from([192, 0, 2, 7])),
            encryption: Encryption::Plain,
            region: "us-east-1",
            now: NOW,
        };
        request_conditions(
            &parts.headers,
            &route.query,
            route.operation,
            sender,
            environment,
        )
    }

    fn signed(location: SignatureLocation, version: SignatureVersion) -> SignatureMethod {
        SignatureMethod { version, location }
    }

    fn text(context: &Context, key: &str) -> Option<String> {
        match context.get(key) {
            [] => None,
            [Value::Text(text)] => Some(text.clone()),
            other => panic!("{key}: {other:?}"),
        }
    }

    #[test]
    fn address_time_and_signature_are_condition_keys() {
        let anonymous = context(ANONYMOUS, "/bucket/key", &[]);
        let address = Value::Address(IpAddr::from([192, 0, 2, 7]));
        assert_eq!(anonymous.get("aws:SourceIp"), [address]);
        assert_eq!(anonymous.get("aws:SecureTransport"), [Value::Flag(false)]);
        assert_eq!(anonymous.get("aws:CurrentTime"), [Value::Time(NOW)]);
        assert_eq!(text(&anonymous, "s3:authType"), None);

        for (location, kind) in [
            (SignatureLocation::Header, "REST-HEADER"),
            (SignatureLocation::Form, "POST"),
        ] {
            let sent = signed(location, SignatureVersion::Four);
            let context = context(Some(sent), "/bucket/key", &[]);
            assert_eq!(text(&context, "s3:authType").as_deref(), Some(kind));
            let version = text(&context, "s3:signatureversion");
            assert_eq!(version.as_deref(), Some("AWS4-HMAC-SHA256"));
        }
        let old = signed(SignatureLocation::Header, SignatureVersion::Two);
        let old = context(Some(old), "/bucket/key", &[]);
        assert_eq!(text(&old, "s3:signatureversion").as_deref(), Some("AWS"));

        let target = "/bucket/key?X-Amz-Signature=s";
        let by_query = signed(SignatureLocation::Query, SignatureVersion::Four);
        let mut by_query = context(Some(by_query), target, &[]);
        let signed_at = Timestamp::from_millis(NOW.as_millis() - 60_000);
        add_signature_age(&mut by_query, signed_at, NOW);
        let kind = text(&by_query, "s3:authType");
        assert_eq!(kind.as_deref(), Some("REST-QUERY-STRING"));
        assert_eq!(by_query.get("s3:signatureAge"), [Value::Number(60_000)]);
    }

    #[test]
    fn write_headers_are_condition_keys() {
        let headers = [
            ("x-amz-acl", "public-read"),
            ("x-amz-grant-read", "id=1"),
            ("x-amz-copy-source", "/source/a%2Fb?versionId=null"),
            ("x-amz-metadata-directive", "COPY"),
            ("x-amz-server-side-encryption", "AES256"),
            ("x-amz-tagging", "team=red&level=1%202"),
            ("x-amz-tagging-directive", "REPLACE"),
            ("x-amz-object-lock-mode", "GOVERNANCE"),
            ("referer", "http://example.com/"),
            ("if-none-match", "*"),
        ];
        let context = context(Some(by_header()), "/bucket/key", &headers);
        for (key, value) in [
            ("s3:x-amz-acl", "public-read"),
            ("s3:x-amz-grant-read", "id=1"),
            ("s3:x-amz-copy-source", "source/a/b"),
            ("s3:x-amz-metadata-directive", "COPY"),
            ("s3:x-amz-server-side-encryption", "AES256"),
            ("s3:RequestObjectTag/team", "red"),
            ("s3:RequestObjectTag/level", "1 2"),
            ("s3:object-lock-mode", "GOVERNANCE"),
            ("aws:Referer", "http://example.com/"),
            ("s3:if-none-match", "*"),
        ] {
            assert_eq!(text(&context, key).as_deref(), Some(value), "{key}");
        }
        assert_eq!(context.get("s3:RequestObjectTagKeys").len(), 2);
        assert!(context.get("s3:prefix").is_empty());
    }

    #[test]
    fn empty_items_of_a_grant_header_do_not_count() {
        for (values, expected) in [
            (&["id=1,"][..], Some("id=1")),
            (&["id=1", ""], Some("id=1")),
            (&[", id=1,, id=\",\""], Some("id=1, id=\",\"")),
            (&[" , "], None),
        ] {
            let headers = values.iter().map(|value| ("x-amz-grant-read", *value));
            let context = context(ANONYMOUS, "/bucket/key", &headers.collect::<Vec<_>>());
            let found = text(&context, "s3:x-amz-grant-read");
            assert_eq!(found.as_deref(), expected, "{values:?}");
        }
    }

    #[test]
    fn only_list_requests_have_prefix_delimiter_and_max_keys() {
        let query = "list-type=2&prefix=a&delimiter=/&max-keys=7";
        let listing = context(ANONYMOUS, &format!("/bucket?{query}"), &[]);
        for (key, value) in [
            ("s3:prefix", "a"),
            ("s3:delimiter", "/"),
            ("s3:max-keys", "7"),
        ] {
            assert_eq!(text(&listing, key).as_deref(), Some(value), "{key}");
        }
        let other = context(ANONYMOUS, "/bucket/key?acl&prefix=a&versionId=null", &[]);
        assert_eq!(text(&other, "s3:prefix"), None);
        assert_eq!(text(&other, "s3:VersionId").as_deref(), Some("null"));
    }
}
