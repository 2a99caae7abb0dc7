//! Bookkeeping behind a stopwatch: the open waits of a request, and the time that has counted for each phase.

use std::time::Duration;

use cairn_types::id::DiskId;

use super::{DiskTime, Phase, Phases, Timing};

/// Maximum number of disks whose time is kept. A further disk replaces the one with the least time.
const DISKS_MAX: usize = 64;

/// Shortest time that makes a phase the latest one. It skips the moments in which an abandoned request is torn down.
const LATEST_US_MIN: u64 = 1000;

/// All phases, in the order of their precedence and of their discriminants.
const PHASES: [Phase; 7] = [
    Phase::Idle,
    Phase::Client,
    Phase::Disks,
    Phase::Queue,
    Phase::Metadata,
    Phase::Deciding,
    Phase::Processing,
];

pub(super) struct PhaseTimes {
    /// Monotonic time up to which all time is booked, in microseconds.
    booked_until_us: u64,
    /// Phase that applies without a wait.
    base: Phase,
    accounts: [Account; PHASES.len()],
    /// Empty, and so not allocated, unless the request reaches a disk.
    disks: Vec<DiskAccount>,
    /// Time since the last change of the waits.
    stretch_us: u64,
    stall_us: u64,
    latest: Option<Phase>,
}

#[derive(Clone, Copy, Default)]
struct Account {
    open_waits: u32,
    time_us: u64,
    /// Time since the last settlement that has counted for the client, while this account was waited for too.
    overlap_us: u64,
}

struct DiskAccount {
    disk: DiskId,
    account: Account,
    is_left_out: bool,
}

impl PhaseTimes {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            booked_until_us: micros(now),
            base: Phase::Deciding,
            accounts: Default::default(),
            disks: Vec::new(),
            stretch_us: 0,
            stall_us: 0,
            latest: None,
        }
    }

    /// Books the time up to `now`, and begins a new stretch. Must precede each change of the waits.
    pub(super) fn end_stretch(&mut self, now: Duration) {
        self.advance(now);
        self.stretch_us = 0;
    }

    /// Books the time up to `now`.
    pub(super) fn advance(&mut self, now: Duration) {
        let passed_us = micros(now).saturating_sub(self.booked_until_us);
        if passed_us == 0 {
            return;
        }
        self.booked_until_us += passed_us;
        self.stretch_us += passed_us;
        let phase = self.applying().next().unwrap_or_default();
        self.account(phase).time_us += passed_us;
        if self.stretch_us >= LATEST_US_MIN {
            self.latest = Some(phase);
        }
        match phase {
            Phase::Idle => {}
            Phase::Client => self.book_overlap(passed_us),
            _ => self.stall_us = self.stall_us.max(self.stretch_us),
        }
        if phase == Phase::Disks {
            self.awaited_disks()
                .for_each(|disk| disk.time_us += passed_us);
        }
    }

    pub(super) fn enter(&mut self, phase: Phase) {
        self.base = phase;
    }

    pub(super) fn open(&mut self, phase: Phase, disk: Option<DiskId>) {
        self.account(phase).open_waits += 1;
        if let Some(disk) = disk.and_then(|disk| self.find_or_add(disk)) {
            disk.account.open_waits += 1;
        }
    }

    pub(super) fn close(&mut self, phase: Phase, disk: Option<DiskId>) {
        self.account(phase).open_waits -= 1;
        if let Some(known) = self.disks.iter_mut().find(|known| Some(known.disk) == disk) {
            // The list may have been full when the wait began.
            known.account.open_waits = known.account.open_waits.saturating_sub(1);
        }
    }

    pub(super) fn leave_out(&mut self, disk: DiskId) {
        if let Some(disk) = self.find_or_add(disk) {
            disk.is_left_out = true;
        }
    }

    pub(super) fn settle_overlap(&mut self, is_client_done: bool) {
        if is_client_done {
            let moved_us: u64 = self.accounts.iter().map(|one| one.overlap_us).sum();
            self.account(Phase::Client).time_us -= moved_us;
        }
        let disks = self.disks.iter_mut().map(|disk| &mut disk.account);
        for account in self.accounts.iter_mut().chain(disks) {
            let overlap_us = std::mem::take(&mut account.overlap_us);
            if is_client_done {
                account.time_us += overlap_us;
            }
        }
    }

    pub(super) fn timing(&self) -> Timing {
        let [
            idle_us,
            client_us,
            disks_us,
            queue_us,
            metadata_us,
            deciding_us,
            processing_us,
        ] = self.accounts.map(|account| account.time_us);
        let slowest = self.disks.iter().max_by_key(|disk| disk.blame());
        let slowest = slowest.filter(|disk| disk.blame() > 0);
        Timing {
            phases: Phases {
                client_us,
                deciding_us,
                metadata_us,
                disks_us,
                queue_us,
                processing_us,
                idle_us,
            },
            stall_us: self.stall_us,
            latest: self.latest,
            slowest_disk: slowest.map(|disk| DiskTime {
                disk: disk.disk,
                wait_us: disk.account.time_us,
                is_left_out: disk.is_left_out,
            }),
        }
    }

    /// Returns the phases that apply now, in the order of their precedence.
    fn applying(&self) -> impl Iterator<Item = Phase> {
        let all = PHASES.into_iter().zip(&self.accounts);
        all.filter(|(phase, account)| account.open_waits > 0 || *phase == self.base)
            .map(|(phase, _)| phase)
    }

    fn book_overlap(&mut self, passed_us: u64) {
        let Some(hidden) = self.applying().nth(1) else {
            return;
        };
        match hidden {
            Phase::Disks => self
                .awaited_disks()
                .for_each(|disk| disk.overlap_us += passed_us),
            Phase::Queue => {}
            // The request has not been storing bytes meanwhile.
            _ => return,
        }
        self.account(hidden).overlap_us += passed_us;
    }

    fn account(&mut self, phase: Phase) -> &mut Account {
        let account = self.accounts.get_mut(phase as usize);
        account.expect("each phase has an account")
    }

    fn awaited_disks(&mut self) -> impl Iterator<Item = &mut Account> {
        let accounts = self.disks.iter_mut().map(|disk| &mut disk.account);
        accounts.filter(|account| account.open_waits > 0)
    }

    /// Returns `None` if the list is full of disks with open waits.
    fn find_or_add(&mut self, disk: DiskId) -> Option<&mut DiskAccount> {
        if let Some(position) = self.disks.iter().position(|known| known.disk == disk) {
            return self.disks.get_mut(position);
        }
        if self.disks.len() == DISKS_MAX {
            let known = self.disks.iter().enumerate();
            let finished = known.filter(|(_, known)| known.account.open_waits == 0);
            let (position, _) = finished.min_by_key(|(_, known)| known.blame())?;
            self.disks.swap_remove(position);
        }
        self.disks.push(DiskAccount {
            disk,
            account: Account::default(),
            is_left_out: false,
        });
        self.disks.last_mut()
    }
}

impl DiskAccount {
    /// Ranks the disk. The time of one that was left out counts double, because it would have taken longer.
    const fn blame(&self) -> u64 {
        if self.is_left_out {
            2 * self.account.time_us + 1
        } else {
            self.account.time_us
        }
    }
}

fn micros(time: Duration) -> u64 {
    time.as_secs() * 1_000_000 + u64::from(time.subsec_micros())
}
