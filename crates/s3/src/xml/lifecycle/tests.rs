//! Tests of the parser, the checks and the writer for lifecycle rules.

use cairn_lifecycle::{Configuration, Trigger};
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;

use super::{abort_headers, expiration_header, parse_lifecycle, write_lifecycle};
use crate::code::Code::{self, InvalidArgument, InvalidRequest, MalformedXML};
use crate::dialect::Dialect;

const EXPIRE: &str = "<Expiration><Days>400</Days></Expiration>";
const MARKER: &str = "<ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>";
const ABORT: &str = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation>\
    </AbortIncompleteMultipartUpload>";
const DATE: &str = "<Date>2017-09-27T00:00:00.000Z</Date>";
const TAG: &str = "<Tag><Key>k</Key><Value>v</Value></Tag>";
const LARGER: &str = "<ObjectSizeGreaterThan>5</ObjectSizeGreaterThan>";

fn element(name: &str, content: &str) -> String {
    format!("<{name}>{content}</{name}>")
}

fn rule(head: &str, actions: &str) -> String {
    format!("<Rule>{head}<Status>Enabled</Status>{actions}</Rule>")
}

fn and(conditions: &[&str]) -> String {
    element("Filter", &element("And", &conditions.concat()))
}

fn expiration(content: &str) -> String {
    element("Expiration", content)
}

fn transition(days: i32, class: &str) -> String {
    format!("<Transition><Days>{days}</Days><StorageClass>{class}</StorageClass></Transition>")
}

fn noncurrent(days: i32, newer: i32) -> String {
    let days = element("NoncurrentDays", &days.to_string());
    let newer = element("NewerNoncurrentVersions", &newer.to_string());
    element("NoncurrentVersionExpiration", &(days + &newer))
}

fn parse(rules: &str, dialect: Dialect) -> Result<Configuration, Code> {
    let document = element("LifecycleConfiguration", rules);
    parse_lifecycle(document.as_bytes(), None, dialect, u128::MAX).map_err(|error| error.code())
}

#[track_caller]
fn assert_rejected(rules: &str, code: Code) {
    for dialect in [Dialect::Aws, Dialect::Ceph] {
        assert_eq!(parse(rules, dialect).err(), Some(code), "{rules:.500}");
    }
}

#[test]
fn every_form_is_written_as_it_was_read() {
    let other_tag = "<Tag><Key>a</Key><Value/></Tag>";
    for (filter, actions) in [
        ("", EXPIRE),
        ("<Prefix/>", ABORT),
        ("<Prefix> a&amp;é </Prefix>", &expiration(DATE)),
        ("<Filter></Filter>", &expiration(MARKER)),
        ("<Filter><Prefix/></Filter>", &noncurrent(1, 100)),
        (&element("Filter", TAG), &transition(0, "GLACIER")),
        (&and(&["<Prefix/>", TAG, other_tag, LARGER]), EXPIRE),
        (&and(&[TAG]), &expiration(&MARKER.replace("true", "false"))),
    ] {
        let rule = rule(&format!("<ID>r</ID>{filter}"), actions);
        let stored = parse(&rule, Dialect::Aws).unwrap().to_document().unwrap();
        let written = write_lifecycle(&Configuration::from_document(&stored).unwrap());
        assert!(written.contains(&rule), "{rule} became {written}");
    }
}

#[test]
fn dates_are_accepted_in_each_iso_spelling_of_midnight() {
    let on = |date| rule("", &expiration(&element("Date", date)));
    for date in [
        "2017-09-27",
        " 2017-09-27T00:00:00Z\n",
        "2017-09-27T00:00:00",
        "2017-09-27T00:00Z",
        "2017-09-27T00:00:00.000000000Z",
        "2017-09-27T00:00:00+0000",
        "2017-09-26T19:00:00.000-05:00",
    ] {
        let expected = Trigger::Date(Timestamp::from_millis(1_506_470_400_000));
        let parsed = parse(&on(date), Dialect::Aws).unwrap();
        assert_eq!(parsed.rules[0].expiration, Some(expected), "{date}");
    }
    for date in ["", "20170927", "2017-02-30", "27.09.2017", "1506470400"] {
        assert_rejected(&on(date), MalformedXML);
    }
    for date in ["2017-09-27T00:00:00.001Z", "2017-09-27T00:00:00+02:00"] {
        assert_rejected(&on(date), InvalidArgument);
    }
    // The zero time of Go and .NET. As a date in the past, it would expire everything.
    assert_rejected(&on("0001-01-01T00:00:00Z"), InvalidArgument);
}

#[test]
fn transition_without_a_time_has_zero_days() {
    let action = transition(0, "GLACIER").replace("<Days>0</Days>", "");
    let parsed = parse(&rule("", &action), Dialect::Aws).unwrap();
    assert_eq!(parsed.rules[0].transitions[0].when, Trigger::Days(0));
}

#[test]
fn invalid_and_contradictory_actions_are_rejected() {
    let glacier = |days| transition(days, "GLACIER");
    for (actions, code) in [
        (String::new(), InvalidRequest),
        (EXPIRE.repeat(2), MalformedXML),
        (expiration(""), MalformedXML),
        (expiration("<Days>0</Days>"), InvalidArgument),
        (expiration("<Days>1.5</Days>"), MalformedXML),
        (expiration("<Days>4294967297</Days>"), MalformedXML),
        (expiration(&format!("<Days>1</Days>{DATE}")), MalformedXML),
        (expiration(&format!("{DATE}{MARKER}")), MalformedXML),
        (ABORT.replace('7', "0"), InvalidArgument),
        (noncurrent(0, 1), InvalidArgument),
        (noncurrent(1, 0), InvalidArgument),
        (noncurrent(1, 101), InvalidArgument),
        (transition(1, "TAPE"), MalformedXML),
        (glacier(-1), InvalidArgument),
        (glacier(1) + &glacier(2), InvalidRequest),
        (glacier(400) + EXPIRE, InvalidArgument),
        (glacier(1) + &expiration(DATE), InvalidRequest),
    ] {
        assert_rejected(&rule("<Filter/>", &actions), code);
    }
}

#[test]
fn invalid_filters_and_ids_are_rejected() {
    let smaller = LARGER.replace("Greater", "Less");
    for (head, actions, code) in [
        ("<Prefix/><Filter/>", EXPIRE, MalformedXML),
        ("<Filter>logs/</Filter>", EXPIRE, MalformedXML),
        ("<Filter><prefix>a</prefix></Filter>", EXPIRE, MalformedXML),
        (&and(&[TAG, TAG]), EXPIRE, InvalidRequest),
        (&and(&[LARGER, &smaller]), EXPIRE, InvalidRequest),
        (&and(&[&LARGER.replace('5', "-1")]), EXPIRE, InvalidRequest),
        (&and(&[LARGER]), ABORT, InvalidRequest),
        (&and(&[TAG]), &expiration(MARKER), InvalidRequest),
        (&element("Prefix", &"p".repeat(1025)), ABORT, InvalidRequest),
        (&element("ID", &"i".repeat(256)), EXPIRE, InvalidArgument),
    ] {
        assert_rejected(&rule(head, actions), code);
    }
    assert_rejected("", MalformedXML);
    assert_rejected(&rule("<ID>a</ID>", EXPIRE).repeat(2), InvalidArgument);
    assert_rejected(&rule("", EXPIRE).replace("Ena", "ena"), MalformedXML);
}

#[test]
fn tag_without_a_value_and_early_infrequent_access_are_accepted() {
    let parsed = |value: &str| {
        let filter = format!("<Filter><Tag><Key>k</Key>{value}</Tag></Filter>");
        let rules = parse(&rule(&filter, &transition(7, "STANDARD_IA")), Dialect::Aws);
        rules.unwrap().rules.remove(0).filter
    };
    assert_eq!(parsed(""), parsed("<Value/>"));
}

#[test]
fn ceph_accepts_rules_that_aws_rejects() {
    let prefixed = |prefix| rule(&element("Prefix", prefix), EXPIRE);
    let then_glacier =
        |class, days| rule("", &(transition(30, class) + &transition(days, "GLACIER")));
    for (rules, code) in [
        (rule("", &transition(1, "STANDARD")), MalformedXML),
        (then_glacier("STANDARD_IA", 59), InvalidArgument),
        (then_glacier("DEEP_ARCHIVE", 90), InvalidArgument),
        (["ab", "b", "a"].map(prefixed).concat(), InvalidRequest),
        (prefixed("a") + &rule("<Filter/>", ABORT), InvalidRequest),
        (rule("<Prefix/>", &noncurrent(1, 1)), InvalidRequest),
    ] {
        assert_eq!(parse(&rules, Dialect::Aws), Err(code), "{rules}");
        assert!(parse(&rules, Dialect::Ceph).is_ok(), "{rules}");
    }
    assert!(parse(&then_glacier("STANDARD_IA", 60), Dialect::Aws).is_ok());
    assert!(parse(&["ab", "ac"].map(prefixed).concat(), Dialect::Aws).is_ok());
}

#[test]
fn ceph_combines_conditions_outside_of_and() {
    let siblings = format!("<Prefix>ab</Prefix>{TAG}<And><Prefix>a</Prefix>{LARGER}</And>");
    let siblings = rule(&element("Filter", &siblings), EXPIRE);
    let combined = rule(&and(&["<Prefix>ab</Prefix>", TAG, LARGER]), EXPIRE);
    let combined = parse(&combined, Dialect::Ceph).unwrap();
    assert_eq!(parse(&siblings, Dialect::Ceph), Ok(combined));
    assert_eq!(parse(&siblings, Dialect::Aws), Err(MalformedXML));
    assert_rejected(&siblings.replace(">a<", ">b<"), MalformedXML);
}

#[test]
fn thousand_rules_fit_unless_their_texts_are_very_long() {
    let rules = |count, prefix_len| {
        let filter = and(&[&element("Prefix", &"p".repeat(prefix_len)), TAG, LARGER]);
        let actions = transition(90, "GLACIER") + EXPIRE + &noncurrent(30, 3);
        rule(&filter, &actions).repeat(count)
    };
    assert!(parse(&rules(1000, 190), Dialect::Aws).is_ok());
    assert_rejected(&rules(1001, 1), InvalidRequest);
    assert_rejected(&rules(1000, 300), InvalidRequest);
}

#[test]
fn headers_have_the_next_midnight_and_an_encoded_id() {
    let head = "<ID>a \"é\"</ID><Prefix>k</Prefix>";
    let rules = rule(head, &(expiration("<Days>3</Days>") + ABORT));
    let rules = parse(&rules, Dialect::Aws).unwrap();
    // 2014-01-15T10:30:00Z
    let created = Timestamp::from_millis(1_389_781_800_000);
    assert_eq!(
        expiration_header(&rules, "k", 0, &Tags::default(), created).unwrap(),
        "expiry-date=\"Sun, 19 Jan 2014 00:00:00 GMT\", rule-id=\"a%20%22%C3%A9%22\""
    );
    let (date, _) = abort_headers(&rules, "k", created).unwrap();
    assert_eq!(date, "Thu, 23 Jan 2014 00:00:00 GMT");
    assert_eq!(abort_headers(&rules, "other", created), None);
}

#[test]
fn message_names_the_rule_the_value_and_the_expected_form() {
    let good = rule("<Filter/>", EXPIRE);
    let second = rule("<ID>logs</ID><Filter/>", EXPIRE);
    for (from, to, detail) in [
        (
            "Enabled",
            "ENABLED",
            r#"Status must be Enabled or Disabled, not "ENABLED"."#,
        ),
        ("400", "0", r#"Days is "0"."#),
        ("400", "1y", r#"Days must be an integer, not "1y"."#),
        ("Days", "Day", "ExpiredObjectDeleteMarker, not Day."),
        (
            "<Filter/>",
            "<Filter/><Filter/>",
            "Rule can have only one Filter.",
        ),
        ("<Filter/>", "<Filter><Tag/></Filter>", "Tag needs a Key."),
    ] {
        let rules = good.clone() + &second.replace(from, to);
        let document = element("LifecycleConfiguration", &rules);
        let error = parse_lifecycle(document.as_bytes(), None, Dialect::Aws, 0).unwrap_err();
        let message = error.message();
        assert!(message.contains(r#". Rule 2 ("logs"): "#), "{message}");
        assert!(message.ends_with(detail), "{message}");
    }
}
