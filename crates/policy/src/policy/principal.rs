//! Principals that policy statements name.

use crate::arn::{self, AccountNumber, DEFAULT_ACCOUNT};
use crate::identity::CanonicalId;
use crate::requester::{PrincipalMatch, Requester};

use super::error::{PolicyError, quoted};
use super::json::Json;

/// Principal named in a `Principal` or `NotPrincipal` element.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum NamedPrincipal {
    /// `*`: everyone, including unsigned requests.
    Everyone,
    /// Account, by its number or the ARN of its root.
    Account(String),
    /// Account, by its canonical id.
    CanonicalUser(CanonicalId),
    /// User, role or session, by its ARN.
    Arn(String),
    /// Service principal, such as `logging.s3.amazonaws.com`.
    Service(String),
    /// User of an external identity provider, by the name of the provider.
    Federated(String),
}

impl NamedPrincipal {
    /// Parses a `Principal` or `NotPrincipal` element: `"*"`, or an object such as
    /// `{"AWS": ["123456789012"]}`. A single name needs no list.
    ///
    /// Source: AWS, "AWS JSON policy elements: Principal".
    pub(super) fn parse_all(value: &Json) -> Result<Vec<Self>, PolicyError> {
        const FORM: &str = r#""*" or an object such as {"AWS": "ARN"}"#;
        let kinds = match value {
            Json::Text(text) if text == "*" => return Ok(vec![Self::Everyone]),
            Json::Object(kinds) => kinds,
            Json::Text(_) => return Err(PolicyError::Principal.must_be("Principal", value, FORM)),
            Json::Null | Json::Bare(_) | Json::List(_) => {
                return Err(PolicyError::wrong_form("Principal", value, FORM));
            }
        };
        let mut names = Vec::new();
        for (kind, value) in kinds {
            let texts = match value {
                Json::List(texts) => texts.as_slice(),
                text => std::slice::from_ref(text),
            };
            for text in texts {
                let Json::Text(text) = text else {
                    let element = format!("Principal.{kind}");
                    return Err(PolicyError::wrong_form(&element, text, "a text in quotes"));
                };
                names.push(Self::parse(kind, text).ok_or_else(|| invalid(kind, text))?);
            }
        }
        if names.is_empty() {
            return Err(PolicyError::Empty("Principal"));
        }
        Ok(names)
    }

    fn parse(kind: &str, text: &str) -> Option<Self> {
        match kind {
            "AWS" if text == "*" => Some(Self::Everyone),
            "AWS" if AccountNumber::parse(text).is_ok() => Some(Self::Account(text.to_owned())),
            "AWS" => Self::parse_arn(text),
            // Reject `*` and `?`. A canonical id could contain them, but the policy's author probably meant
            // them as wildcards.
            "CanonicalUser" if text.contains(['*', '?']) => None,
            "CanonicalUser" => CanonicalId::parse(text).ok().map(Self::CanonicalUser),
            "Service" if is_plain(text) && text.contains('.') => {
                Some(Self::Service(text.to_owned()))
            }
            "Federated" if is_plain(text) => Some(Self::Federated(text.to_owned())),
            _ => None,
        }
    }

    /// Parses the ARN of an IAM identity or a session. Wildcards are rejected: a principal is named in full.
    fn parse_arn(text: &str) -> Option<Self> {
        let [scheme, partition, service, region, account, name] = arn::fields(text)?;
        let is_iam = scheme == "arn" && is_plain(partition) && region.is_empty();
        if !is_iam || !(account.is_empty() || is_plain(account)) || !is_plain(name) {
            return None;
        }
        let has_kind = |kinds: &[&str]| {
            name.split_once('/')
                .is_some_and(|(kind, rest)| kinds.contains(&kind) && !rest.is_empty())
        };
        match service {
            "iam" if name == "root" && !account.is_empty() => {
                Some(Self::Account(account.to_owned()))
            }
            "iam" if name == "root" => Some(Self::Account(DEFAULT_ACCOUNT.to_owned())),
            // Ceph's spelling of a role session.
            "iam" if account.is_empty() && has_kind(&["assumed-role"]) => {
                Some(Self::Arn(text.to_owned()))
            }
            "iam" if has_kind(&["user", "role"]) => Some(Self::Arn(text.to_owned())),
            "sts" if has_kind(&["assumed-role", "federated-user"]) => {
                Some(Self::Arn(text.to_owned()))
            }
            _ => None,
        }
    }

    /// Returns the name for messages.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Everyone => "*",
            Self::CanonicalUser(id) => id.as_str(),
            Self::Account(name) | Self::Arn(name) | Self::Service(name) | Self::Federated(name) => {
                name
            }
        }
    }

    /// Returns how this principal matches the requester, or `None` if it does not match.
    pub(super) fn matches(&self, requester: &Requester<'_>) -> Option<PrincipalMatch> {
        match (self, requester) {
            (Self::Everyone, _) => Some(PrincipalMatch::of_everyone(requester)),
            (Self::Service(name), Requester::Service(service)) => {
                (name == service).then_some(PrincipalMatch::Direct)
            }
            (Self::Federated(name), Requester::Federated(user)) => user
                .provider
                .is_named_by(name)
                .then_some(PrincipalMatch::Direct),
            (Self::Account(account), Requester::Principal(identity)) => {
                PrincipalMatch::of_account(identity, account)
            }
            (Self::CanonicalUser(id), Requester::Principal(identity)) => {
                PrincipalMatch::of_canonical_id(identity, id)
            }
            (Self::Arn(arn), Requester::Principal(identity)) => {
                PrincipalMatch::of_arn(identity, arn)
            }
            _ => None,
        }
    }
}

/// Returns the error for a principal that is malformed.
fn invalid(kind: &str, text: &str) -> PolicyError {
    let expected = match kind {
        "AWS" => "an account's number, nor the ARN of a user or role without wildcards",
        "CanonicalUser" => "a canonical id",
        "Service" => "a service such as logging.s3.amazonaws.com",
        "Federated" => "an identity provider",
        _ => {
            let kinds = "AWS, CanonicalUser, Service or Federated";
            return PolicyError::Principal.because(format!("{} is not {kinds}", quoted(kind)));
        }
    };
    PolicyError::Principal.because(format!("{} is not {expected}", quoted(text)))
}

/// Whether the text is a name without wildcards, variables, white space or control characters.
fn is_plain(text: &str) -> bool {
    let is_special = |letter: char| {
        matches!(letter, '*' | '?' | '{' | '}') || letter.is_whitespace() || letter.is_control()
    };
    !text.is_empty() && !text.contains(is_special)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn parse(document: &str) -> Result<Vec<NamedPrincipal>, PolicyError> {
        let document = format!("{{\"Principal\": {document}}}");
        let Ok(Json::Object(fields)) = Json::parse(document.as_bytes()) else {
            panic!("{document}");
        };
        NamedPrincipal::parse_all(&fields[0].1).map_err(PolicyError::into_reason)
    }

    #[test]
    fn all_forms_of_principals_are_parsed() {
        let id = "0123456789abcdef".repeat(4);
        let account = |text: &str| NamedPrincipal::Account(text.to_owned());
        let arn = |text: &str| NamedPrincipal::Arn(text.to_owned());
        for (document, expected) in [
            (r#""*""#.to_owned(), NamedPrincipal::Everyone),
            (r#"{"AWS": "*"}"#.to_owned(), NamedPrincipal::Everyone),
            (r#"{"AWS": ["*"]}"#.to_owned(), NamedPrincipal::Everyone),
            (
                r#"{"AWS": "123456789012"}"#.to_owned(),
                account("123456789012"),
            ),
            (
                r#"{"AWS": "RGW12345678901234567"}"#.to_owned(),
                account("RGW12345678901234567"),
            ),
            (
                r#"{"AWS": "arn:aws:iam::123456789012:root"}"#.to_owned(),
                account("123456789012"),
            ),
            (
                r#"{"AWS": "arn:aws-cn:iam::s3tenant1:root"}"#.to_owned(),
                account("s3tenant1"),
            ),
            (
                r#"{"AWS": "arn:aws:iam::123456789012:user/path/to/alice"}"#.to_owned(),
                arn("arn:aws:iam::123456789012:user/path/to/alice"),
            ),
            (
                r#"{"AWS": "arn:aws:iam:::user/testid"}"#.to_owned(),
                arn("arn:aws:iam:::user/testid"),
            ),
            (
                r#"{"AWS": "arn:aws:sts::123456789012:assumed-role/reader/one"}"#.to_owned(),
                arn("arn:aws:sts::123456789012:assumed-role/reader/one"),
            ),
            (
                format!(r#"{{"CanonicalUser": "{id}"}}"#),
                NamedPrincipal::CanonicalUser(CanonicalId::parse(&id).unwrap()),
            ),
            (
                r#"{"Service": "logging.s3.amazonaws.com"}"#.to_owned(),
                NamedPrincipal::Service("logging.s3.amazonaws.com".to_owned()),
            ),
            (
                r#"{"Federated": "accounts.google.com"}"#.to_owned(),
                NamedPrincipal::Federated("accounts.google.com".to_owned()),
            ),
        ] {
            assert_eq!(parse(&document), Ok(vec![expected]), "{document}");
        }
        assert_eq!(
            parse(r#"{"AWS": ["123456789012", "*"], "Service": "a.b"}"#)
                .unwrap()
                .len(),
            3
        );
    }

    #[test]
    fn malformed_principals_are_rejected() {
        for (document, error) in [
            (r#""123456789012""#, PolicyError::Principal),
            (r#""""#, PolicyError::Principal),
            ("[]", PolicyError::Syntax),
            ("1", PolicyError::Syntax),
            ("null", PolicyError::Syntax),
            ("{}", PolicyError::Empty("Principal")),
            (r#"{"AWS": []}"#, PolicyError::Empty("Principal")),
            (r#"{"AWS": 123456789012}"#, PolicyError::Syntax),
            (r#"{"AWS": {"a": "b"}}"#, PolicyError::Syntax),
            (r#"{"AWS": ""}"#, PolicyError::Principal),
            (r#"{"AWS": "alice"}"#, PolicyError::Principal),
            (r#"{"AWS": "12345678901"}"#, PolicyError::Principal),
            (
                r#"{"AWS": "arn:aws:iam::123456789012:*"}"#,
                PolicyError::Principal,
            ),
            (r#"{"AWS": "arn:aws:iam::*:root"}"#, PolicyError::Principal),
            (
                r#"{"AWS": "arn:aws:iam::123456789012:user/*"}"#,
                PolicyError::Principal,
            ),
            (
                r#"{"AWS": "arn:aws:iam::123456789012:user/"}"#,
                PolicyError::Principal,
            ),
            (
                r#"{"AWS": "arn:aws:iam::123456789012:group/g"}"#,
                PolicyError::Principal,
            ),
            (r#"{"AWS": "arn:aws:sts:::root"}"#, PolicyError::Principal),
            (r#"{"AWS": "arn:aws:s3:::bucket"}"#, PolicyError::Principal),
            (
                r#"{"AWS": "arn:aws:iam:us-east-1:123456789012:user/a"}"#,
                PolicyError::Principal,
            ),
            (r#"{"aws": "*"}"#, PolicyError::Principal),
            (r#"{"CanonicalUser": "*"}"#, PolicyError::Principal),
            (r#"{"Service": "*"}"#, PolicyError::Principal),
            (r#"{"Federated": "*"}"#, PolicyError::Principal),
        ] {
            assert_eq!(parse(document), Err(error), "{document}");
        }
    }

    #[test]
    fn names_match_directly_or_through_the_account() {
        let id = CanonicalId::parse(&"a".repeat(64)).unwrap();
        let other = CanonicalId::parse(&"b".repeat(64)).unwrap();
        let arns = ["arn:aws:iam::123456789012:user/alice".to_owned()];
        let facts = testing::account("123456789012", &id);
        let identities = [
            testing::root(&facts),
            testing::user(&facts, "alice", vec![]),
        ];
        let [root, user] = identities.each_ref().map(Requester::Principal);
        let account = NamedPrincipal::Account("123456789012".to_owned());
        assert_eq!(account.matches(&root), Some(PrincipalMatch::Direct));
        assert_eq!(account.matches(&user), Some(PrincipalMatch::ThroughAccount));
        assert_eq!(account.matches(&Requester::Anonymous), None);
        assert_eq!(
            NamedPrincipal::Account("210987654321".to_owned()).matches(&root),
            None
        );
        assert_eq!(
            NamedPrincipal::CanonicalUser(id.clone()).matches(&user),
            Some(PrincipalMatch::ThroughAccount)
        );
        assert_eq!(NamedPrincipal::CanonicalUser(other).matches(&root), None);
        assert_eq!(
            NamedPrincipal::Arn(arns[0].clone()).matches(&user),
            Some(PrincipalMatch::Direct)
        );
        assert_eq!(
            NamedPrincipal::Everyone.matches(&Requester::Anonymous),
            Some(PrincipalMatch::Direct)
        );
        let service = NamedPrincipal::Service("a.b".to_owned());
        assert_eq!(
            service.matches(&Requester::Service("a.b")),
            Some(PrincipalMatch::Direct)
        );
        assert_eq!(service.matches(&Requester::Service("a.c")), None);
        assert_eq!(service.matches(&root), None);
    }
}
