//! Lists of users, groups, roles and managed policies.

use askama::Template;
use cairn_access_admin::users::User;
use cairn_types::time::Timestamp;

use super::call::Call;
use super::kind::{Kind, Words, action};
use super::results::Record;
use super::{may, may_add, users};
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Link, PageError, Response, format, text};

const ROWS_PER_PAGE: usize = 100;

#[derive(Template)]
#[template(path = "people/list.html")]
struct ListPage<'a> {
    context: &'a Context,
    kind: Kind,
    words: Words,
    tabs: Vec<Kind>,
    rows: Vec<Row>,
    total: usize,
    previous: Option<Link>,
    next: Option<Link>,
    may_create: bool,
    command: Option<Command>,
}

#[derive(Default)]
struct Row {
    name: String,
    arn: String,
    /// `None` if the person may not open the entity.
    link: Option<Link>,
    details: String,
    access_keys: Vec<String>,
    is_suspended: bool,
    /// `None` for a built-in policy.
    created: Option<Timestamp>,
}

pub(super) async fn listable_kinds(context: &Context) -> Vec<Kind> {
    let mut kinds = Vec::new();
    for kind in Kind::ALL {
        if may(context, kind.words().list_action, &kind.arn(context, "")).await {
            kinds.push(kind);
        }
    }
    kinds
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let tabs = listable_kinds(context).await;
    let kind = match context.optional("kind") {
        Some(_) => Kind::requested(context)?,
        None => tabs.first().copied().unwrap_or(Kind::User),
    };
    let (mut rows, command) = load(context, kind).await?;
    let search = context.query("search").trim().to_lowercase();
    rows.retain(|row| row.contains(&search));
    rows.sort_by_cached_key(|row| (row.created.is_none(), row.name.to_lowercase()));

    let total = rows.len();
    let last = total.div_ceil(ROWS_PER_PAGE).max(1);
    let number = context
        .query("page")
        .parse()
        .unwrap_or(1_usize)
        .clamp(1, last);
    let mut rows = rows.split_off((number - 1) * ROWS_PER_PAGE);
    rows.truncate(ROWS_PER_PAGE);
    for row in &mut rows {
        if !may(context, action!(kind, "Get"), &row.arn).await {
            row.link = None;
        }
    }
    let link = |number| {
        kind.link("people")
            .with("search", &search)
            .with("page", number)
    };
    let page = ListPage {
        context,
        kind,
        words: kind.words(),
        tabs,
        rows,
        total,
        previous: (number > 1).then(|| link(number - 1)),
        next: (number < last).then(|| link(number + 1)),
        may_create: match kind {
            Kind::User => may_add(context).await,
            _ => may(context, action!(kind, "Create"), &kind.arn(context, "*")).await,
        },
        command,
    };
    Layout::new(MenuItem::People, page.words.title)
        .render(context, &page)
        .await
}

async fn load(context: &Context, kind: Kind) -> Result<(Vec<Row>, Option<Command>), PageError> {
    if users::is_administered(context, kind) {
        let rows = users::all(context)
            .await?
            .iter()
            .map(Row::of_user)
            .collect();
        return Ok((rows, Some(Command::admin("user list"))));
    }
    let call = Call::new(kind.words().list_action);
    let command = call.usable_command(context).await;
    let members = call.list(context).await?.members(kind.words().members);
    let useful = members.iter().filter(|member| !member.is_useless());
    let directory = context.services().identities.current().await?;
    let rows = useful.map(|member| Row {
        is_suspended: users::is_suspended(&directory, member.arn()),
        ..Row::of_member(kind, member)
    });
    Ok((rows.collect(), command))
}

impl Row {
    fn of_user(user: &User) -> Self {
        let entity = users::entity(user);
        let kind = users::kind_text(user);
        let keys = text::people::key_count(user.keys.len());
        let mut details = vec![kind.as_str(), &keys, &user.display_name, &user.email];
        details.retain(|detail| !detail.is_empty() && *detail != entity.label());
        Self {
            name: entity.label().to_owned(),
            link: Some(entity.page()),
            details: details.join(" · "),
            access_keys: user.keys.iter().map(|key| key.access_key.clone()).collect(),
            is_suspended: user.suspended,
            created: Some(Timestamp::from_millis(user.created_ms)),
            ..Self::default()
        }
    }

    fn of_member(kind: Kind, member: &Record) -> Self {
        let name = member.name(kind);
        let arn = member.arn();
        let entity = kind.named(if kind == Kind::Policy { arn } else { name });
        Self {
            name: name.to_owned(),
            arn: arn.to_owned(),
            link: Some(entity.page()),
            details: match member.AttachmentCount {
                Some(0) => text::people::not_attached().to_owned(),
                Some(count) => text::people::attachment_count(count),
                None => arn.to_owned(),
            },
            created: member.CreateDate.filter(|_| !entity.is_built_in()),
            ..Self::default()
        }
    }

    fn contains(&self, search: &str) -> bool {
        let mut texts = [&self.name, &self.details]
            .into_iter()
            .chain(&self.access_keys);
        texts.any(|text| text.to_lowercase().contains(search))
    }
}
