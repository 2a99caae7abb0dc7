//! Compares the results of Cairn and AWS S3 in Ceph's public S3 test suite. The results for AWS S3 were
//! published in 2021.
//!
//! The results are in two files of `tests/conformance`:
//!
//! - `published-table.tsv` was published in 2021 and has a row per test of that time.
//! - `s3-tests.results.tsv` contains Cairn's results, written by `make conformance SUITE=…`.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;

/// Path of the published results from the root of the repository.
pub const PUBLISHED: &str = "tests/conformance/published-table.tsv";
/// Path of Cairn's results from the root of the repository.
pub const RESULTS: &str = "tests/conformance/s3-tests.results.tsv";
/// Path of the generated page with a row per test, from the root of the repository.
pub const PAGE: &str = "tests/conformance/COMPATIBILITY.md";

/// Category of the tests that are missing from the published table.
const NEWER: &str = "Added since 2021";

/// Results of both files, joined by test.
#[derive(Debug)]
pub struct Compatibility<'a> {
    /// One row for each test of the current suite.
    rows: Vec<Row<'a>>,
}

#[derive(Debug)]
struct Row<'a> {
    category: &'a str,
    test: &'a str,
    /// `ok` if AWS S3 passed the test in 2021; empty for newer tests.
    aws: &'a str,
    own: Own<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Own<'a> {
    Pass,
    Fail(&'a str),
    Skip(&'a str),
}

#[derive(Debug, Clone, Copy, Default)]
struct Count {
    rows: usize,
    aws: usize,
    own: usize,
}

impl<'a> Compatibility<'a> {
    /// Parses both files. Returns `None` if a column is missing, or if a result is neither `pass`, `fail` nor
    /// `skip`.
    pub fn read(published: &'a str, results: &'a str) -> Option<Self> {
        let mut unmatched = HashMap::new();
        let mut order = Vec::new();
        for [test, result, reason] in columns(results, ["test", "result", "reason"])? {
            let result = match result {
                "pass" => Own::Pass,
                "fail" => Own::Fail(reason),
                "skip" => Own::Skip(reason),
                _ => return None,
            };
            unmatched.insert(test, result);
            order.push(test);
        }
        let names = ["category", "test", "aws_2021", "current_test"];
        let mut rows = Vec::new();
        for [category, published, aws, current] in columns(published, names)? {
            // The published table has tests that the suite has dropped since, and lists one test twice.
            rows.extend(unmatched.remove(current).map(|own| Row {
                category,
                test: published.rsplit('.').next().unwrap_or(published),
                aws,
                own,
            }));
        }
        for test in order {
            rows.extend(unmatched.remove(test).map(|own| Row {
                category: NEWER,
                test,
                aws: "",
                own,
            }));
        }
        Some(Self { rows })
    }

    /// Formats the numbers of passed, failed and skipped tests as one sentence.
    pub fn headline(&self) -> String {
        let mut passed = 0_usize;
        let mut failed = 0_usize;
        let mut skipped = 0_usize;
        for row in &self.rows {
            match row.own {
                Own::Pass => passed += 1,
                Own::Fail(_) => failed += 1,
                Own::Skip(_) => skipped += 1,
            }
        }
        format!(
            "With the dialect `ceph`, Cairn passes {passed} of {} tests; {failed} fail and {skipped} are not run.",
            self.rows.len()
        )
    }

    /// Formats the headline, and the number of passed tests by category as a Markdown table.
    fn summary(&self) -> String {
        let mut counts: BTreeMap<&str, Count> = BTreeMap::new();
        let mut total = Count::default();
        for row in &self.rows {
            counts.entry(row.category).or_default().add(row);
            total.add(row);
        }
        let newer = counts.remove(NEWER);
        let mut text = self.headline()
            + "\n\n| category | tests | passed by AWS S3 in 2021 | passed by Cairn |\n|---|---|---|---|\n";
        for (category, Count { rows, aws, own }) in counts {
            push(
                &mut text,
                format_args!("| {category} | {rows} | {aws} | {own} |"),
            );
        }
        for (category, count) in [(NEWER, newer.unwrap_or_default()), ("**all**", total)] {
            let Count { rows, own, .. } = count;
            push(&mut text, format_args!("| {category} | {rows} | | {own} |"));
        }
        text
    }

    /// Formats the page with a row per test.
    pub fn page(&self) -> String {
        let mut text = String::from(
            "# Results of ceph/s3-tests, test by test\n\n\
             The results of AWS S3 were published with the suite in 2021. Those of Cairn are from the last run of \
             `make conformance SUITE=…`, against a local cluster with the dialect `ceph`. Generated by `xtask docs`.\n\n",
        );
        text.push_str(&self.summary());
        let mut category = "";
        for row in &self.rows {
            if row.category != category {
                category = row.category;
                push(
                    &mut text,
                    format_args!(
                        "\n## {category}\n\n| test | AWS S3 in 2021 | Cairn |\n|---|---|---|"
                    ),
                );
            }
            let own = match row.own {
                Own::Pass => "ok".to_owned(),
                Own::Fail(reason) => format!("FAIL: {}", cell(reason)),
                Own::Skip(reason) => format!("not run: {}", cell(reason)),
            };
            push(
                &mut text,
                format_args!("| {} | {} | {own} |", row.test, row.aws),
            );
        }
        text
    }
}

impl Count {
    fn add(&mut self, row: &Row<'_>) {
        self.rows += 1;
        self.aws += usize::from(row.aws == "ok");
        self.own += usize::from(row.own == Own::Pass);
    }
}

fn push(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("writing to a string does not fail");
}

/// Escapes characters that have a meaning in a Markdown table.
fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('<', "&lt;")
}

/// Returns the columns `names` of a tab-separated table that has a header line, row by row.
fn columns<'a, const N: usize>(table: &'a str, names: [&str; N]) -> Option<Vec<[&'a str; N]>> {
    let mut lines = table.lines();
    let heading: Vec<&str> = lines.next()?.split('\t').collect();
    let mut places = [0; N];
    for (name, place) in names.iter().zip(&mut places) {
        *place = heading.iter().position(|column| column == name)?;
    }
    let mut rows = Vec::new();
    for line in lines {
        let cells: Vec<&str> = line.split('\t').collect();
        let mut row = [""; N];
        for (place, value) in places.iter().zip(&mut row) {
            *value = cells.get(*place).copied().unwrap_or_default();
        }
        rows.push(row);
    }
    Some(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "category\trow\ttest\ts3_gw_2021\taws_2021\tcurrent_test\tstatus\n\
        Tagging\t1\tsuite.test_a\tFAIL\tok\ttest_a\tpresent\n\
        Tagging\t2\tsuite.test_old\tok\tok\ttest_new\trenamed\n\
        Tagging\t3\tsuite.test_a\tFAIL\tok\ttest_a\tpresent\n\
        CORS\t1\tsuite.test_c\tERROR\tok\t-\tgone\n";
    const OWN: &str = "test\tresult\treason\n\
        test_a\tpass\t\n\
        test_new\tfail\texpected a|b\n\
        test_z\tskip\tnot built\n";

    #[test]
    fn page_lists_published_and_own_results() {
        let read = Compatibility::read(TABLE, OWN).unwrap();

        let page = read.page();

        for line in [
            "| test_a | ok | ok |",
            "| test_old | ok | FAIL: expected a\\|b |",
            "| test_z |  | not run: not built |",
        ] {
            assert!(page.contains(line), "{line}\n{page}");
        }
    }

    #[test]
    fn summary_counts_each_current_test_once() {
        let summary = Compatibility::read(TABLE, OWN).unwrap().summary();

        for line in [
            "| Tagging | 2 | 2 | 1 |",
            "| **all** | 3 | | 1 |",
            "| Added since 2021 | 1 | | 0 |",
            "Cairn passes 1 of 3 tests; 1 fail and 1 are not run.",
        ] {
            assert!(summary.contains(line), "{line}\n{summary}");
        }
    }

    #[test]
    fn malformed_tables_are_rejected() {
        assert!(Compatibility::read("", OWN).is_none());
        assert!(Compatibility::read(TABLE, "test\tresult\treason\n").is_some());
        assert!(Compatibility::read(TABLE, "test\tresult\nx\tpass\n").is_none());
        assert!(Compatibility::read(TABLE, &OWN.replace("pass", "maybe")).is_none());
    }
}
