//! Usage of a bucket: exact counters, their history, and the distance to the quota.

use askama::Template;
use cairn_admin::usage::{self, BucketUsage, UsageRequest};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::Counters;
use cairn_types::settings::Quota;

use crate::chart::{Growth, Unit};
use crate::layout::{BucketTab, Layout};
use crate::objects::Rights;
use crate::settings::sections::all_of;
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

/// Returns a bucket's counters for a warning; `None` if they are unavailable, or if the person may not see them.
pub(crate) async fn counters(context: &Context, bucket: &BucketName) -> Option<Counters> {
    if !context.is_operator() {
        return Rights::of(context, bucket)
            .await
            .ok()?
            .counters()
            .await
            .ok()?;
    }
    let rights = context.bucket_rights(bucket).await.ok()?;
    context
        .services()
        .buckets
        .counters(rights.entry())
        .await
        .ok()
}

/// Describes the amounts that exceed a quota; `None` if both fit.
pub(crate) fn excess(quota: Quota, bytes: u64, objects: u64) -> Option<String> {
    let size = quota.bytes.filter(|limit| bytes > *limit);
    let size = size.map(|limit| text::usage::excess(format::size(bytes), format::size(limit)));
    let count = quota.objects.filter(|limit| objects > *limit);
    let count = count
        .map(|limit| text::usage::excess(text::quota::object_count(objects), format::count(limit)));
    Some(all_of(size.into_iter().chain(count))).filter(|words| !words.is_empty())
}

/// Returns a warning if a restore that adds these bytes and objects would exceed the bucket's quota.
pub(crate) async fn restore_warning(
    context: &Context,
    bucket: &BucketName,
    bytes: u64,
    objects: u64,
) -> Option<String> {
    let quota = context.bucket_rights(bucket).await.ok()?.settings().quota;
    let counters = counters(context, bucket).await?;
    // A limit refuses only changes that raise its count.
    let raised = |count: u64, added: u64| match added {
        0 => 0,
        _ => count.saturating_add(added),
    };
    let bytes = raised(counters.stored_bytes(), bytes);
    excess(quota, bytes, raised(counters.objects, objects)).map(text::steps::over_quota)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_amounts_above_their_limit_are_named() {
        let quota = Quota {
            bytes: Some(100),
            objects: Some(2),
            ..Quota::default()
        };
        assert_eq!(excess(quota, 100, 2), None);
        assert_eq!(excess(Quota::default(), 101, 3), None);
        assert_eq!(excess(quota, 100, 3).unwrap(), "3 objects (the limit is 2)");
        assert!(excess(quota, 101, 3).unwrap().starts_with("101"));
    }
}
