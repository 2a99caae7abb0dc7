//! The contents of a bucket: folders, objects and versions.

mod archive;
mod attributes;
mod compare;
mod copy;
mod delete;
mod folder;
mod go;
mod head;
pub(crate) mod icon;
mod item;
mod links;
mod listing;
mod location;
mod lock;
mod object;
mod order;
mod restore;
mod rights;
mod row;
mod search;
mod selection;

pub(crate) use archive::{Archive, archive_slots};
pub(crate) use item::Item;
pub(crate) use listing::is_empty_folder;
pub(crate) use location::Folder;
pub(crate) use rights::Rights;

use crate::{Route, routes};

pub(crate) const ROUTES: &[Route] = routes![
    GET "go" SignedIn => go::open,
    GET "objects" SignedIn => folder::show,
    GET "object-rows" SignedIn => folder::further_rows,
    GET "find-objects" SignedIn => folder::find,
    POST "create-folder" SignedIn => folder::create | folder::show,
    POST "review-deletion" SignedIn => delete::review | folder::show,
    POST "delete-objects" SignedIn => delete::run | delete::review,
    GET "download-folder" SignedIn => archive::download,
    POST "download-selection" SignedIn => archive::download,
    POST "review-copy" SignedIn => copy::review | folder::show,
    POST "start-copy" SignedIn => copy::start | copy::review,
    POST "continue-copy" SignedIn => copy::proceed | copy::interrupted,
    POST "rename" SignedIn => copy::rename::in_row,
    POST "stop-copy" SignedIn => copy::stop,
    GET "object" SignedIn => object::show,
    GET "compare" SignedIn => compare::show,
    GET "download" SignedIn => links::download,
    POST "share" SignedIn => links::share | object::show,
    POST "restore-version" SignedIn => restore::version | object::show,
    POST "undelete" SignedIn => restore::undelete | object::show,
    POST "retrieve" SignedIn => restore::retrieve | object::show,
    POST "object-tags" SignedIn => attributes::save_tags | object::show,
    POST "object-metadata" SignedIn => attributes::save_metadata | object::show,
    POST "retention" SignedIn => lock::save_retention | object::show,
    POST "legal-hold" SignedIn => lock::save_legal_hold | object::show,
];
