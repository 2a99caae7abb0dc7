//! Encryption of a staged part with another data key.

use cairn_crypto::DataKey;
use cairn_types::encryption::Encryption;
use futures::future::BoxFuture;

use super::{StageOptions, StagedBody};
use crate::copy::CopySource;
use crate::engine::{Engine, Target};
use crate::error::{ReadError, StageError};

impl Engine {
    /// Stages the bytes of an encrypted part again under another data key, for a commit that was refused with
    /// `DataKeyChanged`. The result has the checksums of `staged`.
    ///
    /// Memory: as for a server-side copy.
    ///
    /// # Errors
    /// See `stage`. `KeyRequired` if the part was staged without its data key.
    pub fn reencrypt<'a>(
        &'a self,
        target: &'a Target,
        staged: &'a StagedBody,
        encryption: (DataKey, Encryption),
    ) -> BoxFuture<'a, Result<StagedBody, StageError<ReadError>>> {
        Box::pin(async move {
            let Some((old_key, _)) = &staged.options.encryption else {
                return Err(StageError::Source(ReadError::KeyRequired));
            };
            let options = StageOptions {
                encryption: Some(encryption),
                ..staged.options.clone()
            };
            let opening = self.get_staged_part(&staged.content, staged.len, old_key, options.part);
            let source = CopySource::new(opening.await.map_err(StageError::Source)?);
            let mut new = self.stage(target, staged.len, source, &options).await?;
            new.set_checksums(staged.checksum.clone(), staged.default_checksum.clone());
            Ok(new)
        })
    }
}
