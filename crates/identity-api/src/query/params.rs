//! Parameters of a call.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

use cairn_identity::Limits;
use cairn_policy::context::fold_case;
use percent_encoding::percent_decode;

use super::{ErrorCode, QueryError, Rule};

/// Maximum length of a request's body in bytes. The longest ASCII policy document fits if all of it is
/// percent-encoded.
pub const BODY_LEN_MAX: usize = 512 * 1024;

/// Maximum number of parameters in a call.
const PARAMS_MAX: usize = 1_000;

/// Decoded parameters from the query string and the body of a request. `Debug` omits the values.
#[derive(Clone, Default)]
pub struct Params(BTreeMap<String, String>);

impl Params {
    /// Decodes the text after the `?` of the request target, and a form-encoded body.
    ///
    /// # Errors
    /// `MalformedQueryString` for text that is not UTF-8, a parameter with two different values, or more than
    /// 1,000 parameters.
    pub fn parse(query: Option<&str>, body: &[u8]) -> Result<Self, QueryError> {
        let mut params = BTreeMap::new();
        let pairs = [query.unwrap_or_default().as_bytes(), body]
            .into_iter()
            .flat_map(|text| text.split(|byte| *byte == b'&'))
            .filter(|pair| !pair.is_empty());
        for (index, pair) in pairs.enumerate() {
            if index == PARAMS_MAX {
                return Err(malformed("The request has too many parameters."));
            }
            // The form decoder would replace invalid bytes silently.
            if percent_decode(pair).decode_utf8().is_err() {
                return Err(malformed("A parameter is not percent-encoded UTF-8."));
            }
            for (name, value) in form_urlencoded::parse(pair) {
                let first = params
                    .entry(name.into_owned())
                    .or_insert_with(|| value.to_string());
                if *first != value {
                    return Err(malformed("A parameter has two different values."));
                }
            }
        }
        Ok(Self(params))
    }

    /// Returns a value without validating it.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(crate) fn optional(&self, name: &str, rule: Rule) -> Result<Option<&str>, QueryError> {
        self.get(name)
            .map(|value| rule.check(name, value))
            .transpose()
    }

    pub(crate) fn required(&self, name: &str, rule: Rule) -> Result<&str, QueryError> {
        self.optional(name, rule)?
            .ok_or_else(|| QueryError::missing(name))
    }

    pub(crate) fn number(
        &self,
        name: &str,
        range: RangeInclusive<u32>,
    ) -> Result<Option<u32>, QueryError> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        match text.parse() {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            _ => {
                let constraint = format!("be a number from {} to {}", range.start(), range.end());
                Err(QueryError::invalid(name, &constraint))
            }
        }
    }

    /// Returns a value that must be one of `choices`.
    pub(crate) fn choice(&self, name: &str, choices: &[&str]) -> Result<Option<&str>, QueryError> {
        match self.get(name) {
            Some(value) if !choices.contains(&value) => {
                let constraint = format!("satisfy enum value set: [{}]", choices.join(", "));
                Err(QueryError::invalid(name, &constraint))
            }
            value => Ok(value),
        }
    }

    /// Returns a Boolean that is false by default.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, QueryError> {
        Ok(self.choice(name, &["true", "false"])? == Some("true"))
    }

    /// Returns the names of a list's members in order: `NAME.member.1`, `NAME.member.2`, and so on.
    ///
    /// Any other spelling is rejected, because ignoring a member, such as a session policy, could grant more
    /// than the client intends.
    pub(crate) fn members(&self, name: &str, len_max: usize) -> Result<Vec<String>, QueryError> {
        self.numbered(name, "member", len_max)
    }

    /// Returns the keys and values of a map: `NAME.entry.1.key`, `NAME.entry.1.value`, and so on.
    pub(crate) fn map(&self, name: &str, len_max: usize) -> Result<Vec<(&str, &str)>, QueryError> {
        let part = |name: String| self.get(&name).ok_or_else(|| QueryError::missing(&name));
        let pair = |entry| {
            Ok((
                part(format!("{entry}.key"))?,
                part(format!("{entry}.value"))?,
            ))
        };
        let entries = self.numbered(name, "entry", len_max)?;
        entries.into_iter().map(pair).collect()
    }

    fn numbered(&self, name: &str, word: &str, len_max: usize) -> Result<Vec<String>, QueryError> {
        let misspelled =
            || QueryError::invalid(name, &format!("be a list that starts at {name}.{word}.1"));
        // SDKs send an empty list as an empty value.
        if self.get(name).is_some_and(|value| !value.is_empty()) {
            return Err(misspelled());
        }
        let prefix = format!("{name}.");
        let following = self.0.range(prefix.clone()..);
        let numbers = following
            .map_while(|(key, _)| key.strip_prefix(&prefix))
            .map(|rest| {
                rest.strip_prefix(word)?
                    .strip_prefix('.')?
                    .split('.')
                    .next()
            })
            .collect::<Option<BTreeSet<_>>>()
            .ok_or_else(misspelled)?;
        if numbers.len() > len_max {
            let constraint = format!("have length less than or equal to {len_max}");
            return Err(QueryError::invalid(name, &constraint));
        }
        let member = |number: String| {
            numbers
                .contains(number.as_str())
                .then(|| format!("{name}.{word}.{number}"))
        };
        (1..=numbers.len())
            .map(|number| member(number.to_string()).ok_or_else(misspelled))
            .collect()
    }

    /// Fails if the request lacks a list. An empty list counts as present.
    pub(crate) fn require_list(&self, name: &str) -> Result<(), QueryError> {
        if self.get(name).is_none() && self.members(name, PARAMS_MAX)?.is_empty() {
            return Err(QueryError::missing(name));
        }
        Ok(())
    }

    /// Returns a list of texts; empty if the request has none.
    pub(crate) fn list(
        &self,
        name: &str,
        len_max: usize,
        rule: Rule,
    ) -> Result<Vec<&str>, QueryError> {
        let members = self.members(name, len_max)?;
        members
            .iter()
            .map(|member| self.required(member, rule))
            .collect()
    }

    /// Returns the keys and values of the list `Tags`. Keys may repeat.
    pub(crate) fn tags(&self) -> Result<Vec<(&str, &str)>, QueryError> {
        let tag = |member: &String| {
            let name = format!("{member}.Key");
            let key = self.required(&name, Rule::TAG_KEY)?;
            refuse_reserved_tag(&name, key)?;
            Ok((
                key,
                self.required(&format!("{member}.Value"), Rule::TAG_VALUE)?,
            ))
        };
        self.members("Tags", Limits::TAGS)?
            .iter()
            .map(tag)
            .collect()
    }

    /// Returns the keys in the list `TagKeys`.
    pub(crate) fn tag_keys(&self) -> Result<Vec<&str>, QueryError> {
        let keys = self.list("TagKeys", Limits::TAGS, Rule::TAG_KEY)?;
        for key in &keys {
            refuse_reserved_tag("TagKeys", key)?;
        }
        Ok(keys)
    }
}

impl fmt::Debug for Params {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Rejects the key of a tag that only the server sets and removes.
fn refuse_reserved_tag(parameter: &str, key: &str) -> Result<(), QueryError> {
    if fold_case(key).starts_with("aws:") {
        let rule = "not start with the reserved prefix aws:";
        return Err(QueryError::invalid(parameter, rule));
    }
    Ok(())
}

fn malformed(message: &'static str) -> QueryError {
    QueryError::new(ErrorCode::MalformedQueryString, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(body: &str) -> Params {
        Params::parse(None, body.as_bytes()).unwrap()
    }

    #[test]
    fn query_and_body_are_decoded_once() {
        let params = Params::parse(Some("A=1&B=x+y"), b"A=1&C=%2520%2B%C3%A9&&D").unwrap();
        let values = ["A", "B", "C", "D"].map(|name| params.get(name).unwrap());
        assert_eq!(values, ["1", "x y", "%20+é", ""]);
        assert_eq!(format!("{params:?}"), r#"{"A", "B", "C", "D"}"#);
    }

    #[test]
    fn ambiguous_undecodable_and_excess_parameters_are_rejected() {
        for body in ["A=2", "B=1&B=2", "B=%ff", &"B&".repeat(PARAMS_MAX)] {
            let error = Params::parse(Some("A=1"), body.as_bytes()).unwrap_err();
            assert_eq!(error.code(), ErrorCode::MalformedQueryString, "{body}");
        }
    }

    #[test]
    fn members_are_in_numeric_order() {
        let numbers: Vec<_> = (1..=11).map(|number| number.to_string()).collect();
        let pairs: Vec<_> = numbers
            .iter()
            .map(|n| format!("L.member.{n}={n}"))
            .collect();
        let params = form(&pairs.join("&"));
        assert_eq!(params.list("L", 11, Rule::TAG_KEY).unwrap(), numbers);
        assert!(params.list("L", 10, Rule::TAG_KEY).is_err());
        assert!(
            form("L=&Lx=1")
                .list("L", 1, Rule::TAG_KEY)
                .unwrap()
                .is_empty()
        );
    }

    #[test]
    fn no_member_of_a_list_is_ignored() {
        for body in [
            "L=a",
            "L.1=a",
            "L.member.0=a",
            "L.member.01=a",
            "L.member.1.x=a",
            "L.member.1=a&L.member.3=a",
        ] {
            assert!(form(body).list("L", 9, Rule::TAG_KEY).is_err(), "{body}");
        }
    }

    #[test]
    fn errors_do_not_repeat_values() {
        let error = form("Token=hunter2")
            .required("Token", Rule::ARN)
            .unwrap_err();
        assert!(error.message().contains("'Token'") && !error.message().contains("hunter2"));
    }
}
