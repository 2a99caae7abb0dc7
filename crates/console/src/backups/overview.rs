//! Page of the backup: its place, its newest point, the running work, its points, and the things that it lacks.

use std::time::Duration;

use askama::Template;
use cairn_admin::backup::{self, BackupRequest};
use cairn_admin_api::status::{BackupActivity, ReadBack};
use cairn_status::inspect::backup::metadata::Backup;

use super::points::PointTable;
use crate::cluster::labels;
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Link, PageError, Response, format, text};

/// Time for which the page waits for the points. The state of the backup is most needed when its place hangs.
const POINTS_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of the newest points that the page shows.
const POINTS_LEN: usize = 10;

#[derive(Template)]
#[template(path = "backups/overview.html")]
struct OverviewPage<'a> {
    context: &'a Context,
    backup: Backup,
    /// `None` without a backup of everything, and while a refresh leaves the table in the browser as it is.
    points: Option<Result<PointTable, PageError>>,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let mut page = OverviewPage {
        context,
        backup: context.admin_get(backup::STATUS_PATH).await?,
        points: None,
    };
    // Listing the points reads the place, which is too costly for every update of the progress.
    if page.backup.is_of_everything && !(page.is_busy() && context.is_refresh()) {
        let reading = PointTable::read(context, None, POINTS_LEN);
        let points = tokio::time::timeout(POINTS_TIMEOUT, reading).await;
        let slow = |_| Err(PageError::timeout().with_message(text::backup::slow_place()));
        page.points = Some(points.unwrap_or_else(slow));
    }
    let layout = Layout::new(MenuItem::Backups, text::backup::title());
    layout.render(context, &page).await
}

pub(super) async fn request(context: &Context) -> Result<Response, PageError> {
    let is_verify_only = context.is_checked("verify");
    let body = BackupRequest { is_verify_only };
    let _: Backup = context.admin(backup::REQUEST_PATH, &body).await?;
    let (notice, words) = if is_verify_only {
        (text::backup::check_requested(), "backup verify")
    } else {
        (text::backup::requested(), "backup now")
    };
    Ok(context.done(&Link::to("backups"), notice, Command::admin(words)))
}

impl OverviewPage<'_> {
    const fn is_busy(&self) -> bool {
        self.backup.activity.is_some() || self.backup.is_requested || self.backup.is_starting
    }

    fn activity(&self) -> &'static str {
        match &self.backup.activity {
            Some(activity) if *activity == BackupActivity::Verify => text::backup::verifying(),
            Some(_) => text::backup::running(),
            None if self.backup.is_starting => text::backup::looking(),
            None => text::backup::waiting(),
        }
    }
}

/// Describes the progress of the running work, with the time left if that is known.
fn progress(backup: &Backup) -> String {
    let done = format::size(backup.activity_bytes);
    // The total is an estimate, which the work can exceed.
    let amount = match backup.activity_total_bytes {
        total if total == 0 || total < backup.activity_bytes => text::backup::so_far(done),
        total => text::backup::part(done, format::size(total)),
    };
    match backup.time_left_ms {
        Some(left_ms) => {
            text::backup::with_time_left(amount, format::duration(left_ms.div_ceil(1000)))
        }
        None => amount,
    }
}

/// Describes the bytes that the checks read.
fn read_back_rate(read_back: &ReadBack) -> String {
    let size = format::size(read_back.len_bytes);
    match read_back.period_ms {
        Some(period_ms) => text::backup::read_back_rate(size, format::duration(period_ms / 1000)),
        None => text::backup::read_back_on_request().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_shows_only_the_estimates_that_hold() {
        for (activity_total_bytes, time_left_ms, shown) in [
            (0, None, "2.0 KiB so far."),
            (1024, None, "2.0 KiB so far."),
            (4096, None, "2.0 KiB of 4.0 KiB."),
            (4096, Some(1), "2.0 KiB of 4.0 KiB. About 1 second left."),
        ] {
            let backup = Backup {
                activity_bytes: 2048,
                activity_total_bytes,
                time_left_ms,
                ..Backup::default()
            };
            assert_eq!(progress(&backup), shown);
        }
    }
}
