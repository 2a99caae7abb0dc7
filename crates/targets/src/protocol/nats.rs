//! Publisher to a NATS stream. A subject without a stream is an error, because nothing would store its messages.

use std::sync::Arc;

use async_nats::connection::State;
use async_nats::jetstream::{self, Context};
use async_nats::{Client, ConnectOptions, Subject};

use super::{CLIENT_NAME, Connection, Failure, STEP_TIMEOUT, Sending, Server};
use crate::Message;

struct Nats {
    client: Client,
    context: Context,
    subject: Subject,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    // The pool reconnects, so that no abandoned client sends its old messages later. Zero would mean no limit.
    let mut options = ConnectOptions::new()
        .name(CLIENT_NAME)
        .max_reconnects(1)
        .ignore_discovered_servers()
        .connection_timeout(server.timeout_per_address().await?);
    if let Some(tls) = server.credentials.tls.clone() {
        options = options
            .require_tls(true)
            .tls_client_config(Arc::unwrap_or_clone(tls));
    }
    if let Some(secret) = server.secret() {
        options = match server.username() {
            Some(user) => options.user_and_password(user.to_owned(), secret.to_owned()),
            None => options.token(secret.to_owned()),
        };
    }
    let client = options.connect(server.address.authority()).await?;
    let mut context = jetstream::new(client.clone());
    context.set_timeout(STEP_TIMEOUT);
    let subject = server.setting("subject").into();
    Ok(Box::new(Nats {
        client,
        context,
        subject,
    }))
}

impl Connection for Nats {
    fn send<'a>(
        &'a mut self,
        batch: &'a [&'a Message],
        acknowledged: &'a mut usize,
    ) -> Sending<'a> {
        Box::pin(async move {
            let mut replies = Vec::with_capacity(batch.len());
            for message in batch {
                let subject = self.subject.clone();
                let body = message.body.clone();
                replies.push(self.context.publish(subject, body).await?);
            }
            for reply in replies {
                reply.await?;
                *acknowledged += 1;
            }
            Ok(())
        })
    }

    fn is_open(&self) -> bool {
        self.client.connection_state() == State::Connected
    }
}
