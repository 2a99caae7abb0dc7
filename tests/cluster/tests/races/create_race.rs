//! Race of several writers that create the same key with `If-None-Match: *`, and the check of its result.

use std::sync::Arc;
use std::time::Instant;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::{Outcome, S3Client, SendResult, outcome};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use super::PAUSE_AFTER_REFUSAL;
use crate::fixture::TIMEOUT;
use crate::traffic::reason;

/// Method by which a writer creates the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteMethod {
    /// One `PUT` request with the whole body.
    Put,
    /// Completion of a multipart upload whose only part is already uploaded.
    Parts,
}

/// Key and writers of a race.
#[derive(Clone, Debug)]
pub(super) struct CreateRace {
    pub(super) bucket: String,
    pub(super) key: String,
    /// Whether the bucket is versioned.
    pub(super) is_versioned: bool,
    /// Methods that the writers use in turn.
    pub(super) methods: &'static [WriteMethod],
    /// Body length of the first writer; each further body is one byte longer.
    pub(super) len_bytes: u64,
    pub(super) writers: usize,
}

/// Result of a writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WriteResult {
    /// The write succeeded.
    Won(ObjectIdentity),
    /// `PreconditionFailed`: the object exists.
    PreconditionFailed,
    /// `ConditionalRequestConflict`: another write is in progress.
    Conflict,
    /// Another failure that certainly had no effect.
    Refused(String),
    /// The outcome is unknown: the write may still take effect.
    Unknown(String),
}

/// ETag and version id of an object, as returned to its writer and to readers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectIdentity {
    pub(super) etag: String,
    pub(super) version: Option<String>,
}

/// Object that readers get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredObject {
    /// Writer of the body.
    pub(super) writer: usize,
    pub(super) written: ObjectIdentity,
}

impl CreateRace {
    /// Starts all writers at the same time, each with the next client, and returns their results.
    pub(super) async fn run(&self, clients: &[S3Client]) -> Vec<WriteResult> {
        let start = Arc::new(Barrier::new(self.writers));
        let mut writers = JoinSet::new();
        for writer in 0..self.writers {
            let race = self.clone();
            let start = Arc::clone(&start);
            let client = clients[writer % clients.len()].clone();
            writers.spawn(async move {
                let request = race.prepare(&client, writer).await;
                start.wait().await;
                let result = match request {
                    Some(request) => classify(&client.send(request).await),
                    None => WriteResult::Refused("no upload".to_owned()),
                };
                (writer, result)
            });
        }
        let mut results = writers.join_all().await;
        results.sort_by_key(|(writer, _)| *writer);
        results.into_iter().map(|(_, result)| result).collect()
    }

    /// Reads the object through all clients, and returns an error if they get different objects.
    pub(super) async fn read(&self, clients: &[S3Client]) -> Result<Option<StoredObject>, String> {
        let mut all = Vec::new();
        for client in clients {
            all.push(self.read_through(client).await?);
        }
        let found = all.pop().ok_or("no client")?;
        if all.iter().any(|other| *other != found) {
            return Err(format!("gateways differ: {all:?}, and {found:?}"));
        }
        Ok(found)
    }

    /// Prepares the conditional request of a writer; `None` if its upload failed.
    async fn prepare(&self, client: &S3Client, writer: usize) -> Option<Request> {
        let body = self.body(writer).bytes();
        let request = match self.methods[writer % self.methods.len()] {
            WriteMethod::Put => Request::key("PUT", &self.bucket, &self.key).body(body),
            WriteMethod::Parts => {
                let parts = [body];
                let upload = client.upload_parts(&self.bucket, &self.key, &parts);
                let (upload, document) = upload.await.ok()?;
                let complete = Request::key("POST", &self.bucket, &self.key);
                complete.query("uploadId", upload).body(document)
            }
        };
        Some(request.header("if-none-match", "*"))
    }

    async fn read_through(&self, client: &S3Client) -> Result<Option<StoredObject>, String> {
        let sent = until_complete(|| client.get(&self.bucket, &self.key)).await?;
        let found = match sent.status {
            404 => None,
            _ => Some(StoredObject {
                writer: self.writer_of(&sent.body)?,
                written: ObjectIdentity {
                    etag: sent.header("etag").unwrap_or_default().to_owned(),
                    version: sent.header("x-amz-version-id").map(str::to_owned),
                },
            }),
        };
        if self.is_versioned {
            self.check_versions(client, found.as_ref()).await?;
        }
        Ok(found)
    }

    /// Checks that the key has at most one version. A second version would mean that two writers won. Reads
    /// of the key would not show this, because they return only the newest version.
    async fn check_versions(
        &self,
        client: &S3Client,
        found: Option<&StoredObject>,
    ) -> Result<(), String> {
        let request = Request::new("GET", format!("/{}", self.bucket))
            .query("versions", "")
            .query("prefix", &self.key);
        let listed = until_complete(|| client.send(request.clone())).await?;
        let versions = xml::texts(&listed.body, "VersionId");
        let expected: Vec<String> = found
            .and_then(|found| found.written.version.clone())
            .into_iter()
            .collect();
        if versions == expected {
            Ok(())
        } else {
            Err(format!("versions {versions:?} instead of {expected:?}"))
        }
    }

    fn body(&self, writer: usize) -> Pattern {
        let number = u64::try_from(writer).unwrap();
        let name = format!("{}/{}", self.bucket, self.key);
        Pattern::of(&name, number, self.len_bytes + number)
    }

    /// Identifies the writer that sent a body. Each writer's body has a unique length and content.
    fn writer_of(&self, body: &[u8]) -> Result<usize, String> {
        let len = body.len();
        let first = usize::try_from(self.len_bytes).unwrap();
        let writer = len.checked_sub(first);
        let writer = writer.filter(|writer| *writer < self.writers);
        let writer = writer.ok_or_else(|| format!("no writer has a body of {len} bytes"))?;
        match self.body(writer).check(0, body) {
            Ok(()) => Ok(writer),
            Err(mismatch) => Err(format!(
                "length of the body of writer {writer}, but {mismatch}"
            )),
        }
    }
}

/// Repeats a request until it gets a complete response with status 200 or 404.
async fn until_complete<Sending>(send: impl Fn() -> Sending) -> Result<Response, String>
where
    Sending: Future<Output = SendResult>,
{
    let started = Instant::now();
    loop {
        let result = send().await;
        match result {
            Ok(response) if matches!(response.status, 200 | 404) => return Ok(response),
            _ if started.elapsed() > TIMEOUT => return Err(format!("read: {}", reason(&result))),
            _ => tokio::time::sleep(PAUSE_AFTER_REFUSAL).await,
        }
    }
}

/// Classifies the response to a writer.
fn classify(sent: &SendResult) -> WriteResult {
    match (outcome(sent), sent) {
        (Outcome::Done, Ok(response)) => {
            let in_document = || xml::text(&response.body, "ETag");
            let etag = response.header("etag").map(str::to_owned);
            WriteResult::Won(ObjectIdentity {
                etag: etag.or_else(in_document).unwrap_or_default(),
                version: response.header("x-amz-version-id").map(str::to_owned),
            })
        }
        (Outcome::Refused, Ok(response)) => match (response.status, response.code().as_deref()) {
            (412, Some("PreconditionFailed")) => WriteResult::PreconditionFailed,
            (409, Some("ConditionalRequestConflict")) => WriteResult::Conflict,
            _ => WriteResult::Refused(reason(sent)),
        },
        (Outcome::Refused, _) => WriteResult::Refused(reason(sent)),
        _ => WriteResult::Unknown(reason(sent)),
    }
}

/// Compares the results of the writers with the object that readers get.
///
/// # Errors
/// - Several writers won.
/// - A writer won, but readers get another object or none.
/// - No writer won, but readers get the object of a writer that was refused.
/// - A writer failed with `PreconditionFailed`, but there is no object.
pub(super) fn check_results(
    results: &[WriteResult],
    found: Option<&StoredObject>,
) -> Result<(), String> {
    let winners: Vec<(usize, &ObjectIdentity)> = results
        .iter()
        .enumerate()
        .filter_map(|(writer, result)| match result {
            WriteResult::Won(written) => Some((writer, written)),
            _ => None,
        })
        .collect();
    match (winners.as_slice(), found) {
        ([(winner, told)], Some(found)) if *winner == found.writer => {
            if **told == found.written {
                return Ok(());
            }
            Err(format!(
                "winner got {told:?}, readers get {:?}",
                found.written
            ))
        }
        ([(winner, _)], found) => Err(format!("writer {winner} won, but readers get {found:?}")),
        ([], None) if results.contains(&WriteResult::PreconditionFailed) => {
            Err("precondition failed without an object".to_owned())
        }
        ([], None) => Ok(()),
        ([], Some(found)) => match &results[found.writer] {
            WriteResult::Unknown(_) => Ok(()),
            result => Err(format!(
                "readers get {found:?}, whose writer got {result:?}"
            )),
        },
        (winners, _) => Err(format!("{} winners: {winners:?}", winners.len())),
    }
}

/// Like [`check_results`], for a race without failures: one writer must win, and all others must lose to it.
///
/// # Errors
/// If [`check_results`] fails, if there is no winner, or if a writer failed for another reason than the race.
pub(super) fn check_undisturbed_results(
    results: &[WriteResult],
    found: Option<&StoredObject>,
) -> Result<(), String> {
    check_results(results, found)?;
    let mut others = results
        .iter()
        .filter(|result| matches!(result, WriteResult::Refused(_) | WriteResult::Unknown(_)));
    match (others.next(), found) {
        (Some(other), _) => Err(format!("unexpected failure {other:?}")),
        (None, None) => Err("no winner".to_owned()),
        (None, Some(_)) => Ok(()),
    }
}

#[test]
fn invalid_race_results_are_detected() {
    let written = |name: &str| ObjectIdentity {
        etag: name.to_owned(),
        version: None,
    };
    let won = |name| WriteResult::Won(written(name));
    let unknown = || WriteResult::Unknown("connection broke".to_owned());
    let lost = || WriteResult::PreconditionFailed;
    let refused = || WriteResult::Refused("503".to_owned());
    let found = |writer, name| StoredObject {
        writer,
        written: written(name),
    };
    let valid = [
        (
            vec![lost(), won("b"), WriteResult::Conflict],
            Some(found(1, "b")),
        ),
        (vec![unknown(), won("b"), refused()], Some(found(1, "b"))),
        (vec![unknown(), lost(), unknown()], Some(found(2, "c"))),
        (vec![unknown(), refused(), WriteResult::Conflict], None),
    ];
    for (results, found) in &valid {
        assert_eq!(
            check_results(results, found.as_ref()),
            Ok(()),
            "{results:?}"
        );
    }
    let invalid = [
        (vec![won("a"), won("b")], Some(found(1, "b")), "winners"),
        (vec![won("a"), lost()], None, "won"),
        (vec![won("a"), unknown()], Some(found(1, "b")), "won"),
        (vec![won("a"), lost()], Some(found(0, "b")), "winner got"),
        (
            vec![refused(), unknown()],
            Some(found(0, "a")),
            "whose writer",
        ),
        (vec![lost(), unknown()], Some(found(0, "a")), "whose writer"),
        (vec![lost(), unknown()], None, "precondition failed"),
    ];
    for (results, found, word) in &invalid {
        let error = check_results(results, found.as_ref()).unwrap_err();
        assert!(error.contains(word), "{results:?}: {error}");
    }
    assert_eq!(
        check_undisturbed_results(&valid[0].0, valid[0].1.as_ref()),
        Ok(())
    );
    for (results, found) in &valid[1..] {
        assert!(check_undisturbed_results(results, found.as_ref()).is_err());
    }
    assert!(check_undisturbed_results(&[WriteResult::Conflict], None).is_err());
}

#[test]
fn writer_is_identified_by_complete_body_only() {
    let race = CreateRace {
        bucket: "bucket".to_owned(),
        key: "key".to_owned(),
        is_versioned: false,
        methods: &[WriteMethod::Put],
        len_bytes: 100,
        writers: 3,
    };
    let mut body = race.body(2).bytes().to_vec();
    assert_eq!(race.writer_of(&body), Ok(2));
    body[101] ^= 1;
    assert!(race.writer_of(&body).is_err());
    assert!(race.writer_of(&body[..99]).is_err());
    assert!(race.writer_of(&race.body(3).bytes()).is_err());
}
