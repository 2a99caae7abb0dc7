//! `cairn admin storage-class`.

use anyhow::Result;
use cairn_admin::storage_classes::{
    ClassChange, ClassMapping, LIST_PATH, MAP_PATH, TIERS_PATH, Target, TierUse,
};
use cairn_types::storage_class::disk_class_name;
use clap::{ArgGroup, Subcommand};

use super::{Cli, block_on, consent, report_line, request};
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum StorageClassCommand {
    /// Show where the objects of each storage class are stored (the default).
    List,
    /// Map a storage class to a pool of disks, or to a cold tier.
    ///
    /// With a pool, new objects of the class are written there, and `cairn admin convert` moves the existing
    /// ones. With a tier, all objects of the class on the disks move there, and clients must restore them before
    /// reading. Those in another tier stay in that one.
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
        /// Accept less parity than that of STANDARD, or the archiving of existing objects. Without a terminal, the
        /// command needs this then.
        #[arg(long)]
        yes: bool,
    },
    /// Store new objects of a storage class like those of STANDARD.
    ///
    /// Existing objects stay where they are.
    Unset {
        /// Storage class, such as GLACIER.
        class: String,
    },
}

/// Runs a subcommand of `cairn admin storage-class`.
pub(super) fn run(cli: &Cli, command: Option<&StorageClassCommand>) -> Result<()> {
    let (class, target, yes) = match command.unwrap_or(&StorageClassCommand::List) {
        StorageClassCommand::List => {
            let all: Vec<ClassMapping> = request(cli.api.get(LIST_PATH))?;
            all.iter().for_each(warn);
            return cli.print(&all, || with_tier_contents(cli, &classes_table(&all)));
        }
        StorageClassCommand::Set {
            class,
            profile,
            disk_class,
            tier,
            yes,
        } => {
            let pool = profile.clone().map(|profile| Target::Pool {
                profile,
                disk_class: disk_class.clone().unwrap_or_default(),
            });
            (class.clone(), pool.or(tier.clone().map(Target::Tier)), *yes)
        }
        StorageClassCommand::Unset { class } => (class.clone(), None, false),
    };
    let mut body = ClassChange { class, target, yes };
    let mapping: ClassMapping = consent::send(|yes| {
        body.yes |= yes;
        block_on(cli.api.post(MAP_PATH, &body))
    })?;
    warn(&mapping);
    cli.print(&mapping, || {
        with_tier_contents(cli, &mapping_text(&mapping))
    })
}

/// Appends a line for each cold tier that is not empty, whatever is mapped to it.
fn with_tier_contents(cli: &Cli, text: &str) -> String {
    let mut lines = vec![text.trim_end().to_owned()];
    match request::<Vec<TierUse>>(cli.api.get(TIERS_PATH)) {
        Ok(tiers) => lines.extend(
            tiers
                .iter()
                .map(|TierUse { tier, contents }| format!("tier {tier} holds {contents}")),
        ),
        Err(error) => report_line(&format!(
            "warning: the contents of the cold tiers are not known: {error}"
        )),
    }
    lines.join("\n")
}

fn warn(mapping: &ClassMapping) {
    if let Some(warning) = &mapping.warning {
        report_line(&format!("warning: {warning}"));
    }
}

/// Returns a table with a header line and one line per storage class.
pub(crate) fn classes_table(mappings: &[ClassMapping]) -> String {
    Table::of(mappings)
        .column("CLASS", |one| &one.class)
        .column("TARGET", |one| match (one.pool, &one.tier) {
            (_, Some(_)) => "tier",
            (Some(_), None) => "pool",
            (None, None) => "write-pool",
        })
        .column("PROFILE", |one| &one.profile)
        .column("DISK-CLASS", |one| match (one.pool, &one.tier) {
            (_, Some(_)) => "",
            (Some(_), None) => disk_class_name(&one.disk_class),
            (None, None) => disk_class_name(""),
        })
        .optional("TIER", |one| one.tier.as_ref())
        .finish()
}

fn mapping_text(mapping: &ClassMapping) -> String {
    let ClassMapping { class, profile, .. } = mapping;
    match (mapping.pool, &mapping.tier) {
        (_, Some(tier)) => format!(
            "new objects of {class}, and those on the disks, move to tier {tier}; those in another tier stay there"
        ),
        (Some(_), None) => format!(
            "new objects of {class} are stored as {profile} on disks of class {}; `cairn admin convert --all` moves \
             existing ones",
            disk_class_name(&mapping.disk_class)
        ),
        (None, None) => format!(
            "new objects of {class} are stored like those of STANDARD; existing ones stay where they are"
        ),
    }
}
