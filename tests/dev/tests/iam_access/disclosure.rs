//! Responses reveal no more than the caller's permissions allow.

use std::collections::BTreeSet;

use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::policy::statement;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;

use super::{Account, allowing, default_kms_key, get, put, with_document};

/// Reads that describe an object: the request, and the actions without which it is refused.
///
/// Source: AWS, "Amazon S3 API Reference", the permissions and response elements of each operation.
const READS: &str = "\
GET /key | s3:GetObject kms:Decrypt
GET /key versionId | s3:GetObjectVersion kms:Decrypt
GET /key partNumber=1 | s3:GetObject kms:Decrypt
HEAD /key | s3:GetObject
HEAD /key versionId | s3:GetObjectVersion
HEAD /key partNumber=1 | s3:GetObject
GET /key attributes | s3:GetObject s3:GetObjectAttributes kms:Decrypt
GET /key attributes versionId | s3:GetObjectVersion s3:GetObjectVersionAttributes kms:Decrypt
GET /key acl | s3:GetObjectAcl
GET /key tagging | s3:GetObjectTagging
GET /key tagging versionId | s3:GetObjectVersionTagging
GET /key retention | s3:GetObjectRetention
GET /key legal-hold | s3:GetObjectLegalHold
GET /key uploadId | s3:ListMultipartUploadParts kms:Decrypt
HEAD / | s3:ListBucket
GET / | s3:ListBucket
GET / list-type=2 fetch-owner=true | s3:ListBucket
GET / versions | s3:ListBucketVersions
GET / uploads | s3:ListBucketMultipartUploads";

/// Headers and elements that no response has without an action.
const GUARDED: [(&str, &str); 5] = [
    (
        "s3:GetObjectTagging",
        "x-amz-tagging-count Tagging TagSet Tag Value",
    ),
    (
        "s3:GetObjectRetention",
        "x-amz-object-lock-mode x-amz-object-lock-retain-until-date Retention Mode RetainUntilDate",
    ),
    (
        "s3:GetObjectLegalHold",
        "x-amz-object-lock-legal-hold LegalHold Status",
    ),
    (
        "s3:GetObjectAcl",
        "AccessControlPolicy AccessControlList Grant Grantee Permission",
    ),
    (
        "kms:Decrypt",
        "x-amz-checksum-crc32 x-amz-checksum-type Checksum ChecksumCRC32",
    ),
];

/// Headers and elements that need only the permission of the read. A new one must be added here or to `GUARDED`.
const OPEN: &str = "\
accept-ranges content-length content-range content-type date etag last-modified server \
x-amz-access-point-alias x-amz-bucket-arn x-amz-bucket-region x-amz-id-2 x-amz-mp-parts-count \
x-amz-request-id x-amz-server-side-encryption x-amz-server-side-encryption-aws-kms-key-id \
x-amz-version-id x-cairn-index Bucket ChecksumAlgorithm ChecksumType Contents DisplayName ETag \
GetObjectAttributesResponse ID Initiated Initiator IsLatest IsTruncated Key KeyCount KeyMarker \
LastModified ListBucketResult ListMultipartUploadsResult ListPartsResult ListVersionsResult Marker \
MaxKeys MaxParts MaxUploads Name NextKeyMarker NextPartNumberMarker NextUploadIdMarker ObjectParts \
ObjectSize Owner Part PartNumber PartNumberMarker PartsCount Prefix Size StorageClass Upload \
UploadId UploadIdMarker Version VersionId VersionIdMarker";

/// Creates a version and an open upload of `full/key`, with all that is guarded, and returns their ids.
fn fill(account: &Account) -> (String, String) {
    const CRC32: &str = "6Le+Qw==";
    let root = &account.root;
    root.send(put("/full").header("x-amz-bucket-object-lock-enabled", "true"))
        .ok();
    root.send(default_kms_key("/full", "default")).ok();
    let [(completed, part), (open, _)] = [(); 2].map(|()| {
        let create = Request::new("POST", "/full/key")
            .query("uploads", "")
            .header("x-amz-checksum-algorithm", "CRC32")
            .header("x-amz-tagging", "a=b")
            .header("x-amz-object-lock-legal-hold", "ON")
            .header("x-amz-object-lock-mode", "GOVERNANCE")
            .header(
                "x-amz-object-lock-retain-until-date",
                "2190-01-01T00:00:00Z",
            );
        let upload = root.send(create).field("UploadId");
        let part = put("/full/key")
            .query("uploadId", &upload)
            .query("partNumber", "1");
        let stored = root.send(part.header("x-amz-checksum-crc32", CRC32).body("a"));
        (upload, part_element(1, stored.ok().header("etag").unwrap()))
    });
    let part = part.replace(
        "</Part>",
        &format!("<ChecksumCRC32>{CRC32}</ChecksumCRC32></Part>"),
    );
    let complete = Request::new("POST", "/full/key").query("uploadId", completed);
    let stored = root.send(with_document(
        complete,
        &format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"),
    ));
    (
        stored.ok().header("x-amz-version-id").unwrap().to_owned(),
        open,
    )
}

fn request(read: &'static str, (version, upload): &(String, String)) -> Request {
    let words: Vec<_> = read.split(' ').collect();
    let request = Request::new(words[0], format!("/full{}", words[1]))
        .header("x-amz-checksum-mode", "ENABLED");
    words[2..]
        .iter()
        .fold(request, |request, &word| match word {
            "versionId" => request.query(word, version),
            "uploadId" => request.query(word, upload),
            "attributes" => request.query(word, "").header(
                "x-amz-object-attributes",
                "ETag,Checksum,ObjectParts,StorageClass,ObjectSize",
            ),
            _ => {
                let (name, value) = word.split_once('=').unwrap_or((word, ""));
                request.query(name, value)
            }
        })
}

/// Returns the names of the headers and elements that are not `OPEN`.
fn guarded_fields(response: &Response) -> BTreeSet<String> {
    let text = response.ok().text();
    let elements = text
        .split('<')
        .skip(1)
        .filter_map(|tag| tag.split(['>', ' ', '/', '?']).next());
    let names = response
        .headers
        .iter()
        .map(|(name, _)| name.as_str())
        .chain(elements);
    names
        .filter(|name| !name.is_empty() && !OPEN.split(' ').any(|open| open == *name))
        .map(str::to_owned)
        .collect()
}

#[test]
fn each_denied_action_removes_exactly_its_fields_from_every_read() {
    let account = Account::start(&[]);
    let ids = fill(&account);
    let reads = READS.lines().map(|line| line.split_once(" | ").unwrap());
    let reads: Vec<_> = reads
        .map(|(read, needed)| {
            (
                read,
                needed,
                guarded_fields(&account.root.send(request(read, &ids))),
            )
        })
        .collect();
    let seen: BTreeSet<_> = reads
        .iter()
        .flat_map(|(.., fields)| fields)
        .map(String::as_str)
        .collect();
    assert_eq!(
        seen,
        GUARDED
            .iter()
            .flat_map(|(_, fields)| fields.split(' '))
            .collect()
    );

    let actions: BTreeSet<_> = reads
        .iter()
        .flat_map(|(_, needed, _)| needed.split(' '))
        .collect();
    for denied in actions {
        account.permit(&[allowing("*"), statement("Deny", denied, "*")]);
        for (read, needed, fields) in &reads {
            let response = account.ann.send(request(read, &ids));
            if needed.split(' ').any(|action| action == denied) {
                assert_eq!(response.status, 403, "{read} without {denied}");
                continue;
            }
            let mut expected = fields.clone();
            for (mut action, hidden) in GUARDED {
                if action == "s3:GetObjectTagging" && read.contains("versionId") {
                    action = "s3:GetObjectVersionTagging";
                }
                expected.retain(|field| {
                    action != denied || !hidden.split(' ').any(|name| name == field)
                });
            }
            assert_eq!(
                guarded_fields(&response),
                expected,
                "{read} without {denied}"
            );
        }
    }
}

#[test]
fn only_authorized_callers_learn_that_a_grantee_or_an_owner_is_wrong() {
    let account = Account::start(&[]);
    let acl = "<AccessControlPolicy><Owner><ID>wrong-id</ID></Owner><AccessControlList/>\
               </AccessControlPolicy>";
    let expecting = get("/bucket")
        .query("policy", "")
        .header("x-amz-expected-bucket-owner", "0000");
    let mut cases = vec![(expecting, "InvalidBucketOwnerAWSAccountID")];
    for path in ["/bucket", "/bucket/key"] {
        let request = put(path).query("acl", "");
        cases.push((request.clone().body(acl), "InvalidArgument"));
        cases.push((
            request.header("x-amz-grant-read", "id=nobody"),
            "InvalidArgument",
        ));
    }
    for (request, code) in cases {
        account
            .ann
            .send(request.clone())
            .assert_error(403, "AccessDenied");
        account
            .ann
            .send_as_is(request.clone())
            .assert_error(403, "AccessDenied");
        account.root.send(request).assert_error(400, code);
    }
}

#[test]
fn attributes_beyond_the_last_part_have_no_next_marker() {
    let account = Account::start(&[]);
    let read =
        request("GET /key attributes", &fill(&account)).header("x-amz-part-number-marker", "5");
    assert_eq!(account.root.send(read).field("NextPartNumberMarker"), "0");
}

#[test]
fn metrics_can_require_a_token() {
    let scratch = Scratch::new("metrics-token");
    let file = scratch.path().join("token");
    std::fs::write(&file, "sesame\r\n").unwrap();
    let account = Account::start(&[("CAIRN_CONSOLE_METRICS_TOKEN_FILE", file.to_str().unwrap())]);
    let console = account.root.at(account.server.options().console);
    let bearing = |token| get("/metrics").header("authorization", format!("Bearer {token}"));
    let requests = [
        get("/metrics"),
        bearing("sesam"),
        bearing("sesame"),
        get("/-/ready"),
    ];
    assert_eq!(
        requests.map(|request| console.send_as_is(request).status),
        [401, 401, 200, 200]
    );
}
