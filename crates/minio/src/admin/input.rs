//! Parameters and JSON bodies of calls.

use cairn_identity::{AccessKey, KeyPair};
use cairn_runtime::printable::{HELP_NAME_RULE, requests_help};
use serde::Deserialize;
use serde_json::Value;

use super::{Call, Result, error};
use crate::json_memory;
use crate::mapping::{self, MappingError};

/// Maximum number of names in a list.
const NAMES_MAX: usize = 100;

/// Maximum estimated memory of a parsed body. The longest policy needs less.
const MEMORY_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// Fields of the bodies of all calls.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Input {
    pub(super) access_key: Text,
    #[serde(alias = "newSecretKey")]
    pub(super) secret_key: Text,
    #[serde(alias = "newStatus")]
    pub(super) status: Text,
    #[serde(alias = "newName")]
    pub(super) name: Text,
    #[serde(alias = "newDescription")]
    pub(super) description: Text,
    #[serde(alias = "newExpiration")]
    pub(super) expiration: Text,
    #[serde(alias = "newPolicy")]
    pub(super) policy: Option<Value>,
    #[serde(alias = "targetUser")]
    pub(super) user: Text,
    pub(super) group: Text,
    policies: Option<Vec<String>>,
    members: Option<Vec<String>>,
    pub(super) is_remove: bool,
    size: u64,
    /// Earlier name of `size`. Some clients send both.
    quota: u64,
    pub(super) quotatype: Text,
    /// Stored key that was found to have `secret_key`. Setting the secret again would end the key's sessions.
    #[serde(skip)]
    pub(super) key_with_secret: Option<AccessKey>,
}

/// Optional text. Clients send an absent one as `null`, as an empty string, or not at all.
#[derive(Default, Deserialize)]
pub(super) struct Text(Option<String>);

impl Text {
    pub(super) fn get(&self) -> Option<&str> {
        self.0.as_deref().filter(|text| !text.is_empty())
    }
}

impl Input {
    pub(super) fn parse(body: &[u8]) -> Result<Self> {
        if json_memory::estimate(body) > MEMORY_BYTES_MAX {
            return Err(error::malformed("The body has too many elements."));
        }
        // The parser's message could repeat a secret.
        serde_json::from_slice(body).map_err(|_| error::unreadable_body())
    }

    /// Whether the body sets nothing that a service account has.
    pub(super) fn has_no_key_fields(&self) -> bool {
        let texts = [
            &self.secret_key,
            &self.status,
            &self.name,
            &self.description,
            &self.expiration,
        ];
        self.policy.is_none() && texts.iter().all(|text| text.get().is_none())
    }

    pub(super) fn policies(&self) -> Result<Vec<&str>> {
        names(self.policies.iter().flatten().map(String::as_str))
    }

    pub(super) fn members(&self) -> Result<Vec<&str>> {
        names(self.members.iter().flatten().map(String::as_str))
    }

    pub(super) fn quota_bytes(&self) -> Option<u64> {
        [self.size, self.quota].into_iter().find(|bytes| *bytes > 0)
    }

    /// Passes the fields without secrets to the audit log.
    pub(super) fn note(&self, call: &Call<'_>) {
        let joined = |names: &Option<Vec<String>>| names.as_ref().map(|names| names.join(","));
        let size = self.quota_bytes().map(|bytes| bytes.to_string());
        for (name, value) in [
            ("user", self.user.get()),
            ("group", self.group.get()),
            ("status", self.status.get()),
            ("expiration", self.expiration.get()),
            ("policies", joined(&self.policies).as_deref()),
            ("members", joined(&self.members).as_deref()),
            ("isRemove", self.is_remove.then_some("true")),
            ("size", size.as_deref()),
        ] {
            // An unused field must not replace a parameter that takes effect.
            let prefix = if call.query.contains(name) {
                "body."
            } else {
                ""
            };
            if let Some(value) = value {
                (call.note)(&[prefix, name].concat(), value);
            }
        }
    }
}

impl<'a> Call<'a> {
    pub(super) fn required(&self, name: &str) -> Result<&'a str> {
        let value = self.query.get_nonempty(name);
        value.ok_or_else(error::invalid_argument)
    }

    /// Returns the values of a repeated parameter.
    pub(super) fn all(&self, name: &str) -> Result<Vec<&'a str>> {
        let pairs = self.query.iter();
        names(pairs.filter_map(|(given, value)| (given == name).then_some(value)))
    }
}

/// Passes the parameters that name the target of a call to the audit log.
pub(super) fn note_query(call: &Call<'_>) {
    for name in
        "accessKey action bucket group isGroup name policyName status user userOrGroup".split(' ')
    {
        if let Some(value) = call.query.get(name) {
            (call.note)(name, value);
        }
    }
}

/// Returns a list of names sorted, without empty or repeated ones.
pub(super) fn names<'a>(given: impl Iterator<Item = &'a str>) -> Result<Vec<&'a str>> {
    let given = given.filter(|name| !name.is_empty());
    let mut names: Vec<_> = given.take(NAMES_MAX + 1).collect();
    if names.len() > NAMES_MAX {
        return Err(error::invalid(&format!(
            "A call takes at most {NAMES_MAX} names."
        )));
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

pub(super) fn is_enabled(status: &str) -> Result<bool> {
    match status {
        "enabled" | "on" => Ok(true),
        "disabled" | "off" => Ok(false),
        _ => Err(error::invalid_argument()),
    }
}

/// Checks the keys of a user or service account, with MinIO's texts for the keys that MinIO refuses too.
pub(super) fn key_pair(id: &str, secret: &str) -> Result<KeyPair> {
    let invalid_key = |reason: &str| {
        let message = format!("The access key is invalid. (access key {reason})");
        error::bad_request("XMinioAdminInvalidAccessKey", &message)
    };
    mapping::key_pair(id, secret).map_err(|cause| match cause {
        MappingError::InvalidKey(_) if id.len() < 3 => {
            invalid_key("length should be between 3 and 20")
        }
        MappingError::InvalidKey(_) if id.contains(['=', ',']) => {
            invalid_key("contains one of reserved characters '=' or ','")
        }
        MappingError::InvalidSecret if secret.len() < 8 => error::bad_request(
            "XMinioAdminInvalidSecretKey",
            "The secret key is invalid. (secret key length should be between 8 and 40)",
        ),
        other => other.into(),
    })
}

/// Refuses the id of a new key or user if the operator's command to delete it would print its help, and succeed.
pub(super) fn check_new_key(id: &str) -> Result<()> {
    if requests_help(id) {
        let message = format!("The access key is invalid. (access key {HELP_NAME_RULE})");
        return Err(error::bad_request("XMinioAdminInvalidAccessKey", &message));
    }
    Ok(())
}
