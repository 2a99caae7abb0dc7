//! Listings of objects and versions: one page, or page after page.

use cairn_s3::xml::{Element, Reply};
use futures::future::BoxFuture;
use http::Method;
use percent_encoding::percent_decode_str;

use crate::{Client, Error, Request, Response, Version};

/// Selection of keys to list.
#[derive(Debug, Clone, Copy)]
pub struct Listing<'a> {
    /// Name of the bucket.
    pub bucket: &'a str,
    /// Operation, which decides about the permission that is needed.
    pub kind: ListingKind,
    /// Start of the keys. Policies distinguish an empty prefix from none, by the condition `s3:prefix`.
    pub prefix: Option<&'a str>,
    /// Text at which keys are rolled up into common prefixes; empty to list all keys.
    pub delimiter: &'a str,
    /// Maximum number of entries per page; `None` for the server's default.
    pub limit: Option<u32>,
    /// Whether the request is for percent-encoded keys, which may have characters that XML lacks.
    pub encodes_keys: bool,
}

/// Operation of a listing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListingKind {
    /// `ListObjectVersions`.
    Versions,
    /// `ListObjectsV2`.
    Objects,
    /// `ListObjects`, which every server has, and whose pages continue after a key.
    ObjectsV1,
}

/// Position after which a listing continues. The default is the start; an empty field is not sent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Marker {
    /// Key or common prefix, not encoded.
    pub key: String,
    /// Version id within the key, for [`ListingKind::Versions`].
    pub version: String,
    /// Continuation token, by which the pages of [`ListingKind::Objects`] continue instead of a key.
    pub token: String,
}

/// Page of a listing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// Versions by key, and within a key in the server's order: newest first, but some servers list the delete
    /// markers apart.
    pub versions: Vec<Version>,
    /// Common prefixes, not encoded.
    pub prefixes: Vec<String>,
    /// Whether the server is `SeaweedFS`. It cuts pages before it sorts them, so that keys near the end of a page can
    /// be missing, and it lists wrong ETags for null versions.
    pub is_seaweedfs: bool,
    /// Start of the next page; `None` on the last page.
    pub next: Option<Marker>,
}

/// Reader of the pages of a listing, in order. The versions of a key may span several pages.
#[derive(Debug)]
pub struct Walker<'a> {
    client: &'a Client,
    listing: Listing<'a>,
    /// `None` after the last page.
    next: Option<Marker>,
}

impl<'a> Listing<'a> {
    /// Selects a whole bucket, in pages of the server's default length and with encoded keys.
    pub const fn new(bucket: &'a str, kind: ListingKind) -> Self {
        Self {
            bucket,
            kind,
            prefix: None,
            delimiter: "",
            limit: None,
            encodes_keys: true,
        }
    }

    fn request(&self, after: &Marker) -> Request {
        let request = Request::bucket(Method::GET, self.bucket);
        let (mut request, markers) = match self.kind {
            ListingKind::Versions => (
                request.flag("versions"),
                vec![
                    ("key-marker", &after.key),
                    ("version-id-marker", &after.version),
                ],
            ),
            ListingKind::Objects => (
                request.query("list-type", 2),
                vec![
                    ("start-after", &after.key),
                    ("continuation-token", &after.token),
                ],
            ),
            ListingKind::ObjectsV1 => (request, vec![("marker", &after.key)]),
        };
        if self.encodes_keys {
            request = request.query("encoding-type", "url");
        }
        if let Some(limit) = self.limit {
            request = request.query("max-keys", limit);
        }
        if let Some(prefix) = self.prefix {
            request = request.query("prefix", prefix);
        }
        if !self.delimiter.is_empty() {
            request = request.query("delimiter", self.delimiter);
        }
        for (name, value) in markers {
            if !value.is_empty() {
                request = request.query(name, value);
            }
        }
        request
    }
}

impl Marker {
    /// Returns the position after all versions of a key.
    pub fn after(key: &str) -> Self {
        Self {
            key: key.to_owned(),
            ..Self::default()
        }
    }
}

impl Client {
    /// Requests the page of a listing that follows a marker. Google Cloud Storage, whose generations are no versions of
    /// S3, is listed like a server without versions: that costs a second request.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if the response is not a complete page.
    pub fn list(
        &self,
        listing: &Listing<'_>,
        after: &Marker,
    ) -> BoxFuture<'_, Result<Page, Error>> {
        let request = listing.request(after);
        let mut kind = listing.kind;
        let of_objects = (kind == ListingKind::Versions).then(|| {
            let objects = Listing {
                kind: ListingKind::ObjectsV1,
                ..*listing
            };
            objects.request(after)
        });
        Box::pin(async move {
            let mut response = self.send(request).await?;
            if let Some(request) = of_objects.filter(|_| lists_generations(&response)) {
                kind = ListingKind::ObjectsV1;
                response = self.send(request).await?;
            }
            Page::read(&response, kind).map_err(|reason| Error::malformed(Method::GET, reason))
        })
    }
}

impl<'a> Walker<'a> {
    /// Starts after a marker. Sends no request.
    pub const fn new(client: &'a Client, listing: Listing<'a>, after: Marker) -> Self {
        Self {
            client,
            listing,
            next: Some(after),
        }
    }

    /// Returns the next page, which may be empty; `None` after the last one. Cancel safe. A faulty server may send
    /// pages without end, so the caller limits their number.
    ///
    /// # Errors
    /// As for [`Client::list`]. A further call requests the same page again.
    pub async fn next_page(&mut self) -> Result<Option<Page>, Error> {
        let Some(after) = &self.next else {
            return Ok(None);
        };
        let page = self.client.list(&self.listing, after).await?;
        self.next.clone_from(&page.next);
        Ok(Some(page))
    }

    /// Whether the last page has been returned.
    pub const fn is_finished(&self) -> bool {
        self.next.is_none()
    }
}

impl Page {
    fn read(response: &Response, kind: ListingKind) -> Result<Self, &'static str> {
        let reply = Reply::parse(&response.body);
        let is_truncated = is_truncated(&reply)?;
        let document = &reply.document;
        let keys = KeyEncoding::of(document);
        let incomplete = "the listing of versions is incomplete";
        let rows = document.find_all(&["Version", "DeleteMarker", "Contents"]);
        let versions = rows.into_iter().map(|row| {
            let key = keys.decode(row.find_all(&["Key"]).first()?.text());
            Version::read(row, key)
        });
        let prefixes = document.find_all(&["CommonPrefixes"]).into_iter();
        let prefixes = prefixes.flat_map(Element::elements);
        let server = response.header("server");
        let mut page = Self {
            versions: versions.collect::<Option<_>>().ok_or(incomplete)?,
            prefixes: prefixes.map(|name| keys.decode(name.text())).collect(),
            is_seaweedfs: server.is_some_and(|name| name.starts_with("SeaweedFS")),
            next: None,
        };
        // The server continues after its own last entry, which need not be the highest one.
        let last_key = page.versions.last().map(|last| &last.key);
        let last_listed = last_key.max(page.prefixes.last()).cloned();
        page.versions
            .sort_by(|left, right| left.key.cmp(&right.key));
        if is_truncated {
            page.next = Some(if kind == ListingKind::Objects {
                token_marker(document).ok_or("the listing has no continuation")?
            } else if document.find_all(&["ListBucketResult"]).is_empty() {
                page.version_marker(document, keys).ok_or(incomplete)?
            } else {
                // A server may also answer a request for versions with a listing of objects.
                // A page is empty if the server has given up on a long run of deleted keys.
                let announced = || document.find("NextMarker").map(|key| keys.decode(key));
                Marker::after(&last_listed.or_else(announced).ok_or(incomplete)?)
            });
        }
        Ok(page)
    }

    fn version_marker(&self, document: &Element, keys: KeyEncoding) -> Option<Marker> {
        let marker = document.find("NextKeyMarker")?;
        let version = document.find("NextVersionIdMarker").unwrap_or_default();
        // Older releases of Ceph encode the keys, but not this marker.
        let unencoded = self.versions.last().filter(|last| last.key == marker);
        Some(Marker {
            key: unencoded.map_or_else(|| keys.decode(marker), |last| last.key.clone()),
            version: version.to_owned(),
            token: String::new(),
        })
    }
}

/// Form of the keys in a page. Some servers ignore the request to encode them.
#[derive(Clone, Copy)]
pub(crate) enum KeyEncoding {
    Plain,
    Url,
}

impl KeyEncoding {
    pub(crate) fn of(document: &Element) -> Self {
        document
            .find("EncodingType")
            .map_or(Self::Plain, |_| Self::Url)
    }

    pub(crate) fn decode(self, key: &str) -> String {
        match self {
            Self::Plain => key.to_owned(),
            Self::Url => percent_decode_str(&key.replace('+', " "))
                .decode_utf8_lossy()
                .into_owned(),
        }
    }
}

/// Whether a listing of versions has the format of Google Cloud Storage. Keys cannot contain a tag, being escaped.
fn lists_generations(response: &Response) -> bool {
    str::from_utf8(&response.body).is_ok_and(|text| {
        text.contains("<Generation>") && text.contains("<Version>") && !text.contains("<VersionId>")
    })
}

fn token_marker(document: &Element) -> Option<Marker> {
    Some(Marker {
        token: document.find("NextContinuationToken")?.to_owned(),
        ..Marker::default()
    })
}

/// Returns whether a listing has further pages. A broken page is an error, because entries may be missing from it.
pub(crate) fn is_truncated(page: &Reply) -> Result<bool, &'static str> {
    let flag = page.document.find("IsTruncated");
    let flag = flag.filter(|_| page.is_complete);
    Ok(flag.ok_or("the response is not an S3 listing")? == "true")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "<Version><Size>3</Size><Key>b+%2B</Key><VersionId>1</VersionId><IsLatest>false</IsLatest></Version>\
        <DeleteMarker><Key>a&amp;&#13;</Key><VersionId>2</VersionId><IsLatest>true</IsLatest></DeleteMarker>";

    fn read(content: &str, is_truncated: bool) -> Result<Page, &'static str> {
        let response = Response {
            body: format!("{content}<IsTruncated>{is_truncated}</IsTruncated>").into(),
            ..Response::default()
        };
        Page::read(&response, ListingKind::Versions)
    }

    #[test]
    fn keys_are_sorted_and_decoded_only_if_the_server_has_encoded_them() {
        for (encoding, key) in [("", "b+%2B"), ("<EncodingType>url</EncodingType>", "b +")] {
            let page = read(&format!("{ROWS}{encoding}"), false).unwrap();
            let rows: Vec<_> = page
                .versions
                .iter()
                .map(|row| (row.key.as_str(), row.is_latest, row.len))
                .collect();
            assert_eq!(rows, [("a&\r", true, None), (key, false, Some(3))]);
        }
    }

    #[test]
    fn truncated_page_needs_a_continuation() {
        assert!(read(ROWS, true).is_err());
    }

    #[test]
    fn empty_page_of_objects_continues_at_the_announced_marker() {
        let page = "<ListBucketResult><EncodingType>url</EncodingType><NextMarker>a%2B</NextMarker></ListBucketResult>";
        assert_eq!(read(page, true).unwrap().next, Some(Marker::after("a+")));
    }

    #[test]
    fn generations_are_recognized_only_in_a_listing_of_versions() {
        for (rows, expected) in [
            (
                "<Version><Key>a</Key><Generation>1</Generation></Version>",
                true,
            ),
            (
                "<Contents><Key>a</Key><Generation>1</Generation></Contents>",
                false,
            ),
            (ROWS, false),
        ] {
            let response = Response {
                body: rows.into(),
                ..Response::default()
            };
            assert_eq!(lists_generations(&response), expected, "{rows}");
        }
    }

    #[test]
    fn broken_page_is_no_listing() {
        let page = Reply::parse(b"<R><IsTruncated>false</IsTruncated><Version>");
        assert!(is_truncated(&page).is_err());
    }

    #[test]
    fn marker_may_be_encoded_or_not() {
        for (marker, key) in [("b+%2B", "b +"), ("b +", "b +"), ("c%2B", "c+")] {
            let page = format!(
                "{ROWS}<EncodingType>url</EncodingType><NextKeyMarker>{marker}</NextKeyMarker>"
            );
            assert_eq!(read(&page, true).unwrap().next.unwrap().key, key);
        }
    }
}
