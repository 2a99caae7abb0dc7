//! Recorded logs of one group: every release must apply them with the same result.
//!
//! Each line of `golden/log-v*.txt` has a name, a command in hexadecimal, and the state hash after that
//! command. The hash covers all written rows, including the reply. The files never change.
//! Those of a new apply version are the output of `assert_recorded` when it fails.

use cairn_catalog::{apply, state_hash};
use cairn_schema::{decode_command, encode_command};
use cairn_testkit::BTreeStore;
use cairn_types::id::{Epoch, GroupId, Order, VersionId};
use cairn_types::import::ImportMutation;
use cairn_types::lock::{BucketLock, LegalHold, ObjectLock};
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::namespace::{Control, DataMutation, MaintenanceMutation, RootMutation};
use cairn_types::replication::ReplicatedChange;
use cairn_types::settings::{InitialSettings, SettingChange};
use cairn_types::tag::Tags;
use cairn_types::version::Versioning;

use crate::announced_ids::commits;
use crate::clock::{DAY, HOUR};
use crate::feed_steps::subscribed;
use crate::group::{BUCKET, GROUP, Group, inline, object_key};
use crate::imports::imported;
use crate::root::genesis;

fn replay(group: GroupId, log: &str) {
    let mut store = BTreeStore::new();
    for line in log.lines() {
        let [name, encoded, hash] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("malformed line: {line}");
        };
        let command = decode_command(hex::decode(encoded).unwrap().into()).unwrap();
        assert_eq!(hex::encode(encode_command(&command)), encoded, "{name}");
        apply(&mut store, group, &command).unwrap();
        assert_eq!(
            format!("{:032x}", state_hash(&store).unwrap()),
            hash,
            "{name}"
        );
    }
}

#[test]
fn log_of_apply_version_1_gives_recorded_state_hashes() {
    replay(GROUP, include_str!("../golden/log-v1.txt"));
}

#[test]
fn log_of_apply_version_2_gives_recorded_state_hashes() {
    replay(GROUP, include_str!("../golden/log-v2.txt"));
}

#[test]
fn log_of_apply_version_3_gives_recorded_state_hashes() {
    replay(GROUP, include_str!("../golden/log-v3.txt"));
}

#[test]
fn log_of_apply_version_4_gives_recorded_state_hashes() {
    replay(GroupId::ROOT, include_str!("../golden/log-v4.txt"));
}

#[test]
fn logs_of_apply_version_5_give_recorded_state_hashes() {
    replay(GroupId::ROOT, include_str!("../golden/log-v5-root.txt"));
    replay(GROUP, include_str!("../golden/log-v5-data.txt"));
}

#[test]
fn logs_of_apply_version_6_give_recorded_state_hashes() {
    replay(GroupId::ROOT, include_str!("../golden/log-v6-root.txt"));
    replay(GROUP, include_str!("../golden/log-v6-data.txt"));
}

#[test]
fn logs_of_apply_version_7_give_recorded_state_hashes() {
    replay(GroupId::ROOT, include_str!("../golden/log-v7-root.txt"));
    replay(GROUP, include_str!("../golden/log-v7-data.txt"));
}

#[test]
fn log_of_apply_version_8_gives_recorded_state_hashes() {
    replay(GROUP, include_str!("../golden/log-v8-data.txt"));
}

#[test]
fn log_of_apply_version_9_gives_recorded_state_hashes() {
    let log = include_str!("../golden/log-v9-data.txt");
    assert_recorded(GROUP, import_and_stops(9), log);
}

#[test]
fn data_log_of_apply_version_10_gives_recorded_state_hashes() {
    let log = include_str!("../golden/log-v10-data.txt");
    assert_recorded(GROUP, import_and_stops(10), log);
}

#[test]
fn root_log_of_apply_version_10_gives_recorded_state_hashes() {
    let mut root = recording(10);
    root.mutate_root(genesis()).unwrap();
    for is_quiet in [true, true, false] {
        let switch = MaintenanceMutation::SetControl(Control::Quiet(is_quiet));
        root.mutate_root(RootMutation::Maintenance(switch)).unwrap();
    }
    let log = include_str!("../golden/log-v10-root.txt");
    assert_recorded(GroupId::ROOT, root, log);
}

#[test]
fn log_of_apply_version_11_gives_recorded_state_hashes() {
    let mut group = recording_with_versions(11);
    for commit in commits(&mut group) {
        group.mutate(commit).unwrap();
    }
    assert_recorded(GROUP, group, include_str!("../golden/log-v11-data.txt"));
}

fn recording(apply_version: u32) -> Group {
    Group {
        apply_version,
        log: Some(Vec::new()),
        ..Group::new()
    }
}

/// Checks that the commands of `recorded` give the lines of `log`, and replays these.
fn assert_recorded(group: GroupId, recorded: Group, log: &str) {
    let mut store = BTreeStore::new();
    let mut lines = Vec::new();
    for command in recorded.log.unwrap() {
        apply(&mut store, group, &command).unwrap();
        let mutation = format!("{:?}", command.request.mutation);
        let name = mutation.split(['(', ')', ' ']).nth(1).unwrap();
        let encoded = hex::encode(encode_command(&command));
        let hash = state_hash(&store).unwrap();
        lines.push(format!("{name} {encoded} {hash:032x}\n"));
    }
    let lines = lines.concat();
    assert!(lines == log, "the log is now:\n{lines}");
    replay(group, log);
}

/// Records the creation of a bucket with versioning.
fn recording_with_versions(apply_version: u32) -> Group {
    let mut group = recording(apply_version);
    let opening = DataMutation::OpenBucket {
        bucket: BUCKET,
        name: BucketName::parse("a-bucket").unwrap(),
        epoch: Epoch::new(1),
        initial: InitialSettings::default(),
    };
    group.mutate(opening).unwrap();
    group.set(SettingChange::Versioning(Versioning::Enabled));
    group
}

/// Records the commands whose effects differ between the apply versions 9 and 10.
fn import_and_stops(apply_version: u32) -> Group {
    let mut group = recording_with_versions(apply_version);
    group.set(SettingChange::Lock(BucketLock::default()));
    group.set(subscribed(ConsumerKind::Import, &[("source", "")]));
    let version = VersionId::new(Order::new(10), 7);
    let mut object = inline(b"old");
    object.settings.replication = Some(imported(version));
    object.settings.lock.legal_hold = Some(LegalHold::On);
    group.put("locked", object).unwrap();
    let release = ReplicatedChange::Settings {
        changed: group.now,
        tags: Tags::default(),
        lock: Some(ObjectLock::default()),
        bypass_governance: true,
    };
    let removal = ReplicatedChange::Delete {
        bypass_governance: true,
    };
    for change in [release, removal] {
        let step = ImportMutation::Mirror {
            key: object_key("locked"),
            version,
            change,
        };
        let result = group.mutate(DataMutation::Import(BUCKET, step));
        assert_eq!(result.is_ok(), apply_version < 10, "{result:?}");
    }
    let end = DataMutation::Import(BUCKET, ImportMutation::End);
    group.mutate(end).unwrap();

    // An ordinary start, a night's stop, and a wrong date that is then corrected.
    for millis in [0, 12 * HOUR, 30 * DAY] {
        group.restart(millis);
        group.put("a", inline(b"abc")).unwrap();
    }
    group.step(-30 * DAY);
    group.confirm(false).unwrap();
    group.run(HOUR);
    for key in ["a", "b"] {
        group.put(key, inline(b"abc")).unwrap();
    }
    group
}
