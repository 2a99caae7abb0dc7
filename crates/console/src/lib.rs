//! The web console: pages for buckets, objects, people, backups and the health of the cluster.
//!
//! `router` makes the checks that all requests share, and calls the handler of a `Route`. A handler
//! has no rights of its own: its `Context` sends S3, IAM and admin requests as the person who is
//! signed in. The bytes of objects go directly between browser and S3 API, except for ZIP files.
//!
//! Every page is one path segment with its state in the query, and all links are relative, so the
//! console works below any path of a proxy.
//!
//! Templates, texts, styles and scripts are in folders beside `src`.
//!
//! # Modules
//!
//! The path of a request:
//!
//! - `pages` holds the console's state in one process.
//! - `config` holds its settings, and the addresses at which browsers reach it and the S3 API.
//! - `router` checks origin, session and CSRF token, calls the handler, and renders error pages.
//! - `route` is the table of all pages and forms.
//! - `context` gives a handler its input, and makes calls as the person who is signed in.
//! - `session` keeps sessions in sealed cookies, and shares sign-outs among gateways.
//! - `cookie` reads and sets cookies.
//! - `seal` encrypts cookies, so that any gateway can trust them.
//! - `response` builds responses, with the security headers that all of them have.
//! - `error` turns the failures of handlers into messages for people.
//!
//! The pages:
//!
//! - `sign_in` signs people in and out, with keys or by single sign-on.
//! - `buckets` lists, creates and deletes buckets.
//! - `objects` browses, searches and changes the folders, objects and versions of a bucket.
//! - `preview` shows the content of an object.
//! - `uploads` uploads from the browser, and lists unfinished uploads.
//! - `usage` shows a bucket's usage, its history and the distance to the quota.
//! - `settings` shows and edits the settings of a bucket.
//! - `access` shows who has access to a bucket and why, and gives and revokes it.
//! - `rewind` restores a folder to an earlier time.
//! - `people` manages users, groups, roles, policies and access keys.
//! - `cluster` shows operators the health, nodes, disks and activity. The findings come from
//!   `cairn_status::inspect`.
//! - `backups` shows the backup and its points, and restores a part of one.
//! - `store_settings` has the forms for the settings of the backup and of the alerts.
//! - `imports` starts and follows imports from another S3 server.
//!
//! Parts that pages share:
//!
//! - `layout` renders the frame and the navigation around every page.
//! - `link` builds relative links, and encodes queries and forms.
//! - `edit` keeps a form from undoing the changes of others.
//! - `question` requires a yes, and then repeats the form.
//! - `notice` carries the confirmation of a change to the next page.
//! - `steps` drives the preview and the progress of a restore from the browser.
//! - `time_field` reads and writes the times in forms.
//! - `format` formats sizes, counts, times and names for people.
//! - `shown` makes unprintable characters in a page visible.
//! - `chart` draws values over time as SVG.
//! - `clients` writes the commands that connect common S3 clients to this server.
//! - `command` writes the command line that does the same as a page.
//! - `document` defines types for the XML and JSON documents of AWS's APIs.
//! - `minio` calls MinIO's admin API, for people whose policies came from MinIO.
//! - `assets` serves the stylesheet, scripts and images that the build embeds.
//! - `text` is generated from `texts/en.toml`, with one function for each text.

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
mod edit;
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
mod question;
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
mod store_settings;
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
