//! Restores the metadata and the blobs of a point.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_client::Blobs;
use cairn_engine::{Engine, RestoreError, StageError};
use cairn_meta::{BackupStore, Restore, RestoreTarget};
use cairn_types::id::BlobId;
use futures::future::join_all;
use tokio::sync::Mutex;

use super::Point;
use crate::archive::Archive;
use crate::archive::volume::{CONCURRENCY, Reader, SMALL_ITEM_LEN, Volume};
use crate::error::Error;

/// Point with the lists of its volumes.
pub(crate) struct OpenPoint {
    archive: Archive,
    volumes: Vec<Arc<Volume>>,
    metadata: Arc<dyn BackupStore>,
}

impl OpenPoint {
    /// Reads the lists of a point's volumes, as far as they are intact.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn open(archive: &Archive, point: &Point) -> Result<Self, Error> {
        let mut volumes = Vec::new();
        let mut places = BTreeMap::new();
        for id in &point.volumes {
            match Volume::load(archive, id).await {
                Err(Error::Damaged(_)) => {}
                volume => volumes.push(Arc::new(volume?)),
            }
        }
        for volume in &volumes {
            for (name, range) in volume
                .ranges()
                .filter(|(name, _)| point.metadata_files.contains(*name))
            {
                places.insert(name.to_owned(), (Arc::clone(volume), range));
            }
        }
        let metadata = MetadataFiles {
            location: archive.location(),
            names: point.metadata_files.clone(),
            places,
            reader: Mutex::new(Reader::new(archive)),
        };
        Ok(Self {
            archive: archive.clone(),
            volumes,
            metadata: Arc::new(metadata),
        })
    }

    /// Builds a draft of the point's metadata.
    ///
    /// # Errors
    /// When a file of the metadata is damaged, or the target cannot be written.
    pub(crate) async fn restore_metadata(&self, target: &RestoreTarget) -> Result<Restore, Error> {
        Ok(Restore::from_backup(&self.metadata, Some(self.archive.cluster), target).await?)
    }

    /// Writes the blobs that the restored metadata refers to, except for damaged ones. Reports the percentage that
    /// is done after each volume.
    ///
    /// # Errors
    /// When the place or the server fails.
    pub(crate) async fn restore_blobs(
        &self,
        engine: &Engine,
        blobs: &Blobs,
        report: impl Fn(usize),
    ) -> Result<(), Error> {
        for (done, volume) in (1..).zip(&self.volumes) {
            self.restore_volume(volume, engine, blobs).await?;
            report(100 * done / self.volumes.len());
        }
        Ok(())
    }

    async fn restore_volume(
        &self,
        volume: &Volume,
        engine: &Engine,
        blobs: &Blobs,
    ) -> Result<(), Error> {
        let ranges: BTreeMap<_, _> = volume
            .ranges()
            .filter_map(|(name, range)| Some((BlobId::parse(name).ok()?, range)))
            .collect();
        let mut entries = Vec::new();
        for group in ranges
            .keys()
            .map(|blob| blob.group())
            .collect::<BTreeSet<_>>()
        {
            let ids: Vec<_> = ranges
                .keys()
                .copied()
                .filter(|blob| blob.group() == group)
                .collect();
            let found = blobs.entries(group, &ids).await?.into_iter();
            entries.extend(
                found.filter_map(|entry| Some((ranges.get(&entry.extent.blob)?.clone(), entry))),
            );
        }
        entries.sort_by_key(|(range, _)| range.start);
        let mut reader = Reader::new(&self.archive);
        let mut writes = Vec::new();
        for (count, (range, entry)) in (1..).zip(&entries) {
            reader.seek(volume, range.clone());
            match reader.prefetch().await {
                Err(Error::Damaged(_)) => {}
                source => {
                    // A shared blob is stored once, for `STANDARD` if any of its versions has that class.
                    let classes = entry.sharers.iter().map(|sharer| sharer.storage_class);
                    let class = classes.fold(entry.storage_class, Ord::min);
                    writes.push(engine.restore_blob(&entry.extent, class, source?));
                }
            }
            if range.len() > SMALL_ITEM_LEN || writes.len() == CONCURRENCY || count == entries.len()
            {
                for written in join_all(std::mem::take(&mut writes)).await {
                    match written {
                        Ok(())
                        | Err(RestoreError::Stage(StageError::Source(Error::Damaged(_)))) => {}
                        Err(error) => return Err(Error::Write(Box::new(error))),
                    }
                }
            }
        }
        Ok(())
    }
}

/// Files of the metadata's backup that belong to a point.
struct MetadataFiles {
    location: String,
    names: BTreeSet<String>,
    places: BTreeMap<String, (Arc<Volume>, Range<usize>)>,
    reader: Mutex<Reader>,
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
