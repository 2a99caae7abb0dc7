//! Conversion of blobs to the pool of their storage class: the blobs that are due, and the work records
//! through which `cairn admin convert` and the worker communicate.
//!
//! No record is read, changed and stored by two writers, so no update is lost. The admin API or the planner stores a
//! [`Conversion`] under a new name to request it, and the admin API deletes that record to cancel it. The worker
//! stores the [`Journal`], and deletes a request once the journal lists it as finished. Releases may add fields, so
//! every field has a default.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, MutateError, QueryError, ShardClient, WorkRecords};
use cairn_runtime::random;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, DiskId, GroupId, PlacementGroupId, PoolId};
use cairn_types::namespace::data::BlobEntry;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::placement::FREE_MIN_PERCENT;
use crate::reports::Census;

/// Prefix of the names of all records.
const RECORDS: &str = "convert/";

/// Prefix of the names of requests, which the id follows.
const REQUESTS: &str = "convert/request/";

const JOURNAL: &str = "convert/journal";

/// Number of finished conversions that the journal keeps.
const MAX_FINISHED: usize = 100;

/// Maximum number of blobs per query.
const PAGE_LEN: u32 = 500;

/// Conversion of one bucket or of all, in the format of `cairn admin convert --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Conversion {
    /// Unique id. Conversions run in the order of their ids, the automatic ones last.
    pub id: String,
    /// Name of the bucket; `None` for all buckets.
    pub bucket: Option<String>,
    /// Id of the bucket; `None` for all buckets.
    pub bucket_id: Option<u64>,
    /// Whether the cluster has requested the conversion by itself, after it has grown.
    pub is_automatic: bool,
    /// Stage of the work.
    pub state: ConversionState,
    /// Blobs that had to be converted when they were counted.
    pub due: Amount,
    /// Blobs that were converted, or deleted during their conversion.
    pub converted: Amount,
    /// Blobs that stay where they are, because the write pool would protect them less.
    pub kept: Amount,
    /// Blobs that could not be converted, usually because they are unreadable.
    pub failed: Amount,
    /// Reason for a delay or for the latest failure; may be empty.
    pub note: String,
}

/// Stage of a conversion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConversionState {
    /// The work has not begun.
    #[default]
    Queued,
    /// The blobs are being counted.
    Counting,
    /// The blobs are being re-encoded.
    Converting,
    /// All blobs were visited.
    Done,
    /// The operator has cancelled the conversion. Never stored.
    Cancelled,
}

/// Number and length of blobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Amount {
    /// Number of blobs.
    pub blobs: u64,
    /// Object bytes in the blobs, without parity.
    pub bytes: u64,
}

/// State of the worker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Journal {
    /// Conversion that the worker began last, unless it is finished. It may have been cancelled since.
    pub current: Option<Conversion>,
    /// Write pool for which `current` was counted.
    pub pool: u32,
    /// Pools of the mapped storage classes for which `current` was counted, by the name of the class.
    pub class_pools: BTreeMap<String, u32>,
    /// Id of the first blob that `current` has not visited in its present stage; empty at the start.
    pub position: String,
    /// Latest finished conversions, oldest first.
    pub finished: Vec<Conversion>,
    /// End of the latest conversion of all buckets without failures, in milliseconds since 1970; 0 before the first.
    pub all_converted_ms: u64,
}

/// Contents of all records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Conversions {
    /// Requests in the order of their ids, as they were stored.
    pub requests: Vec<Conversion>,
    /// State of the worker.
    pub journal: Journal,
}

/// Pools that blobs are converted to, by storage class.
pub struct Destinations<'a> {
    layout: &'a Layout,
    /// One group of each class's pool. New blobs go to the groups that are not poorly spread, and these are all spread
    /// equally well.
    groups: BTreeMap<StorageClass, PlacementGroupId>,
    /// Whether the blobs of retiring groups are due also within the pool of their class.
    empties_retiring: bool,
}

impl<'a> Destinations<'a> {
    /// Looks up the pools of all storage classes. Blobs whose pool `is_wanted` rejects are not due.
    pub fn new(layout: &'a Layout, is_wanted: impl Fn(PoolId) -> bool) -> Self {
        let groups = StorageClass::ALL.into_iter().filter_map(|class| {
            let pool = layout.pool_of(class);
            let mut groups = layout.active_groups(pool).iter();
            let group = groups.find(|group| !layout.is_poorly_spread(**group))?;
            is_wanted(pool).then_some((class, *group))
        });
        Self {
            layout,
            groups: groups.collect(),
            empties_retiring: false,
        }
    }

    /// Makes the blobs of retiring groups due, also if they are in the pool of their class.
    #[must_use]
    pub fn emptying_retiring(mut self) -> Self {
        self.empties_retiring = true;
        self
    }

    /// Returns the topology that the pools were looked up in.
    pub fn layout(&self) -> &'a Layout {
        self.layout
    }

    /// Whether a placement group can have blobs that are due.
    pub fn may_have_due(&self, group: &PlacementGroup) -> bool {
        self.groups
            .keys()
            .any(|class| self.accepts(*class, group.id))
    }

    /// Whether a blob has to leave its group, and may be re-encoded to the pool of its class.
    pub fn is_due(&self, entry: &BlobEntry) -> bool {
        self.accepts(entry.storage_class, entry.extent.blob.placement_group())
    }

    fn accepts(&self, class: StorageClass, from: PlacementGroupId) -> bool {
        let to = self.groups.get(&class);
        let is_retiring = self.empties_retiring && self.layout.is_retiring(from);
        (is_retiring || !self.layout.is_home(class, from))
            && to.is_some_and(|to| self.layout.may_recode(class, *to, from))
    }
}

impl Amount {
    /// Counts one more blob.
    pub fn add(&mut self, entry: &BlobEntry) {
        self.blobs += 1;
        self.bytes += entry.extent.plain_len;
    }
}

impl Conversion {
    /// Returns an id for a conversion that is requested now.
    pub fn new_id(now: Timestamp) -> String {
        format!("{:012x}{:08x}", now.as_millis(), random::u32())
    }

    /// Returns whether the blob belongs to a bucket of this conversion.
    pub fn covers(&self, entry: &BlobEntry) -> bool {
        self.bucket_id.is_none_or(|id| id == entry.bucket.get())
    }

    /// Counts the blobs of the page at `from` as due or kept. Returns the start of the next page.
    ///
    /// # Errors
    /// When a data group does not reply.
    pub async fn count_page(
        &mut self,
        blobs: &Blobs,
        layout: &Layout,
        from: BlobId,
    ) -> Result<Option<BlobId>, QueryError> {
        let homes = layout.written_pools();
        let is_selected = |group: &PlacementGroup| homes.iter().any(|home| *home != group.pool);
        let (mut entries, next) = page(blobs, layout, is_selected, from).await?;
        entries.retain(|entry| self.covers(entry));
        let destinations = Destinations::new(layout, |_| true);
        for entry in &entries {
            if destinations.is_due(entry) {
                self.due.add(entry);
            } else if !layout.is_home(entry.storage_class, entry.extent.blob.placement_group()) {
                self.kept.add(entry);
            }
        }
        Ok(next)
    }

    /// Stores the conversion as a request.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn request(&self, records: &WorkRecords) -> Result<(), MutateError> {
        records.put(&self.request_name(), encode(self)).await
    }

    /// Deletes the request of the conversion.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn withdraw(&self, records: &WorkRecords) -> Result<(), MutateError> {
        records.delete(&self.request_name()).await
    }

    fn request_name(&self) -> String {
        format!("{REQUESTS}{}", self.id)
    }
}

impl Journal {
    /// Records the pools that blobs are converted to. Returns whether they have changed.
    pub fn update_pools(&mut self, layout: &Layout) -> bool {
        let mapped =
            |class: StorageClass| Some((class.name().to_owned(), layout.mapped_pool(class)?.get()));
        let class_pools = StorageClass::ALL.into_iter().filter_map(mapped).collect();
        let pool = layout.topology().write_pool.get();
        let has_changed = self.pool != pool || self.class_pools != class_pools;
        self.pool = pool;
        self.class_pools = class_pools;
        has_changed
    }

    /// Records the end of the current conversion.
    pub fn finish(&mut self, conversion: Conversion, now: Timestamp) {
        if conversion.bucket_id.is_none() && conversion.failed.blobs == 0 {
            self.all_converted_ms = now.as_millis();
        }
        self.current = None;
        self.finished.push(conversion);
    }

    /// Returns whether all blobs were converted to `write_pool` after the census had begun, so that the census
    /// shows them in pools that they have left.
    pub fn outdates(&self, census: &Census, write_pool: PoolId) -> bool {
        self.pool == write_pool.get() && census.started_ms < self.all_converted_ms
    }

    /// Returns whether the conversion with this id is finished.
    pub fn has_finished(&self, id: &str) -> bool {
        self.finished.iter().any(|done| done.id == id)
    }

    /// Stores the journal, without its oldest finished conversions if there are too many.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store(&mut self, records: &WorkRecords) -> Result<(), MutateError> {
        let excess = self.finished.len().saturating_sub(MAX_FINISHED);
        self.finished.drain(..excess);
        records.put(JOURNAL, encode(self)).await
    }
}

impl Conversions {
    /// Reads all records with one query. Ignores records that are not valid.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn load(records: &WorkRecords) -> Result<Self, QueryError> {
        let mut all = Self::default();
        for record in records.list(RECORDS).await? {
            if record.name == JOURNAL {
                all.journal = serde_json::from_slice(&record.value).unwrap_or_default();
            } else if record.name.starts_with(REQUESTS) {
                let request = serde_json::from_slice::<Conversion>(&record.value);
                all.requests.extend(request.ok());
            }
        }
        Ok(all)
    }

    /// Returns the requested conversions that are not finished, with their progress, in the order in which
    /// they run.
    pub fn unfinished(&self) -> Vec<Conversion> {
        let open = self.requests.iter();
        let open = open.filter(|request| !self.journal.has_finished(&request.id));
        let open = open.map(|request| {
            let current = self.journal.current.as_ref();
            let progress = current.filter(|current| current.id == request.id);
            Conversion {
                is_automatic: request.is_automatic,
                ..progress.unwrap_or(request).clone()
            }
        });
        let mut unfinished: Vec<Conversion> = open.collect();
        unfinished.sort_by_key(|conversion| conversion.is_automatic);
        unfinished
    }
}

/// Returns the reason why no blob may be re-encoded now, if there is one.
pub fn obstacle(layout: &Layout, shards: &ShardClient) -> Option<String> {
    if layout.controls().is_repair_paused {
        return Some("repair is paused".to_owned());
    }
    pool_obstacle(layout, shards, layout.topology().write_pool)
}

/// Returns the reason why no blob may be converted to this pool now, if there is one.
pub fn pool_obstacle(layout: &Layout, shards: &ShardClient, pool: PoolId) -> Option<String> {
    let mut groups = layout.groups(layout.active_groups(pool));
    let profile = layout.pool(pool)?.profile;
    let find_obstacle = |members: &[DiskId]| {
        let doubtful = members
            .iter()
            .filter(|disk| shards.is_doubtful(**disk))
            .count();
        // The copy would then go to a fallback group.
        let lacks_quorum =
            doubtful > 0 && members.len() - doubtful < layout.write_quorum(profile, members);
        let is_obstacle = |disk: &DiskId| {
            !shards.is_writable(*disk) || (lacks_quorum && shards.is_doubtful(*disk))
        };
        members.iter().copied().find(is_obstacle)
    };
    let disk = groups.find_map(|group| find_obstacle(&group.members))?;
    Some(format!("waiting until disk {disk} can be written to"))
}

/// Returns the reason why an automatic conversion must leave the free space to the clients, if there is one. The new
/// profile may take more space than the old one.
pub fn space_obstacle(layout: &Layout, shards: &ShardClient) -> Option<String> {
    let groups = layout.groups(layout.preferred_groups(layout.topology().write_pool));
    let mut members = groups.flat_map(|group| &group.members);
    let disk = members.find(|disk| {
        let free_bytes = shards.available_bytes(**disk);
        free_bytes.is_some_and(|free_bytes| is_nearly_full(shards.live_bytes(**disk), free_bytes))
    })?;
    Some(format!(
        "waiting for room on disk {disk}; `cairn admin convert --all` goes on anyway"
    ))
}

fn is_nearly_full(live_bytes: u64, free_bytes: u64) -> bool {
    free_bytes < live_bytes.saturating_add(free_bytes) / 100 * FREE_MIN_PERCENT
}

/// Returns the advice to convert, if the census has found blobs of an earlier write pool that can be
/// converted.
pub fn offer(layout: &Layout, census: &Census) -> Option<String> {
    let profile = layout.pool(layout.topology().write_pool)?.profile;
    let used = census.placement_groups.iter().filter(|one| one.blobs > 0);
    let mut groups =
        used.filter_map(|one| layout.placement_group(PlacementGroupId::new(one.group)));
    let destinations = Destinations::new(layout, |_| true);
    let earlier = groups.find_map(|group| {
        let pool = layout.pool(group.pool)?;
        let is_earlier = !pool.is_fallback && pool.disk_class.is_none() && pool.profile != profile;
        let is_due = is_earlier
            && !layout.is_outgrown(group)
            && destinations.accepts(StorageClass::Standard, group.id);
        is_due.then_some(pool.profile)
    })?;
    Some(format!(
        "new objects are stored as {profile}, some older ones as {earlier}: `cairn admin convert --all` re-encodes them"
    ))
}

/// Returns the page of referenced blobs at or after `from` in the selected placement groups, and the start of
/// the next page. A page has blobs of one placement group only, and may be empty. A shared blob has one entry
/// for each storage class among its versions.
///
/// # Errors
/// When a data group does not reply.
pub async fn page(
    blobs: &Blobs,
    layout: &Layout,
    is_selected: impl Fn(&PlacementGroup) -> bool,
    from: BlobId,
) -> Result<(Vec<BlobEntry>, Option<BlobId>), QueryError> {
    let Some(from) = first_position(layout, &is_selected, from) else {
        return Ok((Vec::new(), None));
    };
    let (entries, next) = blobs.page(from.group(), from, PAGE_LEN).await?;
    let next = next.or_else(|| {
        let last = BlobId::new(from.placement_group(), from.group(), u64::MAX, u32::MAX);
        let after = BlobId::from_bits(last.get().checked_add(1)?);
        first_position(layout, &is_selected, after)
    });
    Ok((entries.into_iter().flat_map(by_class).collect(), next))
}

fn by_class(entry: BlobEntry) -> Vec<BlobEntry> {
    let mut entries: Vec<BlobEntry> = Vec::new();
    for storage_class in entry.sharers.iter().map(|sharer| sharer.storage_class) {
        if entries
            .iter()
            .chain([&entry])
            .all(|one| one.storage_class != storage_class)
        {
            entries.push(BlobEntry {
                storage_class,
                ..entry.clone()
            });
        }
    }
    entries.push(entry);
    entries
}

/// Returns the lowest id, from `from` on, that a blob of a data group in a selected placement group can have.
fn first_position(
    layout: &Layout,
    is_selected: impl Fn(&PlacementGroup) -> bool,
    from: BlobId,
) -> Option<BlobId> {
    let topology = layout.topology();
    let groups = topology.placement_groups.iter();
    let mut groups =
        groups.filter(|group| group.id >= from.placement_group() && is_selected(group));
    groups.find_map(|group| {
        let is_ahead =
            |data: &&GroupId| (group.id, **data) >= (from.placement_group(), from.group());
        let data = topology.data_groups.iter().find(is_ahead)?;
        Some(from.max(BlobId::new(group.id, *data, 0, 0)))
    })
}

fn encode(value: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(value);
    json.expect("a record has only strings for keys").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_nearly_full_above_85_percent_of_what_it_can_hold() {
        for (live_bytes, free_bytes, expected) in
            [(0, 100, false), (8500, 1500, false), (8600, 1400, true)]
        {
            assert_eq!(is_nearly_full(live_bytes, free_bytes), expected);
        }
    }

    #[test]
    fn automatic_conversion_runs_last_until_an_operator_takes_it_over() {
        let conversion = |id: &str, is_automatic| Conversion {
            id: id.to_owned(),
            is_automatic,
            ..Conversion::default()
        };
        let mut all = Conversions::default();
        all.journal.current = Some(conversion("1", true));
        all.requests = vec![conversion("1", true), conversion("2", false)];
        let automatic_last = [conversion("2", false), conversion("1", true)];
        assert_eq!(all.unfinished(), automatic_last);

        all.requests = vec![conversion("1", false), conversion("2", false)];
        assert_eq!(all.unfinished(), all.requests);
    }
}
