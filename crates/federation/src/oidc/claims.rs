//! Meaning of the claims of a verified token.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::TokenError;

/// Claim with session tags. Providers without nested claims, such as Entra, append a path to this name instead.
const TAGS: &str = "https://aws.amazon.com/tags";

const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";

/// Maximum length of a subject in bytes. GitLab's contain the names of a project and a branch.
const SUBJECT_LEN_MAX: usize = 1024;

/// Maximum length of a claim's name, including those of its parents, for the claim to be a condition key.
const NAME_LEN_MAX: usize = 256;

/// Facts from a verified token. Has no `Debug`, because claims must not reach a log.
#[derive(Default)]
pub struct WebIdentity {
    /// Provider's id of the person or program.
    pub subject: String,
    /// First accepted value of `aud` and `azp`.
    pub audience: String,
    /// Values of the claims by their names in lower case. Nested names are joined by dots. As on AWS, `aud` has
    /// the accepted audiences, and `oaud` the original claim.
    pub claims: BTreeMap<String, Vec<String>>,
    /// Session tags, each with its values.
    pub tags: Vec<(String, Vec<String>)>,
    /// Keys of the tags that pass on to chained sessions.
    pub transitive_tag_keys: Vec<String>,
    /// Name of the person behind the session, for audits.
    pub source_identity: Option<String>,
}

impl WebIdentity {
    pub(super) fn new(
        mut claims: Map<String, Value>,
        accepted: Option<&[String]>,
    ) -> Result<Self, TokenError> {
        let values_of = |name| claims.get(name).map_or_default(values);
        let original = values_of("aud");
        let mut audiences = original.clone();
        audiences.extend(
            values_of("azp")
                .into_iter()
                .filter(|party| !original.contains(party)),
        );
        audiences.retain(|audience| accepted.is_none_or(|accepted| accepted.contains(audience)));
        // At many providers, users can enter any address.
        if values_of("email_verified") == ["false"] {
            claims.remove("email");
        }
        let subject = claims.get("sub").and_then(Value::as_str);
        let subject = subject.filter(|subject| (1..=SUBJECT_LEN_MAX).contains(&subject.len()));
        let mut identity = Self {
            subject: subject.ok_or(TokenError::Claim("sub"))?.to_owned(),
            audience: audiences.first().ok_or(TokenError::Audience)?.clone(),
            ..Self::default()
        };
        for (name, value) in &claims {
            if let Some(path) = name.strip_prefix(TAGS) {
                identity.add_tags(path, value)?;
            } else if name == SOURCE_IDENTITY {
                let source = value.as_str().ok_or(TokenError::Claim(SOURCE_IDENTITY))?;
                identity.source_identity = Some(source.to_owned());
            } else {
                identity.add_claim(name, value)?;
            }
        }
        identity.claims.insert("aud".to_owned(), audiences);
        identity.claims.insert("oaud".to_owned(), original);
        Ok(identity)
    }

    fn add_claim(&mut self, name: &str, value: &Value) -> Result<(), TokenError> {
        // After the provider's name and a colon, digits would read as the port of another provider.
        if name.len() > NAME_LEN_MAX || name.starts_with(|first: char| first.is_ascii_digit()) {
            return Ok(());
        }
        for (member, value) in value.as_object().into_iter().flatten() {
            self.add_claim(&format!("{name}.{member}"), value)?;
        }
        let new = values(value);
        if new.is_empty() {
            return Ok(());
        }
        match self.claims.insert(name.to_lowercase(), new.clone()) {
            Some(old) if old != new => Err(TokenError::Ambiguous),
            _ => Ok(()),
        }
    }

    /// Takes in the part of the claim [`TAGS`] at `path`, such as `/principal_tags/Team`.
    fn add_tags(&mut self, path: &str, value: &Value) -> Result<(), TokenError> {
        match (path, value) {
            // Keycloak wraps a multivalued attribute in a list.
            ("", Value::Array(parts)) => {
                for part in parts {
                    self.add_tags(path, part)?;
                }
            }
            ("" | "/principal_tags", Value::Object(members)) => {
                for (name, value) in members {
                    self.add_tags(&format!("{path}/{name}"), value)?;
                }
            }
            ("/transitive_tag_keys", _) => self.transitive_tag_keys.extend(values(value)),
            _ => {
                let key = path
                    .strip_prefix("/principal_tags/")
                    .ok_or(TokenError::Claim(TAGS))?;
                self.tags.push((key.to_owned(), values(value)));
            }
        }
        Ok(())
    }
}

/// Returns a scalar, or the scalars of a list, as text.
fn values(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        Value::Bool(_) | Value::Number(_) => vec![value.to_string()],
        Value::Array(items) => items.iter().flat_map(values).collect(),
        Value::Null | Value::Object(_) => Vec::new(),
    }
}
