//! Lists the points at a place by history.

use std::fmt::Write;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cairn_admin_api::units::{Size, Time, counted, objects_or_parts};
use cairn_census::history::Cause;
use cairn_crypto::KeyRing;
use cairn_meta::BackupStore;
use cairn_types::id::ClusterId;
use futures::future::LocalBoxFuture;

use crate::archive::Archive;
use crate::archive::inventory::{Inventory, KnownSizes};
use crate::archive::point::{Lineage, Point, PointId};
use crate::error::Error;

/// Time from a point to the arrival of its file beyond which the list shows both.
const LATE_MS: u64 = 60 * 60 * 1000;

/// Histories that have backups at a place, in the order of their last points.
pub(crate) struct Histories {
    pub(super) place: String,
    pub(super) all: Vec<HistoryPoints>,
}

pub(super) struct HistoryPoints {
    pub(super) archive: Archive,
    /// Numbers of the points, oldest first.
    pub(super) numbers: Vec<u64>,
    /// Number of the point that was written last, even if its file is gone; 0 if there never was one.
    pub(super) last: u64,
    /// Origin according to the newest readable point.
    pub(super) lineage: Lineage,
    /// Size and number of objects of the newest readable point.
    pub(super) size: Option<String>,
    /// Whether the newest readable point is known to have no objects.
    pub(super) is_empty: bool,
}

/// Output of `cairn restore --list`.
pub struct PointListing {
    /// Description of the place and its histories, for standard error. No line of it begins with a digit.
    pub notes: String,
    /// One line for each point, oldest first, for standard output. Scripts read the columns: the number, the time,
    /// `server` with the store's id, and the size.
    pub lines: Vec<String>,
    /// Whether the points are of more than one history.
    pub has_several_histories: bool,
}

/// Lists the points of all histories at a place.
///
/// # Errors
/// When the place cannot be read, or has no point.
pub fn list<'a>(
    store: &'a Arc<dyn BackupStore>,
    keys: &'a KeyRing,
) -> LocalBoxFuture<'a, Result<PointListing>> {
    Box::pin(async move { Histories::read(store, keys).await?.list().await })
}

/// Whether a place has folders of a server other than `own`; `false` if the place cannot be listed.
pub async fn has_other_server(
    store: &Arc<dyn BackupStore>,
    keys: &KeyRing,
    own: ClusterId,
) -> bool {
    let archives = Archive::find(store, keys).await.unwrap_or_default();
    archives.iter().any(|archive| archive.cluster != own)
}

impl Histories {
    /// Reads the place. Fails if it has no point.
    pub(crate) async fn read(store: &Arc<dyn BackupStore>, keys: &KeyRing) -> Result<Self> {
        let place = store.location();
        let reading = async {
            let mut all = Vec::new();
            for archive in Archive::find(store, keys).await? {
                all.push(HistoryPoints::read(archive).await?);
            }
            Ok::<_, Error>(all)
        };
        let all = reading.await;
        let mut all =
            all.with_context(|| format!("cannot read the backup at {place} as this user"))?;
        ensure!(
            all.iter().any(|history| !history.numbers.is_empty()),
            "found no backup at {place}: name the place that was the store's backup.destination"
        );
        all.sort_by_key(|history| history.last);
        Ok(Self { place, all })
    }

    async fn list(&self) -> Result<PointListing> {
        let mut notes = format!(
            "Backups at {}. --point takes a number or a time, which is in UTC.\n",
            self.place
        );
        let has_points = |history: &&HistoryPoints| !history.numbers.is_empty();
        let has_several = self.all.iter().filter(has_points).count() > 1;
        let mut lines = Vec::new();
        let mut ordinal = 0;
        for history in &self.all {
            let inventory = Inventory::take(&history.archive).await?;
            if history.last == 0 && inventory.len_bytes() == 0 {
                continue;
            }
            ordinal += 1;
            let label = has_several.then(|| format!("history {ordinal}"));
            let heading = label.as_ref().map(|label| format!("[{label}] "));
            writeln!(
                notes,
                "\n{}{}",
                heading.unwrap_or_default(),
                self.title(history)
            )?;
            writeln!(notes, "{}", history.describe_folder(&inventory))?;
            let mut sizes = KnownSizes::default();
            for &number in &history.numbers {
                let (time_ms, mut contents) = match history.archive.point(number).await {
                    Ok(mut point) => {
                        // The list must also work with a place that fails in part.
                        if history
                            .archive
                            .confirm_point_lock(&mut point)
                            .await
                            .is_err()
                        {
                            point.lock.until_ms = None;
                        }
                        (point.time_ms, contents(point, &inventory, &mut sizes).await)
                    }
                    Err(error) => (number, error.to_string()),
                };
                if let Some(label) = &label {
                    write!(contents, "  [{label}]")?;
                }
                let server = history.archive.cluster;
                let line = format!("{number}  {}  server {server}  {contents}", Time(time_ms));
                lines.push((number, line));
            }
        }
        lines.sort_by_key(|(number, _)| *number);
        let lines = lines.into_iter().map(|(_, line)| line).collect();
        Ok(PointListing {
            notes,
            lines,
            has_several_histories: has_several,
        })
    }

    /// Describes the server of a history, and its beginning if the server has several.
    pub(super) fn title(&self, history: &HistoryPoints) -> String {
        let id = history.archive.cluster.to_string();
        let server = match history.lineage.server.as_str() {
            "" => format!("Server {id:.8}"),
            // Only the name of a single server has a directory after the host.
            name if name.contains(':') => format!("Server {id:.8} at {name}"),
            host => format!("Cluster {id:.8}, backed up by {host}"),
        };
        let is_of_server =
            |other: &&HistoryPoints| other.archive.cluster == history.archive.cluster;
        if history.archive.history_ms > 0 {
            format!("{server}, {}.", history.beginning())
        } else if self.all.iter().filter(is_of_server).count() > 1 {
            format!("{server}, the original.")
        } else {
            format!("{server}.")
        }
    }
}

impl HistoryPoints {
    async fn read(archive: Archive) -> Result<Self, Error> {
        let numbers = Vec::from_iter(archive.numbers().await?);
        let recorded = archive.checks().await?.newest_point;
        let mut newest = None;
        for &number in numbers.iter().rev() {
            if let Ok(point) = archive.point(number).await {
                newest = Some(point);
                break;
            }
        }
        Ok(Self {
            last: numbers.last().copied().max(recorded).unwrap_or(0),
            archive,
            numbers,
            size: newest.as_ref().map(size),
            is_empty: newest
                .as_ref()
                .is_some_and(|point| point.objects == Some(0)),
            lineage: newest.map_or_default(|point| point.lineage),
        })
    }

    /// Describes the size of the history's folder, and the lack of its last point.
    fn describe_folder(&self, inventory: &Inventory) -> String {
        let lack = if self.last == 0 {
            " It has no complete backup.".to_owned()
        } else if self.numbers.contains(&self.last) {
            String::new()
        } else {
            format!(" Its last backup, of {}, is gone.", Time(self.last))
        };
        let size = Size(inventory.len_bytes());
        format!("Its folder {} takes {size}.{lack}", self.archive.folder())
    }

    /// Describes the event that has begun a history other than the first.
    fn beginning(&self) -> String {
        let event = match self.lineage.cause.as_deref().and_then(Cause::named) {
            Some(Cause::Restored) | None => "restored",
            Some(Cause::RestoredMetadata) => "with its metadata restored",
            Some(Cause::Salvaged) => "with its metadata salvaged",
            Some(Cause::AcceptedOutdated) => "started with outdated disks",
            Some(Cause::Copied) => "started from copied directories",
            Some(Cause::PutBack) => "put back to an earlier state",
            Some(Cause::Forked) => "separated from another running copy",
        };
        let began = Time(self.archive.history_ms);
        match self.lineage.parent {
            Some(PointId { number, .. }) => format!(
                "{event} at {began}, going on from the backup of {}",
                Time(number)
            ),
            None => format!("{event} at {began}"),
        }
    }
}

/// Describes the bytes and the number of objects of a point.
fn size(point: &Point) -> String {
    let bytes = Size(point.len_bytes);
    match point.objects {
        Some(count) => format!("{bytes}, {}", counted(count, "object")),
        None => bytes.to_string(),
    }
}

/// Describes the size of a point, and what it lacks.
async fn contents(mut point: Point, inventory: &Inventory, sizes: &mut KnownSizes) -> String {
    let bytes = Size(point.len_bytes);
    let mut parts = Vec::from_iter(point.objects.map(|count| counted(count, "object")));
    if point.unreadable_blobs > 0 {
        parts.push(format!(
            "lacks {}",
            objects_or_parts(point.unreadable_blobs)
        ));
    }
    parts.extend(lacking_given_up(&point));
    parts.extend(lacking_imports(&point));
    let lock = &point.lock;
    parts.extend(lock.until_ms.map(|ms| format!("locked until {}", Time(ms))));
    // Somebody with the master key could make up a point for any time.
    let late_ms = (lock.received_ms).filter(|ms| ms.saturating_sub(point.time_ms) > LATE_MS);
    parts.extend(late_ms.map(|ms| format!("stored only at {}", Time(ms))));
    let checked = inventory.check(&mut point, sizes).await;
    parts.extend(checked.err().map(|error| error.to_string()));
    let text = format!("{bytes}  {}", parts.join("; "));
    text.trim_end().to_owned()
}

/// Describes the lost blobs that an operator had given up at the time of a point, if any.
pub(crate) fn lacking_given_up(point: &Point) -> Option<String> {
    let blobs = point.given_up_blobs;
    (blobs > 0).then(|| {
        format!(
            "lacks {} that an operator had given up",
            objects_or_parts(blobs)
        )
    })
}

/// Describes the imports that were open at the time of a point, if any.
pub(crate) fn lacking_imports(point: &Point) -> Option<String> {
    let buckets = Vec::from_iter(point.dependencies.as_ref()?.open_imports.clone());
    (!buckets.is_empty()).then(|| {
        format!(
            "lacks the objects that the import of {} had not copied yet",
            cairn_admin_api::units::listed(&buckets)
        )
    })
}
