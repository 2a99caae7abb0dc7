//! Recorded logs of one group: every release must apply them with the same result.
//!
//! Each line of `golden/log-v*.txt` has a name, a command in hexadecimal, and the state hash after that
//! command. The hash covers all written rows, including the reply. The files never change.

use cairn_catalog::{apply, state_hash};
use cairn_schema::{decode_command, encode_command};
use cairn_testkit::BTreeStore;
use cairn_types::id::GroupId;

use crate::group::GROUP;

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
