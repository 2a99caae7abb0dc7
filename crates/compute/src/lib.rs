//! Reductions over stored arrays, with the results of `NumPy`. Pure: no I/O, no clock, no threads.
//!
//! A [`ReductionSpec`] is validated into a [`Reduction`]. A [`Reducer`] takes the array's bytes in
//! pieces and returns an [`Output`]. Reducers in other processes can take some of the pieces, and
//! send a [`Partial`].
//!
//! # Modules
//!
//! - `spec` describes a reduction as a client sends it.
//! - `validate` checks that description.
//! - `reduction` holds a validated reduction, and all that follows from it without the data.
//! - `layout` turns shape, order, selection and axes into maps from indices to positions.
//! - `strided` defines such maps, and walks over them.
//! - `decode` decompresses an array, and reverses its filters.
//! - `reducer` reduces an array that arrives in pieces.
//! - `totals` holds the running state of each output, and adds elements to it.
//! - `mask` replaces missing elements with a value that does not change the result.
//! - `kernel` has the inner loops, which the compiler vectorizes.
//! - `vectorize` selects the vector instructions at run time.
//! - `element` maps the data types of arrays to Rust types.
//! - `partial` holds the result of some pieces, on its way between processes.
//! - `output` holds the final result.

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
