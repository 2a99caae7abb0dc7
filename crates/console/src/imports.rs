//! Pages for operators who import buckets from another S3 server.

mod start;

use askama::Template;
use cairn_admin::import::{CHANGE_PATH, STATUS_PATH};
use cairn_import::control::{Action, ChangeRequest, ImportStatus, Imports, StatusRequest};
use cairn_import::{Pass, Phase, Skip, Tally};

use crate::cluster::labels;
use crate::error::admin_sentence;
use crate::layout::{Layout, MenuItem};
use crate::text::imports as words;
use crate::{Command, Context, Link, PageError, Response, Route, format, routes};

pub(crate) const ROUTES: &[Route] = routes![
    GET "imports" Operator => list,
    GET "import" Operator => show,
    POST "import" Operator => change | show,
    GET "start-import" Operator => start::form,
    POST "start-import" Operator => start::submit | start::form,
];

#[derive(Template)]
#[template(path = "imports/list.html")]
struct ListPage {
    imports: Vec<ImportStatus>,
}

#[derive(Template)]
#[template(path = "imports/import.html")]
struct ImportPage<'a> {
    context: &'a Context,
    status: &'a ImportStatus,
}

impl ImportPage<'_> {
    fn summary(&self) -> Vec<(&'static str, String)> {
        let status = self.status;
        let rate = words::per_second(
            format::count(status.rate.versions),
            format::size(status.rate.bytes),
        );
        let figures = [
            (words::at_source(), status.total.as_ref().map(amount)),
            (
                words::copied(),
                self.is_running().then(|| amount(&status.copied)),
            ),
            (
                words::rate(),
                (status.rate != Tally::default()).then_some(rate),
            ),
            (
                words::time_left(),
                status.seconds_left.map(format::duration),
            ),
        ];
        figures
            .into_iter()
            .filter_map(|(label, value)| Some((label, value?)))
            .collect()
    }

    fn limits(&self) -> String {
        let throttle = self.status.throttle;
        let bytes = throttle
            .bytes_per_second
            .map(|rate| words::byte_rate(format::size(rate.get())));
        let requests = throttle
            .requests_per_second
            .map(|rate| words::request_rate(rate.get()));
        bytes
            .into_iter()
            .chain(requests)
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Returns the numbers of versions by the proof of their bytes.
    fn proofs(&self) -> String {
        let proofs = self.status.proofs;
        let kinds = [
            (proofs.checksum, words::by_checksum()),
            (proofs.etag + proofs.part_etags, words::by_etag()),
            (proofs.second_read, words::by_second_read()),
            (proofs.second_read_after_mismatch, words::despite_mismatch()),
            (proofs.unrecorded, words::by_earlier_release()),
        ];
        let present = kinds.into_iter().filter(|(count, _)| *count > 0);
        let texts: Vec<_> = present
            .map(|(count, proof)| words::proven(format::count(count), proof))
            .collect();
        texts.join(", ")
    }

    fn skipped(&self) -> String {
        let names: Vec<_> = self.status.skipped.iter().map(|skip| skip.name()).collect();
        names.join(", ")
    }

    const fn is_running(&self) -> bool {
        matches!(self.status.phase, Phase::Copying | Phase::Switched)
    }

    /// Returns the result of a comparison, and its tone.
    fn verdict(&self, report: &Pass) -> (&'static str, &'static str) {
        match (self.status.phase, report.problem_count, report.changes()) {
            (Phase::Finished, 0, _) if self.status.skipped.contains(&Skip::ObjectCount) => {
                (words::only_listed(), "warn")
            }
            (Phase::Finished, 0, _) => (words::complete(), "ok"),
            (Phase::Finished, ..) => (words::incomplete(), "warn"),
            _ if self.status.held.is_some() => (words::undecided(), "bad"),
            (_, 0, 0) => (words::no_differences(), "ok"),
            (_, 0, _) => (words::corrected(), "warn"),
            _ => (words::unsolved(), "bad"),
        }
    }
}

async fn list(context: &Context) -> Result<Response, PageError> {
    let imports: Imports = context
        .admin(STATUS_PATH, &StatusRequest::default())
        .await?;
    let page = ListPage {
        imports: imports.buckets,
    };
    Layout::new(MenuItem::Imports, words::title())
        .render(context, &page)
        .await
}

async fn show(context: &Context) -> Result<Response, PageError> {
    let status = &requested(context).await?;
    Layout::new(MenuItem::Imports, words::heading(&status.bucket))
        .render(context, &ImportPage { context, status })
        .await
}

async fn requested(context: &Context) -> Result<ImportStatus, PageError> {
    let buckets = vec![context.bucket()?.to_string()];
    let imports: Imports = context
        .admin(STATUS_PATH, &StatusRequest { buckets })
        .await?;
    let status = imports.buckets.into_iter().next();
    status.ok_or_else(|| PageError::not_found(words::unknown()))
}

/// Requires a yes to the removal of copies that somebody else has decided to keep since the form was shown.
async fn agree_to_removal(context: &Context) -> Result<(), PageError> {
    let status = requested(context).await?;
    if status.held.is_some() || !status.is_removal_refused || context.is_checked("kept") {
        return Ok(());
    }
    context.require_yes(&"kept".into(), vec![words::kept_meanwhile().to_owned()])
}

async fn change(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let verb = context.field("action");
    let mut command = Command::admin("import").arg(verb).arg(&bucket);
    let mut flags = Vec::new();
    let mut flag = |name| {
        flags.extend(context.is_checked(name).then_some(name));
        context.is_checked(name)
    };
    let (action, result) = match verb {
        "pause" => (Action::Pause, words::pause_done()),
        "resume" => (Action::Resume, words::resume_done()),
        "switch" => (
            Action::Switch {
                is_forced: flag("force"),
            },
            words::switch_done(),
        ),
        "compare" => (
            Action::Compare {
                reads_bytes: flag("bytes"),
            },
            words::compare_done(),
        ),
        "finish" => (
            Action::Finish {
                reads_bytes: flag("bytes"),
                accepts_problems: flag("accept-problems"),
            },
            words::finish_done(),
        ),
        "confirm-removal" => (Action::ConfirmRemoval, words::confirm_removal_done()),
        "refuse-removal" => (Action::RefuseRemoval, words::refuse_removal_done()),
        "cancel" => (Action::Cancel, words::cancel_done()),
        _ => return Err(PageError::not_found(crate::text::change::unknown())),
    };
    if action == Action::ConfirmRemoval {
        agree_to_removal(context).await?;
    }
    for name in flags {
        command = command.flag(&format!("--{name}"));
    }
    let buckets = vec![bucket.to_string()];
    let imports: Imports = context
        .admin(CHANGE_PATH, &ChangeRequest { buckets, action })
        .await?;
    if let Some(refused) = imports.refused.first() {
        return Err(PageError::conflict(admin_sentence(&refused.reason)));
    }
    let next = if action == Action::Cancel {
        Link::to("imports")
    } else {
        context.here()
    };
    Ok(context.done(&next, result, command))
}

/// Returns the label and the tone of an import's phase.
const fn phase(status: &ImportStatus) -> (&'static str, &'static str) {
    match status.phase {
        Phase::Copying if status.is_ready_to_switch => (words::ready(), "ok"),
        Phase::Copying => (words::copying(), "info"),
        Phase::Switched => (words::switched(), "info"),
        Phase::Detaching => (words::detaching(), "info"),
        Phase::Finished if status.report.is_none() => (words::abandoned(), "warn"),
        Phase::Finished => (words::finished(), "ok"),
        Phase::Cancelled => (words::cancelled(), "warn"),
    }
}

/// Describes the present work of an import.
fn activity(status: &ImportStatus) -> String {
    match (&status.current, &status.last) {
        _ if !matches!(status.phase, Phase::Copying | Phase::Switched) => String::new(),
        (Some(pass), _) if pass.comparison.is_some() => words::comparing(amount(&status.arrived)),
        (Some(pass), _) => words::passing(pass.number, amount(&status.arrived)),
        (None, _) if status.is_awaiting_count => words::awaiting_count().to_owned(),
        (None, Some(pass)) if !status.is_comparing => words::passed(pass.changes(), pass.number),
        (None, _) => words::waiting().to_owned(),
    }
}

fn amount(tally: &Tally) -> String {
    words::amount(tally.versions, format::size(tally.bytes))
}

fn report_rows(report: &Pass) -> [(&'static str, String); 9] {
    let reads_bytes = report.comparison.is_some_and(|request| request.reads_bytes);
    let scope = if reads_bytes {
        words::with_bytes()
    } else {
        words::without_bytes()
    };
    [
        (words::scope(), scope.to_owned()),
        (words::at_source(), amount(&report.listed)),
        (words::equal(), amount(&report.equal)),
        (words::adopted(), amount(&report.adopted)),
        (words::copied_now(), amount(&report.copied)),
        (words::updated(), format::count(report.updated)),
        (words::removed(), format::count(report.removed)),
        (
            words::kept(),
            format::count(report.missing + report.kept + report.kept_locks),
        ),
        (words::problems(), format::count(report.problem_count)),
    ]
}

/// Returns the pass that has kept the most versions for their locks. Only comparisons find weakened locks.
fn keeping_pass(status: &ImportStatus) -> Option<&Pass> {
    let passes = status.report.iter().chain(&status.last);
    passes
        .filter(|pass| pass.kept + pass.kept_locks > 0)
        .max_by_key(|pass| pass.kept + pass.kept_locks)
}

/// Returns the pass with the most problems. Only comparisons find some kinds, so the last report counts too.
fn troubled_pass(status: &ImportStatus) -> Option<&Pass> {
    let passes = status.report.iter().chain(status.pass_with_problems());
    passes
        .filter(|pass| pass.problem_count > 0)
        .max_by_key(|pass| pass.problem_count)
}
