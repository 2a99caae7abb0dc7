//! Request context: the condition keys that policies can test and use as variables.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_types::time::Timestamp;

use crate::arn::Arn;
use crate::decimal::Decimal;
use crate::moment::Moment;
use crate::policy::{PolicyError, check_context_key};

/// Condition key of Cairn for the use of a KMS key: whether the policy that tests the key also allows the access
/// to the object for which the KMS key is used.
pub const POLICY_ALLOWS_OBJECT: &str = "cairn:PolicyAllowsObject";

/// Value of a condition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// Text, such as a header, a name or the value of a tag.
    Text(String),
    /// Integer, such as `s3:max-keys` or `s3:signatureAge`.
    Number(i64),
    /// Boolean, such as `aws:SecureTransport`.
    Flag(bool),
    /// Point in time, such as `aws:CurrentTime`.
    Time(Timestamp),
    /// IP address, such as `aws:SourceIp`.
    Address(IpAddr),
    /// Binary value. Policies encode such values in base64.
    Bytes(Vec<u8>),
}

/// Condition keys of a request with their values, in the order of insertion. A key without values counts as
/// absent.
///
/// Names of keys are case-insensitive, except for the key of a tag after `s3:`. So `s3:ExistingObjectTag/Team`
/// equals `s3:existingobjecttag/Team`, but not `s3:ExistingObjectTag/team`.
/// This type has no size limit, so the calling code must limit what it adds.
///
/// Source: AWS, "IAM JSON policy elements: Condition"; "Tagging objects" of the S3 user guide.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Context {
    keys: BTreeMap<String, Vec<Value>>,
    /// See [`KeySource::has_unknown_tags`].
    pub(crate) has_unknown_tags: bool,
    /// Whether absent keys are unknown: see [`Context::best_case`].
    pub(crate) is_partial: bool,
}

/// Source of the condition keys while a policy is evaluated.
pub trait KeySource: fmt::Debug {
    /// Returns the values of a key whose case-insensitive part is in lowercase; empty if the key is absent.
    fn values(&self, key: &str) -> Cow<'_, [Value]>;

    /// Returns the requester's ARN in IAM, which conditions on `aws:PrincipalArn` can always name.
    fn principal_arn(&self) -> Option<&Arn> {
        None
    }

    /// Whether the object's tags are unknown, and are assumed to be those that favor the requester.
    fn has_unknown_tags(&self) -> bool {
        false
    }

    /// Whether the value of a key is left open, so that conditions on the key turn out in the requester's favour.
    fn is_unknown(&self, _key: &str) -> bool {
        false
    }

    /// Counts steps of the evaluation. After this has returned `false`, the result of the evaluation is invalid.
    fn charge(&self, _steps: usize) -> bool {
        true
    }
}

impl KeySource for Context {
    fn values(&self, key: &str) -> Cow<'_, [Value]> {
        Cow::Borrowed(self.get_normalized(key))
    }
}

impl Context {
    /// Creates a context without keys.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a context for the best case among the requests at this time: whatever else the sender can choose or
    /// bring about, such as the address, is assumed to meet each `Allow` and to evade each `Deny`. A decision with
    /// this context is a forecast, and must authorize nothing.
    #[must_use]
    pub fn best_case(&self) -> Self {
        let mut keys = self.keys.clone();
        keys.retain(|key, _| {
            ["aws:currenttime", "aws:epochtime", "s3:prefix"].contains(&key.as_str())
        });
        Self {
            keys,
            is_partial: true,
            has_unknown_tags: false,
        }
    }

    /// Adds a value to a key, after the values that the key already has.
    pub fn add(&mut self, key: &str, value: Value) {
        self.keys.entry(normalize_key(key)).or_default().push(value);
    }

    /// Shorthand for [`Self::add`] with [`Value::Text`].
    pub fn add_text(&mut self, key: &str, value: &str) {
        self.add(key, Value::Text(value.to_owned()));
    }

    /// Like [`Self::add_text`], for a key that a person has typed.
    ///
    /// # Errors
    /// `ConditionKey` if the key has no prefix, or is a global or S3 key that never has a value.
    pub fn add_checked(&mut self, key: &str, value: &str) -> Result<(), PolicyError> {
        check_context_key(key)?;
        self.add_text(key, value);
        Ok(())
    }

    /// Adds the tags that a request sets, as `aws:RequestTag/…` and `aws:TagKeys`.
    pub fn add_request_tags(&mut self, tags: &[(String, String)]) {
        self.add_tags("aws:RequestTag", tags);
        for (key, _) in tags {
            self.add_text("aws:TagKeys", key);
        }
    }

    /// Adds the tags of an IAM resource, as `aws:ResourceTag/…` and `iam:ResourceTag/…`.
    pub fn add_resource_tags(&mut self, tags: &[(String, String)]) {
        self.add_tags("aws:ResourceTag", tags);
        self.add_tags("iam:ResourceTag", tags);
    }

    /// Adds the encryption context of SSE-KMS: the ARN of the object or bucket, and the client's pairs, which
    /// `encoded` has as JSON in base64. The client cannot replace the ARN.
    pub fn add_encryption_context(&mut self, arn: &str, encoded: &str) {
        const ARN_KEY: &str = "aws:s3:arn";
        let json = STANDARD.decode(encoded).unwrap_or_default();
        let mut pairs: BTreeMap<String, String> = serde_json::from_slice(&json).unwrap_or_default();
        pairs.retain(|key, _| fold_case(key) != ARN_KEY);
        pairs.insert(ARN_KEY.to_owned(), arn.to_owned());
        for (key, value) in &pairs {
            self.add_text(&format!("kms:EncryptionContext:{key}"), value);
            self.add_text("kms:EncryptionContextKeys", key);
        }
    }

    pub(crate) fn add_tags(&mut self, prefix: &str, tags: &[(String, String)]) {
        for (key, value) in tags {
            self.add_text(&format!("{prefix}/{key}"), value);
        }
    }

    /// Returns a copy without the keys that describe the resource.
    pub(crate) fn without_resource_keys(&self) -> Self {
        let mut copy = self.clone();
        copy.keys.retain(|key, _| !key.contains(":resource"));
        copy
    }

    /// Estimates the memory of the keys and their values.
    pub(crate) fn memory_bytes(&self) -> usize {
        let of_key = |(key, values): (&String, &Vec<Value>)| {
            let texts: usize = values
                .iter()
                .filter_map(Value::bytes)
                .map(<[u8]>::len)
                .sum();
            key.len() + values.capacity() * size_of::<Value>() + texts
        };
        self.keys.iter().map(of_key).sum()
    }

    /// Copies all keys of `other` into this context. A key that is in both gets the values from `other`.
    pub fn overlay(&mut self, other: &Self) {
        self.keys.extend(other.keys.clone());
    }

    /// Removes a key with all its values.
    pub fn remove(&mut self, key: &str) {
        self.keys.remove(&normalize_key(key));
    }

    /// Returns the values of a key; empty if the key is absent.
    pub fn get(&self, key: &str) -> &[Value] {
        self.get_normalized(&normalize_key(key))
    }

    /// Like [`Self::get`], but `key` must already be normalized by `normalize_key`. This avoids copying the
    /// key.
    pub(crate) fn get_normalized(&self, key: &str) -> &[Value] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }
}

/// Returns the form in which texts are equal if they differ only in case. Tag keys, names of condition keys and
/// `StringEqualsIgnoreCase` must agree on this, or another spelling of a key would evade a denial.
pub fn fold_case(text: &str) -> String {
    text.to_lowercase()
}

/// Converts the case-insensitive part of a key's name to lowercase.
pub(crate) fn normalize_key(key: &str) -> String {
    let (name, tag) = key.split_at(key.find('/').unwrap_or(key.len()));
    let name = fold_case(name);
    if name.starts_with("s3:") && name.ends_with("tag") {
        name + tag
    } else {
        name + &fold_case(tag)
    }
}

impl Value {
    /// Converts the value to text, for string operators and variables. `None` for bytes.
    pub(crate) fn text(&self) -> Option<Cow<'_, str>> {
        match self {
            Self::Text(text) => Some(Cow::Borrowed(text)),
            Self::Number(number) => Some(Cow::Owned(number.to_string())),
            Self::Flag(flag) => Some(Cow::Borrowed(if *flag { "true" } else { "false" })),
            Self::Time(time) => Some(Cow::Owned(Moment::from(*time).to_string())),
            Self::Address(address) => Some(Cow::Owned(address.to_canonical().to_string())),
            Self::Bytes(_) => None,
        }
    }

    /// Converts a number, or text that represents one, to a decimal number. `None` for other values.
    pub(crate) fn number(&self) -> Option<Decimal> {
        match self {
            Self::Number(number) => Some(Decimal::from(*number)),
            Self::Text(text) => Decimal::parse(text),
            _ => None,
        }
    }

    /// Converts a time, a date in text form, or a number of seconds since 1970 to a point in time. `None` for
    /// other values.
    pub(crate) fn moment(&self) -> Option<Moment> {
        match self {
            Self::Time(time) => Some(Moment::from(*time)),
            Self::Text(text) => Moment::parse(text),
            Self::Number(seconds) => Moment::from_seconds(*seconds),
            _ => None,
        }
    }

    /// Converts a boolean, or the text `true` or `false` in any case, to a boolean. `None` for other values.
    pub(crate) fn flag(&self) -> Option<bool> {
        match self {
            Self::Flag(flag) => Some(*flag),
            Self::Text(text) => parse_flag(text),
            _ => None,
        }
    }

    /// Converts the value to an IP address. An IPv4-mapped IPv6 address becomes the IPv4 address.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        match self {
            Self::Address(address) => Some(address.to_canonical()),
            Self::Text(text) => text
                .parse()
                .ok()
                .map(|address: IpAddr| address.to_canonical()),
            _ => None,
        }
    }

    /// Converts the value to bytes. Text becomes its UTF-8 bytes.
    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Text(text) => Some(text.as_bytes()),
            _ => None,
        }
    }
}

/// Parses `true` or `false` in any case.
pub(crate) fn parse_flag(text: &str) -> Option<bool> {
    if text.eq_ignore_ascii_case("true") {
        Some(true)
    } else if text.eq_ignore_ascii_case("false") {
        Some(false)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_keys_are_case_insensitive_except_for_tag_keys() {
        let mut context = Context::new();
        context.add_text("aws:UserAgent", "curl");
        context.add_text("s3:ExistingObjectTag/Team", "red");
        assert_eq!(context.get("AWS:useragent").len(), 1);
        assert_eq!(context.get("S3:EXISTINGOBJECTTAG/Team").len(), 1);
        assert_eq!(context.get("s3:ExistingObjectTag/team"), &[]);
    }

    #[test]
    fn repeated_keys_collect_values_until_removed() {
        let mut context = Context::new();
        context.add_text("s3:RequestObjectTagKeys", "a");
        context.add_text("s3:requestobjecttagkeys", "b");
        assert_eq!(context.get("s3:RequestObjectTagKeys").len(), 2);
        context.remove("S3:RequestObjectTagKeys");
        assert!(context.get("s3:RequestObjectTagKeys").is_empty());
    }

    #[test]
    fn values_are_converted_to_the_type_of_the_operator() {
        let mapped = Value::Text("::ffff:10.0.0.1".to_owned());
        assert_eq!(mapped.address(), Some(IpAddr::from([10, 0, 0, 1])));
        assert_eq!(Value::Flag(true).text().as_deref(), Some("true"));
        assert_eq!(Value::Text("TRUE".to_owned()).flag(), Some(true));
        assert_eq!(Value::Text("5".to_owned()).number(), Decimal::parse("5.0"));
        assert_eq!(Value::Flag(true).number(), None);
        assert_eq!(Value::Bytes(vec![1]).text(), None);
        let time = Value::Time(Timestamp::from_millis(1_000));
        assert_eq!(time.text().as_deref(), Some("1970-01-01T00:00:01Z"));
        assert_eq!(time.moment(), Moment::from_seconds(1));
    }

    #[test]
    fn claims_ignore_case_whatever_the_issuer() {
        for issuer in ["id.example", "id.example/realms/Staff", "s3:8443/realm"] {
            let mut context = Context::new();
            context.add_text(&format!("{issuer}:équipetype"), "red");
            assert_eq!(context.get(&format!("{issuer}:ÉquipeType")).len(), 1);
        }
    }
}
