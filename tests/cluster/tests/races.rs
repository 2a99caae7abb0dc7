//! Concurrent clients of the same key:
//!
//! - Only one conditional create succeeds.
//! - No counter update is lost or counted twice.
//! - No reader gets a mixture of two bodies.

mod counter;
mod create_race;
mod letters;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use self::counter::Counter;
use self::create_race::{
    CreateRace, StoredObject, WriteMethod, WriteResult, check_results, check_undisturbed_results,
};
use self::letters::{ClientCounts, Letters};
use crate::fixture::{
    KIB, STANDARD_CLUSTER, TIMEOUT, create_buckets, runtime, short_or_full, start_cluster,
};

/// Number of rounds if `CAIRN_TEST_ROUNDS` is not set; `make races` sets it. Each kind of race occurs once in 20.
const DEFAULT_ROUNDS: usize = 20;
const WRITERS: usize = 64;
const COUNTERS: usize = 16;
/// Number of buckets. They are spread over the data groups, so that the loss of a leader affects only some of
/// them.
const BUCKETS: usize = 8;
/// Maximum pause between a kill and the restart. The pauses vary, so that a new leader is elected before,
/// after or while the old one restarts.
const MAX_PAUSE_MS: u64 = 2_000;
/// Delay after a refused request, because the next attempt would probably be refused, too.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(50);

#[test]
fn conditional_create_by_64_writers_has_one_winner() {
    let mut rng = Rng::from_environment("races");
    let runtime = runtime();
    let cluster = start_cluster("races", &STANDARD_CLUSTER);
    let clients = cluster.clients();
    let buckets = race_buckets(&runtime, &cluster);
    let mut conflicts = 0;
    let started = Instant::now();
    for round in 0..rounds() {
        let race = race(&buckets, round, &mut rng);
        let results = runtime.block_on(race.run(&clients));
        let found = runtime.block_on(race.read(&clients));
        let found = found.unwrap_or_else(|error| panic!("round {round}, {race:?}: {error}"));
        if let Err(error) = check_undisturbed_results(&results, found.as_ref()) {
            panic!("round {round}, {race:?}: {error}: {results:?}");
        }
        conflicts += results
            .iter()
            .filter(|result| **result == WriteResult::Conflict)
            .count();
    }
    println!(
        "races: {} rounds of {WRITERS} writers in {:.1?}, {conflicts} times 409",
        rounds(),
        started.elapsed()
    );

    let counter = Counter::start(&runtime, &buckets[0], &clients, COUNTERS);
    let has_counted = wait::until(timeout(), || counter.acknowledged() >= rounds());
    let (tally, last) = counter.stop(&runtime);
    println!(
        "races: {COUNTERS} clients counted to {last}, and {} times others were faster",
        tally.lost
    );
    assert!(has_counted, "{tally:?}");
    assert_eq!(tally.violations, Vec::<String>::new());
    assert!(tally.failures.is_empty(), "{:?}", tally.failures);
    let acknowledged = u64::try_from(tally.acknowledged.len()).unwrap();
    assert_eq!(acknowledged, last, "acknowledged, and counted");
    assert!(tally.lost > 0, "there were no concurrent updates");
    cluster.finish(&[]);
}

#[test]
fn conditional_create_has_one_winner_while_leaders_and_gateways_are_killed() {
    let mut rng = Rng::from_environment("races with kills");
    let runtime = runtime();
    let cluster = start_cluster("race-deaths", &STANDARD_CLUSTER);
    let clients = cluster.clients();
    let buckets = race_buckets(&runtime, &cluster);
    let counter = Counter::start(&runtime, &buckets[0], &clients, COUNTERS);
    let background_races = BackgroundRaces::start(&runtime, &clients, &buckets, rng.fork());

    let rounds_per_kill = short_or_full(5, 15);
    let kills = rounds().div_ceil(rounds_per_kill).max(4);
    for kill in 0..kills {
        // Killing a gateway also closes its connections, so that writers get no response.
        let victim = match kill % 3 {
            2 => rng
                .choose(&cluster.description().names(Role::Gateway))
                .clone(),
            _ => most_leading(&cluster),
        };
        let pause = Duration::from_millis(rng.below(MAX_PAUSE_MS));
        let gap = cluster.kill_and_restart(&victim, pause);
        println!("race-deaths: {victim} was unavailable for {gap:.1?}");
        background_races.wait_for_rounds((kill + 1) * rounds_per_kill);
    }
    cluster.wait_until_writable();
    let over = background_races.stop(&runtime);
    let (tally, last) = counter.stop(&runtime);
    report_results(&over);
    println!(
        "race-deaths: counted to {last}, lost {}, {:?}",
        tally.lost, tally.failures
    );
    assert_eq!(tally.violations, Vec::<String>::new());
    assert!(over.len() >= kills * rounds_per_kill, "too few rounds");
    check_again(&runtime, &clients, &over);
    cluster.finish(&[]);
}

/// Returns the process that leads the most groups.
fn most_leading(cluster: &Cluster) -> String {
    let status = cluster.status();
    let led = status.led();
    let most = led.iter().max_by_key(|(_, groups)| groups.len());
    let (leader, _) = most.expect("every group has a leader");
    (*leader).to_owned()
}

#[test]
fn readers_never_get_mixture_of_two_bodies() {
    let mut rng = Rng::from_environment("torn reads");
    let runtime = runtime();
    // This test uses a longer read grace than the others, because some of its readers pause for a while.
    let arguments = [
        &STANDARD_CLUSTER[..],
        &["--set", "storage.read_grace_ms=3000"],
    ]
    .concat();
    let cluster = start_cluster("torn-reads", &arguments);
    let bucket = create_buckets(&runtime, &cluster, "letters", 1).remove(0);
    let counts = ClientCounts {
        writers: 3,
        readers: 4,
        in_ranges: 4,
        overtaken: 2,
    };
    let letters = Letters::start(&runtime, &bucket, &cluster.clients(), &mut rng, counts);
    let goal = u64::try_from(rounds()).unwrap();
    let enough = wait::until(timeout(), || {
        let seen = letters.seen();
        let least = [seen.writes, seen.whole, seen.joined * 2, seen.changed];
        let is_invalid = !seen.violations.is_empty();
        is_invalid || least.iter().all(|count| *count >= goal) && seen.overtaken * 10 >= goal
    });
    let seen = letters.stop(&runtime);
    println!("torn-reads: {seen:?}");
    assert_eq!(seen.violations, Vec::<String>::new());
    assert!(enough, "too few requests for a meaningful result");
    assert!(seen.failures.is_empty(), "{:?}", seen.failures);
    cluster.finish(&[]);
}

/// Races that run in the background until they are stopped.
struct BackgroundRaces {
    shared: Arc<BackgroundState>,
    task: JoinHandle<()>,
}

struct BackgroundState {
    stops: AtomicBool,
    over: Mutex<Vec<FinishedRace>>,
}

/// A finished race, with the result of each writer and the object that was stored in the end.
struct FinishedRace {
    race: CreateRace,
    results: Vec<WriteResult>,
    found: Option<StoredObject>,
}

impl BackgroundRaces {
    fn start(runtime: &Runtime, clients: &[S3Client], buckets: &[String], mut rng: Rng) -> Self {
        let shared = Arc::new(BackgroundState {
            stops: AtomicBool::new(false),
            over: Mutex::default(),
        });
        let running = Arc::clone(&shared);
        let clients = clients.to_vec();
        let buckets = buckets.to_vec();
        let task = runtime.spawn(async move {
            for round in 0.. {
                if running.stops.load(Ordering::Relaxed) {
                    return;
                }
                let race = race(&buckets, round, &mut rng);
                let results = race.run(&clients).await;
                let found = race.read(&clients).await;
                let judged =
                    found.and_then(|found| check_results(&results, found.as_ref()).map(|()| found));
                let found = judged.unwrap_or_else(|error| {
                    panic!("round {round}, {race:?}: {error}: {results:?}")
                });
                running.over.lock().unwrap().push(FinishedRace {
                    race,
                    results,
                    found,
                });
            }
        });
        Self { shared, task }
    }

    /// Waits until `count` races are finished.
    #[track_caller]
    fn wait_for_rounds(&self, count: usize) {
        let over = || self.shared.over.lock().unwrap().len();
        let enough = wait::until(TIMEOUT, || over() >= count || self.task.is_finished());
        assert!(enough, "{} of {count} rounds", over());
        // An invalid result ends the task with a panic.
        assert!(!self.task.is_finished(), "a race had an invalid result");
    }

    fn stop(self, runtime: &Runtime) -> Vec<FinishedRace> {
        self.shared.stops.store(true, Ordering::Relaxed);
        runtime.block_on(self.task).unwrap();
        std::mem::take(&mut *self.shared.over.lock().unwrap())
    }
}

/// Returns the race to run in a round. Most objects are small; others are stored in shards or uploaded in
/// parts. Some buckets are versioned.
fn race(buckets: &[String], round: usize, rng: &mut Rng) -> CreateRace {
    let methods: &[WriteMethod] = match round % 20 {
        7 => &[WriteMethod::Parts],
        17 => &[WriteMethod::Put, WriteMethod::Parts],
        _ => &[WriteMethod::Put],
    };
    let len_bytes = match round % 20 {
        3 | 17 => 300 * KIB,
        7 => 20 * KIB,
        _ => 100,
    };
    let number = usize::try_from(rng.below(u64::try_from(buckets.len()).unwrap())).unwrap();
    CreateRace {
        bucket: buckets[number].clone(),
        key: format!("race/{round:06}"),
        is_versioned: is_versioned(number),
        methods,
        len_bytes,
        writers: WRITERS,
    }
}

/// Creates buckets for the races, some of them versioned.
fn race_buckets(runtime: &Runtime, cluster: &Cluster) -> Vec<String> {
    let buckets = create_buckets(runtime, cluster, "races", BUCKETS);
    let client = crate::fixture::first_client(cluster);
    for (number, bucket) in buckets.iter().enumerate() {
        if is_versioned(number) {
            let enable = Request::new("PUT", format!("/{bucket}"))
                .query("versioning", "")
                .body(
                    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
                );
            let enabled = runtime.block_on(client.send(enable)).unwrap();
            assert_eq!(enabled.status, 200, "{}", enabled.text());
        }
    }
    buckets
}

fn is_versioned(number: usize) -> bool {
    number % 4 == 1
}

/// Reads all keys again. A missing object may have appeared, because a write of unknown outcome can take
/// effect later. An existing object must not have changed.
fn check_again(runtime: &Runtime, clients: &[S3Client], over: &[FinishedRace]) {
    let mut late = 0;
    for FinishedRace {
        race,
        results,
        found,
    } in over
    {
        let again = runtime.block_on(race.read(clients));
        let again = again.unwrap_or_else(|error| panic!("{race:?}: {error}"));
        if again == *found {
            continue;
        }
        assert_eq!(*found, None, "{race:?}: replaced by {again:?}");
        if let Err(error) = check_results(results, again.as_ref()) {
            panic!("{race:?}: {error}: {results:?}");
        }
        late += 1;
    }
    println!(
        "race-deaths: {} keys were read again, {late} were written late",
        over.len()
    );
}

fn report_results(over: &[FinishedRace]) {
    let count = |is_such: fn(&WriteResult) -> bool| {
        let results = over.iter().flat_map(|over| &over.results);
        results.filter(|result| is_such(result)).count()
    };
    println!(
        "race-deaths: {} rounds: {} won, {} late, {} conflicts, {} refused, {} unknown",
        over.len(),
        count(|result| matches!(result, WriteResult::Won(_))),
        count(|result| *result == WriteResult::PreconditionFailed),
        count(|result| *result == WriteResult::Conflict),
        count(|result| matches!(result, WriteResult::Refused(_))),
        count(|result| matches!(result, WriteResult::Unknown(_))),
    );
}

fn rounds() -> usize {
    let given = std::env::var("CAIRN_TEST_ROUNDS").ok();
    given
        .and_then(|text| text.parse().ok())
        .unwrap_or(DEFAULT_ROUNDS)
}

/// Returns the timeout for all rounds together: [`TIMEOUT`] plus one second per round.
fn timeout() -> Duration {
    TIMEOUT + Duration::from_secs(1) * u32::try_from(rounds()).unwrap()
}
