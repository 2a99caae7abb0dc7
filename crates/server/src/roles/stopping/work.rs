//! Steps by which each role hands over or finishes its work.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use cairn_gateway::Gateway;
use cairn_meta::Meta;
use cairn_storage::{Intake, IntakeMode};

use super::Reporter;

/// Time for which a storage node still accepts shards after it has begun to report its stop. Gateways query the
/// storage nodes every two seconds, and every five while they are idle.
const NOTICE_GRACE: Duration = Duration::from_secs(6);

/// Timeout for the writes in flight on a storage node. It is limited, because other nodes wait for their
/// turns, and an upload usually succeeds without one of its shards.
const WRITES_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval at which the writes in flight are counted.
const WRITES_INTERVAL: Duration = Duration::from_millis(50);

/// Number of attempts to hand over all leaderships. Each takes up to two seconds.
const HAND_OVER_ATTEMPTS: u32 = 10;

/// Interval between two attempts to hand over the leaderships.
const HAND_OVER_INTERVAL: Duration = Duration::from_millis(500);

/// Part of a role that takes work.
pub(in crate::roles) enum Work {
    Gateway(Arc<Gateway>),
    Meta(Arc<Meta>),
    Storage(Intake),
}

impl Work {
    /// Stops taking work, and waits for the work in flight. Returns a description of the outcome.
    pub(super) async fn drain(&self, reporter: &Reporter<'_>) -> String {
        match self {
            Self::Gateway(gateway) => {
                reporter
                    .describe("waiting s3.drain_delay_ms for load balancers and clients to leave");
                gateway.begin_drain();
                tokio::time::sleep(gateway.remaining_drain_delay()).await;
                "the drain delay has passed".to_owned()
            }
            Self::Meta(meta) => hand_over(meta, reporter).await,
            Self::Storage(intake) => finish_writes(intake, reporter).await,
        }
    }

    /// Keeps new work away until the future is dropped.
    pub(super) async fn stay_drained(&self) -> Infallible {
        if let Self::Meta(meta) = self {
            // The node still stands for election, because it may be the only voter that has the whole log.
            loop {
                tokio::time::sleep(HAND_OVER_INTERVAL).await;
                meta.resign().await;
            }
        }
        std::future::pending().await
    }

    /// Takes work again.
    pub(super) fn resume(&self) {
        match self {
            Self::Gateway(gateway) => gateway.cancel_drain(),
            // The leader of the root group spreads the leaderships again.
            Self::Meta(_) => {}
            Self::Storage(intake) => intake.set_mode(IntakeMode::Open),
        }
    }
}

async fn hand_over(meta: &Meta, reporter: &Reporter<'_>) -> String {
    reporter.describe("handing over the leadership of metadata groups");
    for _ in 0..HAND_OVER_ATTEMPTS {
        if meta.resign().await {
            return "no leadership is left to hand over".to_owned();
        }
        tokio::time::sleep(HAND_OVER_INTERVAL).await;
    }
    reporter.add_risk("no other voter took over the leadership of some groups".to_owned());
    "some groups will have to elect a leader".to_owned()
}

async fn finish_writes(intake: &Intake, reporter: &Reporter<'_>) -> String {
    reporter.describe("directing new shards to other nodes");
    intake.set_mode(IntakeMode::Closing);
    tokio::time::sleep(NOTICE_GRACE).await;
    intake.set_mode(IntakeMode::Closed);
    let finishing = async {
        while intake.write_count() > 0 {
            reporter.describe("waiting for writes in flight");
            tokio::time::sleep(WRITES_INTERVAL).await;
        }
    };
    match tokio::time::timeout(WRITES_TIMEOUT, finishing).await {
        Ok(()) => "no write is in flight".to_owned(),
        Err(_) => format!(
            "{} slow writes will continue without this node",
            intake.write_count()
        ),
    }
}
