//! Determines which cluster and node the disks belong to, before any of them is opened.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_runtime::{error_chain, threads};
use cairn_types::id::{ClusterId, DiskId, NodeId};
use tokio::sync::mpsc::{Receiver, channel};

use crate::label::{self, Label, LabelError};
use crate::storage::OpenError;

/// Reads the label of the disk in `path`. Returns `None` if the label or the directory does not exist.
///
/// Takes no locks and changes nothing. Blocks until the disk responds.
///
/// # Errors
/// The directory or label cannot be read, or the label is damaged or from a newer version of Cairn.
pub fn identify(path: &Path) -> Result<Option<(ClusterId, NodeId, DiskId)>, OpenError> {
    match fs::read(path.join(label::FILE_NAME)) {
        Ok(content) => {
            let label = Label::decode(&content).map_err(|source| OpenError::Label {
                path: path.to_owned(),
                source,
            })?;
            Ok(Some((label.cluster, label.node, label.disk)))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(OpenError::Unusable {
            path: path.to_owned(),
            source: error.into(),
        }),
    }
}

/// Returns the cluster and node that the disks in `paths` belong to, or `None` if no label can be read.
///
/// Unreadable disks are ignored, so that one failed disk does not keep the others from serving. The call
/// blocks until all disks have responded, or until no further disk responds within `timeout`.
///
/// # Errors
/// Two disks belong to different clusters or nodes, two directories hold the same disk, or a label was
/// written by a newer version of Cairn.
pub fn identify_all(
    paths: &[PathBuf],
    timeout: Duration,
) -> Result<Option<(ClusterId, NodeId)>, OpenError> {
    let mut answers = run_on_each(paths, |_, path| identify(path));
    let mut known: Vec<(PathBuf, (ClusterId, NodeId, DiskId))> = Vec::new();
    while let Some((index, answer)) = threads::wait_timeout(timeout, answers.recv()).flatten() {
        let path = paths.get(index).expect("`index` is an index of `paths`");
        match answer {
            Ok(None) => {}
            Ok(Some(found)) => {
                for (other, earlier) in &known {
                    check_pair((other, *earlier), (path, found))?;
                }
                known.push((path.clone(), found));
            }
            Err(error) if is_definite(&error) => return Err(error),
            Err(error) => {
                tracing::warn!(error = %error_chain(&error), "failed to read the label of a disk");
            }
        }
    }
    Ok(known
        .first()
        .map(|(_, (cluster, node, _))| (*cluster, *node)))
}

/// Runs `job` for each of `paths` on a thread of its own. Each result arrives with the index of its path, as
/// soon as the job is done. A disk that hangs never yields a result.
pub(crate) fn run_on_each<T: Send + 'static>(
    paths: &[PathBuf],
    job: impl Fn(usize, &Path) -> T + Clone + Send + 'static,
) -> Receiver<(usize, T)> {
    let (answers, received) = channel(paths.len().max(1));
    for (index, path) in paths.iter().cloned().enumerate() {
        let answers = answers.clone();
        let job = job.clone();
        let started = threads::spawn("disk-open", move || {
            // Ignore a send error: the receiver may have stopped waiting.
            let _ = answers.try_send((index, job(index, &path)));
        });
        if let Err(error) = started {
            tracing::error!(%error, "failed to start a thread for a disk");
        }
    }
    received
}

fn check_pair(
    (path, (cluster, node, disk)): (&Path, (ClusterId, NodeId, DiskId)),
    (other_path, other): (&Path, (ClusterId, NodeId, DiskId)),
) -> Result<(), OpenError> {
    if (cluster, node) != (other.0, other.1) {
        return Err(OpenError::TwoOwners {
            path: path.to_owned(),
            cluster,
            node,
            other_path: other_path.to_owned(),
            other_cluster: other.0,
            other_node: other.1,
        });
    }
    if disk == other.2 {
        return Err(OpenError::Copy {
            path: other_path.to_owned(),
            original: path.to_owned(),
        });
    }
    Ok(())
}

fn is_definite(error: &OpenError) -> bool {
    matches!(
        error,
        OpenError::Label {
            source: LabelError::Newer(_),
            ..
        }
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Seed;

    const LABEL_TIMEOUT: Duration = Duration::from_secs(10);

    fn write(dir: &Path, name: &str, cluster: u128, node: u64, disk: u128) -> PathBuf {
        let path = dir.join(name);
        fs::create_dir(&path).unwrap();
        let label = Label {
            cluster: ClusterId::new(cluster),
            node: NodeId::new(node),
            disk: DiskId::new(disk),
            seed: Seed::new(9),
            segment_len_bytes: 4 << 20,
        };
        fs::write(path.join(label::FILE_NAME), label.encode()).unwrap();
        path
    }

    #[test]
    fn label_owner_is_found_despite_missing_and_damaged_disks() {
        let dir = tempfile::tempdir().unwrap();
        let first = write(dir.path(), "first", 1, 2, 3);
        let second = write(dir.path(), "second", 1, 2, 4);
        let absent = dir.path().join("absent");
        let damaged = write(dir.path(), "damaged", 1, 2, 5);
        fs::write(damaged.join("label"), "damage").unwrap();
        let known = (ClusterId::new(1), NodeId::new(2));
        let found = (known.0, known.1, DiskId::new(3));
        assert_eq!(identify(&first).unwrap(), Some(found));
        assert_eq!(identify(&absent).unwrap(), None);
        assert!(identify(&damaged).is_err());
        let all = [absent.clone(), damaged, first, second];
        assert_eq!(identify_all(&all, LABEL_TIMEOUT).unwrap(), Some(known));
        assert_eq!(identify_all(&[absent], LABEL_TIMEOUT).unwrap(), None);
    }

    #[test]
    fn disks_with_conflicting_labels_are_rejected_with_both_paths() {
        let dir = tempfile::tempdir().unwrap();
        let first = write(dir.path(), "first", 1, 2, 3);
        for (name, cluster, node, disk, expected) in [
            ("other-cluster", 9, 2, 4, "cluster"),
            ("other-node", 1, 7, 4, "node 7"),
            ("copy", 1, 2, 3, "copy"),
        ] {
            let other = write(dir.path(), name, cluster, node, disk);
            let error = identify_all(&[first.clone(), other], LABEL_TIMEOUT).unwrap_err();
            let text = error.to_string();
            let names_both = text.contains("first") && text.contains(name);
            assert!(names_both && text.contains(expected), "{text}");
        }
    }
}
