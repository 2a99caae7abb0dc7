//! Resources of Kubernetes as values. The chart's definitions of both kinds must have the same fields.

pub(crate) mod access;
pub(crate) mod bucket;
pub(crate) mod status;

use cairn_access_admin::grants::Level;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::options::NamespaceRule;
use access::{BUCKETS_MAX, Reference};
use status::{Problem, Reason, Status};

/// API group of both kinds. The domain `internal` is reserved for private use, so nobody can register the name.
pub(crate) const GROUP: &str = "cairn.internal";

/// Group and version of both kinds.
pub(crate) const API_VERSION: &str = "cairn.internal/v1alpha1";

/// Maximum size of a specification as JSON.
const SPEC_KIB_MAX: usize = 64;

/// Estimated memory of a parsed value, without its text.
const VALUE_BYTES: usize = 32;

/// Specification of one kind of resources.
pub(crate) trait Spec: DeserializeOwned + Clone {
    const KIND: &'static str;
    /// Name of the kind in paths.
    const PLURAL: &'static str;

    /// Checks the rules that the types do not express.
    fn check(&self) -> Result<(), String>;

    /// Returns the warning about the first prefix or folder that was probably meant otherwise.
    fn warning(&self) -> Option<String>;

    /// Returns the number of resources of this kind that a namespace may have in Cairn.
    fn limit(rule: &NamespaceRule) -> usize;
}

/// Resource as the API server sends it. Parsing fails only for invalid metadata, which no user can cause. It skips
/// labels, annotations and managed fields, whose size no definition limits.
#[derive(Deserialize)]
pub(crate) struct Item {
    metadata: Metadata,
    #[serde(default)]
    spec: Value,
    #[serde(default)]
    status: Value,
}

/// Resource as the controller keeps it.
#[derive(Debug, Clone)]
pub(crate) struct Resource<S> {
    pub(crate) metadata: Metadata,
    selectors: Selectors,
    /// An invalid specification does not make the resource count as deleted.
    pub(crate) spec: Result<S, Problem>,
    pub(crate) status: Status,
    /// Estimated memory of the specification and of the selectors' lists.
    pub(crate) spec_bytes: usize,
    /// Whether both were dropped to save that memory.
    pub(crate) is_shed: bool,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    pub(crate) generation: i64,
    /// Time in UTC with a fixed length, so that texts sort like times.
    pub(crate) creation_timestamp: String,
    /// Set while the finalizer of another program delays the deletion.
    pub(crate) deletion_timestamp: Option<String>,
}

/// Fields of a specification that are needed even if the rest is invalid. They include all that can end a right.
#[derive(Debug, Clone)]
struct Selectors {
    controller: Option<String>,
    bucket_name: Option<String>,
    public_read: bool,
    share_with: Vec<Sharing>,
    /// Readable entries of an access's `buckets`.
    references: Vec<Reference>,
    service_account: Option<String>,
    revoke_keys_before: u64,
}

/// Consent of the owner to the use of a bucket by another namespace.
#[derive(Debug, Clone, Deserialize)]
struct Sharing {
    namespace: String,
    access: Option<Level>,
}

impl<S: Spec> Resource<S> {
    /// Parses the specification and the status of an item.
    pub(crate) fn parse(item: Item) -> Self {
        let mut fields = match item.spec {
            Value::Object(fields) => fields,
            _ => Map::new(),
        };
        let lists = ["shareWith", "buckets"]
            .iter()
            .filter_map(|name| fields.get(*name));
        let mut spec_bytes: usize = lists.map(estimated_bytes).sum();
        let selectors = Selectors::take(&mut fields);
        let fields = Value::Object(fields);
        let spec = parse_spec(&fields).map_err(|reason| Problem::new(Reason::InvalidSpec, reason));
        if spec.is_ok() {
            spec_bytes += estimated_bytes(&fields);
        }
        Self {
            metadata: item.metadata,
            selectors,
            spec,
            status: serde_json::from_value(item.status).unwrap_or_default(),
            spec_bytes,
            is_shed: false,
        }
    }
}

impl<S> Resource<S> {
    /// Drops all that can be large. The resource then lists no bucket and shares none, so those rights end.
    pub(crate) fn shed(&mut self, problem: Problem) {
        self.spec = Err(problem);
        self.selectors.share_with = Vec::new();
        self.selectors.references = Vec::new();
        self.is_shed = true;
    }

    /// Returns the part of `spec_bytes` that the resource still takes.
    pub(crate) const fn kept_bytes(&self) -> usize {
        if self.is_shed { 0 } else { self.spec_bytes }
    }

    /// Returns the controller that the resource names, or else the one that has claimed it.
    pub(crate) fn controller(&self) -> Option<&str> {
        let named = self.selectors.controller.as_deref();
        named.or(self.status.controller.as_deref())
    }
}

impl Selectors {
    /// Reads the selectors, and removes those from `fields` that no [`Spec`] has.
    fn take(fields: &mut Map<String, Value>) -> Self {
        let entries = fields
            .get("buckets")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let references = entries
            .take(BUCKETS_MAX)
            .filter_map(|entry| Reference::deserialize(entry).ok())
            .collect();
        let service_account = fields
            .get("serviceAccount")
            .and_then(Value::as_str)
            .map(str::to_owned);
        let revoke_keys_before = fields
            .get("revokeKeysBefore")
            .and_then(Value::as_u64)
            .unwrap_or(0);
        let mut take = |name: &str| fields.remove(name).unwrap_or_default();
        Self {
            controller: take("controller").as_str().map(str::to_owned),
            bucket_name: take("bucketName").as_str().map(str::to_owned),
            public_read: take("publicRead") == true,
            share_with: serde_json::from_value(take("shareWith")).unwrap_or_default(),
            references,
            service_account,
            revoke_keys_before,
        }
    }
}

impl std::fmt::Display for Metadata {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

fn parse_spec<S: Spec>(fields: &Value) -> Result<S, String> {
    if fields.to_string().len() > SPEC_KIB_MAX << 10 {
        return Err(format!("spec is larger than {SPEC_KIB_MAX} KiB"));
    }
    let spec = S::deserialize(fields).map_err(|error| error.to_string())?;
    spec.check()?;
    Ok(spec)
}

/// Estimates the memory of a value after parsing. Texts count with their escapes, as in Cairn's inventory.
fn estimated_bytes(value: &Value) -> usize {
    let content = match value {
        Value::Array(values) => values.iter().map(estimated_bytes).sum(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| name.len() + estimated_bytes(value))
            .sum(),
        scalar => scalar.to_string().len(),
    };
    VALUE_BYTES + content
}
