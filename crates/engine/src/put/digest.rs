//! MD5 of a body, computed on the CPU pool.

use bytes::Bytes;
use cairn_runtime::CpuPool;
use md5::{Digest as _, Md5};

/// Maximum number of bytes that are hashed directly on the async thread. For so few bytes, handing the work
/// to the CPU pool costs more time than it saves. Hashing 16 KiB takes about 30 µs.
const ASYNC_HASHING_LEN: usize = 32 * 1024;

/// MD5 state of the bytes so far, cloned for each attempt to write a blob.
#[derive(Clone)]
pub(super) struct Md5Digest {
    state: Md5,
}

impl Md5Digest {
    pub(super) fn new() -> Self {
        Self { state: Md5::new() }
    }

    /// Hashes the next bytes, in order. Not cancel safe: dropping the future loses the hash state.
    pub(super) async fn update(&mut self, cpu: &CpuPool, pieces: Vec<Bytes>) {
        let len: usize = pieces.iter().map(Bytes::len).sum();
        let mut state = std::mem::take(&mut self.state);
        let update = move || {
            for piece in pieces {
                state.update(&piece);
            }
            state
        };
        self.state = if len <= ASYNC_HASHING_LEN {
            update()
        } else {
            cpu.run(update).await
        };
    }

    pub(super) fn finish(self) -> [u8; 16] {
        self.state.finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn digest_does_not_depend_on_the_size_of_the_pieces() {
        let cpu = CpuPool::new(1).unwrap();
        let bytes = Bytes::from(vec![b'a'; 3 * ASYNC_HASHING_LEN]);
        let mut whole = Md5Digest::new();
        whole.update(&cpu, vec![bytes.clone()]).await;
        let mut pieces = Md5Digest::new();
        pieces.update(&cpu, vec![bytes.slice(..7)]).await;
        let rest = vec![bytes.slice(7..100), bytes.slice(100..)];
        pieces.update(&cpu, rest).await;
        assert_eq!(whole.finish(), pieces.finish());
        let mut abc = Md5Digest::new();
        abc.update(&cpu, vec![Bytes::from_static(b"abc")]).await;
        // Test vector from RFC 1321, appendix A.5.
        let expected = 0x9001_5098_3cd2_4fb0_d696_3f7d_28e1_7f72_u128;
        assert_eq!(u128::from_be_bytes(abc.finish()), expected);
    }
}
