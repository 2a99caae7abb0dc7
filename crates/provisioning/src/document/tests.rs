use std::fmt::Write;

use super::{Document, Mistake};

fn json(text: &str) -> String {
    Document::parse(text, None, &[]).unwrap().root.to_json()
}

fn mistake(text: &str) -> Mistake {
    Document::parse(text, None, &[]).unwrap_err()
}

#[test]
fn all_formats_keep_values_as_typed() {
    let expected = r#"{"a":["1.10","1_000","true","2012-10-17"],"b":{"c":"🪨\\ud"}}"#;
    for text in [
        "a = [1.10, 1_000, true, 2012-10-17]\n[b]\nc = '🪨\\ud'",
        "---\na:\n- 1.10\n- 1_000\n- true\n- 2012-10-17\nb: {c: '🪨\\ud'}\n---\n",
        "{\n\t\"a\":\t[1.10,\"1_000\",true,\"2012-10-17\"],\n\"b\":{\"c\":\"\\ud83e\\udea8\\\\ud\"}}",
    ] {
        assert_eq!(json(text), expected, "{text}");
    }
    let typed = json("a: [007, 0x10, 1e3, no, !!str null, ~]");
    assert_eq!(typed, r#"{"a":["007","0x10","1e3","no","null",null]}"#);
}

#[test]
fn own_keys_take_precedence_over_merged_ones() {
    assert_eq!(
        json("a: &a {x: 1, y: 2}\nb: {<<: *a, y: 3}"),
        r#"{"a":{"x":"1","y":"2"},"b":{"y":"3","x":"1"}}"#
    );
}

#[test]
fn mistakes_in_yaml_name_line_and_remedy_but_no_value() {
    for (text, line, expected) in [
        ("a:\n\t- canary", 2, "not with tabs"),
        ("a: 1\nb: *canary", 2, "in quotes"),
        ("a: 1\nb: !canary x", 2, "in quotes"),
        ("a: 1\nb: “canary”", 2, "typographic quotes"),
        ("a:\n\u{a0}\u{a0}b: canary", 2, "no-break space"),
        ("a:\n  b:\u{a0}canary", 2, "no-break space"),
        ("a:\n  – canary", 2, "typographic dash"),
        ("a: 1\nb: \"C:\\canary\"", 2, "single quotes"),
        ("a: 1\nb:canary\n\nc: 2", 2, "a colon and a space"),
        ("a:\n- b:canary\n  c: 2", 2, "a colon and a space"),
        ("a:\n- b\n- c: d: canary", 3, "with a colon is in quotes"),
        ("{\n// canary\n\"a\": 1}", 2, "a comment begins with #"),
        ("a: 1\na: canary", 2, "twice"),
        ("a: 1\n---\nb: canary", 3, "second YAML document"),
        ("--- &canary\n---\nb: *canary", 3, "unknown anchor"),
        ("a: &a [*a]", 1, "contains the alias"),
    ] {
        let Mistake { position, reason } = mistake(text);
        assert_eq!(position.line, line, "{text}: {reason}");
        assert!(reason.contains(expected), "{text}: {reason}");
        assert!(!reason.contains("canary"), "{text}: {reason}");
    }
}

#[test]
fn depth_and_expansion_of_aliases_are_limited() {
    let nested = format!("{}{}", "[".repeat(40), "]".repeat(40));
    let mut chain = "a0: &a0 x\n".to_owned();
    let mut wide = "a0: &a0 x\n".to_owned();
    for level in 1..40 {
        let below = format!("*a{},", level - 1);
        writeln!(chain, "a{level}: &a{level} [{below}]").unwrap();
        writeln!(wide, "a{level}: &a{level} [{}]", below.repeat(9)).unwrap();
    }
    for (text, expected) in [
        (format!("a = {nested}"), "nested"),
        (format!("a: {nested}"), "nested"),
        (format!("a:\n{}x", "- ".repeat(100_000)), "nested"),
        (chain, "nested"),
        (wide, "aliases are expanded"),
    ] {
        let reason = mistake(&text).reason;
        assert!(reason.contains(expected), "{reason}");
    }
}
