//! `cairn admin storage-class`: shows and changes the targets of the storage classes.

mod consequences;

use cairn_admin_api::ChangeError;
use cairn_census::storage_classes::{MappingError, map_to_pool, map_to_tier, unmap};
use cairn_census::tiers::TierInventory;
use cairn_cluster_client::reports::ProcessReport;
use cairn_cluster_client::topology::Layout;
use cairn_settings::describe_contents;
use cairn_status::inspect::processes::tiers::missing_tier;
use cairn_types::cluster::Profile;
use cairn_types::id::PoolId;
use cairn_types::storage_class::{StorageClass, parse_disk_class};
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::ClusterManager;

/// Path of the endpoint that returns a [`ClassMapping`] for each storage class.
pub const LIST_PATH: &str = "/admin/v1/storage-classes";

/// Path of the endpoint that takes a [`ClassChange`] and returns the [`ClassMapping`].
pub const MAP_PATH: &str = "/admin/v1/map-storage-class";

/// Path of the endpoint that returns a [`TierUse`] for each cold tier that is not empty.
pub const TIERS_PATH: &str = "/admin/v1/tier-contents";

/// Contents of a cold tier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierUse {
    /// Name of the tier.
    pub tier: String,
    /// Description of the contents, such as `3 archived versions`.
    pub contents: String,
}

/// Request to change the target of a storage class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClassChange {
    /// Name of the class in any case, such as `GLACIER`.
    pub class: String,
    /// New target; `None` makes the class a label.
    pub target: Option<Target>,
    /// Whether the operator accepts that objects get less parity, or that existing ones are archived.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Target of a storage class as the operator has entered it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "lowercase")]
pub enum Target {
    /// Pool, which is created if it does not exist.
    Pool {
        /// Erasure profile, such as `8+4`.
        profile: String,
        /// Class of the pool's disks; empty for the default class.
        #[serde(default)]
        disk_class: String,
    },
    /// Name of a cold tier.
    Tier(String),
}

/// Target of a storage class, in the format of `cairn admin storage-class list --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassMapping {
    /// Name of the class.
    pub class: String,
    /// Number of the pool that the class is mapped to.
    pub pool: Option<u32>,
    /// Name of the cold tier that the class is mapped to.
    pub tier: Option<String>,
    /// Profile of the mapped pool, or else of the write pool; empty for a tier.
    pub profile: String,
    /// Class of that pool's disks; empty for the default class and for a tier.
    pub disk_class: String,
    /// Risk or obstacle of the mapping.
    pub warning: Option<String>,
}

pub(crate) async fn list(admin: &Admin) -> Result<Vec<ClassMapping>, ChangeError> {
    let layout = admin.manager.layout().await?;
    let meta_nodes = admin.monitor.inspector.meta_reports().await;
    Ok(StorageClass::ALL
        .map(|class| describe(&layout, class, &meta_nodes))
        .into())
}

pub(crate) async fn tiers(admin: &Admin) -> Result<Vec<TierUse>, ChangeError> {
    let manager = &admin.manager;
    let layout = manager.layout().await?;
    let inventory = TierInventory::take(&manager.meta, &layout).await?;
    let tiers = inventory.tiers.iter().map(|(tier, contents)| TierUse {
        tier: tier.clone(),
        contents: describe_contents(contents, inventory.is_complete),
    });
    Ok(tiers.collect())
}

pub(crate) async fn map(admin: &Admin, request: ClassChange) -> Result<ClassMapping, ChangeError> {
    let manager = &admin.manager;
    let class = parse_class(&request.class)?;
    let meta_nodes = admin.monitor.inspector.meta_reports().await;
    let ClusterManager {
        meta,
        topology,
        shards,
        ..
    } = manager;
    match &request.target {
        Some(Target::Pool {
            profile,
            disk_class,
        }) => {
            let profile = parse_profile(profile)?;
            // The mapping refuses an invalid name.
            let disk_class = parse_disk_class(disk_class).unwrap_or(disk_class);
            if !request.yes
                && let Some(loss) = consequences::of_pool(&*manager.layout().await?, class, profile)
            {
                return Err(ChangeError::Unconfirmed(vec![loss]));
            }
            map_to_pool(meta, topology, shards, class, profile, disk_class)
                .await
                .map_err(change_error)?;
        }
        Some(Target::Tier(tier)) => {
            if meta_nodes.is_empty() {
                let reason =
                    "nothing was changed: the tiers of the metadata nodes are not known yet";
                return Err(ChangeError::Unavailable(reason.to_owned()));
            }
            if let Some(reason) = missing_tier(&manager.topology.current(), tier, &meta_nodes) {
                return Err(ChangeError::Refused(reason));
            }
            if !request.yes
                && let Some(loss) =
                    consequences::of_tier(meta, &*manager.layout().await?, class).await
            {
                return Err(ChangeError::Unconfirmed(vec![loss]));
            }
            map_to_tier(meta, class, tier).await.map_err(change_error)?;
        }
        None => unmap(meta, class).await.map_err(change_error)?,
    }
    tracing::info!(class = class.name(), to = ?request.target, "mapped a storage class");
    let layout = manager.layout().await.map_err(|_| {
        let reason = "the class was changed, but the root group does not respond now";
        ChangeError::Incomplete(reason.to_owned())
    })?;
    Ok(describe(&layout, class, &meta_nodes))
}

fn describe(layout: &Layout, class: StorageClass, meta_nodes: &[ProcessReport]) -> ClassMapping {
    let name = class.name();
    let mapped = layout.mapped_pool(class);
    let tier = layout.tier_of(class);
    let pool = layout
        .pool(layout.pool_of(class))
        .filter(|_| tier.is_none());
    let has_several_nodes = layout.topology().nodes.len() > 1;
    let warning = match (pool.filter(|_| mapped.is_some()), tier) {
        (_, Some(tier)) => missing_tier(layout, tier, meta_nodes),
        (Some(pool), _) if pool.profile.m() == 0 => Some(format!(
            "objects of {name} do not survive the loss of a disk"
        )),
        (Some(pool), _) if has_several_nodes && layout.depends_on_one_node(pool.id) => {
            Some(format!(
                "objects of {name} do not survive the loss of a node: spread their disks over more nodes"
            ))
        }
        _ => None,
    };
    ClassMapping {
        class: name.to_owned(),
        pool: mapped.map(PoolId::get),
        tier: tier.map(str::to_owned),
        profile: pool.map_or_else(String::new, |pool| pool.profile.to_string()),
        disk_class: layout.disk_class_of(layout.pool_of(class)).to_owned(),
        warning,
    }
}

fn parse_class(typed: &str) -> Result<StorageClass, ChangeError> {
    StorageClass::parse(&typed.to_ascii_uppercase().replace('-', "_")).ok_or_else(|| {
        let names = StorageClass::ALL.map(StorageClass::name).join(", ");
        ChangeError::NoSuch(format!(
            "there is no storage class {typed:?}: the classes are {names}"
        ))
    })
}

fn parse_profile(typed: &str) -> Result<Profile, ChangeError> {
    Profile::parse(typed).map_err(|_| {
        let profiles = Profile::ALL.map(|profile| profile.to_string()).join(", ");
        ChangeError::Refused(format!(
            "the profile must be one of {profiles}, not {typed:?}"
        ))
    })
}

fn change_error(error: MappingError) -> ChangeError {
    match error {
        MappingError::Invalid(reason) => ChangeError::Refused(reason.to_string()),
        // A mapping has several steps, so a failed one may follow others that had their effect.
        MappingError::Read(_) | MappingError::Change(_) | MappingError::Conflicts(_) => {
            let cause = cairn_runtime::error_chain(&error);
            ChangeError::Incomplete(format!(
                "the change is not complete ({cause}): repeat the command"
            ))
        }
    }
}
