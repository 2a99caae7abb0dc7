//! Connections over a simulated distance, in paused time.

use std::time::Duration;

use h2::RecvStream;
use h2::client::SendRequest;
use http::Response;
use http_body_util::BodyExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex, split};
use tokio::sync::{mpsc, watch};

use super::*;
use crate::listen::Holder;
use crate::rate_limit::RateClass;

const MIB: usize = 1 << 20;
const ROUND_TRIP: Duration = Duration::from_millis(100);

/// Passes bytes on after half a round trip, without a limit on their rate.
async fn delay(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    let (sender, mut in_flight) = mpsc::channel(1 << 16);
    let read = async move {
        let mut buffer = vec![0; MIB];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            let piece = (timer_now() + ROUND_TRIP / 2, buffer[..len].to_vec());
            sender.send(piece).await.unwrap();
        }
    };
    let write = async {
        while let Some((due, bytes)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            // The receiver may have closed the connection.
            let _ = to.write_all(&bytes).await;
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(read, write);
}

/// Serves a connection. The path of a request selects whether its body is read with or without a right, discarded,
/// or left waiting.
async fn serve(stream: DuplexStream, windows: Windows, tasks: Tasks) {
    let activity = Arc::new(ConnectionActivity::default());
    let (_shutdown_sender, shutdown) = watch::channel(());
    let requests = Arc::new(ConnectionUse::unlimited());
    let start = |request: Request<ReceivedBody>, mut reply: SendResponse<Bytes>| {
        let requests = Arc::clone(&requests);
        let active = ActiveRequest::start(&activity);
        tasks.spawn("stream", async move {
            let (head, mut body) = request.into_parts();
            match head.uri.path() {
                "/wait" => std::future::pending().await,
                "/discard" => body.stop_counting(),
                "/unsigned" => {}
                _ => {
                    let holder = Holder::of_signer(&0, &0);
                    requests.admit(holder, RateClass::Data).await.unwrap();
                }
            }
            while body.frame().await.transpose().unwrap().is_some() {}
            reply.send_response(Response::new(()), true).unwrap();
            drop(active);
        });
    };
    let served = accept_requests(stream, windows, &activity, &requests, shutdown, start).await;
    served.unwrap();
}

async fn connect(is_proxy: bool, memory: &WindowMemory, tasks: &Tasks) -> SendRequest<Bytes> {
    let (client, near) = duplex(MIB);
    let (far, server) = duplex(MIB);
    let (from_client, to_client) = split(near);
    let (from_server, to_server) = split(far);
    tasks.spawn("up", delay(from_client, to_server));
    tasks.spawn("down", delay(from_server, to_client));
    let windows = Windows::new(is_proxy, memory.clone());
    tasks.spawn("server", serve(server, windows, tasks.clone()));
    let (sender, connection) = h2::client::handshake(client).await.unwrap();
    tasks.spawn("client", async move { drop(connection.await) });
    sender
}

/// Uploads `len` bytes, and returns the number of round trips until the response.
async fn upload(sender: &SendRequest<Bytes>, path: &str, len: usize) -> u128 {
    let started_at = timer_now();
    let request = Request::put(format!("http://host{path}")).body(()).unwrap();
    let mut sender = sender.clone().ready().await.unwrap();
    let (response, mut body) = sender.send_request(request, false).unwrap();
    body.send_data(vec![0; len].into(), true).unwrap();
    response.await.unwrap();
    (timer_now() - started_at).as_millis() / ROUND_TRIP.as_millis()
}

#[tokio::test(start_paused = true)]
async fn windows_grow_only_for_bytes_that_are_used_and_within_the_memory() {
    for (memory_bytes, path, trips) in [
        (64 << 30, "/read", 1..12),
        (64 << 30, "/discard", 64..130),
        (512 << 20, "/read", 64..130),
    ] {
        let tasks = Tasks::new();
        let sender = connect(false, &WindowMemory::new(memory_bytes), &tasks).await;
        let counted = upload(&sender, path, 16 * MIB).await;
        assert!(trips.contains(&counted), "{path}: {counted}");
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_uploads_do_not_block_others_before_or_after_growth() {
    for (is_proxy, waiting_count, memory_bytes) in [
        (false, 3, 0),
        (false, 3, 1 << 30),
        (false, 8, 64 << 30),
        (true, 20, 4 << 30),
    ] {
        let tasks = Tasks::new();
        let sender = connect(is_proxy, &WindowMemory::new(memory_bytes), &tasks).await;
        upload(&sender, "/read", 4 * MIB).await;
        for _ in 0..waiting_count {
            let sender = sender.clone();
            tasks.spawn("waiting", async move {
                upload(&sender, "/wait", 5 * MIB).await;
            });
        }
        tokio::time::sleep(10 * ROUND_TRIP).await;
        let trips = tokio::time::timeout(HEAD_TIMEOUT, upload(&sender, "/read", 4 * MIB)).await;
        assert!(trips.is_ok(), "{is_proxy} {memory_bytes}");
    }
}

#[tokio::test(start_paused = true)]
async fn uploads_take_no_memory_until_one_has_shown_a_right() {
    let tasks = Tasks::new();
    let memory = WindowMemory::new(64 << 30);
    let total_len = memory.free_len();
    let sender = connect(false, &memory, &tasks).await;
    for path in ["/wait"; 8].into_iter().chain(["/unsigned"]) {
        let sender = sender.clone();
        tasks.spawn("waiting", async move {
            upload(&sender, path, MIB).await;
        });
    }
    tokio::time::sleep(10 * ROUND_TRIP).await;
    assert_eq!(memory.free_len(), total_len);
    assert!(upload(&sender, "/read", 1_000).await < 5);
}

#[tokio::test(start_paused = true)]
async fn connection_without_uploads_ends_once_it_holds_scarce_memory() {
    let tasks = Tasks::new();
    let memory = WindowMemory::new(1 << 30);
    let total_len = memory.free_len();
    let mut senders = Vec::new();
    for _ in 0..6 {
        let sender = connect(false, &memory, &tasks).await;
        upload(&sender, "/read", 4 * MIB).await;
        senders.push(sender);
    }
    assert!((1..total_len / 2).contains(&memory.free_len()));
    // Requests without a body keep the connections from becoming idle.
    for _ in 0..6 {
        tokio::time::sleep(HEAD_TIMEOUT / 2).await;
        for sender in &mut senders {
            let request = Request::get("http://host/read").body(()).unwrap();
            if let Ok((response, _)) = sender.send_request(request, true) {
                drop(response.await);
            }
        }
    }
    assert!((total_len / 2..total_len).contains(&memory.free_len()));
    tokio::time::sleep(3 * HEAD_TIMEOUT).await;
    assert_eq!(memory.free_len(), total_len);
}

#[tokio::test(start_paused = true)]
async fn connection_of_a_silent_client_ends() {
    for opening in [&b""[..], &[PREFACE, b"\0\0\0\x04\0\0\0\0\0"].concat()] {
        let (mut client, server) = duplex(4096);
        client.write_all(opening).await.unwrap();
        let windows = Windows::new(false, WindowMemory::new(0));
        let ended =
            tokio::time::timeout(2 * HEAD_TIMEOUT, serve(server, windows, Tasks::new())).await;
        assert!(ended.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn displaced_or_silent_client_gets_a_goaway_without_an_error() {
    for is_displaced in [false, true] {
        let (mut client, server) = duplex(4096);
        let opening = [PREFACE, b"\0\0\0\x04\0\0\0\0\0"].concat();
        client.write_all(&opening).await.unwrap();
        let requests = ConnectionUse::unlimited();
        if is_displaced {
            requests.displace();
        }
        let windows = Windows::new(false, WindowMemory::new(0));
        let activity = ConnectionActivity::default();
        let (_sender, shutdown) = watch::channel(());
        let began_at = timer_now();
        let run = accept_requests(server, windows, &activity, &requests, shutdown, |_, _| {});
        run.await.unwrap();
        assert_eq!(timer_now() == began_at, is_displaced);
        let mut frames = Vec::new();
        client.read_to_end(&mut frames).await.unwrap();
        let goaway = [&[0, 0, 8, 7][..], &[0; 13]].concat();
        assert!(frames.ends_with(&goaway), "{frames:?}");
    }
}

#[test]
fn running_request_excuses_a_missing_reply_to_a_ping() {
    let activity = Arc::new(ConnectionActivity::default());
    let upload = ActiveRequest::start(&activity);
    assert!(activity.excuses_silence());
    drop(upload);
    assert!(!activity.excuses_silence());
    let _long_copy = activity.watch(ResponseBody::of_work(futures::stream::pending()));
    assert!(activity.excuses_silence());
}

#[tokio::test(start_paused = true)]
async fn ping_may_wait_behind_a_download_but_not_behind_a_quiet_stream_of_events() {
    for (len, is_sending_in_a_pause) in [(100, false), (MIB, true)] {
        let activity = ConnectionActivity::default();
        let chunks = futures::stream::iter([Ok(Bytes::from(vec![7_u8; len]))]);
        let chunks = futures::StreamExt::chain(chunks, futures::stream::pending());
        let mut body = activity.watch(ResponseBody::of_unknown_len(chunks));
        assert!(body.frame().await.is_some());
        assert!(activity.excuses_silence());
        assert!(futures::poll!(body.frame()).is_pending());
        assert_eq!(activity.excuses_silence(), is_sending_in_a_pause);
        tokio::time::advance(PROGRESS_TIMEOUT).await;
        assert!(!activity.excuses_silence());
    }
}

#[test]
fn connection_is_busy_until_its_response_is_dropped() {
    let activity = ConnectionActivity::default();
    assert_eq!(activity.idle_request_count(), Some(0));
    let body = activity.watch(ResponseBody::full(vec![7_u8; 100]));
    assert_eq!(activity.idle_request_count(), None);
    drop(body);
    assert_eq!(activity.idle_request_count(), Some(0));
}

/// Starts downloads of 1 MiB on one connection. Returns their bodies, and the number of responses that have ended.
async fn start_downloads<const COUNT: usize>(
    tasks: &Tasks,
    stream_window: u32,
    denied_after: Duration,
) -> ([RecvStream; COUNT], watch::Receiver<usize>) {
    let (client, server) = duplex(MIB);
    let (report, ended_count) = watch::channel(0);
    let stream_tasks = tasks.clone();
    tasks.spawn("server", async move {
        let mut connection = h2::server::handshake(server).await.unwrap();
        while let Some(Ok((_request, reply))) = connection.accept().await {
            let report = report.clone();
            stream_tasks.spawn("stream", async move {
                let denial = Box::pin(tokio::time::sleep(denied_after));
                let content = ResponseBody::full(vec![7_u8; MIB]).with_denial(denial);
                let body = ConnectionActivity::default().watch(content);
                let now = cairn_types::time::Timestamp::default();
                drop(response::send(reply, Response::new(body), now).await);
                report.send_modify(|count| *count += 1);
            });
        }
    });
    let mut settings = h2::client::Builder::new();
    settings.initial_window_size(stream_window);
    settings.initial_connection_window_size(4 * stream_window);
    let (mut sender, connection) = settings.handshake::<_, Bytes>(client).await.unwrap();
    tasks.spawn("client", async move { drop(connection.await) });
    let mut bodies = Vec::new();
    for _ in 0..COUNT {
        sender = sender.ready().await.unwrap();
        let request = Request::get("http://host/").body(()).unwrap();
        let (response, _upload) = sender.send_request(request, true).unwrap();
        bodies.push(response.await.unwrap().into_body());
    }
    (bodies.try_into().unwrap(), ended_count)
}

/// Reads at least `len` bytes or to the end, with a pause for each KiB. Returns the number of bytes.
async fn download(body: &mut RecvStream, len: usize, pause: Duration) -> Result<usize, h2::Error> {
    let mut total_len = 0;
    while total_len < len
        && let Some(piece) = body.data().await
    {
        let piece_len = piece?.len();
        total_len += piece_len;
        tokio::time::sleep(pause * u32::try_from(piece_len >> 10).unwrap()).await;
        body.flow_control().release_capacity(piece_len)?;
    }
    Ok(total_len)
}

#[tokio::test(start_paused = true)]
async fn response_lasts_until_its_last_bytes_fit_into_the_window() {
    let tasks = Tasks::new();
    let ([mut body], ended_count) = start_downloads(&tasks, 65_535, Duration::from_hours(1)).await;
    let first = download(&mut body, MIB - (96 << 10), Duration::ZERO).await;

    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(*ended_count.borrow(), 0);

    let rest = download(&mut body, usize::MAX, Duration::ZERO).await;
    assert_eq!(first.unwrap() + rest.unwrap(), MIB);
    assert_eq!(*ended_count.borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn response_lasts_until_the_socket_has_taken_it() {
    let (mut client, server) = duplex(4096);
    let settings = b"\0\0\0\x04\0\0\0\0\0";
    let get = b"\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84";
    let opening = [PREFACE, settings, get].concat();
    client.write_all(&opening).await.unwrap();
    let mut connection = h2::server::handshake(server).await.unwrap();
    let (_request, reply) = connection.accept().await.unwrap().unwrap();
    let tasks = Tasks::new();
    tasks.spawn("server", async move { drop(connection.accept().await) });
    // This fits into the client's window, but not into the socket.
    let body = ConnectionActivity::default().watch(ResponseBody::full(vec![7_u8; 60_000]));
    let now = cairn_types::time::Timestamp::default();
    let mut send = pin!(response::send(reply, Response::new(body), now));

    assert!(tokio::time::timeout(HEAD_TIMEOUT, &mut send).await.is_err());

    tasks.spawn("client", async move {
        drop(tokio::io::copy(&mut client, &mut tokio::io::sink()).await);
    });
    send.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn unread_response_is_reset_while_a_slow_one_goes_on() {
    let tasks = Tasks::new();
    let ([mut unread, mut slow], ended_count) =
        start_downloads(&tasks, 65_535, Duration::from_hours(1)).await;
    let second = Duration::from_secs(1);

    let first = download(&mut slow, 128 << 10, second).await;
    assert_eq!(*ended_count.borrow(), 1);
    let rest = download(&mut slow, usize::MAX, second).await;
    assert_eq!(first.unwrap() + rest.unwrap(), MIB);

    let error = download(&mut unread, usize::MAX, Duration::ZERO).await;
    assert_eq!(error.unwrap_err().reason(), Some(Reason::INTERNAL_ERROR));
}

#[tokio::test(start_paused = true)]
async fn denial_ends_a_response_that_waits_for_its_client() {
    let tasks = Tasks::new();
    let second = Duration::from_secs(1);
    let ([mut body], ended_count) = start_downloads(&tasks, 65_535, second).await;

    tokio::time::sleep(2 * second).await;

    assert_eq!(*ended_count.borrow(), 1);
    let error = download(&mut body, usize::MAX, Duration::ZERO).await;
    assert_eq!(error.unwrap_err().reason(), Some(Reason::INTERNAL_ERROR));
}

#[tokio::test(start_paused = true)]
async fn downloads_share_the_window_of_their_connection() {
    let tasks = Tasks::new();
    let (mut bodies, _) = start_downloads::<16>(&tasks, 256 << 10, Duration::from_hours(1)).await;
    // A link of 20 KiB a second, for all of them.
    let link = tokio::sync::Mutex::new(());
    let downloads = bodies.iter_mut().map(async |body| {
        while let Some(piece) = body.data().await {
            let len = piece.unwrap().len();
            let _turn = link.lock().await;
            let pause = Duration::from_millis(50) * u32::try_from(len >> 10).unwrap();
            tokio::time::sleep(pause).await;
            body.flow_control().release_capacity(len).unwrap();
        }
        body.is_end_stream()
    });
    assert_eq!(futures::future::join_all(downloads).await, [true; 16]);
}
