//! Retention and legal hold of a version.

use askama::Template;
use cairn_s3::date::{format_iso8601, parse_iso8601};
use cairn_s3_client::{Head, Retention};
use cairn_types::time::Timestamp;
use serde_json::{Value, json};

use super::location::Object;
use super::rights::Rights;
use crate::{Context, PageError, Response, edit, text};

pub(super) const BYPASS_ACTION: &str = "s3:BypassGovernanceRetention";
pub(super) const BYPASS_FLAG: &str = "--bypass-governance-retention";

#[derive(Template)]
#[template(path = "objects/lock.html")]
pub(super) struct LockCard<'a> {
    context: &'a Context,
    object: &'a Object,
    rights: &'a Rights<'a>,
    /// Id of the shown version. The forms contain it, so that they never lock a version that was written later.
    version: String,
    /// `GOVERNANCE` or `COMPLIANCE`; empty without retention, or if the retention has ended.
    mode: String,
    until: Option<Timestamp>,
    is_held: bool,
    /// Field `base` of the form for the retention.
    base: String,
}

impl<'a> LockCard<'a> {
    /// Returns the card; `None` in a bucket without Object Lock, or if `head` may lack a lock that the version has.
    pub(super) fn new(
        context: &'a Context,
        rights: &'a Rights<'a>,
        object: &'a Object,
        head: &Head,
    ) -> Option<Self> {
        let until = head.retained_until().filter(|until| *until > context.now());
        Some(Self {
            context,
            object,
            rights,
            version: head.version().filter(|_| rights.has_lock())?.to_owned(),
            mode: until
                .and(head.retention_mode())
                .unwrap_or_default()
                .to_owned(),
            until,
            is_held: head.has_legal_hold(),
            base: edit::base_of(context, "retention", &stored_retention(head)),
        })
        .filter(|card| card.may("s3:GetObjectRetention") && card.may("s3:GetObjectLegalHold"))
    }

    fn may(&self, action: &'static str) -> bool {
        self.rights
            .on_key(action, self.object.key.as_str(), Some(&self.version))
    }

    fn may_bypass(&self) -> bool {
        self.mode == "GOVERNANCE" && self.may(BYPASS_ACTION)
    }

    /// Returns the last day of the retention in UTC, as the value of a date field.
    fn last_day(&self) -> String {
        self.until
            .map_or_default(|until| format!("{:.10}", format_iso8601(until)))
    }
}

pub(super) async fn save_retention(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?;
    let version = object.at(Object::version_in(context.field("version"))?);
    let mut retention = None;
    let mut argument = json!({});
    let mut notice = text::retention::retention_removed();
    let mode = context.field("mode");
    let until = format!("{}T23:59:59Z", context.field("until").trim());
    if mode != "NONE" {
        if parse_iso8601(&until).is_none_or(|end| end <= context.now()) {
            return Err(PageError::invalid(text::retention::invalid_date()));
        }
        retention = Some(Retention {
            mode,
            until: &until,
        });
        argument = json!({ "Mode": mode, "RetainUntilDate": until });
        notice = text::retention::retention_saved();
    }
    let typed = retention_document(retention.as_ref().map(|_| (mode, until.as_str())));
    let present = stored_retention(&version.head(context).await?);
    if edit::apply(context, &typed, &present)? != typed {
        return Ok(context.done(&object.page(), text::edit::kept(), None));
    }
    let bypasses = context.is_checked("bypass");
    let request = version
        .address()
        .put_retention(retention)
        .bypassing_governance(bypasses);
    let mut command = version
        .command(context, "put-object-retention")
        .option("--retention", argument);
    if bypasses {
        command = command.flag(BYPASS_FLAG);
    }
    context.s3(request).await?;
    Ok(context.done(&object.page(), notice, command))
}

fn stored_retention(head: &Head) -> Value {
    let until = head.retained_until().map(format_iso8601);
    retention_document(head.retention_mode().zip(until.as_deref()))
}

/// Returns mode and last day as one value, because neither can be changed without regard to the other.
fn retention_document(retention: Option<(&str, &str)>) -> Value {
    let words = retention.map(|(mode, until)| format!("{} {until:.10}", mode.to_lowercase()));
    json!({text::retention::name(): words.unwrap_or_else(|| text::retention::no_retention().to_owned())})
}

pub(super) async fn save_legal_hold(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?;
    let version = object.at(Object::version_in(context.field("version"))?);
    let status = context.field("status");
    context.s3(version.address().put_legal_hold(status)).await?;
    let notice = if status == "ON" {
        text::retention::hold_placed()
    } else {
        text::retention::hold_released()
    };
    let command = version
        .command(context, "put-object-legal-hold")
        .option("--legal-hold", format!("Status={status}"));
    Ok(context.done(&object.page(), notice, command))
}
