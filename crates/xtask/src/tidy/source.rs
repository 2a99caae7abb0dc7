//! Parsed form of a Rust file: separate views of code, comments and literals, its tokens and paths.

use std::iter::Peekable;

/// Views of a Rust file. Each view keeps some parts and replaces the others by spaces, so that line numbers
/// stay the same.
#[derive(Debug)]
pub(super) struct Source {
    /// Code without comments and literals.
    code: String,
    /// Code and comments, without literals.
    prose: String,
    /// Comments without code and literals.
    comments: String,
    /// String and character literals with their quotes, without code and comments.
    literals: String,
    /// First line of the test module, from 1; `usize::MAX` if there is no test module.
    tests_from: usize,
}

/// A name as written: `std::env::var` has three segments, `Bucket` has one. Each branch of a `use` tree is a
/// separate path. A glob import ends in the segment `*`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Path<'a> {
    /// Never empty.
    pub(super) segments: Vec<&'a str>,
    /// Line number, from 1.
    pub(super) line: usize,
}

/// An identifier, `::`, or one character of punctuation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    /// Line number, from 1.
    pub(super) line: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Piece {
    Code,
    Comment,
    Literal,
}

impl Source {
    /// Parses a file. Never fails: invalid Rust gives meaningless views, and the compiler rejects it anyway.
    pub(super) fn parse(text: &str) -> Self {
        let mut code = String::with_capacity(text.len());
        let mut prose = String::with_capacity(text.len());
        let mut comments = String::with_capacity(text.len());
        let mut literals = String::with_capacity(text.len());
        let mut rest = text;
        while !rest.is_empty() {
            let (kind, len) = first_piece(rest);
            let (piece, tail) = rest.split_at(len);
            let copy = |view: &mut String, is_shown: bool| {
                if is_shown {
                    view.push_str(piece);
                } else {
                    blank(piece, view);
                }
            };
            copy(&mut code, kind == Piece::Code);
            copy(&mut prose, kind != Piece::Literal);
            copy(&mut comments, kind == Piece::Comment);
            copy(&mut literals, kind == Piece::Literal);
            rest = tail;
        }
        let tests_from = first_test_line(&code);
        Self {
            code,
            prose,
            comments,
            literals,
            tests_from,
        }
    }

    /// Returns whether a line, counted from 1, is part of the test module at the end of the file.
    pub(super) fn is_test_line(&self, line: usize) -> bool {
        line >= self.tests_from
    }

    /// Returns the number of lines before the test module.
    pub(super) fn len_before_tests(&self) -> usize {
        self.code
            .lines()
            .count()
            .min(self.tests_from.saturating_sub(1))
    }

    /// Returns code and comments without literals.
    pub(super) fn prose(&self) -> &str {
        &self.prose
    }

    /// Returns code without comments and literals.
    pub(super) fn code(&self) -> &str {
        &self.code
    }

    /// Returns comments without code and literals.
    pub(super) fn comments(&self) -> &str {
        &self.comments
    }

    /// Returns string and character literals without code and comments.
    pub(super) fn literals(&self) -> &str {
        &self.literals
    }

    /// Returns the tokens of the code in order.
    pub(super) fn tokens(&self) -> Vec<Token<'_>> {
        let mut found = Vec::new();
        for (index, line) in self.code.lines().enumerate() {
            let mut rest = line.trim_start();
            while let Some(first) = rest.chars().next() {
                let len = if is_word(first) {
                    word_len(rest)
                } else if rest.starts_with("::") {
                    2
                } else {
                    first.len_utf8()
                };
                let (text, tail) = rest.split_at(len);
                found.push(Token {
                    text,
                    line: index + 1,
                });
                rest = tail.trim_start();
            }
        }
        found
    }

    /// Returns the paths of the code in order, with `use` trees expanded. Keywords are paths of one segment.
    pub(super) fn paths(&self) -> Vec<Path<'_>> {
        let tokens = self.tokens();
        let mut found = Vec::new();
        let mut rest = tokens.into_iter().peekable();
        while let Some(token) = rest.next() {
            if token.text == "use" && rest.peek().is_some_and(|next| next.text != "<") {
                use_tree(&mut rest, &[], &mut found);
            } else if token.text.starts_with(is_word) {
                let mut segments = vec![token.text];
                while rest.next_if(|next| next.text == "::").is_some() {
                    segments.extend(
                        rest.next_if(|next| next.text.starts_with(is_word))
                            .map(|next| next.text),
                    );
                }
                found.push(Path {
                    segments,
                    line: token.line,
                });
            }
        }
        found
    }
}

impl Path<'_> {
    /// Returns whether the path contains `sequence` as consecutive segments.
    pub(super) fn contains(&self, sequence: &[&str]) -> bool {
        self.segments
            .windows(sequence.len())
            .any(|window| window == sequence)
    }

    /// Formats the path with `::` between its segments.
    pub(super) fn display(&self) -> String {
        self.segments.join("::")
    }
}

/// Splits an identifier into lower-case words: `BucketName` and `bucket_name` both become `bucket`, `name`. A
/// single letter is also joined to the next word, so that `ETag` and `e_tag` contain the word `etag`.
pub(super) fn words(identifier: &str) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for part in identifier.split('_').filter(|part| !part.is_empty()) {
        let letters: Vec<char> = part.chars().collect();
        let mut word = String::new();
        for (at, letter) in letters.iter().enumerate() {
            let before_lower = letters.get(at + 1).is_some_and(|next| next.is_lowercase());
            let after_lower = at
                .checked_sub(1)
                .and_then(|before| letters.get(before))
                .is_some_and(|c| !c.is_uppercase());
            if letter.is_uppercase() && !word.is_empty() && (after_lower || before_lower) {
                found.push(std::mem::take(&mut word));
            }
            word.extend(letter.to_lowercase());
        }
        found.push(word);
    }
    let joined: Vec<String> = found
        .iter()
        .zip(found.iter().skip(1))
        .filter(|(first, _)| first.len() == 1)
        .map(|(a, b)| format!("{a}{b}"))
        .collect();
    found.extend(joined);
    found
}

fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn word_len(text: &str) -> usize {
    text.find(|letter| !is_word(letter)).unwrap_or(text.len())
}

/// Returns the kind and length in bytes of the first piece of a non-empty text.
fn first_piece(text: &str) -> (Piece, usize) {
    if text.starts_with("//") {
        return (Piece::Comment, text.find('\n').unwrap_or(text.len()));
    }
    if text.starts_with("/*") {
        return (Piece::Comment, block_comment_len(text));
    }
    if let Some(len) = raw_string_len(text) {
        return (Piece::Literal, len);
    }
    if text.starts_with('"') {
        return (Piece::Literal, quoted_len(text, '"'));
    }
    if let Some(rest) = text.strip_prefix('\'') {
        return match (rest.chars().next(), rest.chars().nth(1)) {
            (Some('\\'), _) => (Piece::Literal, quoted_len(text, '\'')),
            (Some(letter), Some('\'')) => (Piece::Literal, letter.len_utf8() + 2),
            _ => (Piece::Code, 1), // a lifetime
        };
    }
    // Consumes a whole word, so that the `r` in `for"` is not mistaken for the start of a raw string.
    let len = word_len(text);
    (
        Piece::Code,
        if len > 0 {
            len
        } else {
            text.chars().next().map_or(1, char::len_utf8)
        },
    )
}

fn block_comment_len(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut at = 0;
    while let Some(rest) = text.get(at..).filter(|rest| !rest.is_empty()) {
        if rest.starts_with("/*") {
            depth += 1;
            at += 2;
        } else if rest.starts_with("*/") {
            depth -= 1;
            at += 2;
            if depth == 0 {
                return at;
            }
        } else {
            at += rest.chars().next().map_or(1, char::len_utf8);
        }
    }
    text.len()
}

/// Returns the length of the raw string (`r"…"`, `r#"…"#`, `br"…"`, `cr"…"`) at the start of a text.
fn raw_string_len(text: &str) -> Option<usize> {
    let after_prefix = ["r", "br", "cr"]
        .iter()
        .find_map(|prefix| text.strip_prefix(prefix))?;
    let hashes = after_prefix.len() - after_prefix.trim_start_matches('#').len();
    let body = after_prefix.get(hashes..)?.strip_prefix('"')?;
    let close = format!("\"{}", "#".repeat(hashes));
    let body_len = body.find(&close).map_or(body.len(), |at| at + close.len());
    Some(text.len() - body.len() + body_len)
}

/// Returns the length of the literal between two `quote` characters, with backslash escapes.
fn quoted_len(text: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, letter) in text.char_indices().skip(1) {
        if !escaped && letter == quote {
            return at + 1;
        }
        escaped = !escaped && letter == '\\';
    }
    text.len()
}

fn blank(piece: &str, into: &mut String) {
    into.extend(
        piece
            .chars()
            .map(|letter| if letter == '\n' { '\n' } else { ' ' }),
    );
}

/// Returns the number of the line with the `#[cfg(test)]` attribute of the first inline test module, or
/// `usize::MAX` if there is none.
fn first_test_line(code: &str) -> usize {
    let lines: Vec<&str> = code.lines().map(str::trim).collect();
    for (index, line) in lines.iter().enumerate() {
        if !(line.starts_with("#[cfg(test)]") || line.starts_with("#[cfg(all(test")) {
            continue;
        }
        let item = lines
            .iter()
            .skip(index + 1)
            .find(|next| !next.is_empty() && !next.starts_with("#["));
        if item.is_some_and(|item| {
            (item.starts_with("mod ") || item.contains(" mod ")) && item.ends_with('{')
        }) {
            return index + 1;
        }
    }
    usize::MAX
}

/// Reads one `use` tree up to its final `;`, `,` or `}`.
fn use_tree<'a>(
    rest: &mut Peekable<impl Iterator<Item = Token<'a>>>,
    prefix: &[&'a str],
    found: &mut Vec<Path<'a>>,
) {
    let mut segments = prefix.to_vec();
    let mut line = 0;
    while let Some(token) = rest.next_if(|next| !matches!(next.text, ";" | "," | "}")) {
        line = token.line;
        match token.text {
            "::" => {}
            "as" => {
                rest.next();
            }
            "{" => {
                while rest
                    .peek()
                    .is_some_and(|next| !matches!(next.text, "}" | ";"))
                {
                    use_tree(rest, &segments, found);
                    rest.next_if(|next| next.text == ",");
                }
                rest.next_if(|next| next.text == "}");
                return;
            }
            segment => segments.push(segment),
        }
    }
    if segments.len() > prefix.len() {
        found.push(Path { segments, line });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(text: &str) -> Vec<String> {
        Source::parse(text)
            .paths()
            .iter()
            .map(Path::display)
            .collect()
    }

    #[test]
    fn comments_and_literals_are_not_code() {
        let text = r##"
            // slash bucket
            /* block /* nested bucket */ bucket */
            let a = "bucket \" bucket"; let b = r#"bucket " bucket"#; let c = 'b'; let d = '\'';
            fn kept<'life>(x: &'life str) {}
        "##;

        let source = Source::parse(text);

        assert!(!source.code.contains("bucket"));
        assert!(source.code.contains("kept") && source.code.contains("'life"));
        assert_eq!(source.prose.matches("bucket").count(), 3);
        assert_eq!(source.code.lines().count(), text.lines().count());
    }

    #[test]
    fn multiline_literal_keeps_line_numbers() {
        let source = Source::parse("let a = \"one\ntwo\nthree\";\nfn found() {}\n");

        let found = source
            .tokens()
            .into_iter()
            .find(|token| token.text == "found")
            .unwrap();

        assert_eq!(found.line, 4);
    }

    #[test]
    fn use_trees_are_expanded() {
        assert_eq!(
            paths("use std::{env, time::{Instant, SystemTime as Wall}, fs::*};"),
            [
                "std::env",
                "std::time::Instant",
                "std::time::SystemTime",
                "std::fs::*"
            ]
        );
        assert_eq!(paths("pub use super::*;"), ["pub", "super::*"]);
        assert_eq!(paths("use ::tokio::spawn; x"), ["tokio::spawn", "x"]);
    }

    #[test]
    fn multiline_path_is_one_path() {
        assert_eq!(
            paths("let now =\n    std::time::Instant\n    ::now();"),
            ["let", "now", "std::time::Instant::now"]
        );
    }

    #[test]
    fn captured_lifetimes_are_not_imports() {
        assert_eq!(
            paths("fn f() -> impl Sized + use<'a> {}")
                .first()
                .map(String::as_str),
            Some("fn")
        );
    }

    #[test]
    fn test_module_starts_at_its_attribute() {
        let source = Source::parse(
            "#[cfg(test)]\nuse a::b;\nfn f() {}\n#[cfg(test)]\n#[rustfmt::skip]\nmod tests {\n}\n",
        );

        assert!(!source.is_test_line(3));
        assert!(source.is_test_line(4));
        assert_eq!(source.len_before_tests(), 3);
    }

    #[test]
    fn file_without_tests_counts_all_lines() {
        let source = Source::parse("fn f() {}\n#[cfg(test)]\nmod tests;\n");

        assert!(!source.is_test_line(3));
        assert_eq!(source.len_before_tests(), 3);
    }

    #[test]
    fn identifiers_are_split_into_words() {
        assert_eq!(words("BucketName"), ["bucket", "name"]);
        assert_eq!(words("put_in_bucket"), ["put", "in", "bucket"]);
        assert_eq!(words("HTTPServer"), ["http", "server"]);
        assert!(words("ETag").contains(&"etag".to_owned()));
        assert!(words("e_tag").contains(&"etag".to_owned()));
        assert!(!words("metag").contains(&"etag".to_owned()));
        assert_eq!(words("S3Error"), ["s3", "error"]);
    }
}
