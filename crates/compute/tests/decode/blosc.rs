//! Blosc chunks: those of the C libraries (see `write_chunks.py`), and damaged and crafted ones.

use std::fs;

use bytes::Bytes;
use cairn_compute::{Compression, DecodeError, Step};

use crate::{PANIC, Random, Request};

const ZSTD: u8 = 4;

struct Sample {
    name: String,
    chunk: Vec<u8>,
    decoded: Vec<u8>,
}

fn samples() -> Vec<Sample> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/decode/chunks");
    let sample = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().unwrap();
        let words: Vec<&str> = name.split('-').collect();
        let element = |index: u32| match words[0] {
            "ramp" => 0x07_0000 + index % 97 * 5 + index / 300 * 256,
            "far" if index % 2500 < 40 => index % 2500 * 0x0103_0507,
            "far" | "zero" => 0,
            "nan" => 0x7fc0_0000,
            "seven" => 7,
            _ => panic!("{name}"),
        };
        let elements = (0..words[1].parse::<u32>().unwrap() / 4).map(element);
        Sample {
            chunk: fs::read(entry.path()).unwrap(),
            decoded: elements.flat_map(u32::to_le_bytes).collect(),
            name,
        }
    };
    let entries = fs::read_dir(directory).unwrap();
    let samples: Vec<Sample> = entries.map(Result::unwrap).map(sample).collect();
    assert!(samples.len() > 20);
    samples
}

fn request() -> Request {
    Request::new(Some(Compression::Blosc2), &[])
}

/// Builds a chunk of Blosc 2 without filters, whose blocks all refer to the same stream.
fn craft(codec: u8, block_len: u32, block_count: u32, stream: &[u8]) -> Vec<u8> {
    let start = 32 + 4 * block_count;
    let stream_len = u32::try_from(stream.len()).unwrap();
    let mut chunk = vec![5, 1, (codec << 5) | 0x15, 1];
    let lengths = [block_len * block_count, block_len, start + 4 + stream_len];
    chunk.extend(lengths.into_iter().flat_map(u32::to_le_bytes));
    chunk.resize(32, 0);
    chunk.extend((0..block_count).flat_map(|_| start.to_le_bytes()));
    chunk.extend(stream_len.to_le_bytes());
    chunk.extend(stream);
    chunk
}

/// Builds a zstd frame of `count` blocks that each repeat a byte 1,024 times.
fn zstd_runs(window_log: u8, count: usize) -> Vec<u8> {
    let header = [0x28, 0xb5, 0x2f, 0xfd, 0, (window_log - 10) << 3];
    let block = [0x02, 0x20, 0, 9];
    let last_block = [0x03, 0x20, 0, 9];
    [&header[..], &block.repeat(count - 1), &last_block].concat()
}

#[test]
fn chunks_of_the_c_libraries_decode_to_their_arrays() {
    for Sample {
        name,
        chunk,
        decoded,
    } in samples()
    {
        assert!(request().decode(&chunk).as_ref() == Ok(&decoded), "{name}");
        let followed = [&chunk[..], b"more"].concat();
        let in_pieces = request().with_array_len(decoded.len()).with_piece_len(5);
        assert!(in_pieces.decode(&followed) == Ok(decoded), "{name}");
    }
}

#[test]
fn truncated_chunk_is_rejected() {
    for Sample { name, chunk, .. } in samples() {
        for len in [0, 3, 15, 16, 31, chunk.len() - 1] {
            let outcome = request().decode(&chunk[..len]);
            assert!(
                matches!(outcome, Err(DecodeError::Damaged(_))),
                "{name}, {len} bytes"
            );
        }
    }
}

#[test]
fn damaged_chunk_gives_an_error_or_an_array_of_its_shape() {
    for Sample {
        name,
        chunk,
        decoded,
    } in samples()
    {
        let request = request().with_array_len(decoded.len());
        for seed in 1..200 {
            match request.decode(&Random(seed).damage(&chunk)) {
                Ok(other) => assert_eq!(other.len(), decoded.len(), "{name}, seed {seed}"),
                Err(error) => assert_ne!(error, PANIC, "{name}, seed {seed}"),
            }
        }
    }
}

#[test]
fn declared_length_is_checked_before_anything_is_decoded() {
    let bomb = craft(0, 1 << 20, 2_000, &[]);
    let limit = request().decoded_len_max;
    assert_eq!(
        request().reject(&bomb),
        (DecodeError::TooLarge { limit }, 0)
    );
    let outcome = request().with_array_len(400).reject(&bomb);
    assert!(matches!(outcome, (DecodeError::Length(_), 0)));
}

#[test]
fn zstd_frame_is_limited_to_the_size_of_its_block() {
    let decode = |frame: &[u8]| request().decode(&craft(ZSTD, 4_096, 1, frame));
    assert_eq!(decode(&zstd_runs(12, 4)), Ok(vec![9; 4_096]));
    for frame in [
        zstd_runs(12, 3),
        zstd_runs(12, 5),
        zstd_runs(12, 900),
        zstd_runs(26, 4),
    ] {
        assert!(matches!(decode(&frame), Err(DecodeError::Damaged(_))));
    }
}

#[test]
fn blocks_may_not_share_their_bytes() {
    let outcome = request().decode(&craft(ZSTD, 4_096, 2, &zstd_runs(12, 4)));
    assert!(matches!(outcome, Err(DecodeError::Damaged(_))));
}

#[test]
fn step_ends_after_a_bounded_number_of_tiny_blocks() {
    // All blocks are runs of zeros, and the padding pays for their streams.
    let mut chunk = craft(0, 4, 10_000, &[]);
    chunk.resize(chunk.len() + 40_000, 0);
    let len = u32::try_from(chunk.len()).unwrap();
    chunk[12..16].copy_from_slice(&len.to_le_bytes());
    let mut reducer = request().start(chunk.len()).unwrap();
    reducer.push(Bytes::from(chunk));
    assert_eq!(reducer.step(), Ok(Step::Again));
    assert!(reducer.decoded_len() < 4_000);
    assert_eq!(reducer.finish().unwrap().bytes, vec![0; 40_000]);
}

#[test]
fn unsupported_features_are_reported_instead_of_ignored() {
    let changed = |index: usize, byte: u8| {
        let mut chunk = craft(0, 8, 1, &[1; 8]);
        chunk[index] = byte;
        chunk
    };
    assert_eq!(request().decode(&changed(16, 0)), Ok(vec![1; 8]));
    for (feature, chunk) in [
        ("frames", [&b"\x9e\xa8b2frame\0"[..], &[0; 100]].concat()),
        ("codecs", craft(6, 8, 1, &[1; 8])),
        ("16 MiB", craft(0, 32 << 20, 1, &[])),
        ("filters", changed(16, 32)),
        ("variable length", changed(30, 1)),
        ("lazy", changed(31, 0x08)),
        ("uninitialized", changed(31, 0x40)),
    ] {
        let error = request().decode(&chunk).unwrap_err();
        assert!(matches!(error, DecodeError::Unsupported(_)), "{error}");
        assert!(error.to_string().contains(feature), "{error}");
    }
}
