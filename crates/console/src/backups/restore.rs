//! Restoring a bucket, folder or file from a point of the backup: the form, the preview and the changes.

use askama::Template;
use cairn_admin_api::partial_restore::{
    Action, Change, Plan, Position, Restore, STEP_PATH, Step, StepRequest, Totals,
};
use cairn_types::name::BucketName;
use http::StatusCode;

use super::{BackupPath, browse};
use crate::cluster::labels;
use crate::layout::{Layout, MenuItem};
use crate::response::redirect;
use crate::steps::{self, name_within};
use crate::{Command, Context, Link, PageError, Response, format, text, usage};

type Run = steps::Run<StepRequest, Change>;

/// Choices of the form, which travel in the query.
struct Options {
    /// New name; `None` keeps the name.
    to: Option<String>,
    overwrites: bool,
    has_all_versions: bool,
    allows_new_readers: bool,
}

#[derive(Template)]
#[template(path = "backups/restore_form.html")]
struct FormPage<'a> {
    context: &'a Context,
    source: BackupPath,
    options: Options,
    time_ms: u64,
    /// Reason why the restore cannot start with these options.
    refusal: Option<PageError>,
}

#[derive(Template)]
#[template(path = "backups/restore.html")]
struct RunPage<'a> {
    context: &'a Context,
    source: BackupPath,
    options: Options,
    run: &'a Run,
    position: &'a Position,
    /// Bytes of a copy that goes on after the step.
    pending_bytes: u64,
    quota_warning: Option<String>,
}

/// Shows the form, or starts the preview.
pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    if context.optional("preview").is_none() {
        return render_form(context, None).await;
    }
    start(context, true).await
}

/// Redirects the form to the preview. The hidden field of a GET could not carry every key unchanged.
pub(super) fn submit(context: &Context) -> impl Future<Output = Result<Response, PageError>> {
    let source = BackupPath::of(context);
    let options = Options {
        to: new_name(context.field("to"), &source),
        overwrites: context.is_checked("overwrite"),
        has_all_versions: context.is_checked("versions"),
        allows_new_readers: context.is_checked("readers"),
    };
    let preview = options.link(&source, "restore-backup");
    std::future::ready(Ok(redirect(preview.with("preview", "on"))))
}

/// Runs the next step. Without the state of an earlier step, starts the changes.
pub(super) async fn proceed(context: &Context) -> Result<Response, PageError> {
    let Some(mut run) = Run::submitted(context)? else {
        return start(context, false).await;
    };
    let pending_bytes = run.advance(context).await?;
    render_run(context, &run, pending_bytes).await
}

/// Shows an error with the form that repeats the failed step.
pub(super) async fn show_failure(context: &Context) -> Result<Response, PageError> {
    match Run::submitted(context)? {
        Some(run) => render_run(context, &run, 0).await,
        None => render_form(context, None).await,
    }
}

/// Runs the first step, which only makes the plan. Its page starts the work.
async fn start(context: &Context, is_dry_run: bool) -> Result<Response, PageError> {
    let source = BackupPath::of(context);
    let options = Options::of(context);
    let restore = Restore {
        point: source.requested_point(),
        bucket: source.bucket,
        path: source.path,
        to: options.to,
        overwrites: options.overwrites,
        has_all_versions: options.has_all_versions,
        allows_new_readers: options.allows_new_readers,
        is_dry_run,
    };
    let mut run = Run::new(StepRequest {
        restore,
        position: None,
    });
    match run.advance(context).await {
        Ok(_) => render_run(context, &run, 0).await,
        Err(error) if error.status() == StatusCode::CONFLICT => {
            render_form(context, Some(error)).await
        }
        Err(error) => Err(error),
    }
}

async fn render_form(context: &Context, refusal: Option<PageError>) -> Result<Response, PageError> {
    let source = BackupPath::of(context);
    let listing = browse::list(context, &source, "", 1).await?;
    let status = refusal.as_ref().map_or(StatusCode::OK, PageError::status);
    let page = FormPage {
        context,
        refusal,
        source: source.in_point(listing.point),
        options: Options::of(context),
        time_ms: listing.time_ms,
    };
    layout().status(status).render(context, &page).await
}

async fn render_run(
    context: &Context,
    run: &Run,
    pending_bytes: u64,
) -> Result<Response, PageError> {
    let position = run.request.position.as_ref();
    let position = position.ok_or_else(|| PageError::invalid(text::steps::invalid_progress()))?;
    let totals = position.totals;
    let quota_warning = match BucketName::parse(&position.plan.to_bucket) {
        Ok(bucket) if run.is_preview() && run.is_done => {
            usage::restore_warning(context, &bucket, totals.restored_bytes, totals.created).await
        }
        _ => None,
    };
    let page = RunPage {
        quota_warning,
        context,
        // The changes use the point of the preview, even if a newer one is made meanwhile.
        source: BackupPath::of(context).in_point(position.plan.point),
        options: Options::of(context),
        run,
        position,
        pending_bytes,
    };
    layout().render(context, &page).await
}

fn layout() -> Layout {
    Layout::new(MenuItem::Backups, text::backup_restore::title())
}

/// Returns the name in the form's field, unless it is empty or the name of the source.
fn new_name(typed: &str, source: &BackupPath) -> Option<String> {
    let name = typed.trim();
    let name = name.strip_prefix("s3://").unwrap_or(name);
    let own = source.name();
    (!name.is_empty() && name != own.trim()).then(|| name.to_owned())
}

impl Options {
    fn of(context: &Context) -> Self {
        Self {
            to: context.optional("to").map(str::to_owned),
            overwrites: context.optional("overwrite").is_some(),
            has_all_versions: context.optional("versions").is_some(),
            allows_new_readers: context.optional("readers").is_some(),
        }
    }

    fn link(&self, source: &BackupPath, route: &'static str) -> Link {
        source
            .link(route)
            .with_optional("to", self.to.as_ref())
            .with_optional("overwrite", self.overwrites.then_some("on"))
            .with_optional("versions", self.has_all_versions.then_some("on"))
            .with_optional("readers", self.allows_new_readers.then_some("on"))
    }
}

impl Run {
    /// Runs a step, and returns the bytes of its unfinished work.
    async fn advance(&mut self, context: &Context) -> Result<u64, PageError> {
        let step: Step = context.admin(STEP_PATH, &self.request).await?;
        self.record(step.changes, Change::is_left_out);
        self.request.position = Some(step.position);
        self.is_done = step.is_done;
        Ok(step.pending_bytes)
    }

    const fn is_preview(&self) -> bool {
        self.request.restore.is_dry_run
    }

    /// Whether the restore changes anything. Even an empty bucket is created.
    fn has_changes(&self) -> bool {
        let mut position = self.request.position.iter();
        !self.changes.is_empty() || position.any(|position| position.plan.creates_bucket)
    }

    /// Returns the number of changed and skipped keys that the page does not name.
    fn unnamed(&self) -> u64 {
        let position = self.request.position.as_ref();
        let totals = position.map_or_else(Totals::default, |position| position.totals);
        self.unnamed_of(&[
            totals.created,
            totals.replaced,
            totals.versions,
            totals.repaired,
            totals.kept,
            totals.skipped,
        ])
    }

    fn status(&self) -> &'static str {
        match (self.is_preview(), self.is_done) {
            (true, false) => text::backup_restore::comparing(),
            (false, false) => text::backup_restore::running(),
            (true, true) if self.has_changes() => text::steps::previewed(),
            (true, true) if self.skipped.is_empty() => text::backup_restore::identical(),
            (true, true) => text::backup_restore::nothing(),
            (false, true) if self.skipped.is_empty() => text::backup_restore::done(),
            (false, true) => text::steps::partly_done(),
        }
    }
}

impl FormPage<'_> {
    /// Returns the content of the field for the name. A field would drop the line breaks of the source's name.
    fn target(&self) -> String {
        let own = Some(self.source.name()).filter(|name| !name.contains(char::is_control));
        self.options.to.clone().or(own).unwrap_or_default()
    }
}

impl RunPage<'_> {
    const fn plan(&self) -> &Plan {
        &self.position.plan
    }

    fn link(&self, route: &'static str) -> Link {
        self.options.link(&self.source, route)
    }

    /// Returns `BUCKET[/PATH]` of the place that is written to.
    fn target(&self) -> String {
        let plan = self.plan();
        self.source.at(&plan.to_bucket, &plan.to_path).name()
    }

    /// Returns the page of the restored bucket, folder or file, and the label of its button.
    fn result(&self) -> (Link, &'static str) {
        let plan = self.plan();
        if plan.is_file {
            return (
                self.object(&plan.to_path),
                text::backup_restore::open_file(),
            );
        }
        let label = if plan.to_path.is_empty() {
            text::backup_restore::open_bucket()
        } else {
            text::backup_restore::open_folder()
        };
        let bucket = Link::to("objects").with("bucket", &plan.to_bucket);
        (bucket.with("prefix", &plan.to_path), label)
    }

    fn object(&self, key: &str) -> Link {
        Link::to("object")
            .with("bucket", &self.plan().to_bucket)
            .with("key", key)
    }

    fn name<'a>(&self, key: &'a str) -> &'a str {
        name_within(key, &self.plan().to_path)
    }

    /// Returns the label of an object that comes back: its present `defect` in a preview, and afterwards the outcome.
    const fn label(&self, defect: &'static str) -> &'static str {
        if self.run.is_preview() {
            defect
        } else {
            text::steps::restored()
        }
    }

    fn restored(&self) -> u64 {
        let totals = self.position.totals;
        totals
            .created
            .saturating_add(totals.replaced)
            .saturating_add(totals.versions)
            .saturating_add(totals.repaired)
    }

    fn left_out(&self) -> u64 {
        let totals = self.position.totals;
        totals.kept.saturating_add(totals.skipped)
    }

    fn handled_bytes(&self) -> u64 {
        let compared = self.position.totals.compared_bytes;
        compared.saturating_add(self.pending_bytes)
    }

    /// Whether the restore may replace objects of which no version would remain.
    const fn may_destroy(&self) -> bool {
        self.options.overwrites && self.position.totals.replaced > 0
    }

    fn command(&self) -> Command {
        let mut command = self.source.command("restore");
        if let Some(to) = &self.options.to {
            command = command.option("--to", to);
        }
        let flags = [
            ("--overwrite", self.options.overwrites),
            ("--all-versions", self.options.has_all_versions),
            ("--allow-new-readers", self.options.allows_new_readers),
            ("--dry-run", self.run.is_preview()),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set);
        flags.fold(command, |command, (flag, _)| command.flag(flag))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_edited_name_is_a_new_one() {
        let source = BackupPath::default().at("docs", "a/b ");
        for (typed, name) in [
            ("", None),
            ("docs/a/b ", None),
            ("s3://docs/a/b ", None),
            (" s3://other ", Some("other")),
            ("docs/a/c", Some("docs/a/c")),
        ] {
            assert_eq!(new_name(typed, &source).as_deref(), name, "{typed}");
        }
    }
}
