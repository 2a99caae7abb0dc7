//! Kafka producer with `acks=all`. The key of a message selects its partition as in Kafka's Java client.
//!
//! Only the protocol layer is from the library. Its client repeats a request whose reply demands a pause, although
//! the broker has stored the records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{SharedClock, random};
use futures::future::join_all;
use rskafka::client::{Credentials, SaslConfig};
use rskafka::messenger::Messenger;
use rskafka::protocol::error::Error as ErrorCode;
use rskafka::protocol::messages::{
    MetadataRequest, MetadataRequestTopic, MetadataResponseBroker, MetadataResponsePartition,
    ProduceRequest, ProduceRequestPartitionData, ProduceRequestTopicData, ProduceResponse,
};
use rskafka::protocol::primitives::{Boolean, Int16, Int32, NullableString, Records, String_};
use rskafka::protocol::record::{
    ControlBatchOrRecords, Record, RecordBatch, RecordBatchCompression, RecordBatchTimestampType,
};
use tokio_rustls::rustls::ClientConfig;

use super::transport::{Socket, open_socket};
use super::{CLIENT_NAME, Connection, Failure, Pause, STEP_TIMEOUT, Sending, Server};
use crate::Message;

/// Maximum length of a reply in bytes.
const REPLY_LEN_MAX: usize = 16 << 20;

type Broker = Messenger<Box<dyn Socket>>;

/// Messages by the number of their partition.
type Partitions<'a> = BTreeMap<Int32, Vec<&'a Message>>;

struct Kafka {
    login: Login,
    /// Connection for metadata.
    bootstrap: Broker,
    /// Connections by node id, each opened at its first use.
    leaders: BTreeMap<Int32, Broker>,
    topic: String,
    /// Longest pause that a broker has demanded for the last batch.
    throttle_ms: u64,
    clock: SharedClock,
}

struct Login {
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<SaslConfig>,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let user = server.username().zip(server.secret());
    let sasl = user.map(|(user, password)| {
        let login = Credentials::new(user.to_owned(), password.to_owned());
        match &*server.setting("sasl_mechanism").to_lowercase() {
            "scram-sha-256" => SaslConfig::ScramSha256(login),
            "scram-sha-512" => SaslConfig::ScramSha512(login),
            _ => SaslConfig::Plain(login),
        }
    });
    let login = Login {
        tls: server.credentials.tls.clone(),
        sasl,
    };
    Ok(Box::new(Kafka {
        bootstrap: login
            .open(&server.address.host, server.address.port)
            .await?,
        login,
        leaders: BTreeMap::new(),
        topic: server.setting("topic").to_owned(),
        throttle_ms: 0,
        clock: Arc::clone(&server.receiver.clock),
    }))
}

impl Login {
    async fn open(&self, host: &str, port: u16) -> Result<Broker, Failure> {
        let socket = open_socket(host, port, self.tls.as_ref()).await?;
        let mut broker = Messenger::new(socket, REPLY_LEN_MAX, CLIENT_NAME.into());
        broker.sync_versions().await?;
        if let Some(sasl) = &self.sasl {
            broker.do_sasl(sasl.clone()).await?;
        }
        Ok(broker)
    }
}

impl Connection for Kafka {
    fn send<'a>(&'a mut self, batch: &'a [&'a Message], _: &'a mut usize) -> Sending<'a> {
        Box::pin(async move {
            // One request for each broker, because a broker reads no further one during a pause.
            let by_leader = self.route(batch).await?;
            let requests = by_leader
                .iter()
                .map(|(leader, partitions)| self.produce(*leader, partitions));
            let replies = join_all(requests).await;
            let pauses = replies
                .iter()
                .flatten()
                .filter_map(|reply| reply.throttle_time_ms?.0.try_into().ok());
            self.throttle_ms = pauses.max().unwrap_or(0);
            for (reply, partitions) in replies.into_iter().zip(by_leader.values()) {
                check_stored(&reply?, partitions)?;
            }
            Ok(())
        })
    }

    fn take_pause(&mut self) -> Option<Pause> {
        let millis = std::mem::take(&mut self.throttle_ms);
        (millis > 0).then(|| {
            let reason = format!("a quota of the broker demands a pause of {millis} ms");
            Pause::new(reason, tokio::time::sleep(Duration::from_millis(millis)))
        })
    }
}

impl Kafka {
    /// Divides a batch among the current leaders, and connects to them. With outdated leaders, a part of the batch
    /// would fail, and the retry would repeat the rest.
    async fn route<'a>(
        &mut self,
        batch: &[&'a Message],
    ) -> Result<BTreeMap<Int32, Partitions<'a>>, Failure> {
        let (brokers, partitions) = self.metadata().await?;
        let hash_without_key = random::u32();
        let mut by_leader: BTreeMap<Int32, Partitions<'a>> = BTreeMap::new();
        for message in batch {
            let hash = key_of(message).map_or(hash_without_key, murmur2) & 0x7fff_ffff;
            let partition = partitions
                .get(hash as usize % partitions.len())
                .expect("a remainder is below the count");
            let share = by_leader.entry(partition.leader_id).or_default();
            share
                .entry(partition.partition_index)
                .or_default()
                .push(message);
        }
        for id in by_leader.keys() {
            if !self.leaders.contains_key(id) {
                let leader = brokers
                    .iter()
                    .find(|broker| broker.node_id == *id)
                    .ok_or("a partition has no leader")?;
                let host = &leader.host.0;
                let port = leader.port.0.try_into()?;
                let opened = self.login.open(host, port).await;
                let opened = opened
                    .map_err(|error| format!("connect to the leader {host}:{port}: {error}"))?;
                self.leaders.insert(*id, opened);
            }
        }
        Ok(by_leader)
    }

    /// Returns the brokers, and the partitions of the topic in their order: at least one.
    async fn metadata(
        &self,
    ) -> Result<(Vec<MetadataResponseBroker>, Vec<MetadataResponsePartition>), Failure> {
        let name = &self.topic;
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic {
                name: String_(name.clone()),
            }]),
            allow_auto_topic_creation: Some(Boolean(false)),
        };
        let mut reply = self.bootstrap.request(request).await?;
        let mut topic = reply.topics.pop().ok_or("the reply has no topic")?;
        topic.partitions.sort_by_key(|one| one.partition_index);
        match topic.error {
            None if !topic.partitions.is_empty() => Ok((reply.brokers, topic.partitions)),
            None | Some(ErrorCode::UnknownTopicOrPartition) => {
                Err(format!("the topic {name} does not exist").into())
            }
            Some(code) => Err(format!("the broker returned {code} for the topic {name}").into()),
        }
    }

    /// Appends the messages of each partition atomically.
    async fn produce(
        &self,
        leader: Int32,
        partitions: &Partitions<'_>,
    ) -> Result<ProduceResponse, Failure> {
        let now_ms = self.clock.now().as_millis().try_into()?;
        let data = partitions
            .iter()
            .map(|(index, messages)| ProduceRequestPartitionData {
                index: *index,
                records: records(messages, now_ms),
            });
        let request = ProduceRequest {
            transactional_id: NullableString(None),
            acks: Int16(-1),
            timeout_ms: Int32(STEP_TIMEOUT.as_millis().try_into()?),
            topic_data: vec![ProduceRequestTopicData {
                name: String_(self.topic.clone()),
                partition_data: data.collect(),
            }],
        };
        let broker = self.leaders.get(&leader).expect("`route` has connected");
        Ok(broker.request(request).await?)
    }
}

fn key_of(message: &Message) -> Option<&[u8]> {
    Some(message.key.as_bytes()).filter(|key| !key.is_empty())
}

fn records(messages: &[&Message], now_ms: i64) -> Records {
    let records: Vec<_> = messages
        .iter()
        .zip(0..)
        .map(|(message, offset_delta)| Record {
            key: key_of(message).map(Vec::from),
            value: Some(message.body.to_vec()),
            headers: Vec::new(),
            offset_delta,
            timestamp_delta: 0,
        })
        .collect();
    Records(vec![RecordBatch {
        base_offset: 0,
        partition_leader_epoch: 0,
        last_offset_delta: records.last().map_or(0, |last| last.offset_delta),
        first_timestamp: now_ms,
        max_timestamp: now_ms,
        // The producer is not idempotent.
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        records: ControlBatchOrRecords::Records(records),
        compression: RecordBatchCompression::NoCompression,
        is_transactional: false,
        timestamp_type: RecordBatchTimestampType::CreateTime,
    }])
}

/// Checks that a reply acknowledges each partition.
fn check_stored(reply: &ProduceResponse, partitions: &Partitions<'_>) -> Result<(), Failure> {
    for index in partitions.keys() {
        let mut results = reply
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses);
        let result = results.find(|result| result.index == *index);
        if let Some(code) = result.ok_or("the reply omits a partition")?.error {
            return Err(format!("the broker returned {code} for partition {}", index.0).into());
        }
    }
    Ok(())
}

/// Computes the 32-bit `MurmurHash2` with Kafka's seed.
fn murmur2(key: &[u8]) -> u32 {
    let multiply = |value: u32| value.wrapping_mul(0x5bd1_e995);
    let mut hash = 0x9747_b28c ^ u32::try_from(key.len()).unwrap_or(u32::MAX);
    let (words, tail) = key.as_chunks();
    for word in words {
        let mixed = multiply(u32::from_le_bytes(*word));
        hash = multiply(hash) ^ multiply(mixed ^ (mixed >> 24));
    }
    if !tail.is_empty() {
        let word = tail
            .iter()
            .rfold(0, |word, byte| (word << 8) | u32::from(*byte));
        hash = multiply(hash ^ word);
    }
    hash = multiply(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_is_that_of_the_java_client() {
        let hashes = ["21", "abc", "foobar"].map(|key| murmur2(key.as_bytes()).cast_signed());
        assert_eq!(hashes, [-973_932_308, 479_470_107, -790_332_482]);
    }
}
