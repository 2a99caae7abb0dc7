//! POST policies, checked against form fields. The input contains one `name=value` line per field, an empty
//! line, and the policy in plain JSON.

#![no_main]

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_fuzz::NOW;
use cairn_s3::form::{Fields, PostPolicy};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &str| {
    // The raw input is rarely valid Base64. Parsing it must not panic.
    drop(PostPolicy::parse(input));
    let (lines, document) = input.split_once("\n\n").unwrap_or(("", input));
    let mut fields = Fields::default();
    for (name, value) in lines.lines().filter_map(|line| line.split_once('=')) {
        fields.push(name, value.to_owned());
    }
    let Ok(policy) = PostPolicy::parse(&STANDARD.encode(document)) else {
        return;
    };
    if policy.check(&fields, "bucket", NOW).is_ok() {
        // A policy must reject a field that it does not mention. The exception is a policy in which the
        // fuzzer has guessed this field's name.
        fields.push("unforeseen\u{0}field", String::new());
        let foreseen = document.contains("nforeseen");
        assert!(policy.check(&fields, "bucket", NOW).is_err() || foreseen);
    }
});
