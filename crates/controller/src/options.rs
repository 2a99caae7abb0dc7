//! Choices of the administrator: the controller's name, its namespaces with their limits, and the store's address.

use std::net::SocketAddr;
use std::num::{NonZeroU32, NonZeroU64};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use cairn_access_admin::buckets::Limit;
use cairn_access_admin::grants::Level;
use cairn_config::values;
use cairn_types::name::BucketName;
use http::Uri;

/// Name in a [`NamespaceRule`] that stands for all namespaces without a rule of their own.
const ALL_NAMESPACES: &str = "*";

/// Longest name of a controller, and longest id of a cluster. Together they fit into the name of a manager.
const NAME_LEN_MAX: usize = 40;
const CLUSTER_ID_LEN_MAX: usize = 16;

/// Longest name of a namespace in Kubernetes.
const NAMESPACE_LEN_MAX: usize = 63;

const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Settings of a controller. Errors name them by their flags.
#[derive(Debug, Clone)]
pub struct Options {
    /// Name by which resources select the controller, and with which the ids of its owners in Cairn begin.
    pub name: String,
    /// Text that distinguishes Kubernetes clusters; by default the start of the UID of `kube-system`.
    pub cluster_id: Option<String>,
    /// Whether resources that name no controller are left to others.
    pub is_named_only: bool,
    /// Namespaces that are served.
    pub namespaces: Vec<NamespaceRule>,
    /// Buckets of the root user that namespaces may use.
    pub shares: Vec<Share>,
    /// Issuer of the tokens of service accounts; `None` if Cairn does not accept them.
    pub issuer: Option<String>,
    /// URL of the S3 API, as applications reach it.
    pub endpoint: String,
    /// File with the CA certificates of `endpoint`, which are copied into each Secret.
    pub endpoint_ca_file: Option<PathBuf>,
    /// Region of the store.
    pub region: String,
    /// Pause between two passes while no resource changes.
    pub interval: Duration,
    /// Address of the listener for probes; `None` for no listener.
    pub health_address: Option<SocketAddr>,
}

/// Namespace with its limits, parsed from `NAME[,KEY=VALUE]…`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamespaceRule {
    name: String,
    /// Maximum number of buckets in Cairn, including those whose resource was deleted.
    pub(crate) buckets: usize,
    /// Maximum number of users and roles in Cairn.
    pub(crate) accesses: usize,
    /// Maximum total size of all buckets.
    pub(crate) quota_bytes: Option<u64>,
    /// Limit on the objects of all buckets; `None` leaves it to the administrator's commands.
    pub(crate) objects: Option<Limit>,
    /// Limit on the requests of all accesses; `None` leaves it to the administrator's commands.
    pub(crate) requests_per_second: Option<Limit<NonZeroU32>>,
    /// Limit on the transfers of all accesses; `None` leaves it to the administrator's commands.
    pub(crate) bytes_per_second: Option<Limit<NonZeroU64>>,
    pub(crate) may_publish: bool,
    /// Whether buckets may have a default retention in the mode `compliance`, which not even the administrator can lift.
    pub(crate) may_lock_for_compliance: bool,
    /// Whether new buckets may have names outside the namespace's default names.
    pub(crate) may_take_any_name: bool,
}

/// Consent to the use of one of the root user's buckets, parsed from `BUCKET:NAMESPACE:read` or `…:write`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Share {
    pub(crate) bucket: String,
    pub(crate) namespace: String,
    pub(crate) level: Level,
}

impl Options {
    pub(crate) fn check(&self) -> Result<()> {
        ensure!(
            is_label(&self.name, NAME_LEN_MAX),
            "--name must have 1 to {NAME_LEN_MAX} lower-case letters, digits and hyphens"
        );
        ensure!(
            (self.cluster_id.iter()).all(|id| is_label(id, CLUSTER_ID_LEN_MAX)),
            "--cluster-id must have 1 to {CLUSTER_ID_LEN_MAX} lower-case letters, digits and hyphens"
        );
        let endpoint = self.endpoint.parse::<Uri>().unwrap_or_default();
        ensure!(
            matches!(endpoint.scheme_str(), Some("http" | "https")),
            "--endpoint must be a URL such as http://cairn.store.svc:9000"
        );
        ensure!(
            self.interval >= INTERVAL_MIN,
            "--interval must be at least 100ms: give it a unit, as in 5s"
        );
        for (index, rule) in self.namespaces.iter().enumerate() {
            let mut earlier = self.namespaces.iter().take(index);
            if earlier.any(|other| other.name == rule.name) {
                bail!("--namespace names {} twice", rule.name);
            }
        }
        Ok(())
    }

    /// Whether a namespace has a rule of its own.
    pub(crate) fn names(&self, namespace: &str) -> bool {
        self.namespaces.iter().any(|rule| rule.name == namespace)
    }

    /// Returns the limits of a namespace; `None` if the namespace is not served.
    pub(crate) fn rule(&self, namespace: &str) -> Option<&NamespaceRule> {
        let named = |name: &str| self.namespaces.iter().find(|rule| rule.name == name);
        named(namespace).or_else(|| named(ALL_NAMESPACES))
    }
}

impl FromStr for NamespaceRule {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        let mut parts = typed.split(',').map(str::trim);
        let name = parts.next().unwrap_or_default();
        if name != ALL_NAMESPACES && !is_label(name, NAMESPACE_LEN_MAX) {
            return Err("must begin with the name of a namespace, or with * for all".to_owned());
        }
        let mut rule = Self {
            name: name.to_owned(),
            buckets: 20,
            accesses: 50,
            quota_bytes: Some(100 << 30),
            objects: None,
            requests_per_second: None,
            bytes_per_second: None,
            may_publish: false,
            may_lock_for_compliance: false,
            may_take_any_name: false,
        };
        for part in parts {
            let (key, value) = part.split_once('=').unwrap_or((part, ""));
            let invalid = |expected: &str| format!("{key} must be {expected}");
            let count = || value.parse().map_err(|_| invalid("a whole number"));
            match key {
                "buckets" => rule.buckets = count()?,
                "accesses" => rule.accesses = count()?,
                "quota" => {
                    rule.quota_bytes = values::quota_limit(value, values::size).map_err(invalid)?;
                }
                "objects" => {
                    let max = values::quota_limit(value, values::count).map_err(invalid)?;
                    rule.objects = Some(Limit { max });
                }
                "requests-per-second" => {
                    let max = values::rate_limit(value).map_err(invalid)?;
                    rule.requests_per_second = Some(Limit { max });
                }
                "bytes-per-second" => {
                    let max = values::byte_rate_limit(value).map_err(invalid)?;
                    rule.bytes_per_second = Some(Limit { max });
                }
                "compliance" => {
                    rule.may_lock_for_compliance = values::boolean(value).map_err(invalid)?;
                }
                "any-name" => rule.may_take_any_name = values::boolean(value).map_err(invalid)?,
                "public" => rule.may_publish = values::boolean(value).map_err(invalid)?,
                _ => {
                    return Err(format!(
                        "{key:?} is none of buckets, accesses, quota, objects, requests-per-second, bytes-per-second, public, compliance and any-name; for another namespace, repeat the flag"
                    ));
                }
            }
        }
        Ok(rule)
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        const FORM: &str = "must be BUCKET:NAMESPACE:read or BUCKET:NAMESPACE:write";
        let parts: Vec<&str> = typed.split(':').collect();
        let &[bucket, namespace, level] = parts.as_slice() else {
            return Err(FORM.to_owned());
        };
        BucketName::parse(bucket).map_err(|error| error.to_string())?;
        if !is_label(namespace, NAMESPACE_LEN_MAX) {
            return Err(format!("{namespace:?} is not the name of a namespace"));
        }
        Ok(Self {
            bucket: bucket.to_owned(),
            namespace: namespace.to_owned(),
            level: Level::parse(level).ok_or(FORM)?,
        })
    }
}

/// Whether a text is a DNS label of at most `len_max` characters. A label has no dot, which separates names.
fn is_label(text: &str, len_max: usize) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=len_max).contains(&text.len()) && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_has_default_limits_that_its_rule_replaces() {
        let plain: NamespaceRule = "web".parse().unwrap();
        assert_eq!(plain.quota_bytes, Some(100 << 30));
        assert!(!plain.may_publish && !plain.may_lock_for_compliance && !plain.may_take_any_name);
        let expected = NamespaceRule {
            name: "*".to_owned(),
            buckets: 0,
            accesses: 3,
            quota_bytes: None,
            objects: Some(Limit { max: None }),
            requests_per_second: Some(Limit {
                max: NonZeroU32::new(5),
            }),
            bytes_per_second: Some(Limit {
                max: NonZeroU64::new(1 << 20),
            }),
            may_publish: true,
            may_lock_for_compliance: true,
            may_take_any_name: true,
        };
        let typed = "*,buckets=0,accesses=3,quota=none,objects=none,requests-per-second=5,bytes-per-second=1MiB,\
                     public=true,compliance=true,any-name=true";
        assert_eq!(typed.parse(), Ok(expected));
    }

    #[test]
    fn invalid_rules_and_shares_are_refused() {
        for typed in [
            "",
            "Web",
            "a.b",
            "web,shop",
            "web,buckets=-1",
            "web,public",
            "web,requests-per-second=0",
        ] {
            assert!(typed.parse::<NamespaceRule>().is_err(), "{typed}");
        }
        for typed in [
            "data",
            "data:web",
            "data:web:all",
            "data:*:read",
            "D:web:read",
        ] {
            assert!(typed.parse::<Share>().is_err(), "{typed}");
        }
    }
}
