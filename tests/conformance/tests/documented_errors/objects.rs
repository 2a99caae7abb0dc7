//! Error cases of objects: versions, tags, locks and ACLs.

use cairn_conformance::{Bucket, unique_name};
use cairn_dev_tests::request::Request;

use super::{
    ErrorCase, ErrorsOf, INVALID_VERSION, NO_SUCH_VERSION, absent_version, bucket_request,
    key_request,
};

const BAD_DIGEST: &str = "The Content-MD5 you specified did not match what we received.";
const NO_LOCK: &str = "Bucket is missing Object Lock Configuration";
const NO_ACLS: &str = "The bucket does not allow ACLs";

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let mut cases = missing_name_cases(bucket);
    cases.extend(long_key_cases(bucket));
    cases.extend(put_object_cases(bucket));
    cases.extend(copy_object_cases(bucket));
    cases.extend(read_cases(bucket));
    cases.extend(delete_cases(bucket));
    cases.extend(tagging_cases(bucket));
    cases.extend(lock_cases(bucket));
    cases.extend(acl_cases(bucket));
    cases
}

fn long_key_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    [
        ("PutObject", "PUT", 1_025),
        ("PutObject", "PUT", 8_000),
        ("GetObject", "GET", 1_025),
        ("DeleteObject", "DELETE", 1_025),
    ]
    .into_iter()
    .map(|(operation, method, len)| {
        let request = Request::key(method, bucket.name(), &"k".repeat(len));
        ErrorsOf(operation).error(request, 400, "KeyTooLongError", "Your key is too long")
    })
    .collect()
}

/// Creates cases with a missing bucket, key or version for each operation on existing objects.
fn missing_name_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let absent = unique_name();
    let tagging = "<Tagging><TagSet/></Tagging>";
    let hold = "<LegalHold><Status>ON</Status></LegalHold>";
    let retention = "<Retention/>";
    let mut cases = Vec::new();
    for (operation, method, parameter, body) in [
        ("GetObject", "GET", "", ""),
        ("HeadObject", "HEAD", "", ""),
        ("GetObjectAcl", "GET", "acl", ""),
        ("GetObjectAttributes", "GET", "attributes", ""),
        ("GetObjectTagging", "GET", "tagging", ""),
        ("PutObjectTagging", "PUT", "tagging", tagging),
        ("DeleteObjectTagging", "DELETE", "tagging", ""),
    ] {
        let errors = ErrorsOf(operation);
        let base_request = |name: &str| {
            let request = Request::key(method, name, "absent");
            let request = request.header("x-amz-object-attributes", "ETag");
            let request = match parameter {
                "" => request,
                parameter => request.query(parameter, ""),
            };
            if body.is_empty() {
                request
            } else {
                request.body(body)
            }
        };
        cases.push(errors.no_such_bucket(base_request(&absent)));
        cases.push(errors.no_such_key(base_request(bucket.name())));
        let named = base_request(bucket.name()).query("versionId", absent_version());
        cases.push(errors.error(named, 404, "NoSuchVersion", NO_SUCH_VERSION));
        let nonsense = base_request(bucket.name()).query("versionId", "nonsense");
        cases.push(errors.invalid(nonsense, INVALID_VERSION));
    }
    for (operation, parameter, body) in [
        ("PutObject", "", "x"),
        ("PutObjectLegalHold", "legal-hold", hold),
        ("PutObjectRetention", "retention", retention),
    ] {
        let request = Request::key("PUT", &absent, "key").body(body);
        let request = match parameter {
            "" => request,
            parameter => request.query(parameter, ""),
        };
        cases.push(ErrorsOf(operation).no_such_bucket(request));
    }
    cases
}

fn put_object_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let put = ErrorsOf("PutObject");
    let base_request = || Request::key("PUT", bucket.name(), "key").body("content");
    vec![
        put.error(
            base_request().header("content-md5", "nonsense"),
            400,
            "InvalidDigest",
            "The Content-MD5 you specified was invalid.",
        ),
        put.error(
            base_request().header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg=="),
            400,
            "BadDigest",
            BAD_DIGEST,
        ),
        put.error(
            base_request().header("x-amz-checksum-crc32", "nonsense"),
            400,
            "InvalidRequest",
            "Value for x-amz-checksum-crc32 header is invalid.",
        ),
        put.error(
            base_request().header("x-amz-checksum-crc32", "AAAAAA=="),
            400,
            "BadDigest",
            "The CRC32 you specified did not match the calculated checksum.",
        ),
        put.error(
            base_request().header("x-amz-storage-class", "nonsense"),
            400,
            "InvalidStorageClass",
            "The storage class you specified is not valid",
        ),
        put.error(
            base_request().header("x-amz-meta-a", "a".repeat(3_000)),
            400,
            "MetadataTooLarge",
            "Your metadata headers exceed the maximum allowed metadata size",
        ),
        put.error(
            base_request().header("x-amz-website-redirect-location", "nonsense"),
            400,
            "InvalidRedirectLocation",
            "The website redirect location must have a prefix of 'http://' or 'https://' or '/'.",
        ),
        put.error(
            base_request().header("x-amz-acl", "public-read"),
            400,
            "AccessControlListNotSupported",
            NO_ACLS,
        ),
        put.invalid(
            base_request().header("x-amz-object-lock-legal-hold", "nonsense"),
            "Legal Hold must be either of 'ON' or 'OFF'",
        ),
        put.error(
            base_request().header("x-amz-object-lock-legal-hold", "ON"),
            400,
            "InvalidRequest",
            NO_LOCK,
        ),
    ]
}

fn copy_object_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let copy = ErrorsOf("CopyObject");
    let base_request = |source: String| {
        Request::key("PUT", bucket.name(), "copy").header("x-amz-copy-source", source)
    };
    let own = |key: &str| format!("/{}/{key}", bucket.name());
    let existing = Request::key("PUT", bucket.name(), "copy");
    bucket.endpoint().exchange(existing).ok();
    vec![
        copy.no_such_key(base_request(own("absent"))),
        ErrorsOf("RenameObject").no_such_key(
            key_request("PUT", bucket, "copy", "renameObject").header("x-amz-rename-source", "absent"),
        ),
        copy.no_such_bucket(base_request(format!("/{}/key", unique_name()))),
        copy.invalid(
            base_request("nonsense".to_owned()),
            "Invalid copy source object key",
        ),
        copy.invalid(
            base_request(own("absent")).header("x-amz-metadata-directive", "nonsense"),
            "Unknown metadata directive.",
        ),
        copy.invalid(
            base_request(own("absent")).header("x-amz-tagging-directive", "nonsense"),
            "Unknown tagging directive.",
        ),
        copy.error(
            base_request(own("copy")),
            400,
            "InvalidRequest",
            "This copy request is illegal because it is trying to copy an object to itself without changing the object's \
             metadata, storage class, website redirect location or encryption attributes.",
        ),
    ]
}

fn read_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let get = ErrorsOf("GetObject");
    let attributes = ErrorsOf("GetObjectAttributes");
    let base_request = || key_request("GET", bucket, "absent", "");
    vec![
        get.error(
            base_request().header("range", "bytes=0-1").query("partNumber", "1"),
            400,
            "InvalidRequest",
            "Cannot specify both Range header and partNumber query parameter",
        ),
        get.invalid(
            base_request().query("partNumber", "0"),
            "Part number must be an integer between 1 and 10000, inclusive",
        ),
        attributes.error(
            base_request().query("attributes", ""),
            400,
            "InvalidRequest",
            "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty",
        ),
        attributes.invalid(
            base_request()
                .query("attributes", "")
                .header("x-amz-object-attributes", "nonsense"),
            "Invalid attribute name specified.",
        ),
    ]
}

fn delete_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let one = ErrorsOf("DeleteObject");
    let many = ErrorsOf("DeleteObjects");
    let absent = unique_name();
    let list = || {
        let inner = "<Object><Key>a</Key></Object>";
        bucket_request("POST", bucket.name(), "delete").body(format!("<Delete>{inner}</Delete>"))
    };
    vec![
        one.no_such_bucket(Request::key("DELETE", &absent, "key")),
        one.invalid(
            key_request("DELETE", bucket, "key", "").query("versionId", "nonsense"),
            INVALID_VERSION,
        ),
        many.error(
            list(),
            400,
            "InvalidRequest",
            "Missing required header for this request: Content-MD5 OR x-amz-checksum-*",
        ),
        many.error(
            list().header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg=="),
            400,
            "BadDigest",
            BAD_DIGEST,
        ),
    ]
}

fn tagging_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let put = ErrorsOf("PutObjectTagging");
    let tagging = |tags: &str| {
        let body = format!("<Tagging><TagSet>{tags}</TagSet></Tagging>");
        key_request("PUT", bucket, "absent", "tagging").body(body)
    };
    let tag = |key: &str, value: &str| format!("<Tag><Key>{key}</Key><Value>{value}</Value></Tag>");
    let eleven: String = (0..11).map(|number| tag(&number.to_string(), "")).collect();
    let long = "a".repeat(129);
    let longer = "a".repeat(257);
    vec![
        put.malformed(key_request("PUT", bucket, "absent", "tagging").body("<Tagging>")),
        put.error(tagging(&eleven), 400, "BadRequest", "Object tags cannot be greater than 10"),
        put.error(
            tagging(&tag(&long, "")),
            400,
            "InvalidTag",
            "The TagKey you have provided is invalid",
        ),
        put.error(
            tagging(&tag("a", &longer)),
            400,
            "InvalidTag",
            "The TagValue you have provided is invalid",
        ),
        put.error(
            tagging(&format!("{}{}", tag("a", ""), tag("a", ""))),
            400,
            "InvalidTag",
            "Cannot provide multiple Tags with the same key",
        ),
        put.error(
            tagging(&tag("aws:a", "")),
            400,
            "InvalidTag",
            "Your TagKey cannot be prefixed with aws:",
        ),
        ErrorsOf("PutObject").invalid(
            Request::key("PUT", bucket.name(), "key")
                .header("x-amz-tagging", "a=1&a=2")
                .body("x"),
            "The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name \
             duplicates.",
        ),
    ]
}

fn lock_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let future_retention = "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2999-01-01T00:00:00Z</RetainUntilDate></Retention>";
    let hold = "<LegalHold><Status>ON</Status></LegalHold>";
    let mut cases = Vec::new();
    for (operation, method, parameter, body) in [
        ("GetObjectLegalHold", "GET", "legal-hold", ""),
        ("PutObjectLegalHold", "PUT", "legal-hold", hold),
        ("GetObjectRetention", "GET", "retention", ""),
        ("PutObjectRetention", "PUT", "retention", future_retention),
    ] {
        let errors = ErrorsOf(operation);
        let request = key_request(method, bucket, "absent", parameter);
        if method == "GET" {
            cases.push(errors.no_such_key(request));
            continue;
        }
        cases.push(errors.error(request.clone().body(body), 400, "InvalidRequest", NO_LOCK));
        cases.push(errors.malformed(request.clone().body("<Nonsense/>")));
    }
    let past_retention = future_retention.replace("2999", "1999");
    let request = key_request("PUT", bucket, "absent", "retention").body(past_retention);
    cases.push(
        ErrorsOf("PutObjectRetention")
            .invalid(request, "The retain until date must be in the future!"),
    );
    cases
}

fn acl_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let put = ErrorsOf("PutObjectAcl");
    let base_request = |key: &str| key_request("PUT", bucket, key, "acl");
    vec![
        put.no_such_key(base_request("absent").header("x-amz-acl", "private")),
        put.error(
            base_request("absent").body("<Nonsense/>"),
            400,
            "MalformedACLError",
            "The XML you provided was not well-formed or did not validate against our published schema",
        ),
        put.error(
            base_request("absent"),
            400,
            "MissingSecurityHeader",
            "Your request was missing a required header",
        ),
    ]
}
