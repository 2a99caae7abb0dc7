//! Table of the points of the backup, and the page on which a person chooses one.

use askama::Template;
use cairn_admin_api::backup::{POINTS_PATH, PointList, PointSummary, PointsRequest};

use super::BackupPath;
use crate::cluster::labels;
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Link, PageError, Response, format, text, time_field};

const PAGE_LEN: usize = 20;

/// Consecutive points, the newest first.
#[derive(Template)]
#[template(path = "backups/point_table.html")]
pub(super) struct PointTable {
    pub(super) list: PointList,
    /// Part of the store that each point opens at.
    source: BackupPath,
    now_ms: u64,
}

#[derive(Template)]
#[template(path = "backups/points.html")]
struct PointsPage {
    table: PointTable,
    is_first_page: bool,
    /// Value of the field for the time, in UTC.
    time: String,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    // The number of a point is its time. A point within the requested second is included.
    let before = time_field::requested_ms(context).map(|time_ms| time_ms.saturating_add(1000));
    let before = before.or_else(|| context.query("before").parse().ok());
    let page = PointsPage {
        table: PointTable::read(context, before, PAGE_LEN).await?,
        is_first_page: before.is_none(),
        time: time_field::shown(context),
    };
    let layout = Layout::new(MenuItem::Backups, text::backup::choose());
    layout.render(context, &page).await
}

impl PointTable {
    /// Reads up to `limit` points whose numbers are less than `before`.
    pub(super) async fn read(
        context: &Context,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Self, PageError> {
        let request = PointsRequest {
            before,
            limit: Some(limit),
        };
        Ok(Self {
            list: context.admin(POINTS_PATH, &request).await?,
            source: BackupPath::of(context),
            now_ms: context.now().as_millis(),
        })
    }

    /// Returns the end of the first point's lock, unless that has passed.
    pub(super) fn first_lock_end(&self) -> Option<u64> {
        self.lock_end(self.list.points.first()?)
    }

    fn lock_end(&self, point: &PointSummary) -> Option<u64> {
        point.locked_until_ms.filter(|end| *end > self.now_ms)
    }

    fn contents(&self, point: &PointSummary) -> Link {
        self.source.in_point(point.number).link("browse-backup")
    }
}
