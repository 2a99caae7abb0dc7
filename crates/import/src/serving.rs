//! Reads a copy through this cluster's S3 API, and checks the response as a strict client does.

use cairn_s3::checksum::{self, Hasher};
use cairn_s3_client::{ByteStream, Client, Object, Version};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind};
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;
use futures::TryStreamExt;
use http::{HeaderMap, Method};

use crate::attributes::{content_len, text};
use crate::error::status_of;
use crate::{ImportError, Link, Pass};

/// Extension of a request by which a comparison reads the copy itself, whereas clients get the source's state. Such a
/// read causes no event, and does not count toward the bucket's rate. No request from the network has it.
#[derive(Debug, Clone, Copy)]
pub struct ReadOfCopy;

impl Link {
    /// Checks what clients will get for a copy. With `reads_bytes`, that includes the bytes on both sides.
    pub(crate) async fn check_served(
        &self,
        local: &Client,
        (version, copy): (&Version, &ObjectVersion),
        reads_bytes: bool,
        result: &mut Pass,
    ) -> Result<(), ImportError> {
        let place = self.place_for(if reads_bytes { copy.len } else { 0 }).await;
        let id = NamedVersion::of(copy.version, copy.is_null).to_string();
        let request = Object::new(self.bucket.name.as_str(), copy.key.as_str())
            .version(Some(&id))
            .request(if reads_bytes {
                Method::GET
            } else {
                Method::HEAD
            })
            .header("x-amz-checksum-mode", "ENABLED")
            .extension(ReadOfCopy);
        let fault = match local.download(request).await {
            Ok(response) => {
                let (head, body) = response.into_parts();
                match check_headers(&head.headers, copy)
                    .and_then(|()| check_checksum(&head.headers, copy))
                {
                    Ok(()) if !reads_bytes => return Ok(()),
                    Ok(()) => match check_body(body, copy).await? {
                        Ok(_) if copy.len == 0 => return Ok(()),
                        Ok(digest) => {
                            return self.source.confirm(version, 0..copy.len, &digest).await;
                        }
                        Err(fault) => fault,
                    },
                    Err(fault) => fault,
                }
            }
            // The bucket's policy can deny even the root user.
            Err(error) if status_of(&error) == Some(403) => {
                result.denied += 1;
                drop(place);
                if reads_bytes {
                    self.compare_bytes(version, copy).await?;
                }
                return Ok(());
            }
            Err(error) if matches!(status_of(&error), Some(400..500)) => error.to_string(),
            Err(error) => return Err(ImportError::unavailable(&error)),
        };
        // Fails with `Changed` if a client has replaced the copy meanwhile.
        let exact = Some(NamedVersion::Id(copy.version));
        self.objects().head(&self.bucket, &copy.key, exact).await?;
        Err(ImportError::Refused(format!(
            "a client of Cairn cannot read the copy: {fault}"
        )))
    }
}

/// Returns the first header of a response that does not describe the copy.
fn check_headers(headers: &HeaderMap, copy: &ObjectVersion) -> Result<(), String> {
    if content_len(headers) != Some(copy.len) {
        return Err("the response has another length".to_owned());
    }
    let stored = &copy.headers;
    let id = NamedVersion::of(copy.version, copy.is_null).to_string();
    let standard = [
        ("etag", Some(format!("\"{}\"", copy.etag))),
        ("x-amz-version-id", (!copy.is_null).then_some(id)),
        ("content-type", stored.content_type.clone()),
        ("content-encoding", stored.content_encoding.clone()),
        ("content-language", stored.content_language.clone()),
        ("content-disposition", stored.content_disposition.clone()),
        ("cache-control", stored.cache_control.clone()),
        ("expires", stored.expires.clone()),
    ];
    let standard = standard
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let user =
        (stored.user.iter()).map(|(name, value)| (format!("x-amz-meta-{name}"), value.clone()));
    for (name, value) in standard.chain(user) {
        // Other characters are sent in an encoding.
        let is_plain = value.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        let sent = headers.get(&name);
        if !sent.is_some_and(|sent| !is_plain || sent.as_bytes() == value.as_bytes()) {
            return Err(format!(
                "the response has {name}: {sent:?} instead of {value:?}"
            ));
        }
    }
    Ok(())
}

/// Returns the reason why a client rejects the checksum in a response.
fn check_checksum(headers: &HeaderMap, copy: &ObjectVersion) -> Result<(), String> {
    let Some(own) = &copy.checksum else {
        return Ok(());
    };
    let name = checksum::header_name(own.checksum.algorithm());
    let sent = text(headers, name).unwrap_or_default();
    if !is_valid_checksum(sent, &own.checksum, own.kind) {
        return Err(format!("the response has the invalid {name}: {sent:?}"));
    }
    Ok(())
}

/// Whether the text of a header has a checksum in the form of its kind. Clients compare the bytes with every value
/// that does not end with a number of parts from 1 to 10,000.
fn is_valid_checksum(sent: &str, checksum: &Checksum, kind: ChecksumKind) -> bool {
    let rest = sent.strip_prefix(&checksum::encode(checksum));
    match kind {
        ChecksumKind::FullObject => rest == Some(""),
        ChecksumKind::Composite => {
            let count = rest.and_then(|rest| rest.strip_prefix('-')?.parse::<u16>().ok());
            matches!(count, Some(1..=10_000))
        }
    }
}

/// Reads the body of a response. Returns its SHA-256, or the reason why a client rejects it.
async fn check_body(
    mut body: ByteStream,
    copy: &ObjectVersion,
) -> Result<Result<Checksum, String>, ImportError> {
    let whole = (copy.checksum.as_ref()).filter(|own| own.kind == ChecksumKind::FullObject);
    let mut own = whole.map(|own| Hasher::new(own.checksum.algorithm()));
    let mut digest = Hasher::new(ChecksumAlgorithm::Sha256);
    let mut len = 0;
    let unreadable = |error: std::io::Error| ImportError::unavailable(&error);
    while let Some(bytes) = body.try_next().await.map_err(unreadable)? {
        len += bytes.len() as u64;
        digest.update(&bytes);
        if let Some(own) = &mut own {
            own.update(&bytes);
        }
    }
    Ok(if len != copy.len {
        Err(format!("the response ends after {len} bytes"))
    } else if own.map(Hasher::finish).as_ref() != whole.map(|own| &own.checksum) {
        Err("its bytes do not match its checksum".to_owned())
    } else {
        Ok(digest.finish())
    })
}

#[cfg(test)]
mod tests {
    use super::{ChecksumAlgorithm, ChecksumKind, checksum, is_valid_checksum};

    #[test]
    fn composite_checksum_needs_a_number_of_parts_and_no_other_has_one() {
        let value = checksum::decode(ChecksumAlgorithm::Crc32, "MPCDZw==").unwrap();
        for (sent, kind, is_valid) in [
            ("MPCDZw==", ChecksumKind::FullObject, true),
            ("MPCDZw==-2", ChecksumKind::FullObject, false),
            ("", ChecksumKind::FullObject, false),
            ("MPCDZw==-2", ChecksumKind::Composite, true),
            ("MPCDZw==-0", ChecksumKind::Composite, false),
            ("MPCDZw==", ChecksumKind::Composite, false),
            ("AAAAAA==-2", ChecksumKind::Composite, false),
        ] {
            assert_eq!(is_valid_checksum(sent, &value, kind), is_valid, "{sent}");
        }
    }
}
