//! Event notifications.

use cairn_admin::events::{TARGETS_PATH, Target};
use cairn_identity_api::Service;
use cairn_policy::Resource;
use cairn_s3::operations::Operation;
use serde_json::{Value, json};

use super::{RuleLists, Section, Sentence, all_of};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{at, plain, set, take};
use crate::settings::store::{Store, Subresource};
use crate::{Context, Document, Members, documents, pointer, text};

documents! {
    struct Configuration {
        QueueConfigurations: Vec<Rule>, TopicConfigurations: Vec<Rule>, LambdaFunctionConfigurations: Vec<Rule>,
    }
    /// Rule of any list. The members in lower case exist only between `prepare` and `finish`.
    struct Rule {
        Id: String, Events: Vec<String>, Filter: Filter, QueueArn: String, TopicArn: String, LambdaFunctionArn: String,
        receiver: String, prefix: String, suffix: String,
    }
    struct Filter { Key: KeyFilter }
    struct KeyFilter { FilterRules: Vec<FilterRule> }
    struct FilterRule { Name: String, Value: Value }
    /// Result of `ListTopics`.
    struct TopicListing { Topics: Members<Topic> }
    struct Topic { TopicArn: String }
}

pub(super) const SECTION: Section = Section {
    name: "events",
    title: text::events::title(),
    about: text::events::about(),
    unset: text::events::unset(),
    store: Store::S3(Subresource {
        parameter: "notification",
        root: Some("NotificationConfiguration"),
        option: "--notification-configuration",
        get: Operation::GetBucketNotificationConfiguration,
        put: Operation::PutBucketNotificationConfiguration,
        delete: None,
    }),
    rules: Some(RuleLists {
        lists: LISTS,
        add: Some(text::events::add()),
    }),
    form: Form {
        rows: FIELDS,
        prepare,
        finish,
    },
    describe,
    warning: |_, _| None,
};

const LISTS: &[(&str, &str)] = &[
    (pointer!(Configuration: QueueConfigurations), QUEUE),
    (pointer!(Configuration: TopicConfigurations), TOPIC),
    (
        pointer!(Configuration: LambdaFunctionConfigurations),
        FUNCTION,
    ),
];

const QUEUE: &str = pointer!(Rule: QueueArn);
const TOPIC: &str = pointer!(Rule: TopicArn);
const FUNCTION: &str = pointer!(Rule: LambdaFunctionArn);
const RECEIVER: &str = pointer!(Rule: receiver);
const PREFIX: &str = pointer!(Rule: prefix);
const SUFFIX: &str = pointer!(Rule: suffix);

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[Field::new(pointer!(Rule: Id), text::settings::rule_name(), Input::Text)],
    &[Field::new(RECEIVER, text::events::receiver(), Input::Receiver).hint(text::events::receiver_hint())],
    &[Field::new(pointer!(Rule: Events), text::events::title(), Input::AnyOf(EVENTS))],
    &[
        Field::new(PREFIX, text::settings::prefix(), Input::Prefix),
        Field::new(SUFFIX, text::events::suffix(), Input::Text),
    ],
];

const EVENTS: Choices = &[
    ("s3:ObjectCreated:*", text::events::created()),
    ("s3:ObjectRemoved:*", text::events::removed()),
    ("s3:ObjectTagging:*", text::events::tagged()),
    ("s3:LifecycleExpiration:*", text::events::expired()),
    ("s3:LifecycleTransition", text::events::moved()),
    ("s3:ObjectRestore:*", text::events::restored()),
];

/// Returns the ARNs of the targets and topics that the person may list. They are only suggestions, so a failed
/// listing counts as empty.
pub(in crate::settings) async fn receivers(context: &Context) -> Vec<String> {
    let mut arns = Vec::new();
    if context.is_operator()
        && let Ok(targets) = context.admin_get::<Vec<Target>>(TARGETS_PATH).await
    {
        arns.extend(targets.into_iter().map(|target| target.arn));
    }
    if context.may("sns:ListTopics", Resource::Arn("*")).await
        && let Ok(topics) = context
            .call_action(Service::Sns, "ListTopics", &[], None)
            .await
    {
        let topics = TopicListing::read_xml(&topics).Topics.0;
        arns.extend(topics.into_iter().map(|topic| topic.TopicArn));
    }
    arns
}

fn prepare(rule: &mut Value) {
    if let Some(arn) = LISTS.iter().find_map(|(_, place)| rule.pointer(place)) {
        set(rule, RECEIVER, arn.clone());
    }
    for filter in Rule::read(rule).Filter.Key.FilterRules {
        let name = filter.Name.trim().to_lowercase();
        set(rule, &format!("/{name}"), filter.Value);
    }
    take(rule, pointer!(Rule: Filter));
}

fn finish(rule: &mut Value) -> Result<(), &'static str> {
    let arn = take(rule, RECEIVER).filter(|_| !Rule::read(rule).Events.is_empty());
    let arn = plain(&arn.ok_or(text::events::incomplete())?);
    let mut filters = Vec::new();
    for (place, name, name_of_aws) in [(PREFIX, "prefix", "Prefix"), (SUFFIX, "suffix", "Suffix")] {
        // The gateway returns these spellings, so the difference has only real changes.
        let spelling = if arn.starts_with("arn:aws") {
            name_of_aws
        } else {
            name
        };
        filters.extend(take(rule, place).map(|value| json!({"Name": spelling, "Value": value})));
    }
    if !filters.is_empty() {
        set(rule, pointer!(Rule: Filter.Key.FilterRules), filters.into());
    }
    if LISTS.iter().all(|(_, place)| *at(rule, place) != arn) {
        for (_, place) in LISTS {
            take(rule, place);
        }
        let place = match arn.split(':').nth(2) {
            Some("sns") => TOPIC,
            Some("lambda") => FUNCTION,
            _ => QUEUE,
        };
        set(rule, place, arn.into());
    }
    Ok(())
}

fn describe(rule: &Value) -> Sentence {
    let mut rule = rule.clone();
    prepare(&mut rule);
    let rule = Rule::read(&rule);
    let conditions = [
        (!rule.prefix.is_empty()).then(|| text::settings::under(&rule.prefix)),
        (!rule.suffix.is_empty()).then(|| text::events::ending(&rule.suffix)),
    ];
    let objects = super::objects_with(conditions.into_iter().flatten().collect());
    let events = rule.Events.into_iter().map(|event| {
        let usual = EVENTS.iter().find(|(name, _)| *name == event);
        usual.map_or(event, |(_, label)| label.to_lowercase())
    });
    Sentence::new(text::events::rule(objects, all_of(events), rule.receiver)).named(rule.Id)
}
