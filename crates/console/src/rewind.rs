//! Restoring a folder to an earlier time: the form, the preview and the changes.

use std::time::Duration;

use askama::Template;
use cairn_admin::rewind::{self, Action, Caller, Change, RequestTimeout, Rewind, StepRequest};

use crate::cluster::labels;
use crate::error::sentence;
use crate::layout::{BucketTab, Layout};
use crate::objects::Folder;
use crate::steps::{self, name_within};
use crate::{Context, Link, PageError, Response, Route, format, routes, text, time_field, usage};

pub(crate) const ROUTES: &[Route] = routes![
    GET "rewind" SignedIn => show | show_failure,
    POST "rewind-step" SignedIn => proceed | show_failure,
];

/// Maximum length of a response of the gateway, in bytes. The longest is a listing.
const RESPONSE_LEN_MAX: usize = 4 << 20;

/// Time after which a copy is given up. Otherwise its step would exceed the router's limit at each attempt.
const COPY_TIMEOUT: Duration = Duration::from_secs(45);

type Run = steps::Run<StepRequest, Change>;

#[derive(Template)]
#[template(path = "rewind.html")]
struct RewindPage<'a> {
    context: &'a Context,
    folder: Folder,
    /// Value of the field for the time, in UTC.
    time: String,
    run: Option<Run>,
    quota_warning: Option<String>,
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
    let time = time_field::shown(context);
    let preview = run.as_ref().filter(|run| run.is_preview() && run.is_done);
    let quota_warning = match preview.and_then(|run| run.request.position.as_ref()) {
        Some(position) => {
            usage::restore_warning(context, &folder.bucket, position.copied_bytes(), 0).await
        }
        None => None,
    };
    layout
        .render(
            context,
            &RewindPage {
                context,
                folder,
                time,
                run,
                quota_warning,
            },
        )
        .await
}

fn requested(context: &Context, is_dry_run: bool) -> Result<StepRequest, PageError> {
    let folder = Folder::of(context)?;
    let rewind = Rewind {
        bucket: folder.bucket.to_string(),
        prefix: folder.prefix,
        time_ms: time_field::requested_ms(context)
            .ok_or_else(|| PageError::invalid(text::rewind::invalid_time()))?,
        keeps_new: context.optional("keep").is_some(),
        is_dry_run,
    };
    Ok(StepRequest {
        rewind,
        position: None,
    })
}

impl Run {
    async fn advance(&mut self, context: &Context) -> Result<(), PageError> {
        let person = person(context)?;
        let step = rewind::step(&context.services().admin, &person, self.request.clone()).await;
        let step = step.map_err(|error| PageError::new(error.status, sentence(&error.message)))?;
        self.record(step.changes, Change::is_skipped);
        self.request.position = Some(step.position);
        self.is_done = step.is_done;
        Ok(())
    }

    const fn is_preview(&self) -> bool {
        self.request.rewind.is_dry_run
    }

    /// Returns the number of changed and skipped keys that the page does not name.
    fn unnamed(&self) -> u64 {
        let totals = self
            .request
            .position
            .as_ref()
            .map_or_default(|position| position.totals);
        self.unnamed_of(&[totals.restored, totals.deleted, totals.skipped])
    }

    fn status(&self) -> &'static str {
        match (self.is_preview(), self.is_done) {
            (true, false) => text::rewind::comparing(),
            (false, false) => text::rewind::running(),
            (true, true) if self.changes.is_empty() => text::rewind::nothing(),
            (true, true) => text::steps::previewed(),
            (false, true) if self.skipped.is_empty() => text::rewind::done(),
            (false, true) => text::steps::partly_done(),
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
            .map(|position| time_field::value(position.started_ms));
        self.folder.link("rewind").with_optional("time", started)
    }

    fn object(&self, change: &Change) -> Link {
        Link::to("object")
            .with("bucket", &self.folder.bucket)
            .with("key", &change.key)
    }

    fn name<'a>(&self, change: &'a Change) -> &'a str {
        name_within(&change.key, &self.folder.prefix)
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
