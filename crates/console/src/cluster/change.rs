//! Form of a change of the cluster, with its dry run.

use askama::Template;
use cairn_admin::repair::{self, RepairRequest, RepairStatus};
use serde::Deserialize;
use serde_json::{Value, json};

use super::action::{Action, Change};
use super::labels;
use crate::error::admin_sentence;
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
    /// Ways in which the change lowers the protection of data.
    losses: Vec<String>,
}

pub(super) async fn form(context: &Context) -> Result<Response, PageError> {
    let change = requested(context)?;
    if change.action != Action::ThrottleRepair || context.is_post() {
        return render(context, change, None).await;
    }
    let value = &repair_share(context).await?;
    render(context, Change { value, ..change }, None).await
}

async fn repair_share(context: &Context) -> Result<String, PageError> {
    let request = RepairRequest::default();
    let repair: RepairStatus = context.admin(repair::PATH, &request).await?;
    Ok(repair.share_percent.to_string())
}

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let change = requested(context)?;
    let (path, body) = change.call()?;
    if change.action == Action::ThrottleRepair {
        let typed = document(&change, change.value);
        let present = document(&change, &repair_share(context).await?);
        if edit::apply(context, &typed, &present)? != typed {
            return Ok(context.done(&origin(change.action).1, text::edit::kept(), None));
        }
    }
    let has_losses = !change.is_dry_run && agree_to_losses(context, &change).await?;
    let ChangeReport { done, warnings, .. } = context.admin(path, &body).await?;
    let result = if change.action.has_target() {
        let lines = std::iter::once(&done).chain(&warnings);
        lines
            .map(|line| labels::sentence(line))
            .collect::<Vec<_>>()
            .join(" ")
    } else {
        change.action.effect().to_owned()
    };
    if change.is_dry_run {
        return render(context, change, Some(result)).await;
    }
    let (_, back) = origin(change.action);
    let mut command = change.command();
    if has_losses {
        command = command.flag("--yes");
    }
    Ok(context.done(&back, result, command))
}

/// Requires a yes to a drain or a removal whose dry run shows that it lowers the protection. Returns whether it does.
async fn agree_to_losses(context: &Context, change: &Change<'_>) -> Result<bool, PageError> {
    if !matches!(
        change.action,
        Action::Drain | Action::RemoveDisk | Action::RemoveNode
    ) {
        return Ok(false);
    }
    let dry_run = Change {
        is_dry_run: true,
        ..*change
    };
    let (path, body) = dry_run.call()?;
    let ChangeReport { losses, .. } = context.admin(path, &body).await?;
    if losses.is_empty() {
        return Ok(false);
    }
    let lines = losses.iter().map(|loss| admin_sentence(loss));
    context.require_yes(&body, lines.collect())?;
    Ok(true)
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
