//! Requests to `POST /api/v2/alerts`. Alertmanager identifies an alert by all its labels, and resolves the alert when
//! its `endsAt` has passed on Alertmanager's own clock. Each request therefore repeats all active alerts with a later
//! end, and converts all times to that clock.

use std::time::Duration;

use cairn_runtime::{Mutex, millis};
use cairn_types::time::Timestamp;
use http::{HeaderMap, header};
use jiff::fmt::rfc2822::DateTimeParser;
use serde_json::{Value, json};

use super::post_json;
use crate::endpoint::Endpoint;
use crate::{Alert, Change, Notice, SendError, Severity, text};

/// Interval at which active alerts are repeated.
pub(crate) const REFRESH_INTERVAL: Duration = Duration::from_mins(1);

/// Time after which an alert ends unless it is repeated. It covers a restart, and a change of the sender.
const EXPIRY_GRACE: Duration = Duration::from_mins(15);

/// Largest difference between the time in a request and the `Date` of its response that needs no correction.
const CLOCK_GRACE: Duration = Duration::from_secs(3);

/// Time by which an end is dated back. It exceeds `CLOCK_GRACE`, because Alertmanager ignores an end in its future.
const END_GRACE: Duration = Duration::from_secs(5);

/// Results of the earlier requests to one Alertmanager. A new process starts without them.
#[derive(Debug, Default)]
pub(crate) struct EarlierResults {
    /// Time by which Alertmanager's clock is ahead of this one, in milliseconds.
    clock_lead_ms: i64,
    /// Active alerts of the last notice that has arrived.
    firing: Vec<Alert>,
    /// Time of that notice.
    delivered: Timestamp,
}

impl EarlierResults {
    /// Returns the body of a request.
    fn alerts(&self, notice: &Notice) -> Value {
        let now = self.converted(notice.time);
        let expiry = now.plus_millis(millis(EXPIRY_GRACE));
        if notice.is_test {
            return json!([{
                "labels": { "alertname": "CairnTest", "store": notice.store, "severity": "warning" },
                "annotations": { "summary": notice.subject(), "description": notice.text() },
                "startsAt": format_time(now),
                "endsAt": format_time(expiry),
            }]);
        }
        let past = Timestamp::from_millis(now.as_millis().saturating_sub(millis(END_GRACE)));
        // An alert that ends before it starts is rejected, and another node's clock may have set the start.
        let start = |alert: &Alert| self.converted(alert.since).min(past);
        let ended = self.ended(notice).into_iter();
        let ended = ended.map(|alert| entry(notice, alert, start(alert), past));
        let active = notice.active.iter();
        let active = active.map(|alert| entry(notice, alert, start(alert), expiry));
        ended.chain(active).collect()
    }

    /// Returns the alerts to resolve: those that have ended, and those that now have other labels, as a warning has
    /// after it has become a problem.
    fn ended<'a>(&'a self, notice: &'a Notice) -> Vec<&'a Alert> {
        let changes = notice.changes.iter();
        let ends = changes.filter(|(change, _)| *change == Change::Ended);
        let mut ended: Vec<&Alert> = ends.map(|(_, alert)| alert).collect();
        // Alertmanager would announce the end of an expired alert a second time.
        if notice.time.millis_since(self.delivered) >= millis(EXPIRY_GRACE) {
            return ended;
        }
        for earlier in &self.firing {
            let has_its_labels =
                |alert: &Alert| alert.is_same(earlier) && alert.severity == earlier.severity;
            let mut listed = notice.active.iter().chain(ended.iter().copied());
            if !listed.any(has_its_labels) {
                ended.push(earlier);
            }
        }
        ended
    }

    /// Adopts the time of the response to a notice, unless it is close to the expected one. Returns whether it has.
    fn correct_clock(&mut self, notice: &Notice, date: Timestamp) -> bool {
        let expected = self.converted(notice.time);
        let is_off = date.as_millis().abs_diff(expected.as_millis()) > millis(CLOCK_GRACE);
        if is_off {
            let lead_ms = date.as_millis().wrapping_sub(notice.time.as_millis());
            self.clock_lead_ms = lead_ms.cast_signed();
        }
        is_off
    }

    fn record_delivery(&mut self, notice: &Notice) {
        if !notice.is_test {
            self.firing.clone_from(&notice.active);
            self.delivered = notice.time;
        }
    }

    /// Converts a time to Alertmanager's clock.
    const fn converted(&self, time: Timestamp) -> Timestamp {
        Timestamp::from_millis(time.as_millis().saturating_add_signed(self.clock_lead_ms))
    }
}

/// Sends a notice. If the response shows that its times were wrong, sends it once more with the right ones.
pub(super) async fn send(
    endpoint: &Endpoint,
    earlier: &Mutex<EarlierResults>,
    notice: &Notice,
) -> Result<(), SendError> {
    let post = || {
        let (request, body) = post_json(&earlier.lock().alerts(notice));
        endpoint.call(request, body.into())
    };
    let date = date_of(&post().await?.into_parts().0.headers);
    if date.is_some_and(|date| earlier.lock().correct_clock(notice, date)) {
        post().await.map(drop)?;
    }
    earlier.lock().record_delivery(notice);
    Ok(())
}

fn date_of(headers: &HeaderMap) -> Option<Timestamp> {
    let text = headers.get(header::DATE)?.as_bytes();
    let date = DateTimeParser::new().parse_timestamp(text).ok()?;
    let date_ms = u64::try_from(date.as_millisecond()).ok()?;
    Some(Timestamp::from_millis(date_ms))
}

fn entry(notice: &Notice, alert: &Alert, start: Timestamp, end: Timestamp) -> Value {
    // The names that Prometheus rules and routes commonly use.
    let severity = match alert.severity {
        Severity::Warning => "warning",
        Severity::Problem => "critical",
    };
    json!({
        "labels": {
            "alertname": alert_name(&alert.kind),
            "store": notice.store,
            "subject": alert.key,
            "severity": severity,
        },
        "annotations": {
            "summary": alert.headline(),
            "description": alert.message,
            "consequence": alert.consequence,
            "cure": alert.cure,
            "command": alert.command.as_deref().unwrap_or_default(),
            "manual": alert.manual,
        },
        "startsAt": format_time(start),
        "endsAt": format_time(end),
    })
}

/// Turns `disk-missing` into `CairnDiskMissing`.
fn alert_name(kind: &str) -> String {
    let mut name = "Cairn".to_owned();
    for word in kind.split('-') {
        let mut letters = word.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.push_str(letters.as_str());
    }
    name
}

fn format_time(time: Timestamp) -> String {
    text::format_utc(time, "%Y-%m-%dT%H:%M:%S%.3fZ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the name, the severity and the end of each alert in the request for a notice.
    fn summary(earlier: &EarlierResults, notice: &Notice) -> Vec<String> {
        let describe = |alert: &Value| {
            let fields = ["/labels/alertname", "/labels/severity", "/endsAt"];
            let texts = fields.map(|field| alert.pointer(field).unwrap().as_str().unwrap());
            texts.join(" ").replace("2027-01-15T", "")
        };
        let alerts = earlier.alerts(notice);
        alerts.as_array().unwrap().iter().map(describe).collect()
    }

    #[test]
    fn end_has_the_labels_of_the_beginning_and_lies_in_the_past() {
        let mut earlier = EarlierResults::default();
        let begun = Notice::example(Change::Begun, "/a");
        let ended = Notice::example(Change::Ended, "/b");
        let labels = |notice: &Notice| earlier.alerts(notice)[0]["labels"].clone();
        assert_eq!(labels(&begun), labels(&ended));
        let firing = ["CairnDiskMissing critical 09:45:00.000Z"];
        assert_eq!(summary(&earlier, &begun), firing);
        earlier.record_delivery(&begun);
        assert_eq!(summary(&earlier, &begun), firing);
        let resolved = ["CairnDiskMissing critical 09:29:55.000Z"];
        assert_eq!(summary(&earlier, &ended), resolved);
    }

    #[test]
    fn times_follow_the_clock_of_the_receiver() {
        let notice = Notice::example(Change::Ended, "/a");
        for (date, is_off, start, end) in [
            ("09:29:57", false, "08:00:00", "09:29:55"),
            ("09:29:50", true, "07:59:50", "09:29:45"),
            ("11:30:00", true, "10:00:00", "11:29:55"),
        ] {
            let header = format!("Fri, 15 Jan 2027 {date} GMT").parse().unwrap();
            let date = date_of(&HeaderMap::from_iter([(header::DATE, header)])).unwrap();
            let mut earlier = EarlierResults::default();
            assert_eq!(earlier.correct_clock(&notice, date), is_off);
            assert!(!earlier.correct_clock(&notice, date));
            let alerts = earlier.alerts(&notice);
            assert_eq!(alerts[0]["startsAt"], format!("2027-01-15T{start}.000Z"));
            assert_eq!(alerts[0]["endsAt"], format!("2027-01-15T{end}.000Z"));
        }
    }

    #[test]
    fn warning_is_resolved_once_when_a_problem_takes_its_place() {
        let problem = Notice::example(Change::Worse, "/a");
        let firing = "CairnDiskMissing critical 09:45:00.000Z";
        for (kind, name) in [("disk-missing", "DiskMissing"), ("disk-slow", "DiskSlow")] {
            let mut warning = problem.clone();
            warning.active[0].kind = kind.to_owned();
            warning.active[0].severity = Severity::Warning;
            let mut earlier = EarlierResults::default();
            earlier.record_delivery(&warning);
            let test = Notice::test("nas", problem.time);
            assert_eq!(summary(&earlier, &test).len(), 1);
            earlier.record_delivery(&test);

            let resolved = format!("Cairn{name} warning 09:29:55.000Z");
            assert_eq!(summary(&earlier, &problem), [resolved.as_str(), firing]);
            let mut after_expiry = problem.clone();
            after_expiry.time = problem.time.plus_millis(millis(EXPIRY_GRACE));
            assert_eq!(summary(&earlier, &after_expiry).len(), 1);
            earlier.record_delivery(&problem);
            assert_eq!(summary(&earlier, &problem), [firing]);
        }
    }
}
