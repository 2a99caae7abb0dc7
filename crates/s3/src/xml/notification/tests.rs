//! Tests of notification rules: their XML, their conflicts, and the changes that they select.

use cairn_types::namespace::feed::ChangeKind;

use super::{OVERLAP, Rule, S3Error, parse_notification, write_notification};

const AWS: &str = "arn:aws:sqs:us-east-1:000000000000:hook";
const CAIRN: &str = "arn:cairn:sqs::hook:webhook";
const MINIO: &str = "arn:minio:sqs::HOOK:webhook";

/// Returns a rule's XML. `words` has events without `s3:`, and filters as `name=value`.
fn queue(arn: &str, words: &str) -> String {
    let mut events = Vec::new();
    let mut filters = Vec::new();
    for word in words.split_whitespace() {
        match word.split_once('=') {
            Some((name, value)) => filters.push(format!(
                "<FilterRule><Name>{name}</Name><Value>{value}</Value></FilterRule>"
            )),
            None => events.push(format!("<Event>s3:{word}</Event>")),
        }
    }
    format!(
        "<QueueConfiguration><Queue>{arn}</Queue>{}<Filter><S3Key>{}</S3Key></Filter></QueueConfiguration>",
        events.concat(),
        filters.concat()
    )
}

fn parse(rules: &str) -> Result<Vec<Rule>, S3Error> {
    let document = format!("<NotificationConfiguration>{rules}</NotificationConfiguration>");
    parse_notification(document.as_bytes())
}

#[test]
fn written_document_parses_to_the_same_rules() {
    let topic = queue(
        "arn:aws:sns:default::t",
        "ObjectRemoved:* PREFIX= suffix=&amp;",
    );
    let function = queue("arn:aws:lambda:eu:1:function:f:live", "ObjectAcl:Put");
    let rules = [
        topic.replace("Queue", "Topic"),
        function.replace("Queue", "CloudFunction"),
        queue(MINIO, "ObjectAccessed:* Prefix=a"),
    ];
    let rules = parse(&rules.concat()).unwrap();
    let names: Vec<_> = rules.iter().map(|rule| &rule.destination.name).collect();
    assert_eq!(names, ["t", "f", "HOOK"]);
    let written = write_notification(&rules);
    assert!(written.contains("Prefix</Name><Value/>") && written.contains("prefix</Name><Value>a"));
    assert_eq!(parse_notification(written.as_bytes()).unwrap(), rules);
}

#[test]
fn mistakes_are_named() {
    let named = |arn, id: &str| {
        queue(arn, "ObjectAcl:Put").replace("<Queue>", &format!("<Id>{id}</Id><Queue>"))
    };
    let long_filter = format!("ObjectAcl:Put suffix={}", "x".repeat(1025));
    for (rules, expected) in [
        (named("hook", ""), "Queue"),
        (named("arn:aws:sns:eu:1:topic", ""), "Queue"),
        (named("arn:cairn:sqs:::webhook", ""), "Queue"),
        (named(AWS, &"x".repeat(256)), "Id"),
        (named(CAIRN, "a") + &named(MINIO, "a"), "Id"),
        (queue(AWS, "ObjectCreated"), "Event"),
        (queue(AWS, "ObjectAcl:Put regex=a"), "FilterRule.Name"),
        (
            queue(AWS, "ObjectAcl:Put prefix=a Prefix=b"),
            "FilterRule.Name",
        ),
        (queue(AWS, &long_filter), "FilterRule.Value"),
        (queue(AWS, ""), "MalformedXML"),
        (queue(AWS, "").repeat(101), "InvalidArgument"),
        ("<EventBridgeConfiguration/>".to_owned(), "NotImplemented"),
    ] {
        let error = parse(&rules).unwrap_err();
        let argument = error.details().first().map(|(_, name)| name.as_str());
        assert_eq!(argument.unwrap_or(error.code().name()), expected, "{rules}");
    }
}

#[test]
fn rules_conflict_if_events_prefixes_and_suffixes_all_overlap() {
    for (first_arn, arn, words, is_refused) in [
        (AWS, AWS, "ObjectCreated:Put", true),
        (AWS, AWS, "ObjectCreated:* prefix=a/b suffix=g", true),
        (AWS, AWS, "ObjectCreated:* prefix=b", false),
        (AWS, AWS, "ObjectCreated:* suffix=.png", false),
        (AWS, AWS, "ObjectRemoved:*", false),
        (AWS, "arn:aws:sqs:eu:1:other", "ObjectCreated:*", true),
        (CAIRN, CAIRN, "ObjectCreated:*", true),
        (CAIRN, "arn:cairn:sqs::other:nats", "ObjectCreated:*", false),
    ] {
        let first = queue(first_arn, "ObjectCreated:* prefix=a/ suffix=.jpg");
        let error = parse(&(first + &queue(arn, words))).err();
        let message = error.as_ref().map(S3Error::message);
        assert_eq!(message, is_refused.then_some(OVERLAP), "{arn} {words}");
    }
}

#[test]
fn names_and_filters_mean_what_they_do_on_the_server_of_the_arn() {
    use ChangeKind::{Expire, Get, Put, PutTags};
    for (arn, words, kind, expected) in [
        (
            AWS,
            "ObjectCreated:* prefix=a+b%3D",
            Put,
            "s3:ObjectCreated:Put",
        ),
        (
            AWS,
            "ObjectCreated:* suffix=c+d",
            Put,
            "s3:ObjectCreated:Put",
        ),
        (AWS, "ObjectCreated:* prefix=a suffix=e", Put, ""),
        (MINIO, "ObjectCreated:* prefix=a+b", Put, ""),
        (AWS, "ObjectCreated:Copy", Put, ""),
        (CAIRN, "ObjectCreated:*", PutTags, ""),
        (
            MINIO,
            "ObjectCreated:*",
            PutTags,
            "s3:ObjectCreated:PutTagging",
        ),
        (CAIRN, "ObjectRemoved:*", Expire, ""),
        (MINIO, "ObjectRemoved:*", Expire, "s3:ObjectRemoved:Delete"),
        (CAIRN, "ObjectAccessed:*", Get, "s3:ObjectAccessed:Get"),
    ] {
        let name = parse(&queue(arn, words)).unwrap()[0].event_name(kind, "a b=c+d");
        assert_eq!(name.unwrap_or_default(), expected, "{arn} {words}");
    }
}

#[test]
fn filters_are_written_in_the_order_of_the_request() {
    let rules = parse(&queue(AWS, "ObjectCreated:* suffix=b prefix=a")).unwrap();
    let written = write_notification(&rules);
    assert!(written.find("Suffix").unwrap() < written.find("Prefix").unwrap());
}
