//! State of a copy in parts between two steps.

use cairn_s3_client::{CopyProgress, Part, Upload};
use cairn_types::checksum::ChecksumAlgorithm;
use serde::{Deserialize, Serialize};

use super::Job;
use super::object::Fingerprint;

/// Multipart upload that copies an object over several steps.
///
/// During an upgrade, the next step may reach a gateway of an earlier release. Such a gateway neither reads nor writes
/// the fields that have a default: it numbers the parts from 1, and divides the object evenly.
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
    #[serde(default)]
    details: Vec<(u16, Option<String>)>,
    /// Name of the algorithm of the parts' checksums.
    #[serde(default)]
    algorithm: Option<String>,
    #[serde(default)]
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
        let mut details = self.details.iter().cloned();
        let parts = self.etags.iter().zip(1..).map(|(etag, position)| {
            let (number, checksum) = details.next().unwrap_or((position, None));
            Part {
                number,
                etag: etag.clone(),
                checksum: algorithm.zip(checksum),
            }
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

    const OF_EARLIER_RELEASE: &str = r#"{"key":"k","len":9,"copied_len":6,
        "original":{"etag":"e","attributes":"a"},"upload":"u","etags":["x","y"]}"#;

    #[test]
    fn state_of_an_earlier_release_continues_with_even_parts() {
        let state: PartCopy = serde_json::from_str(OF_EARLIER_RELEASE).unwrap();
        let progress = state.progress();
        let numbers: Vec<_> = progress.parts.iter().map(|part| part.number).collect();
        assert_eq!(numbers, [1, 2]);
        assert!(!progress.keeps_layout);
    }

    #[test]
    fn state_keeps_numbers_and_checksums() {
        let state: PartCopy = serde_json::from_str(OF_EARLIER_RELEASE).unwrap();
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
