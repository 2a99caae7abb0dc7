//! Resources of Kubernetes as values. The chart's definitions of both kinds must have the same fields.

pub(crate) mod access;
pub(crate) mod bucket;
pub(crate) mod status;

use cairn_access_admin::grants::Level;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use status::{Problem, Reason, Status};

/// API group of both kinds. The domain `internal` is reserved for private use, so nobody can register the name.
pub(crate) const GROUP: &str = "cairn.internal";

/// Group and version of both kinds.
pub(crate) const API_VERSION: &str = "cairn.internal/v1alpha1";

/// Maximum size of a specification as JSON, which bounds the memory that a resource takes.
const SPEC_KIB_MAX: usize = 64;

/// Specification of one kind of resources.
pub(crate) trait Spec: DeserializeOwned {
    const KIND: &'static str;
    /// Name of the kind in paths.
    const PLURAL: &'static str;

    /// Checks the rules that the types do not express.
    fn check(&self) -> Result<(), String>;
}

/// Resource as the API server has listed it.
#[derive(Debug)]
pub(crate) struct Resource<S> {
    pub(crate) metadata: Metadata,
    selectors: Selectors,
    /// An invalid specification does not make the resource count as deleted.
    pub(crate) spec: Result<S, Problem>,
    pub(crate) status: Status,
}

#[derive(Debug, Deserialize)]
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

/// Fields of a specification that are needed even if the rest is invalid.
#[derive(Debug)]
struct Selectors {
    controller: Option<String>,
    bucket_name: Option<String>,
    public_read: bool,
    share_with: Vec<Sharing>,
}

/// Consent of the owner to the use of a bucket by another namespace.
#[derive(Debug, Deserialize)]
struct Sharing {
    namespace: String,
    access: Option<Level>,
}

impl<S: Spec> Resource<S> {
    /// Parses an item of a list. Fails only for invalid metadata, which no user can cause.
    pub(crate) fn parse(mut item: Value) -> Result<Self, serde_json::Error> {
        let status = serde_json::from_value(take(&mut item, "status")).unwrap_or_default();
        let metadata = serde_json::from_value(take(&mut item, "metadata"))?;
        let mut fields = match take(&mut item, "spec") {
            Value::Object(fields) => fields,
            _ => serde_json::Map::new(),
        };
        let mut selector = |name: &str| fields.remove(name).unwrap_or_default();
        let selectors = Selectors {
            controller: selector("controller").as_str().map(str::to_owned),
            bucket_name: selector("bucketName").as_str().map(str::to_owned),
            public_read: selector("publicRead") == true,
            share_with: serde_json::from_value(selector("shareWith")).unwrap_or_default(),
        };
        let spec = parse_spec(Value::Object(fields))
            .map_err(|reason| Problem::new(Reason::InvalidSpec, reason));
        Ok(Self {
            metadata,
            selectors,
            spec,
            status,
        })
    }
}

impl<S> Resource<S> {
    /// Returns the controller that the resource names, or else the one that has claimed it.
    pub(crate) fn controller(&self) -> Option<&str> {
        let named = self.selectors.controller.as_deref();
        named.or(self.status.controller.as_deref())
    }
}

impl std::fmt::Display for Metadata {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

fn parse_spec<S: Spec>(fields: Value) -> Result<S, String> {
    if fields.to_string().len() > SPEC_KIB_MAX << 10 {
        return Err(format!("spec is larger than {SPEC_KIB_MAX} KiB"));
    }
    let spec: S = serde_json::from_value(fields).map_err(|error| error.to_string())?;
    spec.check()?;
    Ok(spec)
}

fn take(object: &mut Value, field: &str) -> Value {
    object.get_mut(field).map(Value::take).unwrap_or_default()
}
