//! The settings of a bucket: an overview, and an editor for each section.
//!
//! Every setting is a JSON document in the format of the AWS CLI. `sections` describes the settings, `store` reads
//! and writes them, `form` maps fields to parts of a document, and `change` checks and saves a new document.

pub(crate) mod change;
pub(crate) mod difference;
pub(crate) mod editor;
pub(crate) mod form;
pub(crate) mod json;
mod quota;
pub(crate) mod sections;
pub(crate) mod store;
mod xml_mapping;

use askama::Template;
use cairn_policy::Resource;
use cairn_types::name::BucketName;
use futures::future::join_all;

use crate::access::website::{self, WebsiteToggle};
use crate::layout::{BucketTab, Layout};
use crate::{Context, Link, PageError, Response, Route, routes, text};
use change::{Review, Submission};
use editor::Editor;
use sections::{SECTIONS, Section, Sentence};
use store::Store;

pub(crate) const ROUTES: &[Route] = routes![
    GET "settings" SignedIn => show,
    POST "settings" SignedIn => submit | show,
];

/// Number of a section's rules that the overview shows.
const OVERVIEW_RULES_MAX: usize = 3;

#[derive(Template)]
#[template(path = "settings/overview.html")]
struct OverviewPage {
    rows: Vec<OverviewRow>,
    deletion: Option<Link>,
}

struct OverviewRow {
    title: &'static str,
    link: Link,
    sentences: Vec<Sentence>,
    omitted: usize,
}

#[derive(Template)]
#[template(path = "settings/section.html")]
struct SectionPage<'a> {
    bucket: &'a BucketName,
    menu: Vec<&'static Section>,
    section: &'static Section,
    switch: Option<WebsiteToggle<'a>>,
    /// Whether the editor is folded away, because the switch is the usual way to begin.
    is_folded: bool,
    editor: Editor<'a>,
}

/// Whether the person may read a setting of the bucket. The quota does not count: the usage page has it too.
pub(crate) async fn is_offered(context: &Context, bucket: &BucketName) -> bool {
    let sections = readable(context, bucket).await;
    sections
        .iter()
        .any(|section| !matches!(section.store, Store::Quota))
}

async fn show(context: &Context) -> Result<Response, PageError> {
    match context.optional("section") {
        Some(_) => section_page(context, None).await,
        None => overview(context).await,
    }
}

async fn submit(context: &Context) -> Result<Response, PageError> {
    if context.is_checked("switch") {
        return website::submit(context).await;
    }
    match change::submit(context, selected(context)?).await? {
        Submission::Checked(review) => section_page(context, Some(review)).await,
        Submission::Saved(response) => Ok(response),
    }
}

async fn overview(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    // A missing bucket or unavailable metadata must not look like a denial.
    context.bucket_rights(&bucket).await?;
    let mut reads = Vec::new();
    for section in readable(context, &bucket).await {
        reads.push(overview_row(context, &bucket, section));
    }
    if reads.is_empty() {
        return Err(PageError::denied());
    }
    let may_delete = context
        .may("s3:DeleteBucket", Resource::Bucket(&bucket))
        .await;
    let page = OverviewPage {
        rows: join_all(reads).await,
        deletion: may_delete.then(|| Link::to("delete-bucket").with("bucket", &bucket)),
    };
    let layout = Layout::bucket(&bucket, BucketTab::Settings, text::settings::title());
    layout.render(context, &page).await
}

async fn overview_row(context: &Context, bucket: &BucketName, section: &Section) -> OverviewRow {
    let mut sentences = match section.store.read(context, bucket).await {
        Ok(stored) => section.sentences(&stored.document),
        Err(error) => {
            vec![Sentence::new(error.to_string()).marked(text::settings::unreadable(), "bad")]
        }
    };
    let omitted = sentences.len().saturating_sub(OVERVIEW_RULES_MAX);
    sentences.truncate(OVERVIEW_RULES_MAX);
    OverviewRow {
        title: section.title,
        link: section.link(bucket),
        sentences,
        omitted,
    }
}

async fn section_page(context: &Context, review: Option<Review>) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let section = selected(context)?;
    let stored = section.store.read(context, &bucket).await?;
    let switch = if section.name == sections::website::SECTION.name && review.is_none() {
        Some(WebsiteToggle::new(context, &stored).await?)
    } else {
        None
    };
    let page = SectionPage {
        is_folded: switch.is_some() && stored.document.is_null() && !context.is_checked("step"),
        switch,
        bucket: &bucket,
        menu: readable(context, &bucket).await,
        section,
        editor: Editor::new(context, section, &stored, review).await,
    };
    let layout = Layout::bucket(&bucket, BucketTab::Settings, section.title);
    layout.render(context, &page).await
}

fn selected(context: &Context) -> Result<&'static Section, PageError> {
    let found = SECTIONS
        .iter()
        .find(|section| section.name == context.query("section"));
    found.ok_or_else(|| PageError::not_found(text::settings::no_section()))
}

async fn readable(context: &Context, bucket: &BucketName) -> Vec<&'static Section> {
    let mut sections = Vec::new();
    for section in SECTIONS {
        if context
            .may(section.store.read_action(), Resource::Bucket(bucket))
            .await
        {
            sections.push(section);
        }
    }
    sections
}
