//! The page of a folder. The parameter `prefix` is the folder followed by the search text.

use askama::Template;
use http::{Method, StatusCode};

use super::item::Item;
use super::listing::{Cursor, ENTRIES_MAX, Entry, Listing};
use super::location::{Folder, Object};
use super::rights::Rights;
use crate::buckets::pins;
use crate::layout::{BucketTab, Layout};
use crate::response::{json, redirect};
use crate::{Command, Context, Link, PageError, Response, format, link, text};

/// Rows in the page itself, enough to fill a large screen. `assets/listing.js` fetches the others.
const PAGE_LEN: usize = 60;

#[derive(Template)]
#[template(path = "objects/folder.html")]
struct FolderPage<'a> {
    context: &'a Context,
    folder: &'a Folder,
    rights: &'a Rights<'a>,
    /// `None` if the person may not list the folder.
    rows: Option<Vec<Row<'a>>>,
    next: Option<Cursor>,
    /// Other places in the bucket, for a person who may not list this one.
    open_prefixes: Vec<String>,
    may_upload: bool,
}

#[derive(Template)]
#[template(path = "objects/row.html")]
struct Row<'a> {
    folder: &'a Folder,
    rights: &'a Rights<'a>,
    entry: Entry,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let folder = &Folder::of(context)?;
    let rights = &Rights::of(context, &folder.bucket).await?;
    let mut layout = Layout::bucket(&folder.bucket, BucketTab::Objects, folder.path());
    let (rows, next, open_prefixes) = match rows(context, folder, rights, PAGE_LEN).await {
        Ok((rows, next)) => (Some(rows), next, Vec::new()),
        // The person may still be allowed to upload here, or to list a longer prefix.
        Err(error) if error.is_denied() => {
            layout = layout.status(StatusCode::FORBIDDEN);
            (None, None, rights.open_prefixes().await?)
        }
        Err(error) => return Err(error),
    };
    let page = FolderPage {
        context,
        folder,
        rights,
        rows,
        next,
        open_prefixes,
        may_upload: rights.may_upload(&folder.prefix).await?,
    };
    layout.render(context, &page).await
}

/// Returns the markup of the rows after the cursor, and the link to the page that follows them.
pub(super) async fn further_rows(context: &Context) -> Result<Response, PageError> {
    let folder = Folder::of(context)?;
    let rights = Rights::of(context, &folder.bucket).await?;
    let (rows, next) = rows(context, &folder, &rights, ENTRIES_MAX).await?;
    let mut rendered = Vec::with_capacity(rows.len());
    for row in rows {
        rendered.push(row.render()?);
        // Each row takes several policy decisions.
        tokio::task::coop::consume_budget().await;
    }
    let here = folder.link_at("objects", context.query("prefix"));
    let next = next.map(|cursor| cursor.add_to(here).to_string());
    Ok(json(&serde_json::json!({ "rows": rendered, "next": next })))
}

/// Redirects the search form to the page for its folder and text.
pub(super) async fn find(context: &Context) -> Result<Response, PageError> {
    let prefix = link::decode(context.query("folder"))? + context.query("search");
    Ok(redirect(Folder::of(context)?.link_at("objects", &prefix)))
}

/// Creates the empty object that represents a folder without contents.
pub(super) async fn create(context: &Context) -> Result<Response, PageError> {
    let parent = Folder::of(context)?;
    let name = context.field("name").trim().trim_end_matches('/');
    if name
        .split('/')
        .any(|segment| matches!(segment, "" | "." | ".."))
    {
        return Err(PageError::invalid(text::objects::invalid_folder()));
    }
    let object = Object::new(&parent.bucket, &format!("{}{name}/", parent.prefix))?;
    let request = object.request(Method::PUT).header("if-none-match", "*");
    context
        .s3(request)
        .await
        .map_err(|error| match error.code() {
            "PreconditionFailed" => PageError::conflict(text::objects::folder_exists()),
            _ => error,
        })?;
    let notice = text::objects::folder_created(format::name(name));
    Ok(context.done(
        &object.folder().page(),
        notice,
        object.command(context, "put-object"),
    ))
}

async fn rows<'a>(
    context: &Context,
    folder: &'a Folder,
    rights: &'a Rights<'a>,
    len: usize,
) -> Result<(Vec<Row<'a>>, Option<Cursor>), PageError> {
    let listing = Listing {
        bucket: &folder.bucket,
        prefix: context.query("prefix"),
        with_versions: folder.with_versions,
        is_recursive: false,
    };
    let mut page = listing.page(context, &Cursor::of(context), len).await?;
    if !folder.with_versions {
        // The empty object that represents the folder is not part of its contents.
        page.entries
            .retain(|entry| entry.key != folder.prefix || entry.size != Some(0));
    }
    let rows = page.entries.into_iter().map(|entry| Row {
        folder,
        rights,
        entry,
    });
    Ok((rows.collect(), page.next))
}

impl FolderPage<'_> {
    fn search(&self) -> &str {
        self.folder.relative(self.context.query("prefix"))
    }

    fn first_page(&self) -> Link {
        self.folder.link_at("objects", self.context.query("prefix"))
    }

    fn is_pinned(&self) -> bool {
        pins::read(self.context)
            .iter()
            .any(|pin| pin.path() == self.folder.path())
    }

    fn offers_versions(&self) -> bool {
        self.rights.has_versions() && self.rights.may_open(self.context.query("prefix"), true)
    }

    fn offers_deletion(&self) -> bool {
        self.rights
            .in_folder("s3:DeleteObject", &self.folder.prefix)
            && !self.folder.with_versions
            || self.rows.iter().flatten().any(|row| row.item().is_some())
    }

    fn download_command(&self) -> Command {
        self.context
            .aws("s3 sync")
            .arg(self.folder.uri())
            .arg(&self.folder.bucket)
    }
}

impl Row<'_> {
    fn name(&self) -> &str {
        match self.folder.relative(&self.entry.key) {
            "" => text::objects::folder_itself(),
            name => name,
        }
    }

    /// Returns the name for the row's controls, which includes the version.
    fn label(&self) -> String {
        let name = format::name(self.name());
        match &self.entry.version {
            Some(version) => text::versions::of_object(name, version),
            None => name,
        }
    }

    /// Returns the value of the checkbox; `None` if the person may not delete the entry.
    fn item(&self) -> Option<Item> {
        Some(self.entry.item(self.folder.with_versions)).filter(|item| self.rights.may_delete(item))
    }

    fn may_download(&self) -> bool {
        self.entry.size.is_some()
            && self
                .rights
                .on_key("s3:GetObject", &self.entry.key, self.earlier_version())
    }

    fn object_link(&self, route: &'static str) -> Link {
        Link::to(route)
            .with("bucket", &self.folder.bucket)
            .with("key", &self.entry.key)
            .with_optional("version", self.earlier_version())
    }

    fn earlier_version(&self) -> Option<&str> {
        self.entry
            .version
            .as_deref()
            .filter(|_| !self.entry.is_latest)
    }
}
