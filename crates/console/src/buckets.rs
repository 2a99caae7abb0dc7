//! The list of buckets, and the creation and deletion of a bucket.

mod change;
mod list;
pub(crate) mod pins;

pub(crate) use list::choices;

use crate::{Route, routes};

pub(crate) const ROUTES: &[Route] = routes![
    GET "" SignedIn => list::show,
    POST "create-bucket" SignedIn => change::create | list::show,
    GET "delete-bucket" SignedIn => change::review_deletion,
    POST "delete-bucket" SignedIn => change::delete | change::review_deletion,
    POST "pin" SignedIn => pins::add,
    POST "unpin" SignedIn => pins::remove,
];
