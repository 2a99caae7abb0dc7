//! Assembly of cells that arrive in several messages.

use bytes::BytesMut;
use cairn_rpc::proto::storage::Cell;
use tonic::Status;

use crate::record::{CELL_LEN_MAX, TABLE_LEN_MAX};

/// Collects the pieces of a cell. The first piece allocates memory for the whole cell, and each piece is
/// copied there when it arrives. So the connection itself buffers no more than one piece.
#[derive(Debug, Default)]
pub(super) struct CellAssembler {
    partial: Option<PartialCell>,
}

#[derive(Debug)]
struct PartialCell {
    stripe: u32,
    rest_len: usize,
    data: BytesMut,
    frame_hashes: BytesMut,
}

impl CellAssembler {
    /// Adds the next piece. Returns the cell if it is complete. A cell of one piece is not copied.
    ///
    /// # Errors
    /// The piece is not the next one, or the cell is too long.
    pub(super) fn add(&mut self, piece: Cell) -> Result<Option<Cell>, Status> {
        let rest_len = usize::try_from(piece.rest_len).unwrap_or(usize::MAX);
        let whole_len = piece.data.len().saturating_add(rest_len);
        if whole_len > CELL_LEN_MAX || piece.frame_hashes.len() > TABLE_LEN_MAX {
            return Err(Status::invalid_argument(
                "a cell must not exceed 1 MiB and 16 frame hashes",
            ));
        }
        let mut partial = match self.partial.take() {
            Some(partial) if partial.stripe != piece.stripe || partial.rest_len != whole_len => {
                return Err(Status::invalid_argument(
                    "the piece's stripe or length does not match the incomplete cell",
                ));
            }
            Some(partial) => partial,
            None if rest_len == 0 => {
                return Ok(Some(piece));
            }
            None => PartialCell {
                stripe: piece.stripe,
                rest_len,
                data: BytesMut::with_capacity(whole_len),
                frame_hashes: BytesMut::new(),
            },
        };
        partial.rest_len = rest_len;
        // Copy the data, so that the connection's buffer is released. Otherwise it would stay as large as a
        // cell until the connection is closed.
        partial.data.extend_from_slice(&piece.data);
        partial.frame_hashes.extend_from_slice(&piece.frame_hashes);
        if rest_len > 0 {
            self.partial = Some(partial);
            return Ok(None);
        }
        Ok(Some(Cell {
            data: partial.data.freeze(),
            frame_hashes: partial.frame_hashes.freeze(),
            ..piece
        }))
    }

    /// Returns whether a cell has been started but not received completely.
    pub(super) fn has_partial_cell(&self) -> bool {
        self.partial.is_some()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn piece(stripe: u32, data: &'static [u8], rest_len: u32) -> Cell {
        Cell {
            stripe,
            data: Bytes::from_static(data),
            frame_hashes: Bytes::from_static(b"hash"),
            rest_len,
            is_followed: true,
        }
    }

    #[test]
    fn pieces_are_assembled_in_order() {
        let mut assembler = CellAssembler::default();
        assert_eq!(assembler.add(piece(3, b"abc", 5)).unwrap(), None);
        assert_eq!(assembler.add(piece(3, b"de", 3)).unwrap(), None);
        assert!(assembler.has_partial_cell());
        let cell = assembler.add(piece(3, b"fgh", 0)).unwrap().unwrap();
        assert_eq!((cell.stripe, cell.is_followed), (3, true));
        assert_eq!(cell.data, &b"abcdefgh"[..]);
        assert_eq!(cell.frame_hashes, &b"hashhashhash"[..]);
        assert!(!assembler.has_partial_cell());
        let whole = piece(4, b"whole", 0);
        assert_eq!(assembler.add(whole.clone()).unwrap(), Some(whole));
    }

    #[test]
    fn pieces_that_do_not_continue_the_cell_are_rejected() {
        for other in [piece(4, b"de", 3), piece(3, b"de", 4), piece(3, b"fgh", 0)] {
            let mut assembler = CellAssembler::default();
            assert_eq!(assembler.add(piece(3, b"abc", 5)).unwrap(), None);
            assert!(assembler.add(other).is_err());
        }
        for rest_len in [1 << 20, u32::MAX] {
            let too_long = piece(0, b"a", rest_len);
            assert!(CellAssembler::default().add(too_long).is_err());
        }
    }
}
