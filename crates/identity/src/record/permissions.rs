//! Policies of a user, a group or a role.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::IamRecord;

/// Maximum length of the inline policies after decompression. It exceeds what the limits let through.
const UNPACKED_LEN_MAX: usize = 16 * 1024 * 1024;

/// Record that policies can be attached to.
pub trait PolicyHolder: IamRecord {
    /// Returns the policies.
    fn permissions(&self) -> &Permissions;

    /// Returns the policies for a change.
    fn permissions_mut(&mut self) -> &mut Permissions;
}

/// Inline policies, attached policies, permissions boundary and grants.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Permissions {
    /// `InlinePolicies` as an LZ4 block after its length; empty if there are none. Documents are most of what
    /// a gateway keeps in memory, and those of one holder are much alike.
    #[prost(bytes = "bytes", tag = "1")]
    packed: Bytes,
    /// Ids of the attached managed policies.
    #[prost(string, repeated, tag = "2")]
    pub attached: Vec<String>,
    /// Id of the managed policy that is the permissions boundary.
    #[prost(string, optional, tag = "3")]
    pub boundary: Option<String>,
    /// Grants of a user or a role, at most one for each folder of a bucket.
    #[prost(message, repeated, tag = "4")]
    pub grants: Vec<StoredGrant>,
}

/// Right to read or to write in one folder: see `cairn_policy::grants`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StoredGrant {
    /// Name of the bucket.
    #[prost(string, tag = "1")]
    pub bucket: String,
    /// Id of the bucket. Without `owner`, the grant has no effect on a later bucket of the same name.
    #[prost(uint64, tag = "2")]
    pub bucket_id: u64,
    /// Folder with its final slash; empty for the whole bucket.
    #[prost(string, tag = "3")]
    pub folder: String,
    /// Whether the grant allows writing too.
    #[prost(bool, tag = "4")]
    pub may_write: bool,
    /// Owner whose later buckets of the same name the grant covers too: see `Directory::owner_id`. A gateway that
    /// ignores or drops this field only narrows the grant, so it needs no metadata format.
    #[prost(string, optional, tag = "5")]
    pub owner: Option<String>,
}

#[derive(Message)]
struct InlinePolicies {
    #[prost(btree_map = "string, string", tag = "1")]
    documents: BTreeMap<String, String>,
}

impl Permissions {
    /// Returns the documents of the inline policies by name. Cost: decompresses all of them.
    pub fn inline(&self) -> BTreeMap<String, String> {
        // A record whose policies cannot be unpacked never enters a directory.
        self.unpack().unwrap_or_default()
    }

    /// Replaces all inline policies. The documents must be valid, and without white space between tokens.
    pub fn set_inline(&mut self, documents: &BTreeMap<String, String>) {
        self.packed = if documents.is_empty() {
            Bytes::new()
        } else {
            let documents = documents.clone();
            lz4_flex::block::compress_prepend_size(&InlinePolicies { documents }.encode_to_vec())
                .into()
        };
    }

    pub(super) fn unpack(&self) -> Option<BTreeMap<String, String>> {
        if self.packed.is_empty() {
            return Some(BTreeMap::new());
        }
        let (len, block) = lz4_flex::block::uncompressed_size(&self.packed).ok()?;
        let plain = lz4_flex::block::decompress(block, len.min(UNPACKED_LEN_MAX)).ok()?;
        Some(InlinePolicies::decode(plain.as_slice()).ok()?.documents)
    }
}
