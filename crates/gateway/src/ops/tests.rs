use std::time::Duration;

use cairn_runtime::SystemClock;
use cairn_runtime::metrics::Counter;
use cairn_s3::query::Query;

use super::*;
use crate::authorize::RequestCaller;
use crate::authorize::context::RequestEnvironment;
use crate::body_drain::DrainedBody;
use crate::request_body::UnreadFlag;
use crate::test_gateway;

/// The table of operations must agree with `dispatch` on which operations are implemented, because the
/// documentation and the pipeline rely on that table.
#[tokio::test]
async fn exactly_unimplemented_operations_return_not_implemented() {
    let clock = SystemClock::shared();
    let gateway = test_gateway::without_metadata(&clock);
    let request = http::Request::get("/bucket/key").body(()).unwrap();
    let (parts, ()) = request.into_parts();
    let query = Query::default();
    let verified = gateway
        .authenticator
        .verify(&parts, &query, clock.now(), |_| None)
        .unwrap();
    let mut route = gateway.addressing.route(&parts).unwrap();
    let environment = RequestEnvironment {
        client: Some([127, 0, 0, 1].into()),
        encryption: crate::origin::Encryption::Plain,
        region: "us-east-1",
        now: clock.now(),
    };
    let authorized = AuthorizedRequest {
        caller: Arc::new(RequestCaller::new(
            &verified,
            &parts,
            &route,
            environment,
            gateway.config.compatibility,
        )),
        bucket: None,
    };
    for row in Operation::rows() {
        route.operation = row.operation;
        let context = OperationContext {
            gateway: &gateway,
            parts: &parts,
            route: &route,
            verified: &verified,
            authorized: &authorized,
            request_id: HttpRequestId::new(),
            fault: None,
        };
        let body = RequestBody::new(
            DrainedBody::local(crate::local_call::LocalBody::default()),
            Duration::from_secs(30),
            Counter::default(),
            UnreadFlag::default(),
        );
        // An implemented operation either fails with a different error or is still waiting for metadata.
        let result = dispatch(context, body).now_or_never();
        let error = result.and_then(Result::err);
        let is_implemented = error.is_none_or(|error| error.code() != Code::NotImplemented);
        assert_eq!(is_implemented, row.is_implemented, "{}", row.name);
    }
}
