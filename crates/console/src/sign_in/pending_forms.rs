//! Limit on the forms that one client sends at a time without a session. Each holds a connection until its body
//! has arrived, so a client that stalls could otherwise take all of them.

use std::net::IpAddr;

use cairn_runtime::Mutex;
use http::StatusCode;

use super::failures::network;
use crate::{PageError, text};

/// Below half of the smallest number of connections, because idle ones may have the other half.
const FORMS_PER_CLIENT_MAX: usize = 6;

/// Client of each form that is being received. The number of connections limits its length.
#[derive(Default)]
pub(crate) struct PendingForms(Mutex<Vec<Option<IpAddr>>>);

/// Counts as a form of its client until it is dropped.
pub(crate) struct PendingForm<'a> {
    all: &'a PendingForms,
    client: Option<IpAddr>,
}

impl PendingForms {
    pub(crate) fn admit(&self, client: Option<IpAddr>) -> Result<PendingForm<'_>, PageError> {
        let (client, mut clients) = (client.map(network), self.0.lock());
        if clients.iter().filter(|other| **other == client).count() >= FORMS_PER_CLIENT_MAX {
            return Err(PageError::new(
                StatusCode::TOO_MANY_REQUESTS,
                text::sign_in::crowded(),
            ));
        }
        clients.push(client);
        Ok(PendingForm { all: self, client })
    }
}

impl Drop for PendingForm<'_> {
    fn drop(&mut self) {
        let mut clients = self.all.0.lock();
        if let Some(index) = clients.iter().position(|client| *client == self.client) {
            clients.swap_remove(index);
        }
    }
}
