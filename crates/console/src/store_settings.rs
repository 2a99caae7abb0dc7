//! Forms for the settings of the backup and of the alerts, which the store keeps. `forms` lists their fields.

mod forms;

use askama::Template;
use cairn_admin::config::{
    CHANGE_PATH, Change, ChangeOutcome, PATH, SettingRow, SettingsReport, Source,
};
use cairn_config::store_wide::{self, Area, is_secret, section_of};

use self::forms::{ALERTS, BACKUP, Form};
use crate::error::sentence;
use crate::layout::Layout;
use crate::text::store_settings as words;
use crate::{Command, Context, Link, PageError, Response, Route, routes};

pub(crate) const ROUTES: &[Route] = routes![
    GET "backup-settings" Operator => show,
    POST "backup-settings" Operator => submit | show,
    GET "alert-settings" Operator => show,
    POST "alert-settings" Operator => submit | show,
];

/// Start of the names of a webhook's settings.
const WEBHOOKS: &str = "alerts.webhooks.";

/// Field with the name of a new webhook.
const NEW_NAME: &str = "webhook-name";

/// Field with the URL of a new webhook.
const NEW_URL: &str = "webhook-url";

#[derive(Template)]
#[template(path = "store_settings.html")]
struct SettingsPage<'a> {
    context: &'a Context,
    form: &'static Form,
    groups: Vec<(&'static str, Vec<Input>)>,
    warnings: Vec<String>,
    /// Lines of a test that has passed.
    tried: Vec<String>,
}

/// Field of a form.
#[derive(Default)]
struct Input {
    name: String,
    label: String,
    hint: String,
    /// Typed or stored text. For a secret, the sealed form of a typed one, so that no page contains the secret itself.
    value: String,
    is_secret: bool,
    is_stored: bool,
    /// Explanation that replaces the field of a pinned setting.
    pin_note: Option<String>,
}

async fn show(context: &Context) -> Result<Response, PageError> {
    render(context, Vec::new()).await
}

async fn submit(context: &Context) -> Result<Response, PageError> {
    let form = form_of(context);
    let report: SettingsReport = context.admin_get(PATH).await?;
    let change = read_change(context, form, &report)?;
    let outcome: ChangeOutcome = context.admin(CHANGE_PATH, &change).await?;
    if change.test.is_some() {
        if outcome.tried.is_empty() {
            return Err(PageError::invalid(words::nothing_to_test()));
        }
        return render(context, outcome.tried).await;
    }
    let summary = if outcome.changed.is_empty() {
        words::unchanged()
    } else {
        words::saved()
    };
    let mut lines = vec![summary.to_owned()];
    lines.extend(
        outcome
            .tried
            .iter()
            .chain(&outcome.warnings)
            .map(|line| sentence(line)),
    );
    Ok(context.done(
        &Link::to(form.route),
        lines.join(" "),
        same_command(&change),
    ))
}

async fn render(context: &Context, tried: Vec<String>) -> Result<Response, PageError> {
    let form = form_of(context);
    let report: SettingsReport = context.admin_get(PATH).await?;
    let page = SettingsPage {
        context,
        form,
        groups: groups(context, form, &report),
        warnings: report.warnings,
        tried: tried.iter().map(|line| sentence(line)).collect(),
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

/// Returns the headings of a form, each with its fields.
fn groups(
    context: &Context,
    form: &Form,
    report: &SettingsReport,
) -> Vec<(&'static str, Vec<Input>)> {
    let mut groups = Vec::new();
    for (heading, fields) in form.groups {
        let inputs = fields.iter().map(|(name, label, hint)| {
            let row = report.settings.iter().find(|row| row.name == *name);
            Input::new(context, name, label, hint, row)
        });
        groups.push((*heading, inputs.collect()));
    }
    if form.area == Area::Alerts {
        let known = report.settings.iter().filter_map(|row| {
            let (webhook, key) = row.name.strip_prefix(WEBHOOKS)?.split_once('.')?;
            let label = words::webhook(webhook);
            key.starts_with("url")
                .then(|| Input::new(context, &row.name, &label, "", Some(row)))
        });
        let new = [
            (
                NEW_NAME,
                words::new_webhook_name(),
                words::new_webhook_name_hint(),
            ),
            (
                NEW_URL,
                words::new_webhook_url(),
                words::new_webhook_url_hint(),
            ),
        ];
        let new = new.map(|(name, label, hint)| Input::new(context, name, label, hint, None));
        groups.push((words::webhooks(), known.chain(new).collect()));
    }
    groups
}

/// Returns the difference between the submitted form and the stored settings.
fn read_change(
    context: &Context,
    form: &Form,
    report: &SettingsReport,
) -> Result<Change, PageError> {
    let mut change = Change {
        test: context.is_checked("test").then_some(form.area),
        ..Change::default()
    };
    let inputs = groups(context, form, report)
        .into_iter()
        .flat_map(|(_, inputs)| inputs);
    for input in inputs.filter(|input| input.pin_note.is_none() && form.area.has(&input.name)) {
        let stored = report
            .settings
            .iter()
            .find(|row| row.name == input.name && input.is_stored);
        if input.is_secret {
            match typed_secret(context, &input.name) {
                _ if input.is_removed(context) => change.unset.push(input.scope().to_owned()),
                Some(secret) => drop(change.set.insert(input.name, secret)),
                None => {}
            }
        } else if input.value.is_empty() {
            change
                .unset
                .extend(stored.map(|_| input.scope().to_owned()));
        } else if stored.is_none_or(|row| row.value != input.value) {
            change.set.insert(input.name, input.value);
        }
    }
    match (
        context.field(NEW_NAME).trim(),
        typed_secret(context, NEW_URL),
    ) {
        ("", None) => {}
        ("", Some(_)) | (_, None) => return Err(PageError::invalid(words::webhook_needs_name())),
        (name, Some(url)) => drop(change.set.insert(format!("{WEBHOOKS}{name}.url"), url)),
    }
    Ok(change)
}

/// Returns the secret that was typed into a field, in this submission or in an earlier one of the same form.
fn typed_secret(context: &Context, name: &str) -> Option<String> {
    match context.field(name) {
        "" => {
            let sealed = context.field(&format!("sealed-{name}"));
            String::from_utf8(
                context
                    .state()
                    .sealer
                    .open(&purpose(context, name), sealed)?,
            )
            .ok()
        }
        typed => Some(typed.to_owned()),
    }
}

/// Binds a sealed secret to the session and to its field.
fn purpose(context: &Context, name: &str) -> String {
    format!("setting {name} {}", context.csrf())
}

/// Returns the command for a change, which reads its secrets from standard input; `None` for an empty change.
fn same_command(change: &Change) -> Option<Command> {
    if change.set.is_empty() {
        let names = change.unset.iter();
        return (names.len() > 0).then(|| names.fold(Command::admin("config unset"), Command::arg));
    }
    let mut command = Command::admin("config set");
    for (name, value) in &change.set {
        let value = if is_secret(name) { "-" } else { value };
        command = command.arg(format!("{name}={value}"));
    }
    let names = change.unset.iter();
    Some(names.fold(command, |command, name| command.option("--unset", name)))
}

impl SettingsPage<'_> {
    fn show_command(&self) -> Command {
        Command::admin("config show").arg(self.form.area.section())
    }
}

impl Input {
    fn new(
        context: &Context,
        name: &str,
        label: &str,
        hint: &str,
        row: Option<&SettingRow>,
    ) -> Self {
        let stored = row.filter(|row| row.source != Source::Default);
        let mut input = Self {
            name: name.to_owned(),
            label: label.to_owned(),
            hint: match store_wide::defaults()
                .get(name)
                .filter(|value| !value.is_empty())
            {
                Some(default) => words::default(hint, default),
                None => hint.to_owned(),
            },
            value: stored.map_or_default(|row| row.value.clone()),
            is_secret: is_secret(name) || name == NEW_URL,
            is_stored: stored.is_some(),
            pin_note: row.and_then(pin_note),
        };
        if input.pin_note.is_some() {
            return input;
        }
        if input.is_secret {
            input.value.clear();
            if let Some(secret) = typed_secret(context, name) {
                let sealer = &context.state().sealer;
                input.value = sealer.seal(&purpose(context, name), secret.into_bytes());
                words::secret_typed().clone_into(&mut input.hint);
            } else if input.is_stored {
                words::secret_kept().clone_into(&mut input.hint);
            }
        } else if let Some(typed) = context.fields(name).first() {
            typed.trim().clone_into(&mut input.value);
        }
        input
    }

    fn sealed_field(&self) -> String {
        format!("sealed-{}", self.name)
    }

    /// Returns the setting or section that goes with the field's value. A webhook cannot stay without its URL.
    fn scope(&self) -> &str {
        if self.name.starts_with(WEBHOOKS) {
            section_of(&self.name)
        } else {
            &self.name
        }
    }

    fn is_removed(&self, context: &Context) -> bool {
        context.fields("remove").contains(&self.scope())
    }
}

fn pin_note(row: &SettingRow) -> Option<String> {
    if row.pins.is_empty() {
        return (row.source == Source::Pinned).then(|| words::pinned_before().to_owned());
    }
    let places: Vec<String> = row.pins.iter().map(ToString::to_string).collect();
    Some(words::pinned(places.join("; ")))
}
