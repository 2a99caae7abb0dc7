//! Gateways apply `cluster.provision_file` after their start, and whenever its content changes.

use std::fmt::Write as _;
use std::fs;

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::wait;

use crate::fixture::{TIMEOUT, start_cluster};

const FAILED: &str = "failed to apply the provisioning file";

#[test]
fn gateways_apply_the_same_file_together_and_survive_an_invalid_one() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("provision.yaml");
    let replace = |text: &str| {
        let new = directory.path().join("new");
        fs::write(&new, text).unwrap();
        fs::rename(&new, &file).unwrap();
    };
    replace(r#"{"users": [], "buckets": []}"#);
    let setting = format!("cluster.provision_file={}", file.display());
    let size = ["--meta", "1", "--storage", "1", "--gateways", "3"];
    let cluster = start_cluster("provision", &[&size[..], &["--set", &setting]].concat());
    let wait_for_failures = |count: u64| {
        let failures = || cluster.metric_sum(Role::Gateway, "cairn_provisioning_failed", &[]);
        let is_reached = wait::until(TIMEOUT, || failures() == count);
        assert!(is_reached, "{:?}", cluster.error_lines(&[]));
    };

    replace("buckets:\n  - name: photos\n    versoning: true\n");
    wait_for_failures(3);
    let is_logged = wait::until(TIMEOUT, || cluster.error_lines(&[]).len() == 3);
    assert!(is_logged, "{:?}", cluster.error_lines(&[]));
    for line in cluster.error_lines(&[]) {
        let parts = [FAILED, "line 3", "versoning"];
        assert!(parts.iter().all(|part| line.contains(part)), "{line}");
    }
    cluster.wait_until_writable();

    let mut text =
        "users:\n  - {id: alice, access_key: alice-key, secret_key: alice-secret}\nbuckets:\n"
            .to_owned();
    for number in 0..10 {
        writeln!(
            text,
            "  - {{name: photos-{number}, owner: alice, versioning: true}}"
        )
        .unwrap();
    }
    replace(&text);
    wait_for_failures(0);
    let buckets = cluster.admin_stdout(&["bucket", "list"]);
    assert_eq!(buckets.matches("alice").count(), 10, "{buckets}");
    cluster.finish(&["versoning"]);
}
