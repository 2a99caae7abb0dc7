//! The start page: the endpoint, and one page of buckets with their counters.

use std::cmp::Reverse;
use std::time::Duration;

use askama::Template;
use cairn_policy::Resource;
use cairn_s3::list_token;
use cairn_types::name::BucketName;
use cairn_types::namespace::data::Counters;
use cairn_types::time::Timestamp;
use futures::{StreamExt, stream};

use super::pins;
use crate::access::own;
use crate::clients::Clients;
use crate::layout::{Layout, MenuItem};
use crate::objects::{Folder, Rights};
use crate::{Context, Link, PageError, Response, format, people, text};

/// Buckets per page. Their details are queried concurrently.
const PAGE_LEN: u32 = 50;
/// Time after which a bucket is shown without its details, so that one data group cannot hold up the page.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of buckets that can be sorted, because each needs a query.
const SORTED_MAX: u32 = 1000;
/// Maximum number of buckets in a menu.
const CHOICES_MAX: u32 = 200;

/// Count by which buckets can be sorted, and its value of the parameter `sort`.
type SortKey = (&'static str, fn(&Counters) -> u64);

const SORT_KEYS: [SortKey; 3] = [
    ("objects", |counters| counters.objects),
    ("size", |counters| counters.bytes),
    ("stored", Counters::stored_bytes),
];

/// Name for which the permission to create buckets is checked, besides the names in the person's policies.
const SAMPLE_NAME: &str = "new-bucket";

#[derive(Template)]
#[template(path = "buckets/list.html")]
struct BucketsPage<'a> {
    context: &'a Context,
    search: &'a str,
    /// Parameter `sort` of the order of the rows; empty for the order by name.
    sort: &'a str,
    pins: Vec<Folder>,
    rows: Vec<BucketRow>,
    next: Option<Link>,
    clients: Clients,
    /// Explanation of missing buckets.
    warning: Option<&'static str>,
    may_add_person: bool,
    may_create: bool,
}

struct BucketRow {
    root: Folder,
    created: Option<Timestamp>,
    details: Details,
}

/// Properties of a bucket, as far as the person may read them.
#[derive(Default)]
struct Details {
    counters: Option<Counters>,
    /// Label and tone of each badge.
    badges: Vec<(&'static str, &'static str)>,
}

/// Names and creation times of a page of buckets.
#[derive(Default)]
struct Names {
    entries: Vec<(BucketName, Option<Timestamp>)>,
    is_truncated: bool,
    /// Whether the gateway has left some buckets undecided.
    is_partial: bool,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let search = context.query("search").trim().to_ascii_lowercase();
    let sort = context.query("sort");
    let mut key = SORT_KEYS.into_iter().find(|(name, _)| *name == sort);
    let len = key.map_or(PAGE_LEN, |_| SORTED_MAX);
    let names = names(context, &search, context.query("after"), len).await?;
    let warning = match &names {
        Some(names) => names.is_partial.then_some(text::buckets::partial()),
        None => Some(text::buckets::unlisted()),
    };
    let mut names = names.unwrap_or_default();
    if names.is_truncated {
        key = None;
        names.entries.truncate(PAGE_LEN as usize);
    }
    let first = names.entries.first().map(|(name, _)| name.as_str());
    let may_create = may_create(context, &search).await?;
    let clients = Clients::new(context, "ACCESS_KEY", "SECRET_KEY", first, may_create);
    let last = names.entries.last().filter(|_| names.is_truncated);
    let mut next = last.map(|(name, _)| Link::to("").with("search", &search).with("after", name));
    let rows = names
        .entries
        .into_iter()
        .map(|(name, created)| row(context, name, created));
    let mut rows: Vec<_> = stream::iter(rows.collect::<Vec<_>>())
        .buffered(PAGE_LEN as usize)
        .collect()
        .await;
    if let Some((_, count)) = key {
        let skipped = context.query("skip").parse().unwrap_or(0);
        let rest = keep_sorted_page(&mut rows, count, skipped);
        let link = Link::to("").with("search", &search).with("sort", sort);
        next = rest.map(|skip| link.with("skip", skip));
    }
    let page = BucketsPage {
        sort: key.map_or("", |(name, _)| name),
        context,
        search: &search,
        pins: pins::read(context),
        rows,
        next,
        clients,
        warning,
        may_add_person: people::may_add(context).await,
        may_create,
    };
    Layout::new(MenuItem::Buckets, text::buckets::title())
        .render(context, &page)
        .await
}

impl BucketsPage<'_> {
    /// Returns the link that selects an order.
    fn sorted_by(&self, sort: &str) -> Link {
        Link::to("").with("search", self.search).with("sort", sort)
    }

    /// Whether the rows are in the order of their names, although another one was requested.
    fn has_too_many(&self) -> bool {
        let requested = self.context.query("sort");
        self.sort.is_empty() && SORT_KEYS.iter().any(|(name, _)| *name == requested)
    }
}

/// Puts the greatest counts first, and keeps one page after `skipped` rows. Returns the start of the next page.
fn keep_sorted_page(
    rows: &mut Vec<BucketRow>,
    count: fn(&Counters) -> u64,
    skipped: usize,
) -> Option<usize> {
    rows.sort_by_key(|row| Reverse(row.details.counters.as_ref().map(count)));
    let end = skipped.saturating_add(PAGE_LEN as usize);
    let next = (end < rows.len()).then_some(end);
    rows.truncate(end);
    rows.drain(..skipped.min(rows.len()));
    next
}

/// Whether the person may create a bucket with some name.
async fn may_create(context: &Context, search: &str) -> Result<bool, PageError> {
    if context.is_operator() {
        return Ok(true);
    }
    let usual = [search, SAMPLE_NAME].map(|name| BucketName::parse(name).ok());
    let mentioned = own::buckets(context).await?;
    let budget = own::budget();
    for name in usual.into_iter().flatten().chain(mentioned) {
        if budget.remains().await
            && context
                .may("s3:CreateBucket", Resource::Bucket(&name))
                .await
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns a page of the buckets whose names begin with `search`; `None` if a policy denies the list.
async fn names(
    context: &Context,
    search: &str,
    after: &str,
    len: u32,
) -> Result<Option<Names>, PageError> {
    if context.is_operator() {
        return names_of_all(context, search, after, len).await.map(Some);
    }
    match usable_names(context, search, after, len).await {
        Err(error) if error.is_denied() => Ok(None),
        listed => listed.map(Some),
    }
}

/// Returns the names for a menu of buckets; none if there are too many, so that the name has to be typed.
pub(crate) async fn choices(context: &Context) -> Result<Vec<BucketName>, PageError> {
    let names = names(context, "", "", CHOICES_MAX).await?;
    let names = names
        .filter(|names| !names.is_truncated)
        .unwrap_or_default();
    Ok(names.entries.into_iter().map(|(name, _)| name).collect())
}

/// Lists the buckets of all owners, as `cairn admin bucket list` does.
async fn names_of_all(
    context: &Context,
    search: &str,
    after: &str,
    len: u32,
) -> Result<Names, PageError> {
    let buckets = &context.services().buckets;
    let page = buckets.list(after, search, len).await?.value;
    Ok(Names {
        is_truncated: page.truncated,
        is_partial: false,
        entries: page
            .entries
            .into_iter()
            .map(|entry| (entry.name, Some(entry.created)))
            .collect(),
    })
}

/// Calls `ListBuckets`, which always includes the buckets that the person may use if the console calls it.
async fn usable_names(
    context: &Context,
    search: &str,
    after: &str,
    len: u32,
) -> Result<Names, PageError> {
    let token = list_token::encode(None, after);
    let page = context.client()?.list_buckets(search, &token, len).await?;
    let entries = page.buckets.iter().map(|(name, created)| {
        let name = BucketName::parse(name).map_err(PageError::internal)?;
        Ok((name, *created))
    });
    Ok(Names {
        entries: entries.collect::<Result<_, PageError>>()?,
        is_truncated: page.is_truncated,
        is_partial: page.is_partial,
    })
}

async fn row(context: &Context, name: BucketName, created: Option<Timestamp>) -> BucketRow {
    let details = match tokio::time::timeout(DETAILS_TIMEOUT, details(context, &name)).await {
        Ok(Ok(details)) => details,
        // The bucket was deleted after it was listed.
        Ok(Err(error)) if error.is_not_found() => Details::default(),
        Ok(Err(_)) | Err(_) => Details {
            counters: None,
            badges: vec![(text::buckets::unavailable(), "bad")],
        },
    };
    BucketRow {
        root: Folder::new(name, ""),
        created,
        details,
    }
}

async fn details(context: &Context, name: &BucketName) -> Result<Details, PageError> {
    let rights = Rights::of(context, name).await?;
    let badges = [
        (
            rights.is_public(),
            "s3:GetBucketPolicyStatus",
            text::buckets::public(),
            "warn",
        ),
        (
            rights.keeps_versions(),
            "s3:GetBucketVersioning",
            text::buckets::versioned(),
            "",
        ),
        (
            rights.has_lock(),
            "s3:GetBucketObjectLockConfiguration",
            text::buckets::lock(),
            "",
        ),
    ];
    let badges = badges
        .into_iter()
        .filter(|(applies, action, ..)| *applies && rights.on_bucket(action))
        .map(|(.., label, tone)| (label, tone))
        .collect();
    Ok(Details {
        counters: rights.counters().await?,
        badges,
    })
}
