//! gzip and zlib.

use std::io::Write as _;

use bytes::Bytes;
use cairn_compute::{Compression, DecodeError, LengthError, Step};
use flate2::GzBuilder;
use flate2::write::ZlibEncoder;

use crate::{PANIC, Random, Request};

const FORMATS: [Compression; 2] = [Compression::Gzip, Compression::Zlib];

pub(crate) fn compress(format: Compression, data: &[u8]) -> Vec<u8> {
    let level = flate2::Compression::fast();
    if format == Compression::Gzip {
        let header = GzBuilder::new().filename("array").extra([1, 2, 3]);
        let mut encoder = header.write(Vec::new(), level);
        encoder.write_all(data).unwrap();
        return encoder.finish().unwrap();
    }
    let mut encoder = ZlibEncoder::new(Vec::new(), level);
    encoder.write_all(data).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn pieces_of_any_length_decode_to_the_array() {
    for format in FORMATS {
        for (len, piece_len) in [(0, 1), (4_000, 1), (4_000, 7), (1_200_004, 300_001)] {
            let data = Random(1).bytes(len, 16);
            let request = Request::new(Some(format), &[]).with_piece_len(piece_len);
            assert!(request.decode(&compress(format, &data)) == Ok(data));
        }
    }
}

#[test]
fn data_after_the_stream_is_ignored() {
    for format in FORMATS {
        let stored = [compress(format, b"1234"), compress(format, b"5678")].concat();
        assert_eq!(
            Request::new(Some(format), &[]).decode(&stored).unwrap(),
            b"1234"
        );
    }
}

#[test]
fn wrong_checksum_truncation_and_the_other_format_are_rejected() {
    for (format, other) in [(FORMATS[0], FORMATS[1]), (FORMATS[1], FORMATS[0])] {
        let data = Random(2).bytes(200, 16);
        let stored = compress(format, &data);
        let mut inputs: Vec<_> = (0..stored.len())
            .map(|len| stored[..len].to_vec())
            .collect();
        inputs.push(compress(other, &data));
        for from_end in 1..=if format == Compression::Gzip { 8 } else { 4 } {
            let mut changed = stored.clone();
            changed[stored.len() - from_end] ^= 1;
            inputs.push(changed);
        }
        for input in inputs {
            let outcome = Request::new(Some(format), &[])
                .with_array_len(200)
                .decode(&input);
            assert!(matches!(outcome, Err(DecodeError::Damaged(_))), "{input:?}");
        }
    }
}

#[test]
fn damaged_stream_never_gives_other_bytes() {
    for format in FORMATS {
        let data = Random(3).bytes(2_000, 16);
        let stored = compress(format, &data);
        for seed in 1..500 {
            match Request::new(Some(format), &[]).decode(&Random(seed).damage(&stored)) {
                Ok(decoded) => assert!(decoded == data, "{format:?}, seed {seed}"),
                Err(error) => assert_ne!(error, PANIC, "{format:?}, seed {seed}"),
            }
        }
    }
}

#[test]
fn bomb_stops_at_the_shape_or_the_limit() {
    let bomb = compress(Compression::Zlib, &vec![0; 4 << 20]);
    for element_sizes in [&[][..], &[4]] {
        let mut request = Request::new(Some(Compression::Zlib), element_sizes);
        request.decoded_len_max = 1 << 20;
        let limit = request.decoded_len_max;
        assert_eq!(
            request.reject(&bomb),
            (DecodeError::TooLarge { limit }, limit)
        );
        let short = request.clone().with_array_len(400).reject(&bomb);
        assert_eq!(short, (DecodeError::LongerThanShape { expected: 400 }, 0));
        let long = request.with_array_len(4 << 20).start(bomb.len());
        assert_eq!(long.unwrap_err(), DecodeError::TooLarge { limit });
    }
}

#[test]
fn data_that_is_too_short_is_a_length_error() {
    let request = Request::new(Some(Compression::Zlib), &[]);
    let stored = compress(Compression::Zlib, b"123456");
    assert!(matches!(
        request.decode(&stored),
        Err(DecodeError::Length(LengthError::PartialElement { .. }))
    ));
    assert!(matches!(
        request.with_array_len(8).decode(&stored),
        Err(DecodeError::Length(LengthError::Shape { .. }))
    ));
}

#[test]
fn step_ends_after_a_bounded_amount_of_output_or_input() {
    let empty_blocks = [&[0x78, 0x01][..], &[0, 0, 0, 0xff, 0xff].repeat(1 << 20)].concat();
    for stored in [compress(Compression::Zlib, &vec![0; 5 << 20]), empty_blocks] {
        let request = Request::new(Some(Compression::Zlib), &[]);
        let mut reducer = request.start(stored.len()).unwrap();
        reducer.push(Bytes::from(stored));
        for _ in 0..3 {
            assert_eq!(reducer.step(), Ok(Step::Again));
        }
    }
}

#[test]
fn streaming_needs_little_memory_for_any_length() {
    for format in FORMATS {
        let encoding = Request::new(Some(format), &[]).encoding;
        assert!(encoding.memory_len(u64::MAX, u64::MAX) < 1 << 20);
    }
}
