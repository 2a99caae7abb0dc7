//! The bytes of a copied object, with a checksum computed while they are read.

use std::time::Duration;

use bytes::Bytes;
use cairn_engine::{CopyFrom, CopySource, DeclaredChecksums, Engine, ReadError, Source};
use cairn_runtime::CpuPool;
use cairn_s3::checksum::Hasher;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};

/// Maximum length of a chunk that is hashed inline instead of on the CPU pool. SHA-256 takes about 200 µs for
/// this length.
const INLINE_HASH_LEN: usize = 64 * 1024;

/// Reader for a copy source that computes a checksum of the bytes as they pass through.
pub(crate) struct CopyBody {
    source: CopySource,
    cpu: CpuPool,
    /// Running checksum; `None` once the last byte has been read.
    hasher: Option<Hasher>,
    /// Final checksum; `None` until the last byte has been read.
    checksum: Option<ObjectChecksum>,
}

impl CopyBody {
    /// Wraps `source` to compute its checksum with `algorithm`.
    pub(crate) fn new(source: CopySource, algorithm: ChecksumAlgorithm, cpu: CpuPool) -> Self {
        Self {
            source,
            cpu,
            hasher: Some(Hasher::new(algorithm)),
            checksum: None,
        }
    }
}

impl Source for CopyBody {
    type Error = ReadError;

    const NEEDS_MEMORY: bool = true;

    async fn prepare(&mut self, patience: Duration) -> Result<(), ReadError> {
        self.source.prepare(patience).await
    }

    async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        let bytes = self.source.next().await?;
        let Some(hasher) = self.hasher.take() else {
            return Ok(bytes);
        };
        match &bytes {
            Some(bytes) => {
                let [hasher] = update_hashes(&self.cpu, [hasher], bytes.clone()).await;
                self.hasher = Some(hasher);
            }
            None => {
                self.checksum = Some(ObjectChecksum {
                    checksum: hasher.finish(),
                    kind: ChecksumKind::FullObject,
                });
            }
        }
        Ok(bytes)
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums {
            md5: None,
            checksum: self.checksum.clone(),
            default_checksum: None,
        }
    }
}

/// Reads the bytes of a copy's source only to compute their checksums.
///
/// # Errors
/// See `Engine::get`.
pub(crate) async fn read_checksums<const N: usize>(
    engine: &Engine,
    from: &CopyFrom,
    algorithms: [ChecksumAlgorithm; N],
) -> Result<[Checksum; N], ReadError> {
    let range = from.range.clone().unwrap_or(0..from.version.len);
    let starting = engine.get(&from.bucket, &from.version, range, from.key.as_ref());
    let mut download = starting.await?;
    let mut hashers = algorithms.map(Hasher::new);
    while let Some(bytes) = download.next().await? {
        hashers = update_hashes(engine.cpu(), hashers, bytes).await;
    }
    Ok(hashers.map(Hasher::finish))
}

async fn update_hashes<const N: usize>(
    cpu: &CpuPool,
    mut hashers: [Hasher; N],
    bytes: Bytes,
) -> [Hasher; N] {
    let is_short = bytes.len() <= INLINE_HASH_LEN;
    let update = move || {
        for hasher in &mut hashers {
            hasher.update(&bytes);
        }
        hashers
    };
    if is_short {
        update()
    } else {
        cpu.run(update).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn checksum_does_not_depend_on_chunk_size() {
        let cpu = CpuPool::new(1).unwrap();
        let bytes = Bytes::from(vec![b'a'; 3 * INLINE_HASH_LEN]);
        for algorithm in ChecksumAlgorithm::ALL {
            let mut whole = Hasher::new(algorithm);
            whole.update(&bytes);
            let mut chunked = Hasher::new(algorithm);
            for chunk in [bytes.slice(..7), bytes.slice(7..)] {
                [chunked] = update_hashes(&cpu, [chunked], chunk).await;
            }
            assert_eq!(whole.finish(), chunked.finish());
        }
    }
}
