//! Query with which the nodes of one role observe each other's progress towards a stop.

use std::time::Duration;

use crate::channel::Channel;
use crate::identity::CallerIdentity;
use crate::proto::stop::GetTurnRequest;
use crate::proto::stop::turns_client::TurnsClient;
pub use crate::proto::stop::{Absence, GetTurnResponse, Phase};

/// Timeout for the response of a node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Requests the state of a node. Returns `None` if the node does not respond within two seconds.
pub async fn get_turn(channel: Channel, caller: CallerIdentity) -> Option<GetTurnResponse> {
    let mut client = TurnsClient::with_interceptor(channel, caller);
    let response = tokio::time::timeout(RESPONSE_TIMEOUT, client.get_turn(GetTurnRequest {})).await;
    response.ok()?.ok().map(tonic::Response::into_inner)
}
