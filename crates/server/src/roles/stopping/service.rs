//! gRPC service through which other nodes of the same role observe this node.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::identity::{Role, claimed_role};
use cairn_rpc::proto::stop::turns_server::{Turns, TurnsServer};
use cairn_rpc::proto::stop::{Absence, GetTurnRequest, GetTurnResponse, Phase};
use cairn_runtime::Mutex;
use tonic::service::Interceptor;
use tonic::{Request, Response, Status};

use super::{Step, Stop};

/// Facts about this node that other nodes need for their turns. Clones share them.
#[derive(Clone)]
pub(in crate::roles) struct TurnsService {
    stop: Stop,
    facts: Arc<Mutex<NodeFacts>>,
}

struct NodeFacts {
    /// `None` while the node starts.
    is_ill: Option<Box<dyn Fn() -> bool + Send>>,
    /// Monotonic time of the last call from a gateway, or of the start of the node.
    gateway_called_at: Duration,
    absences: Vec<Absence>,
}

impl TurnsService {
    /// Creates the service, which reports the node as starting until `set_in_service` is called.
    pub(in crate::roles) fn new(stop: &Stop) -> Self {
        let facts = NodeFacts {
            is_ill: None,
            gateway_called_at: stop.clock.monotonic(),
            absences: Vec::new(),
        };
        Self {
            stop: stop.clone(),
            facts: Arc::new(Mutex::new(facts)),
        }
    }

    /// Returns the gRPC server, which does not check its callers.
    pub(in crate::roles) fn server(&self) -> TurnsServer<Self> {
        TurnsServer::new(self.clone())
    }

    /// Returns an interceptor for the services that gateways call. It records the time of their calls.
    pub(in crate::roles) fn gateway_watch(&self) -> impl Interceptor + Clone + use<> {
        let service = self.clone();
        move |request: Request<()>| {
            if claimed_role(request.metadata()) == Some(Role::Gateway) {
                service.facts.lock().gateway_called_at = service.stop.clock.monotonic();
            }
            Ok(request)
        }
    }

    /// Reports from now on that the cluster can rely on this node while another one stops, unless it `is_ill`.
    pub(in crate::roles) fn set_in_service(&self, is_ill: impl Fn() -> bool + Send + 'static) {
        self.facts.lock().is_ill = Some(Box::new(is_ill));
    }

    /// Returns the time since the last call from a gateway, or since the start of the node.
    pub(super) fn gateway_idle(&self) -> Duration {
        let called_at = self.facts.lock().gateway_called_at;
        self.now().saturating_sub(called_at)
    }

    pub(super) fn set_absences(&self, absences: Vec<Absence>) {
        self.facts.lock().absences = absences;
    }

    /// Returns the monotonic time.
    pub(super) fn now(&self) -> Duration {
        self.stop.clock.monotonic()
    }
}

#[tonic::async_trait]
impl Turns for TurnsService {
    async fn get_turn(
        &self,
        _request: Request<GetTurnRequest>,
    ) -> Result<Response<GetTurnResponse>, Status> {
        let preparation = self.stop.progress.borrow().preparation.clone();
        let gateway_idle_ms = cairn_runtime::millis(self.gateway_idle());
        let facts = self.facts.lock();
        let is_unfit = facts.is_ill.as_ref().is_none_or(|is_ill| is_ill());
        let phase = match preparation.as_ref().map(|preparation| preparation.step) {
            Some(Step::Draining | Step::Prepared) => Phase::Stopping,
            Some(Step::Claiming) => Phase::Claiming,
            Some(Step::Waiting) | None if is_unfit => Phase::Starting,
            Some(Step::Waiting) => Phase::Waiting,
            None => Phase::Serving,
        };
        Ok(Response::new(GetTurnResponse {
            phase: phase.into(),
            requested_at_ms: preparation
                .map_or(0, |preparation| preparation.requested_at.as_millis()),
            gateway_idle_ms,
            absences: facts.absences.clone(),
        }))
    }
}
