//! Decoding of compressed and filtered arrays. `select` returns the decoded bytes for comparison.

#![cfg(test)]

#[path = "decode/blosc.rs"]
mod blosc;
#[path = "decode/deflate.rs"]
mod deflate;
#[path = "decode/filters.rs"]
mod filters;

use bytes::Bytes;
use cairn_compute::{
    Compression, DataType, DecodeError, DecodingReducer, Encoding, Filter, Operation, Reduction,
    ReductionSpec, Step,
};

/// Request for all elements of an array of `uint32`.
#[derive(Clone, Debug)]
struct Request {
    encoding: Encoding,
    /// Length of the shape in bytes.
    array_len: Option<u64>,
    decoded_len_max: u64,
    /// Number of stored bytes that arrive together.
    piece_len: usize,
}

impl Request {
    fn new(compression: Option<Compression>, element_sizes: &[u64]) -> Self {
        let shuffle = |&element_size| Filter::Shuffle { element_size };
        Self {
            encoding: Encoding {
                compression,
                filters: element_sizes.iter().map(shuffle).collect(),
            },
            array_len: None,
            decoded_len_max: 8 << 20,
            piece_len: 100_003,
        }
    }

    fn with_array_len(mut self, len: usize) -> Self {
        self.array_len = Some(len as u64);
        self
    }

    fn with_piece_len(mut self, len: usize) -> Self {
        self.piece_len = len;
        self
    }

    fn start(&self, stored_len: usize) -> Result<DecodingReducer, DecodeError> {
        let mut spec = ReductionSpec::new(Operation::Select, DataType::Uint32);
        spec.shape = self.array_len.map(|len| vec![len / 4]);
        let reduction = Reduction::new(spec).unwrap();
        DecodingReducer::new(
            &reduction,
            &self.encoding,
            stored_len as u64,
            self.decoded_len_max,
        )
    }

    fn decode(&self, stored: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let mut reducer = self.start(stored.len())?;
        let mut pieces = stored.chunks(self.piece_len);
        loop {
            match reducer.step()? {
                Step::Again => {}
                Step::NeedsInput => reducer.push(Bytes::copy_from_slice(pieces.next().unwrap())),
                Step::Done => return Ok(reducer.finish()?.bytes),
            }
        }
    }

    /// Returns the error for `stored`, and the number of bytes that were decoded before it.
    fn reject(&self, stored: &[u8]) -> (DecodeError, u64) {
        let mut reducer = self.start(stored.len()).unwrap();
        reducer.push(Bytes::copy_from_slice(stored));
        loop {
            match reducer.step() {
                Ok(step) => assert_eq!(step, Step::Again),
                Err(error) => {
                    assert_eq!(reducer.step(), Err(error.clone()));
                    return (error, reducer.decoded_len());
                }
            }
        }
    }
}

/// Xorshift generator; the same seed gives the same test.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % end as u64).unwrap()
    }

    /// Returns bytes with values below `end`.
    fn bytes(&mut self, len: usize, end: usize) -> Vec<u8> {
        (0..len)
            .map(|_| u8::try_from(self.below(end)).unwrap())
            .collect()
    }

    /// Changes up to three bytes, half of them in the headers at the start.
    fn damage(&mut self, stored: &[u8]) -> Vec<u8> {
        let mut damaged = stored.to_vec();
        for _ in 0..=self.below(3) {
            let end = [stored.len(), stored.len().min(64)][self.below(2)];
            let index = self.below(end);
            let flipped = damaged[index] ^ (1 << self.below(8));
            damaged[index] = [0, 0xff, flipped, self.bytes(1, 256)[0]][self.below(4)];
        }
        damaged
    }
}

/// Error that replaces the panic of a decompressor.
const PANIC: DecodeError = DecodeError::Damaged("the decompressor failed");
