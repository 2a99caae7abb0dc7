//! Backups of everything: their place, an operator who requests them, and a recorder of each committed point.
//!
//! The place is a real directory that the nodes reach through a link. Retention deletes points while the run goes on,
//! so the recorder keeps the place as it was when each point appeared. The product replaces files and never changes
//! them, so hard links are enough for that.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use anyhow::{Result, ensure};
use cairn_status::inspect::backup::metadata::Backup;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::calls::{admin, eventually};
use crate::cluster::Cluster;
use crate::plan::{moments, one_in, pick};
use crate::world::{databases, sleep_ms};

/// Path by which the nodes reach the place, like a mount point.
const DESTINATION: &str = "/proc/self/cwd/backup";

/// Shorter than the time between two points, of which the second lets retention delete the first.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time between two requests for a backup during the storm.
const REQUEST_INTERVAL_MS: u64 = 6000;

/// Recorder of the points.
#[derive(Default)]
pub(crate) struct Backups {
    copies: RefCell<Vec<PlaceCopy>>,
}

/// Files of the place at one moment.
#[derive(Clone)]
pub(crate) struct PlaceCopy {
    pub(crate) dir: PathBuf,
    /// Numbers of the points that must be checked in this copy.
    pub(crate) points: BTreeSet<u64>,
}

/// Returns the settings for a seed with backups, or none.
pub(crate) fn draw_settings() -> Vec<(&'static str, &'static str)> {
    if fastrand::bool() {
        return Vec::new();
    }
    vec![
        ("BACKUP_DESTINATION", DESTINATION),
        ("BACKUP_FULL_INTERVAL", pick(&["10s", "24h"])),
        ("BACKUP_RETENTION", pick(&["1s", "6s", "24h"])),
    ]
}

/// Requests backups during the storm. In some seeds, the place is away for a part of it.
pub(crate) async fn storm(cluster: &Cluster) -> Result<()> {
    let plan = &cluster.plan;
    if !plan.has_backups() {
        return Ok(());
    }
    let requests = moments(plan.storm, REQUEST_INTERVAL_MS).map(|at| async move {
        tokio::time::sleep(at).await;
        let body = json!({"is_verify_only": one_in(4)});
        tracing::info!("operator: request-backup {body}");
        if let Err(error) = admin(cluster, "request-backup", &body).await {
            tracing::info!("operator: request-backup has failed: {error:#}");
        }
    });
    let outage = async {
        if one_in(4) {
            sleep_ms(0..=cairn_runtime::millis(plan.storm)).await;
            tracing::info!("fault: the place of the backup is away");
            fs::remove_file(DESTINATION)?;
            sleep_ms(50..=3000).await;
            symlink(place(), DESTINATION)?;
        }
        Ok(())
    };
    tokio::join!(join_all(requests), outage).1
}

/// Requests backups until one has succeeded, as it must after the storm.
pub(crate) async fn make_one(cluster: &Cluster) -> Result<()> {
    if !cluster.plan.has_backups() {
        return Ok(());
    }
    eventually(async || {
        let reply = admin(cluster, "request-backup", &json!({"is_verify_only": false})).await?;
        let requested: Backup = serde_json::from_str(&reply)?;
        let served = eventually(async || {
            let reply = admin(cluster, "backup", &Value::Null).await?;
            let status: Backup = serde_json::from_str(&reply)?;
            ensure!(!status.is_requested, "the backup has not ended");
            Ok(status)
        });
        let served = served.await?;
        ensure!(
            served.request_error.is_none() && served.restorable_ms >= Some(requested.now_ms),
            "there is no new point: {}",
            served.request_error.unwrap_or_default()
        );
        Ok(())
    })
    .await
}

impl Backups {
    /// Creates the empty place.
    pub(crate) fn create() -> io::Result<Self> {
        fs::create_dir(place())?;
        symlink(place(), DESTINATION)?;
        Ok(Self::default())
    }

    /// Copies the place whenever it has a new point. Returns only for a seed without backups, or with an error.
    pub(crate) async fn watch(&self, cluster: &Cluster) -> io::Result<()> {
        if !cluster.plan.has_backups() {
            return Ok(());
        }
        let mut seen = BTreeSet::new();
        loop {
            tokio::time::sleep(WATCH_INTERVAL).await;
            let new = &point_numbers()? - &seen;
            if !new.is_empty() {
                seen.extend(&new);
                self.copy_place(new)?;
            }
        }
    }

    /// Returns all copies. The last one is of this moment, and has the points that retention has left.
    pub(crate) fn finish(&self) -> io::Result<Vec<PlaceCopy>> {
        self.copy_place(point_numbers()?)?;
        Ok(self.copies.borrow().clone())
    }

    fn copy_place(&self, points: BTreeSet<u64>) -> io::Result<()> {
        let mut copies = self.copies.borrow_mut();
        let dir = databases::path(&format!("backup-copy-{}", copies.len()));
        link_all(&place(), &dir)?;
        copies.push(PlaceCopy { dir, points });
        Ok(())
    }
}

fn place() -> PathBuf {
    databases::path("backup-files")
}

/// Lists the files `<history>/points/<number>`.
fn point_numbers() -> io::Result<BTreeSet<u64>> {
    let mut numbers = BTreeSet::new();
    for history in fs::read_dir(place())? {
        let points = history?.path().join("points");
        if points.is_dir() {
            for file in fs::read_dir(points)? {
                numbers.extend(file?.file_name().to_string_lossy().parse::<u64>().ok());
            }
        }
    }
    Ok(numbers)
}

fn link_all(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::hard_link(from, to);
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        link_all(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}
