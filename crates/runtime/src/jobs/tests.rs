//! Timing and records of jobs, on a paused clock.

use cairn_types::time::Timestamp;
use futures::FutureExt;

use super::*;
use crate::{ManualClock, Metrics, Tasks};

const SECOND: Duration = Duration::from_secs(1);

/// Groups that have changed at every third check.
#[derive(Default)]
struct RareChanges {
    checks: u32,
    is_marked: bool,
}

impl WatchedGroups for RareChanges {
    fn needs_run(&mut self) -> impl Future<Output = bool> + Send {
        self.checks += 1;
        ready(std::mem::take(&mut self.is_marked) || self.checks.is_multiple_of(3))
    }

    fn mark_changed(&mut self) {
        self.is_marked = true;
    }
}

fn job_with_pause(name: &'static str) -> Job {
    Job::new(name, Interval::Pause(10 * SECOND), NoGroups, DiskNeed::None)
}

fn broken() -> JobResult {
    Err("broken".into())
}

/// Performs one run with this result, without its function.
async fn perform(job: &mut Job, result: JobResult) {
    let started = job.begin_run(pending()).await;
    assert!(job.end_run(started, result).is_continue());
}

/// Repeats a job with a function that gets the number of its run, and returns the seconds before each of `count` runs.
async fn waits<G: WatchedGroups>(
    job: Job<G>,
    count: usize,
    work: fn(usize, &mut Run<G>) -> JobResult,
) -> Vec<u64> {
    let mut waits = Vec::new();
    job.repeat((&mut waits, timer_now()), |(waits, ended), run| {
        Box::pin(async move {
            if waits.len() == count {
                return Ok(Outcome::Finished);
            }
            waits.push((timer_now() - *ended).as_secs());
            *ended = timer_now();
            work(waits.len(), run)
        })
    })
    .await;
    waits
}

#[test]
fn failure_has_its_part_and_its_causes() {
    #[derive(Debug, thiserror::Error)]
    #[error("list freed blobs")]
    struct Outer(#[source] std::io::Error);

    let failure = Failure::of("group 1", Outer(std::io::Error::other("no leader")));
    assert_eq!(failure.message, "group 1: list freed blobs: no leader");
}

#[tokio::test(start_paused = true)]
async fn changes_of_the_wait_apply_once() {
    let waits = waits(job_with_pause("test").at_once(), 7, |number, run| {
        match number {
            2 => run.wait_next(Interval::Pause(3 * SECOND)),
            3 => run.wait_at_least(25 * SECOND),
            4 => run.wait_at_least(SECOND),
            5 => return broken(),
            _ => {}
        }
        Ok(Outcome::Done)
    });
    assert_eq!(waits.await, [0, 10, 3, 25, 10, 10, 10]);
}

#[tokio::test(start_paused = true)]
async fn beat_does_not_move_with_the_length_of_a_run() {
    let mut job = Job::new(
        "test",
        Interval::Beat(10 * SECOND),
        NoGroups,
        DiskNeed::None,
    );
    // The first beats of a process count from the clock of whichever test came first.
    sleep(Duration::from_hours(1)).await;
    perform(&mut job, Ok(Outcome::Done)).await;
    sleep(Duration::from_millis(3_500)).await;
    assert_eq!(waits(job, 1, |_, _| Ok(Outcome::Done)).await, [6]);
}

#[tokio::test(start_paused = true)]
async fn backoff_grows_with_failures_and_ends_with_a_success() {
    let job = job_with_pause("test").with_backoff(Backoff::new(SECOND, 4 * SECOND));
    let waits = waits(job, 8, |number, _| match number {
        6 => Ok(Outcome::Done),
        _ => broken(),
    });
    assert_eq!(waits.await, [10, 1, 2, 4, 4, 4, 10, 1]);
}

#[tokio::test(start_paused = true)]
async fn unchanged_groups_leave_out_runs_unless_the_last_one_failed() {
    let interval = Interval::Pause(10 * SECOND);
    let job = Job::new("test", interval, RareChanges::default(), DiskNeed::None);
    let waits = waits(job, 3, |number, _| match number {
        1 => broken(),
        _ => Ok(Outcome::Done),
    });
    assert_eq!(waits.await, [30, 10, 20]);
}

#[tokio::test(start_paused = true)]
async fn event_ends_the_wait_early() {
    let start = timer_now();
    job_with_pause("test")
        .repeat_or_wake(
            (),
            |()| Box::pin(sleep(2 * SECOND)),
            |(), _| Box::pin(ready(Ok(Outcome::Finished))),
        )
        .await;
    job_with_pause("test")
        .repeat_locally(
            async || sleep(3 * SECOND).await,
            async |_| Ok(Outcome::Finished),
        )
        .await;
    assert_eq!((timer_now() - start).as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn only_jobs_that_need_the_disks_wait_while_they_sleep() {
    let job = |disks| Job::new("test", Interval::NONE, NoGroups, disks);
    let is_due = |disks| job(disks).begin_run(pending()).now_or_never().is_some();
    let needs = [DiskNeed::None, DiskNeed::Awake, DiskNeed::KeptAwake];
    disk_sleep::set_asleep(true);
    assert_eq!(needs.map(is_due), [true, false, false]);
    disk_sleep::set_asleep(false);
    assert_eq!(needs.map(is_due), [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn failure_lasts_after_the_grace_and_until_a_success() {
    let scenario = async {
        let mut job = job_with_pause("scrub");
        let mut explained = job_with_pause("back up").with_own_finding();
        for _ in 0..LASTING_RUNS_MIN {
            perform(&mut job, broken()).await;
            perform(&mut explained, broken()).await;
        }
        assert_eq!(lasting_failures(), []);

        sleep(FAILURE_GRACE).await;
        perform(&mut job, broken()).await;
        perform(&mut job, Ok(Outcome::NotDue)).await;
        perform(&mut explained, broken()).await;
        let expected = LastingFailure {
            job: "scrub".to_owned(),
            error: "broken".to_owned(),
        };
        assert_eq!(lasting_failures(), [expected]);

        perform(&mut job, Ok(Outcome::Done)).await;
        perform(&mut job, broken()).await;
        assert_eq!(lasting_failures(), []);
    };
    Tasks::new().with_jobs(scenario).await;
}

/// Lets runs fail until the failure of the job lasts.
async fn fail_for_long(job: &mut Job) {
    perform(job, broken()).await;
    sleep(FAILURE_GRACE).await;
    for _ in 1..LASTING_RUNS_MIN {
        perform(job, broken()).await;
    }
    assert_eq!(lasting_failures().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn failure_with_its_own_finding_is_listed_but_does_not_last() {
    let scenario = async {
        let mut job = job_with_pause("sweep");
        fail_for_long(&mut job).await;

        let explained = Failure::of("tier", Failure::from("down").with_own_finding());
        for _ in 0..100 {
            perform(&mut job, Err(explained.clone())).await;
            assert_eq!(lasting_failures(), []);
        }
        assert!(list()[0].is_failing);

        for _ in 0..LASTING_RUNS_MIN {
            perform(&mut job, broken()).await;
        }
        assert_eq!(lasting_failures(), []);
    };
    Tasks::new().with_jobs(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn lasting_failure_is_left_out_while_a_run_gets_much_further() {
    let scenario = async {
        let mut job = job_with_pause("count");
        fail_for_long(&mut job).await;

        let started = job.begin_run(pending()).await;
        assert_eq!(lasting_failures().len(), 1);
        sleep(30 * RECOVERY_INTERVAL).await;
        assert_eq!(lasting_failures(), []);
        assert!(job.end_run(started, broken()).is_continue());
        assert_eq!(lasting_failures().len(), 1);

        // A run that takes about as long as the failed one proves nothing.
        job.begin_run(pending()).await;
        sleep(35 * RECOVERY_INTERVAL).await;
        assert_eq!(lasting_failures().len(), 1);
    };
    Tasks::new().with_jobs(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn long_backoff_is_cut_short_once_the_failure_lasts() {
    let job = job_with_pause("test").with_retry_delay(3_600 * SECOND);
    let waits = waits(job, 4, |_, _| broken()).await;
    assert_eq!(waits[..3], [10, 3_600, 3_600]);
    assert!(waits[3] <= 60, "{waits:?}");
}

#[tokio::test(start_paused = true)]
async fn rare_job_is_repeated_soon_once_three_runs_have_failed() {
    let job = Job::new(
        "test",
        Interval::Pause(3_600 * SECOND),
        NoGroups,
        DiskNeed::None,
    );
    let waits = waits(job, 5, |number, _| match number {
        4 => Ok(Outcome::Done),
        _ => broken(),
    })
    .await;
    let is_soon: Vec<_> = waits.iter().map(|wait| *wait <= 60).collect();
    assert_eq!(is_soon, [false, false, false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn process_lists_its_own_jobs_with_their_last_runs_and_errors() {
    let clock = ManualClock::new(Timestamp::from_millis(1_000));
    let metrics = Metrics::new();
    let tasks = Tasks::for_process(clock.clone(), metrics.clone());
    let declare = async { [job_with_pause("scrub"), job_with_pause("scrub")] };
    let [mut first, mut second] = tasks.child().with_jobs(declare).await;
    let jobs = async || tasks.with_jobs(async { list() }).await;
    assert_eq!(jobs().await[0].last_run_ms, None);
    assert_eq!(Tasks::new().with_jobs(async { list() }).await, []);

    perform(&mut first, broken()).await;
    clock.advance(SECOND);
    perform(&mut second, Ok(Outcome::Done)).await;
    perform(&mut first, Ok(Outcome::NotDue)).await;
    let error = JobError {
        time_ms: 1_000,
        message: "broken".to_owned(),
    };
    let expected = JobStatus {
        name: "scrub".to_owned(),
        interval_ms: 10_000,
        is_failing: true,
        runs: 2,
        failures: 1,
        last_run_ms: Some(2_000),
        last_error: Some(error.clone()),
        ..JobStatus::default()
    };
    assert_eq!(jobs().await, [expected]);
    let text = metrics.render();
    assert!(text.contains("cairn_job_runs_total{name=\"scrub\"} 2\n"));
    assert!(text.contains("cairn_job_failures_total{name=\"scrub\"} 1\n"));

    perform(&mut first, Ok(Outcome::Done)).await;
    let recovered = jobs().await.remove(0);
    assert!(!recovered.is_failing);
    assert_eq!(recovered.last_error, Some(error));
    perform(&mut first, broken()).await;
    perform(&mut first, Ok(Outcome::StandBy)).await;
    let follower = jobs().await.remove(0);
    assert_eq!((follower.is_failing, follower.runs), (false, 4));
    drop((first, second));
    assert_eq!(jobs().await, []);
}
