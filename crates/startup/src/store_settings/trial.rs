//! Uses the places and channels of new settings once, before the settings are stored.

use std::io::ErrorKind;

use anyhow::{Context, Result, anyhow, ensure};
use cairn_alerts::Notice;
use cairn_backup::places::Location;
use cairn_config::RemoteBucket;
use cairn_config::store_wide::{Area, is_of_backup_place, is_within};
use cairn_runtime::{SystemClock, random, threads};
use cairn_s3_client::{Bucket, ObjectSeries, Request, promptly};
use cairn_settings::{Copies, Trial};
use cairn_status::alerts::TestResult;
use cairn_targets::Targets;
use futures::future::{join_all, try_join_all};
use hyper::body::Bytes;

use super::ProcessParts;
use crate::backup::check_node;
use crate::clients::remotes::{alerts, bucket, s3_client};
use crate::settings::backup::{location, tier_locations};

const QUIET: &str = "sent no test, because the store is quiet";

/// Number of copies that are looked up in a tier at the same time.
const LOOKUPS_MAX: usize = 32;

impl ProcessParts {
    /// Returns a line for each place or channel that has worked, or the first failure.
    pub(super) async fn try_area(&self, trial: Trial) -> Result<Vec<String>> {
        match trial.area {
            Area::Backup => promptly(self.try_backup(trial)).await,
            Area::Alerts => self.try_alerts(trial).await,
            Area::Tiers => promptly(try_tiers(trial)).await,
            Area::Remotes => promptly(try_remotes(trial)).await,
            Area::Targets => self.try_targets(trial).await,
        }
    }

    async fn try_backup(&self, trial: Trial) -> Result<Vec<String>> {
        let Trial { config, names, .. } = trial;
        // The retention must stay changeable while the place is full or away.
        if config.backup.destination.is_empty()
            || !names.iter().any(|name| is_of_backup_place(name))
        {
            return Ok(Vec::new());
        }
        ensure!(!config.dev.in_memory, "a store in memory has no backup");
        check_node(&config, self.has_master_key)?;
        let place = threads::spawn_blocking(move || location(&config.backup)).await??;
        try_join_all(place.iter().map(try_place)).await
    }

    async fn try_alerts(&self, trial: Trial) -> Result<Vec<String>> {
        let config = trial.config.clone();
        ensure!(
            config.mode().sends_alerts() || !config.has_alerts(),
            "`cairn dev` sends no alerts: use `cairn serve`"
        );
        let channels = threads::spawn_blocking(move || alerts(&config)).await??;
        if self.is_quiet() {
            return Ok(vec![QUIET.to_owned()]);
        }
        let has_new = |starts: &[&str]| {
            let mut names = trial.names.iter();
            names.any(|name| starts.iter().any(|start| name.starts_with(start)))
        };
        let has_new_route = has_new(&["alerts.ca_file", "alerts.proxy"]);
        let notice = &Notice::test(&channels.store, self.clock.now());
        let due = channels.list.iter().filter(|channel| {
            has_new_route
                || match channel.name().strip_prefix("webhook ") {
                    Some(webhook) => concerns(&trial, &format!("alerts.webhooks.{webhook}")),
                    None => has_new(&["alerts.smtp_", "alerts.mail_"]),
                }
        });
        self.remotes.tried_channels.lock().clear();
        let mut lines = try_join_all(due.map(|channel| async move {
            let name = channel.name();
            channel
                .send(notice)
                .await
                .with_context(|| format!("sending through {name} fails"))?;
            self.remotes.tried_channels.lock().push(TestResult {
                name: name.to_owned(),
                destination: channel.destination(),
                error: None,
            });
            anyhow::Ok(format!("sent a test message to {}", channel.destination()))
        }))
        .await?;
        if let Some(heartbeat) = &channels.heartbeat
            && (has_new_route || has_new(&["alerts.heartbeat_"]))
        {
            heartbeat.send().await.context("the heartbeat fails")?;
            lines.push(format!("sent a heartbeat to {}", heartbeat.destination()));
        }
        Ok(lines)
    }

    async fn try_targets(&self, trial: Trial) -> Result<Vec<String>> {
        let mut settings = trial.config.targets.clone();
        settings.retain(|name, _| concerns(&trial, &format!("events.targets.{name}")));
        let open = move || Targets::new(&settings, &SystemClock::shared());
        let targets = threads::spawn_blocking(open).await??.list();
        if self.is_quiet() {
            return Ok(vec![QUIET.to_owned()]);
        }
        let now = self.clock.now();
        try_join_all(targets.iter().map(|target| async move {
            let name = target.name();
            let sent = cairn_events::send_test_event(target, now).await;
            sent.map_err(|cause| {
                anyhow!("target {name} has not acknowledged the test event: {cause}")
            })?;
            anyhow::Ok(format!("sent a test event to {}", target.arn()))
        }))
        .await
    }

    fn is_quiet(&self) -> bool {
        self.topology.current().controls().is_quiet
    }
}

/// Whether the trial includes a setting of a section.
fn concerns(trial: &Trial, section: &str) -> bool {
    trial.names.iter().any(|name| is_within(name, section))
}

async fn try_tiers(trial: Trial) -> Result<Vec<String>> {
    let mut config = trial.config.clone();
    config
        .tiers
        .retain(|_, tier| concerns(&trial, &tier.section));
    let places = threads::spawn_blocking(move || tier_locations(&config)).await??;
    try_join_all(places.values().map(try_place)).await
}

/// Returns those of `copies` that the bucket of a tier lacks.
pub(super) async fn find_missing(tier: RemoteBucket, copies: Copies) -> Result<Copies> {
    let bucket = threads::spawn_blocking(move || bucket(&tier)).await??;
    let mut missing = Copies::new();
    for batch in Vec::from_iter(copies).chunks(LOOKUPS_MAX) {
        let lookups = batch.iter().map(|copy| has_copy(&bucket, copy.0, copy.1));
        // The error is that of the first copy, not the fastest one, because a yes holds for one text only.
        let found = join_all(lookups)
            .await
            .into_iter()
            .collect::<Result<Vec<_>>>()?;
        let absent = batch.iter().zip(found).filter(|(_, is_found)| !is_found);
        missing.extend(absent.map(|(copy, _)| *copy));
    }
    Ok(missing)
}

async fn has_copy(bucket: &Bucket, id: u128, len: Option<u64>) -> Result<bool> {
    let series = ObjectSeries::new(bucket, format!("{id:032x}"));
    Ok(match len {
        Some(len) => series.has_len(len).await?,
        None => series.exists().await?,
    })
}

/// Writes, reads and deletes a small file.
async fn try_place(location: &Location) -> Result<String> {
    let files = location.open();
    let place = files.location();
    let name = format!("probe-{}", random::u64());
    let content = Bytes::from(name.clone());
    files.put(&name, content.clone()).await.map_err(|error| {
        let advice = match error.kind() {
            ErrorKind::ReadOnlyFilesystem => {
                "; under systemd, add the directory to the unit's ReadWritePaths"
            }
            ErrorKind::PermissionDenied if matches!(location, Location::Directory(_)) => {
                "; give the directory to the server's user with `chown`, such as the user cairn of the service"
            }
            _ => "",
        };
        anyhow!("cannot write to {place}: {error}{advice}")
    })?;
    let found = files.get(&name).await;
    let deleted = files.delete(&name).await;
    let found = found.with_context(|| format!("cannot read from {place}"))?;
    ensure!(
        found == Some(content),
        "{place} does not return what was written to it"
    );
    deleted.with_context(|| format!("cannot delete from {place}"))?;
    Ok(format!("wrote, read and deleted a file at {place}"))
}

async fn try_remotes(trial: Trial) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for (name, remote) in &trial.config.remotes {
        if !concerns(&trial, &remote.server.section) {
            continue;
        }
        let settings = remote.server.clone();
        let client =
            threads::spawn_blocking(move || s3_client(&settings, settings.server()?)).await??;
        // A key for replicas need not be allowed to list the buckets. A wrong key gets another code.
        if let Err(error) = client.send(Request::service()).await
            && error
                .rejection()
                .is_none_or(|rejection| rejection.code != "AccessDenied")
        {
            return Err(anyhow!("remote {name} does not accept a request: {error}"));
        }
        lines.push(format!("remote {name} accepts the keys"));
    }
    Ok(lines)
}
