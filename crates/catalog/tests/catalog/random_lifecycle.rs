//! Random changes by clients, interleaved with arbitrary and outdated decisions.
//!
//! The expected result of each action follows from the key's history alone. The rows are audited after each
//! step, which also checks the counters, the blobs and the remote copies.

use std::collections::{HashMap, HashSet};
use std::mem::{Discriminant, discriminant};

use cairn_types::archive::RestoreState;
use cairn_types::id::{BucketId, Epoch, Order, UploadId, VersionId};
use cairn_types::lock::{BucketLock, LegalHold};
use cairn_types::namespace::data::{KeyAction, KeyDecision, KeyHistory};
use cairn_types::namespace::{DataMutation, DataReply};
use cairn_types::settings::SettingChange;
use cairn_types::storage_class::StorageClass;
use cairn_types::version::{NamedVersion, Versioning};

use crate::archive::{begin, finish};
use crate::feed_steps::{Mirror, limits};
use crate::group::{BUCKET, Dice, Group};
use crate::lifecycle_steps::{FAR_FUTURE, archive, rules, target};
use crate::purge::purge;
use crate::upload::{complete_object, create, put_part};
use crate::versions::delete;

const KEYS: [&str; 2] = ["a", "b"];

/// Time between two steps. Request ids expire after a few steps, which keeps the audits short.
const STEP_MS: u64 = 200_000;

/// Decision that the worker has made but not sent yet.
struct PendingDecision {
    decision: KeyDecision,
    is_valid: bool,
}

struct Simulation {
    group: Group,
    dice: Dice,
    mirror: Mirror,
    has_rules: bool,
    pending: Vec<PendingDecision>,
    /// Latest attempt of each restore, by the order of its version. An attempt stores all bodies at once.
    attempts: HashMap<Order, u64>,
    /// Kinds of the actions sent so far, with their results.
    seen: HashSet<(Discriminant<KeyAction>, bool)>,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut group = Group::with_rules();
        group.set(limits(600, 1 << 20));
        group.put_blob("a");
        let enabled = SettingChange::Versioning(Versioning::Enabled);
        match seed % 4 {
            0 => {}
            1 => group.set(SettingChange::Versioning(Versioning::Suspended)),
            2 => group.set(enabled),
            _ => {
                group.set(enabled);
                group.set(SettingChange::Lock(BucketLock::default()));
            }
        }
        Self {
            group,
            dice: Dice(seed),
            mirror: Mirror::default(),
            has_rules: true,
            pending: Vec::new(),
            attempts: HashMap::new(),
            seen: HashSet::new(),
        }
    }

    /// Checks that replaying the feed gives the bucket's versions, and that each changed version has an entry.
    fn check_feed(&mut self, before: &[KeyHistory]) {
        let changes = self.mirror.follow(&self.group);
        for (key, before) in KEYS.iter().zip(before) {
            for version in self.group.history(key).versions {
                let has_entry = changes.iter().any(|one| one.version == version.version);
                assert!(
                    has_entry || before.versions.contains(&version),
                    "{version:?}"
                );
            }
        }
    }

    fn step(&mut self) {
        self.group.now = self.group.now.plus_millis(STEP_MS);
        let key = KEYS[self.dice.below(KEYS.len())];
        let history = self.group.history(key);
        let chosen = history
            .versions
            .get(self.dice.below(history.versions.len()));
        let version = chosen.map_or(VersionId::new(Order::new(0), 0), |one| one.version);
        let restore = chosen.and_then(|one| one.object.as_ref()?.restore);
        match self.dice.below(20) {
            0 => {
                self.has_rules = self.dice.below(3) > 0;
                self.group.set(rules(self.has_rules));
            }
            1 => self.group.continue_scan(1),
            2..=6 => {
                self.change(key, version);
                self.check_change(key, &history);
            }
            _ if self.pending.len() > self.dice.below(2) => {
                let index = self.dice.below(self.pending.len());
                let pending = self.pending.remove(index);
                self.send(&pending);
            }
            _ => {
                let action = self.choose_action(&history, version, restore);
                let mut decision = self.group.decision(key, &[action]);
                decision.next = (self.dice.below(10) > 0).then_some(FAR_FUTURE);
                let is_valid = true;
                self.pending.push(PendingDecision { decision, is_valid });
            }
        }
        for pending in &mut self.pending {
            pending.is_valid &= self.group.history(pending.decision.key.as_str()).stamp != 0;
        }
        self.group.audit();
    }

    /// Sends a client's request, which may be refused.
    fn change(&mut self, key: &str, version: VersionId) {
        let choice = self.dice.below(12);
        let group = &mut self.group;
        match choice {
            0 => _ = group.put_blob(key),
            1 => _ = complete_object(group, key, 2),
            2 => _ = delete(group, key, None),
            3 => _ = delete(group, key, Some(NamedVersion::Id(version))),
            4 => _ = group.tag(key, version, &self.dice.0.to_string()),
            5 => {
                let upload = create(group, key);
                put_part(group, &upload, 1, 3).unwrap();
            }
            6 => {
                let target = target(key, version);
                let legal_hold = LegalHold::On;
                _ = group.mutate(DataMutation::SetLegalHold { target, legal_hold });
            }
            _ => _ = group.request_restore(key, version, group.now.plus_millis(5 * STEP_MS)),
        }
    }

    fn check_change(&mut self, key: &str, before: &KeyHistory) {
        let after = self.group.history(key);
        if (&after.versions, &after.uploads) == (&before.versions, &before.uploads) {
            assert_eq!(after.stamp, before.stamp);
        } else if after.versions.is_empty() && after.uploads.is_empty() {
            assert_eq!(after.stamp, 0);
        } else if self.has_rules || before.stamp != 0 {
            assert!(after.stamp > before.stamp && self.group.due().contains(key));
        }
        for pending in &mut self.pending {
            if pending.decision.key.as_str() == key {
                pending.is_valid &= after.versions.ends_with(&before.versions);
            }
        }
    }

    fn choose_action(
        &mut self,
        history: &KeyHistory,
        version: VersionId,
        restore: Option<RestoreState>,
    ) -> KeyAction {
        let attempt = self.attempts.get(&version.order()).copied().unwrap_or(1);
        match (self.dice.below(12), restore) {
            (0, _) => KeyAction::ExpireCurrent(version),
            (1, _) => KeyAction::RemoveNoncurrent(version),
            (2, _) => KeyAction::RemoveExpiredMarker(version),
            (3, _) => KeyAction::AbortUpload(
                history
                    .uploads
                    .first()
                    .map_or(UploadId::new(0), |one| one.0),
            ),
            (4, _) => KeyAction::SetClass {
                version,
                class: StorageClass::StandardIa,
            },
            (5, _) | (_, None) => {
                self.group.reserve_copy(self.dice.0.into()).unwrap();
                archive(version, self.dice.0.into())
            }
            (6, _) | (_, Some(RestoreState::Restored { .. })) => KeyAction::EndRestore(version),
            (7 | 8, _) => begin(version, self.dice.0),
            _ => finish(version, attempt, self.group.now.plus_millis(5 * STEP_MS)),
        }
    }

    fn send(&mut self, pending: &PendingDecision) {
        let decision = &pending.decision;
        let key = decision.key.as_str();
        let action = &decision.actions[0];
        let before = self.group.history(key);
        let expected = pending.is_valid && self.has_precondition(&before, action);
        let applied = self.group.decide(decision.clone());
        assert_eq!(applied, [expected], "{decision:?} on {before:?}");
        self.seen.insert((discriminant(action), expected));

        let after = self.group.history(key);
        assert!(expected || after == before);
        let is_finished = expected && decision.stamp == before.stamp;
        let is_empty = after.versions.is_empty() && after.uploads.is_empty();
        let leaves = is_empty || is_finished && decision.next.is_none();
        assert_eq!(after.stamp, if leaves { 0 } else { before.stamp });
        assert_eq!(
            self.group.due().contains(key),
            after.stamp != 0 && !is_finished
        );
        match *action {
            KeyAction::BeginRestore { version, attempt } if expected => {
                self.attempts.insert(version.order(), attempt);
                // The bodies that the version does not have are refused.
                for (part, len) in [(0, 7), (1, 5 << 20), (2, 5 << 20)] {
                    let body = self.group.new_body(len);
                    _ = self.group.restore_body(key, version, attempt, part, &body);
                }
            }
            KeyAction::FinishRestore { version, .. } if expected => {
                self.attempts.remove(&version.order());
            }
            _ => {}
        }
    }

    fn has_precondition(&self, history: &KeyHistory, action: &KeyAction) -> bool {
        let versions = &history.versions;
        let position = |id| versions.iter().position(|one| one.version == id);
        let object = |id| versions[position(id)?].object.as_ref();
        let restore = |id| object(id)?.restore;
        match *action {
            KeyAction::ExpireCurrent(id) => position(id) == Some(0) && object(id).is_some(),
            KeyAction::RemoveNoncurrent(id) => {
                position(id) > Some(0) && object(id).is_none_or(|one| one.lock.is_empty())
            }
            KeyAction::RemoveExpiredMarker(id) => {
                versions.len() == 1 && position(id).is_some() && object(id).is_none()
            }
            KeyAction::AbortUpload(id) => history.uploads.iter().any(|one| one.0 == id),
            KeyAction::SetClass { version, .. } => object(version).is_some(),
            KeyAction::Archive { version, .. } => {
                object(version).is_some_and(|one| one.restore.is_none())
            }
            KeyAction::BeginRestore { version, .. } => {
                matches!(restore(version), Some(RestoreState::Ongoing { .. }))
            }
            KeyAction::FinishRestore {
                version, attempt, ..
            } => object(version).is_some() && self.attempts.get(&version.order()) == Some(&attempt),
            KeyAction::EndRestore(id) => {
                matches!(restore(id), Some(RestoreState::Restored { until }) if until <= self.group.now)
            }
        }
    }

    /// Deletes the bucket, one version or upload per command. The audit finds any row that is left behind.
    fn delete_bucket(&mut self) {
        purge(&mut self.group, 2).unwrap();
        let drain = DataMutation::DrainBucket {
            bucket: BUCKET,
            epoch: Epoch::new(3),
            opened_below: BucketId::new(2),
            limit: 1,
        };
        while self.group.mutate(drain.clone()).unwrap() == (DataReply::Drained { more: true }) {
            self.group.audit();
        }
        self.group.audit();
    }
}

#[test]
fn actions_are_applied_exactly_if_stamp_and_precondition_allow_it() {
    let mut seen = HashSet::new();
    for seed in 0..24 {
        println!("seed {seed}");
        let mut simulation = Simulation::new(seed);
        for _ in 0..300 {
            let before = KEYS.map(|key| simulation.group.history(key));
            simulation.step();
            simulation.check_feed(&before);
        }
        simulation.delete_bucket();
        seen.extend(simulation.seen);
    }
    assert_eq!(seen.len(), 2 * 9, "each action is both applied and skipped");
}
