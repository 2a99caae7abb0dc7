//! Listings during an import: adopted keys as they are here, and all others as they are at the source.
//! While copies are kept, a key is listed as it is here unless the source has a newer version.

use std::collections::{BTreeMap, BTreeSet};

use cairn_cluster_client::objects::ObjectPage;
use cairn_cluster_client::versions::VersionPage;
use cairn_s3_client::Version;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    ListObjects, ListVersions, ListedContent, ListedObject, ListedVersion,
};
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, future, stream};

use crate::page::{PAGE_LEN, Page, Window};
use crate::source::SHORT_PAGE_LEN;
use crate::version::SourceVersion;
use crate::walk::parallel_keys;
use crate::{ImportError, Link};

type Listed<'a, T> = BoxFuture<'a, Result<T, ImportError>>;

/// Key with one of its rows, or a common prefix.
type Entry<R> = (String, Option<R>);

/// Row of one kind of listing.
trait Row: Sized + Send + Sync + 'static {
    fn at_source<'a>(link: &'a Link, window: Window<'a>) -> Listed<'a, Page<Version>>;
    fn here<'a>(link: &'a Link, window: Window<'a>) -> Listed<'a, Page<Self>>;
    /// Returns `None` for a key that cannot exist here.
    fn of(version: &Version) -> Option<Self>;
    fn time(&self) -> Timestamp;
}

impl Link {
    /// Returns a page of current objects.
    ///
    /// # Errors
    /// One of the sides cannot be listed.
    pub fn list_objects<'a>(&'a self, query: &'a ListObjects) -> Listed<'a, ObjectPage> {
        Box::pin(async move {
            let window = Window {
                prefix: &query.prefix,
                delimiter: &query.delimiter,
                after: &query.after,
                limit: query.limit,
            };
            let (entries, is_truncated) = self.merged(window, Vec::new()).await?;
            let next = entries
                .last()
                .filter(|_| is_truncated)
                .map(|(name, _)| name.clone());
            let (objects, common_prefixes) = split(entries);
            Ok(ObjectPage {
                objects,
                common_prefixes,
                next,
            })
        })
    }

    /// Returns a page of versions and delete markers.
    ///
    /// # Errors
    /// One of the sides cannot be listed.
    pub fn list_versions<'a>(&'a self, query: &'a ListVersions) -> Listed<'a, VersionPage> {
        Box::pin(async move {
            let window = Window {
                prefix: &query.prefix,
                delimiter: &query.delimiter,
                after: &query.after_key,
                limit: query.limit,
            };
            let rest = self
                .rest_of_key(query)
                .await?
                .into_iter()
                .map(|row| (query.after_key.clone(), Some(row)))
                .collect();
            let (entries, is_truncated) = self.merged(window, rest).await?;
            let next = entries
                .last()
                .filter(|_| is_truncated)
                .map(|(name, row)| (name.clone(), row.as_ref().map(name_of)));
            let (versions, common_prefixes) = split(entries);
            Ok(VersionPage {
                versions,
                common_prefixes,
                next,
            })
        })
    }

    /// Returns the versions of the marker's key that follow the marker; all of them if its place is unknown.
    async fn rest_of_key(&self, query: &ListVersions) -> Result<Vec<ListedVersion>, ImportError> {
        let key = &query.after_key;
        let is_listed = key
            .strip_prefix(&query.prefix)
            .is_some_and(|rest| query.delimiter.is_empty() || !rest.contains(&query.delimiter));
        let Some(marker) = query.after_version.filter(|_| is_listed) else {
            return Ok(Vec::new());
        };
        let adoption = self.adoption(key).await?;
        let mut rows = self.history(key).await?;
        if adoption.is_none() {
            let source = self.source.history(key).await?;
            let may_be_kept = (self.is_keeping || source.is_empty()) && is_as_new(&rows, &source);
            if !(may_be_kept && self.keeps_copies().await?) {
                rows = source.iter().filter_map(Row::of).collect();
            }
        }
        let text = marker.to_string();
        let start = match (
            rows.iter().position(|row| name_of(row).to_string() == text),
            marker,
        ) {
            (Some(position), _) => position + 1,
            (None, NamedVersion::Id(id)) if id.foreign().is_none() => {
                rows.partition_point(|row| row.version.order() > id.order())
            }
            (None, _) => 0,
        };
        Ok(rows.split_off(start))
    }

    /// Fills `entries` up to the limit, and returns whether more follow.
    fn merged<'a, R: Row>(
        &'a self,
        window: Window<'a>,
        mut entries: Vec<Entry<R>>,
    ) -> Listed<'a, (Vec<Entry<R>>, bool)> {
        Box::pin(async move {
            let wanted = window.limit as usize;
            let mut limit = window.limit + 1;
            let mut next = Some(window.after.to_owned());
            // Some servers reject a marker outside the prefix.
            if !window.after.starts_with(window.prefix) {
                next = (window.after < window.prefix).then(String::new);
            }
            while entries.len() <= wanted
                && let Some(after) = next
            {
                let round = Window {
                    after: &after,
                    limit: limit.clamp(SHORT_PAGE_LEN, PAGE_LEN),
                    ..window
                };
                next = self.merge_pages(round, &mut entries).await?;
                // After a full page one more entry is enough. Otherwise many keys may have been deleted.
                limit = if limit > PAGE_LEN && entries.len() == wanted {
                    1
                } else {
                    PAGE_LEN
                };
            }
            let is_truncated = entries.len() > wanted;
            entries.truncate(wanted);
            Ok((entries, is_truncated))
        })
    }

    /// Adds the entries up to the end of the shorter page, and returns that end.
    async fn merge_pages<R: Row>(
        &self,
        window: Window<'_>,
        entries: &mut Vec<Entry<R>>,
    ) -> Result<Option<String>, ImportError> {
        let source = R::at_source(self, window).await?;
        // Adoptions come before the page here, which is then complete for each adopted key.
        let mut adopted = self
            .adopted(source.keys.keys().cloned().collect(), false)
            .await?;
        let here = R::here(self, window).await?;
        let own = here
            .keys
            .keys()
            .filter(|key| !source.keys.contains_key(*key))
            .cloned()
            .collect();
        adopted.extend(self.adopted(own, false).await?);
        let end = source.next.iter().chain(&here.next).min().cloned();
        let is_inside = |name: &String| {
            name.as_str() > window.after && end.as_ref().is_none_or(|end| name <= end)
        };

        let mut found = BTreeMap::<String, Vec<Option<R>>>::new();
        let prefixes = source
            .prefixes
            .union(&here.prefixes)
            .filter(|name| is_inside(name))
            .cloned()
            .collect();
        let touched = self.adopted(prefixes, true).await?;
        let lacks_key = |key: &String| !source.keys.contains_key(key) && !adopted.contains(key);
        let lacks_prefix =
            |name: &String| !source.prefixes.contains(name) && !touched.contains(name);
        let lacks_any = here.keys.keys().any(|key| is_inside(key) && lacks_key(key))
            || here
                .prefixes
                .iter()
                .any(|name| is_inside(name) && lacks_prefix(name));
        let keeps = self.is_keeping || (lacks_any && self.keeps_copies().await?);
        let mut prefixes = source.prefixes;
        prefixes.extend(here.prefixes.into_iter().filter(|_| keeps));
        prefixes.retain(|prefix| !touched.contains(prefix));
        prefixes.extend(self.occupied::<R>(touched).await?);
        found.extend(prefixes.into_iter().map(|prefix| (prefix, vec![None])));
        for (key, rows) in source
            .keys
            .iter()
            .filter(|(key, _)| !adopted.contains(*key))
        {
            found.insert(
                key.clone(),
                rows.iter().filter_map(R::of).map(Some).collect(),
            );
        }
        for (key, rows) in here.keys {
            let at_source = source.keys.get(&key).map_or(&[][..], Vec::as_slice);
            if adopted.contains(&key) || (keeps && is_as_new(&rows, at_source)) {
                found.insert(key, rows.into_iter().map(Some).collect());
            }
        }
        for (name, rows) in found.into_iter().filter(|(name, _)| is_inside(name)) {
            entries.extend(rows.into_iter().map(|row| (name.clone(), row)));
        }
        Ok(end)
    }

    /// Returns the prefixes below which a listing has any row.
    fn occupied<R: Row>(&self, prefixes: BTreeSet<String>) -> Listed<'_, Vec<String>> {
        let check = move |prefix: String| async move {
            let inside = Window {
                prefix: &prefix,
                limit: 0,
                ..Window::after("")
            };
            let (_, has_rows) = self.merged::<R>(inside, Vec::new()).await?;
            Ok(has_rows.then_some(prefix))
        };
        Box::pin(
            stream::iter(prefixes)
                .map(check)
                .buffer_unordered(parallel_keys())
                .try_filter_map(future::ok)
                .try_collect(),
        )
    }

    async fn adopted(
        &self,
        names: Vec<String>,
        are_prefixes: bool,
    ) -> Result<BTreeSet<String>, ImportError> {
        let found = self
            .objects()
            .adoptions(&self.bucket, &names, are_prefixes)
            .await?;
        Ok(names
            .into_iter()
            .zip(found)
            .filter_map(|(name, found)| found.map(|_| name))
            .collect())
    }
}

impl Row for ListedObject {
    fn at_source<'a>(link: &'a Link, window: Window<'a>) -> Listed<'a, Page<Version>> {
        Box::pin(link.source.objects(window))
    }

    fn here<'a>(link: &'a Link, window: Window<'a>) -> Listed<'a, Page<Self>> {
        let query = ListObjects {
            bucket: link.bucket.bucket,
            prefix: window.prefix.to_owned(),
            delimiter: window.delimiter.to_owned(),
            after: window.after.to_owned(),
            limit: window.limit,
        };
        Box::pin(async move {
            let page = link.objects().list(&link.bucket, &query).await?.value;
            Ok(Page::new(
                page.objects,
                |row| row.key.as_str(),
                page.common_prefixes,
                page.next,
            ))
        })
    }

    fn of(version: &Version) -> Option<Self> {
        Some(Self {
            key: ObjectKey::parse(&version.key).ok()?,
            len: version.len?,
            etag: version.stored_etag(),
            last_modified: version.time(),
            checksum: version.checksum,
            owner: None,
            storage_class: version.storage_class,
        })
    }

    fn time(&self) -> Timestamp {
        self.last_modified
    }
}

impl Row for ListedVersion {
    fn at_source<'a>(link: &'a Link, window: Window<'a>) -> Listed<'a, Page<Version>> {
        Box::pin(link.source.versions(window))
    }

    fn here<'a>(link: &'a Link, window: Window<'a>) -> Listed<'a, Page<Self>> {
        Box::pin(link.versions(window))
    }

    fn of(version: &Version) -> Option<Self> {
        Some(Self {
            key: ObjectKey::parse(&version.key).ok()?,
            version: version.unplaced_id(),
            is_null: version.name().is_none(),
            is_latest: version.is_latest,
            last_modified: version.time(),
            owner: None,
            object: version.len.map(|len| ListedContent {
                len,
                etag: version.stored_etag(),
                checksum: version.checksum,
                storage_class: version.storage_class,
            }),
            replication: None,
        })
    }

    fn time(&self) -> Timestamp {
        self.last_modified
    }
}

/// Whether a key has copies, and the source has nothing newer.
fn is_as_new<R: Row>(here: &[R], source: &[Version]) -> bool {
    here.first().is_some_and(|copy| {
        source
            .first()
            .is_none_or(|newest| copy.time() >= newest.time())
    })
}

fn name_of(row: &ListedVersion) -> NamedVersion {
    NamedVersion::of(row.version, row.is_null)
}

fn split<R>(entries: Vec<Entry<R>>) -> (Vec<R>, Vec<String>) {
    let mut rows = Vec::new();
    let mut prefixes = Vec::new();
    for (name, row) in entries {
        match row {
            Some(row) => rows.push(row),
            None => prefixes.push(name),
        }
    }
    (rows, prefixes)
}
