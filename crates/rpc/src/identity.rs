//! Caller identity in gRPC calls. Each call carries its caller's cluster, node and role, and a call meant for
//! a particular node also carries that node's id. The receiver rejects calls that are not meant for it.
//!
//! Only the metadata service's `identify` and `invite` need no identity, because their caller or receiver may
//! not belong to a cluster yet.
//!
//! With TLS, `server::builder` also compares the role and the node of each call with the caller's certificate.

use std::sync::{Arc, OnceLock};

use cairn_types::id::{ClusterId, NodeId};
use http::{HeaderMap, HeaderName, HeaderValue};
use tonic::metadata::MetadataMap;
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::socket::ConnectionInfo;
use crate::status::{misdirected, refused, wrong_role};
use crate::tls::Holder;

static CLUSTER: HeaderName = HeaderName::from_static("cairn-cluster");
static NODE: HeaderName = HeaderName::from_static("cairn-node");
static ROLE: HeaderName = HeaderName::from_static("cairn-role");
static TARGET_NODE: HeaderName = HeaderName::from_static("cairn-meant-for");

/// Role of a process in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Role {
    /// Serves S3 requests.
    Gateway,
    /// Stores metadata, and runs the background work on objects.
    Meta,
    /// Stores shards on disks.
    Storage,
}

/// Roles that may call the Raft service.
pub const RAFT_CALLERS: &[Role] = &[Role::Meta];

/// Roles that may call the storage service.
pub const STORAGE_CALLERS: &[Role] = &[Role::Gateway, Role::Meta];

/// Roles that may make a storage node reduce arrays.
pub const COMPUTE_CALLERS: &[Role] = &[Role::Gateway];

/// Roles that may make a storage node rebuild shards, drop placement groups and store the backup.
pub const REPAIR_CALLERS: &[Role] = &[Role::Meta];

/// Roles that may call the metadata service.
pub const META_CALLERS: &[Role] = &[Role::Gateway, Role::Meta, Role::Storage];

/// Cluster that this process belongs to. Empty until the process joins a cluster, then constant.
pub type ClusterCell = Arc<OnceLock<ClusterId>>;

impl Role {
    /// Name of the role's subcommand, as in `cairn gateway`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gateway => "gateway",
            Self::Meta => "meta",
            Self::Storage => "storage",
        }
    }

    /// Returns the role with this name.
    pub fn parse(name: &str) -> Option<Self> {
        META_CALLERS
            .iter()
            .copied()
            .find(|role| role.name() == name)
    }
}

/// Interceptor that adds the caller's identity to each call.
#[derive(Clone)]
pub struct CallerIdentity {
    cluster: HeaderValue,
    node: HeaderValue,
    role: HeaderValue,
    target: Option<HeaderValue>,
}

impl CallerIdentity {
    /// Creates an interceptor that identifies the caller as `node` with `role`. The calls name no target, so
    /// any node of the cluster may serve them.
    pub fn new(cluster: ClusterId, node: NodeId, role: Role) -> Self {
        let text = |text: String| {
            HeaderValue::try_from(text).expect("digits and letters are valid header text")
        };
        Self {
            cluster: text(cluster.to_string()),
            node: text(node.get().to_string()),
            role: HeaderValue::from_static(role.name()),
            target: None,
        }
    }

    /// Returns the same identity for calls that only `node` may serve.
    #[must_use]
    pub fn to(&self, node: NodeId) -> Self {
        Self {
            target: Some(node.get().into()),
            ..self.clone()
        }
    }
}

impl Interceptor for CallerIdentity {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let headers: &mut HeaderMap = request.metadata_mut().as_mut();
        headers.insert(&CLUSTER, self.cluster.clone());
        headers.insert(&NODE, self.node.clone());
        headers.insert(&ROLE, self.role.clone());
        if let Some(node) = &self.target {
            headers.insert(&TARGET_NODE, node.clone());
        }
        Ok(request)
    }
}

impl std::fmt::Debug for CallerIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} {:?} of {:?}", self.role, self.node, self.cluster)
    }
}

/// Interceptor that rejects a call if it comes from another cluster, is meant for another node, or has a role
/// that is not allowed.
///
/// Such calls get `FAILED_PRECONDITION`, marked by `status::misdirected` to show that the intended node may
/// be at another address. Calls without an identity get `UNAUTHENTICATED`.
#[derive(Debug, Clone)]
pub struct CallerCheck {
    cluster: ClusterCell,
    node: NodeId,
    callers: &'static [Role],
}

impl CallerCheck {
    /// Creates the check for a service that runs on `node` in `cluster`. `callers` lists the roles that may
    /// use the service.
    pub fn new(cluster: ClusterId, node: NodeId, callers: &'static [Role]) -> Self {
        Self::for_joining_node(Arc::new(OnceLock::from(cluster)), node, callers)
    }

    /// Like `new`, for a node that may not have joined a cluster yet. All calls are rejected until the node
    /// has joined.
    pub fn for_joining_node(cluster: ClusterCell, node: NodeId, callers: &'static [Role]) -> Self {
        Self {
            cluster,
            node,
            callers,
        }
    }

    /// Checks the identity in the metadata of a call.
    ///
    /// # Errors
    /// The call must not be served by this node. The outcome is `Refused`.
    pub fn check(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let headers: &HeaderMap = metadata.as_ref();
        let Some(cluster) = header(headers, &CLUSTER) else {
            return Err(unauthenticated("the call does not name its cluster"));
        };
        let Some(role) = header(headers, &ROLE).and_then(Role::parse) else {
            return Err(unauthenticated("the call does not name a known role"));
        };
        let Some(own) = self.cluster.get() else {
            return Err(wrong_destination("this node has not joined a cluster yet"));
        };
        if ClusterId::parse(cluster).ok() != Some(*own) {
            return Err(wrong_destination("the caller belongs to another cluster"));
        }
        if let Some(target) = header(headers, &TARGET_NODE)
            && target.parse().map(NodeId::new) != Ok(self.node)
        {
            let own = self.node.get();
            return Err(wrong_destination(&format!(
                "the call is for node {target}, but this is node {own}"
            )));
        }
        if !self.callers.contains(&role) {
            let role = role.name();
            let reason = format!("role {role} may not call this service");
            return Err(wrong_role(wrong_destination(&reason)));
        }
        Ok(())
    }
}

impl Interceptor for CallerCheck {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        self.check(request.metadata())?;
        Ok(request)
    }
}

/// Returns the role that a call names as its caller's. Without TLS, nothing proves it.
pub fn claimed_role(metadata: &MetadataMap) -> Option<Role> {
    claimed_identity(metadata.as_ref()).0
}

/// Returns the node id that a call names as its caller's. Without TLS, nothing proves it.
pub fn claimed_node(metadata: &MetadataMap) -> Option<NodeId> {
    claimed_identity(metadata.as_ref()).1
}

pub(crate) fn claimed_identity(headers: &HeaderMap) -> (Option<Role>, Option<NodeId>) {
    let node = header(headers, &NODE).and_then(|node| node.parse().ok());
    (
        header(headers, &ROLE).and_then(Role::parse),
        node.map(NodeId::new),
    )
}

/// Returns the holder of the certificate that a call was made with; `None` without TLS.
pub fn holder<T>(request: &Request<T>) -> Option<Arc<Holder>> {
    let connection = request.extensions().get::<ConnectionInfo>()?;
    connection.holder().cloned()
}

fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

fn unauthenticated(reason: &str) -> Status {
    refused(Status::unauthenticated(reason))
}

fn wrong_destination(reason: &str) -> Status {
    misdirected(Status::failed_precondition(reason))
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;
    use crate::status::is_misdirected;

    const THIS_CLUSTER: ClusterId = ClusterId::new(1);
    const OTHER_CLUSTER: ClusterId = ClusterId::new(2);
    const THIS_NODE: NodeId = NodeId::new(7);
    const OTHER_NODE: NodeId = NodeId::new(8);

    fn call(mut caller: CallerIdentity, mut check: CallerCheck) -> Result<(), Status> {
        let introduced = caller.call(Request::new(())).unwrap();
        check.call(introduced).map(drop)
    }

    #[test]
    fn calls_of_wrong_cluster_node_or_role_are_rejected() {
        let gateway = CallerIdentity::new(THIS_CLUSTER, OTHER_NODE, Role::Gateway);
        let storage = CallerCheck::new(THIS_CLUSTER, THIS_NODE, STORAGE_CALLERS);
        let raft = CallerCheck::new(THIS_CLUSTER, THIS_NODE, RAFT_CALLERS);
        assert!(call(gateway.clone(), storage.clone()).is_ok());
        assert!(call(gateway.to(THIS_NODE), storage.clone()).is_ok());
        let meta = CallerIdentity::new(THIS_CLUSTER, OTHER_NODE, Role::Meta);
        assert!(call(meta, raft.clone()).is_ok());

        let foreign = CallerIdentity::new(OTHER_CLUSTER, OTHER_NODE, Role::Gateway);
        let disk = CallerIdentity::new(THIS_CLUSTER, OTHER_NODE, Role::Storage);
        let cases = [
            (foreign, storage.clone(), "another cluster"),
            (
                gateway.to(OTHER_NODE),
                storage.clone(),
                "for node 8, but this is node 7",
            ),
            (gateway, raft, "role gateway may not"),
            (disk, storage, "role storage may not"),
        ];
        for (caller, check, reason) in cases {
            let status = call(caller, check).unwrap_err();
            assert_eq!(status.code(), Code::FailedPrecondition);
            assert!(status.message().contains(reason), "{}", status.message());
            assert!(is_misdirected(&status));
            assert_eq!(
                crate::status::outcome(&status),
                cairn_types::outcome::Outcome::Refused
            );
        }
    }

    #[test]
    fn call_without_identity_is_unauthenticated() {
        let mut check = CallerCheck::new(THIS_CLUSTER, THIS_NODE, META_CALLERS);
        let status = check.call(Request::new(())).unwrap_err();
        assert_eq!(status.code(), Code::Unauthenticated);
        assert!(!is_misdirected(&status));
    }

    #[test]
    fn calls_are_rejected_until_the_node_joins_a_cluster() {
        let cell = ClusterCell::default();
        let check = CallerCheck::for_joining_node(Arc::clone(&cell), THIS_NODE, META_CALLERS);
        let gateway = CallerIdentity::new(THIS_CLUSTER, OTHER_NODE, Role::Gateway);
        let status = call(gateway.clone(), check.clone()).unwrap_err();
        assert!(is_misdirected(&status));
        cell.set(THIS_CLUSTER).unwrap();
        assert!(call(gateway, check).is_ok());
    }
}
