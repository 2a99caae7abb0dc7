//! Account numbers, and the ARNs of IAM and STS.
//!
//! Source: AWS, "IAM identifiers".

use std::fmt;
use std::sync::Arc;

/// Conventions of the store that clients expect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Convention {
    /// Conventions of AWS.
    #[default]
    Aws,
    /// Conventions of Ceph, which prints the ARNs of the default account with an empty account field.
    Ceph,
}

/// Number of an account: 12 digits, or `RGW` and 17 digits. The default is the number of the default account.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct AccountNumber(Option<Arc<str>>);

/// Error for text that is not an account number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("account number must have 12 digits, or RGW and 17 digits")]
pub struct AccountNumberError;

/// Kind of thing that an [`Arn`] names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ArnKind {
    /// Root of an account. Path and name are empty.
    Root,
    /// IAM user or standalone user.
    User,
    /// Group of users.
    Group,
    /// Role, as opposed to one of its sessions.
    Role,
    /// Managed policy of an account.
    Policy,
    /// OIDC provider. The path is `/`, and the name is the issuer's URL without the scheme.
    OidcProvider,
    /// Session of a role. The path is `/ROLE/`, and the name is that of the session.
    AssumedRole,
    /// Session from `GetFederationToken`.
    FederatedUser,
}

/// ARN of an IAM resource or a session. `Display` uses the spelling of AWS.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Arn {
    /// Account that the resource belongs to.
    pub account: AccountNumber,
    /// Kind of the resource.
    pub kind: ArnKind,
    /// Text between kind and name: `/` or `/…/`.
    pub path: String,
    /// Name of the resource.
    pub name: String,
}

/// Number of the account whose root is the cluster's root user.
pub(crate) const DEFAULT_ACCOUNT: &str = "000000000000";

impl Convention {
    /// Returns the convention that spells the default account as `field`, if any.
    pub(crate) fn of_account_field(field: &str) -> Option<Self> {
        match field {
            DEFAULT_ACCOUNT => Some(Self::Aws),
            "" => Some(Self::Ceph),
            _ => None,
        }
    }
}

impl AccountNumber {
    /// Parses an account number.
    ///
    /// # Errors
    /// `text` has another format.
    pub fn parse(text: &str) -> Result<Self, AccountNumberError> {
        let (digits, count) = text
            .strip_prefix("RGW")
            .map_or((text, 12), |rest| (rest, 17));
        if digits.len() != count || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(AccountNumberError);
        }
        Ok(Self((text != DEFAULT_ACCOUNT).then(|| text.into())))
    }

    /// Returns the number as text, which is never empty.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or(DEFAULT_ACCOUNT)
    }

    /// Whether this is the account of the cluster's root user and the standalone users.
    pub const fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// Whether the account field of an ARN names this account, in either spelling.
    pub(crate) fn is_named_by(&self, field: &str) -> bool {
        field == self.as_str() || (field.is_empty() && self.is_default())
    }
}

impl ArnKind {
    const WITH_NAME: [Self; 7] = [
        Self::User,
        Self::Group,
        Self::Role,
        Self::Policy,
        Self::OidcProvider,
        Self::AssumedRole,
        Self::FederatedUser,
    ];

    const fn word(self) -> &'static str {
        match self {
            Self::Root => "root",
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
            Self::Policy => "policy",
            Self::OidcProvider => "oidc-provider",
            Self::AssumedRole => "assumed-role",
            Self::FederatedUser => "federated-user",
        }
    }

    const fn service(self) -> &'static str {
        match self {
            Self::AssumedRole | Self::FederatedUser => "sts",
            _ => "iam",
        }
    }
}

impl Arn {
    /// Creates an ARN. Path and name are not validated.
    pub fn new(account: &AccountNumber, kind: ArnKind, path: &str, name: &str) -> Self {
        Self {
            account: account.clone(),
            kind,
            path: path.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the ARN of an account's root.
    pub fn root(account: &AccountNumber) -> Self {
        Self::new(account, ArnKind::Root, "", "")
    }

    /// Parses an ARN in either spelling. Returns `None` for any other text, including the ARNs of tenants and of
    /// the policies that AWS manages.
    pub fn parse(text: &str) -> Option<Self> {
        let ["arn", "aws", service, "", account, resource] = fields(text)? else {
            return None;
        };
        let account = match account {
            "" => AccountNumber::default(),
            number => AccountNumber::parse(number).ok()?,
        };
        if (service, resource) == ("iam", "root") {
            return Some(Self::root(&account));
        }
        let (word, rest) = resource.split_at(resource.find('/')?);
        let mut kinds = ArnKind::WITH_NAME.into_iter();
        let kind = kinds.find(|kind| kind.word() == word && kind.service() == service)?;
        let (path, name) = match kind {
            ArnKind::OidcProvider => rest.split_at(1),
            _ => rest.split_at(rest.rfind('/')? + 1),
        };
        (!name.is_empty()).then(|| Self::new(&account, kind, path, name))
    }

    /// Returns the ARN as clients of `convention` expect it.
    pub fn to_text(&self, convention: Convention) -> String {
        let account = match convention {
            Convention::Ceph if self.account.is_default() => "",
            _ => self.account.as_str(),
        };
        let service = self.kind.service();
        let kind = self.kind.word();
        format!(
            "arn:aws:{service}::{account}:{kind}{}{}",
            self.path, self.name
        )
    }

    /// Returns all texts by which a policy can name this ARN as a principal.
    pub(crate) fn spellings(&self) -> Vec<String> {
        let mut texts = vec![self.to_text(Convention::Aws)];
        if self.account.is_default() {
            let text = self.to_text(Convention::Ceph);
            // Ceph's bucket policies name sessions with the service `iam`.
            if self.kind == ArnKind::AssumedRole {
                texts.push(text.replacen(":sts:", ":iam:", 1));
            }
            texts.push(text);
        }
        texts
    }
}

/// Splits an ARN of any service into `arn`, partition, service, region, account and resource.
pub(crate) fn fields(text: &str) -> Option<[&str; 6]> {
    let mut parts = text.splitn(6, ':');
    let mut next = || parts.next();
    Some([next()?, next()?, next()?, next()?, next()?, next()?])
}

impl fmt::Display for Arn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text(Convention::Aws))
    }
}

impl fmt::Display for AccountNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for AccountNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "account {self}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arns_are_split_into_path_and_name_and_printed_again() {
        for (text, path, name) in [
            ("iam::111111111111:root", "", ""),
            ("iam::111111111111:user/ann", "/", "ann"),
            ("iam::RGW11111111111111111:role/a:b/c/r", "/a:b/c/", "r"),
            ("iam:::oidc-provider/host:80/realm", "/", "host:80/realm"),
            ("sts:::assumed-role/reader/job", "/reader/", "job"),
        ] {
            let text = format!("arn:aws:{text}");
            let arn = Arn::parse(&text).unwrap();
            assert_eq!((arn.path.as_str(), arn.name.as_str()), (path, name));
            assert_eq!(arn.to_text(Convention::Ceph), text);
            assert!(!arn.to_string().contains(":::"));
            assert_eq!(Arn::parse(&arn.to_string()), Some(arn));
        }
    }

    #[test]
    fn other_texts_are_no_arns() {
        for text in [
            "iam",
            "iam:::user",
            "iam:::user/",
            "iam:::root/a",
            "sts:::user/a",
            "iam:eu::user/a",
            "iam::tenant:user/a",
            "iam::11111111111:root",
            "iam::aws:policy/AWSDenyAll",
        ] {
            assert_eq!(Arn::parse(&format!("arn:aws:{text}")), None, "{text}");
        }
    }
}
