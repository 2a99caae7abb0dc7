//! MQTT 3.1.1 publisher with quality of service 1 in a clean session.
//!
//! Only the packets are from the library: its event loop would queue and repeat messages on its own.

use std::collections::HashSet;

use bytes::BytesMut;
use cairn_runtime::random;
use rumqttc::mqttbytes::Error;
use rumqttc::{Connect, ConnectReturnCode, Packet, Publish, QoS};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::transport::Socket;
use super::{CLIENT_NAME, Connection, Failure, Sending, Server};
use crate::Message;

/// Longer than the pool uses a connection, so no ping is needed.
const KEEP_ALIVE_SECONDS: u16 = 300;

/// Maximum length of a received packet in bytes. Only acknowledgements are expected.
const REPLY_LEN_MAX: usize = 1024;

struct Mqtt {
    socket: Box<dyn Socket>,
    received: BytesMut,
    topic: String,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    // A broker closes an older connection with the same id, and need not accept more than 23 letters and digits.
    let mut login = Connect::new(format!("{CLIENT_NAME}{:016x}", random::u64()));
    login.keep_alive = KEEP_ALIVE_SECONDS;
    if let Some(user) = server.username() {
        match server.secret() {
            Some(password) => login.set_credentials(user, password.to_owned()),
            None => login.set_username(user),
        };
    }
    let mut mqtt = Mqtt {
        socket: server.socket().await?,
        received: BytesMut::new(),
        topic: server.setting("topic").to_owned(),
    };
    mqtt.write(&[Packet::Connect(login)]).await?;
    match mqtt.read().await? {
        Packet::ConnAck(reply) if reply.code == ConnectReturnCode::Success => Ok(Box::new(mqtt)),
        Packet::ConnAck(reply) => Err(format!("the broker returned {:?}", reply.code).into()),
        other => Err(unexpected(&other)),
    }
}

impl Connection for Mqtt {
    fn send<'a>(
        &'a mut self,
        batch: &'a [&'a Message],
        acknowledged: &'a mut usize,
    ) -> Sending<'a> {
        Box::pin(async move {
            let mut packets = Vec::with_capacity(batch.len());
            for (message, pkid) in batch.iter().zip(1..) {
                let publish =
                    Publish::from_bytes(&self.topic, QoS::AtLeastOnce, message.body.clone());
                packets.push(Packet::Publish(Publish { pkid, ..publish }));
            }
            self.write(&packets).await?;
            // The standard requires acknowledgements in order, but not all clustered brokers comply.
            let mut early = HashSet::new();
            while *acknowledged < batch.len() {
                match self.read().await? {
                    Packet::PubAck(reply) if usize::from(reply.pkid) <= batch.len() => {
                        early.insert(usize::from(reply.pkid))
                    }
                    other => return Err(unexpected(&other)),
                };
                while early.remove(&(*acknowledged + 1)) {
                    *acknowledged += 1;
                }
            }
            Ok(())
        })
    }
}

impl Mqtt {
    async fn write(&mut self, packets: &[Packet]) -> Result<(), Failure> {
        let mut buffer = BytesMut::new();
        for packet in packets {
            packet.write(&mut buffer, usize::MAX)?;
        }
        self.socket.write_all(&buffer).await?;
        Ok(self.socket.flush().await?)
    }

    async fn read(&mut self) -> Result<Packet, Failure> {
        loop {
            match Packet::read(&mut self.received, REPLY_LEN_MAX) {
                Err(Error::InsufficientBytes(_)) => self.received.reserve(REPLY_LEN_MAX),
                complete => return Ok(complete?),
            }
            if self.socket.read_buf(&mut self.received).await? == 0 {
                return Err("the broker closed the connection".into());
            }
        }
    }
}

fn unexpected(packet: &Packet) -> Failure {
    format!("the broker sent an unexpected {:?}", packet.packet_type()).into()
}
