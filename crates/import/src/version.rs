//! Versions at the source: the ids, ETags and order that their copies get here.

use std::cmp::Reverse;

use cairn_s3_client::Version;
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::ForeignId;
use cairn_types::namespace::data::ListedVersion;
use cairn_types::time::Timestamp;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

/// Meaning that a version or delete marker at the source has in this cluster.
pub(crate) trait SourceVersion {
    /// Returns the time of the creation. `Source` rejects a listing in which a version has none.
    fn time(&self) -> Timestamp;

    /// Returns the id that the version has here; `None` for the null version. An unusable id is hashed.
    fn name(&self) -> Option<ForeignId>;

    /// Returns the lowest order for a copy. The id of a Cairn contains its order, by which a listing continues after
    /// the deletion of its marker.
    fn order(&self) -> Order;

    /// Returns the id to show while the version has no place here.
    fn unplaced_id(&self) -> VersionId;

    /// Returns the ETag that the version has here. An unusable one is hashed.
    fn stored_etag(&self) -> ETag;

    /// Whether listings show the same for both versions.
    fn matches(&self, copy: &ListedVersion) -> bool;

    /// Whether the version is the original of a copy, or has overwritten that original.
    fn covers(&self, copy: &ListedVersion) -> bool;
}

impl SourceVersion for Version {
    fn time(&self) -> Timestamp {
        self.modified.unwrap_or_default()
    }

    fn name(&self) -> Option<ForeignId> {
        if matches!(self.id.as_str(), "" | "null") {
            return None;
        }
        ForeignId::parse(&self.id)
            .or_else(|| ForeignId::parse(&format!("{:032x}", xxh3_128(self.id.as_bytes()))))
    }

    fn order(&self) -> Order {
        let second = Order::first_at(self.time())..Order::first_at(self.time().plus_millis(1000));
        let own = VersionId::parse(&self.id).ok().map(VersionId::order);
        own.filter(|order| second.contains(order))
            .unwrap_or(second.start)
    }

    fn unplaced_id(&self) -> VersionId {
        VersionId::new(Order::new(0), 0).with_foreign(self.name())
    }

    fn stored_etag(&self) -> ETag {
        ETag::parse(&self.etag)
            .unwrap_or_else(|_| ETag::from_md5(xxh3_128(self.etag.as_bytes()).to_be_bytes()))
    }

    fn matches(&self, copy: &ListedVersion) -> bool {
        let content = copy
            .object
            .as_ref()
            .map(|object| (object.len, object.etag.clone()));
        self.name() == copy.version.foreign()
            && self.time() == copy.last_modified
            && self.len.map(|len| (len, self.stored_etag())) == content
    }

    fn covers(&self, copy: &ListedVersion) -> bool {
        self.name() == copy.version.foreign() && self.time() >= copy.last_modified
    }
}

/// Returns a hash of what listings show of a key's versions.
pub(crate) fn fingerprint(history: &[Version]) -> u64 {
    let mut hash = Xxh3::new();
    for version in history {
        hash.update(
            format!(
                "{} {} {}\n",
                version.id,
                version.time().as_millis(),
                version.etag
            )
            .as_bytes(),
        );
    }
    hash.digest()
}

/// Puts a key's versions in order. Times can tie, so they decide only where the delete markers are listed apart.
pub(crate) fn sort(history: &mut [Version]) {
    // SeaweedFS lists the null version last, whatever its time.
    let ends_with_null = history
        .last()
        .is_some_and(|last| last.name().is_none() && last.len.is_some());
    let (named, _) = history.split_at_mut(history.len() - usize::from(ends_with_null));
    if named
        .chunk_by(|left, right| left.len.is_some() == right.len.is_some())
        .count()
        == 2
    {
        named.sort_by_key(|version| Reverse(version.time()));
    }
    // SeaweedFS also marks an old null version as the latest.
    for version in history
        .iter_mut()
        .filter(|version| version.is_latest)
        .skip(1)
    {
        version.is_latest = false;
    }
    history.sort_by_key(|version| !version.is_latest);
}

#[cfg(test)]
mod tests {
    use super::{Timestamp, Version, sort};

    #[test]
    fn times_order_markers_that_are_listed_apart_but_not_a_trailing_null_version() {
        // A letter for a version, a marker or the null version, and a time.
        for (listed, expected) in [
            ("v3 v1 m2", "v3 m2 v1"),
            ("m3 m1 n2", "m3 m1 n2"),
            ("v4 v2 m3 n1", "v4 m3 v2 n1"),
            ("v1 m3 v2", "v1 m3 v2"),
        ] {
            let version = |text: &str| Version {
                key: text.to_owned(),
                id: if text.starts_with('n') { "null" } else { text }.to_owned(),

                modified: Some(Timestamp::from_millis(text[1..].parse().unwrap())),
                len: (!text.starts_with('m')).then_some(0),
                ..Version::default()
            };
            let mut history: Vec<_> = listed.split(' ').map(version).collect();
            sort(&mut history);
            let keys: Vec<_> = history.into_iter().map(|version| version.key).collect();
            assert_eq!(keys.join(" "), expected);
        }
    }
}
