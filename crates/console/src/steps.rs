//! Restores that a browser drives: a preview, then the changes, each in as many steps as it takes.
//!
//! The page of each step has the form for the next, with the whole state. `steps.html` has the parts of that page.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Context, PageError, text};

/// Maximum number of changed keys, and of skipped keys, that a page names.
const NAMED_MAX: usize = 100;

/// State of a preview or of the changes, which travels in the field `run`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Run<Request, Change> {
    /// Input of the next step.
    pub(crate) request: Request,
    pub(crate) changes: Vec<Change>,
    pub(crate) skipped: Vec<Change>,
    #[serde(skip)]
    pub(crate) is_done: bool,
}

impl<Request, Change> Run<Request, Change>
where
    Self: Serialize + DeserializeOwned,
{
    pub(crate) const fn new(request: Request) -> Self {
        Self {
            request,
            changes: Vec::new(),
            skipped: Vec::new(),
            is_done: false,
        }
    }

    /// Returns the state in the submitted form; `None` if the form starts the changes.
    pub(crate) fn submitted(context: &Context) -> Result<Option<Self>, PageError> {
        let state = Some(context.field("run")).filter(|state| !state.is_empty());
        state
            .map(serde_json::from_str)
            .transpose()
            .map_err(|_| PageError::invalid(text::steps::invalid_progress()))
    }

    /// Keeps as many of a step's changes as the page names.
    pub(crate) fn record(&mut self, changes: Vec<Change>, is_skipped: fn(&Change) -> bool) {
        for change in changes {
            let list = if is_skipped(&change) {
                &mut self.skipped
            } else {
                &mut self.changes
            };
            if list.len() < NAMED_MAX {
                list.push(change);
            }
        }
    }

    pub(crate) fn state(&self) -> String {
        serde_json::to_string(self).expect("the state has only strings for keys")
    }

    /// Whether the page lists keys, which it does after the last step.
    pub(crate) const fn has_list(&self) -> bool {
        self.is_done && !(self.changes.is_empty() && self.skipped.is_empty())
    }

    /// Returns the keys that the page names, the skipped ones first.
    pub(crate) fn named(&self) -> impl Iterator<Item = &Change> {
        self.skipped.iter().chain(&self.changes)
    }

    /// Returns the number of keys that the page does not name, given the totals of changed and skipped keys.
    pub(crate) fn unnamed_of(&self, totals: &[u64]) -> u64 {
        let all = totals.iter().copied().fold(0, u64::saturating_add);
        all.saturating_sub((self.changes.len() + self.skipped.len()) as u64)
    }
}

/// Returns the part of a key after the folder that is restored, or the whole key if nothing follows.
pub(crate) fn name_within<'a>(key: &'a str, prefix: &str) -> &'a str {
    key.strip_prefix(prefix)
        .filter(|name| !name.is_empty())
        .unwrap_or(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_keeps_the_first_keys_of_each_kind_and_counts_the_others() {
        let mut run = Run::<(), u32>::new(());
        run.record((0..1_000).collect(), |number| *number >= 990);
        let run: Run<(), u32> = serde_json::from_str(&run.state()).unwrap();
        assert!(run.named().copied().eq((990..1_000).chain(0..100)));
        assert_eq!(run.unnamed_of(&[990, 10]), 890);
    }
}
