//! Metadata in the points of earlier releases: the files of the metadata's own backup, as items.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_meta::BackupStore;
use tokio::sync::Mutex;

use crate::archive::Archive;
use crate::archive::point::Point;
use crate::archive::volume::{Reader, Volume};
use crate::error::Error;

/// Files of the metadata's backup that belong to a point.
pub(super) struct MetadataFiles {
    location: String,
    names: BTreeSet<String>,
    places: BTreeMap<String, (Arc<Volume>, Range<usize>)>,
    reader: Mutex<Reader>,
}

impl MetadataFiles {
    /// Reads the lists of a point's volumes, as far as they are intact.
    pub(super) async fn open(archive: &Archive, point: &Point) -> Result<Self, Error> {
        let mut places = BTreeMap::new();
        for id in &point.volumes {
            let volume = match Volume::load(archive, id).await {
                Err(Error::Damaged(_)) => continue,
                volume => Arc::new(volume?),
            };
            for (name, range) in volume.ranges() {
                if point.metadata_files.contains(name) {
                    places.insert(name.to_owned(), (Arc::clone(&volume), range));
                }
            }
        }
        Ok(Self {
            location: archive.location(),
            names: point.metadata_files.clone(),
            places,
            reader: Mutex::new(Reader::new(archive)),
        })
    }
}

#[tonic::async_trait]
impl BackupStore for MetadataFiles {
    fn location(&self) -> String {
        self.location.clone()
    }

    async fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        if !self.names.contains(name) {
            return Ok(None);
        }
        // Without one of its files, the metadata would be of another time than the blobs.
        let (volume, range) = self
            .places
            .get(name)
            .ok_or_else(|| io::Error::other(Error::Damaged(name.to_owned())))?;
        let mut reader = self.reader.lock().await;
        reader.seek(volume, range.clone());
        Ok(Some(
            reader
                .read_all()
                .await
                .map_err(io::Error::other)?
                .concat()
                .into(),
        ))
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let names = self
            .names
            .iter()
            .filter_map(|name| name.strip_prefix(folder)?.split('/').next());
        Ok(names
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(str::to_owned)
            .collect())
    }

    async fn delete(&self, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}
