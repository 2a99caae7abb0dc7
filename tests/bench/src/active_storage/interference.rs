//! Latency of small GETs, alone and beside sums that keep the cluster busy.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::stored::{Access, StoredArray};
use crate::counters::as_float;
use crate::load::{Limit, Plan, Tally, drive};
use crate::report::Report;

const SUM_CLIENTS: u32 = 16;

/// One client, because more would load a small machine so much that the sums hardly matter.
const GET_CLIENTS: u32 = 1;

/// Whether each round has sums. In this order, a machine that gets steadily slower or faster favours neither.
const ROUNDS: [bool; 8] = [false, true, true, false, false, true, true, false];

/// Time for which the sums run before the GETs begin.
const WARM_UP_INTERVAL: Duration = Duration::from_millis(500);

/// Returns reports for the GETs and the sums, each alone and together.
pub(super) async fn measure(stored: &StoredArray, seconds: u64) -> Vec<Report> {
    let duration = Duration::from_secs(seconds);
    let gets = || stored.repeat(Access::GetSmall, GET_CLIENTS, Limit::Time(duration));
    let sums_alone = stored
        .repeat(Access::Sum, SUM_CLIENTS, Limit::Time(duration))
        .await;
    let mut gets_alone = Tally::new();
    let mut gets_beside = Tally::new();
    let mut sums_beside = Tally::new();
    // Only these show whether the GETs starve the sums; the others ended before or after the GETs.
    let mut sums_during_gets = 0;
    for has_sums in ROUNDS {
        if !has_sums {
            gets_alone.add(gets().await);
            continue;
        }
        let finished = Arc::new(AtomicU64::new(0));
        let delayed_gets = async {
            tokio::time::sleep(WARM_UP_INTERVAL).await;
            let before = finished.load(Ordering::Relaxed);
            gets_beside.add(gets().await);
            sums_during_gets += finished.load(Ordering::Relaxed) - before;
        };
        let sums = count_sums(stored, WARM_UP_INTERVAL + duration, Arc::clone(&finished));
        sums_beside.add(tokio::join!(sums, delayed_gets).0);
    }

    let sum_rate = as_float(sums_during_gets) / gets_beside.elapsed.as_secs_f64();
    let sums_alone = Report::new("sum 64MiB alone", SUM_CLIENTS, &sums_alone);
    let sum_ratio = sum_rate / sums_alone.operations_per_second.max(f64::MIN_POSITIVE);
    let sums_beside = Report::new("sum 64MiB beside GETs", SUM_CLIENTS, &sums_beside)
        .with_figure("sums per second during the GETs", sum_rate)
        .with_figure("rate against sums alone", sum_ratio);
    let gets_alone = Report::new("GET 4KiB alone", GET_CLIENTS, &gets_alone);
    let gets_beside = Report::new("GET 4KiB beside sums", GET_CLIENTS, &gets_beside);
    let ratio = gets_beside.latency_ms.p99 / gets_alone.latency_ms.p99.max(f64::MIN_POSITIVE);
    let gets_beside = gets_beside.with_figure("p99 against GETs alone (bar: at most 2)", ratio);
    vec![gets_alone, gets_beside, sums_alone, sums_beside]
}

/// Repeats sums, and counts each in `finished` as soon as it has succeeded.
async fn count_sums(stored: &StoredArray, duration: Duration, finished: Arc<AtomicU64>) -> Tally {
    let plan = Plan {
        clients: SUM_CLIENTS,
        rate: None,
        limit: Limit::Time(duration),
    };
    let stored = stored.clone();
    drive(plan, move |_| {
        let stored = stored.clone();
        let finished = Arc::clone(&finished);
        async move {
            let completed = stored.perform(Access::Sum).await?;
            finished.fetch_add(1, Ordering::Relaxed);
            Ok(completed)
        }
    })
    .await
}
