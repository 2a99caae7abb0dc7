//! Pages of `ListObjectsV2` and `ListObjectVersions` in one form.

use cairn_s3::list_token;
use cairn_s3::xml::Element;
use cairn_types::name::BucketName;
use cairn_types::time::Timestamp;
use http::Method;
use serde::{Deserialize, Serialize};

use super::item::Item;
use super::location::{Folder, Object};
use crate::link::decode;
use crate::{Context, Document, Link, PageError, S3Request, documents};

/// Maximum number of entries in a listing or in a request to delete, as in S3.
pub(super) const ENTRIES_MAX: usize = 1000;

documents! {
    /// Part of a result that leads to the next page.
    struct Continuation {
        IsTruncated: bool, NextContinuationToken: Option<String>, NextKeyMarker: String, NextVersionIdMarker: String,
    }
    /// Entry as S3 lists it. A folder has only `Prefix`, and the other entries lack it.
    struct ListedEntry {
        Key: String, Prefix: Option<String>, VersionId: Option<String>, IsLatest: Option<bool>,
        Size: Option<u64>, LastModified: Option<Timestamp>,
    }
}

/// Selection of keys to list.
pub(super) struct Listing<'a> {
    pub(super) bucket: &'a BucketName,
    pub(super) prefix: &'a str,
    pub(super) with_versions: bool,
    /// Whether the keys of subfolders are listed, and not the subfolders.
    pub(super) is_recursive: bool,
}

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

impl Listing<'_> {
    pub(super) async fn page(
        &self,
        context: &Context,
        after: &Cursor,
        len: usize,
    ) -> Result<EntryPage, PageError> {
        let mut request = S3Request::bucket(Method::GET, self.bucket)
            .query("prefix", self.prefix)
            .query("max-keys", len)
            .query("encoding-type", "url");
        if !self.is_recursive {
            request = request.query("delimiter", "/");
        }
        request = if self.with_versions {
            request
                .flag("versions")
                .query("key-marker", &after.key)
                .query("version-id-marker", &after.version)
        } else {
            request
                .query("list-type", 2)
                .query("start-after", &after.key)
        };
        let result = context.s3(request).await?.xml()?;
        let entries = result
            .elements()
            .iter()
            .filter_map(|child| Entry::parse(child).transpose());
        let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
        entries.sort_by(|left, right| left.key.cmp(&right.key));
        let result = Continuation::read_xml(&result);
        let key = match &result.NextContinuationToken {
            Some(token) => {
                list_token::decode(Some(self.bucket), token).map_err(PageError::internal)?
            }
            None => decode(&result.NextKeyMarker)?,
        };
        let version = result.NextVersionIdMarker;
        let next = result.IsTruncated.then_some(Cursor {
            key,
            version,
            rank: None,
        });
        Ok(EntryPage { entries, next })
    }
}

/// Returns the first current object or folder whose name begins with `prefix`. Returns `None` also if the person
/// may not list that prefix.
pub(super) async fn first(
    context: &Context,
    bucket: &BucketName,
    prefix: &str,
) -> Result<Option<Entry>, PageError> {
    let listing = Listing {
        bucket,
        prefix,
        with_versions: false,
        is_recursive: false,
    };
    match listing.page(context, &Cursor::default(), 1).await {
        Ok(mut page) => Ok(page.entries.pop()),
        Err(error) if error.is_denied() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns up to `len` versions and delete markers of one key. `len` must be less than `ENTRIES_MAX`.
pub(super) async fn versions(
    context: &Context,
    object: &Object,
    after: &Cursor,
    len: usize,
) -> Result<EntryPage, PageError> {
    let key = object.key.as_str();
    let listing = Listing {
        bucket: &object.bucket,
        prefix: key,
        with_versions: true,
        is_recursive: false,
    };
    // The additional entry shows whether the listing continues with this key or with a longer one.
    let mut entries = listing.page(context, after, len + 1).await?.entries;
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

    /// Parses a child of the result; `None` if the child is no entry.
    fn parse(element: &Element) -> Result<Option<Self>, PageError> {
        let kind = match element.name() {
            "Contents" | "Version" => EntryKind::Object,
            "DeleteMarker" => EntryKind::DeleteMarker,
            "CommonPrefixes" => EntryKind::Folder,
            _ => return Ok(None),
        };
        let listed = ListedEntry::read_xml(element);
        Ok(Some(Self {
            key: decode(&listed.Prefix.unwrap_or(listed.Key))?,
            version: listed.VersionId,
            size: listed.Size,
            modified: listed.LastModified,
            is_latest: listed.IsLatest.unwrap_or(true),
            kind,
        }))
    }
}
