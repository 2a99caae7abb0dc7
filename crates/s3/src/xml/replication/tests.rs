use super::*;
use crate::code::Code;

const BUCKET: &str = "<Bucket>arn:aws:s3:::copy</Bucket>";
const TAG: &str = "<Tag><Key>k</Key><Value>v</Value></Tag>";
const ON: &str = "<Status>Enabled</Status>";

fn rule(priority: usize, filter: &str) -> String {
    format!(
        "<Rule><Priority>{priority}</Priority><Filter>{filter}</Filter>{ON}<DeleteMarkerReplication>\
         <Status>Disabled</Status></DeleteMarkerReplication><Destination>{BUCKET}</Destination></Rule>"
    )
}

fn first_schema_rule(prefix: &str) -> String {
    format!("<Rule><Prefix>{prefix}</Prefix>{ON}<Destination>{BUCKET}</Destination></Rule>")
}

fn parse(content: &str) -> Result<Configuration, S3Error> {
    let parsed = parse_replication(format!("<{ROOT}>{content}</{ROOT}>").as_bytes())?;
    let written = write_replication(&parsed);
    assert_eq!(parse_replication(written.as_bytes()).unwrap(), parsed);
    Ok(parsed)
}

#[test]
fn every_element_is_written_as_it_was_sent() {
    let content = format!(
        "<Role>arn:aws:iam::1:role/r</Role><Rule><ID>a &amp; b</ID><Priority>7</Priority>\
         <Filter><And><Prefix> p</Prefix></And></Filter>{ON}\
         <DeleteMarkerReplication>{ON}</DeleteMarkerReplication><DeleteReplication>{ON}</DeleteReplication>\
         <ExistingObjectReplication>{ON}</ExistingObjectReplication><SourceSelectionCriteria>\
         <SseKmsEncryptedObjects>{ON}</SseKmsEncryptedObjects><ReplicaModifications>{ON}</ReplicaModifications>\
         </SourceSelectionCriteria><Destination>{BUCKET}<Account>1</Account><StorageClass>GLACIER</StorageClass>\
         <AccessControlTranslation><Owner>Destination</Owner></AccessControlTranslation>\
         <EncryptionConfiguration><ReplicaKmsKeyID>key</ReplicaKmsKeyID></EncryptionConfiguration>\
         <ReplicationTime>{ON}<Time><Minutes>15</Minutes></Time></ReplicationTime><Metrics>{ON}</Metrics>\
         </Destination></Rule>"
    );
    assert!(write_replication(&parse(&content).unwrap()).contains(&content));
}

#[test]
fn empty_elements_of_minio_clients_count_as_missing() {
    let sent = rule(1, "<Prefix>p</Prefix><And></And><Tag></Tag>").replace(
        "</Rule>",
        "<DeleteReplication><Status/></DeleteReplication></Rule><Role/>",
    );
    assert_eq!(
        parse(&sent).unwrap(),
        parse(&rule(1, "<Prefix>p</Prefix>")).unwrap()
    );
}

#[test]
fn filter_needs_its_prefix_and_all_tags() {
    let configuration = parse(&rule(1, &format!("<And><Prefix>a/</Prefix>{TAG}</And>"))).unwrap();
    for (key, value, matches) in [("a/x", "v", true), ("a/x", "w", false), ("b", "v", false)] {
        let tags = Tags::of_object(vec![("k".to_owned(), value.to_owned())]).unwrap();
        assert_eq!(configuration.rules[0].filter.matches(key, &tags), matches);
    }
}

#[test]
fn first_schema_replicates_markers_without_an_element() {
    for (content, expected) in [(first_schema_rule(""), true), (rule(1, ""), false)] {
        assert_eq!(
            parse(&content).unwrap().rules[0].replicates_markers(),
            expected
        );
    }
}

#[test]
fn generated_ids_avoid_the_given_ones() {
    let named = rule(2, "").replace("<Rule>", "<Rule><ID>rule-1</ID>");
    assert_eq!(
        parse(&(rule(1, "") + &named)).unwrap().rules[0].id,
        "rule-2"
    );
}

#[test]
fn invalid_configurations_are_rejected_with_their_reason() {
    let edited = |old: &str, new: &str| rule(1, "").replace(old, new);
    let named = |id: &str| edited("<Rule>", &format!("<Rule><ID>{id}</ID>"));
    let to_own_bucket = |number| rule(number, "").replace("copy", &format!("copy{number}"));
    assert_rejected(
        Code::MalformedXML,
        &[
            (String::new(), "at least one"),
            (rule(1, "<Suffix>a</Suffix>"), "can only contain"),
            (rule(1, &format!("<Prefix>a</Prefix>{TAG}")), "inside And"),
            (edited("Enabled", "enabled"), "Enabled or Disabled"),
            (edited(">1<", ">-1<"), "nonnegative"),
            (edited(BUCKET, ""), "with a Bucket"),
        ],
    );
    assert_rejected(
        Code::InvalidArgument,
        &[
            (edited("arn:aws:s3:::", ""), "bucket ARN"),
            (named(&"i".repeat(256)), "ID length"),
            (named("a").repeat(2), "unique"),
        ],
    );
    assert_rejected(
        Code::InvalidRequest,
        &[
            (edited("<Priority>1</Priority>", ""), "Priority must"),
            (edited("Disabled", ""), "DeleteMarkerReplication must"),
            (edited("Filter", "Prefix"), "without a Filter"),
            (rule(1, TAG).replace("Disabled", "Enabled"), "Tag filter"),
            (rule(1, &format!("<And>{TAG}{TAG}</And>")), "tags"),
            (rule(1, "").repeat(2), "duplicate priority"),
            (
                first_schema_rule("a") + &first_schema_rule("ab"),
                "overlapping",
            ),
            (first_schema_rule("a") + &rule(1, ""), "all rules or none"),
            (rule(1, "").repeat(1001), "number of rules"),
            (
                (0..33).map(to_own_bucket).collect(),
                "number of destination",
            ),
        ],
    );
}

fn assert_rejected(code: Code, cases: &[(String, &str)]) {
    for (content, reason) in cases {
        let error = parse(content).unwrap_err();
        assert_eq!(error.code(), code, "{reason}");
        assert!(format!("{error:?}").contains(reason), "{error:?}");
    }
}
