//! Mends or rebuilds the metadata of a stopped server whose objects stay on its disks.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cairn_backup::restore::{MetadataDraft, Outcome, new_target};
use cairn_cli::operator::block_on;
use cairn_meta::Salvage;

use super::choice::Way;
use super::examination::Examination;
use crate::replicas::move_aside;

/// Changes the metadata as a way requires. Returns the folders with the former files. Blocks.
pub(super) fn run(way: &Way, examination: &Examination) -> Result<Vec<PathBuf>> {
    match way {
        Way::Salvage(directory) => {
            let meta = directory.join("meta");
            let aside = Salvage::prepare(&meta).and_then(Salvage::install);
            Ok(vec![aside.with_context(|| {
                format!("cannot mend {}", meta.display())
            })?])
        }
        Way::RestoreCopy(directory) => {
            let meta = directory.join("meta");
            let draft =
                MetadataDraft::from_replica(&new_target(&meta, String::new(), String::new()))?;
            let others = examination
                .present
                .iter()
                .filter(|other| *other != directory);
            let others = others.map(|other| other.join("meta"));
            install(draft, others.filter(|other| has_database(other)))
        }
        Way::RestoreFromDisks => {
            let stopped = examination.stopped.as_ref().context("no disk is left")?;
            let ring = examination
                .keys
                .ring
                .clone()
                .context("there is no master key")?;
            let draft = block_on(stopped.draft(ring, examination.cluster))??;
            install(draft, stopped.superseded_replicas())
        }
        Way::Start | Way::AcceptOutdated(_) | Way::RestoreBackup | Way::ContinueRestore => {
            Ok(Vec::new())
        }
    }
}

/// Installs a draft, and moves the `superseded` replicas aside. After an interruption, the next start moves the rest.
fn install(
    draft: MetadataDraft,
    superseded: impl Iterator<Item = PathBuf>,
) -> Result<Vec<PathBuf>> {
    let mut kept = Vec::from_iter(draft.finish(Outcome::InstallDespiteLoss)?.former_files);
    for meta in superseded {
        kept.push(
            move_aside(&meta).with_context(|| format!("cannot move {} aside", meta.display()))?,
        );
    }
    Ok(kept)
}

fn has_database(meta: &Path) -> bool {
    meta.join("db").exists()
}
