//! The JSON of the status is released: its words stay, and those of other releases pass through.

use std::fmt::Debug;

use cairn_types::cluster::{DiskHealth, DiskState, Profile, ReplicaState};
use cairn_types::id::{DiskId, GroupId};
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::storage_class::StorageClass;
use cairn_types::word::Word;
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    BackupActivity, BackupGapKind, ClusterStatus, Finding, FindingKind, MasterKeyState, NodeRole,
    NodeState, NotReadyReason, ServiceState, Subject, Writes, example,
};

/// Checks that `values` are written as the comma-separated `released` words, and are read from them.
fn assert_words<T: Word + PartialEq + Debug>(values: &[T], released: &str) {
    let words: Vec<String> = values.iter().map(ToString::to_string).collect();
    assert_eq!(words.join(", "), released);
    for (value, word) in values.iter().zip(&words) {
        assert_eq!(T::from_word(word), Some(*value));
    }
}

fn json_of(value: &impl Serialize) -> Value {
    serde_json::to_value(value).unwrap()
}

#[test]
fn states_have_their_released_words() {
    assert_words(ServiceState::ALL, "in service, out of service, missing");
    assert_words(
        DiskState::ALL,
        "in, slow, full, readonly, failed, gone, draining",
    );
    for health in DiskHealth::ALL {
        assert!(DiskState::from_word(health.name()).is_some(), "{health:?}");
    }
    assert_words(
        ReplicaState::ALL,
        "leader, follower, candidate, learner, stopped",
    );
    assert_words(
        ConsumerKind::ALL,
        "notification, replication, journal, access-log, import",
    );
    assert_words(
        NotReadyReason::ALL,
        "starting, stopping, no-cluster, not-registered-yet, restoring, release-too-old, format-too-old, \
         wrong-master-key, \
         no-disk-in-service, no-metadata-leader, metadata-disk-full, no-write-quorum, writes-refused, problem, \
         stale-check",
    );
    assert_words(BackupActivity::ALL, "snapshot, verify");
    assert_words(
        BackupGapKind::ALL,
        "metadata, objects, cold-tiers, open-imports, unreadable-blobs, keys-and-settings",
    );
    assert_words(&Profile::ALL, "1+0, 1+1, 2+1, 2+2, 4+2, 8+4");
    assert_words(
        &StorageClass::ALL,
        "STANDARD, REDUCED_REDUNDANCY, STANDARD_IA, ONEZONE_IA, INTELLIGENT_TIERING, GLACIER_IR, GLACIER, \
         DEEP_ARCHIVE",
    );
}

#[test]
fn closed_enums_have_their_released_words() {
    use MasterKeyState::{Current, Missing, Needed, Unused};
    let roles = [NodeRole::Meta, NodeRole::Storage, NodeRole::Gateway];
    assert_eq!(json_of(&roles), json!(["meta", "storage", "gateway"]));
    let states = [NodeState::Up, NodeState::Down];
    assert_eq!(json_of(&states), json!(["up", "down"]));
    let keys = [Current, Needed, Unused, Missing];
    assert_eq!(
        json_of(&keys),
        json!(["current", "needed", "unused", "missing"])
    );
    let writes = [Writes::Full, Writes::Reduced, Writes::Stopped];
    assert_eq!(json_of(&writes), json!(["full", "reduced", "stopped"]));
}

#[test]
fn kinds_of_findings_have_their_released_words() {
    assert_words(
        FindingKind::ALL,
        "no-leader, format-too-old, no-gateway, \
         restoring, not-checked, check-pending, restart-blocked, config-not-loaded, \
         certificate-expiring, certificate-renewal-due, meta-node-unreachable, meta-node-ill, \
         not-voter, replica-behind, replica-stopped, \
         replicas-differ, histories-differ, meta-disk-full, metadata-damaged, backup-stale, \
         backup-misconfigured, place-missing, other-copy, quiet-in-use, empty-store, backup-failing, \
         backup-missing, no-backup, backup-damaged, backup-holding, backup-lock, backup-retention, backup-space, \
         storage-node-unreachable, storage-node-cut-off, disk-missing, disk-replaced, disk-out-of-service, \
         disk-full, damaged-cells, redundancy-unconfirmed, degraded-blobs, unreadable-blobs, pool-degraded, \
         no-write-quorum, writes-refused, master-key, vault-token-rejected, disk-nearly-full, \
         uploads-abandoned, root-keys-differ, upgrade-waiting, disk-read-only, under-replicated-versions, \
         unreadable-versions, census-outdated, clock-stepped, clock-catching-up, import-held, disks-shared, \
         disk-slow, repair-stuck, repair-paused, collector-off, quiet, census-missing, master-key-lost, \
         master-key-copy, key-file-readable, provisioning-incomplete, job-failing, \
         deny-ineffective, vault-token-expiring, encryption-differs, \
         tier-missing, tier-failing, tier-keeps-space, \
         consumer-failing, consumer-lagging, consumer-missed-changes, replication-refused, \
         alerts-failing, alerts-misconfigured",
    );
}

#[test]
fn ids_keep_their_json_forms() {
    let mut sent = json_of(&example());
    let disk = "ffffffffffffffffffffffffffffffff";
    assert_eq!(sent["cluster"], "00000000000000000000000000000000");
    assert_eq!(sent["groups"][1]["group"], 1);
    assert_eq!(sent["nodes"][2]["id"], u64::MAX);
    assert_eq!(sent["disks"][0]["disk"], disk);
    assert_eq!(sent["pools"][0]["pool"], 1);
    let key = json!({"id": "00000000000000ab", "secrets": 0, "state": "current", "note": ""});
    sent["master_keys"] = json!([key]);
    sent["server"] = json!({
        "directories": [{"disk": disk}, {"disk": null}, {}],
        "backup": {"master_keys": [key["id"]]},
    });

    let passed_on = json_of(&serde_json::from_value::<ClusterStatus>(sent).unwrap());

    assert_eq!(passed_on["master_keys"][0], key);
    assert_eq!(passed_on["server"]["backup"]["master_keys"][0], key["id"]);
    let directories = passed_on["server"]["directories"].as_array().unwrap();
    let disks: Value = directories.iter().map(|one| one["disk"].clone()).collect();
    assert_eq!(disks, json!([disk, null, null]));
}

#[test]
fn words_of_a_later_release_are_passed_on() {
    let mut sent = json_of(&example());
    sent["groups"][0]["replicas"][0]["state"] = json!("witness");
    sent["disks"][0]["state"] = json!("asleep");
    sent["disks"][0]["condition"] = json!("spun-down");
    sent["pools"][0]["profile"] = json!("16+4");
    sent["pools"][0]["storage_classes"] = json!(["STANDARD", "EXPRESS"]);
    sent["findings"] = json!([
        {"kind": "disk-hot", "subject": "s1:/d", "warning": true, "message": "", "since_ms": null,
         "manual": "reference/findings.md#disk-hot"}
    ]);

    let status: ClusterStatus = serde_json::from_value(sent.clone()).unwrap();

    assert_eq!(json_of(&status), sent);
    assert!(status.disks[0].needs_attention());
    assert!(!status.has_finding(FindingKind::ALL));
}

#[test]
fn subjects_are_read_back_from_their_released_texts() {
    let directory = Subject::Directory {
        node: "s1".to_owned(),
        path: "/a:b".to_owned(),
    };
    let replica = Subject::Replica {
        node: "m1".to_owned(),
        group: GroupId::new(2),
    };
    let consumer = Subject::Consumer {
        kind: ConsumerKind::AccessLog,
        description: "access-log of bucket a to b".to_owned(),
    };
    let disk = Subject::Disk(DiskId::new(0xab));
    for (kind, subject, text) in [
        (FindingKind::Quiet, Subject::Store, ""),
        (
            FindingKind::DiskOutOfService,
            disk,
            "000000000000000000000000000000ab",
        ),
        (FindingKind::DiskOutOfService, directory, "s1:/a:b"),
        (FindingKind::ReplicaStopped, replica, "m1:2"),
        (
            FindingKind::ConsumerFailing,
            consumer,
            "access-log of bucket a to b",
        ),
        (
            FindingKind::BackupStale,
            Subject::Place("s3://a".to_owned()),
            "s3://a",
        ),
    ] {
        let finding = kind.about(subject, "");
        let sent = json_of(&finding);
        assert_eq!(sent["subject"], text);
        assert_eq!(serde_json::from_value::<Finding>(sent).unwrap(), finding);
    }
}

#[test]
fn status_can_be_parsed_from_its_json_and_root_group_has_no_backlog() {
    let mut status = example();
    let json = serde_json::to_string_pretty(&status).unwrap();
    assert_eq!(json.matches("freed_blobs").count(), 1, "{json}");
    for part in [
        "\"leader\": null",
        "\"role\": \"meta\"",
        "\"state\": \"down\"",
        "\"condemned_blobs\": 0,",
    ] {
        assert!(json.contains(part), "{part} in {json}");
    }
    assert_eq!(
        serde_json::from_str::<ClusterStatus>(&json).unwrap(),
        status
    );
    status.groups.clear();
    assert_ne!(
        serde_json::from_str::<ClusterStatus>(&json).unwrap(),
        status
    );
}
