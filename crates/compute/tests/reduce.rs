//! Tests of reductions over plain arrays.

mod reduce {
    mod edge_cases;
    mod model;
    mod partials;
    mod processors;
    mod random_arrays;
    mod support;
    mod validation;
}
