//! Conversion of the mutations and queries of imports.

use cairn_types::id::{BucketId, Order, UploadId};
use cairn_types::import::{AdoptionQuery, ImportMutation, Proof};
use cairn_types::namespace::DataMutation;

use crate::field::{DecodeError, Field, bits_128};
use crate::object::{self, version_id, version_id_bytes};
use crate::proto;
use crate::proto::import_mutation::{Adopt, End, Kind, Mirror, Prove};

impl From<(BucketId, &ImportMutation)> for proto::ImportMutation {
    fn from((bucket, mutation): (BucketId, &ImportMutation)) -> Self {
        let kind = match mutation {
            ImportMutation::Mirror {
                key,
                version,
                change,
            } => Kind::Mirror(Mirror {
                key: key.as_str().to_owned(),
                version: version_id_bytes(*version),
                change: Some(change.into()),
            }),
            ImportMutation::Adopt {
                key,
                newest,
                fingerprint,
            } => Kind::Adopt(Adopt {
                key: key.as_str().to_owned(),
                newest_order: newest.get(),
                fingerprint: *fingerprint,
            }),
            ImportMutation::Prove {
                key,
                upload,
                proof,
                checksum_kind,
            } => Kind::Prove(Prove {
                key: key.as_str().to_owned(),
                upload: bits_128(upload.get()),
                proof: proof_number(Some(*proof)),
                checksum_kind: checksum_kind.map(object::kind_number),
            }),
            ImportMutation::End => Kind::End(End {}),
        };
        Self {
            bucket: bucket.get(),
            kind: Some(kind),
        }
    }
}

impl TryFrom<proto::ImportMutation> for DataMutation {
    type Error = DecodeError;

    fn try_from(message: proto::ImportMutation) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ImportMutation", name);
        let mutation = match at("kind").required(message.kind)? {
            Kind::Mirror(mirror) => ImportMutation::Mirror {
                key: at("key").object_key(&mirror.key)?,
                version: version_id(at("version"), &mirror.version)?,
                change: at("change").decode(mirror.change)?,
            },
            Kind::Adopt(adopt) => ImportMutation::Adopt {
                key: at("key").object_key(&adopt.key)?,
                newest: Order::new(adopt.newest_order),
                fingerprint: adopt.fingerprint,
            },
            Kind::Prove(prove) => ImportMutation::Prove {
                key: at("key").object_key(&prove.key)?,
                upload: UploadId::new(at("upload").bits_128(&prove.upload)?),
                proof: at("proof").required(proof(at("proof"), prove.proof)?)?,
                checksum_kind: prove
                    .checksum_kind
                    .map(|number| object::kind(at("checksum_kind"), number))
                    .transpose()?,
            },
            Kind::End(End {}) => ImportMutation::End,
        };
        Ok(Self::Import(BucketId::new(message.bucket), mutation))
    }
}

impl From<&AdoptionQuery> for proto::AdoptionQuery {
    fn from(query: &AdoptionQuery) -> Self {
        Self {
            bucket: query.bucket.get(),
            names: query.names.clone(),
            are_prefixes: query.are_prefixes,
        }
    }
}

impl From<proto::AdoptionQuery> for AdoptionQuery {
    fn from(message: proto::AdoptionQuery) -> Self {
        Self {
            bucket: BucketId::new(message.bucket),
            names: message.names,
            are_prefixes: message.are_prefixes,
        }
    }
}

impl From<&[Option<u64>]> for proto::Adoptions {
    fn from(fingerprints: &[Option<u64>]) -> Self {
        let entry = |&fingerprint| proto::adoptions::Entry { fingerprint };
        Self {
            entries: fingerprints.iter().map(entry).collect(),
        }
    }
}

impl From<proto::Adoptions> for Vec<Option<u64>> {
    fn from(message: proto::Adoptions) -> Self {
        message.entries.iter().map(|one| one.fingerprint).collect()
    }
}

pub(crate) fn proof_number(proof: Option<Proof>) -> i32 {
    match proof {
        None => proto::ImportProof::Unspecified,
        Some(Proof::Checksum) => proto::ImportProof::Checksum,
        Some(Proof::ETag) => proto::ImportProof::Etag,
        Some(Proof::PartETags) => proto::ImportProof::PartEtags,
        Some(Proof::SecondRead) => proto::ImportProof::SecondRead,
        Some(Proof::SecondReadAfterMismatch) => proto::ImportProof::SecondReadAfterMismatch,
    }
    .into()
}

pub(crate) fn proof(at: Field, number: i32) -> Result<Option<Proof>, DecodeError> {
    Ok(match at.value(number)? {
        proto::ImportProof::Unspecified => None,
        proto::ImportProof::Checksum => Some(Proof::Checksum),
        proto::ImportProof::Etag => Some(Proof::ETag),
        proto::ImportProof::PartEtags => Some(Proof::PartETags),
        proto::ImportProof::SecondRead => Some(Proof::SecondRead),
        proto::ImportProof::SecondReadAfterMismatch => Some(Proof::SecondReadAfterMismatch),
    })
}
