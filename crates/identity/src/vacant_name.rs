//! Names of users, roles and accounts that nobody has, and their removal from policies and ACLs.

use cairn_policy::user_names::UserNames;
use cairn_policy::{AccountNumber, Arn, ArnKind};
use cairn_types::account::{Account, CanonicalId};
use cairn_types::acl::{Acl, Grantee};
use serde_json::Value;

use crate::{DEFAULT_ACCOUNT, Directory, Kind, Record};

/// Name that an entity has given up, or that a new one is about to take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum VacantName {
    /// ARN of an IAM user or a role.
    Iam(Arn),
    /// Id of a standalone user, with all its ARNs.
    Standalone(CanonicalId, Vec<String>),
    /// Number of an account. It includes the account's users and roles.
    Account(CanonicalId),
}

impl VacantName {
    /// Returns the name of a record; `None` if the record cannot be a principal.
    pub(crate) fn of_record<R: Record>(record: &R) -> Option<Self> {
        let kind = match R::KIND {
            Kind::User => ArnKind::User,
            Kind::Role => ArnKind::Role,
            _ => return None,
        };
        let entity = record.entity();
        let account = AccountNumber::parse(&entity.account).ok()?;
        Some(Self::Iam(Arn::new(
            &account,
            kind,
            &entity.path,
            &entity.name,
        )))
    }

    pub(crate) fn of_account(account: &Account) -> Self {
        let id = account.id.clone();
        if account.is_account_root {
            return Self::Account(id);
        }
        let mut arns = UserNames::new(&id, &account.tenant).arns;
        arns.push(format!("arn:aws:iam::{DEFAULT_ACCOUNT}:user/{id}"));
        Self::Standalone(id, arns)
    }

    pub(crate) fn is_taken(&self, directory: &Directory) -> bool {
        match self {
            Self::Iam(arn) => directory.has_principal(arn),
            Self::Standalone(id, _) | Self::Account(id) => {
                directory.accounts().account(id).is_some()
            }
        }
    }

    /// Returns an ACL without the grants to this name; `None` if it has none.
    pub(crate) fn remove_from_acl(&self, acl: &Acl) -> Option<Acl> {
        let mut grants = acl.grants().to_vec();
        grants.retain(|grant| !matches!(&grant.grantee, Grantee::Account(id) if self.matches("CanonicalUser", id.as_str())));
        Acl::new(grants).ok().filter(|rest| rest != acl)
    }

    /// Returns a valid policy without the grants to this name and its exemptions from denials. The text is empty
    /// if no statement is left, and `None` if nothing changes. Denials of the name stay.
    pub(crate) fn remove_from_policy(&self, text: &[u8]) -> Option<String> {
        let before: Value = serde_json::from_slice(text).ok()?;
        let mut policy = before.clone();
        if !retain(policy.get_mut("Statement")?, |statement| {
            self.remove_from_statement(statement)
        }) {
            return Some(String::new());
        }
        (policy != before).then(|| policy.to_string())
    }

    /// Returns whether the statement still applies to anybody.
    fn remove_from_statement(&self, statement: &mut Value) -> bool {
        let Some(fields) = statement.as_object_mut() else {
            return true;
        };
        let is_denial = fields.get("Effect").is_some_and(|effect| effect == "Deny");
        let element = if is_denial {
            "NotPrincipal"
        } else {
            "Principal"
        };
        let Some(Value::Object(kinds)) = fields.get_mut(element) else {
            return true;
        };
        kinds.retain(|kind, names| {
            retain(names, |name| {
                !name.as_str().is_some_and(|name| self.matches(kind, name))
            })
        });
        if !kinds.is_empty() {
            return true;
        }
        if is_denial {
            fields.remove(element);
            fields.insert("Principal".to_owned(), "*".into());
        }
        is_denial
    }

    /// Whether a principal of a policy has this name. `kind` is its key in the element `Principal`.
    fn matches(&self, kind: &str, text: &str) -> bool {
        match (kind, self) {
            ("CanonicalUser", Self::Standalone(id, _) | Self::Account(id)) => id.as_str() == text,
            ("AWS", Self::Standalone(_, arns)) => arns.iter().any(|arn| arn == text),
            ("AWS", Self::Account(id)) => text.split(':').nth(4).unwrap_or(text) == id.as_str(),
            ("AWS", Self::Iam(own)) => {
                // Ceph names sessions with the service `iam`.
                let text = text.replacen(":iam:::assumed-role/", ":sts:::assumed-role/", 1);
                Arn::parse(&text).is_some_and(|arn| match (own.kind, arn.kind) {
                    (ArnKind::Role, ArnKind::AssumedRole) => {
                        arn.account == own.account && arn.path.trim_matches('/') == own.name
                    }
                    _ => arn == *own,
                })
            }
            _ => false,
        }
    }
}

/// Filters a list, or a single value that stands for a list. Returns `false` if the last item was removed.
fn retain(list: &mut Value, mut keep: impl FnMut(&mut Value) -> bool) -> bool {
    match list {
        Value::Array(items) if items.is_empty() => true,
        Value::Array(items) => {
            items.retain_mut(keep);
            !items.is_empty()
        }
        single => keep(single),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ROLE: &str = "arn:aws:iam::000000000000:role/team/r";
    const OTHER: &str = "arn:aws:iam::000000000000:role/team/r2";

    fn cleaned(effect: &str, element: &str, names: &[&str]) -> Option<String> {
        let name = VacantName::Iam(Arn::parse(ROLE).unwrap());
        name.remove_from_policy(policy(effect, element, &json!({"AWS": names})).as_bytes())
    }

    fn policy(effect: &str, element: &str, principal: &Value) -> String {
        json!({"Statement": [{"Effect": effect, element: principal}]}).to_string()
    }

    #[test]
    fn every_spelling_loses_its_grants() {
        for name in [
            ROLE,
            "arn:aws:iam:::role/team/r",
            "arn:aws:sts::000000000000:assumed-role/r/session",
            "arn:aws:iam:::assumed-role/r/session",
        ] {
            assert_eq!(cleaned("Allow", "Principal", &[name]), Some(String::new()));
            let rest = policy("Allow", "Principal", &json!({"AWS": [OTHER]}));
            assert_eq!(cleaned("Allow", "Principal", &[name, OTHER]), Some(rest));
        }
        assert_eq!(cleaned("Allow", "Principal", &[OTHER]), None);
    }

    #[test]
    fn removal_never_widens_a_policy() {
        assert_eq!(cleaned("Deny", "Principal", &[ROLE]), None);
        assert_eq!(cleaned("Allow", "NotPrincipal", &[ROLE]), None);
        assert_eq!(
            cleaned("Deny", "NotPrincipal", &[ROLE]),
            Some(policy("Deny", "Principal", &json!("*")))
        );
    }
}
