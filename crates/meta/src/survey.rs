//! Describes the files of a stopped node, so that a recovery can choose among several copies.

use std::io;
use std::path::Path;

use bytes::Bytes;
use cairn_types::cluster::Topology;
use cairn_types::id::{Epoch, GroupId, NodeId};
use cairn_types::namespace::{Query, RootQuery, RootView, View, WorkRecord};
use cairn_types::time::Timestamp;

use crate::backup::replay::open_tables;
use crate::database::Resources;
use crate::label::Label;
use crate::salvage::{Salvage, SalvageReport};
use crate::state::Tables;
use crate::{damage, keeper, restore, watermark};

/// Contents of a stopped node, as far as a salvage would bring them back.
#[derive(Debug)]
pub struct ReplicaSurvey {
    /// Id under which the node votes, even if its label is lost.
    pub node: NodeId,
    /// Whether the node needs no salvage.
    pub is_intact: bool,
    /// Damage that a salvage would mend or leave.
    pub salvage: SalvageReport,
    /// Time of the last restore in milliseconds since 1970; 0 if there was none.
    pub restored_ms: u64,
    /// Time of the newest change.
    pub until: Timestamp,
    /// Index of the last entry, by group.
    pub last_indexes: Vec<u64>,
    /// Disks and placement groups that the metadata refers to.
    pub topology: Topology,
    /// Those of the requested work records that exist and are readable.
    pub records: Vec<WorkRecord>,
    /// Secrets of the first readable access keys and cluster keys, each sealed by a master key.
    pub sealed_secrets: Vec<Bytes>,
}

impl ReplicaSurvey {
    /// Reads all data of the node in `dir` in a temporary draft, and the work records with these names. Blocks.
    ///
    /// # Errors
    /// When the node runs, the draft cannot be written, or the files cannot be salvaged.
    pub fn take(dir: &Path, record_names: &[&str]) -> io::Result<Self> {
        let draft = Salvage::prepare(dir)?;
        let label = Label::read(draft.draft_dir()).map_err(io::Error::other)?;
        let Some(Label {
            node,
            cluster: Some(cluster),
        }) = label
        else {
            return Err(io::Error::other("the node has no cluster"));
        };
        let groups = open_tables(draft.draft_dir(), cluster.data_groups, Resources::default())?;
        let root = groups.first().ok_or(io::ErrorKind::NotFound)?;
        let salvage = draft.report().clone();
        let has_small_files = matches!(crate::identify(dir), Ok(Some(_)))
            && watermark::read(dir).is_ok()
            && damage::recorded_damage(dir).is_none();
        let records = record_names
            .iter()
            .flat_map(|name| keeper::work_records(root, name).unwrap_or_default());
        Ok(Self {
            node,
            is_intact: has_small_files && !salvage.has_found_damage(),
            salvage,
            restored_ms: restore::restored_ms(root)?,
            until: restore::newest_change(&groups)?,
            last_indexes: groups.iter().map(|tables| tables.applied_index()).collect(),
            topology: restore::read_topology(root)?,
            records: records.collect(),
            sealed_secrets: sealed_secrets(root),
        })
    }
}

fn sealed_secrets(root: &Tables) -> Vec<Bytes> {
    let accounts = RootQuery::Identities {
        known: Epoch::new(0),
        after: None,
        limit: 500,
    };
    let cluster_keys = RootQuery::ClusterKeys {
        from: String::new(),
        limit: 1000,
    };
    let mut secrets = Vec::new();
    for query in [accounts, cluster_keys] {
        let view = cairn_catalog::query(&root.latest(), GroupId::ROOT, &Query::Root(query));
        match view {
            Ok(Ok(View::Root(RootView::Identities(Some(page))))) => {
                let keys = page.entries.iter().flat_map(|entry| &entry.keys);
                secrets.extend(keys.map(|key| key.secret.as_bytes().clone()));
            }
            Ok(Ok(View::Root(RootView::ClusterKeys(keys)))) => {
                let versions = keys.iter().flat_map(|key| &key.versions);
                secrets.extend(versions.map(|version| version.sealed.clone()));
            }
            Ok(_) | Err(_) => {}
        }
    }
    secrets
}
