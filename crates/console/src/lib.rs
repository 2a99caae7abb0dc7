//! The web console: pages for buckets, objects, people, backups and the health of the cluster.
//!
//! `router` makes the checks that all requests share, and calls the handler of a `Route`. A handler has no
//! rights of its own: its `Context` sends S3, IAM and admin requests as the person who is signed in. The bytes of
//! objects go directly between browser and S3 API, except for ZIP files.
//!
//! Every page is one path segment with its state in the query, and all links are relative, so the console works
//! below any path of a proxy.

mod access;
mod assets;
mod backups;
mod buckets;
mod chart;
mod clients;
mod cluster;
mod command;
mod config;
mod context;
mod cookie;
mod document;
mod error;
mod format;
mod imports;
mod layout;
mod link;
mod minio;
mod notice;
mod objects;
mod pages;
mod people;
mod preview;
mod response;
mod rewind;
mod route;
mod router;
mod seal;
mod session;
mod settings;
mod shown;
mod sign_in;
mod steps;
mod time_field;
mod uploads;
mod usage;

/// One function for each entry of `texts/en.toml`, so that the compiler finds missing and unused texts.
mod text {
    include!(concat!(env!("OUT_DIR"), "/texts.rs"));
}

use cairn_config::BaseUrl;
use command::Command;
pub use config::Config;
use context::{Context, URL_LIFETIME};
use document::{Document, Members, documents, pointer};
use error::PageError;
use link::Link;
pub use pages::{Pages, Services};
pub use preview::{PARQUET_COMMAND, decode_parquet};
use response::Response;
use route::{Route, routes};
