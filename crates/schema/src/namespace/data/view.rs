//! Conversion of the results of data queries.

mod blob;
mod row;

use cairn_types::id::BucketId;
use cairn_types::namespace::DataView;

use super::{optional_blob_id, upload_id, upload_id_bytes};
use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::object::{named_version, named_version_bytes, versioning, versioning_number};
use crate::proto;
use crate::proto::data_view::{
    Blobs, DataKeys, FreedBlobs, Kind, Objects, PartContents, Parts, Uploads, UploadsCursor,
    VersioningView, Versions, VersionsCursor,
};

impl From<&DataView> for proto::DataView {
    #[expect(clippy::too_many_lines, reason = "a flat match with one arm per view")]
    fn from(answer: &DataView) -> Self {
        let kind = match answer {
            DataView::Object(object) => Kind::Object(object.as_ref().into()),
            DataView::Objects {
                objects,
                common_prefixes,
                next,
            } => Kind::Objects(Objects {
                objects: encode_all(objects),
                common_prefixes: common_prefixes.clone(),
                next: next.clone(),
            }),
            DataView::Versions {
                versions,
                common_prefixes,
                next,
            } => Kind::Versions(Versions {
                versions: encode_all(versions),
                common_prefixes: common_prefixes.clone(),
                next: next
                    .as_ref()
                    .map(|(after_key, after_version)| VersionsCursor {
                        after_key: after_key.clone(),
                        after_version: after_version.map(named_version_bytes),
                    }),
            }),
            DataView::Upload(info) => Kind::Upload(info.into()),
            DataView::Parts {
                info,
                parts,
                truncated,
            } => Kind::Parts(Parts {
                info: Some(info.into()),
                parts: encode_all(parts),
                truncated: *truncated,
            }),
            DataView::Uploads {
                uploads,
                common_prefixes,
                next,
            } => Kind::Uploads(Uploads {
                uploads: encode_all(uploads),
                common_prefixes: common_prefixes.clone(),
                next: next
                    .as_ref()
                    .map(|(after_key, after_upload)| UploadsCursor {
                        after_key: after_key.clone(),
                        after_upload: upload_id_bytes(*after_upload),
                    }),
            }),
            DataView::PartContents(parts) => Kind::PartContents(PartContents {
                parts: encode_all(parts),
            }),
            DataView::Counters(counters) => Kind::Counters(counters.into()),
            DataView::Versioning(versioning) => Kind::Versioning(VersioningView {
                versioning: versioning_number(*versioning),
            }),
            DataView::Settings(settings) => Kind::Settings(settings.as_ref().into()),
            DataView::FreedBlobs(blobs) => Kind::FreedBlobs(FreedBlobs {
                blobs: encode_all(blobs),
            }),
            DataView::UnreferencedBlobs(blobs) => Kind::UnheldBlobs(blobs.as_slice().into()),
            DataView::BlobDigest(view) => {
                Kind::BlobDigest(view.as_ref().map_or_default(Into::into))
            }
            DataView::AllCounters { buckets, next } => Kind::AllCounters(proto::AllCounters {
                buckets: buckets.iter().map(|(bucket, _)| bucket.get()).collect(),
                counters: buckets.iter().map(|(_, one)| one.into()).collect(),
                next: next.map(BucketId::get),
            }),
            DataView::BlobCount { referenced, next } => Kind::BlobCount(proto::BlobCount {
                referenced: *referenced,
                next: next.map(|blob| bits_128(blob.get())),
            }),
            DataView::Status(status) => Kind::Status(status.into()),
            DataView::Blobs { entries, next } => Kind::Blobs(Blobs {
                entries: encode_all(entries),
                next: next.map(|blob| bits_128(blob.get())),
            }),
            DataView::DataKeys { entries, next } => Kind::DataKeys(DataKeys {
                entries: encode_all(entries),
                next: next.clone(),
            }),
            DataView::Adoptions(found) => Kind::Adoptions(found.as_slice().into()),
            DataView::Share(share) => Kind::Share(share.into()),
            DataView::Lifecycle(view) => Kind::Lifecycle(view.into()),
            DataView::Feed(view) => Kind::Feed(view.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::DataView> for DataView {
    type Error = DecodeError;

    fn try_from(message: proto::DataView) -> Result<Self, DecodeError> {
        match Field::new("DataView", "kind").required(message.kind)? {
            Kind::Object(object) => Ok(Self::Object(Box::new(object.try_into()?))),
            Kind::Objects(page) => Ok(Self::Objects {
                objects: decode_all(page.objects)?,
                common_prefixes: page.common_prefixes,
                next: page.next,
            }),
            Kind::Versions(page) => versions(page),
            Kind::Upload(info) => Ok(Self::Upload(info.try_into()?)),
            Kind::Parts(page) => Ok(Self::Parts {
                info: Field::new("DataView.Parts", "info").decode(page.info)?,
                parts: decode_all(page.parts)?,
                truncated: page.truncated,
            }),
            Kind::Uploads(page) => uploads(page),
            Kind::PartContents(page) => Ok(Self::PartContents(decode_all(page.parts)?)),
            Kind::Counters(counters) => Ok(Self::Counters(counters.into())),
            Kind::Versioning(view) => {
                let at = Field::new("DataView.VersioningView", "versioning");
                versioning(at, view.versioning).map(Self::Versioning)
            }
            Kind::Settings(settings) => Ok(Self::Settings(Box::new(settings.try_into()?))),
            Kind::FreedBlobs(page) => Ok(Self::FreedBlobs(decode_all(page.blobs)?)),
            Kind::UnheldBlobs(blobs) => Ok(Self::UnreferencedBlobs(blobs.try_into()?)),
            Kind::BlobDigest(view) if view.digest.is_none() => Ok(Self::BlobDigest(None)),
            Kind::BlobDigest(view) => Ok(Self::BlobDigest(Some(view.try_into()?))),
            Kind::AllCounters(page) => all_counters(page),
            Kind::BlobCount(proto::BlobCount { referenced, next }) => {
                let next = optional_blob_id(Field::new("BlobCount", "next"), next)?;
                Ok(Self::BlobCount { referenced, next })
            }
            Kind::Status(status) => Ok(Self::Status(status.try_into()?)),
            Kind::Blobs(page) => Ok(Self::Blobs {
                entries: decode_all(page.entries)?,
                next: optional_blob_id(Field::new("DataView.Blobs", "next"), page.next)?,
            }),
            Kind::DataKeys(page) => Ok(Self::DataKeys {
                entries: decode_all(page.entries)?,
                next: page.next,
            }),
            Kind::Adoptions(found) => Ok(Self::Adoptions(found.into())),
            Kind::Share(share) => Ok(Self::Share(share.try_into()?)),
            Kind::Lifecycle(view) => Ok(Self::Lifecycle(view.try_into()?)),
            Kind::Feed(view) => Ok(Self::Feed(view.try_into()?)),
        }
    }
}

fn versions(page: Versions) -> Result<DataView, DecodeError> {
    let at = Field::new("DataView.VersionsCursor", "after_version");
    let next = page.next.map(|cursor| {
        let version = cursor.after_version.as_ref();
        let version = version.map(|bytes| named_version(at, bytes)).transpose();
        version.map(|after_version| (cursor.after_key, after_version))
    });
    Ok(DataView::Versions {
        versions: decode_all(page.versions)?,
        common_prefixes: page.common_prefixes,
        next: next.transpose()?,
    })
}

fn uploads(page: Uploads) -> Result<DataView, DecodeError> {
    let at = Field::new("DataView.UploadsCursor", "after_upload");
    let next = page.next.map(|cursor| {
        upload_id(at, cursor.after_upload).map(|after_upload| (cursor.after_key, after_upload))
    });
    Ok(DataView::Uploads {
        uploads: decode_all(page.uploads)?,
        common_prefixes: page.common_prefixes,
        next: next.transpose()?,
    })
}

fn all_counters(page: proto::AllCounters) -> Result<DataView, DecodeError> {
    if page.buckets.len() != page.counters.len() {
        return Err(Field::new("AllCounters", "counters").invalid("must have one entry per bucket"));
    }
    let ids = page.buckets.into_iter().map(BucketId::new);
    Ok(DataView::AllCounters {
        buckets: ids.zip(page.counters.into_iter().map(Into::into)).collect(),
        next: page.next.map(BucketId::new),
    })
}
