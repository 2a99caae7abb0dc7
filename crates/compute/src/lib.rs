//! Reductions over stored arrays, with the results of `NumPy`. Pure: no I/O, no clock, no threads.
//!
//! A [`ReductionSpec`] is validated into a [`Reduction`]. A [`Reducer`] takes the array's bytes in pieces and
//! returns an [`Output`]. Reducers in other processes can take some of the pieces, and send a [`Partial`].

mod decode;
mod element;
mod kernel;
mod layout;
mod mask;
mod output;
mod partial;
mod reducer;
mod reduction;
mod spec;
mod strided;
mod totals;
mod validate;
mod vectorize;

pub use decode::{Compression, DecodeError, DecodingReducer, Encoding, Filter, Step};
pub use output::Output;
pub use partial::{Fragment, Partial};
pub use reducer::{ReduceError, Reducer};
pub use reduction::{LengthError, Reduction};
pub use spec::{ByteOrder, DataType, Missing, Number, Operation, Order, ReductionSpec, Slice};
pub use validate::{DIMENSIONS_MAX, InvalidSpec, SpecProblem};
pub use vectorize::instruction_set;
