//! The page of a folder. The parameter `prefix` is the folder, and may go on with the start of the listed names.

use askama::Template;
use cairn_s3_client::Condition;
use http::StatusCode;

use super::item::Item;
use super::listing::{self, Cursor, ENTRIES_MAX, Entry, EntryPage};
use super::location::{Folder, Object, is_plain_path};
use super::order::{Order, SORTED_MAX};
use super::rights::Rights;
use super::row::Row;
use super::search::{self, Report};
use crate::buckets::pins;
use crate::layout::{BucketTab, Layout};
use crate::response::{json, redirect};
use crate::{Context, Link, PageError, Response, format, link, text};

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
    /// `None` unless the rows are the results of a search.
    report: Option<Report>,
    /// Other places in the bucket, for a person who may not list this one.
    open_prefixes: Vec<String>,
    may_upload: bool,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let mut folder = Folder::of(context)?;
    let rights = &Rights::of(context, &folder.bucket).await?;
    let mut layout = Layout::bucket(&folder.bucket, BucketTab::Objects, folder.path());
    let mut next = None;
    let mut report = None;
    let listed = match search_text(context) {
        "" => list(context, &mut folder, PAGE_LEN).await.map(|page| {
            next = page.next;
            page.entries
        }),
        text => search::run(context, &folder, text).await.map(|found| {
            report = Some(found.1);
            found.0
        }),
    };
    let folder = &folder;
    let (rows, open_prefixes) = match listed {
        Ok(entries) => (Some(rows(folder, rights, entries)), Vec::new()),
        // The person may still be allowed to upload here, or to list a longer prefix.
        Err(error) if error.is_denied() => {
            layout = layout.status(StatusCode::FORBIDDEN);
            (None, rights.open_prefixes().await?)
        }
        Err(error) => return Err(error),
    };
    let may_upload = rights.may_upload(&folder.prefix).await?;
    // A person who can use only one folder further down has nothing to do here.
    if let [only] = open_prefixes.as_slice()
        && let Some(below) = only.strip_prefix(context.query("prefix"))
        && !(below.is_empty() || may_upload || context.is_post())
    {
        let page = Link::to("objects").with("bucket", &folder.bucket);
        let page = page.with("prefix", only);
        return Ok(redirect(page.with("search", search_text(context))));
    }
    let page = FolderPage {
        context,
        folder,
        rights,
        rows,
        next,
        report,
        open_prefixes,
        may_upload,
    };
    layout.render(context, &page).await
}

/// Returns the markup of the rows after the cursor, and the link to the page that follows them.
pub(super) async fn further_rows(context: &Context) -> Result<Response, PageError> {
    let mut folder = Folder::of(context)?;
    let rights = Rights::of(context, &folder.bucket).await?;
    let EntryPage { entries, next } = list(context, &mut folder, ENTRIES_MAX).await?;
    if folder.order != Order::of(context) {
        return Err(PageError::conflict(text::order::too_many(format::count(
            SORTED_MAX,
        ))));
    }
    let rows = rows(&folder, &rights, entries);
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
    let prefix = link::decode(context.query("folder"))?;
    let page = Folder::of(context)?.link_at("objects", &prefix);
    Ok(redirect(page.with("search", search_text(context))))
}

/// Creates the empty object that represents a folder without contents.
pub(super) async fn create(context: &Context) -> Result<Response, PageError> {
    let parent = Folder::of(context)?;
    let name = context.field("name").trim().trim_end_matches('/');
    if !is_plain_path(name) {
        return Err(PageError::invalid(text::objects::invalid_folder()));
    }
    let object = Object::new(&parent.bucket, &format!("{}{name}/", parent.prefix))?;
    let request = object.address().put().only_if(Condition::Absent);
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

/// Returns the entries after the cursor. Resets the order of a folder that is too large to sort.
async fn list(context: &Context, folder: &mut Folder, len: usize) -> Result<EntryPage, PageError> {
    let listing = listing::one_level(
        &folder.bucket,
        context.query("prefix"),
        folder.with_versions,
    );
    let after = Cursor::of(context);
    if folder.order != Order::Name
        && let Some(page) = folder.order.page(context, &listing, &after, len).await?
    {
        return Ok(page);
    }
    folder.order = Order::Name;
    listing::page(context, &listing, &after, len).await
}

fn search_text(context: &Context) -> &str {
    context.query("search").trim()
}

fn rows<'a>(folder: &'a Folder, rights: &'a Rights<'a>, entries: Vec<Entry>) -> Vec<Row<'a>> {
    entries
        .into_iter()
        .filter(|entry| folder.with_versions || !entry.represents(folder))
        .map(|entry| Row {
            folder,
            rights,
            entry,
        })
        .collect()
}

impl FolderPage<'_> {
    fn search(&self) -> &str {
        search_text(self.context)
    }

    /// Returns the text with which all listed names begin, as the path field sets it.
    fn start(&self) -> &str {
        self.folder.relative(self.context.query("prefix"))
    }

    fn is_later_page(&self) -> bool {
        ["after", "stage"]
            .iter()
            .any(|name| self.context.optional(name).is_some())
    }

    fn shows_folder_form(&self) -> bool {
        self.context.optional("new").is_some() || self.context.route() == "create-folder"
    }

    /// Whether a search has examined everything on this one page.
    fn is_search_complete(&self) -> bool {
        let mut reports = self.report.iter();
        !self.is_later_page()
            && reports.all(|report| report.next.is_none() && !report.is_restricted)
    }

    fn first_page(&self) -> Link {
        self.view_of(self.folder)
    }

    /// Returns the first page of this listing or search, with the options of `folder`.
    fn view_of(&self, folder: &Folder) -> Link {
        let page = folder.link_at("objects", self.context.query("prefix"));
        page.with("search", self.search())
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
            || self.items().any(|item| self.rights.may_delete(&item))
    }

    fn offers_archive(&self) -> bool {
        !self.folder.with_versions
            && self.rows.iter().flatten().next().is_some()
            && self.rights.may_read_folder(&self.folder.prefix)
    }

    fn offers_reading(&self) -> bool {
        self.offers_archive() || self.items().any(|item| self.rights.may_read(&item))
    }

    fn items(&self) -> impl Iterator<Item = Item> {
        self.rows.iter().flatten().map(Row::item)
    }

    /// Returns the direction if the folder is sorted by the column of `order`.
    fn direction(&self, order: Order) -> Option<&'static str> {
        let is_sorted = [order, order.reversed()].contains(&self.folder.order);
        (is_sorted && !self.is_nearest_first(order)).then(|| self.folder.order.direction())
    }

    /// Whether an order lists results as the search finds them, which takes the place of the order by name.
    fn is_nearest_first(&self, order: Order) -> bool {
        self.report.is_some() && order == Order::Name
    }

    /// Returns the parameter and the label of each order, and whether it is selected.
    fn orders(&self) -> Vec<(&'static str, &'static str, bool)> {
        let option = |order: Order| {
            let label = if self.is_nearest_first(order) {
                text::search::order()
            } else {
                order.label()
            };
            (order.parameter(), label, order == self.folder.order)
        };
        Order::ALL.into_iter().map(option).collect()
    }

    /// Returns the link that selects an order, or reverses it if it is selected.
    fn sorted_by(&self, order: Order) -> Link {
        let mut folder = self.folder.clone();
        folder.order = if folder.order == order {
            order.reversed()
        } else {
            order
        };
        self.view_of(&folder)
    }
}
