//! Schedule of the comparisons of the cold tiers with the metadata, on the leader of the root group.
//!
//! A comparison lists the tiers, which may cost money. So it runs with the scrub, on request, and after events that
//! outdate the report. Versions that the report lists as lost are followed in the metadata alone.

use std::time::Duration;

use cairn_census::GivenUp;
use cairn_census::history::History;
use cairn_census::tiers::{ComparedTier, LostVersion, TierReport, TierState, mapped_tiers};
use cairn_cluster_client::{Changes, MutateError, QueryError, WorkRecords};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_runtime::{Backoff, disk_sleep, millis, polling};
use cairn_s3_client::Bucket;
use cairn_types::id::{BucketId, GroupId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::{DataQuery, DataView};
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;

use super::{Transfers, compare_tiers, probe};
use crate::IsResponsible;

/// Interval at which a request is noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Shortest pause between two looks at the lost versions.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);

/// Pauses after the metadata has failed. They stay short, so that the job's failure ends soon after an outage.
const METADATA_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(1));

/// Pauses after comparisons in which a tier has failed.
const TIER_BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_hours(6));

/// Settings with which a process watches the cold tiers.
#[derive(Debug, Clone)]
pub struct TierWatchSettings {
    /// Name of this metadata node; empty on a single server.
    pub node: String,
    /// Period of the scrub unless an operator has set another; zero for only on request.
    pub scrub_period: Duration,
    /// Length of a day of lifecycle rules, which is the shortest period of comparisons.
    pub day: Duration,
}

/// Work of the root group's leader. Times are monotonic.
struct Watcher<'a> {
    transfers: &'a Transfers,
    settings: &'a TierWatchSettings,
    records: WorkRecords,
    /// Records and name of the history as of the last change of the root group; `None` if they must be read again.
    state: Option<(TierState, u64)>,
    /// Whether this process has made a comparison. A store without tiers keeps no report that would show that.
    has_compared: bool,
    retry_backoff: Backoff,
    next_retry: Duration,
    /// Whether the metadata may have changed since the last look at the lost versions.
    is_review_due: bool,
    next_review: Duration,
}

impl Transfers {
    /// Probes the tiers, and compares them with the metadata, forever.
    pub fn watch(
        self,
        is_responsible: IsResponsible,
        settings: TierWatchSettings,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let probing = probe::run(&self, &is_responsible, &settings.node);
            let comparing = Watcher::new(&self, &settings).run(&is_responsible);
            tokio::join!(Box::pin(probing), Box::pin(comparing));
        })
    }
}

impl<'a> Watcher<'a> {
    fn new(transfers: &'a Transfers, settings: &'a TierWatchSettings) -> Self {
        Self {
            transfers,
            settings,
            records: WorkRecords::new(transfers.meta.clone()),
            state: None,
            has_compared: false,
            retry_backoff: TIER_BACKOFF,
            next_retry: Duration::ZERO,
            is_review_due: true,
            next_review: Duration::ZERO,
        }
    }

    async fn run(self, is_responsible: &IsResponsible) {
        let job = Job::new(
            "compare the cold tiers with the metadata",
            Interval::ScaledBeat(CHECK_INTERVAL),
            Changes::new(&self.transfers.meta),
            DiskNeed::None,
        )
        .with_backoff(METADATA_BACKOFF)
        .at_once();
        job.repeat((self, is_responsible), |(watcher, is_responsible), run| {
            Box::pin(async move {
                if !is_responsible(GroupId::ROOT) {
                    watcher.state = None;
                    return Ok(Outcome::StandBy);
                }
                let has_compared = watcher.advance(run.groups()).await?;
                Ok(if has_compared {
                    Outcome::Done
                } else {
                    Outcome::StandBy
                })
            })
        })
        .await;
    }

    /// Does the work that is due. Returns whether there was any.
    async fn advance(&mut self, changes: &mut Changes) -> Result<bool, MutateError> {
        let has_changed = changes.take(GroupId::ROOT);
        let (state, history_ms) = match self.state.take() {
            Some(known) if !has_changed => known,
            Some(_) | None => (
                TierState::load(&self.records).await?,
                History::load(&self.records).await?.began_ms,
            ),
        };
        if self.is_comparison_due(&state, history_ms) {
            self.compare(&state).await?;
            return Ok(true);
        }
        let listed = state.tiers().iter().flat_map(|tier| &tier.lost);
        let groups: Vec<_> = listed.map(|lost| GroupId::new(lost.group)).collect();
        // The root group has the record of what is given up.
        self.is_review_due |= changes.take_any(groups.iter().copied()) || has_changed;
        if self.is_review_due
            && !groups.is_empty()
            && self.now() >= self.next_review
            && let Some(report) = &state.report
        {
            self.review(report).await?;
            return Ok(true);
        }
        self.state = Some((state, history_ms));
        Ok(false)
    }

    fn is_comparison_due(&self, state: &TierState, history_ms: u64) -> bool {
        let has_new_tiers = self.has_other_tiers(state.tiers());
        let Some(report) = &state.report else {
            return !self.has_compared || has_new_tiers || state.request > 0;
        };
        let controls = self.transfers.topology.current().controls();
        let scrub_request_ms = controls.scrub_requested.map_or(0, Timestamp::as_millis);
        let period = controls
            .scrub_period_ms
            .map_or(self.settings.scrub_period, Duration::from_millis);
        has_new_tiers
            || state.request > report.request
            || scrub_request_ms > report.scrub_request_ms
            || history_ms != report.history_ms
            || state.found_lost != report.found_lost
            || self.is_old(report, period)
            || report.tiers.iter().any(|tier| self.needs_another(tier))
    }

    /// Whether the settings or the storage classes have other tiers than a report.
    fn has_other_tiers(&self, compared: &[ComparedTier]) -> bool {
        let buckets = &self.transfers.tiers.buckets;
        let layout = self.transfers.topology.current();
        let mapped = mapped_tiers(&layout);
        let is_compared = |name: &str| compared.iter().any(|tier| tier.counts.tier == name);
        let is_same = |tier: &ComparedTier| {
            let name = tier.counts.tier.as_str();
            let location = buckets.get(name).map(Bucket::location);
            tier.location == location.unwrap_or_default() && tier.is_mapped == mapped.contains(name)
        };
        !(buckets.keys().all(|name| is_compared(name))
            && mapped.iter().all(|name| is_compared(name))
            && compared.iter().all(is_same))
    }

    /// Whether the period of the scrub has passed; or a day, if something was wrong.
    fn is_old(&self, report: &TierReport, scrub_period: Duration) -> bool {
        let now = self.transfers.meta.clock().now();
        let age_ms = now.as_millis().abs_diff(report.finished_ms);
        let is_whole = report.tiers.iter().all(|tier| tier.counts.is_whole());
        age_ms >= millis(self.settings.day)
            && (!is_whole || (!scrub_period.is_zero() && age_ms >= millis(scrub_period)))
    }

    /// Whether a tier that has failed may work again, or all of its listed losses are gone while others are left.
    fn needs_another(&self, tier: &ComparedTier) -> bool {
        let tiers = &self.transfers.tiers;
        let name = &tier.counts.tier;
        if tier.counts.error.is_none() {
            return tier.has_only_unlisted_losses();
        }
        tiers.buckets.contains_key(name)
            && !tiers.health.has_outage(name)
            && self.now() >= self.next_retry
    }

    async fn compare(&mut self, before: &TierState) -> Result<(), MutateError> {
        let Transfers {
            meta,
            tiers,
            topology,
            ..
        } = self.transfers;
        if before.report.is_some() {
            disk_sleep::wake().await;
        }
        let report = compare_tiers(meta, topology, &tiers.buckets).await?;
        self.has_compared = true;
        if report.tiers.iter().all(|tier| tier.counts.error.is_none()) {
            self.retry_backoff.reset();
        } else {
            self.next_retry = self.now() + polling::scaled(self.retry_backoff.next_delay());
        }
        let lost_in = |tiers: &[ComparedTier]| -> u64 {
            tiers.iter().map(|tier| tier.counts.lost.versions).sum()
        };
        let versions = lost_in(&report.tiers);
        if versions > lost_in(before.tiers()) {
            tracing::warn!(versions, "found archived versions whose copies are lost");
        }
        Ok(())
    }

    /// Takes the versions that were deleted or replaced out of the report, and notes which are readable or given up.
    async fn review(&mut self, report: &TierReport) -> Result<(), MutateError> {
        let given_up = GivenUp::load(&self.transfers.meta).await?;
        let mut reviewed = report.clone();
        for tier in &mut reviewed.tiers {
            for lost in tier.lost.clone() {
                let present = self.is_readable(&lost).await?.map(|is_readable| {
                    let present = LostVersion {
                        is_readable,
                        ..lost.clone()
                    };
                    tier.judge(present, &given_up)
                });
                if present.as_ref() == Some(&lost) {
                    continue;
                }
                tier.remove_lost(&lost);
                if let Some(present) = present {
                    tier.add_lost(present, usize::MAX);
                }
            }
        }
        self.next_review = self.now() + polling::scaled(REVIEW_INTERVAL);
        if reviewed != *report {
            reviewed.store(&self.records).await?;
        }
        self.is_review_due = false;
        Ok(())
    }

    /// Returns whether a version has a temporary copy on the disks; `None` if it no longer refers to its lost copy.
    async fn is_readable(&self, lost: &LostVersion) -> Result<Option<bool>, QueryError> {
        let (Ok(key), Ok(version)) = (
            ObjectKey::parse(&lost.key),
            NamedVersion::parse(&lost.version),
        ) else {
            return Ok(Some(lost.is_readable));
        };
        let query = DataQuery::Object {
            bucket: BucketId::new(lost.bucket),
            key,
            version: Some(version),
        };
        let meta = &self.transfers.meta;
        let view = meta.query_data(GroupId::new(lost.group), query).await;
        match view.map(|view| view.value) {
            Ok(DataView::Object(found)) => {
                let archive = found.archive;
                let same = archive.filter(|archive| archive.copy.name() == lost.copy);
                Ok(same.map(|archive| archive.is_restored()))
            }
            Ok(_) => Err(QueryError::unexpected_view()),
            Err(QueryError::Refused(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn now(&self) -> Duration {
        self.transfers.meta.clock().monotonic()
    }
}
