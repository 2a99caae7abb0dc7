//! Kafka producer with `acks=all`. The key of a message selects its partition as in Kafka's Java client.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{SharedClock, random};
use futures::future::try_join_all;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use tokio::sync::OnceCell;

use super::{CLIENT_NAME, Connection, Failure, Sending, Server};
use crate::Message;

/// Time for which the library repeats a request, for example after a change of the leader.
const RETRY_TIMEOUT: Duration = Duration::from_millis(500);

struct Kafka {
    client: Client,
    topic: String,
    /// Clients by partition number, at least one. Each has a socket, so it is created at its first use.
    partitions: Vec<OnceCell<PartitionClient>>,
    clock: SharedClock,
}

pub(super) async fn connect(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let mut builder = ClientBuilder::new(vec![server.address.authority()])
        .client_id(CLIENT_NAME)
        .backoff_config(BackoffConfig {
            deadline: Some(RETRY_TIMEOUT),
            ..BackoffConfig::default()
        });
    if let Some(tls) = &server.credentials.tls {
        builder = builder.tls_config(Arc::clone(tls));
    }
    if let Some((user, password)) = server.username().zip(server.secret()) {
        let login = Credentials::new(user.to_owned(), password.to_owned());
        builder = builder.sasl_config(match &*server.setting("sasl_mechanism").to_lowercase() {
            "scram-sha-256" => SaslConfig::ScramSha256(login),
            "scram-sha-512" => SaslConfig::ScramSha512(login),
            _ => SaslConfig::Plain(login),
        });
    }
    let client = builder.build().await?;
    let name = server.setting("topic");
    let mut topics = client.list_topics().await?.into_iter();
    let topic = topics
        .find(|topic| topic.name == name && !topic.partitions.is_empty())
        .ok_or_else(|| format!("the topic {name} does not exist, or the user may not access it"))?;
    Ok(Box::new(Kafka {
        client,
        partitions: topic.partitions.iter().map(|_| OnceCell::new()).collect(),
        topic: topic.name,
        clock: Arc::clone(&server.receiver.clock),
    }))
}

impl Connection for Kafka {
    fn send<'a>(&'a mut self, batch: &'a [&'a Message], _: &'a mut usize) -> Sending<'a> {
        Box::pin(async move {
            let now = DateTime::from_timestamp_millis(self.clock.now().as_millis().try_into()?);
            let hash_without_key = random::u32();
            let mut by_partition: BTreeMap<usize, Vec<Record>> = BTreeMap::new();
            for message in batch {
                let key = Some(message.key.as_bytes()).filter(|key| !key.is_empty());
                let hash = key.map_or(hash_without_key, murmur2) & 0x7fff_ffff;
                let records = by_partition.entry(hash as usize % self.partitions.len());
                records.or_default().push(Record {
                    key: key.map(Vec::from),
                    value: Some(message.body.to_vec()),
                    headers: BTreeMap::new(),
                    timestamp: now.unwrap_or_default(),
                });
            }
            let requests = by_partition
                .into_iter()
                .map(|(number, records)| self.produce(number, records));
            try_join_all(requests).await.map(drop)
        })
    }
}

impl Kafka {
    /// Appends records to a partition atomically.
    async fn produce(&self, number: usize, records: Vec<Record>) -> Result<(), Failure> {
        let slot = self
            .partitions
            .get(number)
            .expect("a remainder is below the count");
        let number = number.try_into()?;
        let open = || {
            self.client
                .partition_client(self.topic.clone(), number, UnknownTopicHandling::Error)
        };
        let partition = slot.get_or_try_init(open).await?;
        partition
            .produce(records, Compression::NoCompression)
            .await?;
        Ok(())
    }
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
