//! Query string of a request.

use crate::code::Code;
use crate::error::S3Error;
use crate::uri::{self, Plus};

/// Maximum number of parameters in a query. No S3 operation has more than twenty.
const PARAMETER_LIMIT: usize = 256;

/// Decoded query parameters, in request order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Query {
    parameters: Vec<(String, String)>,
}

impl Query {
    /// Decodes the text after the `?` of a request target. As in S3, `+` decodes to a space. A parameter
    /// without `=` has an empty value.
    ///
    /// # Errors
    /// `InvalidURI` when a name or value is not percent-encoded UTF-8, or there are more than 256 parameters.
    pub fn parse(raw: Option<&str>) -> Result<Self, S3Error> {
        let mut parameters = Vec::new();
        for pair in raw.unwrap_or_default().split('&') {
            if pair.is_empty() {
                continue;
            }
            if parameters.len() == PARAMETER_LIMIT {
                return Err(S3Error::new(Code::InvalidURI));
            }
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let decode =
                |text| uri::decode(text, Plus::Space).map_err(|_| S3Error::new(Code::InvalidURI));
            parameters.push((decode(name)?, decode(value)?));
        }
        Ok(Self { parameters })
    }

    /// Returns the first value of a parameter.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.parameters
            .iter()
            .find(|(own, _)| own == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the first value of a parameter that carries a header. The name is matched case-insensitively.
    pub fn get_header(&self, name: &str) -> Option<&str> {
        let found = self.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value)
    }

    /// Returns the first value of a parameter, or `None` if that value is empty.
    pub fn get_nonempty(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    /// Removes a parameter if all its values are empty.
    pub fn remove_if_empty(&mut self, name: &str) {
        if self
            .iter()
            .all(|(own, value)| own != name || value.is_empty())
        {
            self.parameters.retain(|(own, _)| own != name);
        }
    }

    /// Returns whether a parameter is present, with or without a value.
    pub fn contains(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Returns the number of occurrences of a parameter.
    pub fn count(&self, name: &str) -> usize {
        self.parameters
            .iter()
            .filter(|(own, _)| own == name)
            .count()
    }

    /// Returns the names and values of all parameters, in request order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded_once_and_keep_their_order() {
        let query = Query::parse(Some("acl&prefix=a%2Fb+c&x=1&x=2&&empty=&eq=a=b")).unwrap();
        assert!(query.contains("acl"));
        assert_eq!(query.get("prefix"), Some("a/b c"));
        assert_eq!(query.get("x"), Some("1"));
        assert_eq!(query.count("x"), 2);
        assert_eq!(query.get("empty"), Some(""));
        assert_eq!(query.get_nonempty("empty"), None);
        assert_eq!(query.get("eq"), Some("a=b"));
        assert_eq!(query.get("missing"), None);
        assert_eq!(Query::parse(None).unwrap(), Query::default());
    }

    #[test]
    fn invalid_utf8_and_too_many_parameters_are_rejected() {
        let many = "a&".repeat(PARAMETER_LIMIT + 1);
        for bad in ["a=%ff", "%zz", "a=%", &many] {
            let error = Query::parse(Some(bad)).unwrap_err();
            assert_eq!(error.code(), Code::InvalidURI);
        }
    }
}
