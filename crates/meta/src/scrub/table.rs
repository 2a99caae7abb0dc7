//! Verifies every block of a table file (`*.sst`).
//!
//! RocksDB verifies only the blocks that it reads, and takes them from its cache if it can. Its function that
//! verifies whole files is not in its C interface.
//!
//! A file is a sequence of blocks and a footer. Each block is followed by its compression type (u8) and its
//! checksum (u32). The footer has the *handles* (offset and length) of the metaindex and of the top-level index.
//! The index leads through partitions to the data blocks. The metaindex leads to the other blocks, among them
//! the top-level index of the filter's partitions. Numbers are little endian or varints. Source:
//! `table/format.h` and `table/block_based/block_builder.cc` of RocksDB.

use prost::encoding::decode_varint;
use xxhash_rust::xxh3::xxh3_64;

use super::reader::{FileReader, VerifyError};

const FOOTER_LEN: u64 = 53;
const TRAILER_LEN: u64 = 5;

/// Last bytes of a file: format version 5, as set in `database::options`, and the magic number.
const SIGNATURE: [u8; 12] = [5, 0, 0, 0, 0xf7, 0xcf, 0xf4, 0x85, 0xb7, 0x41, 0xe2, 0x88];

/// First byte of the footer: the checksums are XXH3.
const XXH3_CHECKSUMS: u8 = 4;

const UNCOMPRESSED: u8 = 0;
const LZ4: u8 = 4;

/// Factor by which the compression type enters a checksum.
const TYPE_FACTOR: u32 = 0x6b90_83d9;

/// Offset and length of a block, without its trailer.
type Handle = (u64, u64);

/// Key and value of an entry, the value followed by the rest of the block.
type BlockEntry<'a> = (&'a [u8], &'a [u8]);

pub(super) fn verify(file: &mut FileReader<'_>) -> Result<(), VerifyError> {
    let footer_at = file.len().saturating_sub(FOOTER_LEN);
    let (metaindex, index) = root_handles(file, footer_at)?;

    let mut inner = vec![metaindex, index];
    let mut leaves = Vec::new();
    for partition in children(file, index)? {
        inner.push(partition);
        leaves.extend(children(file, partition)?);
    }
    let block = contents(file, metaindex)?;
    for (name, mut value) in entries(&block, true).ok_or(VerifyError::Unsupported)? {
        let named = handle(&mut value).ok_or(VerifyError::Unsupported)?;
        if name.starts_with(b"partitionedfilter.") {
            inner.push(named);
            leaves.extend(children(file, named)?);
        } else {
            leaves.push(named);
        }
    }
    // Only handles that were parsed correctly cover the file exactly. Others would feign damage.
    let mut all = [inner.as_slice(), leaves.as_slice()].concat();
    all.sort_unstable();
    let after = |at: u64, &(offset, len): &Handle| {
        (at == offset).then(|| at.saturating_add(len).saturating_add(TRAILER_LEN))
    };
    if all.iter().try_fold(0, after) != Some(footer_at) {
        return Err(VerifyError::Unsupported);
    }
    leaves.sort_unstable();
    leaves
        .into_iter()
        .try_for_each(|leaf| read_block(file, leaf).map(drop))
}

/// Returns the numbers of all rows and of deletions from the file's properties. RocksDB's own function for that
/// reads all files at once, and blocks writes meanwhile.
pub(super) fn row_counts(file: &mut FileReader<'_>) -> Option<(u64, u64)> {
    let (metaindex, _) = root_handles(file, file.len().saturating_sub(FOOTER_LEN)).ok()?;
    let block = contents(file, metaindex).ok()?;
    let properties = handle(&mut look_up(&block, b"rocksdb.properties")?)?;
    let block = contents(file, properties).ok()?;
    let number = |name: &[u8]| decode_varint(&mut look_up(&block, name)?).ok();
    number(b"rocksdb.num.entries").zip(number(b"rocksdb.deleted.keys"))
}

/// Returns the value of a key in the metaindex or the properties. A key omits the prefix that it shares with the
/// one before.
fn look_up<'a>(mut block: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut key = Vec::new();
    loop {
        key.truncate(length(&mut block)?);
        let suffix_len = length(&mut block)?;
        let value_len = length(&mut block)?;
        key.extend_from_slice(block.split_off(..suffix_len)?);
        let value = block.split_off(..value_len)?;
        if key == name {
            return Some(value);
        }
    }
}

/// Returns the handles of the metaindex and of the top-level index.
fn root_handles(
    file: &mut FileReader<'_>,
    footer_at: u64,
) -> Result<(Handle, Handle), VerifyError> {
    let footer = file.read(footer_at, FOOTER_LEN)?;
    let roots = footer.strip_suffix(&SIGNATURE);
    let roots = roots.and_then(|rest| rest.strip_prefix(&[XXH3_CHECKSUMS]));
    let roots = roots.and_then(|mut rest| Some((handle(&mut rest)?, handle(&mut rest)?)));
    roots.ok_or(VerifyError::Damaged { offset: footer_at })
}

/// Returns the verified bytes of a block and its compression type.
fn read_block(
    file: &mut FileReader<'_>,
    (offset, len): Handle,
) -> Result<(Vec<u8>, u8), VerifyError> {
    let mut block = file.read(offset, len.saturating_add(TRAILER_LEN))?;
    let damaged = VerifyError::Damaged { offset };
    let Some((bytes, &[kind, a, b, c, d])) = block.split_last_chunk() else {
        return Err(damaged);
    };
    let hash = u32::try_from(xxh3_64(bytes) & 0xffff_ffff).expect("masked to 32 bits");
    if hash ^ u32::from(kind).wrapping_mul(TYPE_FACTOR) != u32::from_le_bytes([a, b, c, d]) {
        return Err(damaged);
    }
    block.truncate(bytes.len());
    Ok((block, kind))
}

/// Returns a verified and decompressed block.
fn contents(file: &mut FileReader<'_>, at: Handle) -> Result<Vec<u8>, VerifyError> {
    let decompress = |mut bytes: &[u8]| {
        let len = length(&mut bytes)?;
        lz4_flex::block::decompress(bytes, len).ok()
    };
    match read_block(file, at)? {
        (block, UNCOMPRESSED) => Ok(block),
        (block, LZ4) => decompress(&block).ok_or(VerifyError::Unsupported),
        _ => Err(VerifyError::Unsupported),
    }
}

/// Returns the handles in an index block.
fn children(file: &mut FileReader<'_>, index: Handle) -> Result<Vec<Handle>, VerifyError> {
    let block = contents(file, index)?;
    let entries = entries(&block, false).ok_or(VerifyError::Unsupported)?;
    let handles = entries.into_iter().map(|(_, mut value)| handle(&mut value));
    handles
        .collect::<Option<_>>()
        .ok_or(VerifyError::Unsupported)
}

/// Returns the entries of a block in which each entry is a restart point. The block ends with the offsets of
/// these (u32 each) and their number. Only the entries of the metaindex have the length of their value.
fn entries(block: &[u8], has_value_len: bool) -> Option<Vec<BlockEntry<'_>>> {
    let (rest, count) = block.split_last_chunk()?;
    // The highest bits are flags.
    let count = usize::try_from(u32::from_le_bytes(*count) & 0x0fff_ffff).ok()?;
    let (body, offsets) = rest.split_at_checked(rest.len().checked_sub(4 * count)?)?;
    if body.is_empty() {
        return Some(Vec::new());
    }
    let entry = |offset: &[u8; 4]| {
        let mut entry = body.get(usize::try_from(u32::from_le_bytes(*offset)).ok()?..)?;
        let shared_len = length(&mut entry)?;
        let key_len = length(&mut entry)?;
        if has_value_len {
            length(&mut entry)?;
        }
        entry.split_at_checked(key_len).filter(|_| shared_len == 0)
    };
    offsets.as_chunks().0.iter().map(entry).collect()
}

fn handle(bytes: &mut &[u8]) -> Option<Handle> {
    Some((decode_varint(bytes).ok()?, decode_varint(bytes).ok()?))
}

fn length(bytes: &mut &[u8]) -> Option<usize> {
    usize::try_from(decode_varint(bytes).ok()?).ok()
}
