//! Limits on failed sign-ins. They count by client, so that nobody can lock a person out from elsewhere.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cairn_federation::Throttle;
use cairn_runtime::SharedClock;
use cairn_runtime::slots::network;
use http::StatusCode;

use crate::{PageError, text};

pub(crate) struct Failures {
    by_client_and_name: Throttle,
    /// Generous, because a whole office may share an address.
    by_client: Throttle,
}

impl Failures {
    pub(crate) fn new(clock: &SharedClock) -> Self {
        Self {
            by_client_and_name: Throttle::new(10, Duration::from_secs(30), Arc::clone(clock)),
            by_client: Throttle::new(100, Duration::from_secs(1), Arc::clone(clock)),
        }
    }

    /// Fails if the client has to wait before it tries `name` again.
    pub(super) fn check(&self, client: Option<IpAddr>, name: &str) -> Result<(), PageError> {
        let client = client.map(network);
        if self.by_client.permits(client) && self.by_client_and_name.permits((client, name)) {
            return Ok(());
        }
        Err(PageError::new(
            StatusCode::TOO_MANY_REQUESTS,
            text::sign_in::throttled(),
        ))
    }

    pub(super) fn record(&self, client: Option<IpAddr>, name: &str) {
        let client = client.map(network);
        self.by_client.record(client);
        self.by_client_and_name.record((client, name));
    }
}
