//! Paged listings that span all key ranges of a bucket.

use cairn_types::id::GroupId;
use cairn_types::namespace::root::BucketEntry;

use crate::meta::{Indexed, QueryError};

/// Position in a listing. The string is a key or a common prefix. The id identifies the last listed row of
/// that key, in listings where a key can have several rows, such as versions.
pub(crate) type Position<Id> = (String, Option<Id>);

/// Page of a listing.
pub(crate) struct Page<Row, Id> {
    pub(crate) rows: Vec<Row>,
    /// Common prefixes in ascending order.
    pub(crate) common_prefixes: Vec<String>,
    /// Position after which the next page begins, if there is one.
    pub(crate) next: Option<Position<Id>>,
}

/// Lists the key ranges of a bucket in order, until `limit` rows and common prefixes are collected. The
/// returned log index is from the group that was queried last.
///
/// `position_of` maps a row to its position in the listing. `list_range(group, after, limit)` queries one
/// group for at most `limit` rows that follow `after`.
pub(crate) async fn list_ranges<Row, Id: Clone, F>(
    bucket: &BucketEntry,
    mut after: Position<Id>,
    mut limit: u32,
    position_of: fn(&Row) -> Position<Id>,
    list_range: impl Fn(GroupId, Position<Id>, u32) -> F,
) -> Result<Indexed<Page<Row, Id>>, QueryError>
where
    F: Future<Output = Result<Indexed<Page<Row, Id>>, QueryError>>,
{
    let mut page = Page {
        rows: Vec::new(),
        common_prefixes: Vec::new(),
        next: None,
    };
    let mut index = 0;
    for (at, range) in bucket.ranges.iter().enumerate() {
        let next_start = bucket.ranges.get(at + 1).map(|next| next.start.as_str());
        if next_start.is_some_and(|start| start <= after.0.as_str()) {
            continue;
        }
        let listed = list_range(range.group, after.clone(), limit).await?;
        index = listed.index;
        let listed = listed.value;
        let count = listed.rows.len() + listed.common_prefixes.len();
        limit = limit.saturating_sub(u32::try_from(count).unwrap_or(u32::MAX));
        page.rows.extend(listed.rows);
        page.common_prefixes.extend(listed.common_prefixes);
        page.next = listed.next;
        if page.next.is_some() || next_start.is_none() {
            break;
        }
        // Continue in the next range from the last listed row or prefix, so that a prefix that spans both
        // ranges is listed only once.
        after = last_position(&page, position_of).unwrap_or(after);
        if limit == 0 {
            page.next = Some(after);
            break;
        }
    }
    Ok(Indexed { value: page, index })
}

/// Returns the position of the last row or common prefix of a page, whichever is later.
fn last_position<Row, Id>(
    page: &Page<Row, Id>,
    position_of: fn(&Row) -> Position<Id>,
) -> Option<Position<Id>> {
    let row = page.rows.last().map(position_of);
    let prefix = page.common_prefixes.last();
    match (row, prefix) {
        (Some((key, id)), Some(prefix)) if key >= *prefix => Some((key, id)),
        (Some(position), None) => Some(position),
        (_, prefix) => prefix.map(|prefix| (prefix.clone(), None)),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use cairn_types::id::{BucketId, Epoch};
    use cairn_types::name::BucketName;
    use cairn_types::namespace::root::{BucketState, KeyRange};

    use super::*;

    /// Bucket whose keys below `m` are in group 3, and the others in group 4.
    fn bucket() -> BucketEntry {
        let range = |start: &str, group| KeyRange {
            start: start.to_owned(),
            group: GroupId::new(group),
            epoch: Epoch::new(1),
        };
        BucketEntry {
            bucket: BucketId::new(1),
            name: BucketName::parse("bucket").unwrap(),
            owner: String::new(),
            created: cairn_types::time::Timestamp::default(),
            state: BucketState::Active,
            epoch: Epoch::new(2),
            initial: cairn_types::settings::InitialSettings::default(),
            ranges: vec![range("", 3), range("m", 4)],
        }
    }

    /// Lists one page of a test bucket that has the keys `a`, `b`, `n` and `o`. Also returns the key after
    /// which the next page begins.
    async fn list(after: &str, limit: u32) -> (Vec<&'static str>, Option<String>) {
        let list_range = async |group: GroupId, (after, _): Position<Infallible>, limit: u32| {
            let keys = ["a", "b", "n", "o"].into_iter();
            let in_range = keys.filter(|key| (*key < "m") == (group == GroupId::new(3)));
            let mut rows: Vec<_> = in_range.filter(|key| *key > after.as_str()).collect();
            let limit = usize::try_from(limit).unwrap();
            let is_truncated = rows.len() > limit;
            rows.truncate(limit);
            let last = rows.last().map(|key| ((*key).to_owned(), None));
            Ok(Indexed {
                value: Page {
                    rows,
                    common_prefixes: Vec::new(),
                    next: last.filter(|_| is_truncated),
                },
                index: 1,
            })
        };
        let position_of = |key: &&str| ((*key).to_owned(), None);
        let after = (after.to_owned(), None);
        let page = list_ranges(&bucket(), after, limit, position_of, list_range).await;
        let page = page.unwrap().value;
        (page.rows, page.next.map(|(key, _)| key))
    }

    #[tokio::test]
    async fn listing_continues_in_the_next_range_until_the_limit() {
        let next = |key: &str| Some(key.to_owned());
        assert_eq!(list("", 9).await, (vec!["a", "b", "n", "o"], None));
        assert_eq!(list("", 1).await, (vec!["a"], next("a")));
        assert_eq!(list("", 2).await, (vec!["a", "b"], next("b")));
        assert_eq!(list("a", 1).await, (vec!["b"], next("b")));
        assert_eq!(list("b", 1).await, (vec!["n"], next("n")));
        assert_eq!(list("m", 9).await, (vec!["n", "o"], None));
    }
}
