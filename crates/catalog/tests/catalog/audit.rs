//! The audit detects missing rows.

use cairn_catalog::Txn;
use cairn_testkit::audit;
use cairn_types::namespace::{DataMutation, DataReply};

use crate::group::Group;
use crate::lifecycle_steps::rules;
use crate::upload::complete_object;

/// Keys of the group row, the state hash row and the start of the schedule. The audit cannot detect that they
/// are missing, because a new group does not have them yet.
const UNDETECTED: [&[u8]; 3] = [&[0x01], &[0x02], &[0x2a]];

#[test]
fn audit_detects_any_missing_row() {
    let mut group = Group::with_bucket();
    let blobs = vec![group.blob()];
    let condemned = group.mutate(DataMutation::CondemnBlobs {
        blobs: blobs.clone(),
    });
    assert_eq!(condemned, Ok(DataReply::Condemned(blobs)));
    group.set(rules(true));
    group.continue_scan(1);
    complete_object(&mut group, "archived", 2);
    group.archive_newest("archived", 1);
    group.audit();
    for (key, _) in group.store.rows() {
        if UNDETECTED.contains(&key) {
            continue;
        }
        let mut damaged = group.store.clone();
        damaged.delete(key.to_vec());
        assert_ne!(audit(&damaged).unwrap(), [], "without {key:?}");
    }
}
