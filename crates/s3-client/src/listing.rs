//! Listings of versions.

use std::io;

use bytes::Bytes;
use cairn_s3::uri::encode;
use cairn_s3::xml::{Element, Reply};
use http::Request;
use percent_encoding::percent_decode_str;

use super::{Bucket, is_truncated};

/// Version or delete marker on another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteVersion {
    /// Full key.
    pub key: String,
    /// Version id, in any format.
    pub id: String,
    /// Whether it is the newest version of its key.
    pub is_latest: bool,
    /// Length in bytes; `None` for a delete marker.
    pub len: Option<u64>,
    /// Time of the creation, as the server has written it.
    pub last_modified: String,
    /// ETag without quotes; empty for a delete marker.
    pub etag: String,
    /// Storage class; may be empty.
    pub storage_class: String,
    /// Algorithm and type of the checksum; may be empty.
    pub checksum: (String, String),
}

/// Page of a listing of versions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteVersionPage {
    /// Versions by key. Some servers list the delete markers of a key apart from its other versions.
    pub versions: Vec<RemoteVersion>,
    /// Common prefixes.
    pub prefixes: Vec<String>,
    /// Whether the server is `SeaweedFS`. It cuts pages before it sorts them, so that keys near the end of a page can
    /// be missing, and it lists wrong ETags for null versions.
    pub is_seaweedfs: bool,
    /// Key and version id after which the next page starts; `None` on the last page.
    pub next: Option<(String, String)>,
}

impl Bucket {
    /// Lists up to `limit` versions whose full keys begin with `prefix`, after a key and a version id. Both may be
    /// empty.
    ///
    /// # Errors
    /// When the server does not reply, rejects the request, or returns something else than a listing.
    pub async fn list_versions(
        &self,
        prefix: &str,
        after: (&str, &str),
        limit: u32,
    ) -> io::Result<RemoteVersionPage> {
        self.list_page(
            &[
                ("versions", ""),
                ("prefix", prefix),
                ("key-marker", after.0),
                ("version-id-marker", after.1),
            ],
            limit,
        )
        .await
    }

    /// Requests a page of `ListObjectVersions`, or without the parameter `versions` one of `ListObjects`, whose
    /// objects count as null versions. Other parameters without a value are left out.
    ///
    /// # Errors
    /// See [`Self::list_versions`].
    pub async fn list_page(
        &self,
        parameters: &[(&str, &str)],
        limit: u32,
    ) -> io::Result<RemoteVersionPage> {
        let kind = if parameters.contains(&("versions", "")) {
            "versions&"
        } else {
            ""
        };
        let mut target = format!("{}?{kind}encoding-type=url&max-keys={limit}", self.root());
        for (name, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
            target.extend(["&", name, "=", &encode(value)]);
        }
        let page = self.call(Request::get(target), Bytes::new()).await?;
        let server = page.headers().get("server");
        let is_seaweedfs = server.is_some_and(|name| name.as_bytes().starts_with(b"SeaweedFS"));
        let page = Reply::parse(page.body());
        parse(&page.document, is_truncated(&page)?)
            .map(|page| RemoteVersionPage {
                is_seaweedfs,
                ..page
            })
            .ok_or_else(|| io::Error::other("the listing of versions is incomplete"))
    }
}

fn parse(page: &Element, is_truncated: bool) -> Option<RemoteVersionPage> {
    let is_encoded = page.find("EncodingType").is_some();
    let decode = |key: &str| {
        if !is_encoded {
            return key.to_owned();
        }
        percent_decode_str(&key.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned()
    };
    let mut versions = Vec::new();
    for row in page.find_all(&["Version", "DeleteMarker", "Contents"]) {
        let is_plain = row.name() == "Contents";
        let text = |name| {
            row.find(name)
                .unwrap_or_default()
                .trim_matches('"')
                .to_owned()
        };
        versions.push(RemoteVersion {
            key: decode(row.find_all(&["Key"]).first()?.text()),
            id: if is_plain {
                "null"
            } else {
                row.find_all(&["VersionId"]).first()?.text()
            }
            .to_owned(),
            is_latest: is_plain || row.find("IsLatest")? == "true",
            len: match row.name() {
                "DeleteMarker" => None,
                _ => Some(row.find("Size")?.parse().ok()?),
            },
            last_modified: text("LastModified"),
            etag: text("ETag"),
            storage_class: text("StorageClass"),
            checksum: (text("ChecksumAlgorithm"), text("ChecksumType")),
        });
    }
    let prefixes: Vec<_> = page
        .find_all(&["CommonPrefixes"])
        .into_iter()
        .flat_map(Element::elements)
        .map(|prefix| decode(prefix.text()))
        .collect();
    let last = versions
        .last()
        .map(|last| &last.key)
        .max(prefixes.last())
        .cloned();
    versions.sort_by(|left, right| left.key.cmp(&right.key));
    let next = if is_truncated && !page.find_all(&["ListBucketResult"]).is_empty() {
        Some((last?, String::new()))
    } else if is_truncated {
        let id = page.find("NextVersionIdMarker").unwrap_or_default();
        let marker = page.find("NextKeyMarker")?;
        // Older releases of Ceph encode the keys, but not this marker.
        let unencoded = versions.last().filter(|last| last.key == marker);
        let key = unencoded.map_or_else(|| decode(marker), |last| last.key.clone());
        Some((key, id.to_owned()))
    } else {
        None
    };
    Some(RemoteVersionPage {
        versions,
        prefixes,
        next,
        is_seaweedfs: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "<Version><Size>3</Size><Key>b+%2B</Key><VersionId>1</VersionId><IsLatest>false</IsLatest></Version>\
        <DeleteMarker><Key>a&amp;&#13;</Key><VersionId>2</VersionId><IsLatest>true</IsLatest></DeleteMarker>";

    #[test]
    fn keys_are_sorted_and_decoded_only_if_the_server_has_encoded_them() {
        for (encoding, key) in [("", "b+%2B"), ("<EncodingType>url</EncodingType>", "b +")] {
            let reply = Reply::parse(format!("{ROWS}{encoding}").as_bytes());
            let page = parse(&reply.document, false).unwrap();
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
        assert_eq!(parse(&Reply::parse(ROWS.as_bytes()).document, true), None);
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
            let page = parse(&Reply::parse(page.as_bytes()).document, true).unwrap();
            assert_eq!(page.next.unwrap().0, key);
        }
    }
}
