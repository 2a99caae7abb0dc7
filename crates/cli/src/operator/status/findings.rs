//! Problems with their cures, warnings, and the verdict in the text of the status.

use std::collections::BTreeMap;
use std::fmt;

use cairn_admin_api::status::{Advice, ClusterStatus, Finding};
use cairn_admin_api::units::{Time, counted};

use super::SHORT_LEN;

/// Amount of findings that a status shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// The first few of each kind, with the advice that they share only once, and only the titles of effects.
    Short,
    /// All of them.
    Full,
}

/// Writes the problems, the most important first, and an empty line; nothing if there is no problem.
pub(super) fn write_problems(
    status: &ClusterStatus,
    f: &mut fmt::Formatter<'_>,
    detail: Detail,
) -> fmt::Result {
    if status.problems.is_empty() {
        return Ok(());
    }
    writeln!(f, "problems:")?;
    let mut problems = shown(status, detail, false);
    // Problems of one kind stand together, so that they can share their advice.
    let kinds: Vec<_> = problems
        .iter()
        .map(|problem| problem.kind.clone())
        .collect();
    problems.sort_by_cached_key(|problem| {
        let first_of_kind = kinds.iter().position(|kind| *kind == problem.kind);
        (status.advice(problem).known_rank(), first_of_kind)
    });
    let (first, rest) = shorten(problems, detail);
    for same_kind in first.chunk_by(|problem, next| problem.kind == next.kind) {
        let advised: Vec<_> = same_kind
            .iter()
            .map(|problem| (*problem, status.advice(problem)))
            .collect();
        for alike in advised.chunk_by(|(_, advice), (_, next)| {
            detail == Detail::Short
                && advice.consequence == next.consequence
                && advice.cure == next.cure
        }) {
            write_advice(f, alike)?;
            if detail == Detail::Short {
                write_effects(status, f, alike)?;
            }
        }
        write_manual(f, "    ", same_kind)?;
    }
    for line in rest {
        writeln!(f, "  {line}")?;
    }
    writeln!(f)
}

/// Writes the warnings, and the verdict as the last line.
pub(super) fn write_end(
    status: &ClusterStatus,
    f: &mut fmt::Formatter<'_>,
    detail: Detail,
) -> fmt::Result {
    writeln!(f)?;
    let (first, rest) = shorten(shown(status, detail, true), detail);
    for same_kind in first.chunk_by(|warning, next| warning.kind == next.kind) {
        for warning in same_kind {
            writeln!(f, "warning: {}", with_time(&warning.message, warning))?;
        }
        write_manual(f, "  ", same_kind)?;
    }
    for line in rest {
        writeln!(f, "warning: {line}")?;
    }
    f.write_str(&verdict(status))?;
    if !status.problems.is_empty() {
        f.write_str(", described at the top")?;
    }
    Ok(())
}

/// Returns the result of the status in a few words. Scripts search for the word `healthy`, so no other verdict
/// contains it.
pub(super) fn verdict(status: &ClusterStatus) -> String {
    if !status.problems.is_empty() {
        let findings = status.findings.iter();
        let effects = findings.filter(|one| !one.warning && status.is_effect(one));
        let causes = status.problems.len().saturating_sub(effects.count());
        counted(causes as u64, "problem")
    } else if status.is_incomplete() {
        "no problem found, but not everything is checked yet".to_owned()
    } else if status.disk_sleep().is_some() {
        "healthy when the disks were last checked".to_owned()
    } else {
        "healthy".to_owned()
    }
}

/// Writes the causes of problems that have the same consequence and cure, then those two, and each distinct command.
fn write_advice(f: &mut fmt::Formatter<'_>, alike: &[(&Finding, Advice)]) -> fmt::Result {
    let Some((_, shared)) = alike.first() else {
        return Ok(());
    };
    let mut commands = Vec::new();
    for (problem, advice) in alike {
        let cause = advice.cause.trim_end_matches('.');
        writeln!(f, "  {}", with_time(cause, problem))?;
        if let Some(command) = &advice.command
            && !commands.contains(&command)
        {
            commands.push(command);
        }
    }
    writeln!(f, "    {}", shared.consequence)?;
    if commands.is_empty() {
        return writeln!(f, "    {}", shared.cure);
    }
    writeln!(f, "    {}:", shared.cure.trim_end_matches('.'))?;
    for command in commands {
        writeln!(f, "      {command}")?;
    }
    Ok(())
}

/// Writes one line with the titles of the findings that follow from some problems; nothing if none does.
fn write_effects(
    status: &ClusterStatus,
    f: &mut fmt::Formatter<'_>,
    causes: &[(&Finding, Advice)],
) -> fmt::Result {
    let is_listed = |cause: &Finding| causes.iter().any(|(problem, _)| *problem == cause);
    let mut titles = Vec::new();
    for effect in &status.findings {
        if status.cause_of(effect).is_some_and(is_listed) {
            let title = status.advice(effect).title;
            if !titles.contains(&title) {
                titles.push(title);
            }
        }
    }
    if !titles.is_empty() {
        writeln!(f, "    Effects (see --all): {}.", titles.join("; "))?;
    }
    Ok(())
}

/// Writes one line with the manual's section about some findings of one kind.
fn write_manual(f: &mut fmt::Formatter<'_>, indent: &str, same_kind: &[&Finding]) -> fmt::Result {
    match same_kind.first() {
        Some(finding) => writeln!(f, "{indent}Manual: {}", finding.manual),
        None => Ok(()),
    }
}

/// Returns the warnings or the problems that get lines of their own.
fn shown(status: &ClusterStatus, detail: Detail, are_warnings: bool) -> Vec<&Finding> {
    let is_folded = |finding: &Finding| detail == Detail::Short && status.is_effect(finding);
    let findings = status.findings.iter();
    findings
        .filter(|finding| finding.warning == are_warnings && !is_folded(finding))
        .collect()
}

/// Returns the findings that fit, and a line for the rest of each kind.
fn shorten(mut findings: Vec<&Finding>, detail: Detail) -> (Vec<&Finding>, Vec<String>) {
    if detail == Detail::Full {
        return (findings, Vec::new());
    }
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    findings.retain(|finding| {
        let count = counts.entry(finding.kind.to_string()).or_default();
        *count += 1;
        *count <= SHORT_LEN
    });
    let long = counts.into_iter().filter(|(_, count)| *count > SHORT_LEN);
    let rest = long
        .map(|(kind, count)| format!("{} more of the kind {kind} (see --all)", count - SHORT_LEN));
    (findings, rest.collect())
}

fn with_time(text: &str, finding: &Finding) -> String {
    match finding.since_ms {
        Some(since) => format!("{text} (since {})", Time(since)),
        None => text.to_owned(),
    }
}
