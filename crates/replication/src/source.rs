//! Reads of the source bucket.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use cairn_cluster_client::QueryError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::versions::VersionPage;
use cairn_crypto::DataKey;
use cairn_engine::{Download, stored_bodies};
use cairn_policy::ownership::Ownership;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_s3_client::ByteStream;
use cairn_types::acl::{Acl, Grantee, Permission};
use cairn_types::encryption::encrypted_len;
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{ListVersions, ListedVersion};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::replication::ReplicationState;
use cairn_types::settings::{DocumentKind, ObjectSettings};
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use futures::StreamExt;
use md5::{Digest, Md5};

use crate::error::CopyError;
use crate::{Actor, Dependencies, headers};

/// Number of versions per page when one key is listed. Most keys have few.
const KEY_PAGE_LEN: u32 = 32;

/// Bucket that is replicated.
pub(crate) struct Source {
    pub(crate) services: Arc<Dependencies>,
    pub(crate) bucket: Arc<BucketEntry>,
    /// Whether the bucket's owner needs a grant to read the objects of others.
    needs_grants: bool,
    pub(crate) has_acls: bool,
}

/// Version or delete marker of the source.
pub(crate) struct Version {
    pub(crate) key: ObjectKey,
    pub(crate) id: VersionId,
    pub(crate) last_modified: Timestamp,
    pub(crate) state: ReplicationState,
    /// Complete record; `None` for a delete marker.
    pub(crate) object: Option<Box<ObjectVersion>>,
}

/// Bytes of a version as they travel: decrypted, except with SSE-C.
pub(crate) struct ObjectReader<'a> {
    source: &'a Source,
    pub(crate) object: &'a ObjectVersion,
    /// Data key, unless the version is unencrypted or has SSE-C.
    pub(crate) key: Option<DataKey>,
}

impl Source {
    pub(crate) fn new(
        services: Arc<Dependencies>,
        current: BucketWithSettings,
        actor: Option<&Actor>,
    ) -> Self {
        let controls = current
            .settings
            .documents
            .get(&DocumentKind::OwnershipControls);
        let ownership =
            controls.and_then(|document| parse_ownership_controls(document.text()).ok());
        let has_acls = ownership.is_none_or(Ownership::has_acls);
        let needs_grants = has_acls
            && (current.bucket.owner != services.root_owner
                || actor.is_some_and(|actor| actor.is_role));
        Self {
            services,
            needs_grants,
            has_acls,
            bucket: current.bucket,
        }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.services.engine.buckets().meta().clock().now()
    }

    /// Reads a version or delete marker; `None` if it no longer exists.
    pub(crate) async fn version(
        &self,
        key: &ObjectKey,
        id: VersionId,
        is_null: bool,
    ) -> Result<Option<Version>, CopyError> {
        let objects = self.services.engine.objects();
        let name = Some(NamedVersion::of(id, is_null));
        let (last_modified, state, object) = match objects.get(&self.bucket, key, name).await {
            Ok(read) if read.value.version.with_foreign(id.foreign()) == id => {
                let mut object = Box::new(read.value);
                (
                    object.last_modified,
                    object.settings.replication.take(),
                    Some(object),
                )
            }
            Err(QueryError::Refused(Refusal::DeleteMarker { .. })) => {
                match self.listed(key, id).await? {
                    Some(marker) => (marker.last_modified, marker.replication, None),
                    None => return Ok(None),
                }
            }
            Ok(_) | Err(QueryError::Refused(Refusal::NoSuchKey | Refusal::NoSuchVersion)) => {
                return Ok(None);
            }
            Err(error) => return Err(error.into()),
        };
        let state = *state.unwrap_or_default();
        Ok(Some(Version {
            key: key.clone(),
            id,
            last_modified,
            state,
            object,
        }))
    }

    pub(crate) async fn listed(
        &self,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<Option<ListedVersion>, CopyError> {
        let objects = self.services.engine.objects();
        Ok(objects.listed_version(&self.bucket, key, id).await?)
    }

    pub(crate) async fn list(
        &self,
        prefix: &str,
        after: (&str, Option<NamedVersion>),
        limit: u32,
    ) -> Result<VersionPage, CopyError> {
        let query = ListVersions {
            bucket: self.bucket.bucket,
            prefix: prefix.to_owned(),
            delimiter: String::new(),
            after_key: after.0.to_owned(),
            after_version: after.1,
            limit,
        };
        let engine = &self.services.engine;
        let page = engine.objects().list_versions(&self.bucket, &query).await?;
        // The client follows a name to a new bucket, which may have another owner.
        if engine.buckets().lookup(&self.bucket.name).await?.bucket != self.bucket.bucket {
            return Err(CopyError::Unfinished);
        }
        Ok(page.value)
    }

    /// Lists versions of one key, newest first. Also returns the `after` of the next page, if there is one.
    pub(crate) async fn list_key(
        &self,
        key: &ObjectKey,
        after: Option<NamedVersion>,
    ) -> Result<(Vec<ListedVersion>, Option<NamedVersion>), CopyError> {
        let after_key = after.map_or("", |_| key.as_str());
        let mut page = self
            .list(key.as_str(), (after_key, after), KEY_PAGE_LEN)
            .await?;
        page.versions.retain(|version| version.key == *key);
        let next = page.next.filter(|(next, _)| next == key.as_str());
        Ok((page.versions, next.and_then(|(_, version)| version)))
    }

    pub(crate) async fn open<'a>(
        &'a self,
        object: &'a ObjectVersion,
    ) -> Result<ObjectReader<'a>, CopyError> {
        if self.needs_grants && !is_readable_by(&self.bucket.owner, &object.settings) {
            return Err(CopyError::Refused(
                "the ACL of the version does not let the bucket's owner read it".to_owned(),
            ));
        }
        let key = match &object.headers.encryption {
            Some(encryption) if headers::sealed(object).is_none() => {
                Some(self.services.keys.open(encryption, None).await?)
            }
            _ => None,
        };
        Ok(ObjectReader {
            source: self,
            object,
            key,
        })
    }
}

impl ObjectReader<'_> {
    fn is_sealed(&self) -> bool {
        self.key.is_none() && self.object.headers.encryption.is_some()
    }

    /// Returns the number of bytes that travel for a part with this length.
    pub(crate) fn part_len(&self, len: u64) -> u64 {
        if self.is_sealed() {
            encrypted_len(len)
        } else {
            len
        }
    }

    /// Starts to read a range. Its memory comes from the engine's budget.
    pub(crate) async fn stream(&self, range: Range<u64>) -> Result<ByteStream, CopyError> {
        let pieces =
            futures::stream::try_unfold(self.download(range).await?, |mut download| async {
                let piece = download.next().await.map_err(io::Error::other)?;
                Ok(piece.map(|piece| (piece, download)))
            });
        Ok(pieces.boxed())
    }

    pub(crate) async fn md5(&self, range: Range<u64>) -> Result<[u8; 16], CopyError> {
        let mut download = self.download(range).await?;
        let mut digest = Md5::new();
        while let Some(piece) = download.next().await? {
            let cpu = self.source.services.engine.cpu();
            digest = cpu.run(move || digest.chain_update(piece)).await;
        }
        Ok(digest.finalize().into())
    }

    pub(crate) async fn download(&self, range: Range<u64>) -> Result<Download, CopyError> {
        let Source {
            services, bucket, ..
        } = self.source;
        if self.is_sealed() {
            return Ok(services
                .engine
                .get_encrypted(bucket, self.object, range)
                .await?);
        }
        Ok(Box::pin(
            services
                .engine
                .get(bucket, self.object, range, self.key.as_ref()),
        )
        .await?)
    }
}

/// Returns the number of bytes that travel for a whole version.
pub(crate) fn travel_len(object: &ObjectVersion) -> u64 {
    if headers::sealed(object).is_none() {
        return object.len;
    }
    stored_bodies(object)
        .iter()
        .map(|body| body.stored_len)
        .sum()
}

fn is_readable_by(bucket_owner: &str, settings: &ObjectSettings) -> bool {
    let mut grants = settings.acl.iter().flat_map(Acl::grants);
    settings
        .owning_account()
        .is_none_or(|owner| owner.as_str() == bucket_owner)
        || grants.any(|grant| {
            let is_for_owner = match &grant.grantee {
                Grantee::Account(id) => id.as_str() == bucket_owner,
                Grantee::Group(group) => group.is_public(),
            };
            is_for_owner && matches!(grant.permission, Permission::Read | Permission::FullControl)
        })
}
