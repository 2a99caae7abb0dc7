//! Forms for the settings of the backup and of the alerts, which the store keeps. `forms` lists their fields, and
//! `inputs` fills and reads them.

mod forms;
mod inputs;

use askama::Template;
use cairn_admin::alerting::{self, AlertsReport};
use cairn_admin::config::{CHANGE_PATH, Change, ChangeOutcome, PATH, SettingsReport};
use cairn_admin_api::status::ChannelStatus;
use cairn_config::store_wide::{Area, is_secret};
use cairn_status::alerts::TestResult;
use serde_json::Map;

use self::forms::{ALERTS, BACKUP, Form};
use self::inputs::{Inputs, Kind};
use crate::cluster::labels;
use crate::edit::{self, Merge};
use crate::error::admin_sentence;
use crate::layout::Layout;
use crate::text::store_settings as words;
use crate::{Command, Context, Link, PageError, Response, Route, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "backup-settings" Operator => show,
    POST "backup-settings" Operator => submit | show,
    GET "alert-settings" Operator => show,
    POST "alert-settings" Operator => submit | show,
];

#[derive(Template)]
#[template(path = "store_settings.html")]
struct SettingsPage<'a> {
    context: &'a Context,
    form: &'static Form,
    inputs: Inputs,
    base: String,
    channels: Vec<ChannelStatus>,
    warnings: Vec<String>,
    /// Lines of a test that has passed.
    tried: Vec<String>,
}

async fn show(context: &Context) -> Result<Response, PageError> {
    render(context, Vec::new()).await
}

async fn submit(context: &Context) -> Result<Response, PageError> {
    let form = form_of(context);
    let report: SettingsReport = context.admin_get(PATH).await?;
    let inputs = Inputs::new(context, form, &report)?;
    let shown = edit::shown(context)?;
    let present = inputs.present();
    let typed = inputs.typed(context, &shown)?;
    let merge = Merge::new(&shown, &typed, &present);
    inputs.require_known_receivers(context, &typed, &merge.document)?;
    let in_labels = |error: PageError| error.reworded(|line| inputs.in_labels(line));
    if context.is_checked("test") {
        let change = inputs::change(&present, &merge.document);
        let tried = test(context, form, change).await.map_err(in_labels)?;
        return render(context, tried).await;
    }
    let agreed = merge.agreed(context, |conflict| inputs.describe(conflict))?;
    let change = inputs::change(&present, &agreed);
    let with_yes = |yes| Change {
        yes,
        ..change.clone()
    };
    let sent = context.admin_with_yes(CHANGE_PATH, with_yes).await;
    let (outcome, yes): (ChangeOutcome, _) = sent.map_err(in_labels)?;
    let summary = if outcome.changed.is_empty() {
        words::unchanged()
    } else {
        words::saved()
    };
    let mut lines = vec![summary.to_owned()];
    let details = outcome.tried.iter().chain(&outcome.warnings);
    lines.extend(details.map(|line| inputs.in_labels(&admin_sentence(line))));
    Ok(context.done(
        &Link::to(form.route),
        lines.join(" "),
        same_command(&with_yes(yes)),
    ))
}

/// Tries the settings with a change that is not stored. Returns a sentence for each place or channel.
async fn test(context: &Context, form: &Form, change: Change) -> Result<Vec<String>, PageError> {
    let is_unchanged = change.set.is_empty() && change.unset.is_empty();
    if is_unchanged && !channels(context, form).await.is_empty() {
        return test_channels(context).await;
    }
    let change = Change {
        test: Some(form.area),
        ..change
    };
    let outcome: ChangeOutcome = context.admin(CHANGE_PATH, &change).await?;
    if outcome.tried.is_empty() {
        return Err(PageError::invalid(words::nothing_to_test()));
    }
    let lines = outcome.tried.iter();
    Ok(lines.map(|line| admin_sentence(line)).collect())
}

/// Tests the channels that are in use, so that the results become their state.
async fn test_channels(context: &Context) -> Result<Vec<String>, PageError> {
    let results: Vec<TestResult> = context.admin(alerting::TEST_PATH, &Map::new()).await?;
    let lines = results.iter().map(|result| match &result.error {
        Some(error) => words::test_failed(&result.name, admin_sentence(error)),
        None => words::test_sent(&result.destination),
    });
    let lines: Vec<String> = lines.collect();
    if results.iter().any(|result| result.error.is_some()) {
        return Err(PageError::conflict(lines.join(" ")));
    }
    Ok(lines)
}

/// Returns the channels of the alerts and then the heartbeat; none for the other form, or if their state is unknown.
async fn channels(context: &Context, form: &Form) -> Vec<ChannelStatus> {
    if form.area != Area::Alerts {
        return Vec::new();
    }
    let Ok(AlertsReport { status, .. }) = context.admin_get(alerting::PATH).await else {
        return Vec::new();
    };
    let channels = status.channels.into_iter();
    channels.chain(status.heartbeat).collect()
}

async fn render(context: &Context, tried: Vec<String>) -> Result<Response, PageError> {
    let form = form_of(context);
    let report: SettingsReport = context.admin_get(PATH).await?;
    let inputs = Inputs::new(context, form, &report)?;
    let present = inputs.present();
    let warnings = report.warnings.iter();
    let page = SettingsPage {
        context,
        form,
        base: edit::base_of(context, form.route, &present),
        channels: channels(context, form).await,
        warnings: warnings
            .map(|line| inputs.in_labels(&admin_sentence(line)))
            .collect(),
        inputs,
        tried,
    };
    Layout::new(form.menu_item, form.title)
        .render(context, &page)
        .await
}

fn form_of(context: &Context) -> &'static Form {
    if context.route() == BACKUP.route {
        &BACKUP
    } else {
        &ALERTS
    }
}

/// Returns the command for a change, which reads its secrets from standard input; `None` for an empty change.
fn same_command(change: &Change) -> Option<Command> {
    let names = change.unset.iter();
    let command = match (change.set.is_empty(), change.unset.is_empty()) {
        (true, true) => return None,
        (true, false) => names.fold(Command::admin("config unset"), Command::arg),
        (false, _) => {
            let mut command = Command::admin("config set");
            for (name, value) in &change.set {
                let value = if is_secret(name) { "-" } else { value };
                command = command.arg(format!("{name}={value}"));
            }
            names.fold(command, |command, name| command.option("--unset", name))
        }
    };
    Some(if change.yes {
        command.flag("--yes")
    } else {
        command
    })
}

impl SettingsPage<'_> {
    fn show_command(&self) -> Command {
        Command::admin("config show").arg(self.form.area.section())
    }
}
