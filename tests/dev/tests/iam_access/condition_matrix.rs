//! Every condition key of the manual with every way to make a request. A key has the value that takes effect,
//! and none where the client merely claims one.

use std::cell::Cell;
use std::collections::BTreeSet;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;

use super::{
    Account, allowing, default_kms_key, delete_objects, for_everybody, get, put, with_document,
};

const MANUAL: &str = include_str!("../../../../docs/use/policies.md");

/// Ways to make a request. `part`, `part-copy` and `completion` continue an upload that was created with the
/// row's headers, whereas `claiming-part` sends them for an upload without them.
const WAYS: &str = "header presigned form copy replica upload part part-copy completion claiming-part \
                    read listing deletion bucket-tagging bucket-creation";

/// Abbreviations in `ROWS`.
const GROUPS: [(&str, &str); 8] = [
    ("{all}", WAYS),
    ("{writes}", "{creations} part part-copy completion"),
    ("{creations}", "header presigned form copy replica upload"),
    (
        "{lock}",
        "x-amz-object-lock-mode:GOVERNANCE x-amz-object-lock-retain-until-date:2190-01-01T00:00:00Z",
    ),
    ("{kms}", "{sse}:aws:kms {sse}-aws-kms-key-id:alias/pay"),
    (
        "{customer}",
        "{sse}-customer-algorithm:AES256 {sse}-customer-key-md5:cLyPS3KoaSFGi/joRB3OUQ== \
         {sse}-customer-key:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
    ),
    ("{sse}", "x-amz-server-side-encryption"),
    (
        "{grantee}",
        "uri=http://acs.amazonaws.com/groups/s3/LogDelivery",
    ),
];

/// Key, operator and value, additions to the request, and the ways in which the key has that value. `-` takes a
/// way out again. In all other ways the key is absent, or after `…` may have another value. The addition `session`
/// changes the caller, and `sealed` selects a bucket with a default key.
const ROWS: &str = "\
aws:PrincipalArn | ArnEquals arn:aws:iam::000000000000:user/ann | | {all}
aws:PrincipalAccount | StringEquals 000000000000 | | {all}
aws:PrincipalType | StringEquals AssumedRole | session | {all}
aws:userid | StringLike AIDA* | | {all}
aws:username | StringEquals ann | | {all}
aws:PrincipalTag/TEAM | StringEquals red | session | {all}
aws:TokenIssueTime | DateGreaterThan 2020-01-01T00:00:00Z | session | {all}
aws:SourceIdentity | StringEquals person | session | {all}
aws:FederatedProvider | StringLike * | session |
aws:MultiFactorAuthPresent | Bool false | session | {all}
aws:ResourceAccount | StringEquals 000000000000 | | {all}
aws:ResourceTag/TEAM | StringEquals red | | {all} -bucket-creation
aws:SourceIp | IpAddress 127.0.0.0/8 | x-forwarded-for:192.0.2.7 | {all}
aws:SecureTransport | Bool false | x-forwarded-proto:https | {all}
aws:CurrentTime | DateGreaterThan 2020-01-01T00:00:00Z | | {all}
aws:EpochTime | NumericGreaterThan 1600000000 | | {all}
aws:RequestedRegion | StringEquals us-east-1 | | {all}
aws:RequestTag/team | StringEquals red | x-amz-tagging:team=red | bucket-tagging bucket-creation
aws:TagKeys | StringEquals team | ?tagKeys=team | bucket-tagging bucket-creation
aws:Referer | StringEquals page | referer:page | {all}
aws:UserAgent | StringEquals tool | user-agent:tool | {all}
aws:SourceArn | StringLike * | |
aws:SourceAccount | StringLike * | |
aws:ViaAWSService | Bool false | | {all}
aws:PrincipalIsAWSService | Bool false | | {all}
s3:ResourceAccount | StringEquals 000000000000 | | {all}
s3:BucketTag/team | StringEquals red | | {all} -bucket-creation
s3:ExistingObjectTag/team | StringEquals red | x-amz-tagging:team=red | read
s3:authType | StringEquals REST-HEADER | | {all} -presigned -form …
s3:authType | StringEquals REST-QUERY-STRING | | presigned …
s3:authType | StringEquals POST | | form …
s3:signatureversion | StringEquals AWS4-HMAC-SHA256 | | {all}
s3:signatureAge | NumericLessThan 600000 | ?X-Amz-Date=21900101T000000Z | presigned form
s3:TlsVersion | StringLike * | x-forwarded-proto:https |
s3:x-amz-content-sha256 | StringLike ????????????????????* | x-amz-content-sha256:STREAMING-AWS4-HMAC-SHA256-PAYLOAD | {all} -presigned -form …
s3:prefix | StringEquals a | ?prefix=a | listing
s3:delimiter | StringEquals a | ?delimiter=a | listing
s3:max-keys | NumericEquals 7 | ?max-keys=7 | listing
s3:VersionId | StringEquals null | ?versionId=null | read
s3:LocationConstraint | StringEquals us-east-1 | | bucket-creation
s3:x-amz-object-ownership | StringEquals ObjectWriter | x-amz-object-ownership:ObjectWriter | bucket-creation
s3:ObjectCreationOperation | Bool true | | {creations} -upload completion …
s3:if-match | StringLike *00* | if-match:\"00000000000000000000000000000000\" | {creations} completion read
s3:if-none-match | StringEquals * | if-none-match:* | {creations} completion read
s3:x-amz-copy-source | StringEquals source/key | x-amz-copy-source:/source/%6Bey | copy part-copy
s3:x-amz-metadata-directive | StringEquals COPY | x-amz-metadata-directive:COPY | copy
s3:x-amz-acl | StringEquals public-read | x-amz-acl:public-read | {writes} bucket-creation
s3:x-amz-grant-read | StringEquals {grantee} | x-amz-grant-read:{grantee} | {writes} bucket-creation
s3:x-amz-grant-write | StringEquals {grantee} | x-amz-grant-write:{grantee} | {writes} bucket-creation
s3:x-amz-grant-read-acp | StringEquals {grantee} | x-amz-grant-read-acp:{grantee} | {writes} bucket-creation
s3:x-amz-grant-write-acp | StringEquals {grantee} | x-amz-grant-write-acp:{grantee} | {writes} bucket-creation
s3:x-amz-grant-full-control | StringEquals {grantee} | x-amz-grant-full-control:{grantee} | {writes} bucket-creation
s3:RequestObjectTag/team | StringEquals red | x-amz-tagging:team=red x-amz-tagging-directive:REPLACE | {writes}
s3:RequestObjectTagKeys | StringEquals team | x-amz-tagging:team=red | {writes} -copy
s3:x-amz-storage-class | StringEquals STANDARD_IA | x-amz-storage-class:STANDARD_IA | {writes}
s3:x-amz-website-redirect-location | StringEquals /a | x-amz-website-redirect-location:/a | {writes}
s3:x-amz-website-redirect-location | StringLike * | x-amz-website-redirect-location: |
s3:object-lock-legal-hold | StringEquals ON | x-amz-object-lock-legal-hold:ON | {writes}
s3:object-lock-mode | StringEquals GOVERNANCE | {lock} | {writes}
s3:object-lock-retain-until-date | DateEquals 2190-01-01T00:00:00Z | {lock} | {writes}
s3:object-lock-remaining-retention-days | NumericGreaterThan 30000 | {lock} | {writes}
s3:{sse} | StringEquals AES256 | {sse}:AES256 | {writes}
s3:{sse} | StringEquals aws:kms | sealed | {writes} claiming-part
s3:{sse}-aws-kms-key-id | ArnEquals arn:aws:kms:us-east-1:000000000000:key/pay | {kms} | {writes}
s3:{sse}-aws-kms-key-id | StringEquals pay | sealed | {writes} claiming-part
s3:{sse}-aws-kms-key-id | StringEquals alias/aws/s3 | sealed {sse}:aws:kms | {writes} …
s3:{sse}-aws-kms-key-id | StringLike *:key/pay* | {sse}:aws:kms {sse}-aws-kms-key-id:arn:aws:kms:a:key/pay:default | …
s3:{sse}-customer-algorithm | StringEquals AES256 | {customer} | {writes} read
kms:ViaService | StringEquals s3.us-east-1.amazonaws.com | sealed | {writes} -completion read
kms:CallerAccount | StringEquals 000000000000 | sealed | {writes} -completion read
kms:EncryptionContext:aws:s3:arn | StringLike arn:aws:s3:::sealed/* | sealed | {writes} -completion read
kms:EncryptionContext:aws:s3:arn | StringEquals arn:aws:s3:::target | {kms} {sse}-bucket-key-enabled:true | {writes} -completion
kms:EncryptionContext:aws:s3:arn | ForAllValues:StringLike *target/* | {kms} {sse}-context:eyJBV1M6czM6YXJuIjoiYSJ9 | {writes} -completion
kms:EncryptionContext:KEY | StringEquals a | {kms} {sse}-context:eyJrZXkiOiJhIn0= | {writes} -completion
kms:EncryptionContextKeys | StringEquals aws:s3:arn | sealed | {writes} -completion read";

const TAG: &str = "<Tag><Key>team</Key><Value>red</Value></Tag>";

/// Server with the buckets and callers of the matrix.
struct Matrix {
    account: Account,
    session: Caller,
    /// Number of requests so far, for unique names.
    count: Cell<u32>,
}

impl Matrix {
    fn start() -> Self {
        let account = Account::start(&[]);
        let root = &account.root;
        assert!(
            account
                .server
                .admin(&["key", "create", "pay"])
                .status
                .success()
        );
        let role = root.create_role("role", &account.ann);
        for name in ["source", "target", "sealed"] {
            let path = format!("/{name}");
            root.send(put(&path).header("x-amz-object-ownership", "ObjectWriter"))
                .ok();
            if name == "sealed" {
                root.send(default_kms_key(&path, "alias/pay")).ok();
            }
            let tags = if name == "source" { "" } else { "team=red" };
            root.send(put(&format!("{path}/key")).header("x-amz-tagging", tags))
                .ok();
            for (setting, element, content) in [
                (
                    "versioning",
                    "VersioningConfiguration",
                    "<Status>Enabled</Status>",
                ),
                (
                    "object-lock",
                    "ObjectLockConfiguration",
                    "<ObjectLockEnabled>Enabled</ObjectLockEnabled>",
                ),
                ("tagging", "Tagging", &format!("<TagSet>{TAG}</TagSet>")),
            ] {
                root.send(with_document(
                    put(&path).query(setting, ""),
                    &format!("<{element}>{content}</{element}>"),
                ))
                .ok();
            }
        }
        root.put_bucket_policy(
            "source",
            &document(&[for_everybody("Allow", "s3:GetObject", "source")]),
        );
        let session = account.ann.assume_role(
            &role,
            &[
                ("SourceIdentity", "person"),
                ("Tags.member.1.Key", "team"),
                ("Tags.member.1.Value", "red"),
            ],
        );
        Self {
            account,
            session,
            count: Cell::new(0),
        }
    }

    /// Allows the actions of the key's service only under a condition on the key.
    fn require(&self, key: &str, condition: &str) {
        let (operator, value) = condition.split_once(' ').unwrap();
        let (guarded, free) = if key.starts_with("kms:") {
            ("kms:*", "s3:*")
        } else {
            ("s3:*", "kms:*")
        };
        let statements = [
            format!(
                "{},'Condition':{{'{operator}':{{'{key}':'{value}'}}}}",
                statement("Allow", guarded, "*")
            ),
            allowing(free),
            allowing("s3:ReplicateObject"),
        ];
        self.account.permit(&statements);
        self.account
            .root
            .put_policy("Role", "role", &document(&statements));
    }

    fn send(&self, way: &str, additions: &[&str]) -> Response {
        let number = self.count.replace(self.count.get() + 1) + 1;
        let caller = if additions.contains(&"session") {
            &self.session
        } else {
            &self.account.ann
        };
        let name = if additions.contains(&"sealed") {
            "sealed"
        } else {
            "target"
        };
        let bucket = format!("/{name}");
        let path = format!("/{name}/{number}");
        let mut sent = additions.to_vec();
        if matches!(way, "header" | "presigned" | "replica" | "claiming-part") {
            // This header would turn the request into a copy.
            sent.retain(|addition| !addition.starts_with("x-amz-copy-source"));
        }
        let request = match way {
            "header" | "presigned" | "form" => put(&path),
            "copy" => put(&path).header("x-amz-copy-source", "source/key"),
            "replica" => put(&path)
                .header("x-amz-cairn-replica-version", "01".repeat(16))
                .header("x-amz-cairn-replica-modified", "1700000000000"),
            "upload" => Request::new("POST", path).query("uploads", ""),
            "claiming-part" => self.continuation(way, &path, &[]),
            "part" | "part-copy" | "completion" => {
                sent.retain(|addition| {
                    !addition.starts_with("x-amz-") || addition.contains("-customer-")
                });
                self.continuation(way, &path, additions)
            }
            "read" => get(&format!("{bucket}/key")),
            "listing" => get(&bucket).query("marker", "z"),
            "deletion" => delete_objects(&bucket, &["missing"]),
            "bucket-tagging" => put(&bucket)
                .query("tagging", "")
                .body(format!("<Tagging><TagSet>{TAG}</TagSet></Tagging>")),
            _ => put("/bucket").body(format!(
                "<CreateBucketConfiguration><LocationConstraint>us-east-1</LocationConstraint>\
                 <Tags>{TAG}</Tags></CreateBucketConfiguration>"
            )),
        };
        let mut request = with_additions(request, &sent);
        if !matches!(way, "presigned" | "form") {
            return caller.send(request);
        }
        let fields: Vec<_> = request
            .headers
            .extract_if(.., |(name, _)| name.starts_with("x-amz-"))
            .collect();
        if way == "form" {
            let mut form = caller.upload_form_with(name, &number.to_string(), &fields);
            form.headers.extend(request.headers);
            form.query = request.query;
            return caller.send_as_is(form);
        }
        request.query.extend(fields);
        request
            .query
            .retain(|(name, _)| !matches!(name.as_str(), "X-Amz-Date" | "x-amz-content-sha256"));
        caller.send_as_is(caller.presign(request))
    }

    /// Returns the request that continues an upload, which the root creates with the additions.
    fn continuation(&self, way: &str, path: &str, additions: &[&str]) -> Request {
        let root = &self.account.root;
        let mut headers = additions.to_vec();
        headers.retain(|header| {
            header.starts_with("x-amz-")
                && !header.contains("copy-source")
                && !header.contains("-directive")
                && !header.contains("ownership")
        });
        let create = Request::new("POST", path).query("uploads", "");
        let upload = root
            .send(with_additions(create, &headers))
            .field("UploadId");
        let part = put(path)
            .query("uploadId", &upload)
            .query("partNumber", "1");
        match way {
            "part-copy" => part.header("x-amz-copy-source", "source/key"),
            "completion" => {
                headers.retain(|header| header.contains("-customer-"));
                let stored = root.send(with_additions(part, &headers));
                let part = part_element(1, stored.ok().header("etag").unwrap());
                Request::new("POST", path)
                    .query("uploadId", upload)
                    .body(format!(
                        "<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
                    ))
            }
            _ => part,
        }
    }
}

/// Adds parameters (`?name=value`) and headers (`name:value`).
fn with_additions(mut request: Request, additions: &[&str]) -> Request {
    for addition in additions {
        if let Some((name, value)) = addition
            .strip_prefix('?')
            .and_then(|pair| pair.split_once('='))
        {
            request = request.query(name, value);
        } else if let Some((name, value)) = addition.split_once(':') {
            request = request.with(name, value);
        }
    }
    request
}

fn rows() -> String {
    GROUPS.iter().fold(ROWS.to_owned(), |rows, (short, long)| {
        rows.replace(short, long)
    })
}

#[test]
fn manual_and_matrix_have_the_same_keys() {
    let (_, section) = MANUAL.split_once("## Condition keys").unwrap();
    let (list, _) = section.split_once("\nWith ").unwrap();
    let name = |text: &str| text.split([' ', '/']).next().unwrap().to_owned();
    let quoted = list.split('`').skip(1).step_by(2);
    let documented: BTreeSet<_> = quoted.filter(|text| text.contains(':')).map(name).collect();
    assert_eq!(documented, rows().lines().map(name).collect());
}

#[test]
fn every_key_has_the_value_that_takes_effect_in_every_way() {
    let matrix = Matrix::start();
    let mut faults = Vec::new();
    for row in rows().lines() {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let key = cells[0];
        let [additions, ways] =
            [cells[2], cells[3]].map(|cell| cell.split(' ').collect::<Vec<_>>());
        for (condition, is_for_value) in [(cells[1], true), ("Null true", false)] {
            matrix.require(key, condition);
            for way in WAYS.split(' ') {
                let has_value = ways.contains(&way) && !ways.contains(&&*format!("-{way}"));
                // The other ways use no KMS key.
                let is_unused = key.starts_with("kms:") && !has_value;
                // An upload with the same ACL could have been created with grants.
                let is_ambiguous =
                    key == "s3:x-amz-acl" && matches!(way, "part" | "part-copy" | "completion");
                if is_unused || (!is_for_value && (is_ambiguous || ways.contains(&"…"))) {
                    continue;
                }
                let response = matrix.send(way, &additions);
                let (status, code) = response.status_and_code();
                let is_right = match (has_value, is_for_value) {
                    (true, true) | (false, false) => status != 403 && code != "AccessDenied",
                    (true, false) => code == "AccessDenied",
                    // A claim without effect may also be rejected as such.
                    (false, true) => code == "AccessDenied" || matches!(status, 400 | 501),
                };
                if !is_right {
                    faults.push(format!("{key} {condition}, {way}: {status} {code}"));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert_eq!(matrix.account.server.error_lines(), Vec::<String>::new());
}
