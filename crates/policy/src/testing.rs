//! Identities and policies for tests.

use std::sync::Arc;

use cairn_types::time::Timestamp;

use crate::policy::{Attachment, Policy};
use crate::{
    AccountFacts, AccountNumber, CanonicalId, Convention, Entity, Identity, NamedPolicy,
    Permissions, Session, SessionKind, Subject,
};

pub(crate) fn account(number: &str, owner: &CanonicalId) -> AccountFacts {
    AccountFacts {
        number: AccountNumber::parse(number).unwrap(),
        owner: owner.clone(),
        display_name: "account".to_owned(),
    }
}

pub(crate) fn entity(account: &AccountFacts, name: &str) -> Entity {
    Entity {
        account: account.clone(),
        id: format!("ID-{name}"),
        path: "/".to_owned(),
        name: name.to_owned(),
    }
}

pub(crate) fn root(account: &AccountFacts) -> Identity {
    Identity::new(
        Subject::AccountRoot(account.clone()),
        Permissions::default(),
        None,
        Convention::Aws,
    )
}

pub(crate) fn user(account: &AccountFacts, name: &str, policies: Vec<NamedPolicy>) -> Identity {
    let permissions = Permissions {
        policies,
        ..Permissions::default()
    };
    Identity::new(
        Subject::User(entity(account, name)),
        permissions,
        None,
        Convention::Aws,
    )
}

/// Returns a session named `job`.
pub(crate) fn session(kind: SessionKind) -> Session {
    Session {
        kind,
        name: "job".to_owned(),
        issued: Timestamp::from_millis(1_000_000),
        policies: None,
        tags: vec![],
        source_identity: None,
        web: None,
    }
}

/// Returns a document with these statements, which are written with single quotes.
pub(crate) fn document(statements: &str) -> Vec<u8> {
    format!("{{'Version': '2012-10-17', 'Statement': [{statements}]}}")
        .replace('\'', "\"")
        .into_bytes()
}

/// Parses an identity policy named `P`.
pub(crate) fn named(statements: &str) -> NamedPolicy {
    let policy = Policy::parse(&document(statements), Attachment::Identity).unwrap();
    NamedPolicy {
        name: "P".into(),
        policy: Arc::new(policy),
    }
}

/// Returns an identity policy for an action on all resources.
pub(crate) fn rule(effect: &str, action: &str) -> NamedPolicy {
    named(&format!(
        "{{'Effect': '{effect}', 'Action': '{action}', 'Resource': '*'}}"
    ))
}

pub(crate) fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs
        .iter()
        .map(|&(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}
