//! AMQP 0.9.1 publisher of persistent messages with publisher confirms. A message that reaches no queue is an error.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_compat::Compat;
use futures::StreamExt;
use futures::stream::BoxStream;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use lapin::tcp::AsyncTcpStream;
use lapin::types::ShortString;
use lapin::uri::{AMQPUri, SASLMechanism};
use lapin::{BasicProperties, Channel, ConnectionProperties, ConnectionStatus, Event};

use super::{CLIENT_NAME, Connection, Failure, Pause, Sending, Server};
use crate::Message;

/// Delivery mode of a message that a durable queue writes to disk before the confirmation.
const PERSISTENT: u8 = 2;

/// Interval at which the state of a blocked connection is read.
const BLOCKED_INTERVAL: Duration = Duration::from_millis(200);

struct Amqp {
    publisher: Arc<Publisher>,
    events: BoxStream<'static, Event>,
    pause: Option<Pause>,
}

struct Publisher {
    /// The only channel of a connection, which closes with it.
    channel: Channel,
    status: ConnectionStatus,
    socket: SocketGuard,
    exchange: ShortString,
    routing_key: ShortString,
}

/// Second handle of a socket. The library's thread waits without end for a broker that does not read, so dropping
/// the guard shuts the socket down unless the broker has replied to everything.
struct SocketGuard {
    socket: TcpStream,
    is_settled: AtomicBool,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let stream = cairn_remote::connect(&server.address.host, server.address.port)
        .await?
        .into_std()?;
    let socket = SocketGuard {
        socket: stream.try_clone()?,
        is_settled: AtomicBool::new(false),
    };
    let mut stream = AsyncTcpStream::Plain(Compat::new(tokio::net::TcpStream::from_std(stream)?));
    // The library's own TLS would trust the CAs of the system besides `ca_file`.
    if let Some(tls) = &server.credentials.tls {
        stream = stream
            .into_rustls(&Arc::clone(tls).into(), &server.address.host)
            .await?;
    }
    let stream = cairn_runtime::Mutex::new(Some(stream));
    let connection = lapin::Connection::connector(
        plain_uri(server),
        lapin::runtime::default_runtime()?,
        async move |_, _| {
            stream
                .lock()
                .take()
                .ok_or_else(|| io::Error::from(io::ErrorKind::ConnectionAborted).into())
        },
        ConnectionProperties::default().with_connection_name(CLIENT_NAME.into()),
    );
    let connection = connection.await?;
    let events = connection.events_listener().boxed();
    let channel = connection.create_channel().await?;
    channel
        .confirm_select(ConfirmSelectOptions::default())
        .await?;
    let publisher = Arc::new(Publisher {
        channel,
        status: connection.status().clone(),
        socket,
        exchange: ShortString::try_new(server.setting("exchange"))?,
        routing_key: ShortString::try_new(server.setting("routing_key"))?,
    });
    Ok(Box::new(Amqp {
        publisher,
        events,
        pause: None,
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
            let publisher = &self.publisher;
            let mut publishing = std::pin::pin!(publisher.publish(batch, acknowledged));
            let alarm = loop {
                tokio::select! {
                                    biased;
                                    Some(event) = self.events.next() => match event {
                                        Event::ConnectionBlocked(alarm) if publisher.is_blocked() => break alarm,
                                        _ => {}
                                    },
                                    result = &mut publishing => return result,
                }
            };
            // Each new connection would be blocked too, and the broker would not notice its end.
            let reason = format!("the broker blocks publishers: {}", alarm.escape_debug());
            let blocked = Arc::clone(publisher);
            self.pause = Some(Pause::new(reason.clone(), async move {
                while blocked.is_blocked() {
                    tokio::time::sleep(BLOCKED_INTERVAL).await;
                }
            }));
            Err(reason.into())
        })
    }

    fn take_pause(&mut self) -> Option<Pause> {
        self.pause.take()
    }
}

impl Publisher {
    fn is_blocked(&self) -> bool {
        self.status.blocked() && self.status.connected()
    }

    async fn publish(&self, batch: &[&Message], acknowledged: &mut usize) -> Result<(), Failure> {
        self.socket.is_settled.store(false, Ordering::Relaxed);
        let options = BasicPublishOptions {
            mandatory: true,
            immediate: false,
        };
        let properties = BasicProperties::default()
            .with_content_type("application/json".into())
            .with_delivery_mode(PERSISTENT);
        let mut confirmations = Vec::with_capacity(batch.len());
        for message in batch {
            let exchange = self.exchange.clone();
            let key = self.routing_key.clone();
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
        self.socket.is_settled.store(true, Ordering::Relaxed);
        *acknowledged = accepted.into_iter().take_while(|is_ack| *is_ack).count();
        if *acknowledged < batch.len() {
            return Err("the broker rejected a message, perhaps because a queue is full".into());
        }
        Ok(())
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        // The broker can block a connection after its last confirmation.
        *self.socket.is_settled.get_mut() &= !self.is_blocked();
    }
}

impl Drop for SocketGuard {
    fn drop(&mut self) {
        if !*self.is_settled.get_mut() {
            self.socket.shutdown(Shutdown::Both).ok();
        }
    }
}
