//! Editor for managed, inline and trust policies. A change is saved only after a review of its meaning.

use askama::Template;
use cairn_identity::ReplacedPolicy;
use cairn_policy::policy::{self, Attachment, Policy};
use serde_json::json;

use super::call::Call;
use super::kind::{Entity, Kind, action};
use super::managed::{self, Details};
use super::may;
use super::results::{InlinePolicy, Record};
use crate::access::meaning::Meaning;
use crate::layout::{Layout, MenuItem};
use crate::settings::difference::Difference;
use crate::{Context, Document, Link, PageError, Response, edit, link, settings, text};

/// Document that the query selects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target<'a> {
    NewManaged,
    Managed,
    NewRole,
    Trust,
    NewInline,
    Inline(&'a str),
}

#[derive(Template)]
#[template(path = "people/editor.html")]
struct Editor<'a> {
    context: &'a Context,
    /// Managed policy, or holder of the document. A new policy or role has an empty name.
    entity: Entity<'a>,
    target: Target<'a>,
    /// Document in effect, without white space; empty for a new one.
    stored: String,
    /// Content of the text field.
    draft: String,
    /// Whether the draft is shown with its meaning and a button that saves it.
    is_review: bool,
    /// Whether somebody else has changed the document since the person began. The draft then has both changes.
    is_overtaken: bool,
    may_save: bool,
    details: Details,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let mut editor = Editor::load(context).await?;
    if let Some(version) = context.optional("version") {
        editor.draft = pretty(&managed::document(context, editor.entity, version).await?);
        editor.is_review = true;
    }
    editor.respond().await
}

/// Shows the review of the typed document, or saves it.
pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let mut editor = Editor::load(context).await?;
    editor.validate().await?;
    let present = settings::store::parse(&editor.stored)?;
    if edit::shown(context)? != present {
        let typed = settings::store::parse(&editor.draft)?;
        editor.draft = settings::json::pretty(&edit::apply(context, &typed, &present)?);
        editor.is_overtaken = true;
        editor.validate().await?;
    }
    if editor.is_overtaken || !context.is_checked("save") {
        editor.is_review = true;
        return editor.respond().await;
    }
    let entity = editor.entity;
    let mut call = editor.saving_call();
    call.replaced = Some(ReplacedPolicy(present));
    let displaced = editor.details.displaced_version();
    let command = managed::send_after_deleting(context, entity, displaced.as_slice(), call).await?;
    let name = editor.name();
    let page = match editor.target {
        Target::NewManaged => Kind::Policy.named(&Kind::Policy.arn(context, name)).page(),
        Target::NewRole => Kind::Role.named(name).page(),
        _ => entity.page(),
    };
    Ok(context.done(&page, text::people::saved(name), command))
}

impl<'a> Editor<'a> {
    async fn load(context: &'a Context) -> Result<Self, PageError> {
        let entity = Entity::requested(context)?;
        let target = Target::requested(context, entity);
        let record = match target {
            Target::NewManaged | Target::NewRole => Record::default(),
            _ => entity.describe(context).await?,
        };
        let mut details = Details::default();
        let stored = match target {
            Target::NewManaged | Target::NewRole | Target::NewInline => String::new(),
            Target::Managed => {
                details = Details::load(context, entity, &record).await?;
                managed::document(context, entity, &record.DefaultVersionId).await?
            }
            Target::Trust => link::decode(&record.AssumeRolePolicyDocument.unwrap_or_default())?,
            Target::Inline(name) => {
                let call = entity
                    .call(action!(entity.kind, "Get", "Policy"))
                    .with("PolicyName", name);
                link::decode(&InlinePolicy::read(&call.send(context).await?).PolicyDocument)?
            }
        };
        let arn = record.Arn.unwrap_or_else(|| entity.kind.arn(context, "*"));
        let may_save =
            !entity.is_built_in() && may(context, target.action(entity.kind), &arn).await;
        let initial = match (stored.is_empty(), may_save) {
            (true, true) => target.example(context),
            (true, false) => return Err(PageError::denied()),
            (false, _) => pretty(&stored),
        };
        let draft = context.typed("policy", "document", &initial).to_owned();
        Ok(Self {
            context,
            entity,
            target,
            stored,
            draft,
            is_review: false,
            is_overtaken: false,
            may_save,
            details,
        })
    }

    async fn respond(&self) -> Result<Response, PageError> {
        Layout::new(MenuItem::People, self.title())
            .render(self.context, self)
            .await
    }

    /// Finds the failures that must come before a review, or before the deletion of a displaced version.
    async fn validate(&self) -> Result<(), PageError> {
        let Self {
            context, entity, ..
        } = *self;
        if !self.may_save {
            return Err(PageError::denied());
        }
        if self.saving_call().needs_minio(context).await {
            let translated = cairn_minio::dialect::translate(&self.draft);
            return translated
                .map(drop)
                .map_err(|error| PageError::invalid(error.to_string()));
        }
        Policy::parse(self.draft.as_bytes(), self.attachment())
            .map_err(|error| PageError::invalid(error.to_string()))?;
        let limit = context.services().identities.limits().managed_policy_len;
        if entity.kind == Kind::Policy && self.document().chars().count() > limit {
            return Err(PageError::invalid(text::policy_editor::too_long(limit)));
        }
        if self.target == Target::NewInline {
            let call = entity.call(action!(entity.kind, "List", "Policies"));
            let names = call.list(context).await?.members(|page| page.PolicyNames);
            if names
                .iter()
                .any(|name| name.eq_ignore_ascii_case(self.name()))
            {
                return Err(PageError::conflict(text::policy_editor::name_taken(
                    self.name(),
                )));
            }
        }
        Ok(())
    }

    const fn attachment(&self) -> Attachment<'static> {
        match self.target {
            Target::NewRole | Target::Trust => Attachment::Trust,
            _ => Attachment::Identity,
        }
    }

    /// Returns the mistakes of the document whose meaning is shown. Nobody can correct a built-in policy.
    fn mistakes(&self) -> Vec<policy::Mistake> {
        if self.entity.is_built_in() {
            return Vec::new();
        }
        let shown = if self.is_review {
            &self.draft
        } else {
            &self.stored
        };
        policy::mistakes_in(shown.as_bytes(), self.attachment())
    }

    fn saving_call(&self) -> Call {
        let action = self.target.action(self.entity.kind);
        let document = self.document();
        let call = match self.target {
            Target::NewRole => {
                return Call::new(action)
                    .with("RoleName", self.name())
                    .with("AssumeRolePolicyDocument", &document);
            }
            Target::NewManaged => Call::new(action).with("PolicyName", self.name()),
            Target::Managed => self.entity.call(action).with("SetAsDefault", "true"),
            Target::Trust => self.entity.call(action),
            Target::NewInline | Target::Inline(_) => {
                self.entity.call(action).with("PolicyName", self.name())
            }
        };
        call.with("PolicyDocument", &document)
    }

    /// Returns the field `base`: the document from which the draft is derived.
    fn base(&self) -> &str {
        if self.is_review {
            &self.stored
        } else {
            self.context.typed("policy", "base", &self.stored)
        }
    }

    fn document(&self) -> String {
        for_iam(&self.draft)
    }

    fn difference(&self) -> Difference {
        Difference::new(&pretty(&self.stored), &pretty(&self.draft))
    }

    fn name(&self) -> &'a str {
        match self.target {
            Target::NewManaged | Target::NewRole | Target::NewInline => {
                self.context.field("name").trim()
            }
            Target::Managed | Target::Trust => self.entity.label(),
            Target::Inline(name) => name,
        }
    }

    fn title(&self) -> &'a str {
        match self.target {
            Target::NewManaged | Target::NewRole => self.entity.kind.words().new,
            Target::NewInline => text::people::new_inline_policy(),
            Target::Trust => text::people::trust_policy(),
            Target::Managed | Target::Inline(_) => self.name(),
        }
    }

    const fn document_label(&self) -> &'static str {
        match self.target {
            Target::NewRole | Target::Trust => text::policy_editor::trust_document(),
            _ => text::policy_editor::document(),
        }
    }

    fn link(&self) -> Link {
        let link = self.entity.link("policy");
        match self.target {
            Target::Trust => link.with("trust", true),
            Target::Inline(name) => link.with("inline", name),
            _ => link,
        }
    }
}

impl<'a> Target<'a> {
    fn requested(context: &'a Context, entity: Entity<'_>) -> Self {
        match (entity.kind, entity.name) {
            (Kind::Policy, "") => Self::NewManaged,
            (Kind::Policy, _) => Self::Managed,
            (Kind::Role, "") => Self::NewRole,
            (Kind::Role, _) if context.optional("trust").is_some() => Self::Trust,
            _ => context
                .optional("inline")
                .map_or(Self::NewInline, Self::Inline),
        }
    }

    /// Returns the action that saves the document.
    const fn action(self, kind: Kind) -> &'static str {
        match self {
            Self::NewManaged | Self::NewRole => action!(kind, "Create"),
            Self::Managed => "iam:CreatePolicyVersion",
            Self::Trust => "iam:UpdateAssumeRolePolicy",
            Self::NewInline | Self::Inline(_) => action!(kind, "Put", "Policy"),
        }
    }

    /// Returns a document with placeholders, from which a new one starts.
    fn example(self, context: &Context) -> String {
        let statement = if self == Self::NewRole {
            json!({"Effect": "Allow", "Principal": {"AWS": Kind::User.arn(context, "NAME")}, "Action": "sts:AssumeRole"})
        } else {
            json!({
                "Effect": "Allow",
                "Action": ["s3:ListBucket", "s3:GetObject"],
                "Resource": ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"],
            })
        };
        settings::json::pretty(&json!({"Version": "2012-10-17", "Statement": [statement]}))
    }
}

/// Returns a document as IAM stores it. IAM accepts characters beyond Latin-1 only as escapes.
fn for_iam(document: &str) -> String {
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(byte) => char::from(byte).to_string(),
        Err(_) => format!("\\u{unit:04x}"),
    };
    let compact = policy::compact(document);
    compact.encode_utf16().map(escaped).collect()
}

pub(super) fn pretty(document: &str) -> String {
    serde_json::from_str(document).map_or_else(
        |_| document.to_owned(),
        |value| settings::json::pretty(&value),
    )
}
