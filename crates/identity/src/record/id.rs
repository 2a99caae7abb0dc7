//! Unique ids in the form that AWS uses: four letters for the kind, then base 32.

use cairn_runtime::random;
use cairn_types::account::Account;
use sha2::{Digest, Sha256};

use super::Kind;

/// Returns a new id of an entity, with 85 random bits.
pub(crate) fn for_entity(kind: Kind) -> String {
    let prefix = match kind {
        Kind::User => "AIDA",
        Kind::Group => "AGPA",
        Kind::Role => "AROA",
        Kind::Policy => "ANPA",
        Kind::Provider => "AOPA",
        Kind::Topic => "ATPA",
    };
    encode(prefix, random::bytes::<17>())
}

/// Returns the id of the user that a stored account appears as. A later standalone user of the same name
/// gets another id.
pub(crate) fn of_account(account: &Account) -> String {
    if account.is_account_root {
        return account.id.to_string();
    }
    let hash = Sha256::new()
        .chain_update(account.created.as_millis().to_be_bytes())
        .chain_update(account.id.as_str());
    encode("AIDA", hash.finalize().into_iter().take(17))
}

/// Returns `prefix`, followed by one character for the low five bits of each byte.
pub(crate) fn encode(prefix: &str, bytes: impl IntoIterator<Item = u8>) -> String {
    let digits = bytes.into_iter().map(|byte| match byte % 32 {
        letter @ 0..26 => char::from(b'A' + letter),
        digit => char::from(b'2' + digit - 26),
    });
    prefix.chars().chain(digits).collect()
}
