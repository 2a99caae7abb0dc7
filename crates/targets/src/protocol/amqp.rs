//! AMQP 0.9.1 publisher of persistent messages with publisher confirms. A message that reaches no queue is an error.

use std::io;
use std::sync::Arc;

use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use lapin::tcp::AMQPUriTcpExt;
use lapin::types::ShortString;
use lapin::uri::{AMQPUri, SASLMechanism};
use lapin::{BasicProperties, Channel, ConnectionProperties};

use super::{CLIENT_NAME, Connection, Failure, STEP_TIMEOUT, Sending, Server};
use crate::Message;

/// Delivery mode of a message that a durable queue writes to disk before the confirmation.
const PERSISTENT: u8 = 2;

struct Amqp {
    /// The only channel of a connection, which closes with it.
    channel: Channel,
    exchange: ShortString,
    routing_key: ShortString,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let tls = server.credentials.tls.clone();
    // The library's own TLS would trust the CAs of the system besides `ca_file`.
    let connection = lapin::Connection::connector(
        plain_uri(server),
        lapin::runtime::default_runtime()?,
        async move |uri, runtime| {
            let opening = async {
                let stream = uri.connect_async(&runtime).await?;
                match &tls {
                    Some(tls) => {
                        stream
                            .into_rustls(&Arc::clone(tls).into(), &uri.authority.host)
                            .await
                    }
                    None => Ok(stream),
                }
            };
            // This runs on a thread of the library, which the caller's timeout does not end.
            let opened = tokio::time::timeout(STEP_TIMEOUT, opening).await;
            Ok(opened.map_err(io::Error::from)??)
        },
        ConnectionProperties::default().with_connection_name(CLIENT_NAME.into()),
    );
    let channel = connection.await?.create_channel().await?;
    channel
        .confirm_select(ConfirmSelectOptions::default())
        .await?;
    Ok(Box::new(Amqp {
        channel,
        exchange: ShortString::try_new(server.setting("exchange"))?,
        routing_key: ShortString::try_new(server.setting("routing_key"))?,
    }))
}

/// Returns the address and the login, with the scheme that has no TLS.
fn plain_uri(server: Server<'_>) -> AMQPUri {
    let mut uri = AMQPUri::default();
    uri.authority.host.clone_from(&server.address.host);
    uri.authority.port = server.address.port;
    if !server.address.resource.is_empty() {
        uri.vhost.clone_from(&server.address.resource);
    }
    match server.username().zip(server.secret()) {
        Some((user, password)) => {
            uri.authority.userinfo.username = user.into();
            uri.authority.userinfo.password = password.into();
        }
        None => uri.query.auth_mechanism = Some(SASLMechanism::External),
    }
    uri
}

impl Connection for Amqp {
    fn send<'a>(
        &'a mut self,
        batch: &'a [&'a Message],
        acknowledged: &'a mut usize,
    ) -> Sending<'a> {
        Box::pin(async move {
            let options = BasicPublishOptions {
                mandatory: true,
                immediate: false,
            };
            let properties = BasicProperties::default()
                .with_content_type("application/json".into())
                .with_delivery_mode(PERSISTENT);
            let mut confirmations = Vec::with_capacity(batch.len());
            for message in batch {
                let (exchange, key) = (self.exchange.clone(), self.routing_key.clone());
                let publishing = self.channel.basic_publish(
                    exchange,
                    key,
                    options,
                    &message.body,
                    properties.clone(),
                );
                confirmations.push(publishing.await?);
            }
            // A returned message has no sequence number, so it can appear with the confirmation of another one.
            // Nothing counts before all confirmations show that none was returned.
            let mut accepted = Vec::with_capacity(batch.len());
            for confirmation in confirmations {
                let confirmation = confirmation.await?;
                accepted.push(confirmation.is_ack());
                if confirmation.take_message().is_some() {
                    return Err("no queue is bound to the exchange and the routing key".into());
                }
            }
            *acknowledged = accepted.into_iter().take_while(|is_ack| *is_ack).count();
            if *acknowledged < batch.len() {
                return Err(
                    "the broker rejected a message, perhaps because a queue is full".into(),
                );
            }
            Ok(())
        })
    }
}
