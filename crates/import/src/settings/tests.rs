//! Tables of responses of a source, and of their translations.

use bytes::Bytes;
use cairn_lifecycle::Configuration;
use cairn_policy::CanonicalId;
use cairn_policy::acl::Acl;
use cairn_s3::xml::lifecycle::write_lifecycle;
use cairn_s3::xml::notification::write_notification;
use cairn_s3_client::{Error as RequestError, Rejection, Response};
use cairn_types::name::BucketName;
use cairn_types::settings::{
    BucketPolicy, BucketSettings, Document, DocumentKind, InitialSettings, SettingChange,
};
use http::Method;

use super::Stage;
use super::read::{REQUESTS, Reading, Setting, SourceSettings};
use super::translation::Translation;

/// Each paragraph starts with the server and the setting. The response follows: the content of the document, or a
/// status and a code. Then come texts that the translation has (`+`) or lacks (`-`); without any, it is empty.
/// The bucket here has a policy and CORS rules.
const CASES: &str = r#"minio versioning
<Status>Enabled</Status><ExcludedPrefixes><Prefix>tmp/</Prefix></ExcludedPrefixes>
+ now Versioning(Enabled)
+ note versioning: keys below tmp/

other versioning
<Status>Enabled
+ obstacle versioning: cannot be read

other Object Lock
404 ObjectLockConfigurationNotFoundError

other Object Lock
<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><Unknown/></Rule>
+ obstacle Object Lock

minio public access block
501 NotImplemented

other policy
404 NoSuchBucketPolicy
+ now Policy(None)

other policy
403 AccessDenied
+ obstacle policy: cannot be read
- now

other policy
404 NoSuchBucket
+ obstacle
- now

other policy
{"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::data/*"}]}
+ now Policy(Some
- Anonymous

other policy
{"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::data/*",
"Condition": {"StringEquals": {"aws:SourceVpc": "a"}}}]}
+ obstacle policy: cannot be carried over: change the Deny

other policy
{"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::data/a"},
{"Effect": "Allow", "Principal": "*", "Action": "s3:Unknown", "Resource": "arn:aws:s3:::data/*"}]}
+ note policy: the grant in statement 2
+ Deny
- Allow

minio policy
{"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:*Object", "Resource": "arn:aws:s3:::data/*"}]}
+ Anonymous
- later edit

minio CORS
404 NoSuchCORSConfiguration
+ whole server
- now

other CORS
404 NoSuchCORSConfiguration
+ now Document { kind: Cors, document: None }

other ACL
<Owner><ID>a</ID></Owner><Grant><Grantee><ID>a</ID></Grantee></Grant>

other ACL
<Owner><ID>a</ID></Owner><Grant><Grantee><ID>b</ID></Grantee></Grant>
+ note ACL

other ACL
<Grant><Grantee><ID>a</ID></Grantee></Grant>

other encryption
405 MethodNotAllowed

other policy
405 MethodNotAllowed
+ obstacle policy: cannot be read
+ add --skip policy

skipping policy
400 InvalidRequest
+ note policy: passed over [command line: --skip policy]
- obstacle

other ownership controls
<Rule><ObjectOwnership></ObjectOwnership></Rule>

other replication
403 AccessDenied
+ note replication: cannot be read

minio quota
{"quota": 0, "size": 0}

minio quota
{"quota": 7, "size": 0}
+ later Quota(Quota { bytes: Some(7)

minio notifications
<QueueConfiguration><Event>s3:ObjectCreated:*</Event><Event>s3:Scanner:BigPrefix</Event>
<Queue>arn:minio:sqs::a:webhook</Queue></QueueConfiguration>
+ <Event>s3:ObjectCreated:*</Event></Queue
+ gets no s3:Scanner:BigPrefix

minio lifecycle
<Rule><Status>Enabled</Status><Prefix> a&amp;</Prefix><Filter/><DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>
<Expiration><Days>5</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration>
<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition></Rule><ExpiryUpdatedAt>x</ExpiryUpdatedAt>
+ <Filter><Prefix> a&amp;</Prefix></Filter>
+ <Expiration><Days>5</Days></Expiration>
+ DelMarkerExpiration is left out
+ ExpiredObjectAllVersions is left out
+ GLACIER is a tier
- <Transition>
- now

other lifecycle
<Rule><Status>Enabled</Status><Filter><Suffix>a</Suffix></Filter><Expiration><Days>5</Days></Expiration></Rule>
<Rule><Status>Enabled</Status><Except>a</Except><Expiration><Days>5</Days></Expiration></Rule>
<Rule><Status>Enabled</Status><Expiration><Days>5</Days><IfUnread>true</IfUnread></Expiration></Rule>
<Rule><Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>
<NewerNoncurrentVersions>500</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
+ rule 1: Expiration is left out: Filter can only contain
+ rule 4: NoncurrentVersionExpiration is left out
- later

minio lifecycle
<Rule><Status>Enabled</Status><Prefix>a</Prefix>
<NoncurrentVersionExpiration><NewerNoncurrentVersions>9</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
<Rule><Status>Enabled</Status>
<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
+ <NoncurrentDays>1<
+ an earlier rule
- <NewerNoncurrentVersions>2<

minio lifecycle
<Rule><Status>Enabled</Status><Prefix>a</Prefix>
<NoncurrentVersionExpiration><NewerNoncurrentVersions>500</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
<Rule><Status>Enabled</Status>
<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
- later"#;

fn response(text: &str, root: &str) -> Result<Response, RequestError> {
    if let Some((status, code)) = text.split_once(' ')
        && let Ok(status) = status.parse()
    {
        let rejection = Rejection::new(Response {
            status,
            body: format!("<Code>{code}</Code>").into(),
            ..Response::default()
        });
        return Err(RequestError::new(Method::GET, rejection.into()));
    }
    let body = if root.is_empty() {
        text.to_owned()
    } else {
        format!("<{root}>{text}</{root}>")
    };
    Ok(Response {
        body: body.into(),
        ..Response::default()
    })
}

fn describe(translation: &Translation<'_>) -> String {
    let mut lines: Vec<_> = translation
        .changes
        .iter()
        .map(|change| format!("now {change:?}"))
        .collect();
    lines.extend(translation.held_back.iter().map(|change| match change {
        SettingChange::Document {
            document: Some(rules),
            ..
        } => {
            format!(
                "later {}",
                write_lifecycle(&Configuration::from_document(rules).unwrap())
            )
        }
        change => format!("later {change:?}"),
    }));
    lines.extend(
        translation
            .notifications
            .iter()
            .map(|rule| write_notification([rule])),
    );
    lines.extend(
        translation
            .plan
            .notes
            .iter()
            .map(|note| format!("note {note}")),
    );
    lines.extend(
        translation
            .plan
            .obstacles
            .iter()
            .map(|reason| format!("obstacle {reason}")),
    );
    lines.join("\n")
}

#[test]
fn responses_become_the_expected_changes_notes_and_obstacles() {
    let bucket = BucketName::parse("data").unwrap();
    let text = Document::new(Bytes::new()).unwrap();
    let mut here = BucketSettings::from(InitialSettings::default());
    here.documents.insert(DocumentKind::Cors, text.clone());
    here.policy = Some(BucketPolicy {
        text,
        is_owner_locked_out: false,
    });
    for case in CASES.split("\n\n") {
        let (expected, given): (Vec<_>, Vec<_>) =
            case.lines().partition(|line| line.starts_with(['+', '-']));
        let (server, name) = given[0].split_once(' ').unwrap();
        let row = REQUESTS.iter().find(|row| row.3 == name);
        let (setting, root) = row.map_or((Setting::Quota, ""), |row| (row.0, row.2));
        let reading = Reading::of(response(&given[1..].concat(), root), root).unwrap();
        let source = SourceSettings {
            is_minio: server == "minio",
            skips: crate::Skip::ALL
                .into_iter()
                .filter(|_| server == "skipping")
                .collect(),
            readings: [(setting, reading)].into(),
        };
        let result = describe(&Translation::new(&source, &bucket, &here, Stage::Start));
        assert_eq!(result.is_empty(), expected.is_empty(), "{case}\n{result}");
        for line in expected {
            assert_eq!(
                result.contains(&line[2..]),
                line.starts_with('+'),
                "{case}\n{line}\n{result}"
            );
        }
    }
}

#[test]
fn failure_of_a_server_or_a_proxy_is_no_absent_setting() {
    assert!(Reading::of(response("503 SlowDown", ""), "").is_err());
    assert!(!matches!(
        Reading::of(response("404 ", ""), ""),
        Ok(Reading::Absent | Reading::Unsupported)
    ));
}

#[test]
fn block_of_ceph_is_read_under_its_other_name() {
    let root = "PublicAccessBlockConfiguration";
    let read = |value| {
        let flag = format!("<BlockPublicAcls>{value}</BlockPublicAcls>");
        Reading::of(response(&flag, "BlockPublicAccessBlockConfiguration"), root).unwrap()
    };
    assert!(matches!(read(false), Reading::Absent));
    assert!(matches!(read(true), Reading::Present(_, block) if block.name() == root));
}

#[test]
fn minio_is_recognized_behind_a_proxy() {
    for (id, is_minio) in [("", true), ("admin", false)] {
        let acl =
            format!("<Owner><ID>{id}</ID></Owner><Grantee><Type>CanonicalUser</Type></Grantee>");
        let root = "AccessControlPolicy";
        assert_eq!(
            Reading::of(response(&acl, root), root)
                .unwrap()
                .is_from_minio(),
            is_minio
        );
    }
}

#[test]
fn ways_into_an_existing_bucket_are_removed_or_named() {
    let bucket = BucketName::parse("data").unwrap();
    let owner = CanonicalId::parse("owner").unwrap();
    let text = Document::new(Bytes::new()).unwrap();
    let mut here = BucketSettings::from(InitialSettings::default());
    here.acl = Some(Acl::private(&CanonicalId::parse("other").unwrap()));
    for kind in [
        DocumentKind::Cors,
        DocumentKind::Website,
        DocumentKind::Logging,
        DocumentKind::Notification,
    ] {
        here.documents.insert(kind, text.clone());
    }
    here.policy = Some(BucketPolicy {
        text,
        is_owner_locked_out: false,
    });
    let source = SourceSettings {
        is_minio: false,
        skips: crate::Skips::new(),
        readings: [
            (Setting::Cors, Reading::Absent),
            (Setting::Policy, Reading::Unsupported),
            (Setting::Website, Reading::Unsupported),
        ]
        .into(),
    };
    let mut translation = Translation::new(&source, &bucket, &here, Stage::Start);

    super::leftovers::review(&mut translation, &owner);

    let reset = SettingChange::Acl(Acl::private(&owner));
    assert!(translation.changes.contains(&reset));
    let notes = translation.plan.notes.iter();
    let kept: Vec<_> = notes
        .filter_map(|note| {
            Some(
                note.split_once(": the setting of the bucket here is kept")?
                    .0,
            )
        })
        .collect();
    assert_eq!(kept, ["policy", "website", "logging", "notifications"]);
}
