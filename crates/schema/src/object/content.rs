//! Conversion of object content, which is stored inline, in extents, in the parts of an upload, or in a tier.

use bytes::{BufMut, Bytes, BytesMut};
use cairn_types::cluster::Profile;
use cairn_types::id::{BlobId, UploadId};
use cairn_types::object::{Content, Extent, PartSpan};

use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::proto;
use crate::proto::Empty;
use crate::proto::content::{Extents, Kind, Parts};

/// Length of a shard's root hash in bytes.
const ROOT_LEN: usize = 16;

impl From<&Content> for proto::Content {
    fn from(content: &Content) -> Self {
        let kind = match content {
            Content::Inline(bytes) => Kind::Inline(bytes.clone()),
            Content::Extents(extents) => Kind::Extents(Extents {
                extents: encode_all(extents),
            }),
            Content::Parts {
                upload,
                parts,
                slices,
            } => Kind::Parts(Parts {
                upload: bits_128(upload.get()),
                parts: encode_all(parts),
                slices: encode_all(slices),
            }),
            Content::Archived => Kind::Archived(Empty {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Content> for Content {
    type Error = DecodeError;

    fn try_from(message: proto::Content) -> Result<Self, DecodeError> {
        match Field::new("Content", "kind").required(message.kind)? {
            Kind::Inline(bytes) => Ok(Self::Inline(bytes)),
            Kind::Extents(Extents { extents }) => Ok(Self::Extents(decode_all(extents)?)),
            Kind::Parts(Parts {
                upload,
                parts,
                slices,
            }) => Ok(Self::Parts {
                upload: UploadId::new(Field::new("Content.Parts", "upload").bits_128(&upload)?),
                parts: decode_all(parts)?,
                slices: decode_all(slices)?,
            }),
            Kind::Archived(Empty {}) => Ok(Self::Archived),
        }
    }
}

impl From<&PartSpan> for proto::PartSpan {
    fn from(part: &PartSpan) -> Self {
        Self {
            number: part.number.into(),
            len: part.len,
        }
    }
}

impl TryFrom<proto::PartSpan> for PartSpan {
    type Error = DecodeError;

    fn try_from(message: proto::PartSpan) -> Result<Self, DecodeError> {
        Ok(Self {
            number: Field::new("PartSpan", "number").narrow(message.number)?,
            len: message.len,
        })
    }
}

impl From<&Extent> for proto::Extent {
    fn from(extent: &Extent) -> Self {
        Self {
            blob: bits_128(extent.blob.get()),
            plain_len: extent.plain_len,
            stored_len: extent.stored_len,
            profile: Some((&extent.profile).into()),
            cell_len: extent.cell_len,
            erasure_code: extent.erasure_code.into(),
            codec: extent.codec.into(),
            cipher: extent.cipher.into(),
            narrow_shards: Bytes::copy_from_slice(&extent.narrow_shards),
            roots: roots_bytes(&extent.roots),
            missing_shards: extent
                .missing_shards
                .iter()
                .copied()
                .map(u32::from)
                .collect(),
        }
    }
}

impl TryFrom<proto::Extent> for Extent {
    type Error = DecodeError;

    fn try_from(message: proto::Extent) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Extent", name);
        let proto::Profile { k, m } = at("profile").required(message.profile)?;
        let profile = Profile::of_blob(at("profile").narrow(k)?, at("profile").narrow(m)?)
            .map_err(|_| at("profile").invalid("must be a supported erasure profile"))?;
        let mut extent = Self {
            blob: BlobId::from_bits(at("blob").bits_128(&message.blob)?),
            plain_len: message.plain_len,
            stored_len: message.stored_len,
            profile,
            cell_len: message.cell_len,
            erasure_code: at("erasure_code").narrow(message.erasure_code)?,
            codec: at("codec").narrow(message.codec)?,
            cipher: at("cipher").narrow(message.cipher)?,
            narrow_shards: message.narrow_shards.to_vec(),
            roots: roots(at("roots"), &message.roots, profile)?,
            missing_shards: Vec::new(),
        };
        if extent.pool_profile().is_none() {
            return Err(at("narrow_shards").invalid("must name a different member for each cell"));
        }
        extent.missing_shards =
            missing_shards(at("missing_shards"), &message.missing_shards, &extent)?;
        Ok(extent)
    }
}

/// Concatenates the root hashes of the shards into one field. There are up to 12, and separate fields would
/// cost a length prefix and an allocation each.
fn roots_bytes(roots: &[[u8; ROOT_LEN]]) -> Bytes {
    let mut joined = BytesMut::with_capacity(roots.len() * ROOT_LEN);
    for root in roots {
        joined.put_slice(root);
    }
    joined.freeze()
}

fn roots(at: Field, joined: &[u8], profile: Profile) -> Result<Vec<[u8; ROOT_LEN]>, DecodeError> {
    let expected = profile.width() * ROOT_LEN;
    let (roots, rest) = joined.as_chunks::<ROOT_LEN>();
    if roots.len() != profile.width() || !rest.is_empty() {
        return Err(DecodeError::Length {
            at,
            len: joined.len(),
            expected,
        });
    }
    Ok(roots.to_vec())
}

fn missing_shards(at: Field, numbers: &[u32], extent: &Extent) -> Result<Vec<u8>, DecodeError> {
    let mut shards = Vec::<u8>::with_capacity(numbers.len().min(extent.profile.width()));
    for &number in numbers {
        let shard = at.narrow(number)?;
        if extent.cell_of(shard).is_none() {
            return Err(DecodeError::OutOfRange { at, number });
        }
        if shards.last().is_some_and(|&before| before >= shard) {
            return Err(at.invalid("must be in ascending order"));
        }
        shards.push(shard);
    }
    Ok(shards)
}
