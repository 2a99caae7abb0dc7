//! Request of one heartbeat.

use std::time::Duration;

use bytes::Bytes;
use cairn_remote::ByteStream;
use futures::StreamExt;
use http::Request;

use crate::SendError;
use crate::endpoint::Endpoint;

/// Number of bytes at the start of a response's body that contain any of `REFUSALS`.
const START_LEN: usize = 32;

/// Time after which a response counts as if its body had ended.
const BODY_TIMEOUT: Duration = Duration::from_secs(2);

/// Bodies that healthchecks.io sends with the status 200 although it has recorded nothing, and their advice. Source:
/// its "Pinging API".
const REFUSALS: [(&str, &str); 2] = [
    (
        "OK (not found)",
        "no check has this URL, so nothing watches the store; correct alerts.heartbeat_url",
    ),
    (
        "OK (rate limited)",
        "the check gets too many requests; give each store a check of its own",
    ),
];

/// Sends one `GET`. Has no timeout.
pub(crate) async fn send(endpoint: &Endpoint) -> Result<(), SendError> {
    let response = endpoint.call(Request::builder(), Bytes::new()).await?;
    let start = read_start(response.into_body()).await;
    let mut refusals = REFUSALS.iter();
    let Some((body, advice)) = refusals.find(|(body, _)| start.starts_with(body.as_bytes())) else {
        return Ok(());
    };
    let cause = format!("{} ignored the heartbeat with {body:?}", endpoint.server);
    Err(SendError::new(&cause, advice))
}

/// Returns up to `START_LEN` bytes, as far as they arrive in time.
async fn read_start(mut body: ByteStream) -> Vec<u8> {
    let mut start = Vec::new();
    let read = async {
        while start.len() < START_LEN
            && let Some(Ok(piece)) = body.next().await
        {
            let room = START_LEN - start.len();
            start.extend(piece.iter().take(room));
        }
    };
    tokio::time::timeout(BODY_TIMEOUT, read).await.ok();
    start
}

#[cfg(test)]
mod tests {
    use cairn_config::{Config, Environment};
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use crate::Channels;

    #[tokio::test]
    async fn status_200_is_a_failure_if_the_service_has_ignored_the_heartbeat() {
        for (chunks, expected) in [
            ("2\r\nOK\r\n0\r\n\r\n", "sent"),
            ("0\r\n\r\n", "sent"),
            ("2\r\nOK\r\nbroken\r\n", "sent"),
            ("2\r\nOK\r\nc\r\n (not found)\r\n0\r\n\r\n", "no check has"),
            ("11\r\nOK (rate limited)\r\n0\r\n\r\n", "too many requests"),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}/hush", listener.local_addr().unwrap());
            let environment = Environment::from_pairs(&[("CAIRN_ALERTS_HEARTBEAT_URL", &url)]);
            let channels = Channels::new(&Config::load(None, &environment).unwrap()).unwrap();
            let heartbeat = channels.heartbeat.unwrap();
            let serve = async {
                let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
                while !lines.next_line().await.unwrap().unwrap().is_empty() {}
                let response =
                    format!("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n{chunks}");
                let stream = lines.get_mut();
                stream.write_all(response.as_bytes()).await.unwrap();
                lines
            };
            let (sent, _open) = tokio::join!(heartbeat.send(), serve);
            let outcome = sent.map_or_else(|error| error.to_string(), |()| "sent".to_owned());
            assert!(outcome.contains(expected), "{chunks:?}: {outcome}");
        }
    }
}
