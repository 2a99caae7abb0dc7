//! `BloscLZ`, the LZ77 codec that only Blosc has.
//!
//! Each instruction begins with a byte of two fields, 3 and 5 bits wide. If the upper field is 0, the lower
//! one plus 1 is a number of literal bytes. Otherwise the instruction copies earlier output. The upper field
//! plus 2 is then the length; if that field is 7, further bytes are added up to the first that is not 255.
//! The lower field and the next byte are the distance minus 1; if they are all ones, two more bytes are
//! added, the high one first.

/// Largest value of the 13 bits of a distance, which announces two more bytes.
const FAR: usize = 0x1fff;

/// Length of a copy with a fixed size, which is faster than a call of `memcpy` for a few bytes.
const SHORT_COPY_LEN: usize = 32;

/// Decompresses `stream` and returns the decoded length, or `None` if it is invalid or does not fit.
pub(super) fn decompress(mut stream: &[u8], target: &mut [u8]) -> Option<usize> {
    // The first instruction is always a literal; its upper field is a version.
    let mut instruction = stream.split_off_first()? & 0x1f;
    let mut position = 0;
    loop {
        let upper = usize::from(instruction >> 5);
        let lower = usize::from(instruction & 0x1f);
        if upper == 0 {
            let len = lower + 1;
            let room = target.get_mut(position..)?;
            match (
                room.first_chunk_mut::<SHORT_COPY_LEN>(),
                stream.first_chunk(),
            ) {
                (Some(room), Some(literals)) => *room = *literals,
                _ => room.get_mut(..len)?.copy_from_slice(stream.get(..len)?),
            }
            stream = stream.get(len..)?;
            position += len;
        } else {
            let (len, distance) = parse_match(upper, lower, &mut stream)?;
            copy_match(target, position, len, distance)?;
            position += len;
        }
        match stream.split_off_first() {
            Some(next) => instruction = *next,
            None => return Some(position),
        }
    }
}

/// Returns the length and the distance of a copy.
fn parse_match(upper: usize, lower: usize, stream: &mut &[u8]) -> Option<(usize, usize)> {
    let mut next = || stream.split_off_first().map(|byte| usize::from(*byte));
    let mut len = upper + 2;
    let mut continues = upper == 7;
    while continues {
        let more = next()?;
        len = len.checked_add(more)?;
        continues = more == 255;
    }
    let mut distance = (lower << 8) | next()?;
    if distance == FAR {
        distance += (next()? << 8) | next()?;
    }
    Some((len, distance + 1))
}

/// Writes `len` bytes at `position` that repeat the preceding `distance` bytes.
fn copy_match(target: &mut [u8], position: usize, len: usize, distance: usize) -> Option<()> {
    let start = position.checked_sub(distance)?;
    let room = target
        .len()
        .checked_sub(position)
        .filter(|room| *room >= len)?;
    if len <= distance.min(SHORT_COPY_LEN) && room >= SHORT_COPY_LEN {
        target.copy_within(start..start + SHORT_COPY_LEN, position);
        return Some(());
    }
    // Each round doubles the part that can be copied without overlap.
    let mut copied = 0;
    while copied < len {
        let count = (distance + copied).min(len - copied);
        target.copy_within(start..start + count, position + copied);
        copied += count;
    }
    Some(())
}
