//! The start page: one page of buckets with their counters.

use std::time::Duration;

use askama::Template;
use cairn_iam::Resource;
use cairn_s3::list_token;
use cairn_types::name::BucketName;
use cairn_types::namespace::data::Counters;
use cairn_types::time::Timestamp;
use futures::future::join_all;

use super::pins;
use crate::layout::{Layout, Place};
use crate::objects::{Folder, Rights};
use crate::{Context, Link, PageError, Response, S3Request, text};

/// Buckets per page. Their details are queried concurrently.
const PAGE_LEN: u32 = 50;
/// Time after which a bucket is shown without its details, so that one data group cannot hold up the page.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(5);
/// Name for which the permission to create buckets is checked, unless the search text is a valid name.
const SAMPLE_NAME: &str = "new-bucket";

#[derive(Template)]
#[template(path = "buckets/list.html")]
struct BucketsPage<'a> {
    context: &'a Context,
    search: &'a str,
    pins: Vec<Folder>,
    rows: Vec<BucketRow>,
    next: Option<Link>,
    may_list: bool,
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
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let search = context.query("search").trim().to_ascii_lowercase();
    let may_list = context.may("s3:ListAllMyBuckets", Resource::Service).await;
    let names = if context.is_operator() {
        names_of_all(context, &search).await?
    } else if may_list {
        own_names(context, &search).await?
    } else {
        Names::default()
    };
    let last = names.entries.last().filter(|_| names.is_truncated);
    let next = last.map(|(name, _)| Link::to("").with("search", &search).with("after", name));
    let rows = names
        .entries
        .into_iter()
        .map(|(name, created)| row(context, name, created));
    let sample = BucketName::parse(&search).or_else(|_| BucketName::parse(SAMPLE_NAME));
    let sample = sample.map_err(PageError::internal)?;
    let page = BucketsPage {
        context,
        search: &search,
        pins: pins::read(context),
        rows: join_all(rows).await,
        next,
        may_list,
        may_create: context
            .may("s3:CreateBucket", Resource::Bucket(&sample))
            .await,
    };
    Layout::new(Place::Buckets, text::buckets::title())
        .render(context, &page)
        .await
}

/// Lists the buckets of all owners, as `cairn admin bucket list` does.
async fn names_of_all(context: &Context, search: &str) -> Result<Names, PageError> {
    let buckets = &context.services().buckets;
    let page = buckets
        .list(context.query("after"), search, PAGE_LEN)
        .await?
        .value;
    Ok(Names {
        is_truncated: page.truncated,
        entries: page
            .entries
            .into_iter()
            .map(|entry| (entry.name, Some(entry.created)))
            .collect(),
    })
}

async fn own_names(context: &Context, search: &str) -> Result<Names, PageError> {
    let request = S3Request::service()
        .query("prefix", search)
        .query("max-buckets", PAGE_LEN)
        .query(
            "continuation-token",
            list_token::encode(None, context.query("after")),
        );
    let page = context.s3(request).await?.xml()?;
    let entries = page.all("Buckets/Bucket").map(|bucket| {
        let name = BucketName::parse(bucket.text_of("Name")).map_err(PageError::internal)?;
        Ok((name, bucket.time("CreationDate")))
    });
    Ok(Names {
        entries: entries.collect::<Result<_, PageError>>()?,
        is_truncated: page.get("ContinuationToken").is_some(),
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
