//! Contents of a point of the backup: its buckets, or one folder.

use askama::Template;
use cairn_admin_api::partial_restore::{LIST_PATH, ListRequest, ListedFile, Listing};
use cairn_types::name::BucketName;

use super::BackupPath;
use crate::cluster::labels;
use crate::layout::{Layout, MenuItem};
use crate::objects::{Folder, icon};
use crate::steps::name_within;
use crate::{Context, Link, PageError, Response, format, text};

const PAGE_LEN: u32 = 100;

#[derive(Template)]
#[template(path = "backups/browse.html")]
struct BrowsePage<'a> {
    context: &'a Context,
    source: BackupPath,
    listing: Result<Listing, PageError>,
}

/// Shows a failure within the page, where the person can go up or choose another point.
pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let mut source = BackupPath::of(context);
    let listing = list(context, &source, context.query("after"), PAGE_LEN).await;
    let mut layout = Layout::new(MenuItem::Backups, text::backup::contents());
    match &listing {
        Ok(listing) => source = source.in_point(listing.point),
        Err(error) => layout = layout.status(error.status()),
    }
    let page = BrowsePage {
        context,
        source,
        listing,
    };
    layout.render(context, &page).await
}

pub(super) async fn list(
    context: &Context,
    source: &BackupPath,
    after: &str,
    limit: u32,
) -> Result<Listing, PageError> {
    let request = ListRequest {
        point: source.requested_point(),
        bucket: source.bucket.clone(),
        path: source.path.clone(),
        after: after.to_owned(),
        limit,
    };
    context.admin(LIST_PATH, &request).await
}

impl BrowsePage<'_> {
    /// Returns the name and the page of the list of buckets, and of each folder from the bucket down to this one.
    fn trail(&self) -> Vec<(String, Link)> {
        let buckets = self.source.at("", "").folder_page();
        let mut trail = vec![(text::backup::all_buckets().to_owned(), buckets)];
        if let Ok(bucket) = BucketName::parse(&self.source.bucket) {
            for (name, prefix) in Folder::new(bucket, &self.source.path).trail() {
                trail.push((name.to_owned(), self.entry(prefix).folder_page()));
            }
        }
        trail
    }

    /// Returns the label of the button that restores everything on the page, if there is such a button.
    fn restore_label(&self) -> Option<&'static str> {
        let BackupPath { bucket, path, .. } = &self.source;
        if bucket.is_empty() || self.listing.is_err() {
            None
        } else if path.is_empty() {
            Some(text::backup::restore_bucket())
        } else {
            path.ends_with('/')
                .then_some(text::backup::restore_folder())
        }
    }

    /// Returns the files, without the empty object that represents the folder itself.
    fn files(&self) -> Vec<&ListedFile> {
        let files = self.listing.iter().flat_map(|listing| &listing.files);
        files
            .filter(|file| file.key != self.source.prefix())
            .collect()
    }

    fn entry(&self, key: &str) -> BackupPath {
        self.source.at(&self.source.bucket, key)
    }

    fn name<'a>(&self, key: &'a str) -> &'a str {
        name_within(key, self.source.prefix())
    }
}
