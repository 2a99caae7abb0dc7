//! Deletes old snapshots, and the segments that only they need.

use super::BackupError;
use super::files::Folder;
use crate::service::BackupSnapshot;

/// Deletes the snapshots before `verified`, the parts of unfinished ones, and the
/// segments that no snapshot needs.
pub(super) async fn expire(folder: &Folder, verified: &str) -> Result<(), BackupError> {
    let mut kept = Vec::new();
    for (_, name) in folder.snapshots().await? {
        if name.as_str() < verified {
            folder.delete(&folder.snapshot(&name)).await?;
        } else {
            kept.push(name);
        }
    }
    let mut has_deleted = false;
    for (_, name) in folder.numbered("rows/").await? {
        if name.as_str() < verified {
            if !has_deleted {
                delete_segments(folder, &kept).await?;
                has_deleted = true;
            }
            folder.delete_rows(&name).await?;
        }
    }
    Ok(())
}

/// Deletes the segments before the oldest intact snapshot of `kept`. The last one stays, because it is the
/// record of the stream's end.
async fn delete_segments(folder: &Folder, kept: &[String]) -> Result<(), BackupError> {
    for name in kept {
        let oldest: BackupSnapshot = match folder.read(&folder.snapshot(name)).await {
            Ok((snapshot, _)) => snapshot,
            Err(BackupError::Damaged { .. }) => continue,
            Err(error) => return Err(error),
        };
        let mut segments = folder.segments().await?;
        segments.pop();
        for (_, name) in segments.iter().filter(|(cut, _)| *cut < oldest.cut) {
            folder.delete(name).await?;
        }
        break;
    }
    Ok(())
}
