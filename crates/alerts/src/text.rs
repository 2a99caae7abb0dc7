//! Subject and plain text of a message. Lines are not wrapped, so that a phone can wrap them, and a command stays whole.

use cairn_types::time::Timestamp;

use crate::{Alert, Change, Notice, Severity};

/// Maximum length of a subject in bytes.
const SUBJECT_LEN_MAX: usize = 200;

/// Maximum length of a text in bytes, for receivers without a lower limit.
const TEXT_LEN_MAX: usize = 64 * 1024;

/// Bytes of a text that are kept free for the line about what was left out.
const OMISSION_LEN: usize = 80;

/// Maximum number of unchanged alerts that a text names.
const STILL_OPEN_MAX: usize = 10;

const TEST_TEXT: &str = "This is a test: alerts reach you on this channel. You need to do nothing.";

/// Kinds of problems during which objects may lack redundancy.
const LOSS_KINDS: [&str; 9] = [
    "disk-missing",
    "disk-out-of-service",
    "disk-replaced",
    "damaged-cells",
    "degraded-blobs",
    "pool-degraded",
    "under-replicated-versions",
    "redundancy-unconfirmed",
    "census-outdated",
];

/// Function that makes text safe for a receiver.
pub(crate) type Escape = fn(&str) -> String;

impl Notice {
    /// Returns one line of at most 200 bytes that names the store and the first change.
    pub fn subject(&self) -> String {
        let topic = match self.changes.as_slice() {
            [] if self.is_test => "Test of alerts".to_owned(),
            [] => "No change".to_owned(),
            [(change, alert)] => heading(*change, alert),
            [(change, alert), rest @ ..] => {
                format!(
                    "{} (and {})",
                    heading(*change, alert),
                    count_rest(alert, rest)
                )
            }
        };
        let subject = one_line(&format!("[Cairn {}] {topic}", self.store));
        shorten(&subject, SUBJECT_LEN_MAX, str::to_owned)
    }

    /// Returns the whole message as plain text of at most 64 KiB.
    pub fn text(&self) -> String {
        self.text_within(TEXT_LEN_MAX, str::to_owned)
    }

    /// Returns the escaped text in at most `len_max` bytes. Alerts that do not fit are counted in the last line.
    pub(crate) fn text_within(&self, len_max: usize, escape: Escape) -> String {
        let room = len_max.saturating_sub(OMISSION_LEN);
        let earlier = [None].into_iter().chain(self.changes.iter().map(Some));
        let sections = self.changes.iter().zip(earlier).map(|(own, earlier)| {
            let advised = earlier.filter(|one| one.0 != Change::Ended);
            self.section(own.0, &own.1, advised.map(|one| &one.1))
        });
        let mut sections = sections.chain([self.ending()]);
        let mut text = shorten(&sections.next().unwrap_or_default(), room, escape);
        let mut shown = 1;
        for section in sections {
            let section = format!("\n\n{}", escape(&section));
            if text.len() + section.len() > room {
                break;
            }
            text.push_str(&section);
            shown += 1;
        }
        match self.changes.len().saturating_sub(shown) {
            0 => text,
            rest => format!("{text}\n\n{rest} more did not fit: run cairn admin status"),
        }
    }

    /// Describes one change. The advice is not repeated if the alert just `above` has the same.
    fn section(&self, change: Change, alert: &Alert, above: Option<&Alert>) -> String {
        let heading = one_line(&heading(change, alert));
        let since = format_time(alert.since);
        let age = format_age(self.time.millis_since(alert.since));
        if change == Change::Ended {
            return format!("{heading}\nIt began at {since} ({age} ago), and is over.");
        }
        let message = one_line(&alert.message);
        let facts = format!("{heading}\n{message}\nSince {since} ({age} ago).");
        if above.is_some_and(|above| above.has_same_advice(alert)) {
            return facts + " What to do: as above.";
        }
        let mut paragraphs = vec![facts];
        for (label, text) in [
            ("Consequence", &alert.consequence),
            ("What to do", &alert.cure),
        ] {
            if !text.is_empty() {
                paragraphs.push(format!("{label}: {}", one_line(text)));
            }
        }
        let command = alert.command.as_deref();
        paragraphs.extend(command.map(|command| format!("    {}", one_line(command))));
        if !alert.manual.is_empty() {
            paragraphs.push(format!("Manual: {}", one_line(&alert.manual)));
        }
        paragraphs.join("\n\n")
    }

    /// Returns the sentence for a message that ends alerts and leaves no problem.
    fn all_clear(&self) -> &'static str {
        let is_loss = |alert: &Alert| LOSS_KINDS.contains(&alert.kind.as_str());
        let mut ended = self.changes.iter().filter(|one| one.0 == Change::Ended);
        if ended.any(|one| is_loss(&one.1)) {
            "No problem is left: the data is whole again."
        } else {
            "No problem is left."
        }
    }

    /// Describes the state of the store after the changes, and the sender.
    fn ending(&self) -> String {
        let mut paragraphs = Vec::new();
        let has_problem = self
            .active
            .iter()
            .any(|one| one.severity == Severity::Problem);
        if self.is_test {
            paragraphs.push(TEST_TEXT.to_owned());
        } else if !has_problem && self.changes.iter().any(|one| one.0 == Change::Ended) {
            paragraphs.push(self.all_clear().to_owned());
        }
        let is_described = |alert: &Alert| self.changes.iter().any(|one| one.1.is_same(alert));
        let others: Vec<_> = self
            .active
            .iter()
            .filter(|one| !is_described(one))
            .collect();
        if !others.is_empty() {
            let title = if has_problem {
                "Still open:"
            } else {
                "These warnings remain:"
            };
            let mut lines = vec![title.to_owned()];
            let named = others.iter().take(STILL_OPEN_MAX);
            lines.extend(named.map(|one| one_line(&format!("- {}", heading(Change::Begun, one)))));
            if let rest @ 1.. = others.len().saturating_sub(STILL_OPEN_MAX) {
                lines.push(format!("- and {rest} more"));
            }
            paragraphs.push(lines.join("\n"));
        }
        let store = one_line(&self.store);
        paragraphs.push(format!(
            "Sent by Cairn ({store}) at {}.",
            format_time(self.time)
        ));
        paragraphs.join("\n\n")
    }
}

/// Replaces control characters and line breaks, so that a path or a name cannot begin a line or a header.
pub(crate) fn one_line(text: &str) -> String {
    text.replace(
        |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'),
        " ",
    )
}

/// Escapes a text, and cuts it if the result would have more than `len_max` bytes. No escape sequence is split.
pub(crate) fn shorten(text: &str, len_max: usize, escape: Escape) -> String {
    let mut result = escape(text);
    let mut len = text.len().min(len_max);
    while result.len() > len_max && len > 0 {
        len = text.floor_char_boundary(len.saturating_sub(len / 32 + 3));
        result = escape(text.split_at(len).0) + "...";
    }
    result
}

/// Formats a time in UTC with the directives of `strftime`.
pub(crate) fn format_utc(time: Timestamp, pattern: &str) -> String {
    let millis = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    let time = jiff::Timestamp::from_millisecond(millis).unwrap_or(jiff::Timestamp::MAX);
    time.strftime(pattern).to_string()
}

fn heading(change: Change, alert: &Alert) -> String {
    let label = match (change, alert.severity) {
        (Change::Begun, Severity::Problem) => "Problem",
        (Change::Begun, Severity::Warning) => "Warning",
        (Change::Worse, _) => "Worse",
        (Change::Reminder, _) => "Reminder",
        (Change::Ended, _) => "Resolved",
    };
    format!("{label}: {}", alert.headline())
}

/// Counts the changes after the `first`. Only those of the same kind are called "more".
fn count_rest(first: &Alert, rest: &[(Change, Alert)]) -> String {
    let mut counts = [(0_usize, "more"), (0, "other problem"), (0, "warning")];
    for (_, alert) in rest {
        match alert.severity {
            _ if alert.kind == first.kind => counts[0].0 += 1,
            Severity::Problem => counts[1].0 += 1,
            Severity::Warning => counts[2].0 += 1,
        }
    }
    let parts = counts.into_iter().filter_map(|(count, noun)| match count {
        0 => None,
        2.. if noun != "more" => Some(format!("{count} {noun}s")),
        _ => Some(format!("{count} {noun}")),
    });
    parts.collect::<Vec<_>>().join(", ")
}

fn format_time(time: Timestamp) -> String {
    format_utc(time, "%Y-%m-%d %H:%M UTC")
}

fn format_age(millis: u64) -> String {
    match millis / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_has_cause_consequence_cure_and_time() {
        let notice = Notice::example(Change::Begun, "/mnt/d2");
        assert_eq!(
            notice.subject(),
            "[Cairn nas] Problem: Disk missing: /mnt/d2"
        );
        assert_eq!(
            notice.text(),
            "Problem: Disk missing: /mnt/d2\n/mnt/d2 is missing\nSince 2027-01-15 08:00 UTC (90 min ago).\n\n\
             Consequence: One more failure loses data.\n\nWhat to do: Mount it, or replace it.\n\n    \
             cairn admin disk replace /mnt/d2\n\nManual: reference/findings.md#disk-missing\n\n\
             Sent by Cairn (nas) at 2027-01-15 09:30 UTC."
        );
    }

    #[test]
    fn advice_is_repeated_only_if_it_differs() {
        let mut notice = Notice::example(Change::Begun, "/a");
        notice.changes.push(notice.changes[0].clone());
        assert_eq!(notice.text().matches("Consequence").count(), 1);
        notice.changes[1].1.command = None;
        assert_eq!(notice.text().matches("Consequence").count(), 2);
    }

    #[test]
    fn end_names_what_is_still_open() {
        let mut notice = Notice::example(Change::Ended, "/mnt/d2");
        assert!(notice.text().contains("left: the data is whole again."));
        notice.active = Notice::example(Change::Begun, "/mnt/d3").active;
        notice.active[0].key = "8".to_owned();
        let text = notice.text();
        assert!(text.contains("Still open:\n- Problem: Disk missing: /mnt/d3"));
        assert!(!text.contains("No problem") && !text.contains("disk replace"));
    }

    #[test]
    fn warnings_are_not_taken_for_problems() {
        let mut notice = Notice::example(Change::Ended, "/a");
        let mut warning = notice.changes[0].1.clone();
        warning.kind = "disk-nearly-full".to_owned();
        warning.severity = Severity::Warning;
        notice.active.push(warning.clone());
        let expected = "whole again.\n\nThese warnings remain:\n- Warning";
        assert!(notice.text().contains(expected));
        notice.changes[0].1.kind = "backup-stale".to_owned();
        assert!(notice.text().contains("No problem is left.\n"));

        notice.changes.push(notice.changes[0].clone());
        notice.changes.push((Change::Begun, warning.clone()));
        notice.changes.push((Change::Begun, warning));
        assert!(notice.subject().ends_with("/a (and 1 more, 2 warnings)"));
    }

    #[test]
    fn long_texts_keep_their_limit_and_count_what_is_left_out() {
        let mut notice = Notice::example(Change::Begun, &"é&".repeat(3_000));
        notice.changes = vec![notice.changes[0].clone(); 5];
        let text = notice.text_within(1_000, |text| text.replace('&', "&amp;"));
        assert!((800..=1_000).contains(&text.len()), "{}", text.len());
        assert!(text.ends_with("...\n\n4 more did not fit: run cairn admin status"));
        assert!(notice.subject().len() <= SUBJECT_LEN_MAX);
    }
}
