//! `cairn admin storage-class`.

use std::io::{self, Write};

use anyhow::Result;
use cairn_admin::command::AdminClient;
use cairn_admin::storage_classes::{
    ClassChange, ClassMapping, LIST_PATH, MAP_PATH, Target, classes_table,
};
use clap::{ArgGroup, Subcommand};

use super::{print, request};

#[derive(Debug, Subcommand)]
pub(crate) enum StorageClassCommand {
    /// Show where the objects of each storage class are stored.
    List,
    /// Map a storage class to a pool of disks, or to a cold tier.
    ///
    /// With a pool, new objects of the class are written there, and `cairn admin convert` moves the existing
    /// ones. With a tier, all objects of the class move there, and clients must restore them before reading.
    #[command(group(ArgGroup::new("place").args(["profile", "tier"]).required(true)))]
    Set {
        /// Storage class other than STANDARD, such as GLACIER.
        class: String,
        /// Erasure profile (data+parity) of the pool: 1+0, 1+1, 2+1, 2+2, 4+2 or 8+4.
        #[arg(long, value_name = "K+M")]
        profile: Option<String>,
        /// Class of the pool's disks, as in the setting `storage.disk_class` [default: the disks without one].
        #[arg(long, value_name = "NAME", conflicts_with = "tier")]
        disk_class: Option<String>,
        /// Name of a tier that all metadata nodes have in their settings, as `[tiers.NAME]`.
        #[arg(long, value_name = "NAME")]
        tier: Option<String>,
    },
    /// Store new objects of a storage class like those of STANDARD. Existing objects stay where they are.
    Unset {
        /// Storage class, such as GLACIER.
        class: String,
    },
}

/// Runs a subcommand of `cairn admin storage-class`.
pub(super) fn run(server: &AdminClient, json: bool, command: &StorageClassCommand) -> Result<()> {
    let (class, target) = match command {
        StorageClassCommand::List => {
            let all: Vec<ClassMapping> = request(async |now| server.get(LIST_PATH, now).await)?;
            all.iter().for_each(warn);
            return print(json, &all, || classes_table(&all));
        }
        StorageClassCommand::Set {
            class,
            profile,
            disk_class,
            tier,
        } => {
            let pool = profile.clone().map(|profile| Target::Pool {
                profile,
                disk_class: disk_class.clone().unwrap_or_default(),
            });
            (class.clone(), pool.or(tier.clone().map(Target::Tier)))
        }
        StorageClassCommand::Unset { class } => (class.clone(), None),
    };
    let body = ClassChange { class, target };
    let mapping: ClassMapping = request(async |now| server.post(MAP_PATH, &body, now).await)?;
    warn(&mapping);
    print(json, &mapping, || mapping.to_string())
}

fn warn(mapping: &ClassMapping) {
    if let Some(warning) = &mapping.warning {
        // A closed standard error must not change the command's exit code.
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }
}
