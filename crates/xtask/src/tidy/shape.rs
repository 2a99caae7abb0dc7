//! File lengths, module names, imports, packed bindings and forbidden keywords.

use super::source::{Source, Token};
use super::tree::File;
use super::{Finding, Tree};

/// Maximum length of a file, without its tests.
const LINES_LIMIT: usize = 800;

/// Folders whose code may use `unsafe`.
const UNSAFE_ALLOWED: &[&str] = &[];

/// Module names that are so general that they attract unrelated code.
const EMPTY_NAMES: &[&str] = &[
    "common",
    "core",
    "helper",
    "helpers",
    "manager",
    "managers",
    "misc",
    "util",
    "utilities",
    "utils",
];

/// Markers of postponed work.
const POSTPONED: &[&str] = &["TODO", "FIXME", "XXX", "HACK"];

/// Generated files and quoted texts.
const NOT_OURS: &[&str] = &["Cargo.lock", "LICENSE"];

/// Checks every file.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for folder in tree
        .crate_folders()
        .into_iter()
        .filter(|folder| EMPTY_NAMES.contains(folder))
    {
        found.push(Finding::at(&format!("crates/{folder}"), empty_name(folder)));
    }
    for file in tree
        .files()
        .iter()
        .filter(|file| !NOT_OURS.contains(&file.path.as_str()))
    {
        let prose = file
            .source
            .as_ref()
            .map_or(file.text.as_str(), Source::prose);
        found.extend(postponed(&file.path, prose));
    }
    for (file, source) in tree.rust() {
        found.extend(length(file, source));
        found.extend(module_file(file));
        found.extend(globs(file, source));
        let tokens = source.tokens();
        found.extend(packed_lets(file, &tokens));
        found.extend(
            tokens
                .windows(3)
                .filter_map(|tokens| forbidden_tokens(file, tokens)),
        );
    }
    found
}

fn postponed<'a>(path: &'a str, prose: &'a str) -> impl Iterator<Item = Finding> + 'a {
    prose.lines().enumerate().flat_map(move |(index, line)| {
        let words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        words
            .filter(|word| POSTPONED.contains(word))
            .map(move |word| {
                Finding::at_line(
                    path,
                    index + 1,
                    format!("{word}: do it now, or write a failing test"),
                )
            })
    })
}

fn length(file: &File, source: &Source) -> Option<Finding> {
    let is_all_tests = file.is_test();
    let lines = source.len_before_tests();
    (!is_all_tests && lines > LINES_LIMIT).then(|| {
        let message = format!(
            "{lines} lines without tests, the limit is {LINES_LIMIT}: split the file by subject"
        );
        Finding::at(&file.path, message)
    })
}

/// Finds `mod.rs` files, and modules whose names are too general (`EMPTY_NAMES`).
fn module_file(file: &File) -> Vec<Finding> {
    let mut found = Vec::new();
    let components: Vec<&str> = file.path.split('/').collect();
    for component in components.iter().skip(2) {
        let name = component.strip_suffix(".rs").unwrap_or(component);
        if name == "mod" {
            found.push(Finding::at(
                &file.path,
                "name the file of a module foo.rs, beside foo/, instead of foo/mod.rs".to_owned(),
            ));
        }
        if EMPTY_NAMES.contains(&name) {
            found.push(Finding::at(&file.path, empty_name(name)));
        }
    }
    found
}

fn empty_name(name: &str) -> String {
    format!("`{name}` is too general: name a module after its subject")
}

/// Finds glob imports. Tests may use `super::*` and the prelude of proptest.
fn globs(file: &File, source: &Source) -> Vec<Finding> {
    let imports = source
        .paths()
        .into_iter()
        .filter(|path| path.segments.last() == Some(&"*"));
    let found = imports.filter(|path| {
        let is_test = file.is_test() || source.is_test_line(path.line);
        let is_usual =
            path.segments == ["super", "*"] || path.segments == ["proptest", "prelude", "*"];
        !(is_test && is_usual)
    });
    found
        .map(|path| {
            let message = format!("`use {}`: import each item by name", path.display());
            Finding::at_line(&file.path, path.line, message)
        })
        .collect()
}

/// Finds statements of the form `let (a, b) = (x, y);`. A pattern with `else` tests its values together, and passes.
fn packed_lets(file: &File, tokens: &[Token<'_>]) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut rest = tokens;
    while let Some((first, tail)) = rest.split_first() {
        rest = tail;
        if first.text == "let" && is_packed(tail) == Some(true) {
            let message = "give each value its own `let`".to_owned();
            found.push(Finding::at_line(&file.path, first.line, message));
        }
    }
    found
}

/// Whether the tokens after a `let` bind a tuple that is written out in place.
fn is_packed(tokens: &[Token<'_>]) -> Option<bool> {
    let mut rest = after_tuple(tokens)?;
    if let Some(types) = after(":", rest) {
        rest = after_tuple(types)?;
    }
    let rest = after_tuple(after("=", rest)?)?;
    Some(after(";", rest).is_some())
}

fn after<'a, 'b>(text: &str, tokens: &'a [Token<'b>]) -> Option<&'a [Token<'b>]> {
    let (first, rest) = tokens.split_first()?;
    (first.text == text).then_some(rest)
}

/// Returns the tokens after the parentheses with which `tokens` begins.
fn after_tuple<'a, 'b>(tokens: &'a [Token<'b>]) -> Option<&'a [Token<'b>]> {
    let inside = after("(", tokens)?;
    let mut depth = 1;
    let end = inside.iter().position(|token| {
        depth += i32::from(token.text == "(") - i32::from(token.text == ")");
        depth == 0
    })?;
    inside.get(end + 1..)
}

/// Checks a window of three consecutive tokens for `dbg!`, `unsafe`, or an inline module whose name is too
/// general.
fn forbidden_tokens(file: &File, tokens: &[Token<'_>]) -> Option<Finding> {
    let [first, second, third] = tokens else {
        return None;
    };
    let may_be_unsafe = file
        .crate_folder()
        .is_some_and(|folder| UNSAFE_ALLOWED.contains(&folder));
    let message = match (first.text, second.text, third.text) {
        ("dbg", "!", _) => "`dbg!` is for debugging: use tracing".to_owned(),
        ("unsafe", _, _) if !may_be_unsafe => "`unsafe` is not allowed here".to_owned(),
        ("mod", name, "{") if EMPTY_NAMES.contains(&name) => empty_name(name),
        _ => return None,
    };
    Some(Finding::at_line(&file.path, first.line, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> Vec<String> {
        check(&Tree::made_of(&[(path, text)]))
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn file_may_have_800_lines_without_its_tests() {
        let limit = "fn f() {}\n".repeat(800);
        let tests = format!("#[cfg(test)]\nmod tests {{\n{limit}}}\n");

        assert!(findings("crates/a/src/lib.rs", &format!("{limit}{tests}")).is_empty());
        assert!(findings("crates/a/tests/all.rs", &format!("{limit}fn g() {{}}\n")).is_empty());
        assert_eq!(
            findings(
                "crates/a/src/lib.rs",
                &format!("{limit}fn g() {{}}\n{tests}")
            )
            .len(),
            1
        );
        assert_eq!(
            findings("tests/bench/src/main.rs", &format!("{limit}fn g() {{}}\n")).len(),
            1
        );
    }

    #[test]
    fn postponed_work_is_found_outside_of_literals() {
        for mark in POSTPONED {
            assert_eq!(
                findings("crates/a/src/lib.rs", &format!("// {mark}: later\n")).len(),
                1
            );
            assert_eq!(
                findings("deploy/compose.yaml", &format!("# {mark}(name)\n")).len(),
                1
            );
            assert!(findings("crates/a/src/lib.rs", &format!("let a = \"{mark}\";\n")).is_empty());
        }
        assert!(findings(".ci/run", "mktemp -d cairn.XXXXXX\n").is_empty());
        assert!(findings("Cargo.lock", "# HACK\n").is_empty());
    }

    #[test]
    fn module_files_and_general_names_are_found() {
        for path in [
            "crates/a/src/b/mod.rs",
            "crates/a/src/utils.rs",
            "crates/a/src/common/b.rs",
            "crates/core/src/lib.rs",
        ] {
            assert_eq!(findings(path, "").len(), 1, "{path}");
        }
        assert_eq!(findings("tests/dev/tests/common/mod.rs", "").len(), 2);
        assert_eq!(findings("crates/a/src/lib.rs", "mod helpers {}").len(), 1);
        assert!(findings("crates/a/src/modify.rs", "mod core_count {}").is_empty());
    }

    #[test]
    fn glob_imports_are_found_except_super_in_tests() {
        assert_eq!(findings("crates/a/src/lib.rs", "use super::*;").len(), 1);
        assert_eq!(
            findings("crates/a/src/lib.rs", "pub use b::{c, d::*};").len(),
            1
        );
        assert_eq!(
            findings("crates/a/tests/all.rs", "use other::prelude::*;").len(),
            1
        );
        assert!(findings("crates/a/src/b/tests.rs", "use super::*;").is_empty());
        assert!(findings("crates/a/tests/all.rs", "use proptest::prelude::*;").is_empty());
        assert!(
            findings(
                "crates/a/src/lib.rs",
                "let a = b * c;\n#[cfg(test)]\nmod tests {\n    use super::*;\n}"
            )
            .is_empty()
        );
    }

    #[test]
    fn values_packed_into_one_let_are_found() {
        for (code, count) in [
            ("let (a, b) = (f(x), y);", 1),
            ("let (a, b): (u8, u8) = (\n1,\n2,\n);", 1),
            ("let (a, b) = pair(x, y);", 0),
            ("let (a, b) = (0..3).map(f).unzip();", 0),
            ("let (Some(a), Some(b)) = (x, y) else { return };", 0),
            ("if let (Some(a), true) = (x, y) {}", 0),
        ] {
            assert_eq!(findings("crates/a/src/lib.rs", code).len(), count, "{code}");
        }
    }

    #[test]
    fn unsafe_and_dbg_are_found() {
        assert_eq!(
            findings("crates/a/src/lib.rs", "unsafe { call() }").len(),
            1
        );
        assert_eq!(findings("crates/a/src/lib.rs", "dbg!(x)").len(), 1);
        assert!(
            findings(
                "crates/a/src/lib.rs",
                "#![deny(unsafe_code)] // unsafe, dbg!"
            )
            .is_empty()
        );
    }
}
