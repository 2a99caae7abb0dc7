//! Reads a place that has Object Lock, whatever somebody with its key has added there.
//!
//! That key can put delete markers and new versions over any file, and can add files. But each point, volume and pack
//! is written once. So of their versions, the oldest one counts that can be decrypted, and delete markers hide nothing
//! that Cairn has locked: Cairn itself deletes only by version there.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use bytes::Bytes;
use cairn_meta::{BackupStore, FileVersion, FileVersions, VersionedFile};
use futures::TryStreamExt;

use super::point::point_name;
use super::{Archive, sealing};
use crate::archive::point::Point;
use crate::error::Error;

/// Folders in which each name is written once.
const WRITTEN_ONCE: [&str; 3] = ["points/", "volumes/", "packs/"];

/// Length beyond which a version cannot be a file of a backup, and is not read.
const FILE_LEN_MAX: u64 = 64 << 20;

/// Number of the newest versions that are tried of a file that is rewritten.
const REWRITTEN_VERSIONS_MAX: usize = 16;

/// Time by which the number of a point that cannot be decrypted may be ahead of its file's creation.
const NUMBER_LEAD_MAX_MS: u64 = 24 * 60 * 60 * 1000;

/// Files of a history in a place that has Object Lock.
#[derive(Clone, Copy)]
pub(crate) struct Versions<'a> {
    pub(crate) archive: &'a Archive,
    pub(crate) place: &'a dyn FileVersions,
}

/// Returns the versions of a place; `None` unless it has Object Lock.
pub(super) async fn of_place(store: &dyn BackupStore) -> io::Result<Option<&dyn FileVersions>> {
    let Some(place) = store.versions() else {
        return Ok(None);
    };
    Ok(place.has_object_lock().await?.then_some(place))
}

/// Returns the names of the folders at the top of a place, also of those in which all files have delete markers.
pub(super) async fn folders(store: &dyn BackupStore) -> io::Result<Vec<String>> {
    let Some(place) = of_place(store).await? else {
        return store.list("").await;
    };
    let mut folders = Vec::new();
    let mut entries = place.files("");
    while let Some(entry) = entries.try_next().await? {
        folders.extend(entry.versions.is_empty().then_some(entry.name));
    }
    folders.sort();
    folders.dedup();
    Ok(folders)
}

/// Returns the versions of a file that are not delete markers, oldest first.
pub(crate) fn contents(file: &VersionedFile) -> impl DoubleEndedIterator<Item = &FileVersion> {
    file.versions.iter().filter(|version| version.len.is_some())
}

/// Whether a delete marker is on top of a file.
pub(crate) fn is_hidden(file: &VersionedFile) -> bool {
    !contents(file).any(|version| version.is_current)
}

/// Whether the place has rejected one request, as opposed to failing.
pub(crate) fn is_rejection(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput
    )
}

impl Archive {
    /// Returns the versions of the files; `None` unless the place has Object Lock.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn versions(&self) -> Result<Option<Versions<'_>>, Error> {
        let place = of_place(self.store.as_ref()).await?;
        Ok(place.map(|place| Versions {
            archive: self,
            place,
        }))
    }
}

impl Versions<'_> {
    /// Lists the versions of one file. A missing file has none.
    pub(super) async fn file(self, name: &str) -> Result<VersionedFile, Error> {
        let path = self.archive.path(name);
        let mut entries = self.place.files(&path);
        // A name is listed before all names that begin with it.
        while let Some(entry) = entries.try_next().await? {
            if entry.versions.is_empty() {
                continue;
            }
            if name.rsplit('/').next() == Some(entry.name.as_str()) {
                return Ok(entry);
            }
            break;
        }
        Ok(VersionedFile::default())
    }

    /// Returns the version of a file that counts, and its content or that of some frames.
    ///
    /// # Errors
    /// The reason why the first version does not count, if none does; or the failure of the place.
    pub(super) async fn read(
        self,
        name: &str,
        file: &VersionedFile,
        frames: Option<Range<usize>>,
    ) -> Result<(FileVersion, Bytes), Error> {
        let mut candidates: Vec<_> = contents(file).collect();
        candidates.retain(|version| version.len <= Some(FILE_LEN_MAX));
        if !WRITTEN_ONCE.iter().any(|folder| name.starts_with(folder)) {
            candidates.reverse();
            candidates.truncate(REWRITTEN_VERSIONS_MAX);
        }
        let path = self.archive.path(name);
        let first_frame = frames.as_ref().map_or(0, |frames| frames.start);
        let mut first_error = None;
        for version in candidates {
            let range = frames.as_ref().map(sealing::stored_range);
            let opened = match self.place.get_version(&path, &version.id, range).await {
                Ok(sealed) => self.archive.open(name, first_frame, sealed).await,
                Err(error) => {
                    // A foreign version may need a key of its own. A pack may be archived, which is no damage.
                    if !is_rejection(&error) || !self.place.has_object_lock().await? {
                        return Err(error.into());
                    }
                    if !name.starts_with("packs/") {
                        continue;
                    }
                    Err(error.into())
                }
            };
            match opened {
                Ok(content) => return Ok((version.clone(), content)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or(Error::Damaged(path)))
    }

    /// Returns all files that are named like points, by number.
    pub(crate) async fn point_files(self) -> Result<BTreeMap<u64, VersionedFile>, Error> {
        let folder = self.archive.path("points/");
        let mut entries = self.place.files(&folder);
        let mut files = BTreeMap::new();
        while let Some(file) = entries.try_next().await? {
            if let Ok(number) = file.name.parse::<u64>()
                && point_name(number) == format!("points/{}", file.name)
                && !file.versions.is_empty()
            {
                files.insert(number, file);
            }
        }
        Ok(files)
    }

    /// Reads a point from its listed file.
    ///
    /// # Errors
    /// As for `Archive::point`.
    pub(crate) async fn point(self, number: u64, file: &VersionedFile) -> Result<Point, Error> {
        let name = point_name(number);
        let (version, content) = self.read(&name, file, None).await?;
        let point = serde_json::from_slice::<Point>(&content);
        let mut point = point.map_err(|_| Error::Damaged(self.archive.path(&name)))?;
        point.lock.received_ms = Some(version.created_ms);
        Ok(Point { number, ..point })
    }

    /// Returns the numbers of the points. Leaves out foreign files that would pass for the newest point, and points
    /// that had no lock when a delete marker was put on them, as earlier releases did at their expiry.
    pub(super) async fn numbers(self) -> Result<BTreeSet<u64>, Error> {
        let files = self.point_files().await?;
        let versions = files.values().flat_map(|file| &file.versions);
        let latest_ms = versions.map(|one| one.created_ms).max().unwrap_or(0);
        let mut numbers = BTreeSet::new();
        for (&number, file) in files.iter().rev() {
            let is_plain = !numbers.is_empty() && !is_hidden(file);
            if is_plain || self.is_point(number, file, latest_ms).await? {
                numbers.insert(number);
            }
        }
        Ok(numbers)
    }

    /// Returns the volumes that are marked as damaged, and really are.
    pub(super) async fn damaged(self) -> Result<BTreeSet<String>, Error> {
        let folder = self.archive.path("damaged/");
        let mut marks = self.place.files(&folder);
        let mut damaged = BTreeSet::new();
        while let Some(mark) = marks.try_next().await? {
            if !mark.name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                continue;
            }
            let name = format!("damaged/{}", mark.name);
            match self.read(&name, &mark, None).await {
                Ok(_) => {}
                Err(Error::Damaged(_)) => continue,
                Err(error) => return Err(error),
            }
            match Box::pin(self.archive.read_back(&mark.name)).await {
                Ok(()) => {}
                Err(Error::Damaged(_)) => damaged.extend([mark.name]),
                Err(error) => return Err(error),
            }
        }
        Ok(damaged)
    }

    /// Returns the number of locked points that somebody has hidden or overwritten.
    pub(super) async fn count_attacked_points(self) -> Result<u64, Error> {
        let mut count = 0;
        for (number, file) in self.point_files().await? {
            // A repeated request leaves versions of the same length.
            let lengths: BTreeSet<_> = file.versions.iter().map(|version| version.len).collect();
            if lengths.len() > 1
                && let Ok(point) = self.point(number, &file).await
            {
                count += u64::from(point.lock.until_ms.is_some());
            }
        }
        Ok(count)
    }

    /// Whether a file is a point that has not expired. `latest_ms` is the time of the last change of any point.
    async fn is_point(
        self,
        number: u64,
        file: &VersionedFile,
        latest_ms: u64,
    ) -> Result<bool, Error> {
        let Some(first) = contents(file).next() else {
            return Ok(false);
        };
        match self.point(number, file).await {
            Ok(point) if point.lock.until_ms.is_some() => return Ok(true),
            Ok(_) => {}
            Err(Error::Key(_)) if number <= first.created_ms + NUMBER_LEAD_MAX_MS => {}
            Err(Error::Key(_) | Error::Damaged(_)) => return Ok(false),
            Err(error) => return Err(error),
        }
        if !is_hidden(file) {
            return Ok(true);
        }
        let path = self.archive.path(&point_name(number));
        match self.place.lock_of(&path, &first.id).await {
            Ok(lock) => Ok(lock.is_some_and(|lock| lock.until_ms > latest_ms)),
            Err(error) if is_rejection(&error) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
