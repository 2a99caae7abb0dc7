//! Plans, states and reports of imports as text. Texts from the source must not control the terminal.

use std::fmt;

use cairn_admin_api::printable;
use cairn_admin_api::units::{Seconds, Size, Time, counted};
use cairn_import::control::{ImportStatus, Imports, Plan, RefusedBucket};
use cairn_import::{Pass, Phase, Problem, Proofs, Skip, Tally};

use crate::text::{Table, Text};

/// Last comparisons of buckets.
pub(super) struct Reports<'a>(pub(super) &'a Imports);

impl Text for Plan {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut total = Tally::default();
        let mut blocked = 0;
        let mut problems = 0;
        for one in &self.buckets {
            writeln!(f, "{}: {}", printable::line(&one.bucket), amount(one.total))?;
            write_lines(f, "  obstacle", &one.obstacles)?;
            write_lines(f, "  problem", one.problems.iter().map(problem))?;
            write_lines(f, "  note", &one.notes)?;
            write_lines(f, "  not checked", &one.unchecked)?;
            total += one.total;
            blocked += u64::from(!one.obstacles.is_empty());
            problems += one.problems.len() as u64;
        }
        let blocked = counted(blocked, "bucket");
        let problems = counted(problems, "problem");
        writeln!(
            f,
            "\nIn all: {}; {blocked} with obstacles, {problems}. Nothing was changed.",
            amount(total)
        )
    }
}

impl Text for Imports {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.buckets.is_empty() && self.refused.is_empty() {
            return writeln!(f, "No bucket is being imported.");
        }
        if !self.buckets.is_empty() {
            let table = Table::of(&self.buckets)
                .column("BUCKET", |one| &one.bucket)
                .column("SOURCE", |one| &one.source)
                .column("PHASE", |one| format!("{:?}", one.phase).to_lowercase())
                .optional("VERSIONS", |one| Some(one.total?.versions))
                .optional("SIZE", |one| Some(Size(one.total?.bytes)))
                .column("LIMIT", limits)
                .column("PROGRESS", |one| {
                    let ready = if one.is_ready_to_switch {
                        "ready to switch; "
                    } else {
                        ""
                    };
                    ready.to_owned() + &activity(one)
                });
            writeln!(f, "{}", table.finish())?;
        }
        for one in self
            .buckets
            .iter()
            .filter(|one| one.phase != Phase::Finished)
        {
            let label = if one.is_retrying {
                "problem before --skip, being tried again"
            } else {
                "problem"
            };
            write_lines(
                f,
                &format!("{}: {label}", one.bucket),
                one.pass_with_problems().into_iter().flat_map(problems),
            )?;
            // Only a comparison finds some kinds of problems.
            let report = one
                .report
                .iter()
                .filter(|_| one.pass_with_problems().is_none());
            write_lines(
                f,
                &format!("{}: problem in the last comparison", one.bucket),
                report.flat_map(problems),
            )?;
            write_lines(f, &format!("{}: verified", one.bucket), proofs(one.proofs))?;
            write_lines(f, &format!("{}: passed over", one.bucket), skipped(one))?;
            write_lines(f, &format!("{}: held", one.bucket), held(one))?;
            let lines = one.last.iter().flat_map(|pass| kept(one, pass));
            write_lines(f, &format!("{}: kept", one.bucket), lines)?;
        }
        f.write_str(&refusals(self))?;
        write_like_minio(f, self)
    }
}

impl Text for Reports<'_> {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.buckets.is_empty() {
            return self.0.write(f);
        }
        for one in &self.0.buckets {
            writeln!(f, "Import of bucket {}", one.bucket)?;
            match &one.report {
                Some(pass) => write_report(f, one, pass)?,
                None if one.phase == Phase::Finished => {
                    writeln!(
                        f,
                        "  NOT COMPARED. The bucket is detached from {}.",
                        one.source
                    )?;
                    write_lines(f, "  note", &one.notes)?;
                }
                None if one.is_comparing => {
                    writeln!(f, "  The comparison is not over: {}", activity(one))?;
                }
                None => writeln!(
                    f,
                    "  There is no report yet: run `cairn admin import compare`."
                )?,
            }
            writeln!(f)?;
        }
        f.write_str(&refusals(self.0))
    }
}

/// Returns a line for each note about the settings of a bucket.
pub(super) fn notes(imports: &Imports) -> String {
    let write = |f: &mut fmt::Formatter<'_>| {
        imports
            .buckets
            .iter()
            .try_for_each(|one| write_lines(f, &format!("{}: note", one.bucket), &one.notes))
    };
    fmt::from_fn(write).to_string()
}

/// Returns a line for each refused bucket and each warning.
pub(super) fn refusals(imports: &Imports) -> String {
    let lines = imports.refused.iter().map(refusal);
    let warnings = imports
        .warnings
        .iter()
        .map(|text| printable::line(&format!("warning: {text}")) + "\n");
    lines.chain(warnings).collect()
}

/// Returns the line for a refused bucket.
pub(super) fn refusal(refused: &RefusedBucket) -> String {
    printable::line(&format!("{}: refused: {}", refused.bucket, refused.reason)) + "\n"
}

/// Names the buckets that behave like MinIO although their import is finished.
fn write_like_minio(f: &mut fmt::Formatter<'_>, imports: &Imports) -> fmt::Result {
    let names: Vec<_> = imports
        .buckets
        .iter()
        .filter(|status| status.phase == Phase::Finished && status.behaves_like_minio)
        .map(|status| status.bucket.as_str())
        .collect();
    if names.is_empty() {
        return Ok(());
    }
    writeln!(
        f,
        "\nStill answering some requests like MinIO: {}",
        names.join(", ")
    )?;
    writeln!(
        f,
        "To see what would change without that, run `cairn admin import make-ordinary --dry-run BUCKET`."
    )
}

/// Describes the current work of an import in one line.
pub(super) fn activity(status: &ImportStatus) -> String {
    match (&status.error, status.phase) {
        (_, Phase::Finished) if status.report.is_none() => return "abandoned".to_owned(),
        (_, Phase::Finished) => return "done".to_owned(),
        (_, Phase::Cancelled) => {
            return "run `cairn admin import cancel` again to delete the bucket".to_owned();
        }
        _ if status.held.is_some() => return "removal held".to_owned(),
        _ if status.is_paused => return "paused; `cairn admin import resume` continues".to_owned(),
        (Some(error), _) => return format!("trying again: {}", printable::line(error)),
        (None, Phase::Detaching) => return "detaching".to_owned(),
        (None, Phase::Copying | Phase::Switched) => {}
    }
    let Some(pass) = &status.current else {
        return match &status.last {
            _ if status.is_awaiting_count => {
                "waiting up to 3 minutes for the source's own count, which reveals hidden keys"
                    .to_owned()
            }
            Some(last) if !status.is_comparing && !status.is_retrying => {
                format!(
                    "pass {} is complete, with {}",
                    last.number,
                    counted(last.changes(), "change")
                )
            }
            _ => "starting".to_owned(),
        };
    };
    let name = if pass.comparison.is_some() {
        "comparison".to_owned()
    } else {
        format!("pass {}", pass.number)
    };
    let total = status
        .total
        .map_or_default(|total| format!(" of {}", amount(total)));
    let left = status
        .seconds_left
        .map_or_default(|seconds| format!(", {} left", Seconds(seconds)));
    let Tally { versions, bytes } = status.rate;
    format!(
        "{name} at {}{total}, {versions} versions/s, {}/s{left}",
        amount(status.arrived),
        Size(bytes)
    )
}

fn write_report(f: &mut fmt::Formatter<'_>, status: &ImportStatus, pass: &Pass) -> fmt::Result {
    let time = |millis: Option<u64>| {
        millis.map_or("not yet".to_owned(), |millis| Time(millis).to_string())
    };
    let bytes = if pass.comparison.is_some_and(|request| request.reads_bytes) {
        "read again on both sides"
    } else {
        "not read again"
    };
    let exact = |tally: Tally| {
        format!(
            "{}, {}",
            counted(tally.versions, "version"),
            counted(tally.bytes, "byte")
        )
    };
    let scope = "keys, version ids, order, times, sizes, ETags, headers, checksums, tags, locks";
    for (label, value) in [
        ("Source", status.source.clone()),
        ("Started", Time(status.started_ms).to_string()),
        ("Switched", time(status.switched_ms)),
        (
            "Compared",
            format!("{} to {}", Time(pass.started_ms), time(pass.ended_ms)),
        ),
        ("Scope", scope.to_owned()),
        ("Bytes", bytes.to_owned()),
        (
            "At the source",
            format!("{}, counting delete markers", exact(pass.listed)),
        ),
        ("Equal", exact(pass.equal)),
        (
            "Adopted",
            format!(
                "{}, of keys that clients changed in Cairn after their copy",
                exact(pass.adopted)
            ),
        ),
        ("Copied now", exact(pass.copied)),
        (
            "Updated now",
            format!(
                "{} with other tags or locks",
                counted(pass.updated, "version")
            ),
        ),
        (
            "Removed now",
            format!(
                "{} that the source no longer has",
                counted(pass.removed, "version")
            ),
        ),
        ("Problems", pass.problem_count.to_string()),
        ("Result", verdict(status, pass).to_owned()),
    ] {
        writeln!(f, "  {label:15}{value}")?;
    }
    write_findings(f, status, pass)
}

fn write_findings(f: &mut fmt::Formatter<'_>, status: &ImportStatus, pass: &Pass) -> fmt::Result {
    write_lines(f, "  verified", proofs(pass.proofs))?;
    write_lines(f, "  passed over", skipped(status))?;
    write_lines(f, "  problem", problems(pass))?;
    write_lines(f, "  held", held(status))?;
    write_lines(f, "  kept", kept(status, pass))?;
    write_lines(f, "  not checked", &pass.unchecked)?;
    write_lines(f, "  note", &status.notes)
}

/// Returns the numbers of versions by their proof; `None` if there are none.
fn proofs(proofs: Proofs) -> Option<String> {
    let kinds = [
        (proofs.checksum, "by checksum"),
        (proofs.etag, "by ETag"),
        (proofs.part_etags, "by the ETag of their parts"),
        (proofs.second_read, "by a second read"),
        (
            proofs.second_read_after_mismatch,
            "only by a second read, AGAINST their checksum or ETag",
        ),
        (proofs.unrecorded, "by an earlier release"),
    ];
    let present = kinds.into_iter().filter(|(count, _)| *count > 0);
    let texts: Vec<_> = present
        .map(|(count, proof)| format!("{} {proof}", counted(count, "version")))
        .collect();
    (!texts.is_empty()).then(|| texts.join("; "))
}

fn skipped(status: &ImportStatus) -> Option<String> {
    let options: Vec<_> = status.skipped.iter().map(ToString::to_string).collect();
    (!options.is_empty()).then(|| options.join(" "))
}

fn held(status: &ImportStatus) -> Option<String> {
    status.held.map(|held| held.explain(&status.bucket))
}

/// Returns lines about the copies that stay unlike the source.
fn kept(status: &ImportStatus, pass: &Pass) -> Vec<String> {
    let mut lines: Vec<_> = pass.kept_versions.iter().map(problem).collect();
    let unlisted = (pass.kept + pass.kept_locks).saturating_sub(lines.len() as u64);
    if unlisted > 0 {
        lines.push(format!("{unlisted} more for their locks"));
    }
    let is_refused = status.is_removal_refused || status.phase == Phase::Finished;
    if pass.missing > 0 && is_refused {
        let versions = counted(pass.missing, "version");
        lines.push(format!("{versions} that the source no longer has"));
    }
    lines
}

fn verdict(status: &ImportStatus, pass: &Pass) -> &'static str {
    let should_detach = pass.comparison.is_some_and(|request| request.detaches);
    match (status.phase, pass.problem_count, pass.changes()) {
        (Phase::Finished, 0, _) if status.skipped.contains(&Skip::ObjectCount) => {
            "All listed versions are copied; keys that the source hides are not. The bucket is detached."
        }
        (Phase::Finished, 0, _) => "Complete. The bucket is detached from the source.",
        (Phase::Finished, ..) => {
            "INCOMPLETE. The operator has accepted the problems, and the bucket is detached."
        }
        (Phase::Detaching, ..) => "The bucket is being detached, and still needs the source.",
        _ if status.held.is_some() => {
            "HELD. The source lacks many versions: confirm or refuse their removal."
        }
        (_, 0, 0) => {
            "No differences. The bucket needs the source until `cairn admin import finish`."
        }
        (_, 0, _) if should_detach => {
            "NOT DETACHED. The source keeps changing: stop its writers, and finish again."
        }
        (_, 0, _) => "Differences were found and corrected. Compare again.",
        _ if should_detach => "NOT DETACHED. Solve the problems, or add --accept-problems.",
        _ => "Some versions cannot be carried over.",
    }
}

fn limits(status: &ImportStatus) -> String {
    let bytes = status
        .throttle
        .bytes_per_second
        .map(|rate| format!("{}/s", Size(rate.get())));
    let requests = status
        .throttle
        .requests_per_second
        .map(|rate| format!("{rate} requests/s"));
    bytes
        .into_iter()
        .chain(requests)
        .collect::<Vec<_>>()
        .join(", ")
}

fn amount(tally: Tally) -> String {
    format!(
        "{} ({})",
        counted(tally.versions, "version"),
        Size(tally.bytes)
    )
}

fn problems(pass: &Pass) -> impl Iterator<Item = String> {
    let unlisted = pass
        .problem_count
        .saturating_sub(pass.problems.len() as u64);
    let rest = (unlisted > 0).then(|| format!("{unlisted} more, which the server's log names"));
    pass.problems.iter().map(problem).chain(rest)
}

fn problem(
    Problem {
        key,
        version,
        reason,
    }: &Problem,
) -> String {
    match version {
        Some(version) => format!("{key:?}, version {version}: {reason}"),
        None if key.is_empty() => reason.clone(),
        None => format!("{key:?}: {reason}"),
    }
}

fn write_lines(
    f: &mut fmt::Formatter<'_>,
    label: &str,
    texts: impl IntoIterator<Item = impl AsRef<str>>,
) -> fmt::Result {
    texts
        .into_iter()
        .try_for_each(|text| writeln!(f, "{label}: {}", printable::line(text.as_ref())))
}
