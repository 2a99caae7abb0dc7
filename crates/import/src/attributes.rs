//! Everything about a version at the source that listings do not show.

use cairn_s3::checksum;
use cairn_s3::date::parse_iso8601;
use cairn_s3::input::object_headers;
use cairn_s3::xml::Reply;
use cairn_s3::xml::lock::{parse_hold, parse_mode};
use cairn_s3_client::{ByteStream, PART_LEN_MAX, Version};
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::import::Proof;
use cairn_types::lock::{ObjectLock, Retention};
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::settings::ObjectSettings;
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;
use futures::TryStreamExt;
use http::{HeaderMap, Method};

use crate::error::status_of;
use crate::proof::recorded_proof;
use crate::source::{Source, headers_of, with_checksum};
use crate::version::SourceVersion;
use crate::{ImportError, Skip};

/// Maximum length of a document with tags or parts, in bytes.
const DOCUMENT_LEN_MAX: usize = 4 << 20;

pub(crate) struct Attributes {
    pub(crate) headers: ObjectHeaders,
    /// Tags and lock.
    pub(crate) settings: ObjectSettings,
    /// `None` also for a checksum that a copy cannot have.
    pub(crate) checksum: Option<ObjectChecksum>,
    /// Whether only the bytes can show the kind of the checksum.
    pub(crate) is_kind_guessed: bool,
    /// Whether the class or the headers suggest an archive. Some servers serve such versions all the same.
    may_be_archived: bool,
    /// Value of `x-amz-server-side-encryption`.
    pub(crate) encryption: Option<String>,
}

impl Source {
    /// Requests the attributes of a listed object.
    pub(crate) async fn describe(&self, version: &Version) -> Result<Attributes, ImportError> {
        let request = with_checksum(self.object(version).head());
        let response = self
            .download_stored(request, version.len.unwrap_or_default())
            .await
            .map_err(ImportError::of_version)?;
        self.attributes(version, headers_of(response).await?).await
    }

    /// Fails with `Archived` if the source does not serve the bytes of a version. Reads one byte in case of doubt.
    pub(crate) async fn require_readable(
        &self,
        version: &Version,
        attributes: &Attributes,
    ) -> Result<(), ImportError> {
        if attributes.may_be_archived {
            let request = self.object(version).get();
            let request = match version.len {
                Some(1..) => request.range(0..1),
                _ => request,
            };
            drop(
                self.download(request)
                    .await
                    .map_err(ImportError::of_version)?,
            );
        }
        Ok(())
    }

    /// Reads the attributes from the response for a whole object, and requests its tags if it may have any.
    pub(crate) async fn attributes(
        &self,
        version: &Version,
        mut headers: HeaderMap,
    ) -> Result<Attributes, ImportError> {
        check_identity(version, &headers)?;
        if let (Some(sent), Some(listed)) = (content_len(&headers), version.len)
            && sent != listed
        {
            return Err(ImportError::Refused(format!(
                "the source lists a size of {listed} bytes, but serves {sent}"
            )));
        }
        if headers.contains_key("x-amz-missing-meta") {
            return Err(ImportError::Refused(
                "the source cannot send all of its metadata".to_owned(),
            ));
        }
        headers.remove("x-amz-storage-class");
        let stored = object_headers(&headers)
            .map_err(|error| ImportError::Refused(error.message().to_owned()))?;
        let has_tags = match text(&headers, "x-amz-tagging-count") {
            Some(count) => count != "0",
            None => !matches!(
                text(&headers, "server"),
                Some("MinIO" | "Cairn" | "AmazonS3")
            ),
        };
        let checksum = ChecksumAlgorithm::ALL
            .into_iter()
            .find_map(|algorithm| checksum_in(&headers, algorithm, version));
        Ok(Attributes {
            headers: ObjectHeaders {
                storage_class: version.storage_class,
                ..stored
            },
            settings: ObjectSettings {
                tags: if has_tags {
                    self.tags(version).await?
                } else {
                    Tags::default()
                },
                lock: lock(&headers).ok_or_else(|| {
                    ImportError::Refused("its retention or legal hold is malformed".to_owned())
                })?,
                ..ObjectSettings::default()
            },
            is_kind_guessed: checksum.as_ref().is_some_and(|(_, is_guessed)| *is_guessed),
            checksum: checksum.map(|(checksum, _)| checksum),
            may_be_archived: headers.contains_key("x-amz-archive-status")
                || matches!(
                    version.storage_class,
                    StorageClass::Glacier | StorageClass::DeepArchive
                ),
            encryption: text(&headers, "x-amz-server-side-encryption").map(str::to_owned),
        })
    }

    async fn tags(&self, version: &Version) -> Result<Tags, ImportError> {
        let skip = Skip::ObjectTags;
        match self.request_tags(version).await {
            Err(ImportError::Refused(_)) if self.skips.contains(&skip) => Ok(Tags::default()),
            Err(ImportError::Refused(reason)) => Err(ImportError::Refused(format!(
                "{reason} (to go on without its tags, {})",
                skip.advice()
            ))),
            result => result,
        }
    }

    async fn request_tags(&self, version: &Version) -> Result<Tags, ImportError> {
        let request = self.object(version).setting(Method::GET, "tagging");
        let body = match self.download_whole(request).await {
            Err(error) if status_of(&error) == Some(501) => return Ok(Tags::default()),
            // The object's headers were readable, so the cause is neither a customer's key nor a delete marker.
            Err(error) if matches!(status_of(&error), Some(400 | 405)) => return Err(error.into()),
            result => result.map_err(ImportError::of_version)?.into_body(),
        };
        let reply = read_document(body).await?;
        if !reply.is_complete {
            return Err(ImportError::Refused("its tags are malformed".to_owned()));
        }
        let pairs = reply.document.find_all(&["Tag"]).into_iter().map(|tag| {
            ["Key", "Value"]
                .map(|name| tag.find(name).unwrap_or_default().to_owned())
                .into()
        });
        Tags::of_object(pairs.collect()).map_err(|error| ImportError::Refused(error.to_string()))
    }
}

impl Attributes {
    /// Whether a copy has the attributes that cannot be changed afterwards.
    pub(crate) fn fit(&self, copy: &ObjectVersion) -> bool {
        let comparable = |headers: &ObjectHeaders| {
            let mut headers = ObjectHeaders {
                encryption: None,
                storage_class: self.headers.storage_class,
                ..headers.clone()
            };
            headers.user.sort();
            headers
        };
        // A copy that was verified in another way could not get the source's checksum.
        let is_waived = recorded_proof(copy).is_some_and(|proof| proof != Proof::Checksum);
        let has_checksum = self.checksum.as_ref().is_none_or(|sent| {
            copy.checksum
                .as_ref()
                .is_some_and(|stored| stored.checksum == sent.checksum)
        });
        comparable(&self.headers) == comparable(&copy.headers) && (has_checksum || is_waived)
    }
}

pub(crate) async fn read_document(mut body: ByteStream) -> Result<Reply, ImportError> {
    let mut document = Vec::new();
    while document.len() < DOCUMENT_LEN_MAX
        && let Some(bytes) = body.try_next().await?
    {
        document.extend_from_slice(&bytes);
    }
    Ok(Reply::parse(&document))
}

/// Checks that a response is about the listed version.
pub(crate) fn check_identity(version: &Version, headers: &HeaderMap) -> Result<(), ImportError> {
    let has_id = version_id(headers).is_none_or(|id| id == "null" || id == version.id);
    let has_etag = text(headers, "etag").is_none_or(|etag| etag.trim_matches('"') == version.etag);
    if has_id && has_etag {
        Ok(())
    } else {
        Err(ImportError::Changed)
    }
}

/// Returns the version id in a response. A generation of Google Cloud Storage does not count as one.
pub(crate) fn version_id(headers: &HeaderMap) -> Option<&str> {
    text(headers, "x-amz-version-id").filter(|_| !headers.contains_key("x-goog-generation"))
}

/// Returns the value of a header, unless it is empty.
pub(crate) fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers
        .get(name)?
        .to_str()
        .ok()
        .filter(|text| !text.is_empty())
}

pub(crate) fn content_len(headers: &HeaderMap) -> Option<u64> {
    text(headers, "content-length")?.parse().ok()
}

/// Returns `None` for a malformed lock.
fn lock(headers: &HeaderMap) -> Option<ObjectLock> {
    let mut lock = ObjectLock::default();
    if let Some(mode) = text(headers, "x-amz-object-lock-mode") {
        lock.retention = Some(Retention {
            mode: parse_mode(&mode.to_ascii_uppercase())?,
            until: parse_iso8601(text(headers, "x-amz-object-lock-retain-until-date")?)?,
        });
    }
    if let Some(hold) = text(headers, "x-amz-object-lock-legal-hold") {
        lock.legal_hold = Some(parse_hold(&hold.to_ascii_uppercase())?);
    }
    Some(lock)
}

/// Returns a checksum that a copy of the version can have, and whether its kind is a guess.
fn checksum_in(
    headers: &HeaderMap,
    algorithm: ChecksumAlgorithm,
    version: &Version,
) -> Option<(ObjectChecksum, bool)> {
    let value = text(headers, checksum::header_name(algorithm))?;
    let part_count = version.stored_etag().part_count();
    let (value, named) = match (value.split_once('-'), text(headers, "x-amz-checksum-type")) {
        // MinIO's copy of an object keeps the checksum of parts that the copy does not have.
        (Some((_, count)), _) if count != part_count.to_string() => return None,
        (Some((value, _)), _) => (value, Some(ChecksumKind::Composite)),
        (None, Some("COMPOSITE")) => (value, Some(ChecksumKind::Composite)),
        (None, Some("FULL_OBJECT")) => (value, Some(ChecksumKind::FullObject)),
        // Garage, and MinIO for uploads from before April 2023, show neither the count nor the type.
        (None, _) => (value, None),
    };
    let is_whole = part_count == 0 && version.len.unwrap_or_default() <= PART_LEN_MAX;
    let is_possible = |kind: &ChecksumKind| match kind {
        ChecksumKind::Composite => part_count > 0 && algorithm.supports(*kind),
        ChecksumKind::FullObject => is_whole || algorithm.supports(*kind),
    };
    let mut kinds = [ChecksumKind::Composite, ChecksumKind::FullObject]
        .into_iter()
        .filter(|kind| named.is_none_or(|named| named == *kind))
        .filter(is_possible);
    let checksum = ObjectChecksum {
        checksum: checksum::decode(algorithm, value)?,
        kind: kinds.next()?,
    };
    Some((checksum, kinds.next().is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_of_a_checksum_follows_from_its_headers_and_the_etag() {
        use ChecksumAlgorithm::{Crc32, Crc64Nvme, Sha1};
        use ChecksumKind::{Composite, FullObject};
        // Algorithm, suffixes of the checksum and the ETag, named type, and the kind with whether it is a guess.
        for (algorithm, suffix, parts, named, expected) in [
            (Crc32, "", "", "", Some((FullObject, false))),
            (Crc32, "-2", "-2", "", Some((Composite, false))),
            (Crc32, "", "-2", "", Some((Composite, true))),
            (Crc32, "", "-2", "FULL_OBJECT", Some((FullObject, false))),
            (Crc32, "", "-2", "COMPOSITE", Some((Composite, false))),
            (Crc32, "-2", "", "", None),
            (Crc32, "-0", "", "COMPOSITE", None),
            (Sha1, "", "", "", Some((FullObject, false))),
            (Sha1, "", "-2", "", Some((Composite, false))),
            (Crc64Nvme, "", "-2", "", Some((FullObject, false))),
        ] {
            let value = checksum::encode(&checksum::Hasher::new(algorithm).finish()) + suffix;
            let mut headers = HeaderMap::new();
            headers.insert(checksum::header_name(algorithm), value.parse().unwrap());
            headers.insert("x-amz-checksum-type", named.parse().unwrap());
            let version = Version {
                etag: "0".repeat(32) + parts,
                ..Version::default()
            };
            let found = checksum_in(&headers, algorithm, &version);
            let found = found.map(|(checksum, is_guessed)| (checksum.kind, is_guessed));
            assert_eq!(found, expected, "{value} {parts} {named}");
        }
    }
}
