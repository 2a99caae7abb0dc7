//! `SendMessageBatch` in the query protocol, which AWS and the compatible servers have in common.

use std::sync::Arc;

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_remote::HttpClient;
use cairn_runtime::{SharedClock, random};
use cairn_s3::auth::{Purpose, sign_request};
use cairn_s3::xml::{Element, Reply};
use http::{Request, Uri, header};
use sha2::{Digest, Sha256};

use super::transport::RESPONSE_LIMIT;
use super::{Connection, Failure, Sending, Server};
use crate::Message;

struct Sqs {
    http: HttpClient,
    queue: Uri,
    region: String,
    access_key: String,
    secret_key: SecretKey,
    clock: SharedClock,
}

pub(super) fn open(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let region = server.receiver.settings.get("region");
    Ok(Box::new(Sqs {
        http: server.http_client()?,
        queue: server.address.uri.clone(),
        region: region.unwrap_or(region_of(&server.address.host)).to_owned(),
        access_key: server.setting("access_key").to_owned(),
        secret_key: SecretKey::new(server.secret().unwrap_or_default()),
        clock: Arc::clone(&server.receiver.clock),
    }))
}

impl Connection for Sqs {
    fn send<'a>(
        &'a mut self,
        batch: &'a [&'a Message],
        acknowledged: &'a mut usize,
    ) -> Sending<'a> {
        Box::pin(async move {
            let request = self.signed(self.form(batch))?;
            let response = self.http.send(request, RESPONSE_LIMIT).await?;
            let status = response.status();
            let xml = Reply::parse(response.body()).document;
            if status.is_success() {
                *acknowledged = stored_prefix(&xml, batch.len());
            }
            if *acknowledged < batch.len() {
                let code = xml.find("Code").unwrap_or("no acknowledgement");
                let message = xml.find("Message").unwrap_or_default();
                let text = format!("the queue returned {status}: {code}: {message}");
                return Err(text.trim_end_matches([':', ' ']).into());
            }
            Ok(())
        })
    }
}

impl Sqs {
    fn form(&self, batch: &[&Message]) -> String {
        let is_fifo = matches!(self.queue.path().rsplit_once('.'), Some((_, "fifo")));
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("Action", "SendMessageBatch")
            .append_pair("Version", "2012-11-05")
            .append_pair("QueueUrl", &self.queue.to_string());
        for (message, id) in batch.iter().zip(1_usize..) {
            let mut field = |name: &str, value: &str| {
                form.append_pair(&format!("SendMessageBatchRequestEntry.{id}.{name}"), value);
            };
            // JSON permits these two characters, but SQS does not.
            let body = String::from_utf8_lossy(&message.body)
                .replace('\u{fffe}', "\\ufffe")
                .replace('\u{ffff}', "\\uffff");
            field("Id", &id.to_string());
            field("MessageBody", &body);
            if is_fifo {
                // A group id has at most 128 ASCII characters.
                field("MessageGroupId", &hex::encode(Sha256::digest(&message.key)));
                // An id from the content would make the queue drop a replay.
                field("MessageDeduplicationId", &random::u128().to_string());
            }
        }
        form.finish()
    }

    fn signed(&self, form: String) -> Result<Request<Bytes>, Failure> {
        let request = Request::post(self.queue.path())
            .header(header::HOST, self.http.host())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header("x-amz-content-sha256", hex::encode(Sha256::digest(&form)));
        let (mut parts, body) = request.body(form.into())?.into_parts();
        let purpose = Purpose {
            service: "sqs",
            region: &self.region,
        };
        let now = self.clock.now();
        sign_request(&mut parts, &self.access_key, &self.secret_key, purpose, now);
        Ok(Request::from_parts(parts, body))
    }
}

/// Returns the region in a host name of AWS, or else the usual default.
fn region_of(host: &str) -> &str {
    let rest = host.strip_prefix("sqs.").unwrap_or_default();
    rest.split_once(".amazonaws.")
        .map_or("us-east-1", |(region, _)| region)
}

/// Counts the entries before the first one that the response does not list as stored.
fn stored_prefix(xml: &Element, batch_len: usize) -> usize {
    let entries = xml.find_all(&["SendMessageBatchResultEntry"]).into_iter();
    let stored: Vec<usize> = entries
        .filter_map(|entry| entry.find("Id")?.parse().ok())
        .collect();
    (1..=batch_len).take_while(|id| stored.contains(id)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_entry_ends_the_acknowledged_prefix() {
        let xml = "<SendMessageBatchResultEntry><Id>3</Id></SendMessageBatchResultEntry>\
                   <BatchResultErrorEntry><Id>2</Id></BatchResultErrorEntry>\
                   <SendMessageBatchResultEntry><MessageId>2</MessageId><Id>1</Id></SendMessageBatchResultEntry>";
        let stored = |xml: &str| stored_prefix(&Reply::parse(xml.as_bytes()).document, 3);
        assert_eq!(stored(xml), 1);
        assert_eq!(stored("<html>Welcome</html>"), 0);
    }

    #[test]
    fn region_is_taken_only_from_hosts_of_aws() {
        assert_eq!(region_of("sqs.eu-west-1.amazonaws.com"), "eu-west-1");
        assert_eq!(region_of("sqs.example.com"), "us-east-1");
    }
}
