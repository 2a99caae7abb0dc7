//! The page of an object or version.

use askama::Template;
use cairn_s3_client::{Head, PART_LEN_MAX};

use super::attributes::{self, Editor};
use super::head::{Facts, Lookup};
use super::item::Item;
use super::links::{self, ShareLink};
use super::listing::{self, Cursor, Entry, EntryPage};
use super::location::{Folder, Object};
use super::lock::LockCard;
use super::order::{Neighbors, Order};
use super::restore;
use super::rights::Rights;
use crate::layout::{BucketTab, Layout};
use crate::{Context, Link, PageError, Response, text};

const VERSIONS_PER_PAGE: usize = 25;

#[derive(Template)]
#[template(path = "objects/object.html")]
struct ObjectPage<'a> {
    context: &'a Context,
    object: &'a Object,
    rights: &'a Rights<'a>,
    contents: Result<Contents<'a>, PageError>,
    /// Entry in the listing, for a current object whose headers cannot be read.
    listed: Option<Entry>,
    /// Whether the page shows the current object, and a delete marker hides it.
    is_deleted: bool,
    versions: EntryPage,
    folder: Folder,
    neighbors: Neighbors,
    shared: Option<ShareLink>,
}

/// Parts of the page that need the permission to read the object.
struct Contents<'a> {
    head: Head,
    /// Whether the bytes are in a cold tier, and cannot be read now.
    is_archived: bool,
    editors: Vec<Editor<'a>>,
    lock: Option<LockCard<'a>>,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    render(context, None).await
}

pub(super) async fn render(
    context: &Context,
    shared: Option<ShareLink>,
) -> Result<Response, PageError> {
    let object = &Object::of(context)?;
    let bucket = &object.bucket;
    let key = object.key.as_str();
    let rights = &Rights::of(context, bucket).await?;
    let lookup = Lookup::of(context, object).await?;
    let is_current = object.version.is_none();
    let is_deleted = is_current && matches!(lookup, Lookup::DeleteMarker);
    let mut listed = None;
    if is_current && matches!(lookup, Lookup::Denied | Lookup::CustomerKey) {
        listed = listing::first(context, bucket, key)
            .await?
            .filter(|entry| entry.key == key);
    }
    let mut versions = EntryPage::default();
    if rights.has_versions() && rights.may_open(key, true) {
        versions =
            listing::versions(context, object, &Cursor::of(context), VERSIONS_PER_PAGE).await?;
    }
    let mut layout = Layout::bucket(bucket, BucketTab::Objects, object.name());
    let contents = match lookup.into_head() {
        Ok(head) => Ok(Contents::load(context, rights, object, head).await?),
        Err(error) => {
            if listed.is_none() && versions.entries.is_empty() {
                layout = layout.status(error.status());
            }
            Err(error)
        }
    };
    let folder = Folder {
        order: Order::of(context),
        ..object.folder()
    };
    let mut neighbors = Neighbors::default();
    if is_current && rights.may_open(&folder.prefix, false) {
        // The page is useful without these links.
        neighbors = Neighbors::of(context, object).await.unwrap_or_default();
    }
    let page = ObjectPage {
        context,
        object,
        rights,
        contents,
        listed,
        is_deleted,
        versions,
        folder,
        neighbors,
        shared,
    };
    layout.render(context, &page).await
}

impl<'a> Contents<'a> {
    async fn load(
        context: &'a Context,
        rights: &'a Rights<'a>,
        object: &'a Object,
        head: Head,
    ) -> Result<Self, PageError> {
        let is_archived = object.is_archived(context, &head).await;
        let may_rewrite = object.version.is_none()
            && !is_archived
            && head.size() <= PART_LEN_MAX
            && rights.on_key("s3:PutObject", object.key.as_str(), None);
        let mut editors = vec![attributes::metadata_editor(
            context,
            object,
            &head,
            may_rewrite,
        )];
        editors.extend(attributes::tag_editor(context, rights, object).await?);
        let lock = LockCard::new(context, rights, object, &head);
        Ok(Self {
            head,
            is_archived,
            editors,
            lock,
        })
    }
}

impl ObjectPage<'_> {
    fn may(&self, action: &'static str) -> bool {
        self.rights.on_key(action, self.object.key.as_str(), None)
    }

    /// Returns the selection for the button that deletes the shown object or version, if it is offered.
    fn item(&self) -> Option<Item> {
        let item = Item::Object {
            key: self.object.key.as_str().to_owned(),
            version: self.object.version.clone(),
        };
        let exists = self.contents.is_ok() || self.listed.is_some();
        (exists && self.rights.may_delete(&item)).then_some(item)
    }

    /// Returns the selection for renaming, moving and copying; `None` unless a readable current object is shown.
    fn copied_item(&self) -> Option<Item> {
        let is_readable = self
            .contents
            .as_ref()
            .is_ok_and(|contents| !contents.is_archived);
        (is_readable && self.object.version.is_none()).then(|| Item::Object {
            key: self.object.key.as_str().to_owned(),
            version: None,
        })
    }

    fn version_item(&self, entry: &Entry) -> Option<Item> {
        Some(entry.item(true)).filter(|item| self.rights.may_delete(item))
    }

    /// Returns the link to the review of a deletion. It leads back to this page if other versions remain.
    fn deletion_link(&self, item: &Item) -> Link {
        let returns = item.names_versions() && self.versions.entries.len() > 1;
        self.object
            .folder()
            .link("review-deletion")
            .with_optional("key", returns.then_some(self.object.key.as_str()))
    }

    fn may_undelete(&self) -> bool {
        self.may("s3:DeleteObjectVersion")
            && self.versions.entries.iter().any(|entry| !entry.is_marker())
    }

    fn is_shown(&self, entry: &Entry) -> bool {
        entry.version == self.object.version || entry.is_latest && self.object.version.is_none()
    }

    fn may_read(&self, entry: &Entry) -> bool {
        !entry.is_marker()
            && self
                .rights
                .on_key("s3:GetObject", &entry.key, entry.version.as_deref())
    }

    fn version_page(&self, entry: &Entry) -> Link {
        self.object
            .at(entry.version.as_deref().filter(|_| !entry.is_latest))
            .page()
    }
}
