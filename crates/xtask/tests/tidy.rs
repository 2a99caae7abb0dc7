//! Runs `xtask tidy` over this repository as part of `cargo test`.

use std::path::Path;

use cairn_xtask::tidy;

#[test]
fn repository_is_tidy() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");

    let found = tidy::check_workspace(&root).expect("the repository can be read");

    let found: Vec<String> = found.iter().map(ToString::to_string).collect();

    assert!(
        found.is_empty(),
        "{} findings:\n{}",
        found.len(),
        found.join("\n")
    );
}
