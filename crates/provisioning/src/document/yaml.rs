//! Converts YAML and JSON to the format-neutral form.
//!
//! Anchors, aliases and merge keys (`<<`) are resolved. Error messages never quote a value, because it may be
//! a secret.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use cairn_runtime::text::{self, Position};
use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, StrInput, Tag};
use serde::de::IgnoredAny;

use super::{DEPTH_MAX, Entry, Mistake, Node, Value, mistake, too_deep};

/// Maximum size of a document in bytes when all aliases are expanded. Without a limit, a few lines of aliases
/// that refer to each other could expand to terabytes.
const EXPANDED_LEN_MAX: usize = 64 * 1024 * 1024;

/// Number of bytes that each value counts towards `EXPANDED_LEN_MAX`, in addition to its text.
const NODE_LEN: usize = 64;

const COMMENT_ADVICE: &str = "a comment begins with #";

const QUOTE_ADVICE: &str = "put a value that begins with *, &, !, %, @, ` or a bracket in quotes";

/// Builds nodes from the events of the parser.
struct Builder<'a> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    /// Values that have an anchor, by the number that the parser gives the anchor.
    anchors: HashMap<usize, Anchored>,
    /// Size of the document so far, with all aliases expanded.
    expanded_len: usize,
}

/// Value that aliases can refer to.
struct Anchored {
    node: Node,
    /// Size of the value, with all aliases in it expanded.
    expanded_len: usize,
}

pub(super) fn parse(text: &str) -> Result<Node, Mistake> {
    let text = adapt_json(text);
    let mut builder = Builder {
        text: &text,
        parser: Parser::new_from_str(&text),
        anchors: HashMap::new(),
        expanded_len: 0,
    };
    let mut root = Node {
        position: Position { line: 1, column: 1 },
        value: Value::Null,
    };
    loop {
        let node = match builder.next_event()? {
            (Event::StreamEnd, _) => return Ok(root),
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd, _) => continue,
            (event, position) => builder.node(event, position, 0)?,
        };
        // Empty documents, such as the one after a final `---`, are ignored.
        match (&root.value, &node.value) {
            (_, Value::Null) => {}
            (Value::Null, _) => root = node,
            _ => {
                return Err(node.mistake(
                    "a second YAML document begins here: remove the --- above it and merge the two documents",
                ));
            }
        }
    }
}

impl<'a> Builder<'a> {
    fn next_event(&mut self) -> Result<(Event<'a>, Position), Mistake> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => Ok((event, position(&span.start))),
            Some(Err(error)) => Err(syntax_error(self.text, &error)),
            None => Ok((Event::StreamEnd, Position::of(self.text, self.text.len()))),
        }
    }

    /// Builds the value that begins with `event`. `depth` is the number of lists and tables around it.
    fn node(
        &mut self,
        event: Event<'a>,
        mut position: Position,
        depth: usize,
    ) -> Result<Node, Mistake> {
        let len_before = self.expanded_len;
        self.grow(NODE_LEN, position)?;
        let (value, anchor, tag) = match event {
            Event::Alias(anchor) => return self.alias(anchor, position, depth),
            Event::Scalar(text, style, anchor, tag) => {
                self.grow(text.len(), position)?;
                let is_plain = style == ScalarStyle::Plain && tag.is_none();
                (scalar(&text, is_plain, position)?, anchor, tag)
            }
            _ if depth >= DEPTH_MAX => return Err(too_deep(position)),
            Event::SequenceStart(anchor, tag) => (self.list(depth)?, anchor, tag),
            Event::MappingStart(anchor, tag) => (self.table(depth, &mut position)?, anchor, tag),
            _ => return Err(mistake(position, "a value is missing")),
        };
        if !tag.as_deref().is_none_or(is_supported) {
            let reason = format!("YAML tags are not supported; {QUOTE_ADVICE}");
            return Err(mistake(position, reason));
        }
        let node = Node { position, value };
        // The parser uses the number 0 for a value without an anchor.
        if anchor != 0 {
            let anchored = Anchored {
                node: node.clone(),
                expanded_len: self.expanded_len - len_before,
            };
            self.anchors.insert(anchor, anchored);
        }
        Ok(node)
    }

    fn alias(&mut self, anchor: usize, position: Position, depth: usize) -> Result<Node, Mistake> {
        let Some(anchored) = self.anchors.get(&anchor) else {
            let reason = "an alias must not refer to a value that contains the alias";
            return Err(mistake(position, reason));
        };
        let node = anchored.node.clone();
        self.grow(anchored.expanded_len, position)?;
        if depth + height(&node) > DEPTH_MAX {
            return Err(too_deep(position));
        }
        Ok(node)
    }

    fn list(&mut self, depth: usize) -> Result<Value, Mistake> {
        let mut items = Vec::new();
        loop {
            match self.next_event()? {
                (Event::SequenceEnd, _) => return Ok(Value::List(items.into())),
                (event, position) => items.push(self.node(event, position, depth + 1)?),
            }
        }
    }

    /// Builds a table, and moves `start` to its first key.
    fn table(&mut self, depth: usize, start: &mut Position) -> Result<Value, Mistake> {
        let mut entries = Vec::new();
        let mut merged = Vec::new();
        let mut keys = HashSet::new();
        loop {
            let (event, position) = self.next_event()?;
            if event == Event::MappingEnd {
                break;
            }
            let Value::Text(key) = self.node(event, position, depth + 1)?.value else {
                let reason = format!("a key must be a text; {QUOTE_ADVICE}");
                return Err(mistake(position, reason));
            };
            if keys.is_empty() {
                *start = position;
            }
            if !keys.insert(key.clone()) {
                let reason = "this key appears twice in the same table: check the indentation, and that each item of a list begins with a dash";
                return Err(mistake(position, reason));
            }
            let (event, value_position) = self.next_event()?;
            let node = self.node(event, value_position, depth + 1)?;
            if &*key == "<<" {
                merged = merged_entries(&node, position)?;
            } else {
                entries.push(Entry {
                    key,
                    position,
                    node,
                });
            }
        }
        // The table's own keys take precedence over merged ones, and earlier merged keys over later ones.
        merged.retain(|entry| keys.insert(entry.key.clone()));
        entries.append(&mut merged);
        Ok(Value::Table(entries.into()))
    }

    fn grow(&mut self, len: usize, position: Position) -> Result<(), Mistake> {
        self.expanded_len += len;
        if self.expanded_len > EXPANDED_LEN_MAX {
            let mebibytes = EXPANDED_LEN_MAX >> 20;
            let reason = format!(
                "the document needs more than {mebibytes} MiB when its aliases are expanded"
            );
            return Err(mistake(position, reason));
        }
        Ok(())
    }
}

/// Converts a single value. `is_plain` is true if the value has no quotes, no block indicator and no tag.
fn scalar(typed: &str, is_plain: bool, position: Position) -> Result<Value, Mistake> {
    if !is_plain {
        return Ok(Value::Text(typed.into()));
    }
    if matches!(typed, "" | "~" | "null" | "Null" | "NULL") {
        return Ok(Value::Null);
    }
    // YAML would make a comment in a JSON file a part of the key that follows it.
    if typed.starts_with("// ") {
        return Err(mistake(position, COMMENT_ADVICE));
    }
    // A word processor or a web page may have replaced a quote, a dash or a space by a similar character.
    // YAML would silently make that character a part of the value.
    let first = typed.chars().next();
    let last = typed
        .chars()
        .next_back()
        .filter(|_| text::trim(typed) != typed);
    let after_colon = typed
        .split_once(':')
        .and_then(|(_, rest)| rest.chars().next());
    let after_colon = after_colon.filter(|letter| letter.is_whitespace());
    let suspects: String = [first, last, after_colon].into_iter().flatten().collect();
    match text::hint(&suspects, 1) {
        Some(hint) => Err(mistake(position, hint)),
        None => Ok(Value::Text(typed.into())),
    }
}

/// Returns whether a tag only states a type. Such a tag can be ignored, because all values are kept as text.
fn is_supported(tag: &Tag) -> bool {
    let types = ["str", "int", "float", "bool", "seq", "map"];
    tag.is_yaml_core_schema() && types.contains(&tag.suffix.as_str())
}

/// Returns the entries that a merge key adds to its table. Its value is a table or a list of tables.
fn merged_entries(node: &Node, position: Position) -> Result<Vec<Entry>, Mistake> {
    let tables = match &node.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(node),
    };
    let mut merged = Vec::new();
    for table in tables {
        let Value::Table(entries) = &table.value else {
            return Err(mistake(position, "the value of << must be a table"));
        };
        merged.extend_from_slice(entries);
    }
    Ok(merged)
}

/// Returns the number of levels of lists and tables in a value.
fn height(node: &Node) -> usize {
    let below = match &node.value {
        Value::Null | Value::Text(_) => return 0,
        Value::List(items) => items.iter().map(height).max(),
        Value::Table(entries) => entries.iter().map(|entry| height(&entry.node)).max(),
    };
    1 + below.unwrap_or(0)
}

/// Rewrites the two parts of valid JSON that the YAML parser rejects: tabs between values, and characters that
/// are escaped as a UTF-16 surrogate pair. Lines keep their numbers. Other texts are returned unchanged.
fn adapt_json(text: &str) -> Cow<'_, str> {
    /// Length of an escaped surrogate pair, such as `\ud83e\udea8`.
    const PAIR_LEN: usize = 12;
    if serde_json::from_str::<IgnoredAny>(text).is_err() {
        return Cow::Borrowed(text);
    }
    let mut adapted = String::new();
    let mut rest = text;
    while let Some(start) = rest.find('\\') {
        let (before, escape) = rest.split_at(start);
        adapted.push_str(before);
        let pair = escape.get(..PAIR_LEN).unwrap_or_default();
        let decoded = serde_json::from_str::<char>(&format!("\"{pair}\""));
        // In valid JSON, a backslash is always followed by an ASCII character.
        let (taken, after) = escape.split_at(if decoded.is_ok() { PAIR_LEN } else { 2 });
        match decoded {
            Ok(letter) => adapted.push(letter),
            Err(_) => adapted.push_str(taken),
        }
        rest = after;
    }
    adapted.push_str(rest);
    Cow::Owned(adapted.replace('\t', " "))
}

fn position(marker: &Marker) -> Position {
    Position {
        line: marker.line(),
        column: marker.col() + 1,
    }
}

/// Returns the position of the line above a syntax error if that line is the real cause. The parser takes a
/// line such as `name:photos`, which has no space after its colon, for the start of a longer text, and fails
/// only at the next key.
fn line_without_key(text: &str, reported: Position, cause: &str) -> Option<Position> {
    let colons = |line: &str| line.matches(": ").count() + usize::from(line.ends_with(':'));
    let lines: Vec<&str> = text.lines().take(reported.line).collect();
    let (above, current) = lines.split_at_checked(reported.line.checked_sub(1)?)?;
    let is_next_key = current.first().is_some_and(|line| colons(line) == 1);
    if !(cause.starts_with("simple key") || cause.starts_with("mapping values") && is_next_key) {
        return None;
    }
    let has_content = |line: &&str| !matches!(line.trim_start().chars().next(), None | Some('#'));
    let index = above.iter().rposition(has_content)?;
    let line = above.get(index).filter(|line| colons(line) == 0)?;
    Some(Position {
        line: index + 1,
        column: line.chars().take_while(|letter| *letter == ' ').count() + 1,
    })
}

/// Converts an error of the parser, and adds advice if the cause is a common one.
fn syntax_error(text: &str, error: &ScanError) -> Mistake {
    let cause = error.info();
    let reported = position(error.marker());
    let position = line_without_key(text, reported, cause).unwrap_or(reported);
    let line = text.lines().nth(position.line.saturating_sub(1));
    let line = line.unwrap_or_default();
    let content = line.trim_start();
    let indentation = line.strip_suffix(content).unwrap_or_default();
    let is_about = |words: &[&str]| words.iter().any(|word| cause.contains(word));
    let advice = if indentation.contains('\t') || is_about(&["tab ", "tabs ", "a tab"]) {
        "indent with spaces, not with tabs"
    } else if let Some(hint) = text::hint(text, position.line) {
        hint
    } else if content.starts_with("```") {
        "remove the Markdown lines that begin with ```"
    } else if content.starts_with("//") || content.starts_with(';') {
        COMMENT_ADVICE
    } else if is_about(&["anchor", " tag", "unexpected character"]) {
        QUOTE_ADVICE
    } else if is_about(&["escape", "hexadecimal"]) {
        "put a value with backslashes in single quotes"
    } else if is_about(&["quoted scalar"]) {
        "check that each quote is closed"
    } else if is_about(&["flow ", "bracket"]) {
        "check the commas, and that each bracket is closed"
    } else {
        "check the indentation of this line and the one above it, that each key is followed by a colon and a space, and that a value with a colon is in quotes"
    };
    mistake(position, format!("invalid YAML or JSON: {cause}; {advice}"))
}
