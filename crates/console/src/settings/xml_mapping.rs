//! Conversion between the XML documents of S3 and the JSON in which the AWS CLI takes and prints them.
//!
//! Elements that are not in the tables keep their names, so the gateway decides about unknown ones.

use cairn_s3::xml::Element;
use cairn_s3::xml::writer::XmlWriter;
use serde_json::{Map, Value};

use super::json;

/// Elements that can be repeated: the parent, the element, and the name of the list in JSON.
const LISTS: [(&str, &str, &str); 19] = [
    ("LifecycleConfiguration", "Rule", "Rules"),
    ("Rule", "Transition", "Transitions"),
    (
        "Rule",
        "NoncurrentVersionTransition",
        "NoncurrentVersionTransitions",
    ),
    ("And", "Tag", "Tags"),
    ("ServerSideEncryptionConfiguration", "Rule", "Rules"),
    ("BlockedEncryptionTypes", "EncryptionType", "EncryptionType"),
    (NOTIFICATIONS, QUEUE, "QueueConfigurations"),
    (NOTIFICATIONS, TOPIC, "TopicConfigurations"),
    (NOTIFICATIONS, FUNCTION, "LambdaFunctionConfigurations"),
    (QUEUE, "Event", "Events"),
    (TOPIC, "Event", "Events"),
    (FUNCTION, "Event", "Events"),
    ("S3Key", "FilterRule", "FilterRules"),
    ("CORSConfiguration", "CORSRule", "CORSRules"),
    ("CORSRule", "AllowedHeader", "AllowedHeaders"),
    ("CORSRule", "AllowedMethod", "AllowedMethods"),
    ("CORSRule", "AllowedOrigin", "AllowedOrigins"),
    ("CORSRule", "ExposeHeader", "ExposeHeaders"),
    (TAG_SET, "Tag", TAG_SET),
];

/// Single elements with another name in JSON, in the form of `LISTS`.
const RENAMED: [(&str, &str, &str); 4] = [
    (QUEUE, "Queue", "QueueArn"),
    (TOPIC, "Topic", "TopicArn"),
    (FUNCTION, "CloudFunction", "LambdaFunctionArn"),
    ("Filter", "S3Key", "Key"),
];

const NOTIFICATIONS: &str = "NotificationConfiguration";
const QUEUE: &str = "QueueConfiguration";
const TOPIC: &str = "TopicConfiguration";
const FUNCTION: &str = "CloudFunctionConfiguration";

/// List that has an element around it in XML, and is its whole document.
const TAG_SET: &str = "TagSet";

/// List that has an element around it in XML, next to other elements.
const ROUTING_RULES: &str = "RoutingRules";

/// Elements that hold a number, `true` or `false`.
const UNQUOTED: [&str; 14] = [
    "BlockPublicAcls",
    "BlockPublicPolicy",
    "BucketKeyEnabled",
    "Days",
    "DaysAfterInitiation",
    "ExpiredObjectDeleteMarker",
    "IgnorePublicAcls",
    "MaxAgeSeconds",
    "NewerNoncurrentVersions",
    "NoncurrentDays",
    "ObjectSizeGreaterThan",
    "ObjectSizeLessThan",
    "RestrictPublicBuckets",
    "Years",
];

/// Elements that are objects also without children.
const OBJECTS: [&str; 3] = ["Filter", "And", "S3Key"];

/// Maximum length of a name, which XML repeats for each element of a list.
const NAME_LEN_MAX: usize = 40;

/// Returns the JSON for a document; `null` if its root is empty.
pub(super) fn to_json(root: &Element) -> Value {
    let root = root.find_all(&[TAG_SET]).pop().unwrap_or(root);
    if root.elements().is_empty() {
        Value::Null
    } else {
        value_of(root)
    }
}

/// Returns the XML for a document.
pub(super) fn to_xml(root: &str, document: &Value) -> String {
    let mut xml = XmlWriter::fragment();
    xml.open(root);
    match document.get(TAG_SET) {
        Some(_) => write_element(&mut xml, TAG_SET, document),
        None => write_content(&mut xml, root, document),
    }
    xml.close(root);
    xml.finish()
}

/// Returns the name of a member that cannot be the name of an element.
pub(super) fn malformed_name(value: &Value) -> Option<&str> {
    match value {
        Value::Array(elements) => elements.iter().find_map(malformed_name),
        Value::Object(members) => members.iter().find_map(|(name, member)| {
            let is_plain = (1..=NAME_LEN_MAX).contains(&name.len())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
            if is_plain {
                malformed_name(member)
            } else {
                Some(name.as_str())
            }
        }),
        _ => None,
    }
}

fn value_of(element: &Element) -> Value {
    let name = element.name();
    if name == ROUTING_RULES {
        return element.elements().iter().map(value_of).collect();
    }
    if element.elements().is_empty() && !OBJECTS.contains(&name) {
        let unquoted = UNQUOTED
            .contains(&name)
            .then(|| element.text().trim().parse().ok());
        return unquoted
            .flatten()
            .unwrap_or_else(|| Value::from(element.text()));
    }
    let mut members = Map::new();
    for child in element.elements() {
        let is_child = |row: &&(&str, &str, &str)| row.0 == name && row.1 == child.name();
        let Some((.., list)) = LISTS.iter().find(is_child) else {
            let member = RENAMED
                .iter()
                .find(is_child)
                .map_or(child.name(), |row| row.2);
            members.insert(member.to_owned(), value_of(child));
            continue;
        };
        if let Value::Array(list) = members.entry(*list).or_insert(Value::Array(Vec::new())) {
            list.push(value_of(child));
        }
    }
    Value::Object(members)
}

fn write_element(xml: &mut XmlWriter, name: &str, value: &Value) {
    xml.open(name);
    write_content(xml, name, value);
    xml.close(name);
}

fn write_content(xml: &mut XmlWriter, name: &str, value: &Value) {
    let Value::Object(members) = value else {
        return xml.characters(&json::plain(value));
    };
    for (member, value) in members {
        if member == ROUTING_RULES {
            xml.open(member);
            for rule in json::elements(value) {
                write_element(xml, "RoutingRule", rule);
            }
            xml.close(member);
            continue;
        }
        let row = LISTS
            .iter()
            .chain(&RENAMED)
            .find(|row| row.0 == name && row.2 == member);
        let child = row.map_or(member.as_str(), |row| row.1);
        for value in json::elements(value) {
            write_element(xml, child, value);
        }
    }
}
