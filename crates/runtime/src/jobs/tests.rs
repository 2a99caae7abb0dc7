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

/// Performs a run with this result, and returns the seconds for which the runner has waited.
async fn wait_of<G: WatchedGroups>(job: &mut Job<G>, result: Result<(), &str>) -> u64 {
    let start = timer_now();
    let work = ready(result.map_err(std::io::Error::other));
    assert_eq!(job.run(work).await.is_ok(), result.is_ok());
    (timer_now() - start).as_secs()
}

#[tokio::test(start_paused = true)]
async fn failure_is_recorded_with_its_causes() {
    #[derive(Debug, thiserror::Error)]
    #[error("list freed blobs")]
    struct Outer(#[source] std::io::Error);

    let mut job = job_with_pause("test");
    let mut run = job.due().await;
    let work = ready(Err::<(), _>(Outer(std::io::Error::other("no leader"))));
    run.perform(work).await.unwrap_err();
    assert!(matches!(&run.outcome, Outcome::Failed(text) if text == "list freed blobs: no leader"));
}

#[tokio::test(start_paused = true)]
async fn changes_of_the_wait_apply_once() {
    let mut job = job_with_pause("test").at_once();
    assert_eq!(wait_of(&mut job, Ok(())).await, 0);
    assert_eq!(wait_of(&mut job, Ok(())).await, 10);
    job.wait_next(Interval::Pause(3 * SECOND));
    assert_eq!(wait_of(&mut job, Ok(())).await, 3);
    job.wait_at_least(25 * SECOND);
    assert_eq!(wait_of(&mut job, Ok(())).await, 25);
    job.wait_at_least(SECOND);
    assert_eq!(wait_of(&mut job, Err("broken")).await, 10);
    assert_eq!(wait_of(&mut job, Ok(())).await, 10, "there is no backoff");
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
    drop(job.due().await);
    sleep(Duration::from_millis(3_500)).await;
    assert_eq!(wait_of(&mut job, Ok(())).await, 6);
}

#[tokio::test(start_paused = true)]
async fn backoff_grows_with_failures_and_ends_with_a_success() {
    let backoff = Backoff::new(SECOND, 4 * SECOND);
    let mut job = job_with_pause("test").with_backoff(backoff);
    for expected in [10, 1, 2, 4, 4] {
        assert_eq!(wait_of(&mut job, Err("broken")).await, expected);
    }
    assert_eq!(wait_of(&mut job, Ok(())).await, 4);
    assert_eq!(wait_of(&mut job, Err("broken")).await, 10);
    assert_eq!(wait_of(&mut job, Ok(())).await, 1);
}

#[tokio::test(start_paused = true)]
async fn unchanged_groups_leave_out_runs_unless_the_last_one_failed() {
    let interval = Interval::Pause(10 * SECOND);
    let mut job = Job::new("test", interval, RareChanges::default(), DiskNeed::None);
    assert_eq!(wait_of(&mut job, Err("broken")).await, 30);
    assert_eq!(wait_of(&mut job, Ok(())).await, 10);
    assert_eq!(wait_of(&mut job, Ok(())).await, 20);
}

#[tokio::test(start_paused = true)]
async fn event_ends_the_wait_early() {
    let mut job = job_with_pause("test");
    let start = timer_now();
    drop(job.due_or(sleep(2 * SECOND)).await);
    assert_eq!((timer_now() - start).as_secs(), 2);
}

#[tokio::test(start_paused = true)]
async fn only_jobs_that_need_the_disks_wait_while_they_sleep() {
    let job = |disks| Job::new("test", Interval::NONE, NoGroups, disks);
    let is_due = |disks| job(disks).due().now_or_never().is_some();
    let needs = [DiskNeed::None, DiskNeed::Awake, DiskNeed::KeptAwake];
    disk_sleep::set_asleep(true);
    assert_eq!(needs.map(is_due), [true, false, false]);
    disk_sleep::set_asleep(false);
    assert_eq!(needs.map(is_due), [true; 3]);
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

    wait_of(&mut first, Err("broken")).await;
    clock.advance(SECOND);
    wait_of(&mut second, Ok(())).await;
    first.due().await.skip();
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

    wait_of(&mut first, Ok(())).await;
    let recovered = jobs().await.remove(0);
    assert!(!recovered.is_failing);
    assert_eq!(recovered.last_error, Some(error));
    wait_of(&mut first, Err("broken")).await;
    first.due().await.stand_by();
    let follower = jobs().await.remove(0);
    assert_eq!((follower.is_failing, follower.runs), (false, 4));
    drop((first, second));
    assert_eq!(jobs().await, []);
}
