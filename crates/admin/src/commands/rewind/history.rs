//! Finds the current and the earlier version of each key in the listing of versions.

use cairn_s3::date::parse_iso8601;
use cairn_s3::xml::Element;
use percent_encoding::percent_decode_str;

use super::bucket::Bucket;
use super::messages::Rewind;
use super::requests::{RewindError, S3Call, document, malformed, required};

/// Maximum length of the source of `CopyObject`.
const COPY_LEN_MAX: u64 = 5 << 30;

/// Version that is not a delete marker.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) id: String,
    pub(super) etag: String,
    pub(super) len: u64,
    pub(super) modified_ms: u64,
}

/// State of a key now, and at the time of the rewind. `None` stands for a delete marker or for no version.
pub(super) struct History {
    pub(super) key: String,
    pub(super) current: Option<Version>,
    pub(super) earlier: Option<Version>,
    /// Time of the newest version or delete marker.
    pub(super) changed_ms: u64,
}

/// Consecutive keys. Only the last page can be empty.
pub(super) struct Page {
    pub(super) histories: Vec<History>,
    pub(super) is_last: bool,
}

impl Version {
    /// Whether a copy needs a multipart upload, for its size or to get the same ETag.
    pub(super) fn has_parts(&self) -> bool {
        self.etag.contains('-') || self.len > COPY_LEN_MAX
    }
}

impl History {
    pub(super) fn is_untouched(&self) -> bool {
        self.current == self.earlier
    }

    /// Returns the number of bytes that the key may need to have copied.
    pub(super) fn copy_len(&self) -> u64 {
        self.earlier
            .as_ref()
            .filter(|_| !self.is_untouched())
            .map_or(0, |version| version.len)
    }

    /// Makes a write fail if somebody has changed the content since the listing.
    pub(super) fn unless_changed(&self, write: S3Call) -> S3Call {
        match &self.current {
            Some(current) => write.header("if-match", &current.etag),
            None => write.header("if-none-match", "*"),
        }
    }
}

/// Returns the keys that follow `after`.
///
/// Cost: one listing, and one more for each 1,000 versions that the first key has received since the time.
pub(super) async fn page(
    bucket: &Bucket<'_>,
    rewind: &Rewind,
    after: &str,
) -> Result<Page, RewindError> {
    let listing = |after: &str| bucket.versions(&rewind.prefix).query("key-marker", after);
    let mut request = listing(after);
    let mut histories: Vec<History> = Vec::new();
    // Key of which only later versions have been seen so far. The newest version of a key is listed first.
    let mut open: Option<History> = None;
    loop {
        let listed = document(&bucket.send(request).await?);
        for row in listed.find_all(&["Version", "DeleteMarker"]) {
            let key = decoded(row, "Key")?;
            histories.extend(open.take_if(|history| history.key != key));
            if histories.last().is_some_and(|history| history.key == key) {
                continue;
            }
            let (changed_ms, version) = read_row(row)?;
            let history = open.get_or_insert_with(|| History {
                key,
                current: version.clone(),
                earlier: None,
                changed_ms,
            });
            if changed_ms / 1000 <= rewind.time_ms / 1000 {
                history.earlier = version;
                histories.extend(open.take());
            }
        }
        let is_last = required(&listed, "IsTruncated")? == "false";
        if is_last || !histories.is_empty() {
            histories.extend(open.filter(|_| is_last));
            return Ok(Page { histories, is_last });
        }
        request = listing(&decoded(&listed, "NextKeyMarker")?);
        if let Some(version) = listed.find("NextVersionIdMarker") {
            request = request.query("version-id-marker", version);
        }
    }
}

/// Returns the time of a row, and its version unless it is a delete marker.
fn read_row(row: &Element) -> Result<(u64, Option<Version>), RewindError> {
    let modified = row.find("LastModified").and_then(parse_iso8601);
    let modified_ms = modified
        .ok_or_else(|| malformed("LastModified"))?
        .as_millis();
    if row.name() == "DeleteMarker" {
        return Ok((modified_ms, None));
    }
    let version = Version {
        id: required(row, "VersionId")?.to_owned(),
        etag: required(row, "ETag")?.to_owned(),
        len: required(row, "Size")?
            .parse()
            .map_err(|_| malformed("Size"))?,
        modified_ms,
    };
    Ok((modified_ms, Some(version)))
}

fn decoded(parent: &Element, name: &str) -> Result<String, RewindError> {
    let bytes = percent_decode_str(&required(parent, name)?.replace('+', " ")).collect();
    String::from_utf8(bytes).map_err(|_| malformed(name))
}
