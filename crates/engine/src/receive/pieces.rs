//! Buffer that consists of several allocations.

/// Bytes in pieces of equal length, such as the cells of a stripe. The last piece may be shorter.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    piece_len: usize,
    buffers: Vec<Vec<u8>>,
    len: usize,
}

impl Pieces {
    /// Creates an empty buffer. A piece is allocated when its first byte is appended.
    pub(crate) fn new(piece_len: usize) -> Self {
        Self {
            piece_len,
            ..Self::default()
        }
    }

    /// Returns the number of bytes in all pieces.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Appends a copy of `bytes`.
    pub(crate) fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let filled = self.len % self.piece_len;
            if filled == 0 {
                self.buffers.push(Vec::with_capacity(self.piece_len));
            }
            let (fitting, rest) = bytes.split_at(bytes.len().min(self.piece_len - filled));
            let last = self.buffers.last_mut().expect("a piece is allocated above");
            last.extend_from_slice(fitting);
            self.len += fitting.len();
            bytes = rest;
        }
    }

    /// Appends a copy of all bytes of `other`.
    pub(crate) fn append_all(&mut self, other: &Self) {
        other.iter().for_each(|piece| self.append(piece));
    }

    /// Returns the same bytes split into pieces of `piece_len`. Copies them unless the pieces already have
    /// that length.
    pub(crate) fn recut(self, piece_len: usize) -> Self {
        if piece_len == self.piece_len {
            return self;
        }
        let mut recut = Self::new(piece_len);
        for piece in self.buffers {
            recut.append(&piece);
        }
        recut
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.buffers.iter().map(Vec::as_slice)
    }

    pub(crate) fn into_buffers(self) -> Vec<Vec<u8>> {
        self.buffers
    }
}
