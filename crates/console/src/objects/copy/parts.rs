//! State of a copy in parts between two steps.

use cairn_s3_client::{CopyProgress, Part, Upload};
use cairn_types::checksum::ChecksumAlgorithm;
use serde::{Deserialize, Serialize};

use super::Job;
use super::object::Fingerprint;

/// Multipart upload that copies an object over several steps.
#[derive(Serialize, Deserialize)]
pub(super) struct PartCopy {
    /// Key of the source.
    pub(super) key: String,
    pub(super) len: u64,
    pub(super) copied_len: u64,
    pub(super) original: Fingerprint,
    upload: String,
    etags: Vec<String>,
    /// Number and checksum of each part in `etags`.
    details: Vec<(u16, Option<String>)>,
    /// Name of the algorithm of the parts' checksums.
    algorithm: Option<String>,
    keeps_layout: bool,
}

impl PartCopy {
    pub(super) fn new(key: &str, original: Fingerprint, progress: CopyProgress) -> Self {
        let (etags, details) = progress
            .parts
            .into_iter()
            .map(|part| {
                let checksum = part.checksum.map(|(_, value)| value);
                (part.etag, (part.number, checksum))
            })
            .unzip();
        Self {
            key: key.to_owned(),
            len: progress.len,
            copied_len: progress.copied_len,
            original,
            upload: progress.upload,
            etags,
            details,
            algorithm: progress
                .checksum
                .map(|algorithm| algorithm.name().to_owned()),
            keeps_layout: progress.keeps_layout,
        }
    }

    pub(super) fn progress(&self) -> CopyProgress {
        let algorithm = self.algorithm.as_deref().and_then(ChecksumAlgorithm::parse);
        let parts = self.etags.iter().zip(self.details.iter().cloned());
        let parts = parts.map(|(etag, (number, checksum))| Part {
            number,
            etag: etag.clone(),
            checksum: algorithm.zip(checksum),
        });
        CopyProgress {
            upload: self.upload.clone(),
            len: self.len,
            copied_len: self.copied_len,
            parts: parts.collect(),
            checksum: algorithm,
            keeps_layout: self.keeps_layout,
        }
    }

    /// Removes the parts. If that fails, they remain among the bucket's unfinished uploads.
    pub(super) async fn abort(&self, job: &Job<'_>) {
        if let Ok(target) = job.target(&self.key) {
            let upload = Upload {
                bucket: target.bucket.as_str(),
                key: target.key.as_str(),
                id: &self.upload,
            };
            let _ = job.sources.context.s3(upload.abort()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATE: &str = r#"{"key":"k","len":9,"copied_len":6,
        "original":{"etag":"e","attributes":"a"},"upload":"u","etags":["x","y"],
        "details":[[1,null],[2,null]],"algorithm":null,"keeps_layout":false}"#;

    #[test]
    fn state_keeps_numbers_and_checksums() {
        let state: PartCopy = serde_json::from_str(STATE).unwrap();
        let mut progress = state.progress();
        progress.keeps_layout = true;
        progress.checksum = Some(ChecksumAlgorithm::Sha256);
        progress.parts[1].number = 7;
        progress.parts[1].checksum = Some((ChecksumAlgorithm::Sha256, "c".to_owned()));
        let json = serde_json::to_string(&PartCopy::new("k", state.original, progress.clone()));
        let state: PartCopy = serde_json::from_str(&json.unwrap()).unwrap();
        assert_eq!(state.progress(), progress);
    }
}
