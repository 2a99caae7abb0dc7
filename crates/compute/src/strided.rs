//! Affine maps from the indices of an array to positions in a buffer, and fast walks over them.

use std::ops::Range;

/// Map from ranks to positions. The *rank* of an element is its number in row-major order; its position is
/// `first + Σ index · step` over the dimensions, modulo 2⁶⁴.
#[derive(Clone, Debug)]
pub(crate) struct Strided {
    first: u64,
    /// Innermost first, at least two. None can be merged with a neighbour, and only padding has length 1.
    dimensions: Vec<Dimension>,
    len: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Dimension {
    pub(crate) len: u64,
    /// Distance between positions; in two's complement if they descend.
    pub(crate) step: u64,
}

/// Consecutive ranks whose positions form a rectangle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tile {
    pub(crate) position: u64,
    pub(crate) rows: Dimension,
    pub(crate) columns: Dimension,
}

const PADDING: Dimension = Dimension { len: 1, step: 1 };

impl Strided {
    /// Takes the dimensions innermost first. The product of their lengths must fit 64 bits.
    pub(crate) fn new(first: u64, dimensions: impl IntoIterator<Item = Dimension>) -> Self {
        let mut merged: Vec<Dimension> = Vec::new();
        for dimension in dimensions
            .into_iter()
            .filter(|dimension| dimension.len != 1)
        {
            match merged.last_mut() {
                Some(inner) if inner.len.wrapping_mul(inner.step) == dimension.step => {
                    inner.len *= dimension.len;
                }
                _ => merged.push(dimension),
            }
        }
        let len = merged.iter().map(|dimension| dimension.len).product();
        if len == 0 {
            merged.clear();
        }
        merged.resize(merged.len().max(2), PADDING);
        Self {
            first,
            dimensions: merged,
            len,
        }
    }

    /// Returns the number of ranks.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Reports whether every position equals its rank.
    pub(crate) fn is_identity(&self) -> bool {
        self.len == 0
            || self.first == 0
                && self
                    .dimensions
                    .first()
                    .is_some_and(|inner| inner.len == self.len && inner.step == 1)
    }

    /// Covers `ranks` with tiles, in order. Cost: one division per dimension, then constant per tile.
    pub(crate) fn tiles(&self, ranks: Range<u64>) -> Tiles<'_> {
        let (&[columns, rows], planes) = self
            .dimensions
            .split_first_chunk()
            .expect("padded to two dimensions");
        let mut rank = ranks.start;
        let mut next_index = |dimension: &Dimension| {
            let index = rank % dimension.len;
            rank /= dimension.len;
            index
        };
        let column = next_index(&columns);
        let row = next_index(&rows);
        let plane_indices: Vec<u64> = planes.iter().map(next_index).collect();
        let plane = planes
            .iter()
            .zip(&plane_indices)
            .fold(self.first, |position, (plane, &index)| {
                plane.advance(position, index)
            });
        Tiles {
            columns,
            rows,
            planes,
            column,
            row,
            plane_indices,
            plane,
            remaining: ranks.end - ranks.start,
        }
    }

    /// Returns the position of every rank.
    pub(crate) fn positions(&self) -> impl Iterator<Item = u64> {
        self.tiles(0..self.len).flat_map(|tile| {
            tile.rows
                .walk(tile.position)
                .flat_map(move |start| tile.columns.walk(start))
        })
    }

    /// Returns the position of one rank.
    pub(crate) fn position(&self, mut rank: u64) -> u64 {
        self.dimensions
            .iter()
            .fold(self.first, |position, dimension| {
                let index = rank % dimension.len;
                rank /= dimension.len;
                dimension.advance(position, index)
            })
    }

    /// Returns the ranks whose positions lie in `positions`. Requires that positions ascend with ranks.
    pub(crate) fn ranks(&self, positions: Range<u64>) -> Range<u64> {
        self.count_below(positions.start)..self.count_below(positions.end)
    }

    fn count_below(&self, position: u64) -> u64 {
        let mut distance = position.saturating_sub(self.first);
        let mut rank = 0;
        for dimension in self.dimensions.iter().rev() {
            let index = (distance / dimension.step).min(dimension.len - 1);
            distance -= index * dimension.step;
            rank = rank * dimension.len + index;
        }
        (rank + u64::from(distance > 0)).min(self.len)
    }

    /// Covers all positions with ranges, and joins those with at most `gap` positions between them. Requires
    /// that positions ascend with ranks. Cost: constant per returned range.
    pub(crate) fn spans(&self, gap: u64) -> impl Iterator<Item = Range<u64>> + Send + use<> {
        let mut span_len = 1;
        let mut dimensions = self
            .dimensions
            .iter()
            .copied()
            .filter(|dimension| dimension.len > 1)
            .peekable();
        while let Some(dense) = dimensions.next_if(|dimension| dimension.step - span_len <= gap) {
            span_len += (dense.len - 1) * dense.step;
        }
        let starts = Self::new(self.first, dimensions);
        let ranks = 0..starts.len.min(self.len);
        let mut starts = ranks.map(move |rank| starts.position(rank)).peekable();
        // The last span of a row can still be near the first span of the next row.
        std::iter::from_fn(move || {
            let start = starts.next()?;
            let mut end = start + span_len;
            while let Some(next) = starts.next_if(|next| next - end <= gap) {
                end = next + span_len;
            }
            Some(start..end)
        })
    }

    /// Returns an upper bound of the number of different positions that `ranks` have.
    pub(crate) fn distinct_positions_max(&self, ranks: Range<u64>) -> u64 {
        if ranks.is_empty() {
            return 0;
        }
        let mut first = ranks.start;
        let mut last = ranks.end - 1;
        let mut positions = 1;
        for dimension in &self.dimensions {
            if dimension.step != 0 {
                positions *= dimension.len.min(last - first + 1);
            }
            first /= dimension.len;
            last /= dimension.len;
        }
        positions.min(ranks.end - ranks.start)
    }

    /// Copies the elements with `ranks` to `target`, which has exactly their length. Elements have `size`
    /// bytes, 4 or 8. `source` is the position of a buffer's first element, and the buffer.
    pub(crate) fn gather(
        &self,
        ranks: Range<u64>,
        size: usize,
        source: (u64, &[u8]),
        target: &mut [u8],
    ) {
        let gather = if size == 4 { gather::<4> } else { gather::<8> };
        gather(self.tiles(ranks), source, target);
    }
}

impl Dimension {
    #[inline]
    fn advance(self, position: u64, steps: u64) -> u64 {
        position.wrapping_add(steps.wrapping_mul(self.step))
    }

    #[inline]
    fn walk(self, start: u64) -> impl Iterator<Item = u64> {
        (0..self.len).map(move |steps| self.advance(start, steps))
    }
}

impl Tile {
    /// Returns the number of ranks.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        index(self.rows.len * self.columns.len)
    }
}

/// Iterator of [`Strided::tiles`].
pub(crate) struct Tiles<'a> {
    columns: Dimension,
    rows: Dimension,
    planes: &'a [Dimension],
    column: u64,
    row: u64,
    plane_indices: Vec<u64>,
    /// Position of the current plane's first element.
    plane: u64,
    remaining: u64,
}

impl Iterator for Tiles<'_> {
    type Item = Tile;

    #[inline]
    fn next(&mut self) -> Option<Tile> {
        if self.remaining == 0 {
            return None;
        }
        let position = self
            .columns
            .advance(self.rows.advance(self.plane, self.row), self.column);
        let columns = (self.columns.len - self.column).min(self.remaining);
        let rows = if columns == self.columns.len {
            (self.rows.len - self.row).min(self.remaining / columns)
        } else {
            1
        };
        self.remaining -= rows * columns;
        self.column = 0;
        self.row += rows;
        if self.row == self.rows.len {
            self.row = 0;
            for (plane, index) in self.planes.iter().zip(&mut self.plane_indices) {
                *index += 1;
                self.plane = plane.advance(self.plane, 1);
                if *index < plane.len {
                    break;
                }
                *index = 0;
                self.plane = plane.advance(self.plane, plane.len.wrapping_neg());
            }
        }
        Some(Tile {
            position,
            rows: Dimension {
                len: rows,
                ..self.rows
            },
            columns: Dimension {
                len: columns,
                ..self.columns
            },
        })
    }
}

/// Converts a length or position in memory. Saturates, so that an impossible one fails where it is used.
#[inline]
pub(crate) fn index(value: u64) -> usize {
    usize::try_from(value).unwrap_or(usize::MAX)
}

fn gather<const N: usize>(tiles: Tiles<'_>, (first, source): (u64, &[u8]), target: &mut [u8]) {
    const COVERED: &str = "source and target hold all elements with these ranks";
    // For shorter rows, a fast loop takes longer to set up than it saves. Not tuned.
    const LONG_ROW_LEN: usize = 8;
    let source = source.as_chunks::<N>().0;
    let mut target = target.as_chunks_mut::<N>().0;
    for tile in tiles {
        let len = index(tile.columns.len);
        for start in tile.rows.walk(tile.position - first) {
            let row = target.split_off_mut(..len).expect(COVERED);
            let step = tile.columns.step;
            if len < LONG_ROW_LEN || step.cast_signed() < 0 {
                for (element, position) in row.iter_mut().zip(tile.columns.walk(start)) {
                    *element = *source.get(index(position)).expect(COVERED);
                }
                continue;
            }
            let last = tile.columns.advance(start, tile.columns.len - 1);
            let source = source.get(index(start)..=index(last)).expect(COVERED);
            if step == 1 {
                row.copy_from_slice(source);
            } else {
                copy_spaced(source, index(step), row);
            }
        }
    }
}

/// Copies the first element of `source` and every `step`-th after it.
fn copy_spaced<T: Copy>(source: &[T], step: usize, target: &mut [T]) {
    // Groups of four need a quarter of the loop's bookkeeping, which costs more than the copy.
    let groups = source.chunks_exact(4 * step);
    let (grouped, rest) = target.split_at_mut(4 * groups.len());
    for (element, source) in rest.iter_mut().zip(groups.remainder().iter().step_by(step)) {
        *element = *source;
    }
    for (target, group) in grouped.as_chunks_mut::<4>().0.iter_mut().zip(groups) {
        *target = std::array::from_fn(|number| {
            *group.get(number * step).expect("a group has four steps")
        });
    }
}
