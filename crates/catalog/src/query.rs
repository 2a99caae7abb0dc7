//! Answers queries from the rows of a group.

mod accounts;
pub(crate) mod archived;
mod blob_entries;
mod blobs;
mod bucket;
mod cluster_keys;
mod data_keys;
mod digest;
pub(crate) mod directory;
pub(crate) mod feed;
pub(crate) mod identity;
mod import;
pub(crate) mod lifecycle;
mod listing;
pub(crate) mod object;
pub(crate) mod quota;
pub(crate) mod settings;
mod topology;
mod upload;
mod versions;

use cairn_types::id::GroupId;
use cairn_types::namespace::{
    DataQuery, DataView, Query, Refusal, RootQuery, RootView, SettingsGuard, View,
};

use crate::error::Error;
use crate::store::{Store, StoreError};

/// Answers a query from the current rows of a group.
///
/// Cost: a few point reads for a single item. A page of objects, versions or uploads needs one seek, and one
/// more for each common prefix. Never waits, except for reads of the store. The caller must ensure that the
/// rows are recent enough.
///
/// # Errors
/// The rows cannot be read or are inconsistent. A refusal is a valid reply, not an error.
pub fn query(
    store: &dyn Store,
    group: GroupId,
    query: &Query,
) -> Result<Result<View, Refusal>, StoreError> {
    query_guarded(store, group, None, query)
}

/// Like [`query`], for a caller that used a bucket's settings to authorize the request. If the settings have
/// changed since, the query is refused with `SettingsChanged`. The check and the query read the same snapshot
/// of the rows.
///
/// # Errors
/// See [`query`].
pub fn query_guarded(
    store: &dyn Store,
    group: GroupId,
    guard: Option<SettingsGuard>,
    query: &Query,
) -> Result<Result<View, Refusal>, StoreError> {
    if let Some(guard) = guard
        && !settings::is_current(store, guard)?
    {
        return Ok(Err(Refusal::SettingsChanged));
    }
    let view = match query {
        Query::Root(query) if group == GroupId::ROOT => query_root(store, query).map(View::Root),
        Query::Data(query) if group != GroupId::ROOT => query_data(store, query).map(View::Data),
        Query::Root(_) | Query::Data(_) => {
            Err(malformed("the query is for another kind of group").into())
        }
    };
    match view {
        Ok(view) => Ok(Ok(view)),
        Err(Error::Refused(refusal)) => Ok(Err(refusal)),
        Err(Error::Store(error)) => Err(error),
    }
}

fn query_root(store: &dyn Store, query: &RootQuery) -> Result<RootView, Error> {
    match query {
        RootQuery::Topology { known } => topology::topology(store, *known, None),
        RootQuery::TopologyChanges { known } => topology::changes(store, *known),
        RootQuery::TopologyPage { known, from } => topology::topology(store, *known, Some(*from)),
        RootQuery::Bucket { name } => directory::bucket_by_name(store, name),
        RootQuery::BucketById { bucket } => directory::bucket_by_id(store, *bucket),
        RootQuery::Buckets {
            after,
            prefix,
            owner,
            limit,
        } => {
            let page = directory::Page {
                after,
                prefix,
                limit: *limit,
            };
            match owner {
                Some(owner) => directory::owned_buckets(store, owner, &page),
                None => directory::buckets(store, &page),
            }
        }
        RootQuery::Cluster => topology::cluster(store),
        RootQuery::Identities {
            known,
            after,
            limit,
        } => accounts::identities(store, *known, after.as_ref(), *limit),
        RootQuery::WorkRecords { prefix } => topology::work_records(store, prefix),
        RootQuery::Ledger(owner) => quota::ledger_view(store, owner),
        RootQuery::OwnerQuotas { known } => quota::all(store, *known),
        RootQuery::ClusterKeys { from, limit } => cluster_keys::page(store, from, *limit),
        RootQuery::IdentityChanges { after } => identity::changes(store, *after),
    }
}

fn query_data(store: &dyn Store, query: &DataQuery) -> Result<DataView, Error> {
    match query {
        DataQuery::Object {
            bucket,
            key,
            version,
        } => object::object(store, *bucket, key, *version),
        DataQuery::ObjectWithParts {
            bucket,
            key,
            version,
            requested,
        } => object::with_parts(store, *bucket, key, *version, *requested),
        DataQuery::ObjectHead {
            bucket,
            key,
            version,
        } => object::head(store, *bucket, key, *version),
        DataQuery::ListObjects(query) => listing::objects(store, query),
        DataQuery::ListVersions(query) => versions::versions(store, query),
        DataQuery::Upload { upload } => upload::upload(store, upload),
        DataQuery::Parts {
            upload,
            after,
            limit,
        } => upload::parts(store, upload, *after, *limit),
        DataQuery::Uploads(query) => listing::uploads(store, query),
        DataQuery::PartContents {
            upload,
            from,
            limit,
        } => upload::part_contents(store, upload, *from, *limit),
        DataQuery::Counters { bucket } => bucket::counters(store, *bucket),
        DataQuery::Versioning { bucket } => bucket::versioning(store, *bucket),
        DataQuery::Settings { bucket } => settings::settings(store, *bucket),
        DataQuery::FreedBlobs { after, limit } => blobs::freed(store, after.as_ref(), *limit),
        DataQuery::UnreferencedBlobs { blobs } => blobs::unreferenced(store, blobs),
        DataQuery::BlobDigest { recent_from } => Ok(DataView::BlobDigest(digest::with_lists(
            store,
            *recent_from,
        )?)),
        DataQuery::AllCounters { from } => bucket::all_counters(store, *from),
        DataQuery::CountBlobs { from } => blobs::count(store, *from),
        DataQuery::Status => blobs::status(store),
        DataQuery::Blobs { from, limit } => blob_entries::of_placement_group(store, *from, *limit),
        DataQuery::BlobsById { blobs } => blob_entries::by_id(store, blobs),
        DataQuery::DegradedBlobs { after, limit } => blob_entries::degraded(store, *after, *limit),
        DataQuery::DataKeys { bucket, from } => data_keys::page(store, *bucket, from),
        DataQuery::Feed(query) => feed::view(store, query).map(DataView::Feed),
        DataQuery::Adoptions(query) => import::adoptions(store, query).map(DataView::Adoptions),
        DataQuery::Share(owner) => Ok(DataView::Share(quota::share(store, owner)?)),
        DataQuery::Lifecycle(query) => lifecycle::view(store, query).map(DataView::Lifecycle),
    }
}

fn malformed(reason: &str) -> Refusal {
    Refusal::Malformed {
        reason: reason.to_owned(),
    }
}

/// Checks the number of rows that a query requests, and returns it as a `usize`.
fn check_limit(limit: u32, min: u32, max: u32) -> Result<usize, Refusal> {
    let is_allowed = (min..=max).contains(&limit);
    match usize::try_from(limit) {
        Ok(limit) if is_allowed => Ok(limit),
        _ => Err(malformed("page limit is out of range")),
    }
}
