//! Samples of the use of disks and buckets, in work records of the root group.
//!
//! Each record holds one sample as JSON. The records form rings with different intervals, in which a sample
//! replaces the one of the previous round. So the history never exceeds 64 records of 12 KiB, nothing is ever
//! deleted or edited, and two writers cannot damage it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_admin_api::status::{ClusterStatus, DiskStatus, MetaRows};
use cairn_cluster_client::{Buckets, MetaClient, QueryError, WorkRecords};
use cairn_types::cluster::DiskState;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::trend::Trend;

const PREFIX: &str = "usage/";

const HOUR_MS: u64 = 60 * 60 * 1000;

/// Hours between two samples, and number of records, of each ring. They cover a day, four weeks and 48 weeks.
const RINGS: [(u64, u64); 3] = [(2, 12), (24, 28), (14 * 24, 24)];

/// Maximum length of a record in bytes.
const RECORD_LEN_MAX: usize = 12 << 10;

/// Maximum number of buckets in a sample. The largest ones are kept.
const BUCKETS_MAX: usize = 300;

/// Timeout for reading the history.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Use of disks and buckets at one time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// Time in milliseconds since 1970.
    pub time_ms: u64,
    /// Used bytes by class of disks, without the classes that had data on a disk that was not in service.
    pub disks: BTreeMap<String, u64>,
    /// Size of the metadata on the fullest of its disks; `None` in the samples of earlier releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<u64>,
    /// Stored bytes and current objects by the id of the bucket, so that a later namesake gets no history.
    pub buckets: BTreeMap<u64, (u64, u64)>,
}

impl Sample {
    /// Encodes the sample with as many of the largest buckets as fit; `None` if even the disks do not fit.
    fn into_record(mut self) -> Option<Bytes> {
        let mut buckets: Vec<_> = std::mem::take(&mut self.buckets).into_iter().collect();
        buckets.sort_by_key(|(_, usage)| Reverse(*usage));
        (0..=BUCKETS_MAX).rev().step_by(20).find_map(|count| {
            self.buckets = buckets.iter().take(count).copied().collect();
            let record = serde_json::to_vec(&self).ok()?;
            (record.len() <= RECORD_LEN_MAX).then(|| record.into())
        })
    }
}

/// Returns the samples of the past, oldest first; `None` if the root group does not respond in time.
pub fn read(meta: &MetaClient) -> BoxFuture<'_, Option<Vec<Sample>>> {
    Box::pin(async move {
        let stored = timeout(READ_TIMEOUT, load(meta)).await.ok()?.ok()?;
        let now = meta.clock().now().as_millis();
        let mut samples: Vec<Sample> = stored.into_values().collect();
        samples.retain(|sample| sample.time_ms < now);
        samples.sort_by_key(|sample| sample.time_ms);
        samples.dedup_by_key(|sample| sample.time_ms);
        Some(samples)
    })
}

/// Stores a sample in each ring that has none for its current interval.
pub(crate) async fn record(meta: &MetaClient, status: &ClusterStatus) -> Result<(), ChangeError> {
    let time_ms = meta.clock().now().as_millis();
    let names = due_records(&load(meta).await?, time_ms);
    if names.is_empty() {
        return Ok(());
    }
    let classes = classes_of(&status.disks).into_iter();
    let complete = classes.filter(|class| !class.is_incomplete);
    let sample = Sample {
        time_ms,
        disks: complete.map(|one| (one.class, one.used_bytes)).collect(),
        metadata: status.fullest_meta_disk().map(|(_, rows)| rows.used_bytes),
        buckets: count_buckets(&Buckets::new(meta.clone())).await?,
    };
    let too_long = || ChangeError::refused("there are too many classes of disks");
    let record = sample.into_record().ok_or_else(too_long)?;
    let records = WorkRecords::new(meta.clone());
    for name in names {
        records.put(&name, record.clone()).await?;
    }
    Ok(())
}

/// Returns the samples by the names of their records. A record that cannot be parsed counts as absent.
async fn load(meta: &MetaClient) -> Result<BTreeMap<String, Sample>, QueryError> {
    let records = WorkRecords::new(meta.clone())
        .list(PREFIX)
        .await?
        .into_iter();
    let samples =
        records.filter_map(|one| Some((one.name, serde_json::from_slice(&one.value).ok()?)));
    Ok(samples.collect())
}

fn due_records(stored: &BTreeMap<String, Sample>, now_ms: u64) -> Vec<String> {
    let due = RINGS.into_iter().filter_map(|(hours, len)| {
        let interval = |time_ms: u64| time_ms / (hours * HOUR_MS);
        let name = format!("{PREFIX}{hours}h/{}", interval(now_ms) % len);
        let recorded = stored.get(&name).map(|sample| interval(sample.time_ms));
        (recorded != Some(interval(now_ms))).then_some(name)
    });
    due.collect()
}

async fn count_buckets(buckets: &Buckets) -> Result<BTreeMap<u64, (u64, u64)>, ChangeError> {
    let mut usage = BTreeMap::new();
    for (entry, counters) in buckets.counted().await? {
        usage.insert(
            entry.bucket.get(),
            (counters.stored_bytes(), counters.objects),
        );
    }
    Ok(usage)
}

/// Space on the disks of one class, in the format of `cairn admin capacity --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// Class of the disks; empty for the default class.
    pub class: String,
    /// Bytes of shards in use, including parity.
    pub used_bytes: u64,
    /// Free bytes on the disks that stay in use.
    pub available_bytes: u64,
    /// Whether `used_bytes` lacks the data of disks that are not in service.
    pub is_incomplete: bool,
    /// Course of `used_bytes`; `None` if the history cannot be read.
    pub trend: Option<Trend>,
    /// Space of the metadata, which serves all classes. Only the first class has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<MetaCapacity>,
}

/// Space on the fullest disk of the metadata. Each of these disks holds all of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaCapacity {
    /// Directory of the metadata, in a cluster after `NODE:`.
    pub disk: String,
    /// Use and room.
    #[serde(flatten)]
    pub rows: MetaRows,
    /// Course of `used_bytes`; `None` if the history cannot be read.
    pub trend: Option<Trend>,
}

/// Sums the disks by class, because free space of one class is of no use to another.
pub fn classes_of(disks: &[DiskStatus]) -> Vec<Capacity> {
    let mut classes: BTreeMap<&str, Capacity> = BTreeMap::new();
    for disk in disks {
        let sum = classes.entry(&disk.class).or_default();
        sum.class.clone_from(&disk.class);
        sum.used_bytes = sum.used_bytes.saturating_add(disk.live_bytes);
        let stays_in_use = disk
            .known_condition()
            .is_some_and(|condition| match condition {
                DiskState::In | DiskState::Slow | DiskState::Full => true,
                DiskState::ReadOnly | DiskState::Failed | DiskState::Gone | DiskState::Draining => {
                    false
                }
            });
        if stays_in_use {
            sum.available_bytes = sum.available_bytes.saturating_add(disk.available_bytes);
        }
        sum.is_incomplete |= disk.affected_blobs != Some(0);
    }
    classes.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn years_of_samples_fit_into_64_records_that_thin_out_with_age() {
        let mut stored = BTreeMap::new();
        let mut writes = 0;
        let hours = 700 * 24;
        for time_ms in (0..hours).map(|hour| hour * HOUR_MS) {
            for name in due_records(&stored, time_ms) {
                writes += 1;
                stored.insert(
                    name,
                    Sample {
                        time_ms,
                        ..Sample::default()
                    },
                );
            }
        }
        assert_eq!((stored.len(), writes), (64, 700 * 12 + 700 + 50));
        let oldest = stored.values().map(|sample| sample.time_ms).min().unwrap();
        assert_eq!(hours - oldest / HOUR_MS, 48 * 7 * 24);
    }

    #[test]
    fn record_keeps_the_largest_buckets_within_its_limit() {
        for (base, kept) in [(1 << 40, BUCKETS_MAX), (u64::MAX - 5000, 240)] {
            let sample = Sample {
                buckets: (0..5000).map(|id| (id, (base + id, base))).collect(),
                ..Sample::default()
            };
            let record = sample.into_record().unwrap();
            assert!(record.len() <= RECORD_LEN_MAX);
            let ids = serde_json::from_slice::<Sample>(&record).unwrap().buckets;
            assert!(ids.into_keys().eq((0..5000).skip(5000 - kept)), "{base}");
        }
    }

    #[test]
    fn stored_form_stays_readable() {
        let record = r#"{"time_ms":5,"disks":{"":9},"buckets":{"3":[7,1]},"later":true}"#;
        let sample: Sample = serde_json::from_str(record).unwrap();
        assert_eq!(
            (sample.time_ms, sample.disks[""], sample.buckets[&3]),
            (5, 9, (7, 1))
        );
    }
}
