//! Requests to webhooks, in the form that each receiver takes.

pub(crate) mod alertmanager;

use cairn_config::alerts::WebhookFormat;
use cairn_runtime::Mutex;
use http::request::Builder;
use http::{Method, Request, header};
use serde::Serialize;
use serde_json::{Value, json};

use crate::endpoint::Endpoint;
use crate::text::{self, Escape};
use crate::{Alert, Change, Notice, SendError, Severity, encoded_words};
use alertmanager::EarlierResults;

/// Length from which Slack splits a message into several, which would break its code block.
const SLACK_LEN_MAX: usize = 3_900;

/// Discord's limit on the characters of a message. No text has more characters than bytes.
const DISCORD_LEN_MAX: usize = 2_000;

/// Discord's flag `SUPPRESS_EMBEDS`: no previews of links.
const DISCORD_NO_PREVIEWS: u32 = 1 << 2;

/// Length of a message for ntfy. From 4,096 bytes on, ntfy would make an attachment of it.
const NTFY_LEN_MAX: usize = 4_000;

/// Receiver of messages over HTTP.
pub(crate) struct Webhook {
    pub(crate) endpoint: Endpoint,
    pub(crate) format: WebhookFormat,
}

/// Entry of `changes` in the format `json`.
#[derive(Serialize)]
struct ChangedAlert<'a> {
    change: Change,
    #[serde(flatten)]
    alert: &'a Alert,
}

impl Webhook {
    pub(crate) fn destination(&self) -> String {
        format!("{} at {}", self.format.name(), self.endpoint.server)
    }

    /// Sends a notice. Only the format `alertmanager` uses `earlier`.
    pub(crate) async fn send(
        &self,
        notice: &Notice,
        earlier: &Mutex<EarlierResults>,
    ) -> Result<(), SendError> {
        let endpoint = &self.endpoint;
        let (request, body) = match self.format {
            WebhookFormat::Ntfy => ntfy(notice),
            WebhookFormat::Slack => post_json(&slack(notice)),
            WebhookFormat::Discord => post_json(&discord(notice)),
            WebhookFormat::Json => post_json(&plain_json(notice)),
            WebhookFormat::Alertmanager => {
                return alertmanager::send(endpoint, earlier, notice).await;
            }
        };
        endpoint.call(request, body.into()).await.map(drop)
    }
}

/// Returns a request without its URL, and its body.
fn post_json(document: &Value) -> (Builder, String) {
    let request = Request::builder()
        .method(Method::POST)
        .header(header::CONTENT_TYPE, "application/json");
    (request, document.to_string())
}

fn slack(notice: &Notice) -> Value {
    json!({
        "text": code_block(notice, SLACK_LEN_MAX, escape_for_slack),
        "unfurl_links": false,
        "unfurl_media": false,
    })
}

fn discord(notice: &Notice) -> Value {
    json!({
        "content": code_block(notice, DISCORD_LEN_MAX, break_fences),
        "allowed_mentions": { "parse": [] },
        "flags": DISCORD_NO_PREVIEWS,
    })
}

fn ntfy(notice: &Notice) -> (Builder, String) {
    let (priority, tag) = match notice.severity() {
        Some(Severity::Problem) => ("high", "rotating_light"),
        Some(Severity::Warning) => ("default", "warning"),
        None => ("default", "white_check_mark"),
    };
    let request = Request::builder()
        .method(Method::POST)
        .header(header::CONTENT_TYPE, "text/plain; charset=utf-8")
        .header("x-title", encoded_words::encode(&notice.subject(), " "))
        .header("x-priority", priority)
        .header("x-tags", tag);
    (request, notice.text_within(NTFY_LEN_MAX, str::to_owned))
}

fn plain_json(notice: &Notice) -> Value {
    let changes = notice.changes.iter().map(|(change, alert)| ChangedAlert {
        change: *change,
        alert,
    });
    json!({
        "store": notice.store,
        "time_ms": notice.time.as_millis(),
        "test": notice.is_test,
        "subject": notice.subject(),
        "text": notice.text(),
        "changes": changes.collect::<Vec<_>>(),
        "active": notice.active,
    })
}

/// Returns the message as a code block, in which a chat interprets no markup, emoji or mention.
fn code_block(notice: &Notice, len_max: usize, escape: Escape) -> String {
    const END: &str = "\n```";
    let store = escape(&text::one_line(&notice.store));
    let start = format!("```\n[Cairn {store}] ");
    let room = len_max.saturating_sub(start.len() + END.len());
    start + &notice.text_within(room, escape) + END
}

/// Separates the backticks of a text with an invisible character, so that they cannot end a code block.
fn break_fences(text: &str) -> String {
    text.replace("``", "`\u{200b}`\u{200b}")
}

/// Also escapes Slack's three control characters, which keep their meaning in a code block.
fn escape_for_slack(text: &str) -> String {
    break_fences(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "/mnt/```<!channel> @everyone\r\nx-tags: é";

    #[test]
    fn chats_get_one_code_block_within_their_limit_and_no_mention() {
        let mut notice = Notice::example(Change::Begun, HOSTILE);
        notice.changes = vec![notice.changes[0].clone(); 50];
        let discord = discord(&notice);
        assert_eq!(discord["allowed_mentions"]["parse"], json!([]));
        let slack = slack(&notice);
        assert!(!slack.to_string().contains('<'));
        for (text, len_max) in [(&discord["content"], 2_000), (&slack["text"], 4_000)] {
            let text = text.as_str().unwrap();
            assert!(text.starts_with("```\n[Cairn nas] Problem: Disk missing"));
            assert!(text.ends_with("run cairn admin status\n```"));
            assert_eq!(text.matches("```").count(), 2);
            assert!(text.len() <= len_max);
        }
    }

    #[test]
    fn title_for_ntfy_is_one_ascii_header() {
        let notice = Notice::example(Change::Begun, HOSTILE);
        let request = ntfy(&notice).0.body(()).unwrap();
        let title = request.headers()["x-title"].to_str().unwrap();
        assert!(title.starts_with("=?UTF-8?B?"));
        assert_eq!(request.headers()["x-priority"], "high");
    }

    #[test]
    fn json_has_the_fields_of_each_change() {
        let document = plain_json(&Notice::example(Change::Ended, "/d"));
        let change = &document["changes"][0];
        assert_eq!(change["change"], "ended");
        assert_eq!(change["severity"], "problem");
        assert_eq!(change["manual"], "reference/findings.md#disk-missing");
        assert_eq!(change["since_ms"], 1_800_000_000_000_u64);
        assert_eq!(document["active"], json!([]));
    }
}
