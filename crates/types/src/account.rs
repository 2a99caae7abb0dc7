//! Accounts, which own buckets and objects, and the access keys that requests are signed with.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::{ClusterId, Epoch};
use crate::time::Timestamp;

/// Account id that identifies an owner or a grantee. It has 1 to 128 printable ASCII characters that need no
/// escaping in XML and headers. AWS uses 64 hexadecimal digits; other stores use names such as `testid` and
/// `tenant$id`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CanonicalId(Arc<str>);

/// Error for text that is not a canonical id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "canonical id must have 1 to 128 printable ASCII characters, without space, quotes, '<', '>', '&' and ','"
)]
pub struct CanonicalIdError;

impl CanonicalId {
    /// Maximum length in bytes.
    pub const MAX_LEN: usize = 128;

    /// Source: AWS, "Access control list (ACL) overview".
    const ANONYMOUS: &'static str = "65a011a29cdf8ec533ec3d1ccaae921c";

    /// Parses a canonical id.
    ///
    /// # Errors
    /// `text` is empty, longer than 128 bytes, or has a character that is not allowed.
    pub fn parse(text: &str) -> Result<Self, CanonicalIdError> {
        let is_allowed = |byte: u8| {
            byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\'' | b'<' | b'>' | b'&' | b',')
        };
        if (1..=Self::MAX_LEN).contains(&text.len()) && text.bytes().all(is_allowed) {
            Ok(Self(text.into()))
        } else {
            Err(CanonicalIdError)
        }
    }

    /// Returns the id of a cluster's root user: the 32 hexadecimal digits of the cluster's id, twice.
    pub fn of_root(cluster: ClusterId) -> Self {
        Self(format!("{cluster}{cluster}").into())
    }

    /// Returns the id that marks an object as uploaded without a signature. It belongs to no account.
    pub fn anonymous() -> Self {
        Self(Self::ANONYMOUS.into())
    }

    /// Whether this is [`Self::anonymous`].
    pub fn is_anonymous(&self) -> bool {
        self.as_str() == Self::ANONYMOUS
    }

    /// Returns the id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for CanonicalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for CanonicalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "canonical id {}", self.0)
    }
}

/// Access key id: the public half of a credential, sent with each signed request.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessKeyId(Arc<str>);

/// Error for text that is not an access key id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("access key must have 3 to 128 characters of A-Z, a-z, 0-9, '_', '-', '.', '@' and '+'")]
pub struct AccessKeyIdError;

impl AccessKeyId {
    /// Parses an access key id: 3 to 128 ASCII letters, digits, `_`, `-`, `.`, `@` and `+`.
    ///
    /// `/`, `,`, `=` and spaces are not allowed: they separate the id from other fields of a request.
    ///
    /// # Errors
    /// `text` has fewer than 3 or more than 128 bytes, or a character that is not allowed.
    pub fn parse(text: &str) -> Result<Self, AccessKeyIdError> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.@+".contains(&byte);
        if (3..=128).contains(&text.len()) && text.bytes().all(allowed) {
            Ok(Self(text.into()))
        } else {
            Err(AccessKeyIdError)
        }
    }

    /// Returns the access key id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AccessKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for AccessKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "access key {:?}", self.0)
    }
}

/// E-mail address of an account. Grants can refer to the account by this address. Addresses that differ only
/// in the case of ASCII letters are the same address: compare them by [`EmailAddress::to_lowercase`].
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct EmailAddress(Arc<str>);

/// Error for text that is not an e-mail address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "e-mail address must have the form name@domain and 3 to 254 printable ASCII characters, without space, quotes, '<', '>', '&' or ','"
)]
pub struct EmailAddressError;

impl EmailAddress {
    /// Parses an e-mail address. Does not check whether the address exists.
    ///
    /// Spaces, quotes, `<`, `>`, `&` and `,` are rejected, because the address is written into XML and
    /// headers. RFC 5321 allows some of them in quotes, but they are hardly used.
    ///
    /// # Errors
    /// `text` has another format.
    pub fn parse(text: &str) -> Result<Self, EmailAddressError> {
        let allowed = |byte: u8| {
            byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\'' | b'<' | b'>' | b'&' | b',')
        };
        let has_sides = text.split_once('@').is_some_and(|(name, host)| {
            !name.is_empty() && !host.is_empty() && !host.contains('@')
        });
        if (3..=254).contains(&text.len()) && text.bytes().all(allowed) && has_sides {
            Ok(Self(text.into()))
        } else {
            Err(EmailAddressError)
        }
    }

    /// Returns the address as the user wrote it.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the address in lowercase, for comparison.
    pub fn to_lowercase(&self) -> String {
        self.0.to_ascii_lowercase()
    }
}

impl fmt::Display for EmailAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for EmailAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "e-mail address {}", self.0)
    }
}

/// Owner of buckets and objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// Id that identifies the account as an owner or a grantee.
    pub id: CanonicalId,
    /// Tenant of the account; empty if it has none.
    pub tenant: String,
    /// Name shown to users, at most 256 bytes.
    pub display_name: String,
    /// E-mail address, unique in the cluster.
    pub email: Option<EmailAddress>,
    /// Creation time.
    pub created: Timestamp,
    /// Whether requests signed with the account's keys are rejected.
    pub is_suspended: bool,
    /// Whether this is the root of an IAM account, whose number is `id`, and not a standalone user. Never
    /// changes.
    pub is_account_root: bool,
}

/// Error for an account with an invalid field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AccountError {
    /// The tenant is too long or has a character that is not allowed.
    #[error("tenant must have at most 64 characters of A-Z, a-z, 0-9, '_' and '-'")]
    Tenant,
    /// The display name is too long or has a control character.
    #[error("display name must have at most 256 bytes and no control characters")]
    DisplayName,
}

impl Account {
    /// Checks the tenant (at most 64 ASCII letters, digits, `_` and `-`) and the display name (at most 256
    /// bytes without control characters). The types of the other fields already guarantee valid values.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn check(&self) -> Result<(), AccountError> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        if self.tenant.len() > 64 || !self.tenant.bytes().all(allowed) {
            return Err(AccountError::Tenant);
        }
        if self.display_name.len() > 256 || self.display_name.chars().any(char::is_control) {
            return Err(AccountError::DisplayName);
        }
        Ok(())
    }
}

/// Secret half of a credential, encrypted under the cluster's master key. Metadata nodes cannot decrypt it.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedSecret(Bytes);

/// Error for a sealed secret of invalid length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("sealed secret must have 1 to 512 bytes")]
pub struct SealedSecretError;

impl SealedSecret {
    /// Wraps sealed bytes. Only their length is checked.
    ///
    /// # Errors
    /// `sealed` is empty or longer than 512 bytes.
    pub fn new(sealed: Bytes) -> Result<Self, SealedSecretError> {
        if (1..=512).contains(&sealed.len()) {
            Ok(Self(sealed))
        } else {
            Err(SealedSecretError)
        }
    }

    /// Returns the encrypted bytes.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }
}

impl fmt::Debug for SealedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sealed secret of {} bytes", self.0.len())
    }
}

/// Access key of an account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedKey {
    /// Access key id, unique in the cluster.
    pub id: AccessKeyId,
    /// Secret that requests are signed with.
    pub secret: SealedSecret,
    /// Creation time.
    pub created: Timestamp,
    /// Whether the key is enabled. Requests signed with a disabled key are rejected.
    pub is_active: bool,
}

/// An account with its access keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountEntry {
    /// Account, without its keys.
    pub account: Account,
    /// Access keys in the order of their ids, at most 8.
    pub keys: Vec<IssuedKey>,
}

/// Page of a listing of all accounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityPage {
    /// Change counter shared by all accounts and access keys. It is 1 until the first account is created.
    /// Pages with the same epoch form one consistent listing.
    pub epoch: Epoch,
    /// Accounts in the order of their ids.
    pub entries: Vec<AccountEntry>,
    /// Whether more accounts follow this page.
    pub truncated: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canonical_id_accepts_short_text_that_needs_no_escaping() {
        let longest = "f".repeat(128);
        for good in ["0af", "testid", "testx$9876", "RGW1", "a:b/c", &longest] {
            let id = CanonicalId::parse(good).unwrap();
            assert_eq!(id.as_str(), good);
        }
        let too_long = "f".repeat(129);
        for bad in [
            "", &too_long, "a b", "a\"", "a'", "<a", "a>", "a&b", "a,b", "é", "a\n",
        ] {
            assert_eq!(CanonicalId::parse(bad), Err(CanonicalIdError), "{bad}");
        }
    }

    #[test]
    fn access_key_id_rejects_separators() {
        for good in ["AKIAIOSFODNN7EXAMPLE", "cairn", "a-b_c.d", &"k".repeat(128)] {
            assert!(AccessKeyId::parse(good).is_ok(), "{good}");
        }
        for bad in ["", "ab", "a/b/c", "key,", "a b c", "kéy", &"k".repeat(129)] {
            assert_eq!(AccessKeyId::parse(bad), Err(AccessKeyIdError), "{bad}");
        }
    }

    #[test]
    fn email_address_is_validated_and_folded_to_lowercase() {
        let address = EmailAddress::parse("John.Doe@Example.com").unwrap();
        assert_eq!(address.as_str(), "John.Doe@Example.com");
        assert_eq!(address.to_lowercase(), "john.doe@example.com");
        for bad in [
            "", "@", "a@", "@b", "ab", "a@b@c", "a b@c", "a@b\n", "<a@b>",
        ] {
            assert_eq!(EmailAddress::parse(bad), Err(EmailAddressError), "{bad}");
        }
    }

    #[test]
    fn account_check_rejects_invalid_tenant_and_display_name() {
        let account = Account {
            id: CanonicalId::parse("testid").unwrap(),
            tenant: "testx".to_owned(),
            display_name: "M. Tester".to_owned(),
            email: None,
            created: Timestamp::from_millis(0),
            is_suspended: false,
            is_account_root: false,
        };
        assert_eq!(account.check(), Ok(()));
        let tenant = |tenant: &str| Account {
            tenant: tenant.to_owned(),
            ..account.clone()
        };
        assert_eq!(tenant("a/b").check(), Err(AccountError::Tenant));
        assert_eq!(tenant(&"t".repeat(65)).check(), Err(AccountError::Tenant));
        let named = |name: &str| Account {
            display_name: name.to_owned(),
            ..account.clone()
        };
        assert_eq!(named("Zoë & Co.").check(), Ok(()));
        assert_eq!(named("a\nb").check(), Err(AccountError::DisplayName));
        assert_eq!(
            named(&"n".repeat(257)).check(),
            Err(AccountError::DisplayName)
        );
        assert_eq!(SealedSecret::new(Bytes::new()), Err(SealedSecretError));
    }
}
