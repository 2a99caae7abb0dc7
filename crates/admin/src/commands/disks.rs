//! `disk add` and `disk replace`: bring a directory of a running storage node into service.

use std::path::Path;
use std::time::Duration;

use cairn_admin_api::{ChangeError, Medium};
use cairn_cluster_client::shards::{AddDiskError, AddedDisk, NodeDescription};
use cairn_cluster_client::topology::Layout;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_runtime::threads;
use cairn_types::cluster::{DiskCondition, DiskHealth, StorageNode};
use cairn_types::id::DiskId;
use cairn_types::namespace::MaintenanceMutation;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::ClusterManager;
use crate::manage::find::find_storage;

/// Path of the endpoint that takes an [`AddDisk`].
pub const ADD_PATH: &str = "/admin/v1/add-disk";

/// Path of the endpoint that takes a [`ReplaceDisk`].
pub const REPLACE_PATH: &str = "/admin/v1/replace-disk";

/// Paths of the endpoints that take the same requests, only check them, and return a [`DiskCheck`].
pub const CHECK_ADD_PATH: &str = "/admin/v1/check-add-disk";
/// See [`CHECK_ADD_PATH`].
pub const CHECK_REPLACE_PATH: &str = "/admin/v1/check-replace-disk";

/// Timeout for a node to register a disk that it has opened.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(20);

/// Interval between two queries while waiting for the registration.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Request to add a disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddDisk {
    /// Name or id of the storage node; may be empty on a single server.
    pub node: String,
    /// Absolute path of an empty directory on that node.
    pub path: String,
    /// Whether the operator has agreed to the losses that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Request to replace a disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplaceDisk {
    /// Id of the old disk, a prefix of the id, or `NODE:PATH`.
    pub disk: String,
    /// Directory of the new disk; `None` means that of the old one.
    #[serde(default)]
    pub path: Option<String>,
    /// Whether the operator has agreed to the losses that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Result of adding or replacing a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskChange {
    /// Name of the node.
    pub node: String,
    /// Directory of the disk that is now in service.
    pub path: String,
    /// Id of that disk.
    pub disk: String,
    /// Whether this request has labelled the directory.
    pub is_new: bool,
    /// Id of the disk that was replaced.
    pub replaced: Option<String>,
    /// One line that describes the result for humans.
    pub done: String,
}

/// Result of a dry run of adding or replacing a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCheck {
    /// Name of the node.
    pub node: String,
    /// Directory that the node would use.
    pub path: String,
    /// Id of the disk that the directory holds; `None` if it would be labelled.
    pub disk: Option<String>,
    /// Id of the disk that would be replaced.
    pub replaced: Option<String>,
    /// Reason to doubt that the directory is on a disk of its own.
    pub warning: Option<String>,
    /// Whether the warning needs the operator's consent, because no two directories share a disk so far.
    #[serde(default)]
    pub lowers_protection: bool,
    /// One line that describes the effect for humans.
    pub done: String,
}

pub(crate) async fn check_add(admin: &Admin, request: AddDisk) -> Result<DiskCheck, ChangeError> {
    let node = find_node(&admin.manager, &request).await?;
    check(&admin.manager, &node, request.path, None).await
}

pub(crate) async fn check_replace(
    admin: &Admin,
    request: ReplaceDisk,
) -> Result<DiskCheck, ChangeError> {
    let (node, path, old) = find_replacement(&admin.manager, request).await?;
    check(&admin.manager, &node, path, Some(old)).await
}

async fn check(
    manager: &ClusterManager,
    node: &StorageNode,
    path: String,
    replaces: Option<DiskId>,
) -> Result<DiskCheck, ChangeError> {
    let name = name_of(node);
    let held = manager.shards.check_disk(node, &path, replaces).await;
    let held = held.map_err(|error| match error {
        AddDiskError::Refused(reason) => ChangeError::Refused(format!("{name}: {reason}")),
        AddDiskError::Unknown(reason) => {
            ChangeError::Unavailable(format!("{name} has not replied ({reason})"))
        }
    })?;
    let role = held.map_or_else(|| "a new disk".to_owned(), |disk| format!("disk {disk}"));
    let instead = replaces.map_or_else(String::new, |old| format!(" in place of disk {old}"));
    let warning = shared_disk(manager, &path).await.map(|sharing| {
        format!(
            "{sharing}, so both would fail together; if its own disk is not mounted, mount it first"
        )
    });
    let remark = warning
        .as_ref()
        .map_or_else(String::new, |text| format!(". Warning: {text}"));
    Ok(DiskCheck {
        done: format!("{name} would use {path} as {role}{instead}; nothing was changed{remark}"),
        lowers_protection: ends_separation(manager, &path).await,
        warning,
        node: node.name.clone(),
        path,
        disk: held.map(|disk| disk.to_string()),
        replaced: replaces.map(|old| old.to_string()),
    })
}

/// Fails with `Unconfirmed` for a usable directory that would be the first to share a disk with another one.
async fn refuse_end_of_separation(
    manager: &ClusterManager,
    node: &StorageNode,
    path: &str,
    replaces: Option<DiskId>,
) -> Result<(), ChangeError> {
    if !ends_separation(manager, path).await {
        return Ok(());
    }
    let checked = check(manager, node, path.to_owned(), replaces).await?;
    Err(ChangeError::Unconfirmed(Vec::from_iter(checked.warning)))
}

/// Returns the end of a result, if a directory that is now in service does not seem to be on a disk of its own.
async fn mount_warning(manager: &ClusterManager, path: &str) -> Option<String> {
    let sharing = shared_disk(manager, path).await?;
    Some(format!(
        ". Warning: {sharing}; if that is a mistake, run `cairn admin disk remove {path}`"
    ))
}

/// Describes what a directory of `cairn serve` shares with another of its directories, or with the system.
async fn shared_disk(manager: &ClusterManager, path: &str) -> Option<String> {
    let server = manager
        .server()
        .filter(|server| server.mode.considers_physical_disks())?;
    let paths = [path.to_owned(), "/".to_owned()];
    let read = move || paths.map(|path| Medium::of(Path::new(&path)));
    let [own, system] = threads::spawn_blocking(read).await.ok()?;
    let own = own?;
    let others = server.directories.iter();
    let others = others.filter(|one| Path::new(&one.path) != Path::new(path));
    let mut media = others.map(|one| (one.path.as_str(), one.medium()));
    let shared = media.find(|(_, medium)| medium.fails_with(&own));
    let system = system.filter(|system| system.shares_space_with(&own));
    let (other, medium) = shared.or(system.map(|system| ("/", system)))?;
    let place = if medium.shares_space_with(&own) {
        "file system"
    } else {
        "physical disk"
    };
    Some(format!("{path} is on the same {place} as {other}"))
}

/// Whether a directory shares a disk with another one of a server whose several directories each have their own.
async fn ends_separation(manager: &ClusterManager, path: &str) -> bool {
    let server = manager.server();
    let Some(server) = server.filter(|server| server.mode.considers_physical_disks()) else {
        return false;
    };
    let others = server.directories.iter();
    let others = others.filter(|other| Path::new(&other.path) != Path::new(path));
    let mut media = Vec::new();
    for other in others {
        media.push(other.medium());
    }
    let is_separate = |(index, medium): (usize, &Medium)| {
        !media
            .iter()
            .take(index)
            .any(|other| other.fails_with(medium))
    };
    if media.len() < 2 || !media.iter().enumerate().all(is_separate) {
        return false;
    }
    let path = path.to_owned();
    let own = threads::spawn_blocking(move || Medium::of(Path::new(&path))).await;
    let own = own.ok().flatten();
    own.is_some_and(|own| media.iter().any(|medium| medium.fails_with(&own)))
}

/// Returns the node of a request, provided that it is reachable.
async fn find_node(
    manager: &ClusterManager,
    request: &AddDisk,
) -> Result<StorageNode, ChangeError> {
    let layout = manager.layout().await?;
    let node = match (request.node.as_str(), layout.topology().nodes.as_slice()) {
        ("", [only]) if layout.is_one_server() => only,
        ("", _) => {
            return Err(ChangeError::refused(
                "name the storage node before the path",
            ));
        }
        (name, _) => find_storage(layout.topology(), name)?,
    };
    // An unreachable node is reported as such, rather than as an unknown outcome.
    describe(manager, node).await?;
    Ok(node.clone())
}

pub(crate) async fn add(admin: &Admin, request: AddDisk) -> Result<DiskChange, ChangeError> {
    let manager = &admin.manager;
    let node = &find_node(manager, &request).await?;
    if !request.yes {
        refuse_end_of_separation(manager, node, &request.path, None).await?;
    }
    let AddedDisk { disk, is_new } = bring_into_service(manager, node, &request.path, None).await?;
    let name = name_of(node);
    let path = request.path;
    let warning = mount_warning(manager, &path).await.unwrap_or_default();
    Ok(DiskChange {
        done: format!("{name} uses {path} as disk {disk}, also after a restart{warning}"),
        node: node.name.clone(),
        path,
        disk: disk.to_string(),
        is_new,
        replaced: None,
    })
}

/// Returns the node, the directory of the new disk, and the old disk.
async fn find_replacement(
    manager: &ClusterManager,
    request: ReplaceDisk,
) -> Result<(StorageNode, String, DiskId), ChangeError> {
    let layout = manager.layout().await?;
    let old = find_old_disk(manager, &layout, &request.disk).await?;
    let node = layout.node_of(old);
    let node = node.ok_or_else(|| ChangeError::NoSuch(format!("disk {old} has no node")))?;
    let description = describe(manager, node).await?;
    let named_path = request
        .disk
        .split_once(':')
        .map(|(_, path)| path.to_owned());
    let known_path = manager
        .server()
        .and_then(|server| Some(server.directory_of(old)?.path.clone()));
    let name = name_of(node);
    let path = match request.path.or(known_path).or(named_path) {
        Some(path) => path,
        None if layout.condition(old).is_replaced() => {
            let reason = format!("disk {old} of {name} has been replaced already");
            return Err(ChangeError::Refused(reason));
        }
        None => directory_of(old, &description, &layout).ok_or_else(|| {
            ChangeError::Refused(format!(
                "the directory of disk {old} on {name} is unknown: name the new one{note}",
                note = CommandLineNote("--path")
            ))
        })?,
    };
    Ok((node.clone(), path, old))
}

pub(crate) async fn replace(
    admin: &Admin,
    request: ReplaceDisk,
) -> Result<DiskChange, ChangeError> {
    let manager = &admin.manager;
    let yes = request.yes;
    let (node, path, old) = find_replacement(manager, request).await?;
    if !yes {
        refuse_end_of_separation(manager, &node, &path, Some(old)).await?;
    }
    let name = name_of(&node);
    let AddedDisk { disk, is_new } = bring_into_service(manager, &node, &path, Some(old)).await?;
    let marking = manager.maintain(MaintenanceMutation::SetDiskHealth {
        disk: old,
        health: DiskHealth::Failed,
        reason: DiskCondition::REPLACED.to_owned(),
    });
    // Repair may have noticed the replacement and removed the old disk already.
    if let Err(error) = marking.await
        && manager.layout().await?.disk(old).is_some()
    {
        return Err(error);
    }
    let warning = mount_warning(manager, &path).await.unwrap_or_default();
    Ok(DiskChange {
        done: format!(
            "disk {disk} in {path} of {name} has replaced disk {old}; `cairn admin repair --wait` follows the rebuild{warning}"
        ),
        node: node.name.clone(),
        path,
        disk: disk.to_string(),
        is_new,
        replaced: Some(old.to_string()),
    })
}

/// Finds a disk like other commands do. In addition, `NODE:PATH` of a directory without a label stands for the
/// node's only missing disk.
async fn find_old_disk(
    manager: &ClusterManager,
    layout: &Layout,
    text: &str,
) -> Result<DiskId, ChangeError> {
    let found = manager.find_disk(layout, text).await;
    let (Err(unknown), Some((node, path))) = (&found, text.split_once(':')) else {
        return found;
    };
    let node = find_storage(layout.topology(), node)?;
    let description = describe(manager, node).await?;
    let mut unlabelled = description.unlabelled.iter();
    if !unlabelled.any(|(other, _)| Path::new(other) == Path::new(path)) {
        return Err(unknown.clone());
    }
    let own = layout
        .topology()
        .disks
        .iter()
        .filter(|disk| disk.node == node.id);
    let missing: Vec<DiskId> = own
        .map(|disk| disk.id)
        .filter(|id| description.disks.iter().all(|disk| disk.disk != *id))
        .filter(|id| !layout.condition(*id).is_replaced())
        .collect();
    match missing.as_slice() {
        [disk] => Ok(*disk),
        [] => Err(ChangeError::NoSuch(format!(
            "no disk of {} is missing: use `cairn admin disk add`",
            node.name
        ))),
        _ => Err(ChangeError::NoSuch(format!(
            "several disks of {} are missing: name one of them, and its new directory{note}",
            node.name,
            note = CommandLineNote("an id from `cairn admin disk list`, and --path")
        ))),
    }
}

/// Returns the directory of a disk. For a missing disk, it is the node's only directory without a label, or else
/// the recorded one.
fn directory_of(disk: DiskId, description: &NodeDescription, layout: &Layout) -> Option<String> {
    let reported = description.disks.iter().find(|one| one.disk == disk);
    let recorded = layout.disk(disk).and_then(|disk| disk.site.as_ref());
    match (reported, description.unlabelled.as_slice()) {
        (Some(summary), _) => Some(summary.path.clone()),
        (None, [(path, _)]) => Some(path.clone()),
        (None, _) => recorded.map(|site| site.path.clone()),
    }
}

fn name_of(node: &StorageNode) -> &str {
    if node.address.is_empty() {
        "the server"
    } else {
        &node.name
    }
}

async fn describe(
    manager: &ClusterManager,
    node: &StorageNode,
) -> Result<NodeDescription, ChangeError> {
    let description = manager.shards.query_description(node).await;
    description.map_err(|error| {
        let name = name_of(node);
        let reason = error.reason;
        ChangeError::Unavailable(format!("{name} is unreachable ({reason}): start it first"))
    })
}

/// Makes the node open the directory, and waits until it has registered the disk.
async fn bring_into_service(
    manager: &ClusterManager,
    node: &StorageNode,
    path: &str,
    replaces: Option<DiskId>,
) -> Result<AddedDisk, ChangeError> {
    let name = name_of(node);
    let added = manager.shards.add_disk(node, path, replaces).await;
    let added = added.map_err(|error| match error {
        AddDiskError::Refused(reason) => ChangeError::Refused(format!("{name}: {reason}")),
        AddDiskError::Unknown(reason) => ChangeError::Incomplete(format!(
            "{name} has not replied ({reason}), and may still add the disk: repeat the command"
        )),
    })?;
    let registered = async {
        while !(manager.layout().await).is_ok_and(|layout| layout.disk(added.disk).is_some()) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    match tokio::time::timeout(REGISTRATION_TIMEOUT, registered).await {
        Ok(()) => Ok(added),
        Err(_) => Err(ChangeError::Incomplete(format!(
            "{name} has opened disk {}, but not registered it yet: check its log, and repeat the command",
            added.disk
        ))),
    }
}
