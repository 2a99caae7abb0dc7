//! Tests that forms keep the parts of a rule that they do not show.

use serde_json::{Value, json};

use super::{Section, events, lifecycle};

/// Submits the form of a rule as a browser does, with one field changed.
fn edit(section: &Section, rule: &Value, changed: &str, typed: &str) -> Value {
    let mut fields: Vec<_> = section.form.fill(rule).into_iter().flatten().collect();
    for value in fields.iter_mut().flat_map(|filled| &mut filled.values) {
        value.retain(|letter| letter != '\n');
    }
    let submitted = |name: &str| {
        let filled = fields
            .iter()
            .find(|filled| filled.field.pointer == name)
            .unwrap();
        if name == changed {
            vec![typed]
        } else {
            filled.values.iter().rev().map(String::as_str).collect()
        }
    };
    section.form.apply(rule, submitted).unwrap()
}

#[test]
fn renaming_a_lifecycle_rule_changes_nothing_else() {
    for mut rule in [
        json!({"Prefix": "", "Expiration": {"ExpiredObjectDeleteMarker": false}}),
        json!({"Filter": {}, "Expiration": {"Date": "2030-01-01"}}),
        json!({"Filter": {"Prefix": " a\nb "}, "Transitions": [{"StorageClass": "STANDARD"}, {"Days": 9}]}),
        json!({"Filter": {"And": {"Prefix": "a", "ObjectSizeLessThan": 5}}}),
    ] {
        let edited = edit(&lifecycle::SECTION, &rule, "/ID", "new");
        rule["ID"] = json!("new");
        assert_eq!(edited, rule);
    }
}

#[test]
fn prefix_joins_the_other_conditions_of_a_lifecycle_rule() {
    let tag = json!({"Key": "k", "Value": "v"});
    let rule = edit(
        &lifecycle::SECTION,
        &json!({"Filter": {"Tag": tag}}),
        "/Prefix",
        "a/",
    );
    assert_eq!(
        rule,
        json!({"Filter": {"And": {"Prefix": "a/", "Tags": [tag]}}})
    );
    let rule = edit(&lifecycle::SECTION, &rule, "/Prefix", "");
    assert_eq!(rule, json!({"Filter": {"And": {"Tags": [tag]}}}));
}

#[test]
fn notification_moves_to_the_list_for_its_new_receiver() {
    let section = &events::SECTION;
    let topic = "arn:aws:sns:r:1:t";
    let events = json!(["s3:ObjectAcl:Put", "s3:ObjectCreated:*"]);
    let rule = json!({"QueueArn": "arn:aws:sqs:r:1:q", "Events": events});
    let document = json!({"QueueConfigurations": [rule]});
    assert_eq!(
        section.with_rule(&document, 0, edit(section, &rule, "/receiver", topic)),
        json!({"TopicConfigurations": [{"TopicArn": topic, "Events": events}]})
    );
}

#[test]
fn doubtful_prefix_draws_a_warning_only_in_a_new_rule() {
    let rule = |prefix: &str| json!({"Filter": {"Prefix": prefix}, "Expiration": {"Days": 7}});
    let stored = json!({"Rules": [rule("/kept/")]});
    let proposed = json!({"Rules": [rule("/kept/"), rule("old/*"), rule("logs/")]});
    let warnings = lifecycle::SECTION.prefix_warnings(&stored, &proposed);
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].contains("old/*"), "{warnings:?}");
}

#[test]
fn generated_id_is_not_shown_as_the_name_of_a_rule() {
    let name = |id: &str| (lifecycle::SECTION.describe)(&json!({"ID": id})).name;
    assert_eq!(name(&"0a".repeat(16)), "");
    assert_eq!(name("decade"), "decade");
}
