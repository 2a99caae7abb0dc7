//! The action `list-late`: listings that omit recently written objects, like those of an eventually
//! consistent store.
//!
//! Removing rows from a finished page would break pagination. For example, a client of `ListObjects` continues
//! after the last key of a page, so it cannot continue after an empty page. Therefore this module reads on
//! until the page is full, and reports the page as truncated only if another visible entry follows.

use std::sync::Arc;

use cairn_cluster_client::objects::{ObjectPage, Objects};
use cairn_cluster_client::versions::VersionPage;
use cairn_cluster_client::{Indexed, QueryError};
use cairn_types::namespace::data::{ListObjects, ListVersions, ListedObject, ListedVersion};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use super::{Action, Fault};

/// Number of entries that are read from the metadata at a time. This is the maximum that a query allows.
const SCAN_LEN: u32 = 1_000;

/// Filter that hides the objects, versions and delete markers that were written after a point in time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LateListing {
    /// Latest modification time that is still listed.
    cutoff: Timestamp,
}

/// Position in a listing: a key or common prefix, and the version if the listing has versions.
type Position = (String, Option<NamedVersion>);

/// Page of either kind of listing.
struct Page<R> {
    rows: Vec<R>,
    common_prefixes: Vec<String>,
    /// Position after which the next page starts; `None` on the last page.
    next: Option<Position>,
}

/// Row or common prefix on a page.
enum Entry<R> {
    Row(R),
    CommonPrefix(String),
}

/// Object or version in a listing.
trait Row {
    fn key(&self) -> &str;
    fn version(&self) -> Option<NamedVersion>;
    fn last_modified(&self) -> Timestamp;
}

impl LateListing {
    /// Creates the filter for a fault. Returns `None` if the fault has another action.
    pub(crate) fn of(fault: &Fault, now: Timestamp) -> Option<Self> {
        let Action::ListLate { duration } = fault.action() else {
            return None;
        };
        let age_ms = cairn_runtime::millis(duration);
        let cutoff = Timestamp::from_millis(now.as_millis().saturating_sub(age_ms));
        Some(Self { cutoff })
    }

    /// Returns a page like `Objects::list`, but without the hidden objects.
    ///
    /// # Errors
    /// See `Objects::list`.
    pub(crate) async fn list(
        self,
        objects: &Objects,
        bucket: &Arc<BucketEntry>,
        query: &ListObjects,
    ) -> Result<Indexed<ObjectPage>, QueryError> {
        // The filter describes both kinds of listing with `ListVersions`, which has all fields of
        // `ListObjects`.
        let query = ListVersions {
            bucket: query.bucket,
            prefix: query.prefix.clone(),
            delimiter: query.delimiter.clone(),
            after_key: query.after.clone(),
            after_version: None,
            limit: query.limit,
        };
        let read = |scan: ListVersions| async move {
            let scan = ListObjects {
                bucket: scan.bucket,
                prefix: scan.prefix,
                delimiter: scan.delimiter,
                after: scan.after_key,
                limit: scan.limit,
            };
            let Indexed { value, index } = objects.list(bucket, &scan).await?;
            let value = Page {
                rows: value.objects,
                common_prefixes: value.common_prefixes,
                next: value.next.map(|key| (key, None)),
            };
            Ok(Indexed { value, index })
        };
        let Indexed { value, index } = self.fill_page(&query, &read).await?;
        let value = ObjectPage {
            objects: value.rows,
            common_prefixes: value.common_prefixes,
            next: value.next.map(|(key, _)| key),
        };
        Ok(Indexed { value, index })
    }

    /// Returns a page like `Objects::list_versions`, but without the hidden versions and delete markers.
    ///
    /// # Errors
    /// See `Objects::list_versions`.
    pub(crate) async fn list_versions(
        self,
        objects: &Objects,
        bucket: &Arc<BucketEntry>,
        query: &ListVersions,
    ) -> Result<Indexed<VersionPage>, QueryError> {
        let read = |scan: ListVersions| async move {
            let Indexed { value, index } = objects.list_versions(bucket, &scan).await?;
            let value = Page {
                rows: value.versions,
                common_prefixes: value.common_prefixes,
                next: value.next,
            };
            Ok(Indexed { value, index })
        };
        let Indexed { value, index } = self.fill_page(query, &read).await?;
        let value = VersionPage {
            versions: value.rows,
            common_prefixes: value.common_prefixes,
            next: value.next,
        };
        Ok(Indexed { value, index })
    }

    /// Collects up to `query.limit` visible entries. `read` returns pages of the unfiltered listing.
    async fn fill_page<R: Row, F>(
        self,
        query: &ListVersions,
        read: &impl Fn(ListVersions) -> F,
    ) -> Result<Indexed<Page<R>>, QueryError>
    where
        F: Future<Output = Result<Indexed<Page<R>>, QueryError>>,
    {
        if query.limit == 0 {
            return read(query.clone()).await;
        }
        let mut scan = ListVersions {
            limit: SCAN_LEN,
            ..query.clone()
        };
        let mut visible: Vec<Entry<R>> = Vec::new();
        loop {
            let Indexed { mut value, index } = read(scan.clone()).await?;
            let scan_next = value.next.take();
            for entry in value.into_entries() {
                let is_visible = match &entry {
                    Entry::Row(row) => self.shows(row),
                    Entry::CommonPrefix(prefix) => self.shows_prefix(query, prefix, read).await?,
                };
                if !is_visible {
                    continue;
                }
                if visible.len() == query.limit as usize {
                    let next = visible.last().map(Entry::position);
                    let value = Page::new(visible, next);
                    return Ok(Indexed { value, index });
                }
                visible.push(entry);
            }
            let Some(position) = scan_next else {
                let value = Page::new(visible, None);
                return Ok(Indexed { value, index });
            };
            (scan.after_key, scan.after_version) = position;
        }
    }

    /// Whether a common prefix is visible, which requires at least one visible row with that prefix.
    async fn shows_prefix<R: Row, F>(
        self,
        query: &ListVersions,
        prefix: &str,
        read: &impl Fn(ListVersions) -> F,
    ) -> Result<bool, QueryError>
    where
        F: Future<Output = Result<Indexed<Page<R>>, QueryError>>,
    {
        let mut scan = ListVersions {
            bucket: query.bucket,
            prefix: prefix.to_owned(),
            delimiter: String::new(),
            after_key: String::new(),
            after_version: None,
            limit: SCAN_LEN,
        };
        loop {
            let page = read(scan.clone()).await?.value;
            if page.rows.iter().any(|row| self.shows(row)) {
                return Ok(true);
            }
            let Some(position) = page.next else {
                return Ok(false);
            };
            (scan.after_key, scan.after_version) = position;
        }
    }

    fn shows(self, row: &impl Row) -> bool {
        row.last_modified() <= self.cutoff
    }
}

impl<R: Row> Page<R> {
    fn new(entries: Vec<Entry<R>>, next: Option<Position>) -> Self {
        let mut rows = Vec::new();
        let mut common_prefixes = Vec::new();
        for entry in entries {
            match entry {
                Entry::Row(row) => rows.push(row),
                Entry::CommonPrefix(prefix) => common_prefixes.push(prefix),
            }
        }
        Self {
            rows,
            common_prefixes,
            next,
        }
    }

    /// Returns the rows and the common prefixes together, in the order of the listing.
    fn into_entries(self) -> Vec<Entry<R>> {
        let rows = self.rows.into_iter().map(Entry::Row);
        let prefixes = self.common_prefixes.into_iter().map(Entry::CommonPrefix);
        let mut entries: Vec<_> = rows.chain(prefixes).collect();
        // The sort is stable, so the versions of a key keep their order.
        entries.sort_by(|left, right| left.name().cmp(right.name()));
        entries
    }
}

impl<R: Row> Entry<R> {
    /// Returns the key or the common prefix.
    fn name(&self) -> &str {
        match self {
            Self::Row(row) => row.key(),
            Self::CommonPrefix(prefix) => prefix,
        }
    }

    fn position(&self) -> Position {
        let version = match self {
            Self::Row(row) => row.version(),
            Self::CommonPrefix(_) => None,
        };
        (self.name().to_owned(), version)
    }
}

impl Row for ListedObject {
    fn key(&self) -> &str {
        self.key.as_str()
    }

    fn version(&self) -> Option<NamedVersion> {
        None
    }

    fn last_modified(&self) -> Timestamp {
        self.last_modified
    }
}

impl Row for ListedVersion {
    fn key(&self) -> &str {
        self.key.as_str()
    }

    fn version(&self) -> Option<NamedVersion> {
        Some(NamedVersion::of(self.version, self.is_null))
    }

    fn last_modified(&self) -> Timestamp {
        self.last_modified
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::BucketId;

    use super::*;

    /// Key that is hidden if it ends with `new`.
    impl Row for &'static str {
        fn key(&self) -> &str {
            self
        }

        fn version(&self) -> Option<NamedVersion> {
            None
        }

        fn last_modified(&self) -> Timestamp {
            Timestamp::from_millis(self.ends_with("new").into())
        }
    }

    /// Returns only one entry per page, so that every scan needs several pages.
    fn read_one(keys: &[&'static str], scan: &ListVersions) -> Indexed<Page<&'static str>> {
        let entry_of = |key: &'static str| match key.split_once('/') {
            Some((folder, _)) if scan.delimiter == "/" => Entry::CommonPrefix(format!("{folder}/")),
            _ => Entry::Row(key),
        };
        let keys = keys.iter().filter(|key| key.starts_with(&scan.prefix));
        let mut entries = keys.map(|key| entry_of(key));
        let first = entries.find(|entry| entry.name() > scan.after_key.as_str());
        let next = first.as_ref().map(Entry::position);
        let value = Page::new(first.into_iter().collect(), next);
        Indexed { value, index: 0 }
    }

    #[tokio::test]
    async fn page_is_filled_across_any_number_of_hidden_pages() {
        let keys = [
            "a-new", "b-new", "c", "d/1-new", "d/2-new", "e/1-new", "e/2", "f-new", "g", "h-new",
        ];
        let read = |scan| std::future::ready(Ok(read_one(&keys, &scan)));
        let late = LateListing {
            cutoff: Timestamp::from_millis(0),
        };
        let mut query = ListVersions {
            bucket: BucketId::new(1),
            prefix: String::new(),
            delimiter: "/".to_owned(),
            after_key: String::new(),
            after_version: None,
            limit: 2,
        };
        let page = late.fill_page(&query, &read).await.unwrap().value;
        assert_eq!(page.rows, ["c"]);
        assert_eq!(page.common_prefixes, ["e/"]);
        assert_eq!(page.next, Some(("e/".to_owned(), None)));

        query.after_key = "e/".to_owned();
        query.limit = 1;
        let page = late.fill_page(&query, &read).await.unwrap().value;
        assert_eq!((page.rows, page.next), (vec!["g"], None));
    }
}
