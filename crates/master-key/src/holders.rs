//! Decides from the key ids of all processes which master key is used for what. Does no I/O.

use cairn_admin_api::status::{MasterKeyState, MasterKeyStatus};
use cairn_cluster_client::reports::{ListedProcess, ProcessList, Role};
use cairn_crypto::KeyId;

use super::secrets::SecretCounts;

/// Maximum number of processes that a note names.
const NAMED_MAX: usize = 5;

/// Running processes that open or seal secrets: all gateways, and the metadata nodes that have a master key.
/// A process that has not reported yet counts as one without any of the keys.
#[derive(Debug, Clone)]
pub struct KeyHolders {
    holders: Vec<Holder>,
    /// Whether every running process is known.
    is_complete: bool,
    /// Whether no secret can still be on its way to the log under a key that no process has first.
    is_settled: bool,
    resealer: Resealer,
}

/// Process that seals secrets again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Resealer {
    ThisProcess,
    AnotherGateway,
    /// No gateway runs.
    Nobody,
}

#[derive(Debug, Clone)]
struct Holder {
    /// `None` until the process has reported.
    name: Option<String>,
    /// Key ids, newest first.
    keys: Vec<KeyId>,
}

impl KeyHolders {
    /// Describes a process that runs all roles.
    pub fn alone(keys: Vec<KeyId>) -> Self {
        let name = Some(String::new());
        Self {
            holders: vec![Holder { name, keys }],
            is_complete: true,
            is_settled: true,
            resealer: Resealer::ThisProcess,
        }
    }

    /// Describes the processes of a cluster. The gateway with the lowest node id seals secrets again.
    pub fn listed(list: &ProcessList) -> Self {
        let is_holder = |process: &&ListedProcess| match (process.role, &process.report) {
            (Role::Storage, _) => false,
            (Role::Meta, Some(report)) => !report.master_keys.is_empty(),
            (Role::Meta, None) | (Role::Gateway, _) => true,
        };
        let holders = list.processes.iter().filter(is_holder).map(|process| {
            let ids = process.report.iter().flat_map(|report| &report.master_keys);
            Holder {
                name: process.report.as_ref().map(|report| report.name.clone()),
                keys: ids.copied().map(KeyId::from_u64).collect(),
            }
        });
        let gateways = list
            .processes
            .iter()
            .filter(|one| one.role == Role::Gateway);
        let resealer = match gateways.min_by_key(|gateway| gateway.node) {
            Some(gateway) if gateway.is_caller => Resealer::ThisProcess,
            Some(_) => Resealer::AnotherGateway,
            None => Resealer::Nobody,
        };
        Self {
            holders: holders.collect(),
            is_complete: list.is_complete,
            is_settled: list.are_keys_settled,
            resealer,
        }
    }

    /// Returns the key for a new secret: the first of `own` that all processes have. If there is none, or not
    /// all processes are known, it is the first one that already seals secrets. Without such secrets, it is
    /// the oldest one; or `None` until all processes are known, because status may have shown that key as
    /// unused.
    pub(super) fn sealing_key(&self, own: &[KeyId], counts: &SecretCounts) -> Option<KeyId> {
        let is_common =
            |id: &&KeyId| self.is_complete && self.holders.iter().all(|one| one.keys.contains(id));
        let common = own.iter().find(is_common);
        let in_use = own.iter().find(|id| counts.contains_key(id));
        let oldest = own.last().filter(|_| self.is_complete);
        common.or(in_use).or(oldest).copied()
    }

    /// Returns the key that this process must seal all stored secrets with; `None` if it must not do so now.
    pub(super) fn resealing_key(&self) -> Option<KeyId> {
        let may_reseal = self.is_complete && self.resealer == Resealer::ThisProcess;
        self.agreed_key().filter(|_| may_reseal)
    }

    /// Returns the state of each key that a process has or that seals a secret, newest first. `counts` must
    /// have been read after the processes were listed; `is_current` is false if they may be outdated.
    pub fn statuses(&self, counts: &SecretCounts, is_current: bool) -> Vec<MasterKeyStatus> {
        let mut by_length: Vec<&Holder> = self.holders.iter().collect();
        by_length.sort_by_key(|holder| std::cmp::Reverse(holder.keys.len()));
        let mut ids: Vec<KeyId> = Vec::new();
        let held = by_length.into_iter().flat_map(|holder| &holder.keys);
        for id in held.chain(counts.keys()) {
            if !ids.contains(id) {
                ids.push(*id);
            }
        }
        let status = |id: KeyId| {
            let secrets = counts.get(&id).copied().unwrap_or(0);
            let (state, note) = self.state(id, secrets, is_current);
            MasterKeyStatus {
                id,
                secrets,
                state,
                note,
                needed_at: Vec::new(),
            }
        };
        ids.into_iter().map(status).collect()
    }

    fn state(&self, id: KeyId, secrets: u64, is_current: bool) -> (MasterKeyState, String) {
        let agreed = self.agreed_key();
        if agreed == Some(id) {
            return (MasterKeyState::Current, "seals new secrets".to_owned());
        }
        if !self.is_held(id) && self.is_complete {
            let note = "no running process has this key".to_owned();
            return (MasterKeyState::Missing, note);
        }
        let reason = if !self.is_complete || !is_current {
            "not all processes are known yet".to_owned()
        } else if agreed.is_none() {
            self.describe_dissent(id)
        } else if secrets > 0 && self.resealer == Resealer::Nobody {
            "the rotation waits for a gateway to run".to_owned()
        } else if secrets > 0 {
            "its secrets are being sealed with the first key".to_owned()
        } else if !self.is_settled {
            "the keys have changed within the last seconds".to_owned()
        } else {
            return (MasterKeyState::Unused, "you can remove it".to_owned());
        };
        (MasterKeyState::Needed, format!("keep it: {reason}"))
    }

    /// Whether a known process has the key.
    pub fn is_held(&self, id: KeyId) -> bool {
        self.holders.iter().any(|one| one.keys.contains(&id))
    }

    /// Returns the key that all processes have first.
    fn agreed_key(&self) -> Option<KeyId> {
        let first = self.holders.first()?.keys.first()?;
        let mut firsts = self.holders.iter().map(|holder| holder.keys.first());
        firsts.all(|key| key == Some(first)).then_some(*first)
    }

    /// Describes the processes whose first key is not `id`, or is unknown.
    fn describe_dissent(&self, id: KeyId) -> String {
        let holders = self.holders.iter();
        let others = holders.filter(|holder| holder.keys.first() != Some(&id));
        let mut names: Vec<&str> = others.filter_map(|holder| holder.name.as_deref()).collect();
        if names.is_empty() {
            return "a process has not reported its keys yet".to_owned();
        }
        names.sort_unstable();
        // The roles of a machine share its name.
        names.dedup();
        if names.len() > NAMED_MAX {
            names.truncate(NAMED_MAX);
            names.push("…");
        }
        format!("it is not the first key of {}", names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::reports::ProcessReport;
    use cairn_types::id::NodeId;

    use super::*;

    const OLD: u64 = 1;
    const NEW: u64 = 2;
    const BOTH: [KeyId; 2] = [KeyId::from_u64(NEW), KeyId::from_u64(OLD)];

    fn process(role: Role, node: u64, keys: Option<&[u64]>) -> ListedProcess {
        ListedProcess {
            node: NodeId::new(node),
            role,
            report: keys.map(|keys| ProcessReport {
                name: format!("p{node}"),
                master_keys: keys.to_vec(),
                ..ProcessReport::default()
            }),
            is_caller: node == 1,
        }
    }

    /// Returns a list with the calling gateway, which has both keys, and one other process.
    fn with(role: Role, keys: Option<&[u64]>) -> ProcessList {
        ProcessList {
            processes: vec![
                process(Role::Gateway, 1, Some(&[NEW, OLD])),
                process(role, 2, keys),
            ],
            is_from_leader: true,
            is_complete: true,
            are_keys_settled: true,
            waiting_for: Vec::new(),
        }
    }

    fn agreed() -> ProcessList {
        with(Role::Gateway, Some(&[NEW, OLD]))
    }

    fn under(key: u64) -> SecretCounts {
        SecretCounts::from([(KeyId::from_u64(key), 3)])
    }

    #[test]
    fn new_key_seals_once_all_have_it_and_reseals_once_all_have_it_first() {
        for (list, sealing, resealing) in [
            (with(Role::Gateway, Some(&[OLD])), OLD, None),
            (with(Role::Meta, Some(&[OLD])), OLD, None),
            (with(Role::Gateway, None), OLD, None),
            (with(Role::Meta, None), OLD, None),
            (with(Role::Gateway, Some(&[OLD, NEW])), NEW, None),
            (with(Role::Gateway, Some(&[NEW])), NEW, Some(NEW)),
            (with(Role::Meta, Some(&[])), NEW, Some(NEW)),
            (with(Role::Storage, None), NEW, Some(NEW)),
        ] {
            let holders = KeyHolders::listed(&list);
            let chosen = holders.sealing_key(&BOTH, &under(OLD));
            assert_eq!(chosen.map(KeyId::to_u64), Some(sealing), "{list:?}");
            let target = holders.resealing_key();
            assert_eq!(target.map(KeyId::to_u64), resealing, "{list:?}");
        }
    }

    #[test]
    fn incomplete_list_changes_no_key() {
        let holders = KeyHolders::listed(&ProcessList {
            is_complete: false,
            ..agreed()
        });
        assert_eq!(holders.resealing_key(), None);
        for key in [OLD, NEW] {
            let chosen = holders.sealing_key(&BOTH, &under(key));
            assert_eq!(chosen, Some(KeyId::from_u64(key)));
        }
        assert_eq!(holders.sealing_key(&BOTH, &SecretCounts::new()), None);
    }

    #[test]
    fn only_one_gateway_reseals() {
        let mut list = agreed();
        list.processes[1].node = NodeId::new(0);
        assert_eq!(KeyHolders::listed(&list).resealing_key(), None);
    }

    #[test]
    fn old_key_is_unused_only_when_nothing_can_need_it() {
        let state = |list: &ProcessList, counts: &SecretCounts, is_current| {
            KeyHolders::listed(list).statuses(counts, is_current)[1].state
        };
        assert_eq!(state(&agreed(), &under(NEW), true), MasterKeyState::Unused);
        assert_eq!(state(&agreed(), &under(NEW), false), MasterKeyState::Needed);
        assert_eq!(state(&agreed(), &under(OLD), true), MasterKeyState::Needed);
        let changes: [fn(&mut ProcessList); 3] = [
            |list| list.is_complete = false,
            |list| list.are_keys_settled = false,
            |list| *list = with(Role::Meta, Some(&[OLD, NEW])),
        ];
        for change in changes {
            let mut list = agreed();
            change(&mut list);
            let found = state(&list, &under(NEW), true);
            assert_eq!(found, MasterKeyState::Needed, "{list:?}");
        }
    }

    #[test]
    fn process_without_a_report_keeps_every_key_and_has_no_name() {
        let holders = KeyHolders::listed(&with(Role::Gateway, None));
        let statuses = holders.statuses(&under(NEW), true);
        let note = "keep it: a process has not reported its keys yet";
        assert_eq!(statuses[0].note, note);
        assert_eq!(statuses[1].state, MasterKeyState::Needed);
    }

    #[test]
    fn status_names_the_process_that_lacks_the_new_key_and_a_key_that_nobody_has() {
        let holders = KeyHolders::listed(&with(Role::Gateway, Some(&[OLD])));
        let statuses = holders.statuses(&under(9), true);
        assert_eq!(statuses[0].note, "keep it: it is not the first key of p2");
        assert_eq!(statuses[2].state, MasterKeyState::Missing);
    }
}
