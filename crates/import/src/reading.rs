//! Reads of keys that still belong to the source.

use std::ops::Range;

use cairn_cluster_client::QueryError;
use cairn_s3::date::parse_http_date;
use cairn_s3_client::{ByteStream, Object, Version};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use http::HeaderMap;

use crate::attributes::{Attributes, content_len, text, version_id};
use crate::error::status_of;
use crate::source::{accepting_packed, is_packed};
use crate::version::SourceVersion;
use crate::{ImportError, Link};

/// State of a version during an import.
#[derive(Debug)]
pub enum Lookup {
    /// The catalog has the answer: the key is adopted, or its copy is kept.
    Local,
    /// The source has the version. Its bytes are here too, unless [`is_at_source`] holds.
    Present(Box<ObjectVersion>),
    /// The source has no such object.
    Absent(Refusal),
}

/// Whether the bytes of a version have not arrived yet, and must be read with [`Link::read`].
#[must_use]
pub fn is_at_source(object: &ObjectVersion) -> bool {
    object.version.order().get() == 0
}

impl Link {
    /// Looks up a version, or without `named` the current one.
    ///
    /// # Errors
    /// The state at the source is unknown.
    pub fn look_up<'a>(
        &'a self,
        key: &'a ObjectKey,
        named: Option<NamedVersion>,
    ) -> BoxFuture<'a, Result<Lookup, ImportError>> {
        Box::pin(async move {
            if self.adoption(key.as_str()).await?.is_some() {
                return Ok(Lookup::Local);
            }
            let found = self.find(key, named).await?;
            let time = found.as_ref().map(|(version, _)| version.time());
            if self.prefers_copy(key, named, time).await? {
                return Ok(Lookup::Local);
            }
            let (version, attributes) = match found {
                None => {
                    return Ok(Lookup::Absent(
                        named.map_or(Refusal::NoSuchKey, |_| Refusal::NoSuchVersion),
                    ));
                }
                Some((marker, _)) if marker.len.is_none() => {
                    return Ok(Lookup::Absent(Refusal::DeleteMarker {
                        version: marker.unplaced_id(),
                        is_null: marker.name().is_none(),
                        last_modified: marker.time(),
                    }));
                }
                Some((version, headers)) => {
                    let attributes = match headers {
                        Some(headers) => self.source.attributes(&version, headers).await?,
                        None => self.source.describe(&version).await?,
                    };
                    (version, attributes)
                }
            };
            let was_encrypted = attributes.encryption.is_some();
            let mut object = described(key, &version, attributes);
            let name = NamedVersion::of(object.version, object.is_null);
            match self
                .objects()
                .get(&self.bucket, key, Some(name))
                .await
                .map(|copy| copy.value)
                .map_err(ImportError::from)
            {
                Ok(copy) if (copy.len, &copy.etag) == (object.len, &object.etag) => {
                    object.version = copy.version;
                    object.checksum = copy.checksum;
                    object.content = copy.content;
                    object.archive = copy.archive;
                    object.headers.encryption = copy.headers.encryption;
                }
                Ok(_) | Err(ImportError::Changed) => {
                    // Headers and permissions on keys are the same before and after the copy.
                    let key = self.data_key(was_encrypted).await?;
                    object.headers.encryption = key.map(|(_, sealed)| Box::new(sealed));
                }
                Err(error) => return Err(error),
            }
            Ok(Lookup::Present(Box::new(object)))
        })
    }

    /// Starts to read a range of a version from the source.
    ///
    /// # Errors
    /// `Changed` if the source no longer has these bytes.
    pub fn read<'a>(
        &'a self,
        object: &'a ObjectVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<ByteStream, ImportError>> {
        Box::pin(async move {
            // The id and the ETag may have another form at the source.
            let found = self
                .find(
                    &object.key,
                    Some(NamedVersion::of(object.version, object.is_null)),
                )
                .await?;
            let (version, _) = found
                .filter(|(version, _)| {
                    version.len == Some(object.len) && version.stored_etag() == object.etag
                })
                .ok_or(ImportError::Changed)?;
            self.source.read(&version, range).await
        })
    }

    /// Whether a kept copy is served, because the source has no such version, or an older one of the time `at_source`.
    async fn prefers_copy(
        &self,
        key: &ObjectKey,
        named: Option<NamedVersion>,
        at_source: Option<Timestamp>,
    ) -> Result<bool, ImportError> {
        if at_source.is_some() && !self.is_keeping {
            return Ok(false);
        }
        let copy = match self.objects().head(&self.bucket, key, named).await {
            Ok(copy) => copy.value.last_modified,
            Err(QueryError::Refused(Refusal::DeleteMarker { last_modified, .. })) => last_modified,
            Err(QueryError::Refused(Refusal::NoSuchKey | Refusal::NoSuchVersion)) => {
                return Ok(false);
            }
            Err(error) => return Err(error.into()),
        };
        // Headers have no milliseconds.
        let is_newer = at_source.is_none_or(|time| copy.as_secs() > time.as_secs());
        Ok(is_newer && self.keeps_copies().await?)
    }

    /// Finds a version or delete marker at the source, with its headers if they were requested on the way.
    async fn find(
        &self,
        key: &ObjectKey,
        named: Option<NamedVersion>,
    ) -> Result<Option<(Version, Option<HeaderMap>)>, ImportError> {
        let named = named.map(|named| named.to_string());
        let is_wanted = |version: &Version| {
            named.as_ref().is_none_or(|named| {
                version.name().as_ref().map_or("null", |id| id.as_str()) == named
            })
        };
        // Servers take a key such as `/a` or `b//c` for another one, whose object the caller may not be allowed to read.
        let is_plain =
            |segment: &str| !matches!(segment.trim(), "" | "." | "..") && !segment.contains('\\');
        if key.as_str().split('/').all(is_plain) {
            let object = Object::new(&self.source.bucket, key.as_str()).version(named.as_deref());
            match self.source.head(accepting_packed(object.head())).await {
                // Only the listed length shows whether the object is stored that way.
                Ok(headers) if is_packed(&headers) => {}
                Ok(headers) => {
                    if let Some(version) =
                        of_headers(key, &headers, named.is_none()).filter(is_wanted)
                    {
                        return Ok(Some((version, Some(headers))));
                    }
                }
                Err(error) if matches!(status_of(&error), Some(400 | 404 | 405 | 501)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // Only a listing proves an absence. A bare 404 may come from a proxy, or stand for a missing bucket.
        let history = self.source.history(key.as_str()).await?;
        Ok(history
            .into_iter()
            .find(is_wanted)
            .map(|version| (version, None)))
    }
}

fn of_headers(key: &ObjectKey, headers: &HeaderMap, is_latest: bool) -> Option<Version> {
    Some(Version {
        key: key.as_str().to_owned(),
        id: version_id(headers).unwrap_or("null").to_owned(),
        is_latest,
        checksum: None,
        modified: Some(parse_http_date(text(headers, "last-modified")?)?),
        len: Some(content_len(headers)?),
        etag: text(headers, "etag")?.trim_matches('"').to_owned(),
        storage_class: text(headers, "x-amz-storage-class")
            .and_then(StorageClass::parse)
            .unwrap_or_default(),
    })
}

fn described(key: &ObjectKey, version: &Version, attributes: Attributes) -> ObjectVersion {
    ObjectVersion {
        key: key.clone(),
        version: version.unplaced_id(),
        is_null: version.name().is_none(),
        last_modified: version.time(),
        len: version.len.unwrap_or_default(),
        etag: version.stored_etag(),
        // A checksum that is taken for the wrong kind would make clients reject intact bytes.
        checksum: attributes.checksum.filter(|_| !attributes.is_kind_guessed),
        headers: attributes.headers,
        settings: attributes.settings,
        content: Content::Archived,
        archive: None,
        first_parts: Vec::new(),
    }
}
