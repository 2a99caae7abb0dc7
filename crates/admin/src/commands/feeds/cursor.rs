//! An operator's changes of a consumer's progress: replay, skip, and the reset of the count of missed changes.

use cairn_admin_api::{ChangeError, printable};
use cairn_cluster_client::Feeds;
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{Consumer, ConsumerKind, FeedPage, Position, Progress};
use serde::{Deserialize, Serialize};

use super::{Selection, select};
use crate::commands::Admin;

/// Path of the endpoint that takes a [`CursorChange`] and returns a [`CursorMoved`].
pub const MOVE_PATH: &str = "/admin/v1/move-cursor";

/// Path of the endpoint that takes a [`Selection`] and returns an [`Acknowledged`].
pub const ACKNOWLEDGE_PATH: &str = "/admin/v1/acknowledge-missed-changes";

/// Maximum number of attempts to change a consumer while a gateway keeps advancing it.
const ATTEMPTS: usize = 64;

/// Request to move the cursor of a notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CursorChange {
    /// Name of the bucket.
    pub bucket: String,
    /// Name or ARN of the target; `None` if the bucket has only one.
    pub target: Option<String>,
    /// Direction and distance.
    pub movement: Movement,
}

/// New place of a cursor. A replay never moves it forward, and a skip never back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Movement {
    /// Before the oldest entry.
    ReplayAll,
    /// After the entry with this sequence number.
    ReplayAfter(u64),
    /// Before the entries of this past time in milliseconds.
    ReplayLastMs(u64),
    /// After this number of pending entries.
    Skip(u64),
    /// After the newest entry.
    SkipAll,
}

/// Result of a [`CursorChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CursorMoved {
    /// Name of the consumer.
    pub target: String,
    /// Sequence number of the cursor before the change.
    pub from: u64,
    /// Sequence number of the cursor after the change.
    pub to: u64,
}

/// Result of resetting counts of missed changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledged {
    /// Sum of the counts before the reset.
    pub missed: u64,
}

impl Movement {
    const fn is_skip(self) -> bool {
        matches!(self, Self::Skip(_) | Self::SkipAll)
    }
}

pub(crate) async fn change(
    admin: &Admin,
    request: CursorChange,
) -> Result<CursorMoved, ChangeError> {
    let (group, consumer) = choose(select(admin, Some(&request.bucket)).await?, &request)?;
    let editor = Editor::new(admin, group, consumer);
    let now_ms = admin.manager.meta.clock().now().as_millis();
    // Determined once, so that a retry does not skip further events.
    let place = editor.place(request.movement, now_ms).await?;
    let edit = |progress: &mut Progress, tail: Position| {
        let cursor = if request.movement.is_skip() {
            progress.cursor.max(place)
        } else {
            progress.cursor.min(place.max(tail))
        };
        if cursor != progress.cursor {
            let missed = progress.missed;
            *progress = Progress {
                cursor,
                missed,
                ..Progress::default()
            };
        }
    };
    let (before, after) = editor.edit(edit).await?;
    let from = before.cursor.sequence;
    let to = after.cursor.sequence;
    let target = editor.consumer.id.name;
    tracing::info!(
        bucket = request.bucket,
        consumer = target,
        from,
        to,
        "moved a cursor"
    );
    Ok(CursorMoved { target, from, to })
}

pub(crate) async fn acknowledge(
    admin: &Admin,
    selection: Selection,
) -> Result<Acknowledged, ChangeError> {
    let mut missed = 0;
    for (group, consumer) in select(admin, selection.bucket.as_deref()).await? {
        let editor = Editor::new(admin, group, consumer);
        let (before, _) = editor.edit(|progress, _| progress.missed = 0).await?;
        missed += before.missed;
    }
    Ok(Acknowledged { missed })
}

/// Finds the notification that a request means among the consumers of its bucket.
fn choose(
    mut all: Vec<(GroupId, Consumer)>,
    request: &CursorChange,
) -> Result<(GroupId, Consumer), ChangeError> {
    all.retain(|(_, consumer)| consumer.id.kind == ConsumerKind::Notification);
    let names: Vec<String> = all
        .iter()
        .map(|(_, one)| printable::foreign(&one.id.name))
        .collect();
    if let Some(typed) = &request.target {
        let target = cairn_events::target_name(typed);
        all.retain(|(_, one)| one.id.name == *typed || one.id.name == target);
    }
    // A deleted bucket of the same name may still have a backlog, which is skipped first, and not replayed.
    all.sort_by_key(|(_, one)| one.is_draining == request.movement.is_skip());
    let chosen = all.pop();
    let chosen =
        chosen.filter(|(_, one)| all.iter().all(|(_, other)| other.id.name == one.id.name));
    chosen.ok_or_else(|| {
        ChangeError::NoSuch(if names.is_empty() {
            format!("bucket {} has no notifications", request.bucket)
        } else {
            format!("--target must be one of {}", names.join(", "))
        })
    })
}

/// Access to one consumer and its feed.
struct Editor {
    feeds: Feeds,
    group: GroupId,
    consumer: Consumer,
}

impl Editor {
    fn new(admin: &Admin, group: GroupId, consumer: Consumer) -> Self {
        let feeds = admin.access.buckets.client().feeds();
        Self {
            feeds,
            group,
            consumer,
        }
    }

    async fn place(&self, movement: Movement, now_ms: u64) -> Result<Position, ChangeError> {
        let Consumer { head, tail, .. } = self.consumer;
        let sequence = match movement {
            Movement::ReplayAll => return Ok(tail),
            Movement::SkipAll => return Ok(head),
            Movement::ReplayLastMs(age) => self.last_before(now_ms.saturating_sub(age)).await?,
            Movement::ReplayAfter(after) if (tail.sequence..=head.sequence).contains(&after) => {
                after
            }
            Movement::ReplayAfter(after) => {
                return Err(ChangeError::Refused(format!(
                    "--after must be from {} to {} for the changes that the feed has, not {after}",
                    tail.sequence, head.sequence
                )));
            }
            Movement::Skip(count) => {
                let start = self.consumer.progress.cursor.max(tail).sequence;
                start.saturating_add(count).min(head.sequence)
            }
        };
        let page = self.entry_after(sequence.saturating_sub(1)).await?;
        let position = page.entries.first().map(|entry| entry.position);
        Ok(position
            .filter(|found| found.sequence == sequence)
            .unwrap_or(page.tail))
    }

    /// Returns the sequence number of the last entry before a time, by binary search.
    async fn last_before(&self, time_ms: u64) -> Result<u64, ChangeError> {
        let mut low = self.consumer.tail.sequence;
        let mut high = self.consumer.head.sequence;
        while low < high {
            let middle = low.midpoint(high);
            match self.entry_after(middle).await?.entries.first() {
                Some(entry) if entry.time.as_millis() < time_ms => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(low)
    }

    async fn entry_after(&self, sequence: u64) -> Result<FeedPage, ChangeError> {
        Ok(self
            .feeds
            .entries(self.group, self.consumer.id.feed(), sequence, 1)
            .await?)
    }

    /// Changes the latest progress, and returns it before and after the change. `edit` also gets the feed's tail.
    async fn edit(
        &self,
        edit: impl Fn(&mut Progress, Position),
    ) -> Result<(Progress, Progress), ChangeError> {
        let feeds = &self.feeds;
        let id = &self.consumer.id;
        for _ in 0..ATTEMPTS {
            let Some(batch) = feeds.batch(self.group, id, 0).await? else {
                return Err(ChangeError::NoSuch(
                    "the consumer was just removed".to_owned(),
                ));
            };
            let Consumer {
                progress: before,
                revision,
                tail,
                ..
            } = batch.consumer;
            let mut after = before.clone();
            edit(&mut after, tail);
            if after == before
                || feeds
                    .save(self.group, id, revision, after.clone())
                    .await?
                    .is_some()
            {
                return Ok((before, after));
            }
        }
        Err(ChangeError::refused(
            "a gateway keeps advancing the consumer: try again",
        ))
    }
}
