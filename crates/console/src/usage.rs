//! Usage of a bucket: exact counters, their history, and the distance to the quota.

use askama::Template;
use cairn_admin::usage::{self, BucketUsage, UsageRequest};

use crate::chart::{Growth, Unit};
use crate::layout::{BucketTab, Layout};
use crate::{Command, Context, PageError, Response, Route, format, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "usage" SignedIn => show,
];

#[derive(Template)]
#[template(path = "usage.html")]
struct UsagePage<'a> {
    usage: &'a BucketUsage,
    measures: [Measure; 2],
    command: Option<Command>,
}

/// Number that a quota can limit.
struct Measure {
    title: &'static str,
    unit: Unit,
    value: u64,
    quota: Option<u64>,
    growth: Growth,
}

impl Measure {
    fn summary(&self) -> String {
        let value = self.unit.show(self.value);
        match self.quota {
            Some(quota) => text::usage::of_quota(value, self.unit.show(quota)),
            None => text::usage::without_quota(value),
        }
    }
}

async fn show(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    // The counters cover all keys, so a right that is limited to a prefix is not enough.
    context
        .require("s3:ListBucket", cairn_policy::Resource::Bucket(&bucket))
        .await?;
    let request = UsageRequest {
        bucket: bucket.to_string(),
    };
    let usage = &usage::bucket(&context.services().admin, request).await?;
    let measure = |title, unit, value, trend, quota| Measure {
        growth: Growth::new(title, unit, trend, quota),
        title,
        unit,
        value,
        quota,
    };
    let bytes = usage.bytes_trend.as_ref();
    let objects = usage.objects_trend.as_ref();
    let page = UsagePage {
        usage,
        measures: [
            measure(
                text::usage::stored(),
                Unit::Bytes,
                usage.stored_bytes,
                bytes,
                usage.quota.bytes,
            ),
            measure(
                text::usage::objects(),
                Unit::Count,
                usage.objects,
                objects,
                usage.quota.objects,
            ),
        ],
        command: context
            .is_operator()
            .then(|| Command::admin("bucket usage").arg(&bucket)),
    };
    let layout = Layout::bucket(&bucket, BucketTab::Usage, text::usage::title());
    layout.render(context, &page).await
}
