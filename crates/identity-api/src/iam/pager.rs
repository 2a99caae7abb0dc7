//! Paging with `MaxItems` and `Marker`.

use cairn_identity::{Directory, Record};
use cairn_s3::xml::writer::XmlWriter;

use super::Result;
use crate::query::{Alphabet, Params, QueryError, Reply, Rule};

const ITEMS_DEFAULT: u32 = 100;
const ITEMS_MAX: u32 = 1_000;
const MARKER: Rule = Rule::new(1, 320, Alphabet::Printable);

/// Builder of one page of a listing, which may consist of several lists.
///
/// A marker has the number of a list and the sort key of the last item that was returned. So an item that
/// exists throughout a listing appears exactly once, whatever else is created or deleted meanwhile.
pub(super) struct Pager<'a> {
    /// List and sort key in the request's marker.
    start: Option<(usize, &'a str)>,
    /// Number of the next list.
    list: usize,
    /// Number of items that still fit into the page.
    room: u32,
    next_marker: String,
    is_truncated: bool,
}

impl<'a> Pager<'a> {
    pub(super) fn new(params: &'a Params) -> Result<Self> {
        let decode = |marker: &'a str| {
            let parts = marker.split_once(':');
            let start = parts.and_then(|(list, key)| Some((list.parse().ok()?, key)));
            start.ok_or_else(|| QueryError::invalid("Marker", "come from an earlier response"))
        };
        Ok(Self {
            start: params.optional("Marker", MARKER)?.map(decode).transpose()?,
            list: 0,
            room: params
                .number("MaxItems", 1..=ITEMS_MAX)?
                .unwrap_or(ITEMS_DEFAULT),
            next_marker: String::new(),
            is_truncated: false,
        })
    }

    /// Shortens the page, for items that are large or expensive.
    pub(super) fn at_most(self, items: u32) -> Self {
        Self {
            room: self.room.min(items),
            ..self
        }
    }

    /// Returns the page's part of the next list: an account's entities that pass `keep`, ordered by name.
    pub(super) fn records<R: Record>(
        &mut self,
        directory: &'a Directory,
        account: &str,
        keep: impl Fn(&R) -> bool,
    ) -> Vec<&'a R> {
        let records = directory
            .list::<R>(account, self.after())
            .filter(|record| keep(record));
        self.fill(records.map(|record| (record.entity().name.clone(), record)))
    }

    /// Returns the page's part of the next list: `items`, ordered by a unique key.
    pub(super) fn items<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        key: impl Fn(&T) -> String,
    ) -> Vec<T> {
        let keyed = items.into_iter().map(|item| (key(&item), item));
        let mut rest: Vec<_> = keyed
            .filter(|(key, _)| Some(key.as_str()) > self.after())
            .collect();
        rest.sort_by(|(left, _), (right, _)| left.cmp(right));
        self.fill(rest.into_iter())
    }

    /// Builds the reply from the lists that `write` writes.
    pub(super) fn reply(self, write: impl FnOnce(&mut XmlWriter)) -> Reply {
        Reply::new(|xml| {
            write(xml);
            xml.value("IsTruncated", &self.is_truncated);
            if self.is_truncated {
                xml.text("Marker", &self.next_marker);
            }
        })
    }

    fn after(&self) -> Option<&'a str> {
        self.start
            .and_then(|(list, key)| (list == self.list).then_some(key))
    }

    fn fill<T>(&mut self, rest: impl Iterator<Item = (String, T)>) -> Vec<T> {
        let list = self.list;
        self.list += 1;
        let mut page = Vec::new();
        if self.start.is_some_and(|(start, _)| start > list) {
            return page;
        }
        for (key, item) in rest {
            if self.room == 0 {
                self.is_truncated = true;
                break;
            }
            self.room -= 1;
            self.next_marker = format!("{list}:{key}");
            page.push(item);
        }
        page
    }
}
