//! Selects the point that `cairn restore` uses. Without a name, that needs a choice between the histories at the place.

use std::fmt::Write;

use anyhow::{Context, Result, bail};
use cairn_admin_api::units::Time;

use super::list::{Histories, HistoryPoints};
use crate::archive::Archive;
use crate::archive::point::Point;
use crate::error::Error;

impl Histories {
    /// Returns the point that `name` names by its number or its time, or else the newest one.
    pub(crate) async fn select(&self, name: Option<&str>) -> Result<(Archive, Point)> {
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
    fn newest(&self) -> Result<(&HistoryPoints, u64)> {
        let is_continued = |history: &HistoryPoints| {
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

    async fn find(&self, name: &str) -> Result<(&HistoryPoints, u64)> {
        let is_named = |ms: u64| name == ms.to_string() || name == Time(ms).to_string();
        let mut found = Vec::new();
        // A point that cannot be read must not keep the others from being restored.
        let mut failure = None;
        for history in &self.all {
            let mut numbers = history.numbers.iter();
            if let Some(number) = numbers.find(|number| name.parse() == Ok(**number)) {
                found.push((history, *number));
                continue;
            }
            // Of several points within one second, the last one is meant.
            for &number in history.numbers.iter().rev() {
                let time_ms = match history.archive.point(number).await {
                    Ok(point) => point.time_ms,
                    Err(Error::Damaged(_) | Error::Key(_)) => number,
                    Err(error) => {
                        failure.get_or_insert(error);
                        number
                    }
                };
                if is_named(time_ms) {
                    found.push((history, number));
                    break;
                }
            }
        }
        if found.len() > 1
            && let Some(first) = first_received(&found).await
        {
            return Ok(first);
        }
        match (found.as_slice(), failure) {
            ([only], _) => Ok(*only),
            ([], Some(error)) => Err(error)
                .with_context(|| format!("cannot read all points of the backup at {}", self.place)),
            ([], None) => bail!(
                "the backup at {} has no such point: give --point a number or a time from --list",
                self.place
            ),
            _ => bail!(
                "several histories have a backup of {name}: give --point its number from --list"
            ),
        }
    }
}

/// Of points with the same name in a place with Object Lock, returns the real one: the others are in folders that
/// somebody has made up later. Returns `None` in other places, and if readable points differ in their numbers.
async fn first_received<'a>(
    found: &[(&'a HistoryPoints, u64)],
) -> Option<(&'a HistoryPoints, u64)> {
    found.first()?.0.archive.versions().await.ok()??;
    let mut readable = Vec::new();
    for &(history, number) in found {
        match history.archive.point(number).await {
            Ok(point) => readable.push((point.lock.received_ms?, history, number)),
            Err(Error::Damaged(_) | Error::Key(_)) => {}
            Err(_) => return None,
        }
    }
    let &(_, history, number) = readable.iter().min_by_key(|one| one.0)?;
    let is_clear = readable.iter().all(|one| one.2 == number);
    is_clear.then_some((history, number))
}
