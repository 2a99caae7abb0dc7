//! A test run, which makes calls until it reaches the requested number or the server and the model disagree.

use std::collections::VecDeque;
use std::fmt;
use std::fmt::Write as _;
use std::io;
use std::time::{Duration, Instant};

use cairn_cluster_tests::description::Description;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::rng::{Rng, random_seed};
use cairn_dev_tests::xml;

use crate::call::{Call, Difference, FollowUp};
use crate::calls::list_objects::ListObjects;
use crate::calls::list_versions::ListVersions;
use crate::calls::read_object::ReadObject;
use crate::gateways::Gateways;
use crate::model::{Model, Stage};
use crate::plan;

/// Maximum number of concurrent calls.
const MAX_CONCURRENT: usize = 4;
/// Maximum number of listings whose next pages are requested between other calls.
const MAX_PENDING_LISTINGS: usize = 3;
/// Number of earlier calls in the report of a disagreement.
const RECENT_CALLS: usize = 12;
/// Interval between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum length of a call in the report.
const MAX_LINE_CHARS: usize = 600;
/// Maximum number of retries of a call that certainly had no effect.
const MAX_RETRIES: usize = 5;
/// Duration after which an unknown outcome is attributed to a slow machine rather than to a bug in the
/// cluster. The run then continues with new buckets.
const SLOW_TIMEOUT: Duration = Duration::from_secs(5);

/// Settings of a run.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Number of calls.
    pub steps: u64,
    /// Seed of all random choices: the same seed makes the same calls, except for bucket names and for ids
    /// that the server chooses.
    pub seed: u64,
    /// Whether to print every call.
    pub traces: bool,
}

/// Result of a successful run.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Number of calls made.
    pub steps: u64,
    /// Duration of the run.
    pub elapsed: Duration,
    /// Number of retries of failed calls that certainly had no effect.
    pub retries: u64,
    /// Number of times that the run started over with new buckets. It does so when the cluster has not
    /// reported the outcome of a call in time.
    pub restarts: u64,
    /// Number of versions at the end, all of which were read.
    pub versions: usize,
}

/// Difference between the server and the model, or a missing response.
#[derive(Debug)]
pub struct Disagreement {
    step: u64,
    seed: u64,
    call: String,
    problem: Box<Problem>,
    before: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("{0}")]
    Difference(#[from] Difference),
    #[error("no response: {0}")]
    Transport(#[from] io::Error),
}

/// Action that a response calls for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reaction {
    /// Compare the response with the model.
    Check,
    /// Send the call again, as any client does.
    Retry,
    /// Continue with new buckets, because the contents of the old ones are unknown.
    StartOver,
}

/// State of a run.
#[derive(Debug)]
pub(crate) struct Run {
    settings: Settings,
    rng: Rng,
    pub(crate) model: Model,
    gateways: Gateways,
    /// Listings with further pages.
    pending_listings: VecDeque<Box<dyn Call>>,
    recent_calls: VecDeque<String>,
    step: u64,
    retries: u64,
    restarts: u64,
    started: Instant,
    last_progress: Instant,
}

/// Makes calls through all gateways of a cluster and finally reads every version that must exist. Blocks.
///
/// # Errors
/// Returns the first difference, with the calls that led to it.
pub fn run(description: &Description, settings: Settings) -> Result<Summary, Disagreement> {
    let mut run = Run::new(Gateways::of(description), settings);
    run.advance(settings.steps)?;
    run.finish()
}

impl Run {
    pub(crate) fn new(gateways: Gateways, settings: Settings) -> Self {
        let now = Instant::now();
        Self {
            settings,
            rng: Rng::from_seed(settings.seed),
            model: Model::new(&random_bucket_prefix()),
            gateways,
            pending_listings: VecDeque::new(),
            recent_calls: VecDeque::new(),
            step: 0,
            retries: 0,
            restarts: 0,
            started: now,
            last_progress: now,
        }
    }

    /// Makes at least `steps` further random calls.
    pub(crate) fn advance(&mut self, steps: u64) -> Result<(), Disagreement> {
        let end = self.step + steps;
        while self.step < end {
            let calls = self.draw();
            self.perform(calls)?;
            self.print_progress();
        }
        Ok(())
    }

    /// Sends further calls to another server, which cannot continue the listings of the first.
    pub(crate) fn connect(&mut self, gateways: Gateways) {
        self.gateways = gateways;
        self.pending_listings.clear();
    }

    /// Reads every version that must exist, and returns the figures so far.
    pub(crate) fn finish(&mut self) -> Result<Summary, Disagreement> {
        let versions = self.read_all()?;
        Ok(Summary {
            steps: self.step,
            elapsed: self.started.elapsed(),
            retries: self.retries,
            restarts: self.restarts,
            versions,
        })
    }

    /// Chooses the next calls: the next page of a pending listing, one call, or several independent ones.
    fn draw(&mut self) -> Vec<Box<dyn Call>> {
        if !self.pending_listings.is_empty() && self.rng.below(4) == 0 {
            return self.pending_listings.pop_front().into_iter().collect();
        }
        let mut calls: Vec<Box<dyn Call>> = vec![plan::draw(&self.model, &mut self.rng)];
        if self.rng.below(8) > 0 {
            return calls;
        }
        for _ in 1..MAX_CONCURRENT {
            let call = plan::draw(&self.model, &mut self.rng);
            let access = call.access();
            if !calls.iter().any(|other| other.access().conflicts(&access)) {
                calls.push(call);
            }
        }
        calls
    }

    /// Makes calls concurrently through randomly chosen gateways and checks the responses, then makes their
    /// immediate follow-up calls.
    fn perform(&mut self, calls: Vec<Box<dyn Call>>) -> Result<(), Disagreement> {
        let mut follow_ups = self.exchange(calls)?;
        while let Some(call) = follow_ups.pop() {
            follow_ups.extend(self.exchange(vec![call])?);
        }
        Ok(())
    }

    fn exchange(&mut self, calls: Vec<Box<dyn Call>>) -> Result<Vec<Box<dyn Call>>, Disagreement> {
        let count = u64::try_from(self.gateways.count()).unwrap_or(u64::MAX);
        let mut requests = Vec::with_capacity(calls.len());
        for call in &calls {
            let gateway = usize::try_from(self.rng.below(count)).unwrap_or(0);
            requests.push((gateway, call.request()));
        }
        let numbers: Vec<usize> = requests.iter().map(|(gateway, _)| *gateway).collect();
        let sent = Instant::now();
        let responses = self.gateways.exchange(requests);
        let elapsed = sent.elapsed();
        let mut follow_ups = Vec::new();
        let concurrent = calls.len();
        for ((call, response), gateway) in calls.into_iter().zip(responses).zip(numbers) {
            self.step += 1;
            let line = format!("{} gateway-{}: {call:?}", self.step, gateway + 1);
            let Some(response) = self.settle(call.as_ref(), gateway, response, elapsed) else {
                self.start_over();
                return Ok(Vec::new());
            };
            let checked = match response {
                Ok(response) => {
                    let status_and_code = response.status_and_code();
                    let checked = call.check(&mut self.model, &response);
                    checked
                        .map_err(Problem::from)
                        .map(|next| (next, status_and_code))
                }
                Err(error) => Err(Problem::from(error)),
            };
            match checked {
                Ok((next, (status, code))) => {
                    self.log_call(&format!("{status} {code} {line}"), concurrent);
                    match next {
                        FollowUp::None => {}
                        FollowUp::Immediate(call) => follow_ups.push(call),
                        FollowUp::Deferred(call) => self.continue_later(call),
                    }
                }
                Err(problem) => return Err(self.disagreement(line, problem)),
            }
        }
        Ok(follow_ups)
    }

    /// Retries a call as far as its responses allow, and returns the last one; `None` if the run must start
    /// over. `elapsed` is the duration of the first attempt.
    fn settle(
        &mut self,
        call: &dyn Call,
        gateway: usize,
        mut response: io::Result<Response>,
        mut elapsed: Duration,
    ) -> Option<io::Result<Response>> {
        let method = call.request().method;
        let mut retries = 0;
        while let Ok(actual) = &response {
            match reaction(method, actual, elapsed) {
                Reaction::StartOver => return None,
                Reaction::Retry if retries < MAX_RETRIES => retries += 1,
                Reaction::Retry | Reaction::Check => break,
            }
            self.retries += 1;
            let sent = Instant::now();
            let mut responses = self.gateways.exchange(vec![(gateway, call.request())]);
            elapsed = sent.elapsed();
            response = responses.pop().unwrap_or(response);
        }
        Some(response)
    }

    /// Continues with new buckets, because the contents of the old ones are unknown.
    fn start_over(&mut self) {
        self.restarts += 1;
        self.use_new_buckets(self.model.stage);
        self.log_call(
            "--- the cluster was too slow to report an outcome: new buckets",
            1,
        );
    }

    pub(crate) fn use_new_buckets(&mut self, stage: Stage) {
        self.model = Model::new(&random_bucket_prefix());
        self.model.stage = stage;
        self.pending_listings.clear();
    }

    /// Queues the next page of a listing; drops the oldest listing when there are too many.
    fn continue_later(&mut self, call: Box<dyn Call>) {
        self.pending_listings.push_back(call);
        if self.pending_listings.len() > MAX_PENDING_LISTINGS {
            self.pending_listings.pop_front();
        }
    }

    fn log_call(&mut self, line: &str, concurrent: usize) {
        let mut line: String = line.chars().take(MAX_LINE_CHARS).collect();
        if concurrent > 1 {
            line.push_str(" (concurrent)");
        }
        if self.settings.traces {
            println!("{line}");
        }
        if self.recent_calls.len() == RECENT_CALLS {
            self.recent_calls.pop_front();
        }
        self.recent_calls.push_back(line);
    }

    fn disagreement(&mut self, call: String, problem: Problem) -> Disagreement {
        Disagreement {
            step: self.step,
            seed: self.settings.seed,
            call,
            problem: Box::new(problem),
            before: self.recent_calls.drain(..).collect(),
        }
    }

    /// Lists and reads all versions that the model contains.
    pub(crate) fn read_all(&mut self) -> Result<usize, Disagreement> {
        let buckets: Vec<String> = self.model.buckets.keys().cloned().collect();
        let mut count = 0;
        for bucket in buckets {
            self.perform(vec![Box::new(ListObjects::all(&bucket, 7))])?;
            self.perform(vec![Box::new(ListVersions::all(&bucket, 9))])?;
            let keys = self.model.buckets.get(&bucket).map(|bucket| &bucket.keys);
            let mut versions = Vec::new();
            for (key, stack) in keys.into_iter().flatten() {
                versions.extend(
                    stack
                        .iter()
                        .map(|version| (key.clone(), version.id.clone())),
                );
            }
            count += versions.len();
            for (key, version) in versions {
                let read = ReadObject::of(&self.model, &bucket, &key, Some(&version), false);
                self.perform(vec![Box::new(read)])?;
            }
        }
        Ok(count)
    }

    fn print_progress(&mut self) {
        if self.last_progress.elapsed() < PROGRESS_INTERVAL {
            return;
        }
        self.last_progress = Instant::now();
        let seconds = self.started.elapsed().as_secs().max(1);
        let buckets = self.model.buckets.values();
        println!(
            "model: {} of {} steps, {} per second; {} buckets with {} versions",
            self.step,
            self.settings.steps,
            self.step / seconds,
            self.model.buckets.len(),
            buckets
                .map(crate::model::Bucket::version_count)
                .sum::<usize>(),
        );
    }
}

/// Returns a random prefix for bucket names. It does not depend on the seed, because the cluster may contain
/// buckets of an earlier run with the same seed.
fn random_bucket_prefix() -> String {
    format!("model-{:x}", random_seed())
}

/// Decides what follows the response to an attempt that took `elapsed`.
///
/// A response with status 200 can report a failure in its body, if the server started responding before the
/// outcome was known. A read has no outcome that could be unknown. So it never makes the run start over, and the
/// final reads cannot lose the model that they are checked against.
fn reaction(method: &str, response: &Response, elapsed: Duration) -> Reaction {
    let code = response.code().unwrap_or_default();
    let is_unavailable = response.status == 503 || code == "ServiceUnavailable";
    if !is_unavailable && code != "InternalError" {
        return Reaction::Check;
    }
    let has_no_effect = response.header("x-cairn-effect") == Some("none")
        || xml::text(&response.body, "Effect").as_deref() == Some("none");
    if has_no_effect && is_unavailable {
        Reaction::Retry
    } else if has_no_effect || elapsed < SLOW_TIMEOUT || matches!(method, "GET" | "HEAD") {
        Reaction::Check
    } else {
        Reaction::StartOver
    }
}

impl fmt::Display for Disagreement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut before = String::new();
        for line in &self.before {
            writeln!(before, "  {line}")?;
        }
        write!(
            formatter,
            "the server and the model disagree at step {} of seed {}\ncall {}\n{}\nearlier calls:\n{before}",
            self.step, self.seed, self.call, self.problem
        )
    }
}

impl std::error::Error for Disagreement {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_write_with_unknown_outcome_starts_the_run_over() {
        let error = |status, code: &str, details: &str| Response {
            status,
            headers: Vec::new(),
            body: format!("<Error><Code>{code}</Code>{details}</Error>").into_bytes(),
        };
        let unknown = error(503, "ServiceUnavailable", "");
        let undone = Response {
            headers: vec![("x-cairn-effect".to_owned(), "none".to_owned())],
            ..unknown.clone()
        };
        let late = error(200, "ServiceUnavailable", "<Effect>none</Effect>");
        let quick = Duration::ZERO;
        let slow = SLOW_TIMEOUT;
        for (method, response, elapsed, expected) in [
            (
                "PUT",
                &error(404, "NoSuchBucket", ""),
                slow,
                Reaction::Check,
            ),
            ("PUT", &undone, quick, Reaction::Retry),
            ("POST", &late, quick, Reaction::Retry),
            ("PUT", &unknown, quick, Reaction::Check),
            ("PUT", &unknown, slow, Reaction::StartOver),
            ("GET", &undone, slow, Reaction::Retry),
            ("GET", &unknown, slow, Reaction::Check),
        ] {
            let actual = reaction(method, response, elapsed);
            assert_eq!(actual, expected, "{method} {response:?} {elapsed:?}");
        }
    }
}
