//! Runs a query on the current tables, on the threads that suit its cost.

use std::sync::Arc;

use bytes::Bytes;
use cairn_catalog::{StoreError, query_guarded};
use cairn_types::namespace::{DataQuery, DataView, Query, Refusal, RootQuery, SettingsGuard, View};
use cairn_types::object::Content;

use crate::group::Group;
use crate::node::Node;
use crate::state::ListingView;

/// Log index and result of a query. The result reflects all entries up to that index, and possibly later ones.
pub(super) type IndexedResult = (u64, Result<View, Refusal>);

/// Class of a query, which selects its threads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum QueryClass {
    /// A few rows.
    Point,
    /// Many rows that requests other than listings wait for.
    LookUp,
    /// Page of a client's listing.
    Listing,
    /// Many rows that only background work waits for.
    Background,
}

/// Runs a query. A listing has a budget if `resume` is set: see `ListingView`.
pub(super) async fn run(
    node: &Node,
    group: &Group,
    guard: Option<SettingsGuard>,
    query: Query,
    resume: Option<Bytes>,
) -> Result<IndexedResult, StoreError> {
    let id = group.id();
    let index = group.tables().applied_index();
    let threads = node.read_threads();
    let point_read = |query: Query| {
        let tables = Arc::clone(group.tables());
        move || tables.read_briefly(|view| query_guarded(view, id, guard, &query))
    };
    let long_read = |query: Query, resume: Option<Bytes>| {
        let tables = Arc::clone(group.tables());
        move || match resume {
            Some(resume) => query_guarded(&ListingView::new(&tables, &resume), id, guard, &query),
            None => query_guarded(&tables.freeze(), id, guard, &query),
        }
    };
    // Most versions have no parts, and need no other thread.
    if let Some(query) = without_parts(&query) {
        let result = threads.read_point(point_read(query)).await?;
        if !has_parts(&result) {
            return Ok((index, result));
        }
    }
    let resume = resume.filter(|_| supports_budget(&query));
    let result = match class_of(&query) {
        QueryClass::Point => threads.read_point(point_read(query)).await,
        QueryClass::LookUp => threads.look_up(long_read(query, resume)).await,
        QueryClass::Listing => threads.list(long_read(query, resume)).await,
        QueryClass::Background => node.pool().run(long_read(query, resume)).await,
    };
    Ok((index, result?))
}

/// Returns the query for the version alone, if `query` also reads its parts.
fn without_parts(query: &Query) -> Option<Query> {
    let Query::Data(DataQuery::ObjectWithParts {
        bucket,
        key,
        version,
        ..
    }) = query
    else {
        return None;
    };
    Some(Query::Data(DataQuery::Object {
        bucket: *bucket,
        key: key.clone(),
        version: *version,
    }))
}

fn has_parts(result: &Result<View, Refusal>) -> bool {
    matches!(
        result,
        Ok(View::Data(DataView::Object(version))) if matches!(version.content, Content::Parts { .. })
    )
}

fn supports_budget(query: &Query) -> bool {
    matches!(
        query,
        Query::Data(DataQuery::ListObjects(_) | DataQuery::ListVersions(_) | DataQuery::Uploads(_))
    )
}

fn class_of(query: &Query) -> QueryClass {
    match query {
        Query::Root(query) => match query {
            RootQuery::Bucket { .. } | RootQuery::BucketById { .. } | RootQuery::Cluster => {
                QueryClass::Point
            }
            RootQuery::Topology { .. }
            | RootQuery::TopologyPage { .. }
            | RootQuery::TopologyChanges { .. }
            | RootQuery::Ledger(_)
            | RootQuery::OwnerQuotas { .. }
            | RootQuery::ClusterKeys { .. }
            | RootQuery::IdentityChanges { .. }
            | RootQuery::Identities { .. } => QueryClass::LookUp,
            RootQuery::Buckets { .. } => QueryClass::Listing,
            RootQuery::WorkRecords { .. } => QueryClass::Background,
        },
        Query::Data(query) => match query {
            DataQuery::Adoptions(query) if query.are_prefixes || query.names.len() > 1 => {
                QueryClass::Background
            }
            DataQuery::Object { .. }
            | DataQuery::ObjectHead { .. }
            | DataQuery::Upload { .. }
            | DataQuery::Counters { .. }
            | DataQuery::Versioning { .. }
            | DataQuery::Share(_)
            | DataQuery::Adoptions(_)
            | DataQuery::Status => QueryClass::Point,
            DataQuery::ObjectWithParts { .. }
            | DataQuery::Parts { .. }
            | DataQuery::PartContents { .. }
            | DataQuery::Settings { .. } => QueryClass::LookUp,
            DataQuery::ListObjects(_) | DataQuery::ListVersions(_) | DataQuery::Uploads(_) => {
                QueryClass::Listing
            }
            DataQuery::FreedBlobs { .. }
            | DataQuery::CountBlobs { .. }
            | DataQuery::BlobDigest { .. }
            | DataQuery::AllCounters { .. }
            | DataQuery::Blobs { .. }
            | DataQuery::BlobsById { .. }
            | DataQuery::DegradedBlobs { .. }
            | DataQuery::DataKeys { .. }
            | DataQuery::Feed(_)
            | DataQuery::Lifecycle(_)
            | DataQuery::UnreferencedBlobs { .. } => QueryClass::Background,
        },
    }
}
