//! Calls by which the workers of one metadata node have a blob re-encoded on another.

use cairn_rpc::proto::meta::{RecodeRequest, RecodeResponse};
use cairn_runtime::Tasks;
use cairn_schema::field::Field;
use cairn_schema::{version_id, version_id_bytes};
use cairn_types::id::{Epoch, GroupId, NodeId, VersionId};
use cairn_types::object::Extent;
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;
use tonic::Status;

use super::members;
use crate::meta::Meta;
use crate::node::Node;

/// Function that re-encodes a blob for a storage class, with a topology of at least this epoch. The given version
/// gets the copy, or else all versions of the class. Returns whether the blob was replaced, or the cause of a failure.
pub type RecodeHandler = Box<
    dyn Fn(
            Extent,
            StorageClass,
            Option<VersionId>,
            Epoch,
        ) -> BoxFuture<'static, Result<bool, String>>
        + Send
        + Sync,
>;

impl Meta {
    /// Accepts the calls of `recode_on` until `tasks` is stopped.
    pub fn serve_recoding(&self, handler: RecodeHandler, tasks: &Tasks) {
        self.node.recoding.get_or_init(|| (handler, tasks.clone()));
    }

    /// Runs the [`RecodeHandler`] of another node. Dropping the future cancels the call.
    ///
    /// # Errors
    /// The cause on one line. The blob may have been replaced.
    pub fn recode_on(
        &self,
        peer: NodeId,
        extent: &Extent,
        class: StorageClass,
        only: Option<VersionId>,
        epoch: Epoch,
    ) -> BoxFuture<'static, Result<bool, String>> {
        let connection = self
            .node
            .peers()
            .connection(GroupId::ROOT.get(), peer.get());
        let request = RecodeRequest {
            extent: Some(extent.into()),
            storage_class: class.name().to_owned(),
            topology_epoch: epoch.get(),
            only_version: only.map(version_id_bytes),
        };
        Box::pin(async move {
            let describe = |status: Status| status.to_string();
            let mut client = members::client(connection).map_err(describe)?;
            let response = client.recode(request).await.map_err(describe)?;
            Ok(response.into_inner().is_replaced)
        })
    }
}

pub(super) async fn serve(node: &Node, request: RecodeRequest) -> Result<RecodeResponse, Status> {
    let handler = node.recoding.get();
    let (handler, tasks) =
        handler.ok_or_else(|| Status::unavailable("the workers have not started"))?;
    let extent = request
        .extent
        .and_then(|extent| Extent::try_from(extent).ok());
    let (Some(extent), Some(class)) = (extent, StorageClass::parse(&request.storage_class)) else {
        return Err(Status::invalid_argument("malformed blob or storage class"));
    };
    let only = request
        .only_version
        .map(|id| version_id(Field::new("RecodeRequest", "only_version"), &id))
        .transpose()
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    let recoded = tokio::select! {
        recoded = handler(extent, class, only, Epoch::new(request.topology_epoch)) => recoded,
        () = tasks.stopped() => Err("the node is stopping".to_owned()),
    };
    Ok(RecodeResponse {
        is_replaced: recoded.map_err(Status::aborted)?,
    })
}
