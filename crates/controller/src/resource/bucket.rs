//! The kind `Bucket`.

use cairn_access_admin::grants::Level;
use cairn_config::{prefix, values};
use cairn_types::name::BucketName;
use serde::Deserialize;
use serde::de::{Deserializer, Error};
use serde_json::Value;

use super::{Resource, Spec};
use crate::options::NamespaceRule;

/// Maximum length of each list.
const ENTRIES_MAX: usize = 100;

/// Specification of a `Bucket`. Versioning and lock stay as they are if left out, because both protect data.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Bucket {
    pub(crate) versioning: Option<bool>,
    pub(crate) lock: Option<Lock>,
    pub(crate) quota: Quota,
    pub(crate) expiry: Vec<Expiry>,
    pub(crate) cors: Vec<Cors>,
}

/// Object Lock, with a default retention if any field is set.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Lock {
    pub(crate) mode: Option<String>,
    pub(crate) days: Option<i64>,
    pub(crate) years: Option<i64>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Quota {
    #[serde(rename = "size", deserialize_with = "quantity")]
    pub(crate) bytes: Option<u64>,
    pub(crate) objects: Option<u64>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Expiry {
    pub(crate) prefix: String,
    pub(crate) days: Option<u32>,
    pub(crate) noncurrent_days: Option<u32>,
    pub(crate) keep_versions: Option<u32>,
    pub(crate) upload_days: Option<u32>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Cors {
    pub(crate) allowed_origins: Vec<String>,
    pub(crate) allowed_methods: Vec<String>,
    pub(crate) allowed_headers: Vec<String>,
    pub(crate) expose_headers: Vec<String>,
    pub(crate) max_age_seconds: Option<u32>,
}

impl Spec for Bucket {
    const KIND: &'static str = "Bucket";
    const PLURAL: &'static str = "buckets";

    fn check(&self) -> Result<(), String> {
        if self.expiry.len().max(self.cors.len()) > ENTRIES_MAX {
            return Err(format!(
                "expiry and cors can have {ENTRIES_MAX} entries each"
            ));
        }
        match &self.lock {
            Some(lock) if lock.mode.is_none() && lock.days.or(lock.years).is_some() => {
                Err("lock has a period, so it needs a mode: governance or compliance".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn warning(&self) -> Option<String> {
        self.expiry
            .iter()
            .find_map(|rule| prefix::warning(&rule.prefix))
    }

    fn limit(rule: &NamespaceRule) -> usize {
        rule.buckets
    }
}

impl Resource<Bucket> {
    /// Returns the name of the bucket in Cairn, which may be invalid.
    pub(crate) fn bucket_name(&self) -> String {
        let default = || format!("{}-{}", self.metadata.namespace, self.metadata.name);
        self.selectors.bucket_name.clone().unwrap_or_else(default)
    }

    /// Whether the owner lets everybody read the bucket.
    pub(crate) const fn requests_public(&self) -> bool {
        self.selectors.public_read
    }

    /// Returns the highest level that the owner allows a namespace.
    pub(crate) fn level_of(&self, namespace: &str) -> Option<Level> {
        if namespace == self.metadata.namespace {
            return Some(Level::Write);
        }
        let mut entries = self.selectors.share_with.iter();
        let entry = entries.find(|entry| entry.namespace == namespace)?;
        Some(entry.access.unwrap_or(Level::Read))
    }

    /// Checks the name of the bucket in Cairn.
    pub(crate) fn check_name(&self) -> Result<(), String> {
        let name = self.bucket_name();
        BucketName::parse(&name).map(drop).map_err(|error| {
            format!("{name} cannot be the name of a bucket ({error}): create the resource again with another spec.bucketName")
        })
    }
}

/// Reads a size as Kubernetes writes it, such as `10Gi` or `10G`, or as Cairn does.
fn quantity<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let typed = match Value::deserialize(deserializer)? {
        Value::String(text) if text.ends_with(['k', 'M', 'G', 'T']) => text + "B",
        Value::String(text) => text,
        other => other.to_string(),
    };
    let bytes = values::size(&typed)
        .map_err(|_| D::Error::custom("quota.size must be a size such as 500Mi, 10Gi or 2T"))?;
    Ok(Some(bytes.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn size_is_a_quantity_of_kubernetes() {
        for (size, expected) in [
            (json!(0), Some(0)),
            (json!("1000"), Some(1000)),
            (json!("1.5Ki"), Some(1536)),
            (json!("10GiB"), Some(10 << 30)),
            (json!("2G"), Some(2_000_000_000)),
            (json!("500m"), None),
            (json!(-1), None),
            (json!("99999999999Ti"), None),
        ] {
            let quota = serde_json::from_value::<Quota>(json!({"size": size}));
            assert_eq!(quota.ok().and_then(|quota| quota.bytes), expected, "{size}");
        }
    }
}
