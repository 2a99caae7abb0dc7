//! Writes shards straight into new segments of a closed disk. Its node indexes them at the next start.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cairn_erasure::frame::frame_hash;
use cairn_storage::label::{self, Label};
use cairn_storage::record::{HEADER_LEN, Header, Seed};
use cairn_types::id::BlobId;

/// Longest segment in bytes. The node keeps the records of one segment in memory while it indexes them.
const MAX_SEGMENT_LEN: u64 = 32 << 20;

/// The only cell of a blob.
pub(super) struct StoredCell {
    header: Header,
    data: Vec<u8>,
}

pub(super) struct SegmentWriter {
    dir: PathBuf,
    seed: Seed,
    segment_len: u64,
    segment: u32,
    sequence: u64,
    records: Vec<u8>,
}

impl StoredCell {
    /// Returns the hash that the bytes have as the content of `blob`.
    pub(super) fn hash(&self, blob: BlobId) -> [u8; 16] {
        frame_hash(blob, 0, 0, 0, &self.data)
    }
}

impl SegmentWriter {
    /// Also returns the cells that the disk already has.
    pub(super) fn open(disk: &Path) -> Result<(Self, HashMap<BlobId, StoredCell>)> {
        let label = Label::decode(&fs::read(disk.join(label::FILE_NAME))?)?;
        let dir = disk.join("segments");
        let mut cells = HashMap::new();
        let mut last = 0;
        for file in fs::read_dir(&dir)? {
            let path = file?.path();
            let segment = path
                .file_stem()
                .and_then(|name| name.to_str()?.parse().ok());
            let segment = segment.context("a segment has no number")?;
            let bytes = fs::read(path)?;
            let parse = |at| {
                let record = bytes.get(at..)?;
                let header = Header::parse(record)?;
                let (table, rest) = record
                    .get(HEADER_LEN..)?
                    .split_at_checked(header.table_len())?;
                let header = header.verify(label.seed, segment, table)?;
                let data = rest.get(..header.data_len())?.to_vec();
                Some((header.blob, StoredCell { header, data }))
            };
            cells.extend((0..bytes.len()).step_by(HEADER_LEN).filter_map(parse));
            last = last.max(segment);
        }
        let writer = Self {
            dir,
            seed: label.seed,
            segment_len: MAX_SEGMENT_LEN.min(label.segment_len_bytes / 2),
            segment: last + 1,
            // Above all that the disk has used.
            sequence: 1 << 32,
            records: Vec::new(),
        };
        Ok((writer, cells))
    }

    /// Appends a copy of a cell as the content of `blob`.
    pub(super) fn append(&mut self, blob: BlobId, cell: &StoredCell) -> Result<()> {
        if self.records.len() as u64 >= self.segment_len {
            self.seal()?;
        }
        self.sequence += 1;
        let header = Header {
            blob,
            sequence: self.sequence,
            segment: self.segment,
            ..cell.header
        };
        let hash = cell.hash(blob);
        for part in [&header.encode(self.seed, &hash)[..], &hash, &cell.data] {
            self.records.extend_from_slice(part);
        }
        self.records
            .resize(self.records.len().next_multiple_of(HEADER_LEN), 0);
        Ok(())
    }

    /// Writes the appended records as a closed segment.
    pub(super) fn seal(&mut self) -> Result<()> {
        self.records
            .extend(Header::seal(self.segment).encode(self.seed, &[]));
        fs::write(
            self.dir.join(format!("{:08}.seg", self.segment)),
            &self.records,
        )?;
        self.records.clear();
        self.segment += 1;
        Ok(())
    }
}
