//! Properties that a copy takes over from its source.

use std::collections::BTreeMap;

use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};

use crate::{Acl, Head, Request, Storage, Tags};

/// Properties of a copy. A retention period, a legal hold and a KMS encryption context are never among them.
#[derive(Debug, Clone)]
pub struct Properties {
    /// Initially that of the source.
    pub storage: Storage,
    /// Initially none. Only a copy in parts uses them, because `CopyObject` inherits the tags.
    pub tags: Tags,
    /// Initially as the source's headers show it, where text that is not ASCII may be an encoded word. Only a copy in
    /// parts uses it, because `CopyObject` inherits the metadata.
    pub metadata: BTreeMap<String, String>,
    /// Initially private.
    pub acl: Acl,
    /// Length of the source in bytes.
    pub(super) len: u64,
    redirect: Option<String>,
    /// `None` if the source has no checksum of a form that a multipart object can have.
    checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
}

impl Properties {
    /// Takes all properties that the result of [`Client::head`](crate::Client::head) shows.
    pub fn of(source: &Head) -> Self {
        let algorithm = source.checksum().map(|(algorithm, _)| algorithm);
        let checksum = algorithm.zip(source.checksum_kind());
        Self {
            storage: source.storage(),
            tags: Tags::new(),
            metadata: source.metadata(),
            acl: Acl::Private,
            len: source.size(),
            redirect: source.redirect().map(str::to_owned),
            checksum: checksum.filter(|(algorithm, kind)| algorithm.supports(*kind)),
        }
    }

    /// Returns the algorithm of the checksums that the parts of a copy get.
    pub fn part_checksum(&self) -> Option<ChecksumAlgorithm> {
        self.checksum.map(|(algorithm, _)| algorithm)
    }

    /// Adds the properties that not even `CopyObject` inherits.
    pub(super) fn for_any_copy(&self, write: Request) -> Request {
        write
            .storage(&self.storage)
            .redirect(self.redirect.as_deref())
            .acl(&self.acl)
    }

    /// Adds all properties to `CreateMultipartUpload`, which has no source.
    pub(super) fn for_upload(&self, creation: Request) -> Request {
        let creation = self
            .for_any_copy(creation)
            .metadata(&self.metadata)
            .tags(&self.tags);
        let Some((algorithm, kind)) = self.checksum else {
            return creation;
        };
        let kind = match kind {
            ChecksumKind::FullObject => "FULL_OBJECT",
            ChecksumKind::Composite => "COMPOSITE",
        };
        creation
            .header("x-amz-checksum-algorithm", algorithm.name())
            .header("x-amz-checksum-type", kind)
    }
}
