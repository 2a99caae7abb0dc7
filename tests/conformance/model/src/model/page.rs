//! Pages of listings.
//!
//! A listing is a sequence of entries. There are two kinds:
//!
//! - a row of a key: its current object, one of its versions or one of its uploads
//! - a common prefix, which represents all keys that start with it
//!
//! A page contains the entries after a marker, up to the page length. A common prefix is only listed if it
//! sorts after the marker, like a key. So the markers `a/` and `a/b` both skip the common prefix `a/`. AWS
//! documents this only for `NextMarker`, which can be a common prefix such as `a/`, and not for markers such
//! as `a/b`.

/// Selection and grouping of keys in a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pattern {
    pub(crate) prefix: String,
    /// Delimiter that ends common prefixes; if it is empty, keys are not grouped.
    pub(crate) delimiter: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry<Row> {
    Row(String, Row),
    Prefix(String),
}

/// Order of a row among the rows of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position(pub(crate) u64);

#[derive(Clone, Debug)]
pub(crate) struct Page<Row> {
    pub(crate) rows: Vec<(String, Row)>,
    pub(crate) prefixes: Vec<String>,
    /// Last entry of the page if the listing is truncated. The next page continues after it.
    pub(crate) next: Option<Entry<Row>>,
}

impl Pattern {
    /// Returns the common prefix that represents a key, if any. It ends with the first delimiter after the
    /// prefix of the request.
    fn common_prefix<'k>(&self, key: &'k str) -> Option<&'k str> {
        if self.delimiter.is_empty() {
            return None;
        }
        let rest = key.get(self.prefix.len()..)?;
        let at = rest.find(&self.delimiter)?;
        key.get(..self.prefix.len() + at + self.delimiter.len())
    }

    /// Groups rows into entries. The rows must be sorted by key, and by position within a key.
    fn entries<Row>(
        &self,
        rows: impl Iterator<Item = (String, Position, Row)>,
    ) -> Vec<(Position, Entry<Row>)> {
        let mut entries: Vec<(Position, Entry<Row>)> = Vec::new();
        for (key, position, row) in rows.filter(|(key, _, _)| key.starts_with(&self.prefix)) {
            match self.common_prefix(&key) {
                None => entries.push((position, Entry::Row(key, row))),
                Some(common) => {
                    let is_known = matches!(
                        entries.last(),
                        Some((_, Entry::Prefix(last))) if last == common
                    );
                    if !is_known {
                        entries.push((position, Entry::Prefix(common.to_owned())));
                    }
                }
            }
        }
        entries
    }

    /// Returns the page after a marker, which is a key or a common prefix. If the marker has a position, the
    /// page starts with the rows of the same key that follow this position. An empty marker precedes
    /// everything. A page of length zero is empty, and no page follows it.
    pub(crate) fn page<Row: Clone>(
        &self,
        rows: impl Iterator<Item = (String, Position, Row)>,
        after: (&str, Option<Position>),
        limit: usize,
    ) -> Page<Row> {
        let (marker, after_position) = after;
        let is_behind = |position: Position, entry: &Entry<Row>| match entry {
            _ if marker.is_empty() => true,
            Entry::Row(key, _) if key == marker => {
                after_position.is_some_and(|after| position > after)
            }
            Entry::Row(text, _) | Entry::Prefix(text) => text.as_str() > marker,
        };
        let mut entries = self.entries(rows);
        entries.retain(|(position, entry)| is_behind(*position, entry));
        let is_truncated = limit > 0 && entries.len() > limit;
        entries.truncate(limit);
        let last = entries.last().map(|(_, entry)| entry.clone());
        let mut page = Page {
            rows: Vec::new(),
            prefixes: Vec::new(),
            next: last.filter(|_| is_truncated),
        };
        for (_, entry) in entries {
            match entry {
                Entry::Row(key, row) => page.rows.push((key, row)),
                Entry::Prefix(prefix) => page.prefixes.push(prefix),
            }
        }
        page
    }
}

impl<Row> Entry<Row> {
    /// Key or common prefix.
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Row(text, _) | Self::Prefix(text) => text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(
        keys: &[&str],
        pattern: (&str, &str),
        after: &str,
        limit: usize,
    ) -> (Vec<String>, Vec<String>, Option<String>) {
        let pattern = Pattern {
            prefix: pattern.0.to_owned(),
            delimiter: pattern.1.to_owned(),
        };
        let rows = keys.iter().map(|key| ((*key).to_owned(), Position(0), ()));
        let page = pattern.page(rows, (after, None), limit);
        let next = page.next.map(|next| next.text().to_owned());
        let rows = page.rows.into_iter().map(|(key, ())| key).collect();
        (rows, page.prefixes, next)
    }

    fn owned(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn marker_inside_common_prefix_skips_that_prefix() {
        let keys = ["a", "a/", "a/b", "b//c", "c"];
        let all = page(&keys, ("", "/"), "", 1_000);
        assert_eq!(all, (owned(&["a", "c"]), owned(&["a/", "b/"]), None));
        let first = page(&keys, ("", "/"), "", 2);
        let next = Some("a/".to_owned());
        assert_eq!(first, (owned(&["a"]), owned(&["a/"]), next));
        for marker in ["a/", "a/a"] {
            let rest = page(&keys, ("", "/"), marker, 1_000);
            assert_eq!(rest, (owned(&["c"]), owned(&["b/"]), None));
        }
        let inside = page(&keys, ("a/", "/"), "", 1_000);
        assert_eq!(inside, (owned(&["a/", "a/b"]), Vec::new(), None));
        assert_eq!(page(&keys, ("", ""), "", 0), (Vec::new(), Vec::new(), None));
    }

    #[test]
    fn page_continues_after_position_within_marker_key() {
        let rows = [("k", 1), ("k", 2), ("k", 3), ("l", 1)];
        let rows = || {
            let rows = rows.iter();
            rows.map(|(key, position)| ((*key).to_owned(), Position(*position), *position))
        };
        let page = |after| Pattern::default().page(rows(), after, 2).rows;
        let row = |key: &str, position| (key.to_owned(), position);
        assert_eq!(page(("k", Some(Position(1)))), [row("k", 2), row("k", 3)]);
        assert_eq!(page(("k", None)), [row("l", 1)]);
    }
}
