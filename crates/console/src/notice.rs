//! Confirmation of a change on the next page. It travels in a sealed cookie, so that no link can forge it.

use std::time::Duration;

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};

use crate::cookie::Cookie;
use crate::{Command, Context, Link, Response, response};

const COOKIE: Cookie = Cookie {
    name: "notice",
    lifetime: Some(Duration::from_mins(1)),
};

/// Maximum length of a compressed notice in bytes. By default, nginx accepts 4 KiB of response headers.
const PACKED_LEN_MAX: usize = 1_500;

/// Number of characters of a text that fit in any case.
const SHORT_TEXT_LEN: usize = 300;

#[derive(Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) text: String,
    /// Command line that does the same.
    pub(crate) command: Option<String>,
}

impl Context {
    /// Ends a change: sends the browser to a page, which shows `text` and `command` once.
    pub(crate) fn done(
        &self,
        to: &Link,
        text: impl Into<String>,
        command: impl Into<Option<Command>>,
    ) -> Response {
        let sealed = self
            .state()
            .sealer
            .seal(&purpose(self), pack(&text.into(), command.into()));
        let mut response = response::redirect(to);
        COOKIE.set(self, &mut response, &sealed);
        response
    }

    /// Returns the notice of the last change, which the response then removes from the browser.
    pub(crate) fn notice(&self) -> Option<&Notice> {
        let open = || {
            let sealed = COOKIE
                .get(self)
                .filter(|_| !self.is_refresh() && !self.is_post())?;
            unpack(&self.state().sealer.open(&purpose(self), sealed)?)
        };
        self.shown_notice.get_or_init(open).as_ref()
    }
}

/// Removes the notice from the browser if the page has shown it.
pub(crate) fn consume(context: &Context, response: &mut Response) {
    if let Some(Some(_)) = context.shown_notice.get() {
        COOKIE.remove(context, response);
    }
}

/// Binds a notice to its session.
fn purpose(context: &Context) -> String {
    format!("notice {}", context.csrf())
}

/// Compresses as much of a notice as fits. A command is never cut, because its rest could do something else.
fn pack(text: &str, command: Option<Command>) -> Vec<u8> {
    let compress = |text, command| {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        serde_json::to_writer(&mut encoder, &Notice { text, command })
            .expect("writing to memory succeeds");
        encoder.finish().expect("writing to memory succeeds")
    };
    let lines = command.into_iter().flat_map(Command::into_lines).map(Some);
    let mut candidates = lines
        .chain([None])
        .map(|line| compress(text.to_owned(), line));
    let fitting = candidates.find(|packed| packed.len() <= PACKED_LEN_MAX);
    fitting.unwrap_or_else(|| compress(format!("{text:.SHORT_TEXT_LEN$}…"), None))
}

fn unpack(packed: &[u8]) -> Option<Notice> {
    serde_json::from_reader(DeflateDecoder::new(packed)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_notice_loses_its_documents_then_its_command_then_its_end() {
        let noise = hex::encode(cairn_runtime::random::bytes::<1_900>());
        let shown = |text, command| unpack(&pack(text, Some(command))).unwrap();
        let put = |json| Command::new("put").document("--policy", json);
        assert_eq!(
            shown("Saved.", put("{}")).command.unwrap(),
            "put --policy '{}'"
        );
        assert_eq!(
            shown("Saved.", put(&noise)).command.unwrap(),
            "put --policy file://policy.json"
        );
        assert_eq!(shown("Saved.", put("{}").arg(&noise)).command, None);
        assert_eq!(shown(&noise, put("{}")).text, format!("{}…", &noise[..300]));
    }
}
