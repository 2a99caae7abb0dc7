//! A single server is described as a server with disks, and each state of a disk has one name.

use super::{serve, start_with_objects, unmount, wait_for_status, write};

/// Words that describe the inside of a cluster, and earlier names of the state `missing`.
const FOREIGN_WORDS: [&str; 11] = [
    "blob",
    "cluster",
    "dev",
    "gateway",
    "gone",
    "group",
    "node",
    "placement",
    "pool",
    "replica",
    "shard",
];

/// Returns the foreign words in a text. A path counts as one word. The sections of the manual are named after the
/// released kinds of findings, so they are left out.
fn foreign_words(text: &str) -> Vec<String> {
    let lines = text.lines().filter(|line| !line.contains("  Manual: "));
    let text = lines.collect::<Vec<_>>().join("\n");
    let text = text.to_lowercase().replace("out of service", "gone");
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !"/._".contains(letter));
    let words = words.map(|word| word.trim_end_matches(['.', 's']).to_owned());
    words
        .filter(|word| FOREIGN_WORDS.contains(&word.as_str()))
        .collect()
}

#[test]
fn pulled_disk_is_explained_without_the_words_of_a_cluster() {
    let (_scratch, options) = serve(4);
    let server = start_with_objects(&options);
    let disk = options.disks[1].to_str().unwrap();
    unmount(&options.disks[1]);
    wait_for_status(&server, |status| status["problems"][0].is_string());
    write(&server, "meanwhile");
    let status = wait_for_status(&server, |status| {
        status["repair"]["disks_without_spare"][0].is_string()
            && status["findings"].to_string().contains("under-replicated")
    });

    let mut findings = status["findings"].as_array().unwrap().iter();
    let cause = findings.find(|finding| finding["advice"]["about"] == disk);
    let advice = &cause.unwrap()["advice"];
    let cure = format!("cairn admin disk replace {disk}");
    assert_eq!(advice["title"], "Disk missing");
    assert_eq!(advice["command"], cure);
    let text = server.admin(&["status"]).stdout;
    assert!(
        text.starts_with(&format!("problems:\n  {disk} is missing")),
        "{text}"
    );
    assert!(text.contains(&format!("\n      {cure}\n")), "{text}");
    assert!(
        text.contains("\n    Manual: reference/findings.md#disk-"),
        "{text}"
    );
    assert!(text.contains("3 in service, 1 missing"), "{text}");
    assert!(!text.contains("waiting until"), "{text}");

    assert_eq!(
        foreign_words(&status["problems"].to_string()),
        [""; 0],
        "{status}"
    );
    for command in [
        "status",
        "status --all",
        "disk",
        "capacity",
        "repair",
        "scrub",
        "fsck",
        "census",
        "activity",
        "node",
        "metadata-group",
        "convert --all --dry-run",
    ] {
        let arguments: Vec<&str> = command.split(' ').collect();
        let ran = server.admin(&arguments);
        let text = ran.stdout;
        assert!(!text.is_empty(), "{command}: {}", ran.stderr);
        assert_eq!(foreign_words(&text), [""; 0], "{command}: {text}");
    }
}
