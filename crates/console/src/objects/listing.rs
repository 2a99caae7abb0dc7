//! Rows of the pages that list objects, versions and folders, and the cursor from one page to the next.

use cairn_s3::list_token;
use cairn_s3_client::{Listing, ListingKind, Marker, Version};
use cairn_types::name::BucketName;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::item::Item;
use super::location::{Folder, Object};
use crate::{Context, Link, PageError};

/// Maximum number of entries in a listing or in a request to delete, as in S3.
pub(super) const ENTRIES_MAX: usize = 1000;

/// Position after which a listing continues. The default is the start.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Cursor {
    pub(super) key: String,
    pub(super) version: String,
    /// Place of the key in an order by size or time.
    pub(super) rank: Option<u64>,
}

#[derive(Default)]
pub(super) struct EntryPage {
    /// Sorted by key; the versions of a key from new to old.
    pub(super) entries: Vec<Entry>,
    pub(super) next: Option<Cursor>,
}

/// Object, version, delete marker or folder in a listing.
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) version: Option<String>,
    pub(super) size: Option<u64>,
    pub(super) modified: Option<Timestamp>,
    pub(super) is_latest: bool,
    kind: EntryKind,
}

#[derive(PartialEq)]
enum EntryKind {
    Object,
    DeleteMarker,
    Folder,
}

/// Selects the keys that begin with `prefix`, with subfolders in place of the keys that have a further slash.
pub(super) fn one_level<'a>(
    bucket: &'a BucketName,
    prefix: &'a str,
    with_versions: bool,
) -> Listing<'a> {
    Listing {
        delimiter: "/",
        ..all_levels(bucket, prefix, with_versions)
    }
}

/// Selects all keys that begin with `prefix`.
pub(super) fn all_levels<'a>(
    bucket: &'a BucketName,
    prefix: &'a str,
    with_versions: bool,
) -> Listing<'a> {
    let kind = if with_versions {
        ListingKind::Versions
    } else {
        ListingKind::Objects
    };
    Listing {
        prefix: Some(prefix),
        ..Listing::new(bucket.as_str(), kind)
    }
}

/// Returns up to `len` entries after a cursor.
pub(super) async fn page(
    context: &Context,
    listing: &Listing<'_>,
    after: &Cursor,
    len: usize,
) -> Result<EntryPage, PageError> {
    let listing = Listing {
        limit: u32::try_from(len).ok(),
        ..*listing
    };
    let marker = Marker {
        version: after.version.clone(),
        ..Marker::after(&after.key)
    };
    let page = context.client()?.list(&listing, &marker).await?;
    let versions = page.versions.into_iter();
    let mut entries: Vec<_> = versions
        .map(|version| Entry::of_version(version, listing.kind))
        .chain(page.prefixes.into_iter().map(Entry::of_folder))
        .collect();
    entries.sort_by(|left, right| left.key.cmp(&right.key));
    let next = page.next.map(|next| Cursor::of_marker(next, &listing));
    Ok(EntryPage {
        entries,
        next: next.transpose()?,
    })
}

/// Returns the first current object or folder whose name begins with `prefix`. Returns `None` also if the person
/// may not list that prefix.
pub(super) async fn first(
    context: &Context,
    bucket: &BucketName,
    prefix: &str,
) -> Result<Option<Entry>, PageError> {
    let listing = one_level(bucket, prefix, false);
    match page(context, &listing, &Cursor::default(), 1).await {
        Ok(mut page) => Ok(page.entries.pop()),
        Err(error) if error.is_denied() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether a listing shows that no name begins with `prefix`. `false` if the listing fails.
pub(crate) async fn is_empty_folder(context: &Context, bucket: &BucketName, prefix: &str) -> bool {
    let listed = page(
        context,
        &one_level(bucket, prefix, false),
        &Cursor::default(),
        1,
    )
    .await;
    listed.is_ok_and(|page| page.entries.is_empty() && page.next.is_none())
}

/// Returns up to `len` versions and delete markers of one key. `len` must be less than `ENTRIES_MAX`.
pub(super) async fn versions(
    context: &Context,
    object: &Object,
    after: &Cursor,
    len: usize,
) -> Result<EntryPage, PageError> {
    let key = object.key.as_str();
    let listing = one_level(&object.bucket, key, true);
    // The additional entry shows whether the listing continues with this key or with a longer one.
    let mut entries = page(context, &listing, after, len + 1).await?.entries;
    entries.retain(|entry| entry.key == key);
    let has_more = entries.len() > len;
    entries.truncate(len);
    let last = entries
        .last()
        .filter(|_| has_more)
        .and_then(|entry| entry.version.clone());
    let next = last.map(|version| Cursor {
        version,
        ..Cursor::after(key)
    });
    Ok(EntryPage { entries, next })
}

impl Cursor {
    pub(super) fn after(key: &str) -> Self {
        Self {
            key: key.to_owned(),
            ..Self::default()
        }
    }

    /// Converts the start of the next page. A cursor holds a key, so the gateway's token is decoded.
    fn of_marker(marker: Marker, listing: &Listing<'_>) -> Result<Self, PageError> {
        let key = if listing.kind == ListingKind::Objects {
            let bucket = BucketName::parse(listing.bucket).map_err(PageError::internal)?;
            list_token::decode(Some(&bucket), &marker.token).map_err(PageError::internal)?
        } else {
            marker.key
        };
        Ok(Self {
            key,
            version: marker.version,
            rank: None,
        })
    }

    /// Returns the cursor in the query of the request.
    pub(super) fn of(context: &Context) -> Self {
        Self {
            key: context.query("after").to_owned(),
            version: context.query("after-version").to_owned(),
            rank: context.query("after-rank").parse().ok(),
        }
    }

    pub(super) fn add_to(&self, link: Link) -> Link {
        link.with("after", &self.key)
            .with("after-version", &self.version)
            .with_optional("after-rank", self.rank)
    }
}

impl Entry {
    /// Returns the entry for a selected object or version, without its size and time.
    pub(super) fn unlisted(item: &Item) -> Self {
        Self {
            key: item.path().to_owned(),
            version: item.version().map(str::to_owned),
            size: None,
            modified: None,
            is_latest: item.version().is_none(),
            kind: EntryKind::Object,
        }
    }

    /// Whether the entry is the empty object that stands for `folder`, and so no part of its contents.
    pub(super) fn represents(&self, folder: &Folder) -> bool {
        self.key == folder.prefix && self.size == Some(0)
    }

    pub(super) fn is_folder(&self) -> bool {
        self.kind == EntryKind::Folder
    }

    pub(super) fn is_marker(&self) -> bool {
        self.kind == EntryKind::DeleteMarker
    }

    pub(super) fn item(&self, with_versions: bool) -> Item {
        if self.is_folder() {
            Item::Folder {
                prefix: self.key.clone(),
                with_versions,
            }
        } else {
            Item::Object {
                key: self.key.clone(),
                version: self.version.clone(),
            }
        }
    }

    fn of_version(version: Version, listed_by: ListingKind) -> Self {
        Self {
            key: version.key,
            version: (listed_by == ListingKind::Versions).then_some(version.id),
            size: version.len,
            modified: version.modified,
            is_latest: version.is_latest,
            kind: match version.len {
                Some(_) => EntryKind::Object,
                None => EntryKind::DeleteMarker,
            },
        }
    }

    pub(super) const fn of_folder(prefix: String) -> Self {
        Self {
            key: prefix,
            version: None,
            size: None,
            modified: None,
            is_latest: true,
            kind: EntryKind::Folder,
        }
    }
}
