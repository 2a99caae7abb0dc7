//! Restoring a folder to an earlier time: a preview, then the changes, each in as many steps as it takes.
//!
//! The page of each step has the form for the next, with the whole state.

use std::time::Duration;

use askama::Template;
use cairn_admin::rewind::{self, Action, Caller, Change, RequestTimeout, Rewind, StepRequest};
use cairn_admin::units::Time;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::sentence;
use crate::layout::{BucketTab, Layout};
use crate::objects::Folder;
use crate::{Context, Link, PageError, Response, Route, format, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "rewind" SignedIn => show | show_failure,
    POST "rewind-step" SignedIn => proceed | show_failure,
];

/// Maximum number of changed keys, and of skipped keys, that a page names.
const NAMED_MAX: usize = 100;

/// Maximum length of a response of the gateway, in bytes. The longest is a listing.
const RESPONSE_LEN_MAX: usize = 4 << 20;

/// Time after which a copy is given up. Otherwise its step would exceed the router's limit at each attempt.
const COPY_TIMEOUT: Duration = Duration::from_secs(45);

/// State of a preview or of the changes, which travels in the field `run`.
#[derive(Serialize, Deserialize)]
struct Run {
    request: StepRequest,
    changes: Vec<Change>,
    skipped: Vec<Change>,
    #[serde(skip)]
    is_done: bool,
}

#[derive(Template)]
#[template(path = "rewind.html")]
struct RewindPage<'a> {
    context: &'a Context,
    folder: Folder,
    /// Value of the field for the time, in UTC.
    time: String,
    run: Option<Run>,
}

/// Shows the form, or starts the preview. They share no page, where an edit would seem to apply to the preview.
async fn show(context: &Context) -> Result<Response, PageError> {
    if context.optional("time").is_none() || context.optional("edit").is_some() {
        return render(context, None).await;
    }
    let mut run = Run::new(requested(context, true)?);
    run.advance(context).await?;
    render(context, Some(run)).await
}

/// Runs the next step. Without the state of an earlier step, starts the changes.
async fn proceed(context: &Context) -> Result<Response, PageError> {
    let mut run = match Run::submitted(context)? {
        Some(run) => run,
        None => Run::new(requested(context, false)?),
    };
    run.advance(context).await?;
    render(context, Some(run)).await
}

/// Shows an error with the form that repeats the failed step.
async fn show_failure(context: &Context) -> Result<Response, PageError> {
    render(context, Run::submitted(context)?).await
}

async fn render(context: &Context, run: Option<Run>) -> Result<Response, PageError> {
    let folder = Folder::of(context)?;
    let layout = Layout::bucket(&folder.bucket, BucketTab::Objects, text::rewind::title());
    let time = field_value(requested_time_ms(context).unwrap_or(context.now().as_millis()));
    layout
        .render(
            context,
            &RewindPage {
                context,
                folder,
                time,
                run,
            },
        )
        .await
}

fn requested(context: &Context, is_dry_run: bool) -> Result<Rewind, PageError> {
    let folder = Folder::of(context)?;
    Ok(Rewind {
        bucket: folder.bucket.to_string(),
        prefix: folder.prefix,
        time_ms: requested_time_ms(context)
            .ok_or_else(|| PageError::invalid(text::rewind::invalid_time()))?,
        keeps_new: context.optional("keep").is_some(),
        is_dry_run,
    })
}

/// Reads the time in the query, which is in UTC. The page's script converts from and to the browser's zone.
fn requested_time_ms(context: &Context) -> Option<u64> {
    let time: jiff::Timestamp = format!("{}Z", context.query("time")).parse().ok()?;
    time.as_millisecond().try_into().ok()
}

fn field_value(time_ms: u64) -> String {
    Time(time_ms).to_string().replace('Z', "")
}

impl Run {
    const fn new(rewind: Rewind) -> Self {
        Self {
            request: StepRequest {
                rewind,
                position: None,
            },
            changes: Vec::new(),
            skipped: Vec::new(),
            is_done: false,
        }
    }

    fn submitted(context: &Context) -> Result<Option<Self>, PageError> {
        let state = Some(context.field("run")).filter(|state| !state.is_empty());
        state
            .map(serde_json::from_str)
            .transpose()
            .map_err(|_| PageError::invalid(text::rewind::invalid_progress()))
    }

    async fn advance(&mut self, context: &Context) -> Result<(), PageError> {
        let person = person(context)?;
        let step = rewind::step(&context.services().admin, &person, self.request.clone()).await;
        let step = step.map_err(|error| PageError::new(error.status, sentence(&error.message)))?;
        for change in step.changes {
            let list = if change.is_skipped() {
                &mut self.skipped
            } else {
                &mut self.changes
            };
            if list.len() < NAMED_MAX {
                list.push(change);
            }
        }
        self.request.position = Some(step.position);
        self.is_done = step.is_done;
        Ok(())
    }

    const fn is_preview(&self) -> bool {
        self.request.rewind.is_dry_run
    }

    fn state(&self) -> String {
        serde_json::to_string(self).expect("the state has only strings for keys")
    }

    /// Returns the number of changed and skipped keys that the page does not name.
    fn unnamed(&self) -> u64 {
        let totals = self
            .request
            .position
            .as_ref()
            .map(|position| position.totals)
            .unwrap_or_default();
        let all = totals
            .restored
            .saturating_add(totals.deleted)
            .saturating_add(totals.skipped);
        all.saturating_sub((self.changes.len() + self.skipped.len()) as u64)
    }

    fn status(&self) -> &'static str {
        match (self.is_preview(), self.is_done) {
            (true, false) => text::rewind::comparing(),
            (false, false) => text::rewind::running(),
            (true, true) if self.changes.is_empty() => text::rewind::nothing(),
            (true, true) => text::rewind::previewed(),
            (false, true) if self.skipped.is_empty() => text::rewind::done(),
            (false, true) => text::rewind::partly_done(),
        }
    }
}

impl RewindPage<'_> {
    /// Returns a link with the folder, the time and the option of this page.
    fn link(&self, route: &'static str) -> Link {
        self.folder
            .link(route)
            .with("time", &self.time)
            .with("keep", self.context.query("keep"))
    }

    /// Returns the preview for the time before the changes.
    fn undo(&self, run: &Run) -> Link {
        let started = run
            .request
            .position
            .as_ref()
            .map(|position| field_value(position.started_ms));
        self.folder.link("rewind").with_optional("time", started)
    }

    fn object(&self, change: &Change) -> Link {
        Link::to("object")
            .with("bucket", &self.folder.bucket)
            .with("key", &change.key)
    }

    fn name<'a>(&self, change: &'a Change) -> &'a str {
        change
            .key
            .strip_prefix(&self.folder.prefix)
            .filter(|name| !name.is_empty())
            .unwrap_or(&change.key)
    }

    fn moment(time_ms: impl format::Number) -> Timestamp {
        Timestamp::from_millis(time_ms.widen())
    }
}

fn person(context: &Context) -> Result<Caller, PageError> {
    let timeout = RequestTimeout {
        duration: COPY_TIMEOUT,
        slow_copy: text::rewind::slow_copy(),
        slow_request: text::error::timeout(),
    };
    let client = context.client()?.with_response_limit(RESPONSE_LEN_MAX);
    let id = context.identity()?.id.as_str();
    Ok(Caller::new(client, id, Some(timeout)))
}
