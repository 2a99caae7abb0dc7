//! The kind `BucketAccess`.

use std::collections::{BTreeMap, BTreeSet};

use cairn_access_admin::grants::{BucketFolder, Level};
use cairn_config::prefix;
use serde::Deserialize;

use super::{Resource, Spec};
use crate::options::NamespaceRule;

/// Maximum number of entries of `buckets`.
pub(crate) const BUCKETS_MAX: usize = 32;

/// Highest generation of a key. The id of a key has six digits for it.
const KEY_GENERATION_MAX: u32 = 999_999;

/// Specification of a `BucketAccess`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Access {
    pub(crate) buckets: Vec<Reference>,
    /// Service account that gets a role, in place of a key.
    pub(crate) service_account: Option<String>,
    /// Generation of the key in the Secret.
    #[serde(default = "first_generation")]
    pub(crate) key_generation: u32,
    /// Lowest generation whose key stays valid.
    #[serde(default)]
    revoke_keys_before: u32,
    #[serde(default)]
    pub(crate) secret: SecretTemplate,
}

/// Entry of `buckets`, with either `name` or `bucket_name`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Reference {
    /// Name of a `Bucket` resource.
    pub(crate) name: Option<String>,
    /// Namespace of that resource; by default that of the access.
    pub(crate) namespace: Option<String>,
    /// Name in Cairn of a bucket that the administrator shares.
    pub(crate) bucket_name: Option<String>,
    pub(crate) folder: String,
    pub(crate) access: Option<Level>,
    /// Name of a further entry of the Secret, which holds the bucket's name.
    pub(crate) variable: Option<String>,
}

/// Choices about the Secret.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SecretTemplate {
    name: Option<String>,
    /// Names that replace the default ones. An empty name leaves the entry out.
    names: BTreeMap<Entry, String>,
    /// Constant entries, which replace others of the same name.
    pub(crate) extra: BTreeMap<String, String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

/// Meaning of an entry of the Secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Entry {
    AccessKey,
    SecretKey,
    RoleArn,
    TokenFile,
    Endpoint,
    Region,
    Bucket,
    PathStyle,
    Ca,
}

impl Spec for Access {
    const KIND: &'static str = "BucketAccess";
    const PLURAL: &'static str = "bucketaccesses";

    fn check(&self) -> Result<(), String> {
        if !(1..=BUCKETS_MAX).contains(&self.buckets.len()) {
            return Err(format!("buckets must have 1 to {BUCKETS_MAX} entries"));
        }
        let is_clear = |one: &Reference| match one.bucket_name {
            Some(_) => one.name.is_none() && one.namespace.is_none(),
            None => one.name.is_some(),
        };
        if !self.buckets.iter().all(is_clear) {
            return Err("each entry of buckets needs either name, with an optional namespace, or bucketName".to_owned());
        }
        if !(1..=KEY_GENERATION_MAX).contains(&self.key_generation) {
            return Err(format!("keyGeneration must be 1 to {KEY_GENERATION_MAX}"));
        }
        if self.revoke_keys_before > self.key_generation {
            return Err(
                "revokeKeysBefore must not be above keyGeneration: raise keyGeneration too"
                    .to_owned(),
            );
        }
        for (index, reference) in self.buckets.iter().enumerate() {
            BucketFolder::new("bucket", &reference.folder)
                .map_err(|error| format!("buckets[{index}].folder: {error}"))?;
        }
        self.check_entries()?;
        let mut others = self.secret.name.iter().chain(&self.service_account);
        match others.find(|name| !is_object_name(name)) {
            Some(name) => Err(format!("{name:?} is not a valid name in Kubernetes")),
            None => Ok(()),
        }
    }

    fn warning(&self) -> Option<String> {
        self.buckets
            .iter()
            .find_map(|reference| prefix::warning(&reference.folder))
    }

    fn limit(rule: &NamespaceRule) -> usize {
        rule.accesses
    }
}

impl Access {
    /// Checks that no two entries of the Secret have the same name.
    fn check_entries(&self) -> Result<(), String> {
        let login = match self.service_account {
            Some(_) => [Entry::RoleArn, Entry::TokenFile],
            None => [Entry::AccessKey, Entry::SecretKey],
        };
        let others = [
            Entry::Endpoint,
            Entry::Region,
            Entry::Bucket,
            Entry::PathStyle,
            Entry::Ca,
        ];
        let entries = login.into_iter().chain(others);
        let variables = self
            .buckets
            .iter()
            .filter_map(|one| one.variable.as_deref());
        let mut names = entries
            .flat_map(|entry| self.secret.names_of(entry))
            .chain(variables);
        let mut seen = BTreeSet::new();
        match names.find(|name| !seen.insert(*name)) {
            Some(name) => Err(format!(
                "two entries of the Secret have the name {name}: change secret.names or the variable of a bucket"
            )),
            None => Ok(()),
        }
    }
}

impl Reference {
    /// Returns `NAMESPACE/NAME` of the `Bucket` for an access in `namespace`; `None` for a bucket of the administrator.
    pub(crate) fn resource(&self, namespace: &str) -> Option<String> {
        let namespace = self.namespace.as_deref().unwrap_or(namespace);
        self.name.as_ref().map(|name| format!("{namespace}/{name}"))
    }
}

impl SecretTemplate {
    /// Returns the names under which the Secret has an entry.
    pub(crate) fn names_of(&self, entry: Entry) -> Vec<&str> {
        match (self.names.get(&entry), entry) {
            (Some(name), _) if name.is_empty() => Vec::new(),
            (Some(name), _) => vec![name.as_str()],
            (None, Entry::AccessKey) => vec!["AWS_ACCESS_KEY_ID"],
            (None, Entry::SecretKey) => vec!["AWS_SECRET_ACCESS_KEY"],
            (None, Entry::RoleArn) => vec!["AWS_ROLE_ARN"],
            (None, Entry::TokenFile) => vec!["AWS_WEB_IDENTITY_TOKEN_FILE"],
            (None, Entry::Endpoint) => vec!["AWS_ENDPOINT_URL"],
            (None, Entry::Region) => vec!["AWS_REGION", "AWS_DEFAULT_REGION"],
            (None, Entry::Bucket) => vec!["BUCKET_NAME"],
            (None, Entry::PathStyle) => vec!["AWS_S3_FORCE_PATH_STYLE"],
            (None, Entry::Ca) => vec!["ca.crt"],
        }
    }
}

impl Resource<Access> {
    /// Returns the entries of `buckets` that can be read, also of an invalid resource.
    pub(crate) fn references(&self) -> &[Reference] {
        &self.selectors.references
    }

    /// Returns the service account, also of an invalid resource.
    pub(crate) fn service_account(&self) -> Option<&str> {
        self.selectors.service_account.as_deref()
    }

    /// Whether the key of a generation stays valid, also for an invalid resource.
    pub(crate) fn keeps_key(&self, generation: u32) -> bool {
        u64::from(generation) >= self.selectors.revoke_keys_before
    }

    pub(crate) fn secret_name<'a>(&'a self, spec: &'a Access) -> &'a str {
        spec.secret.name.as_deref().unwrap_or(&self.metadata.name)
    }
}

const fn first_generation() -> u32 {
    1
}

/// Whether a text is a DNS subdomain, and so is safe in the path of a request and in a trust policy.
fn is_object_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(is_allowed);
    text.len() <= 253 && text.split('.').all(is_label)
}
