//! Tests of the recorder as a whole, with a manual clock.

use cairn_runtime::phases::{Phase, Timing};
use cairn_runtime::{Clock, ManualClock};
use cairn_types::time::Timestamp;

use super::*;

const SECOND_US: u64 = 1_000_000;
const MINUTE: Duration = Duration::from_mins(1);

const ONE_REQUEST: Usage = Usage {
    requests: 1,
    errors: 0,
    received_bytes: 0,
    sent_bytes: 0,
    time_us: 0,
};

impl RunningRequest for RequestRecord {
    fn progress(&self) -> Option<RequestRecord> {
        Some(self.clone())
    }

    fn with_usage(&self, count: &mut dyn FnMut(&UsageNames<'_>, &Usage)) {
        count(&UsageNames::default(), &ONE_REQUEST);
    }
}

fn recorder() -> (Recorder, Arc<ManualClock>) {
    let clock = ManualClock::new(Timestamp::from_millis(3_600_000));
    (Recorder::new(clock.clone(), Duration::from_secs(1)), clock)
}

/// Returns a request that has waited for this many seconds in all, in many short stretches.
fn request(id: &str, phase: Phase, seconds: u64) -> RequestRecord {
    let time_us = |wanted| u64::from(phase == wanted) * seconds * SECOND_US;
    let phases = Phases {
        client_us: time_us(Phase::Client),
        disks_us: time_us(Phase::Disks),
        idle_us: time_us(Phase::Idle),
        ..Phases::default()
    };
    RequestRecord {
        request_id: Some(id.to_owned()),
        status: Some(200),
        timing: Timing {
            phases,
            latest: Some(phase),
            ..Timing::default()
        },
        ..RequestRecord::default()
    }
}

fn fail(recorder: &Recorder, status: u16, code: &'static str, text: &str) {
    let record = RequestRecord {
        request_id: Some(text.to_owned()),
        error: Some(code),
        key: Some(text.to_owned()),
        ..RequestRecord::default()
    };
    recorder.record(&record, FailureCause::new(status, code, text, None));
}

fn count(recorder: &Recorder, clock: &ManualClock, user: &str, client: &str) {
    let names = UsageNames {
        user: Some(user),
        bucket: Some("photos"),
        client: client.parse().ok(),
    };
    let registration = recorder.begin(Weak::<RequestRecord>::new(), clock.monotonic());
    recorder.end(&registration, clock.monotonic(), Some((names, ONE_REQUEST)));
}

fn requests(list: &[Busy]) -> Vec<(&str, u64)> {
    let rows = list.iter();
    rows.map(|busy| (&*busy.name, busy.usage.requests))
        .collect()
}

#[test]
fn transfers_polls_and_slow_clients_do_not_displace_slow_requests() {
    let (recorder, _) = recorder();
    recorder.record(&request("SLOW", Phase::Disks, 6), None);
    let transfer = RequestRecord {
        sent_bytes: 5 << 30,
        ..request("transfer", Phase::Disks, 60)
    };
    for _ in 0..300 {
        recorder.record(&transfer, None);
        recorder.record(&request("poll", Phase::Idle, 20), None);
        recorder.record(&request("modem", Phase::Client, 20), None);
    }
    let slow = recorder.kept().into_iter().filter(|kept| kept.is_slow);
    assert_eq!(slow.count(), 1);
    assert_eq!(recorder.find("slow").unwrap().duration_us, 6 * SECOND_US);
    assert!(!recorder.find("modem").unwrap().is_slow);
    assert_eq!(recorder.find("poll"), None);

    let mut stalled = transfer;
    stalled.timing.stall_us = 2 * SECOND_US;
    assert!(slow::is_slow(&stalled, recorder.slow_threshold()));
}

#[test]
fn full_list_keeps_the_newest_and_the_slowest_requests() {
    let (recorder, _) = recorder();
    recorder.record(&request("slowest", Phase::Disks, 30), None);
    for number in 0..1000 {
        recorder.record(&request(&number.to_string(), Phase::Disks, 2), None);
    }
    assert_eq!(recorder.kept().len(), slow::SLOW_MAX);
    for (id, is_kept) in [("slowest", true), ("900", true), ("0", false)] {
        assert_eq!(recorder.find(id).is_some(), is_kept, "{id}");
    }
}

#[test]
fn errors_of_clients_do_not_displace_those_of_the_server() {
    let (recorder, _) = recorder();
    fail(&recorder, 503, "ServiceUnavailable", "no leader");
    for number in 1..=300 {
        fail(&recorder, 403, "AccessDenied", &number.to_string());
    }
    fail(&recorder, 404, "NoSuchKey", "ordinary");
    let listed = recorder.failures();
    assert_eq!(listed.len(), 101);
    assert_eq!(listed[0].message, "300");
    assert_eq!(listed[100].message, "no leader");
    assert_eq!(recorder.kept().len(), 1);
    assert_eq!(recorder.find("300").unwrap().error.unwrap(), "AccessDenied");
}

#[test]
fn signature_is_removed_from_every_text() {
    let (recorder, _) = recorder();
    let mut trace = recorder.subscribe(TraceFilter::default()).unwrap();
    let text = "key?X-Amz-Signature=s3cr3t";
    let record = RequestRecord {
        path: text.to_owned(),
        key: Some(text.to_owned()),
        query: Some("X-Amz-Signature=s3cr3t".to_owned()),
        ..RequestRecord::default()
    };
    recorder.record(&record, FailureCause::new(403, "AccessDenied", text, None));
    let shown = format!("{:?} {:?}", recorder.failures(), trace.try_next().unwrap());
    assert!(
        shown.contains("key?") && !shown.contains("s3cr3t"),
        "{shown}"
    );
}

#[test]
fn subscribers_and_their_queues_are_limited() {
    let (recorder, _) = recorder();
    let subscribe = || recorder.subscribe(TraceFilter::default());
    let mut first = subscribe().unwrap();
    for _ in 0..subscription::QUEUE_LEN + 5 {
        recorder.record(&request("fast", Phase::Disks, 0), None);
    }
    assert_eq!([first.take_dropped(), first.take_dropped()], [5, 0]);
    let queued = std::iter::from_fn(|| first.try_next());
    assert_eq!(queued.count(), subscription::QUEUE_LEN);

    let others: Vec<_> = std::iter::from_fn(|| subscribe().ok()).collect();
    assert_eq!(others.len() + 1, SUBSCRIBERS_MAX);
    drop((first, others));
    assert!(!recorder.needs_record(&Phases::default()));
}

#[test]
fn hung_request_is_visible_until_it_ends() {
    let (recorder, clock) = recorder();
    let hung = Arc::new(request("hung", Phase::Disks, 2));
    let poll = Arc::new(request("poll", Phase::Idle, 2));
    let begin = |record: &Arc<RequestRecord>| {
        let weak = Arc::downgrade(record);
        recorder.begin(weak, clock.monotonic())
    };
    let registration = begin(&hung);
    let _polling = begin(&poll);
    assert_eq!(recorder.running(), []);

    clock.advance(Duration::from_secs(2));
    let found = recorder.find("hung").unwrap();
    assert!(found.is_running && found.is_slow);
    assert_eq!(found.waiting_for, Some(Phase::Disks));
    assert_eq!(recorder.running(), [found]);
    assert_eq!(recorder.busiest(MINUTE).total.requests, 2);
    recorder.end(&registration, clock.monotonic(), None);
    assert_eq!(recorder.running(), []);
}

#[test]
fn busiest_cover_the_window_and_are_merged_by_name() {
    let (recorder, clock) = recorder();
    count(&recorder, &clock, "ann", "192.0.2.1");
    clock.advance(5 * MINUTE);
    count(&recorder, &clock, "bob", "2001:db8::1");
    count(&recorder, &clock, "bob", "2001:db8::2");

    let mut busiest = recorder.busiest(MINUTE);
    assert_eq!(requests(&busiest.users), [("bob", 2)]);
    assert_eq!(requests(&busiest.addresses), [("2001:db8::/64", 2)]);
    assert_eq!(busiest.since_ms, 64 * 60_000);
    busiest.merge(recorder.busiest(Duration::MAX));
    assert_eq!(requests(&busiest.users), [("bob", 4), ("ann", 1)]);
    assert_eq!(requests(&busiest.buckets), [("photos", 5)]);
    assert_eq!(busiest.since_ms, 60 * 60_000);

    clock.advance(BUSIEST_WINDOW_MAX + MINUTE);
    assert_eq!(recorder.busiest(Duration::MAX).total, Usage::default());
}
