//! Deletion of selected objects, versions and folders: a review, then as many steps as it takes.
//!
//! The server keeps no state between steps. The page of each step has the form for the next.

mod step;

use askama::Template;
use cairn_s3_client::{ListingKind, Undeleted};
use http::StatusCode;

use self::step::Progress;
use super::item::Item;
use super::listing::{self, Cursor, ENTRIES_MAX};
use super::location::{Folder, Object};
use super::lock::{BYPASS_ACTION, BYPASS_FLAG};
use super::rights::Rights;
use super::selection;
use crate::layout::{BucketTab, Layout};
use crate::{Command, Context, Link, PageError, Response, format, text};

/// Maximum number of items or refusals that a page names, and of items in a command line.
const NAMED_MAX: usize = 10;

/// Submitted selection.
struct Deletion<'a> {
    context: &'a Context,
    folder: Folder,
    items: Vec<Item>,
}

#[derive(Template)]
#[template(path = "objects/review_deletion.html")]
struct ReviewPage<'a> {
    deletion: &'a Deletion<'a>,
    /// The first items, each with its version or the amount of its contents.
    named: Vec<(&'a Item, String)>,
    consequence: &'static str,
    is_permanent: bool,
    may_bypass: bool,
}

#[derive(Template)]
#[template(path = "objects/deletion.html")]
struct ProgressPage<'a> {
    deletion: &'a Deletion<'a>,
    summary: String,
    /// Refusals of the latest step.
    refusals: Vec<Undeleted>,
    next: Option<Link>,
}

pub(super) async fn review(context: &Context) -> Result<Response, PageError> {
    let deletion = &Deletion::of(context)?;
    let rights = Rights::of(context, &deletion.folder.bucket).await?;
    if !deletion.items.iter().any(|item| rights.may_delete(item)) {
        return Err(PageError::denied());
    }
    let mut named = Vec::new();
    for item in deletion.items.iter().take(NAMED_MAX) {
        named.push((item, deletion.describe(item).await?));
    }
    let names_versions = deletion.names_versions();
    let consequence = if names_versions {
        text::deletion::removes_versions()
    } else if rights.keeps_versions() {
        text::deletion::adds_markers()
    } else if rights.has_versions() {
        text::deletion::suspended()
    } else {
        text::deletion::unversioned()
    };
    let page = ReviewPage {
        deletion,
        named,
        consequence,
        is_permanent: names_versions || !rights.keeps_versions(),
        may_bypass: names_versions
            && rights.has_lock()
            && deletion
                .items
                .iter()
                .any(|item| rights.in_folder(BYPASS_ACTION, item.path())),
    };
    deletion.layout().render(context, &page).await
}

/// Runs the next step.
pub(super) async fn run(context: &Context) -> Result<Response, PageError> {
    let deletion = &Deletion::of(context)?;
    let bucket = deletion.folder.bucket.as_str();
    if deletion.empties_bucket() && context.field("confirmation").trim() != bucket {
        return Err(PageError::invalid(text::deletion::unconfirmed(bucket)));
    }
    let mut progress = Progress::of(context)?;
    let mut refusals = progress.advance(deletion).await?;
    let mut summary = if deletion.names_versions() {
        text::deletion::deleted_versions(progress.deleted)
    } else {
        text::deletion::deleted_objects(progress.deleted)
    };
    if progress.refused > 0 {
        summary = format!("{summary} {}", text::deletion::refused(progress.refused));
    }
    let is_finished = progress.walk.is_finished(&deletion.items);
    if is_finished && progress.refused == 0 {
        return Ok(context.done(&deletion.origin(), summary, deletion.command()));
    }
    let status = if refusals.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::FORBIDDEN
    };
    refusals.truncate(NAMED_MAX);
    let next = (!is_finished).then(|| progress.add_to(deletion.action()));
    let page = ProgressPage {
        deletion,
        summary,
        refusals,
        next,
    };
    deletion
        .layout()
        .status(status)
        .render(context, &page)
        .await
}

impl<'a> Deletion<'a> {
    fn of(context: &'a Context) -> Result<Self, PageError> {
        let folder = Folder::of(context)?;
        let items = selection::items(context)?;
        Ok(Self {
            context,
            folder,
            items,
        })
    }

    fn names_versions(&self) -> bool {
        self.items.iter().any(Item::names_versions)
    }

    fn empties_bucket(&self) -> bool {
        self.items.iter().any(|item| item.path().is_empty())
    }

    fn bypasses_governance(&self) -> bool {
        self.context.is_checked("bypass")
    }

    fn layout(&self) -> Layout {
        Layout::bucket(
            &self.folder.bucket,
            BucketTab::Objects,
            text::deletion::title(&self.folder.bucket),
        )
    }

    fn action(&self) -> Link {
        self.folder
            .link("delete-objects")
            .with("key", self.context.query("key"))
    }

    /// Returns the page to go back to. The parameter `key` selects the page of an object.
    fn origin(&self) -> Link {
        if self.empties_bucket() {
            return self.folder.link("delete-bucket");
        }
        Object::of(self.context).map_or_else(|_| self.folder.page(), |object| object.page())
    }

    async fn describe(&self, item: &Item) -> Result<String, PageError> {
        let Some(listing) = item.contents(&self.folder.bucket) else {
            return Ok(item.version().map_or_default(text::versions::named));
        };
        let page = listing::page(self.context, &listing, &Cursor::default(), ENTRIES_MAX).await?;
        let size = format::size(
            page.entries
                .iter()
                .filter_map(|entry| entry.size)
                .sum::<u64>(),
        );
        let amount = if listing.kind == ListingKind::Versions {
            text::deletion::versions(page.entries.len(), size)
        } else {
            text::deletion::objects(page.entries.len(), size)
        };
        Ok(if page.next.is_some() {
            text::deletion::more_than(amount)
        } else {
            amount
        })
    }

    /// Returns the command line; `None` for a long selection, and for the versions of a folder, for which the
    /// AWS CLI has no command.
    fn command(&self) -> Option<Command> {
        if self.items.len() > NAMED_MAX {
            return None;
        }
        let bucket = &self.folder.bucket;
        let commands = self.items.iter().map(|item| match item {
            Item::Object { key, .. } => {
                let command = Object::new(bucket, key)
                    .ok()?
                    .at(item.version())
                    .command(self.context, "delete-object");
                Some(if self.bypasses_governance() {
                    command.flag(BYPASS_FLAG)
                } else {
                    command
                })
            }
            Item::Folder {
                prefix,
                with_versions: false,
            } => Some(
                self.context
                    .aws("s3 rm")
                    .flag("--recursive")
                    .arg(format!("s3://{bucket}/{prefix}")),
            ),
            Item::Folder {
                with_versions: true,
                ..
            } => None,
        });
        commands
            .collect::<Option<Vec<_>>>()?
            .into_iter()
            .reduce(Command::and)
    }
}
