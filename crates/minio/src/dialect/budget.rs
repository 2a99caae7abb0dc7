//! Limits on the work of one translation. Any user can have the policy of a key translated.

use std::cell::Cell;

use cairn_policy::policy::matches_wildcards;
use serde_json::Value;

use super::source::{Statement, TranslateError};

/// Maximum total length of the actions with wildcards. Each is compared with all actions of MinIO, several times.
pub(super) const WILDCARD_ACTIONS_LEN_MAX: usize = 4 * 1024;

/// Length of the translated statements at which a translation stops. No longer policy can be stored.
const OUTPUT_LEN_MAX: usize = 256 * 1024;

/// Steps for all comparisons between resources. A step is about one comparison of short texts.
const STEPS_MAX: usize = 2_000_000;

/// Number of bytes whose plain comparison counts as one step.
const BYTES_PER_STEP: usize = 64;

/// Work that a translation may still do.
pub(super) struct Budget {
    steps: Cell<usize>,
    output_len: Cell<usize>,
}

impl Budget {
    /// Creates the budget for these statements, unless their actions alone would take too long.
    pub(super) fn new(sources: &[Statement]) -> Result<Self, TranslateError> {
        let actions = sources.iter().flat_map(|source| &source.actions.patterns);
        let wildcards = actions.filter(|action| action.contains(['*', '?']));
        if wildcards.map(String::len).sum::<usize>() > WILDCARD_ACTIONS_LEN_MAX {
            return Err(TranslateError::TooManyWildcards);
        }
        Ok(Self {
            steps: Cell::new(STEPS_MAX),
            output_len: Cell::new(OUTPUT_LEN_MAX),
        })
    }

    /// Counts translated statements.
    pub(super) fn add_output(&self, statements: &[Value]) -> Result<(), TranslateError> {
        let len: usize = statements.iter().map(|one| one.to_string().len()).sum();
        let left = self.output_len.get().checked_sub(len);
        self.output_len
            .set(left.ok_or(TranslateError::TranslationTooLong)?);
        Ok(())
    }

    /// Takes steps from the budget, and returns whether any are left.
    pub(super) fn spend(&self, steps: usize) -> bool {
        self.steps.set(self.steps.get().saturating_sub(steps));
        self.steps.get() > 0
    }

    /// Whether one of the patterns matches `text`; `false` if the budget does not cover the worst case.
    pub(super) fn any_matches(&self, patterns: &[impl AsRef<str>], text: &str) -> bool {
        for pattern in patterns.iter().map(AsRef::<str>::as_ref) {
            if !self.spend(1 + pattern.len() / BYTES_PER_STEP) {
                return false;
            }
            let stem = pattern.trim_end_matches('*');
            let is_match = if pattern == text {
                true
            } else if stem.contains(['*', '?']) {
                self.spend(pattern.len() * text.len()) && matches_wildcards(pattern, text)
            } else {
                stem != pattern && text.starts_with(stem)
            };
            if is_match {
                return true;
            }
        }
        false
    }
}
