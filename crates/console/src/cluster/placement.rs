//! Placement groups of the cluster, of a pool or of a disk.

use std::cmp::Reverse;

use askama::Template;
use cairn_admin::placement::{self, Member, Placement};
use cairn_types::id::DiskId;

use super::labels;
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Link, PageError, Response, format, text};

/// Maximum number of placement groups on a page.
const PAGE_LEN: usize = 100;

#[derive(Template)]
#[template(path = "cluster/placement.html")]
struct PlacementPage<'a> {
    title: &'a str,
    groups: Vec<Placement>,
    next: Option<Link>,
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let mut groups: Vec<Placement> = context.admin_get(placement::PATH).await?;
    let disk = context.query("disk");
    let pool = context.query("pool");
    let title = if !disk.is_empty() {
        let id = DiskId::parse(disk).ok();
        let uses_disk = |member: &Member| {
            id.is_some_and(|id| member.disk == id || member.sources.contains(&id))
        };
        groups.retain(|group| group.members.iter().any(uses_disk));
        text::placement::of_disk(format::name(labels::short_id(disk)))
    } else if !pool.is_empty() {
        groups.retain(|group| group.pool == pool);
        text::placement::of_pool(format::name(pool))
    } else {
        text::placement::title().to_owned()
    };
    groups.sort_by_key(|group| Reverse((group.unavailable(), group.moving())));
    let skip: usize = context.query("skip").parse().unwrap_or(0);
    let end = skip.saturating_add(PAGE_LEN);
    let here = Link::to(context.route())
        .with("disk", disk)
        .with("pool", pool);
    let page = PlacementPage {
        title: &title,
        next: (end < groups.len()).then(|| here.with("skip", end)),
        groups: groups.into_iter().take(end).skip(skip).collect(),
    };
    Layout::new(MenuItem::Nodes, &title)
        .render(context, &page)
        .await
}
