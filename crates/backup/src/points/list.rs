//! Lists the points at a place by history, and selects the one that `cairn restore` uses.

use std::fmt::Write;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::units::{Size, Time, counted};
use cairn_census::history::Cause;
use cairn_crypto::KeyRing;
use cairn_full_backup::{Archive, Error, Inventory, KnownSizes, Lineage, Point, PointId};
use cairn_meta::BackupStore;

/// Histories that have backups at a place, in the order of their last points.
pub(super) struct Histories {
    place: String,
    all: Vec<History>,
}

struct History {
    archive: Archive,
    /// Numbers of the points, oldest first.
    numbers: Vec<u64>,
    /// Number of the point that was written last, even if its file is gone; 0 if there never was one.
    last: u64,
    /// Origin according to the newest readable point.
    lineage: Lineage,
    /// Size and number of objects of that point.
    size: Option<String>,
    /// Whether that point is known to have no objects.
    is_empty: bool,
}

impl Histories {
    /// Reads the place. Fails if it has no point.
    pub(super) async fn read(store: &Arc<dyn BackupStore>, keys: &KeyRing) -> Result<Self> {
        let place = store.location();
        let reading = async {
            let mut all = Vec::new();
            for archive in Archive::find(store, keys).await? {
                all.push(History::read(archive).await?);
            }
            Ok::<_, Error>(all)
        };
        let all = reading.await;
        let mut all =
            all.with_context(|| format!("cannot read the backup at {place} as this user"))?;
        ensure!(
            all.iter().any(|history| !history.numbers.is_empty()),
            "found no backup at {place}: name the place that was the server's backup.url"
        );
        all.sort_by_key(|history| history.last);
        Ok(Self { place, all })
    }

    /// Returns the text of `--list`. Only the lines of points begin with a digit, and the last line is a point.
    pub(super) async fn list(&self) -> Result<String> {
        let mut text = format!(
            "Backups at {}. --point takes a number or a time, which is in UTC.",
            self.place
        );
        for history in &self.all {
            let inventory = Inventory::take(&history.archive).await?;
            if history.last == 0 && inventory.len_bytes() == 0 {
                continue;
            }
            let size = Size(inventory.len_bytes());
            let folder = history.archive.folder();
            write!(text, "\n\n{}", self.title(history))?;
            write!(text, "\nIts folder {folder} takes {size}.")?;
            if history.last == 0 {
                text.push_str(" It has no complete backup.");
                continue;
            }
            if !history.numbers.contains(&history.last) {
                write!(
                    text,
                    " Its last backup, of {}, is gone.",
                    Time(history.last)
                )?;
            }
            write!(text, "\n{:13}  {:20}  CONTENTS", "POINT", "TIME")?;
            let mut sizes = KnownSizes::default();
            for &number in &history.numbers {
                let (time_ms, contents) = match history.archive.point(number).await {
                    Ok(point) => (point.time_ms, contents(point, &inventory, &mut sizes).await),
                    Err(error) => (number, error.to_string()),
                };
                write!(text, "\n{number:<13}  {}  {contents}", Time(time_ms))?;
            }
        }
        Ok(text)
    }

    /// Returns the point that `name` names by its number or its time, or else the newest one.
    pub(super) async fn select(&self, name: Option<&str>) -> Result<(Archive, Point)> {
        let (history, number) = match name {
            Some(name) => self.find(name.trim()).await?,
            None => self.newest()?,
        };
        let point = match history.archive.point(number).await {
            Err(Error::Damaged(_)) => bail!(
                "the backup of {} is damaged or gone: choose another one from --list with --point",
                Time(number)
            ),
            read => read?,
        };
        Ok((history.archive.clone(), point))
    }

    /// Returns the last point of the only history that no other one continues. If the place has folders of another
    /// server, that point must have objects, because an empty store may come from mistyped directories.
    fn newest(&self) -> Result<(&History, u64)> {
        let is_continued = |history: &History| {
            let end = history.archive.id_of(history.last);
            self.all.iter().any(|other| {
                other.archive.cluster == history.archive.cluster
                    && other.lineage.parent == Some(end)
            })
        };
        let with_points = self.all.iter().filter(|history| history.last > 0);
        let ends: Vec<_> = with_points.filter(|one| !is_continued(one)).collect();
        if let [only] = ends.as_slice()
            && !(only.is_empty && self.has_several_servers())
        {
            return Ok((*only, only.last));
        }
        let mut choice = String::new();
        for history in ends {
            let last = history.last;
            let size = history.size.as_deref().unwrap_or("unreadable");
            let title = self.title(history);
            write!(
                choice,
                "\n  --point {last}  {}  {size}  {title}",
                Time(last)
            )?;
        }
        bail!(
            "{} has backups of several servers or histories, and the newest may be that of a mere copy or of an empty \
             store: choose one of these last backups with --point, or an earlier one from --list{choice}",
            self.place
        )
    }

    fn has_several_servers(&self) -> bool {
        let mut clusters = self.all.iter().map(|history| history.archive.cluster);
        let first = clusters.next();
        clusters.any(|cluster| Some(cluster) != first)
    }

    /// Describes the server of a history, and its beginning if the server has several.
    fn title(&self, history: &History) -> String {
        let id = history.archive.cluster.to_string();
        let server = match history.lineage.server.as_str() {
            "" => format!("Server {id:.8}"),
            name => format!("Server {id:.8} at {name}"),
        };
        let is_of_server = |other: &&History| other.archive.cluster == history.archive.cluster;
        if history.archive.history_ms > 0 {
            format!("{server}, {}.", history.beginning())
        } else if self.all.iter().filter(is_of_server).count() > 1 {
            format!("{server}, the original.")
        } else {
            format!("{server}.")
        }
    }

    async fn find(&self, name: &str) -> Result<(&History, u64)> {
        let is_named = |ms: u64| name == ms.to_string() || name == Time(ms).to_string();
        let mut found = Vec::new();
        for history in &self.all {
            let mut numbers = history.numbers.iter();
            if let Some(number) = numbers.find(|number| name.parse() == Ok(**number)) {
                found.push((history, *number));
                continue;
            }
            // Of several points within one second, the last one is meant.
            for &number in history.numbers.iter().rev() {
                let point = history.archive.point(number).await;
                if is_named(point.map_or(number, |point| point.time_ms)) {
                    found.push((history, number));
                    break;
                }
            }
        }
        match found.as_slice() {
            [only] => Ok(*only),
            [] => bail!(
                "the backup at {} has no such point: give --point a number or a time from --list",
                self.place
            ),
            _ => bail!(
                "several histories have a backup of {name}: give --point its number from --list"
            ),
        }
    }
}

impl History {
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
            lineage: newest.map(|point| point.lineage).unwrap_or_default(),
        })
    }

    /// Describes the event that has begun a history other than the first.
    fn beginning(&self) -> String {
        let event = match self.lineage.cause.as_deref().and_then(Cause::named) {
            Some(Cause::Restored) | None => "restored",
            Some(Cause::RestoredMetadata) => "with its metadata restored",
            Some(Cause::Salvaged) => "with its metadata salvaged",
            Some(Cause::AcceptedOutdated) => "started with --accept-outdated",
            Some(Cause::Copied) => "started from copied directories",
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
    let mut parts = vec![size(&point)];
    if point.unreadable_blobs > 0 {
        parts.push(format!("lacks {}", counted(point.unreadable_blobs, "blob")));
    }
    parts.extend(lacking_imports(&point));
    let checked = inventory.check(&mut point, sizes).await;
    parts.extend(checked.err().map(|error| error.to_string()));
    parts.join("; ")
}

/// Describes the imports that were open at the time of a point, if any.
pub(super) fn lacking_imports(point: &Point) -> Option<String> {
    let buckets = Vec::from_iter(point.dependencies.as_ref()?.open_imports.clone());
    (!buckets.is_empty()).then(|| {
        format!(
            "lacks the objects that the import of {} had not copied yet",
            cairn_admin::units::listed(&buckets)
        )
    })
}
