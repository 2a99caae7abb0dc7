//! Adds objects to a stopped cluster, as copies of a few uploaded ones under new keys and blob ids.
//!
//! The catalog applies a real command for each object, so encodings, counters and digests are its own. The commands
//! come in the order of the keys, so most rows can go straight into table files. Blob ids follow the order in which
//! clients would have uploaded the objects during a year; RocksDB merges their files at the end.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Instant;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use cairn_catalog::{APPLY_VERSION, BoxedCursor, Cursor, Overlay, Store, StoreError, Txn};
use cairn_erasure::ShardRoot;
use cairn_types::id::{BlobId, BucketId, GroupId, RequestId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::WriteCondition;
use cairn_types::namespace::{
    Command, DataMutation, DataQuery, DataView, Mutation, MutationRequest, Query, View,
};
use cairn_types::object::{Content, Extent, NewObject};
use cairn_types::time::Timestamp;
use rocksdb::{
    Cache, DBWithThreadMode, Env, IngestExternalFileOptions, IteratorMode, MultiThreaded, Options,
    SstFileWriter,
};

use super::shards::{SegmentWriter, StoredCell};
use crate::large::objects::{self, CONTENTS, PREFIXES, scatter};

const GROUP: GroupId = GroupId::new(1);
const FAMILY: &str = "group-1-0";
const DAY_MS: u64 = 86_400_000;

/// Temporary column family for the files of blob rows, which overlap.
const UNMERGED: &str = "unmerged";

/// Tags of the tables with a row per object, and of those with a row per request: see `cairn_catalog::key`.
const OBJECT_TABLES: [u8; 4] = [0x12, 0x13, 0x14, BLOB_TABLE];
const BLOB_TABLE: u8 = 0x21;
const REQUEST_TABLES: [u8; 2] = [0x03, 0x04];

/// Number of objects whose rows become one file per table.
const OBJECTS_PER_FILE: u64 = 250_000;

type Rocks = DBWithThreadMode<MultiThreaded>;

/// Rows by the tag of their table.
type Batch = BTreeMap<u8, Vec<(Vec<u8>, Bytes)>>;

/// Uploaded object.
struct Template {
    object: NewObject,
    extent: Extent,
    cell: StoredCell,
}

/// Description of all new objects.
struct Plan {
    bucket: BucketId,
    templates: Vec<Template>,
    now: Timestamp,
    count: u64,
}

/// Tables in which the rows of objects can be written but not read, which is enough for new keys. Request ids are
/// dropped, as if they had expired.
struct BulkTables {
    others: Overlay<'static>,
    batch: Batch,
}

struct NoRows;

/// Returns the key of an uploaded object, which sorts before all others.
pub(super) fn template_key(number: u64) -> String {
    format!("original/{number}")
}

/// Adds the objects 0 to `count` to the database in `db` and to the disk.
pub(super) fn load(db: &Path, disk: &Path, count: u64) -> Result<()> {
    let (options, families) =
        Options::load_latest(db, Env::new()?, false, Cache::new_lru_cache(64 << 20))?;
    let format = family_options(db)?;
    let rocks = Rocks::open_cf_descriptors(&options, db, families)?;
    let mut stored = Overlay::new(&NoRows);
    let mut tables = BulkTables {
        others: Overlay::new(&NoRows),
        batch: Batch::new(),
    };
    for row in rocks.iterator_cf(
        &rocks.cf_handle(FAMILY).context(FAMILY)?,
        IteratorMode::Start,
    ) {
        let (key, value) = row?;
        stored.put(key.to_vec(), value.clone().into());
        tables.put(key.into(), value.into());
    }
    // The old files would overlap all new ones.
    rocks.drop_cf(FAMILY)?;
    rocks.create_cf(FAMILY, &format)?;
    let (plan, mut segments) = Plan::read(&stored, disk, count)?;
    let (batches, queue) = sync_channel(0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_files(&rocks, &format, queue));
        let made = plan.apply(tables, &batches).and_then(|()| {
            drop(batches);
            eprintln!("writing the shards, and merging the rows of blobs");
            for number in 0..count {
                let (blob, template) = plan.blob(number)?;
                segments.append(blob, &template.cell)?;
            }
            segments.seal()
        });
        writer.join().expect("the writer does not panic").and(made)
    })
}

/// Returns options for the layout of files that the server has recorded.
fn family_options(db: &Path) -> Result<Options> {
    let names = fs::read_dir(db)?.flatten().map(|file| file.file_name());
    let newest = names
        .filter(|name| name.to_string_lossy().starts_with("OPTIONS-"))
        .max();
    let text = fs::read_to_string(db.join(newest.context("find RocksDB's options")?))?;
    let (_, section) = text
        .split_once(&format!("BlockBasedTable \"{FAMILY}\"]\n"))
        .context(FAMILY)?;
    let layout: Vec<_> = section
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty())
        .collect();
    Ok(Options::default().get_options_from_string(format!(
        "disable_auto_compactions=true;compression=kLZ4Compression;block_based_table_factory={{{}}}",
        layout.join(";")
    ))?)
}

fn write_files(rocks: &Rocks, format: &Options, batches: Receiver<Batch>) -> Result<()> {
    let path = rocks.path().join("bulk");
    let mut ingestion = IngestExternalFileOptions::default();
    ingestion.set_move_files(true);
    let ingest = |name: &'static str, rows: Vec<(Vec<u8>, Bytes)>| {
        let mut writer = SstFileWriter::create(format);
        writer.open(&path)?;
        for (key, value) in rows {
            writer.put(key, value)?;
        }
        writer.finish()?;
        let family = rocks.cf_handle(name).context(name)?;
        anyhow::Ok(rocks.ingest_external_file_cf_opts(&family, &ingestion, vec![&path])?)
    };
    rocks.create_cf(UNMERGED, format)?;
    for (tag, mut rows) in batches.into_iter().flatten() {
        rows.sort_by(|(one, _), (other, _)| one.cmp(other));
        ingest(if tag == BLOB_TABLE { UNMERGED } else { FAMILY }, rows)?;
    }
    let mut rows = Vec::new();
    for row in rocks.iterator_cf(
        &rocks.cf_handle(UNMERGED).context(UNMERGED)?,
        IteratorMode::Start,
    ) {
        if rows.len() as u64 == OBJECTS_PER_FILE {
            ingest(FAMILY, std::mem::take(&mut rows))?;
        }
        let (key, value) = row?;
        rows.push((key.into(), value.into()));
    }
    if !rows.is_empty() {
        ingest(FAMILY, rows)?;
    }
    Ok(rocks.drop_cf(UNMERGED)?)
}

impl Plan {
    fn read(stored: &impl Store, disk: &Path, count: u64) -> Result<(Self, SegmentWriter)> {
        let (segments, mut cells) = SegmentWriter::open(disk)?;
        let bucket = cairn_catalog::stored_buckets(stored, GROUP)?
            .pop()
            .context("find the bucket")?
            .bucket;
        let mut templates = Vec::new();
        for number in 0..CONTENTS {
            let key = ObjectKey::parse(&template_key(number))?;
            let query = Query::Data(DataQuery::Object {
                bucket,
                key,
                version: None,
            });
            let View::Data(DataView::Object(version)) =
                cairn_catalog::query(stored, GROUP, &query)??
            else {
                bail!("the query for an object returns something else");
            };
            let Content::Extents(mut extents) = version.content else {
                bail!("the uploaded objects are not blobs");
            };
            let extent = extents
                .pop()
                .context("find the blob of an uploaded object")?;
            let cell = cells
                .remove(&extent.blob)
                .context("find the shard of an uploaded object")?;
            let object = NewObject {
                len: version.len,
                etag: version.etag,
                checksum: version.checksum,
                headers: version.headers,
                settings: version.settings,
                content: Content::Extents(extents),
                announced_id: None,
            };
            templates.push(Template {
                object,
                extent,
                cell,
            });
        }
        let now = cairn_catalog::group_clock(stored)?;
        Ok((
            Self {
                bucket,
                templates,
                now,
                count,
            },
            segments,
        ))
    }

    /// Returns the blob of an object, which is between 2 and 365 days old, and its original.
    fn blob(&self, number: u64) -> Result<(BlobId, &Template)> {
        let template = self.templates.get(usize::try_from(number % CONTENTS)?);
        let template = template.expect("each content has a template");
        let time_ms = self.now.as_millis() - 365 * DAY_MS + number * (363 * DAY_MS / self.count);
        let group = template.extent.blob.placement_group();
        let random = u32::try_from(scatter(!number) >> 32)?;
        Ok((BlobId::new(group, GROUP, time_ms, random), template))
    }

    fn command(&self, number: u64) -> Result<Command> {
        let (blob, template) = self.blob(number)?;
        let mut root = ShardRoot::new();
        root.update(&template.cell.hash(blob));
        let extent = Extent {
            blob,
            roots: vec![root.finish()],
            ..template.extent.clone()
        };
        let mutation = DataMutation::PutObject {
            bucket: self.bucket,
            key: ObjectKey::parse(&objects::key(number))?,
            object: NewObject {
                content: Content::Extents(vec![extent]),
                ..template.object.clone()
            },
            condition: WriteCondition::Always,
        };
        Ok(Command {
            apply_version: APPLY_VERSION,
            request: MutationRequest {
                request: RequestId::new(number.into()),
                id_created_at: self.now,
                guard: None,
                origin: None,
                mutation: Mutation::Data(mutation),
            },
            proposed: self.now,
            uptime: None,
            random: u128::from(scatter(scatter(number))) << 64,
        })
    }

    /// Applies all commands, and sends their rows.
    fn apply(&self, mut tables: BulkTables, batches: &SyncSender<Batch>) -> Result<()> {
        let started = Instant::now();
        let step = usize::try_from(PREFIXES)?;
        let numbers = (0..PREFIXES).flat_map(|prefix| (prefix..self.count).step_by(step));
        // Small loads take the same path, with several files per table.
        let per_file = OBJECTS_PER_FILE.min(self.count / 10);
        for (done, number) in (1..).zip(numbers) {
            cairn_catalog::apply(&mut tables, GROUP, &self.command(number)?)?.result?;
            if done % per_file == 0 {
                batches.send(std::mem::take(&mut tables.batch))?;
                eprintln!(
                    "{done} of {} objects after {:.0?}",
                    self.count,
                    started.elapsed()
                );
            }
        }
        for (key, value) in tables.others.into_writes() {
            if let (Some(&tag), Some(value)) = (key.first(), value) {
                tables.batch.entry(tag).or_default().push((key, value));
            }
        }
        Ok(batches.send(tables.batch)?)
    }
}

impl Store for BulkTables {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.others.get(key)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        self.others.cursor()
    }
}

impl Txn for BulkTables {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        match key.first().copied() {
            Some(tag) if REQUEST_TABLES.contains(&tag) => {}
            Some(tag) if OBJECT_TABLES.contains(&tag) => {
                self.batch.entry(tag).or_default().push((key, value));
            }
            _ => self.others.put(key, value),
        }
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.others.delete(key);
    }
}

impl Store for NoRows {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(None)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(Self)
    }
}

impl Cursor for NoRows {
    fn seek(&mut self, _: &[u8]) -> Result<(), StoreError> {
        Ok(())
    }

    fn next(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        None
    }
}
