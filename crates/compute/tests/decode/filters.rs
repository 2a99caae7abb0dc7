//! The shuffle filter of a request.

use cairn_compute::{Compression, DecodeError, Encoding};

use crate::deflate::compress;
use crate::{Random, Request};

fn shuffle(data: &[u8], element_sizes: &[u64]) -> Vec<u8> {
    element_sizes.iter().fold(data.to_vec(), |data, size| {
        let size = usize::try_from(*size).unwrap();
        let plane = |byte| data.iter().skip(byte).step_by(size);
        (0..size).flat_map(plane).copied().collect()
    })
}

#[test]
fn shuffles_are_undone_from_the_last_to_the_first() {
    // The longer array has several pieces, which end within an element for most sizes.
    for len in [0, 24, 600_000] {
        let data = Random(1).bytes(len, 256);
        let whole = len.max(1) as u64;
        for sizes in [
            &[1][..],
            &[2],
            &[3],
            &[4],
            &[8],
            &[12],
            &[whole],
            &[4, 3],
            &[8, 2, 6],
        ] {
            let decoded = Request::new(None, sizes).decode(&shuffle(&data, sizes));
            assert!(decoded.as_ref() == Ok(&data), "{len} bytes, {sizes:?}");
        }
    }
}

#[test]
fn shuffle_is_undone_after_decompression() {
    let data = Random(2).bytes(300_000, 16);
    let stored = compress(Compression::Zlib, &shuffle(&data, &[4]));
    let request = Request::new(Some(Compression::Zlib), &[4]);
    assert!(request.decode(&stored).as_ref() == Ok(&data));
    assert!(request.with_array_len(data.len()).decode(&stored) == Ok(data));
}

#[test]
fn invalid_filters_are_rejected() {
    let decode = |sizes: &[u64]| Request::new(None, sizes).decode(&[0; 8]);
    assert_eq!(decode(&[4, 0]), Err(DecodeError::ZeroElementSize));
    assert!(decode(&[2; Encoding::FILTERS_MAX]).is_ok());
    assert_eq!(
        decode(&[2; Encoding::FILTERS_MAX + 1]),
        Err(DecodeError::TooManyFilters)
    );
    for element_size in [3, 16, u64::MAX] {
        let expected = Err(DecodeError::ElementSize {
            len: 8,
            element_size,
        });
        assert_eq!(decode(&[element_size]), expected);
        let request = Request::new(Some(Compression::Gzip), &[element_size]);
        assert_eq!(
            request.decode(&compress(Compression::Gzip, &[0; 8])),
            expected
        );
    }
}

#[test]
fn small_object_without_a_shape_does_not_reserve_the_whole_limit() {
    for compression in [None, Some(Compression::Zlib)] {
        let encoding = Request::new(compression, &[4]).encoding;
        assert!(encoding.memory_len(1_000, 1 << 30) < 2 << 20);
        assert!(encoding.memory_len(1 << 30, 1 << 30) >= 1 << 30);
    }
}
