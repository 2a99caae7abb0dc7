//! Form of a change of the cluster, with its dry run.

use askama::Template;
use cairn_admin::repair::{self, RepairRequest, RepairStatus};
use serde::Deserialize;
use serde_json::{Value, json};

use super::action::{Action, Change};
use super::labels;
use crate::error::{admin_prose, admin_sentence};
use crate::layout::{Layout, MenuItem};
use crate::{Context, Link, PageError, Response, edit, format, text};

#[derive(Template)]
#[template(path = "cluster/change.html")]
struct ChangePage<'a> {
    context: &'a Context,
    change: Change<'a>,
    base: String,
    back: Link,
    /// Result of the dry run.
    checked: Option<String>,
}

/// Fields for people in a response of the admin API.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ChangeReport {
    done: String,
    warnings: Vec<String>,
}

pub(super) async fn form(context: &Context) -> Result<Response, PageError> {
    let change = requested(context)?;
    if context.is_post() {
        return render(context, change, None).await;
    }
    let present = present_value(context, &change).await?;
    let value = present.as_deref().unwrap_or(change.value);
    render(context, Change { value, ..change }, None).await
}

/// Returns the stored value that a change would replace; `None` if the action has no such value.
async fn present_value(
    context: &Context,
    change: &Change<'_>,
) -> Result<Option<String>, PageError> {
    Ok(match change.action {
        Action::ThrottleRepair => {
            let request = RepairRequest::default();
            let repair: RepairStatus = context.admin(repair::PATH, &request).await?;
            Some(repair.share_percent.to_string())
        }
        Action::SetWeight => {
            let mut disks = super::status(context).await?.disks.into_iter();
            let disk = disks.find(|disk| labels::disk_target(disk) == change.target);
            disk.map(|disk| disk.weight_percent.to_string())
        }
        _ => None,
    })
}

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let change = requested(context)?;
    let (path, body) = change.call()?;
    if change.is_dry_run {
        let report: ChangeReport = context.admin(path, &body).await?;
        let checked = report.describe(admin_prose);
        return render(context, change, Some(checked)).await;
    }
    let (_, back) = origin(change.action);
    if let Some(present) = present_value(context, &change).await? {
        let typed = document(&change, change.value);
        if edit::apply(context, &typed, &document(&change, &present))? != typed {
            return Ok(context.done(&back, text::edit::kept(), None));
        }
    }
    let with_yes = |yes| {
        let mut body = body.clone();
        if yes && let Some(fields) = body.as_object_mut() {
            fields.insert("yes".to_owned(), Value::Bool(true));
        }
        body
    };
    let (report, yes): (ChangeReport, _) = context.admin_with_yes(path, with_yes).await?;
    let mut command = change.command();
    if yes {
        command = command.flag("--yes");
    }
    let result = if change.action.has_target() {
        report.describe(admin_sentence)
    } else {
        change.action.effect().to_owned()
    };
    Ok(context.done(&back, result, command))
}

impl ChangeReport {
    fn describe(&self, sentence: fn(&str) -> String) -> String {
        let lines = std::iter::once(&self.done).chain(&self.warnings);
        let sentences: Vec<_> = lines.map(|line| sentence(line)).collect();
        sentences.join(" ")
    }
}

/// Returns the value of a form's field as a document for `edit`.
fn document(change: &Change<'_>, value: &str) -> Value {
    json!({change.action.field().unwrap_or_default(): value})
}

fn requested(context: &Context) -> Result<Change<'_>, PageError> {
    let target = context.query("target");
    let is_dry_run = context.is_checked("dry-run");
    let action = Action::parse(context.query("action"))
        // A single server has no node to name for a new disk.
        .filter(|action| *action == Action::AddDisk || action.has_target() != target.is_empty())
        .filter(|action| action.has_dry_run() || !is_dry_run)
        .ok_or_else(|| PageError::not_found(text::change::unknown()))?;
    Ok(Change {
        action,
        target,
        value: action.field().map_or("", |_| context.field("value").trim()),
        is_dry_run,
    })
}

/// Returns the page that shows the effect of an action.
fn origin(action: Action) -> (MenuItem, Link) {
    if action.has_target() {
        (MenuItem::Nodes, Link::to("nodes"))
    } else {
        (MenuItem::Health, Link::to("cluster"))
    }
}

async fn render(
    context: &Context,
    change: Change<'_>,
    checked: Option<String>,
) -> Result<Response, PageError> {
    let (item, back) = origin(change.action);
    let layout = Layout::new(item, change.action.label());
    let page = ChangePage {
        context,
        base: edit::base_of(context, context.route(), &document(&change, change.value)),
        change,
        back,
        checked,
    };
    layout.render(context, &page).await
}
