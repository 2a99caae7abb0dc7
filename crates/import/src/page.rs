//! Pages of listings in one form for both sides. A page never splits the versions of a key.

use std::collections::{BTreeMap, BTreeSet};

/// Number of rows that a request for a full page names.
pub(crate) const PAGE_LEN: u32 = 1_000;

/// Part of a bucket to list.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Window<'a> {
    pub(crate) prefix: &'a str,
    pub(crate) delimiter: &'a str,
    pub(crate) after: &'a str,
    pub(crate) limit: u32,
}

pub(crate) struct Page<T> {
    /// Rows of each key, newest first.
    pub(crate) keys: BTreeMap<String, Vec<T>>,
    pub(crate) prefixes: BTreeSet<String>,
    /// Key or prefix after which the next page starts; `None` on the last page.
    pub(crate) next: Option<String>,
}

impl<'a> Window<'a> {
    /// Returns a full page of the whole bucket.
    pub(crate) const fn after(after: &'a str) -> Self {
        Self {
            prefix: "",
            delimiter: "",
            after,
            limit: PAGE_LEN,
        }
    }
}

impl<T> Page<T> {
    pub(crate) fn new(
        rows: Vec<T>,
        key_of: impl Fn(&T) -> &str,
        prefixes: Vec<String>,
        next: Option<String>,
    ) -> Self {
        let mut keys = BTreeMap::<_, Vec<T>>::new();
        for row in rows {
            keys.entry(key_of(&row).to_owned()).or_default().push(row);
        }
        Self {
            keys,
            prefixes: prefixes.into_iter().collect(),
            next,
        }
    }

    /// Returns the key whose versions may go on after the page, with its rows.
    pub(crate) fn unfinished(&mut self) -> Option<(&str, &mut Vec<T>)> {
        let key = self.next.as_deref()?;
        Some((key, self.keys.get_mut(key)?))
    }

    /// Whether the page does not end before `name`.
    pub(crate) fn reaches(&self, name: &str) -> bool {
        self.next.as_deref().is_none_or(|end| name <= end)
    }
}

impl<T> Default for Page<T> {
    fn default() -> Self {
        Self {
            keys: BTreeMap::new(),
            prefixes: BTreeSet::new(),
            next: None,
        }
    }
}
