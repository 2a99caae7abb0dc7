//! `cairn admin config`: shows and changes the settings that the store keeps.

use std::time::Duration;

use cairn_admin_api::{ChangeError, peer};
use cairn_cluster_client::meta::HostedKind;
use cairn_config::store_wide::{self, Area, HIDDEN};
use cairn_settings::{NodeViews, SettingsView};
use serde_json::{Map, Value};

pub use cairn_settings::{Change, ChangeOutcome, PinLocation, SettingRow, SettingsReport, Source};

use super::Admin;
use super::gather::{Identified, gather};

/// Path that returns the [`SettingsReport`].
pub const PATH: &str = "/admin/v1/config";

/// Path that takes a [`Change`], and returns its [`ChangeOutcome`].
pub const CHANGE_PATH: &str = "/admin/v1/change-config";

/// Path at which one process returns its own view of the settings.
pub(crate) const PROCESS_PATH: &str = "/admin/v1/own-config";

/// Time for which a change waits until the running processes have applied it.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(8);

/// Pause between two queries of those processes.
const SPREAD_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn show(admin: &Admin) -> Result<SettingsReport, ChangeError> {
    admin.settings.report(&gateways(admin).await).await
}

pub(crate) fn own(admin: &Admin) -> Identified<SettingsView> {
    Identified {
        instance: Some(admin.monitor.instance),
        content: admin.settings.view(),
    }
}

/// Parses the body of a change. The parser's own errors may quote a secret.
pub(crate) fn read_change(body: &[u8]) -> Result<Change, ChangeError> {
    serde_json::from_slice(body).map_err(|_| {
        ChangeError::refused(
            "the body must have only `set` with texts by name, `unset`, `force`, `yes` and `test`",
        )
    })
}

/// Returns the fields of a change for the audit log. Call [`hide_unchecked`] unless the change succeeds.
pub(crate) fn audited(body: &[u8]) -> Map<String, Value> {
    let mut change = read_change(body).unwrap_or_default();
    for (name, value) in &mut change.set {
        let has_login = value.contains("://") && value.contains('@');
        if has_login || store_wide::is_secret(name) {
            HIDDEN.clone_into(value);
        }
    }
    match serde_json::to_value(change) {
        Ok(Value::Object(fields)) => fields,
        _ => Map::new(),
    }
}

/// Leaves only the names of existing settings in the audited fields of a change that was not accepted. Any other text
/// may be a misplaced secret.
pub(crate) fn hide_unchecked(fields: &mut Map<String, Value>) {
    let is_known = |name: &str| store_wide::check_name(name).is_ok();
    if let Some(Value::Object(set)) = fields.get_mut("set") {
        set.retain(|name, _| is_known(name));
        for value in set.values_mut() {
            *value = HIDDEN.into();
        }
    }
    if let Some(Value::Array(unset)) = fields.get_mut("unset") {
        let is_section =
            |name: &str| is_known(&format!("{name}.url")) || is_known(&format!("{name}.endpoint"));
        for name in unset {
            if !name
                .as_str()
                .is_some_and(|name| is_known(name) || is_section(name))
            {
                *name = HIDDEN.into();
            }
        }
    }
}

pub(crate) async fn change(admin: &Admin, change: Change) -> Result<ChangeOutcome, ChangeError> {
    let keeper = &admin.settings;
    if keeper.is_alone() {
        let mut outcome = keeper.change(&change).await?;
        if change.test.is_none() {
            outcome.warnings.extend(keeper.survey().await.faults());
        }
        return Ok(outcome);
    }
    let mut tried = Vec::new();
    let concerns_gateways = change.concerns_gateways();
    if concerns_gateways {
        // Only a gateway has the files and the network access with which remotes and targets are tried.
        admin.outbound()?;
        change.check_pins(&gateways(admin).await, true)?;
        tried = keeper.rehearse(&change).await?;
    }
    let manager = &admin.manager;
    let mut names = change.set.keys().chain(&change.unset);
    if names.any(|name| store_wide::is_within(name, Area::Backup.section())) {
        super::backup::remember_place(manager).await?;
    }
    let mut outcome: ChangeOutcome = manager.call_hosted(HostedKind::Settings, &change).await?;
    outcome.tried.extend(tried);
    if change.test.is_none() {
        let warnings = wait_until_applied(admin, outcome.revision, concerns_gateways).await;
        outcome.warnings.extend(warnings);
    }
    Ok(outcome)
}

/// Waits briefly until the processes that respond have a revision. Returns a line for each that does not use it.
async fn wait_until_applied(admin: &Admin, revision: u64, includes_gateways: bool) -> Vec<String> {
    let clock = admin.manager.meta.clock();
    let deadline = clock.monotonic() + SPREAD_TIMEOUT;
    let is_current = |view: &SettingsView| view.revision >= Some(revision);
    loop {
        let mut processes = admin.settings.survey().await;
        if includes_gateways {
            processes.0.extend(gateways(admin).await.0);
        }
        if processes.known().all(|(_, view)| is_current(view)) || clock.monotonic() >= deadline {
            let all = processes.0.iter();
            let late = all.filter(|(_, view)| !view.as_ref().is_some_and(is_current));
            let lines = late.map(|(name, _)| {
                format!(
                    "{name} has not confirmed the change, and applies it when it reaches the others"
                )
            });
            return lines.chain(processes.faults()).collect();
        }
        tokio::time::sleep(SPREAD_INTERVAL).await;
    }
}

/// Returns the views of a cluster's gateways; none on a single server.
async fn gateways(admin: &Admin) -> NodeViews {
    let monitor = &admin.monitor;
    let is_gateway = admin.outbound.is_some() && !admin.settings.is_alone();
    let own_part = is_gateway.then(|| (monitor.own_name(), own(admin)));
    let others = monitor.gateways().await;
    let gathered = gather(monitor, own_part, others, peer::get(PROCESS_PATH)).await;
    let parts = gathered.parts.into_iter();
    let known = parts.map(|(name, part)| (name, Some(part.content)));
    let missing = gathered.missing.into_iter();
    NodeViews(
        known
            .chain(missing.map(|gateway| (gateway.process, None)))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_log_gets_no_secret_of_a_change() {
        let body = br#"{"set": {"backup.retention": "30d", "backup.secret_key": "hush",
            "alerts.webhooks.a.url": "https://a.invalid/hush", "backup.endpoint": "https://key:hush@s3.invalid"}}"#;
        let fields = Value::Object(audited(body)).to_string();
        assert!(
            fields.contains("30d") && !fields.contains("hush"),
            "{fields}"
        );
    }

    #[test]
    fn audit_log_gets_only_the_known_names_of_a_refused_change() {
        let body = br#"{"set": {"alerts.smtp_url": "me:hush@mail.invalid", "alerts.smtp_pasword": "hush", "hush": ""},
            "unset": ["tiers.cold", "alerts.smtp_password=hush"]}"#;
        let mut fields = audited(body);
        hide_unchecked(&mut fields);
        let text = Value::Object(fields).to_string();
        assert!(
            text.contains("alerts.smtp_url") && text.contains("tiers.cold"),
            "{text}"
        );
        assert!(!text.contains("hush"), "{text}");
    }
}
