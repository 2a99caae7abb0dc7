//! The parts that MD5 and SHA-256 share: blocks, padding, and the assignment of streams to lanes.

use fearless_simd::Level;

use crate::lanes::Lane;

const BLOCK_LEN: usize = 64;

pub(crate) type Block = [u8; BLOCK_LEN];

/// Functions of a hash whose state has `N` words.
pub(crate) struct Kernel<const N: usize> {
    /// Adds blocks to one state.
    pub(crate) compress: fn(&mut [u32; N], &[Block]),
    /// Returns the number of lanes at a level, at least 1.
    pub(crate) lane_count: fn(Level) -> usize,
    /// Adds equally many blocks to each of 2 to `lane_count` states.
    pub(crate) compress_lanes: fn(Level, &mut [Lane<'_, N>]),
    /// Encodes the number of bits, with which the padding ends.
    pub(crate) encode_len: fn(u64) -> [u8; 8],
}

/// Hash of the bytes of one stream so far.
#[derive(Debug, Clone)]
pub(crate) struct Stream<const N: usize> {
    state: [u32; N],
    len: u64,
    /// Bytes after the last whole block.
    rest: Vec<u8>,
}

/// Stream that occupies a lane.
struct RunningStream<'a, P, const N: usize> {
    stream: &'a mut Stream<N>,
    /// Blocks of the current piece that are not in the state yet.
    blocks: &'a [Block],
    /// Pieces after the current one.
    pieces: P,
}

impl<const N: usize> Stream<N> {
    pub(crate) const fn new(state: [u32; N]) -> Self {
        Self {
            state,
            len: 0,
            rest: Vec::new(),
        }
    }
}

impl<const N: usize> Kernel<N> {
    /// Hashes the next bytes of one stream.
    pub(crate) fn update(&self, stream: &mut Stream<N>, bytes: &[u8]) {
        let blocks = self.accept(stream, bytes);
        (self.compress)(&mut stream.state, blocks);
    }

    /// Hashes the next pieces of each stream. A stream that ends leaves its lane to the next one.
    pub(crate) fn update_all<'a, P: IntoIterator<Item = &'a [u8]>>(
        &self,
        level: Level,
        streams: impl IntoIterator<Item = (&'a mut Stream<N>, P)>,
    ) {
        let lane_count = (self.lane_count)(level);
        let streams = streams.into_iter().filter_map(|(stream, pieces)| {
            let mut running = RunningStream {
                stream,
                blocks: &[],
                pieces: pieces.into_iter(),
            };
            self.refill(&mut running).then_some(running)
        });
        let mut waiting = streams.fuse();
        let mut running = Vec::new();
        loop {
            running.extend(waiting.by_ref().take(lane_count - running.len()));
            let Some(shortest) = running.iter().map(|lane| lane.blocks.len()).min() else {
                return;
            };
            let step = running.iter_mut().map(|lane| {
                let first = lane.blocks.split_off(..shortest);
                (&mut lane.stream.state, first.expect("no lane is shorter"))
            });
            match step.collect::<Vec<_>>().as_mut_slice() {
                [(state, blocks)] => (self.compress)(state, blocks),
                lanes => (self.compress_lanes)(level, lanes),
            }
            running.retain_mut(|lane| self.refill(lane));
        }
    }

    /// Pads the stream, and returns its final state.
    pub(crate) fn finish(&self, mut stream: Stream<N>) -> [u32; N] {
        let bit_len = (self.encode_len)(stream.len.wrapping_mul(8));
        let mut last = std::mem::take(&mut stream.rest);
        last.push(0x80);
        let padded_len = (last.len() + bit_len.len()).next_multiple_of(BLOCK_LEN);
        last.resize(padded_len - bit_len.len(), 0);
        last.extend_from_slice(&bit_len);
        self.update(&mut stream, &last);
        stream.state
    }

    /// Moves on to the next piece with whole blocks if the current one has no more. Returns whether there is one.
    fn refill<'a>(&self, lane: &mut RunningStream<'a, impl Iterator<Item = &'a [u8]>, N>) -> bool {
        while lane.blocks.is_empty() {
            let Some(piece) = lane.pieces.next() else {
                return false;
            };
            lane.blocks = self.accept(lane.stream, piece);
        }
        true
    }

    /// Takes the bytes before the first and after the last whole block. Returns the whole blocks, which the
    /// caller must add to the state before any further bytes.
    fn accept<'a>(&self, stream: &mut Stream<N>, mut bytes: &'a [u8]) -> &'a [Block] {
        stream.len = stream.len.wrapping_add(bytes.len() as u64);
        if !stream.rest.is_empty() {
            let (missing, others) = bytes.split_at(bytes.len().min(BLOCK_LEN - stream.rest.len()));
            stream.rest.extend_from_slice(missing);
            bytes = others;
            if let Ok(block) = Block::try_from(stream.rest.as_slice()) {
                (self.compress)(&mut stream.state, &[block]);
                stream.rest.clear();
            }
        }
        let (blocks, rest) = bytes.as_chunks();
        stream.rest.extend_from_slice(rest);
        blocks
    }
}
