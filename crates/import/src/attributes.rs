//! Everything about a version at the source that listings do not show.

use cairn_s3::checksum;
use cairn_s3::date::parse_iso8601;
use cairn_s3::input::object_headers;
use cairn_s3::xml::Reply;
use cairn_s3::xml::lock::{parse_hold, parse_mode};
use cairn_s3_client::{ByteStream, Version};
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::lock::{ObjectLock, Retention};
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::settings::ObjectSettings;
use cairn_types::tag::Tags;
use futures::TryStreamExt;
use http::{HeaderMap, Method};

use crate::ImportError;
use crate::error::status_of;
use crate::source::Source;

/// Maximum length of a document with tags or parts, in bytes.
const DOCUMENT_LEN_MAX: usize = 4 << 20;

pub(crate) struct Attributes {
    pub(crate) headers: ObjectHeaders,
    /// Tags and lock.
    pub(crate) settings: ObjectSettings,
    pub(crate) checksum: Option<ObjectChecksum>,
    /// Value of `x-amz-server-side-encryption`.
    pub(crate) encryption: Option<String>,
}

impl Source {
    /// Requests the attributes of a listed object.
    pub(crate) async fn describe(&self, version: &Version) -> Result<Attributes, ImportError> {
        let headers = self
            .head(self.object(version).head())
            .await
            .map_err(ImportError::of_version)?;
        self.attributes(version, headers).await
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
            checksum: ChecksumAlgorithm::ALL
                .into_iter()
                .find_map(|algorithm| checksum_in(&headers, algorithm)),
            encryption: text(&headers, "x-amz-server-side-encryption").map(str::to_owned),
        })
    }

    async fn tags(&self, version: &Version) -> Result<Tags, ImportError> {
        let request = self.object(version).setting(Method::GET, "tagging");
        let body = match self.download_whole(request).await {
            Err(error) if status_of(&error) == Some(501) => return Ok(Tags::default()),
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
        comparable(&self.headers) == comparable(&copy.headers)
            && (self.checksum.is_none() || self.checksum == copy.checksum)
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
    let has_id =
        text(headers, "x-amz-version-id").is_none_or(|id| id == "null" || id == version.id);
    let has_etag = text(headers, "etag").is_none_or(|etag| etag.trim_matches('"') == version.etag);
    if has_id && has_etag {
        Ok(())
    } else {
        Err(ImportError::Changed)
    }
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

fn checksum_in(headers: &HeaderMap, algorithm: ChecksumAlgorithm) -> Option<ObjectChecksum> {
    let value = text(headers, checksum::header_name(algorithm))?;
    let (value, kind) = value
        .split_once('-')
        .map_or((value, ChecksumKind::FullObject), |(value, _)| {
            (value, ChecksumKind::Composite)
        });
    Some(ObjectChecksum {
        checksum: checksum::decode(algorithm, value)?,
        kind,
    })
}
