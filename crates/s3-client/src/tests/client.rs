//! Tests of retries, timeouts and walks against a transport with scripted responses.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{Mutex, timer_now};
use cairn_types::outcome::Outcome;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use http::{HeaderValue, Method, StatusCode};

use crate::{
    ByteStream, Cause, Client, Listing, ListingKind, Marker, Object, Request, Response, Retries,
    Transport, Walker, promptly,
};

const OBJECT: Object<'static> = Object::new("b", "k");

/// Transport that returns prepared responses in order, and afterwards none.
struct Script {
    responses: Mutex<VecDeque<Response>>,
    /// Path and query of each request so far.
    targets: Mutex<Vec<String>>,
}

impl Script {
    fn client(responses: impl IntoIterator<Item = Response>) -> (Arc<Self>, Client) {
        let script = Arc::new(Self {
            responses: Mutex::new(responses.into_iter().collect()),
            targets: Mutex::new(Vec::new()),
        });
        let client = Client::new(Arc::<Self>::clone(&script));
        (script, client)
    }
}

impl Transport for Script {
    fn send(&self, request: Request, _: usize) -> BoxFuture<'_, Result<Response, Cause>> {
        let request = request.into_http(HeaderValue::from_static("host")).unwrap();
        self.targets.lock().push(request.uri().to_string());
        let response = self.responses.lock().pop_front();
        Box::pin(async move {
            match response {
                Some(response) => Ok(response),
                None => std::future::pending().await,
            }
        })
    }

    fn upload(
        &self,
        request: Request,
        _: u64,
        body: ByteStream,
        limit: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        Box::pin(async move {
            body.count().await;
            self.send(request, limit).await
        })
    }

    /// Returns the next prepared status, and afterwards a body that never arrives.
    fn download(&self, _: Request) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
        let mut response = http::Response::new(stream::pending().boxed());
        if let Some(prepared) = self.responses.lock().pop_front() {
            *response.status_mut() = prepared.status;
            *response.body_mut() = stream::iter([Ok(prepared.body)]).boxed();
        }
        Box::pin(async { Ok(response) })
    }
}

fn response(status: u16, body: &'static str) -> Response {
    Response {
        status: StatusCode::from_u16(status).unwrap(),
        body: body.into(),
        ..Response::default()
    }
}

#[tokio::test(start_paused = true)]
async fn write_is_refused_only_if_no_attempt_can_have_had_an_effect() {
    for (statuses, outcome) in [
        (vec![403], Outcome::Refused),
        (vec![501], Outcome::Refused),
        (vec![500, 412], Outcome::Unknown),
        (vec![503, 429, 500], Outcome::Unknown),
    ] {
        let (script, client) = Script::client(statuses.iter().map(|status| response(*status, "")));
        let client = client.for_background_work();
        let error = client.send(OBJECT.put()).await.unwrap_err();
        assert_eq!(error.outcome(), outcome, "{statuses:?}");
        assert_eq!(script.targets.lock().len(), statuses.len());
    }
}

#[tokio::test]
async fn error_with_the_status_200_fails_a_write_but_may_be_the_content_of_an_object() {
    let late = || response(200, "<Error><Code>SlowDown</Code></Error>");
    let (_, client) = Script::client([late(), late()]);
    let error = client.send(OBJECT.put()).await.unwrap_err();
    assert_eq!(error.rejection().unwrap().code, "SlowDown");
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert!(client.send(OBJECT.get()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn waiting_for_rate_limits_repeats_no_other_failure() {
    let mut limited = response(503, "");
    let reason = HeaderValue::from_static("rate-limit");
    limited.headers.insert("x-cairn-reason", reason);
    let (script, client) = Script::client([limited.clone(), limited, response(503, "")]);
    let client = client.with_retries(Retries::RateLimits);
    assert!(client.send(OBJECT.put()).await.is_err());
    assert_eq!(script.targets.lock().len(), 3);
}

fn slow_down(retry_after: Option<&'static str>) -> Response {
    let mut response = response(503, "<Error><Code>SlowDown</Code></Error>");
    let date = HeaderValue::from_static("Sun, 06 Nov 1994 08:49:00 GMT");
    response.headers.insert("date", date);
    if let Some(text) = retry_after {
        let value = HeaderValue::from_static(text);
        response.headers.insert("retry-after", value);
    }
    response
}

/// Returns a patient client whose server fails `count` times, and then succeeds.
fn patient(failure: Response, count: usize) -> Client {
    let failures = std::iter::repeat_n(failure, count);
    let (_, client) = Script::client(failures.chain([response(200, "")]));
    client.with_retries(Retries::Patient)
}

#[tokio::test(start_paused = true)]
async fn patient_client_waits_for_a_server_that_throttles_but_not_for_a_dead_one() {
    let dated = slow_down(Some("Sun, 06 Nov 1994 08:49:30 GMT"));
    for (failure, count, is_sent, seconds) in [
        (slow_down(Some("3")), 1, true, 3..4),
        (slow_down(Some("120")), 1, true, 120..121),
        (dated, 1, true, 30..31),
        (slow_down(None), 12, true, 60..90),
        (response(429, ""), 12, true, 60..90),
        (slow_down(None), 100, false, 90..101),
        (slow_down(Some("3600")), 1, false, 0..1),
        (response(503, "<html>no server</html>"), 3, false, 1..2),
    ] {
        let started = timer_now();
        let sent = patient(failure.clone(), count).send(OBJECT.put()).await;
        let waited = (timer_now() - started).as_secs();
        assert_eq!(sent.is_ok(), is_sent, "{failure:?}");
        assert!(seconds.contains(&waited), "{waited} s for {failure:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn streams_outlast_throttling_too_but_no_person_waits_for_its_end() {
    let client = || patient(slow_down(None), 12);
    let open = || async { Ok::<ByteStream, io::Error>(stream::empty().boxed()) };
    assert!(client().upload_from(OBJECT.put(), 0, open).await.is_ok());
    assert!(client().download(OBJECT.get()).await.is_ok());

    let started = timer_now();
    let error = promptly(client().send(OBJECT.get())).await.unwrap_err();
    assert!(error.is_throttling());
    assert!(timer_now() - started < Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn timeout_ends_a_stalled_transfer_but_not_a_slow_one() {
    let (_, client) = Script::client([response(200, "")]);
    let client = client.with_timeout(Duration::from_secs(10));
    let slow = || {
        let piece = |_| async {
            tokio::time::sleep(Duration::from_secs(9)).await;
            Ok::<_, io::Error>(Bytes::from_static(b"1"))
        };
        stream::iter(0..5).then(piece).boxed()
    };
    assert!(client.upload(OBJECT.put(), 5, slow()).await.is_ok());
    let unanswered = client.upload(OBJECT.put(), 5, slow()).await.unwrap_err();
    assert!(matches!(unanswered.cause, Cause::TimedOut));
    let unanswered = client.send(OBJECT.request(Method::POST)).await.unwrap_err();
    assert!(matches!(unanswered.cause, Cause::TimedOut));
    let mut body = client.download(OBJECT.get()).await.unwrap().into_body();
    let stalled = body.try_next().await.unwrap_err();
    assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
}

#[tokio::test]
async fn walker_continues_each_kind_of_listing_by_its_own_marker() {
    let first = "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>\
        <Contents><Key>k</Key><Size>1</Size></Contents></ListBucketResult>";
    let first_versions = "<IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker>\
        <NextVersionIdMarker>v</NextVersionIdMarker>";
    for (kind, first, continued) in [
        (ListingKind::Objects, first, "&continuation-token=t"),
        (ListingKind::ObjectsV1, first, "&marker=k"),
        (
            ListingKind::Versions,
            first_versions,
            "&key-marker=k&version-id-marker=v",
        ),
    ] {
        let last = "<IsTruncated>false</IsTruncated>";
        let (script, client) = Script::client([response(200, first), response(200, last)]);
        let mut walker = Walker::new(&client, Listing::new("b", kind), Marker::default());
        while walker.next_page().await.unwrap().is_some() {}
        let targets = script.targets.lock();
        assert_eq!(targets.len(), 2);
        assert_eq!(targets[1], format!("{}{continued}", targets[0]));
    }
}
