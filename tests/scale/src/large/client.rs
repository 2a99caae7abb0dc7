//! S3 client that takes as little CPU time from the server as possible: one thread, one write per request, and one
//! signing key for all requests.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_dev_tests::server::{ACCESS_KEY, REGION, SECRET_KEY};
use cairn_dev_tests::sign::SigningTime;
use futures::future::try_join_all;
use ring::{digest, hmac};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::objects::{self, BUCKET};

/// Number of attempts at a request, a second apart, so that a stall does not end a load of hours.
const ATTEMPTS: u32 = 30;

const RESPONSE_TIMEOUT: Duration = Duration::from_mins(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Reads an object and compares its content.
    Get,
    /// Lists the page after an object.
    List,
    Put,
}

/// Client whose signatures are valid for 15 minutes.
pub(super) struct Client {
    address: SocketAddr,
    blob_percent: u64,
    /// Signed headers, each ending in a newline.
    canonical_headers: String,
    /// Start of the string to sign.
    preamble: String,
    /// Headers as they are sent, up to the signature.
    headers: String,
    key: hmac::Key,
    pub(super) retries: Cell<u64>,
}

const SIGNED_HEADERS: &str = "host;x-amz-content-sha256;x-amz-date";

impl Client {
    pub(super) fn new(address: SocketAddr, blob_percent: u64) -> Self {
        let time = SigningTime::now();
        let stamp = time.stamp();
        let scope = format!("{}/{REGION}/s3/aws4_request", time.date());
        let mut key = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{SECRET_KEY}").as_bytes());
        for part in scope.split('/') {
            key = hmac::Key::new(
                hmac::HMAC_SHA256,
                hmac::sign(&key, part.as_bytes()).as_ref(),
            );
        }
        let canonical_headers =
            format!("host:{address}\nx-amz-content-sha256:UNSIGNED-PAYLOAD\nx-amz-date:{stamp}\n");
        let headers = format!(
            "{}authorization:AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, SignedHeaders={SIGNED_HEADERS}, Signature=",
            canonical_headers.replace('\n', "\r\n")
        );
        Self {
            address,
            blob_percent,
            canonical_headers,
            preamble: format!("AWS4-HMAC-SHA256\n{stamp}\n{scope}\n"),
            headers,
            key,
            retries: Cell::new(0),
        }
    }

    /// Sends a request for each object, many at a time, and returns their number.
    pub(super) fn send(
        &self,
        operation: Operation,
        numbers: &mut dyn Iterator<Item = u64>,
    ) -> Result<u64> {
        let connections = match operation {
            Operation::Get => 32,
            Operation::List => 4,
            Operation::Put => 128,
        };
        let numbers = RefCell::new(numbers);
        let next = || numbers.borrow_mut().next();
        let work = (0..connections).map(|_| async {
            let mut stream = None;
            let mut buffer = Vec::new();
            let mut count = 0;
            while let Some(number) = next() {
                let done = self
                    .perform(operation, number, &mut stream, &mut buffer)
                    .await;
                done.with_context(|| format!("{operation:?} {}", objects::key(number)))?;
                count += 1;
            }
            anyhow::Ok(count)
        });
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        Ok(runtime.block_on(try_join_all(work))?.into_iter().sum())
    }

    async fn perform(
        &self,
        operation: Operation,
        number: u64,
        stream: &mut Option<TcpStream>,
        buffer: &mut Vec<u8>,
    ) -> Result<()> {
        let key = objects::key(number);
        let content = objects::content(number, self.blob_percent);
        let request = match operation {
            Operation::Get => self.request("GET", &key, "", &[]),
            Operation::Put => self.request("PUT", &key, "", &content),
            Operation::List => {
                let query = format!("list-type=2&start-after={}", key.replace('/', "%2F"));
                self.request("GET", "", &query, &[])
            }
        };
        for attempt in 1.. {
            let exchange =
                tokio::time::timeout(RESPONSE_TIMEOUT, self.exchange(stream, &request, buffer));
            match exchange.await? {
                Ok(()) => break,
                Err(error) if attempt == ATTEMPTS => return Err(error),
                Err(error) if self.retries.get() == 0 => eprintln!("retrying: {error:#}"),
                Err(_) => {}
            }
            self.retries.set(self.retries.get() + 1);
            *stream = None;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        ensure!(
            operation != Operation::Get || buffer.ends_with(&content),
            "wrong content"
        );
        Ok(())
    }

    fn request(&self, method: &str, key: &str, query: &str, body: &[u8]) -> Vec<u8> {
        let canonical = format!(
            "{method}\n/{BUCKET}/{key}\n{query}\n{}\n{SIGNED_HEADERS}\nUNSIGNED-PAYLOAD",
            self.canonical_headers
        );
        let hash = hex::encode(digest::digest(&digest::SHA256, canonical.as_bytes()));
        let signature = hmac::sign(&self.key, (self.preamble.clone() + &hash).as_bytes());
        let head = format!(
            "{method} /{BUCKET}/{key}{}{query} HTTP/1.1\r\n{}{}\r\ncontent-length:{}\r\n\r\n",
            if query.is_empty() { "" } else { "?" },
            self.headers,
            hex::encode(signature),
            body.len()
        );
        [head.as_bytes(), body].concat()
    }

    /// Reads the whole response into `buffer`. Fails unless its status is 200.
    async fn exchange(
        &self,
        stream: &mut Option<TcpStream>,
        request: &[u8],
        buffer: &mut Vec<u8>,
    ) -> Result<()> {
        let stream = match stream {
            Some(stream) => stream,
            none => none.insert(TcpStream::connect(self.address).await?),
        };
        stream.write_all(request).await?;
        buffer.clear();
        let mut len = None;
        while len.is_none_or(|len| buffer.len() < len) {
            buffer.reserve(32 * 1024);
            ensure!(
                stream.read_buf(buffer).await? > 0,
                "the connection was closed"
            );
            len = len.or_else(|| response_len(buffer));
        }
        ensure!(
            buffer.starts_with(b"HTTP/1.1 200"),
            "{}",
            String::from_utf8_lossy(buffer)
        );
        Ok(())
    }
}

/// Returns the length of head and body, once the head is complete.
fn response_len(received: &[u8]) -> Option<usize> {
    let head_len = received.windows(4).position(|end| end == b"\r\n\r\n")? + 4;
    let head = str::from_utf8(received.get(..head_len)?).ok()?;
    let mut headers = head.lines().filter_map(|line| line.split_once(": "));
    let (_, len) = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length"))?;
    Some(head_len + len.parse::<usize>().ok()?)
}
