//! Search for names in a folder and below it.
//!
//! S3 finds only exact prefixes, so the search reads the person's own listings and compares each name. One request
//! reads a bounded number of them. Its page links to the next, which any gateway can serve.

use std::time::Duration;

use cairn_admin_api::steps::{self, TimeLimit, Work};
use cairn_types::name::ObjectKey;
use unicode_normalization::UnicodeNormalization;

use super::listing::{self, Cursor, ENTRIES_MAX, Entry};
use super::location::{Folder, split_name};
use crate::{Context, Link, PageError, text};

/// Time after which a request begins no further listing.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of names after which a request begins no further listing.
const READ_MAX: usize = 50_000;
/// Replaces `READ_MAX` once a name begins exactly with the text, so that this result is shown at once.
const READ_AFTER_EXACT_MAX: usize = 2000;
/// Number of results that fill a page.
const RESULTS_MAX: usize = 200;

/// Outcome of one request.
#[derive(Default)]
pub(super) struct Report {
    /// Number of objects, versions and folders that the listings have returned.
    pub(super) read: usize,
    /// Page that continues the search; `None` at its end.
    pub(super) next: Option<Link>,
    /// Whether the person was denied a listing that the search needs.
    pub(super) is_restricted: bool,
}

/// Listing that is being read, in the order of the search. The folder comes before its subfolders, so that a large
/// subfolder does not hide the folder's own names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Names in the folder that begin exactly with the text.
    Exact,
    /// All names in the folder, of which none was a subfolder so far.
    Flat,
    /// All names in the folder, after a subfolder was seen.
    Nested,
    /// All keys below the folder.
    Below,
}

/// Search text, prepared for comparisons.
struct Pattern<'a> {
    text: &'a str,
    words: Vec<String>,
    /// Whether the person may list the names that begin with the text.
    has_exact_stage: bool,
}

struct Search<'a> {
    context: &'a Context,
    folder: &'a Folder,
    pattern: Pattern<'a>,
    /// `None` at the end.
    stage: Option<Stage>,
    cursor: Cursor,
    read_max: usize,
    has_listed: bool,
    results: Vec<Entry>,
    report: Report,
}

/// Searches from the position in the query until the end or a limit. Fails as denied if no listing was allowed.
pub(super) async fn run(
    context: &Context,
    folder: &Folder,
    text: &str,
) -> Result<(Vec<Entry>, Report), PageError> {
    if folder.prefix.len() + text.len() > ObjectKey::MAX_LEN {
        return Err(PageError::invalid(text::objects::too_long()));
    }
    let mut search = Search {
        context,
        folder,
        pattern: Pattern {
            has_exact_stage: context.optional("inexact").is_none(),
            ..Pattern::new(text)
        },
        stage: Some(Stage::of(context)),
        cursor: Cursor::of(context),
        read_max: READ_MAX,
        has_listed: false,
        results: Vec::new(),
        report: Report::default(),
    };
    let time_limit = TimeLimit::start(&*context.services().clock, SEARCH_TIMEOUT);
    steps::run(&mut search, time_limit).await?;
    if !search.has_listed && search.stage.is_none() && context.optional("stage").is_none() {
        return Err(PageError::denied());
    }
    search.report.next = search.stage.map(|stage| {
        let is_inexact = !search.pattern.has_exact_stage;
        let page = folder.page().with("search", text);
        let page = page.with_optional("inexact", is_inexact.then_some("on"));
        search.cursor.add_to(page.with("stage", stage.parameter()))
    });
    folder.order.sort(&mut search.results);
    Ok((search.results, search.report))
}

impl Stage {
    fn of(context: &Context) -> Self {
        [Self::Flat, Self::Nested, Self::Below]
            .into_iter()
            .find(|stage| stage.parameter() == context.query("stage"))
            .unwrap_or(Self::Exact)
    }

    const fn parameter(self) -> &'static str {
        match self {
            Self::Exact => "exact",
            Self::Flat => "flat",
            Self::Nested => "nested",
            Self::Below => "below",
        }
    }

    const fn next(self) -> Option<Self> {
        match self {
            Self::Exact => Some(Self::Flat),
            Self::Nested => Some(Self::Below),
            Self::Flat | Self::Below => None,
        }
    }
}

impl<'a> Pattern<'a> {
    fn new(text: &'a str) -> Self {
        let words = fold(text).split_whitespace().map(str::to_owned).collect();
        Self {
            text,
            words,
            has_exact_stage: true,
        }
    }

    /// Whether `Stage::Exact` finds a path, which is relative to the folder.
    fn is_exact(&self, path: &str) -> bool {
        match path.strip_prefix(self.text) {
            Some("") => !path.ends_with('/'),
            Some(rest) => split_name(rest).0.is_empty(),
            None => false,
        }
    }

    /// Whether the last name of a path has all words. A text with a slash is compared with the whole path.
    fn matches(&self, path: &str) -> bool {
        let compared = if self.text.contains('/') {
            fold(path)
        } else {
            fold(split_name(path).1)
        };
        self.words.iter().all(|word| compared.contains(word))
    }

    /// Whether a stage after `Stage::Exact` adds a path to the results.
    fn adds(&self, path: &str) -> bool {
        let is_known = self.has_exact_stage && self.is_exact(path);
        !is_known && self.matches(path)
    }
}

impl Search<'_> {
    /// Compares an entry, and moves the cursor to it.
    fn examine(&mut self, stage: Stage, entry: Entry) {
        let position = Cursor {
            version: entry.version.clone().unwrap_or_default(),
            ..Cursor::after(&entry.key)
        };
        let previous = std::mem::replace(&mut self.cursor, position).key;
        // A listing that starts after a folder's prefix returns that folder again.
        if entry.is_folder() && entry.key == previous {
            return;
        }
        if stage == Stage::Flat && entry.is_folder() {
            self.stage = Some(Stage::Nested);
        }
        let path = self.folder.relative(&entry.key);
        if stage == Stage::Below {
            let folders = deeper_folders(path, self.folder.relative(&previous));
            let found = folders.filter(|folder| self.pattern.adds(folder));
            let prefixes = found.map(|folder| format!("{}{folder}", self.folder.prefix));
            self.results.extend(prefixes.map(Entry::of_folder));
        }
        let is_result = match stage {
            Stage::Exact => true,
            Stage::Flat | Stage::Nested => self.pattern.adds(path),
            Stage::Below => path.contains('/') && self.pattern.adds(path),
        };
        // An object whose key ends with a slash is found as its folder.
        if is_result && (entry.is_folder() || !entry.key.ends_with('/')) {
            if stage == Stage::Exact {
                self.read_max = READ_AFTER_EXACT_MAX;
            }
            self.results.push(entry);
        }
    }

    fn finish_stage(&mut self) {
        self.stage = self.stage.and_then(Stage::next);
        self.cursor = Cursor::default();
    }
}

impl Work for Search<'_> {
    type Error = PageError;

    async fn advance(&mut self) -> Result<(), PageError> {
        let Some(stage) = self.stage else {
            return Ok(());
        };
        let Folder {
            bucket,
            prefix,
            with_versions,
            ..
        } = self.folder;
        let start = format!("{prefix}{}", self.pattern.text);
        let listing = match stage {
            Stage::Exact => listing::one_level(bucket, &start, *with_versions),
            Stage::Flat | Stage::Nested => listing::one_level(bucket, prefix, *with_versions),
            Stage::Below => listing::all_levels(bucket, prefix, *with_versions),
        };
        let page = match listing::page(self.context, &listing, &self.cursor, ENTRIES_MAX).await {
            Ok(page) => page,
            Err(error) if error.is_denied() => {
                // A policy may allow a folder's own prefix and no longer one. The next stage then finds these names.
                self.pattern.has_exact_stage &= stage != Stage::Exact;
                self.report.is_restricted |= stage != Stage::Exact;
                self.finish_stage();
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        self.has_listed = true;
        for entry in page.entries {
            if self.results.len() >= RESULTS_MAX {
                return Ok(());
            }
            self.report.read += 1;
            self.examine(stage, entry);
            tokio::task::coop::consume_budget().await;
        }
        match page.next {
            Some(cursor) => self.cursor = cursor,
            None => self.finish_stage(),
        }
        Ok(())
    }

    fn is_finished(&self) -> bool {
        self.stage.is_none()
    }

    fn is_full(&self) -> bool {
        self.results.len() >= RESULTS_MAX || self.report.read >= self.read_max
    }
}

/// Returns the folders of a path from the second level on, without those that the path before it has too.
fn deeper_folders<'a>(path: &'a str, previous: &'a str) -> impl Iterator<Item = &'a str> {
    let ends = path.match_indices('/').skip(1);
    ends.filter_map(|(end, _)| path.get(..=end))
        .filter(move |folder| !previous.starts_with(folder))
}

/// Returns a form of a text that is the same for upper and lower case, and for composed and decomposed letters.
fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    // The detour through upper case unites ß with ss, and ς with σ.
    let letters = text.nfkd().flat_map(char::to_lowercase);
    let letters = letters.flat_map(char::to_uppercase);
    let folded: String = letters.flat_map(char::to_lowercase).nfc().collect();
    // The lower case of the Turkish İ has a second dot.
    folded.replace("i\u{307}", "i")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_match_parts_of_the_last_name_in_any_case_and_composition() {
        for (text, path, is_match) in [
            ("report", "2026/Quarterly REPORT.pdf", true),
            ("pdf quarter", "Quarterly report.pdf", true),
            ("pdf annual", "Quarterly report.pdf", false),
            ("report", "reports/a.txt", false),
            ("report", "old/Reports/", true),
            ("Reports/A", "old/reports/a.txt", true),
            ("büro", "BU\u{308}RO.txt", true),
            ("bu\u{308}ro", "Büro.txt", true),
            ("bu", "Büro.txt", false),
            ("STRASSE", "Straße", true),
            ("οδος", "ΟΔΟΣΑ", true),
            ("istanbul", "İstanbul", true),
            ("がぎ", "か\u{3099}き\u{3099}", true),
        ] {
            assert_eq!(Pattern::new(text).matches(path), is_match, "{text} {path}");
        }
    }

    #[test]
    fn later_stages_leave_out_what_the_exact_prefix_has_found() {
        for (text, path, is_added) in [
            ("rep", "report", false),
            ("rep", "reports/", false),
            ("rep", "Report", true),
            ("rep", "reports/rep", true),
            ("rep", "rep/rep", true),
            ("a/", "a/b", false),
            ("a/", "a/", true),
        ] {
            assert_eq!(Pattern::new(text).adds(path), is_added, "{text} {path}");
        }
    }

    #[test]
    fn each_deeper_folder_appears_with_its_first_key() {
        let folders = |path, previous| deeper_folders(path, previous).collect::<Vec<_>>();
        assert_eq!(folders("a/b/c/d", ""), ["a/b/", "a/b/c/"]);
        assert_eq!(folders("a/b/c/d", "a/b/b"), ["a/b/c/"]);
        assert!(folders("a/b", "").is_empty());
    }
}
