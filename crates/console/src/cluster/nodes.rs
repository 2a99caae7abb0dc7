//! Overview of capacity, nodes, disks, pools and metadata groups, and the pages of one node and of one disk.

use askama::Template;
use cairn_admin::scrub::{self, DiskScrub, ScrubActivity, ScrubStatus};
use cairn_admin::usage::CAPACITY_PATH;
use cairn_admin_api::status::{
    ClusterStatus, DiskStatus, MetaDiskStatus, NodeRole, NodeState, NodeStatus,
};
use cairn_admin_api::units::Roughly;
use cairn_status::monitor::history::{Capacity, MetaCapacity};
use cairn_types::cluster::DiskState;
use cairn_types::id::DiskId;

use super::action::Action;
use super::labels;
use super::problems::{self, Part, Problem};
use crate::chart::{Growth, Unit};
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Link, PageError, Response, format, text};

/// Maximum number of disks in the overview. Those that need attention come first.
const DISKS_MAX: usize = 100;

#[derive(Template)]
#[template(path = "cluster/nodes.html")]
struct OverviewPage<'a> {
    status: &'a ClusterStatus,
    classes: Vec<DiskClass>,
    metadata: Option<MetadataSpace>,
    nodes: Vec<&'a NodeStatus>,
    disks: Vec<&'a DiskStatus>,
    title: &'static str,
    may_change: bool,
    command: Command,
}

struct DiskClass {
    title: String,
    capacity: Capacity,
    total_bytes: u64,
    growth: Growth,
}

struct MetadataSpace {
    sentences: String,
    used_bytes: u64,
    total_bytes: u64,
    growth: Growth,
}

#[derive(Template)]
#[template(path = "cluster/node.html")]
struct NodePage<'a> {
    status: &'a ClusterStatus,
    node: &'a NodeStatus,
    problems: Vec<Problem<'a>>,
    disks: Vec<&'a DiskStatus>,
    meta_disk: Option<&'a MetaDiskStatus>,
    actions: Vec<Action>,
    target: String,
}

#[derive(Template)]
#[template(path = "cluster/disk.html")]
struct DiskPage<'a> {
    status: &'a ClusterStatus,
    disk: &'a DiskStatus,
    node: Option<&'a NodeStatus>,
    problems: Vec<Problem<'a>>,
    scrub: Option<DiskScrub>,
    actions: Vec<Action>,
}

impl OverviewPage<'_> {
    /// Returns whether a metadata group has no leader. Otherwise the groups need no attention, and are folded away.
    fn lacks_leader(&self) -> bool {
        let mut groups = self.status.groups.iter();
        groups.any(|group| group.leader.is_none())
    }
}

impl DiskClass {
    fn new(capacity: Capacity) -> Self {
        let total_bytes = capacity.used_bytes.saturating_add(capacity.available_bytes);
        let limit = (!capacity.is_incomplete).then_some(total_bytes);
        Self {
            title: match capacity.class.as_str() {
                "" => text::nodes::capacity().to_owned(),
                class => text::nodes::capacity_of(class),
            },
            growth: Growth::new(
                text::nodes::used(),
                Unit::Bytes,
                capacity.trend.as_ref(),
                limit,
            ),
            capacity,
            total_bytes,
        }
    }
}

impl MetadataSpace {
    fn new(capacity: &MetaCapacity) -> Self {
        let rows = capacity.rows;
        let mut sentences = vec![text::nodes::metadata_space(
            format::size(rows.used_bytes),
            format::size(rows.room_bytes),
            &capacity.disk,
            Roughly(rows.room_objects),
        )];
        if rows.is_crowded {
            sentences.push(text::nodes::metadata_crowded().to_owned());
        }
        let time_left = rows.seconds_left.map(format::duration);
        sentences.extend(time_left.map(text::nodes::metadata_time_left));
        let total_bytes = rows.used_bytes.saturating_add(rows.room_bytes);
        Self {
            sentences: sentences.join(" "),
            used_bytes: rows.used_bytes,
            total_bytes,
            growth: Growth::new(
                text::nodes::metadata_used(),
                Unit::Bytes,
                capacity.trend.as_ref(),
                Some(total_bytes),
            ),
        }
    }
}

pub(super) async fn overview(context: &Context) -> Result<Response, PageError> {
    let status = &super::status(context).await?;
    let classes: Vec<Capacity> = context.admin_get(CAPACITY_PATH).await?;
    let mut nodes: Vec<_> = status.nodes.iter().chain(&status.gateways).collect();
    nodes.sort_by_key(|node| node.state == NodeState::Up);
    let mut disks: Vec<_> = status.disks.iter().collect();
    disks.sort_by_key(|disk| !disk.needs_attention());
    disks.truncate(DISKS_MAX);
    let (title, listing) = match status.server {
        Some(_) => (text::nodes::disks(), "disks"),
        None => (text::nodes::title(), "status --all"),
    };
    let metadata = classes.iter().find_map(|class| class.metadata.as_ref());
    let page = OverviewPage {
        status,
        metadata: metadata.map(MetadataSpace::new),
        classes: classes.into_iter().map(DiskClass::new).collect(),
        may_change: context.may_change_cluster(),
        title,
        nodes,
        disks,
        command: Command::admin("capacity").and(Command::admin(listing)),
    };
    let layout = Layout::new(MenuItem::Nodes, title);
    layout.render(context, &page).await
}

pub(super) async fn node(context: &Context) -> Result<Response, PageError> {
    let status = &super::status(context).await?;
    let role = context.query("role");
    let id = context.query("id");
    let mut nodes = status.nodes.iter().chain(&status.gateways);
    let node = nodes
        .find(|node| node.role.to_string() == role && node.id.to_string() == id)
        .ok_or_else(|| PageError::not_found(text::nodes::no_such_node()))?;
    let disks = labels::disks_of(status, node);
    let mut meta_disks = status.meta_disks.iter();
    let page = NodePage {
        status,
        node,
        problems: problems::list(status, Some(Part::Node(node))),
        meta_disk: meta_disks.find(|disk| node.role == NodeRole::Meta && disk.node == node.name),
        actions: node_actions(context, status, node, &disks),
        target: labels::node_target(status, node),
        disks,
    };
    Layout::new(MenuItem::Nodes, &node.name)
        .render(context, &page)
        .await
}

pub(super) async fn disk(context: &Context) -> Result<Response, PageError> {
    let scrubs = context.admin_get::<ScrubStatus>(scrub::STATUS_PATH);
    let (status, scrubs) = futures::join!(super::status(context), scrubs);
    let status = &status?;
    let id = DiskId::parse(context.query("id")).ok();
    let disk = id.and_then(|id| status.disk(id));
    let disk = disk.ok_or_else(|| PageError::not_found(text::nodes::no_such_disk()))?;
    // The state of the scrub needs a leader of the root group. The rest of the page does not.
    let scrubs = scrubs.map_or_default(|scrubs| scrubs.disks);
    let is_draining = is_draining(disk);
    let has_others = status.disks.len() > 1;
    let mut nodes = status.nodes.iter();
    let node = nodes.find(|node| node.role == NodeRole::Storage && node.name == disk.node);
    let is_node_up = node.is_some_and(|node| node.state == NodeState::Up);
    let is_broken = !disk.is_in_service() || disk.known_condition() == Some(DiskState::ReadOnly);
    let page = DiskPage {
        status,
        disk,
        node: node.filter(|_| status.server.is_none()),
        problems: problems::list(status, Some(Part::Disk(disk))),
        scrub: scrubs.into_iter().find(|scrub| scrub.disk == disk.disk),
        actions: offered(
            context,
            &[
                (Action::ReplaceDisk, is_broken && is_node_up),
                (Action::SetWeight, has_others && !is_broken),
                (Action::Drain, has_others && !is_draining),
                (Action::CancelDrain, is_draining),
                (Action::RemoveDisk, has_others),
            ],
        ),
    };
    let layout = Layout::new(MenuItem::Nodes, labels::disk_name(status, disk));
    layout.render(context, &page).await
}

fn node_actions(
    context: &Context,
    status: &ClusterStatus,
    node: &NodeStatus,
    disks: &[&DiskStatus],
) -> Vec<Action> {
    let is_process = !node.address.is_empty();
    let is_up = node.state == NodeState::Up;
    let draining = disks.iter().filter(|disk| is_draining(disk)).count();
    let is_voter = status
        .groups
        .first()
        .is_some_and(|root| root.voters.contains(&node.name));
    match node.role {
        NodeRole::Storage => offered(
            context,
            &[
                (Action::AddDisk, is_up),
                (Action::Drain, is_process && draining < disks.len()),
                (Action::CancelDrain, draining > 0),
                (Action::RemoveNode, is_process),
            ],
        ),
        NodeRole::Meta => offered(
            context,
            &[
                (Action::AddVoter, is_up && !is_voter),
                (Action::RemoveNode, is_process),
            ],
        ),
        NodeRole::Gateway => Vec::new(),
    }
}

fn is_draining(disk: &DiskStatus) -> bool {
    disk.known_condition() == Some(DiskState::Draining)
}

fn offered(context: &Context, actions: &[(Action, bool)]) -> Vec<Action> {
    let may_change = context.may_change_cluster();
    let offered = actions.iter().filter(|(_, applies)| may_change && *applies);
    offered.map(|(action, _)| *action).collect()
}
