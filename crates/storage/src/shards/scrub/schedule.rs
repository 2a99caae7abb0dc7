//! Timing of the passes of a scrub, and the file that keeps it over restarts. Does no I/O.
//!
//! A pass begins every nine tenths of the period and is spread evenly over eight tenths. So each cell has its
//! turn a little more often than once per period, and there is time to catch up.
//!
//! Damage seldom comes alone, so a newly damaged cell calls for a *confirming* pass: one over the whole disk, at
//! once and at full speed. Damage that such a pass has yet to reach calls for no further one.

use std::time::Duration;

use bytes::{Buf, BufMut};
use cairn_types::time::Timestamp;

use super::{STEP_LEN, ScrubSettings, millis};
use crate::index::rows::CellLocation;

const MAGIC: &[u8; 8] = b"CScrub01";

/// Length in bytes of the fields in the file.
const FIELDS_LEN: usize = 1 + 2 * 4 + UNUSED_LEN + 6 * 8;
const UNUSED_LEN: usize = 13;

/// Bits of the flags in the file.
const IS_RUNNING: u8 = 1;
const IS_CONFIRMING: u8 = 2;
const IS_CONFIRMATION_DUE: u8 = 4;
const IS_IN_DISK_ORDER: u8 = 8;

/// Cell in the order of the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CellPosition {
    segment: u32,
    offset: u32,
}

impl CellPosition {
    pub(super) const FIRST: Self = Self {
        segment: 0,
        offset: 0,
    };
}

impl From<CellLocation> for CellPosition {
    fn from(
        CellLocation {
            segment, offset, ..
        }: CellLocation,
    ) -> Self {
        Self { segment, offset }
    }
}

/// Running or last pass. Times are in milliseconds since 1970.
///
/// In the file, numbers are little endian, and 0 stands for an absent time:
///
/// ```text
/// CScrub01 | flags (u8), segment (u32), offset (u32), 13 zeros | the other fields in order (u64) | CRC-32C
/// ```
///
/// Earlier releases have a blob id in place of the position, and lack the flag `IS_IN_DISK_ORDER`. To them, a position
/// lies before all blobs. So an upgrade or a downgrade repeats the running pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct PassRecord {
    /// Next cell to verify; `None` between passes.
    pub(super) position: Option<CellPosition>,
    /// Whether the running pass is a confirming one.
    is_confirming: bool,
    /// Whether damage was found that calls for a confirming pass which has not begun.
    is_confirmation_due: bool,
    started_ms: Option<u64>,
    /// Latest request when the pass began.
    request_ms: Option<u64>,
    pub(super) verified_bytes: u64,
    pub(super) damaged_cells: u64,
    /// End of the last complete pass.
    pub(super) finished_ms: Option<u64>,
    /// Latest request when the last complete pass began.
    pub(super) served_request_ms: Option<u64>,
}

impl PassRecord {
    /// Begins a pass if the last one began long enough ago. A new request begins one in any case, and so does
    /// damage, unless a pass is running at full speed. Returns whether a pass has begun.
    pub(super) fn begin_if_due(&mut self, settings: ScrubSettings, now: u64) -> bool {
        // A clock that was set back must not postpone the scrub.
        self.started_ms = self.started_ms.map(|started| started.min(now));
        let request_ms = settings.requested.map(Timestamp::as_millis);
        let request_ms = request_ms.or(self.request_ms);
        let cycle_ms = millis(settings.period) / 10 * 9;
        let is_due = self.position.is_none()
            && !settings.period.is_zero()
            && self
                .elapsed_ms(now)
                .is_none_or(|elapsed| elapsed >= cycle_ms);
        let must_confirm = self.is_confirmation_due && !self.is_urgent();
        let begins = is_due || must_confirm || request_ms != self.request_ms;
        if begins {
            *self = Self {
                position: Some(CellPosition::FIRST),
                is_confirming: self.is_unconfirmed(),
                is_confirmation_due: false,
                started_ms: Some(now),
                request_ms,
                verified_bytes: 0,
                damaged_cells: 0,
                ..*self
            };
        }
        begins
    }

    /// Returns whether a pass runs at full speed, because it is a confirming one or an operator waits for it.
    pub(super) fn is_urgent(&self) -> bool {
        self.is_confirming || self.request_ms != self.served_request_ms
    }

    /// Returns whether a confirming pass is running or due.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.is_confirming || self.is_confirmation_due
    }

    /// Records damage of a cell that was not known to be damaged; `None` for one that the pass may leave out.
    pub(super) fn record_damage(&mut self, cell: Option<CellPosition>) {
        if self.is_urgent() && self.position.is_some_and(|next| Some(next) <= cell) {
            self.is_confirming = true;
        } else {
            self.is_confirmation_due = true;
        }
    }

    /// Returns whether an even pace over `total_bytes` calls for another step.
    pub(super) fn is_behind(&self, period: Duration, now: u64, total_bytes: u64) -> bool {
        let span_ms = u128::from(millis(period) / 10 * 8);
        let elapsed_ms = u128::from(self.elapsed_ms(now).unwrap_or(0));
        let next_bytes = u128::from(self.verified_bytes.saturating_add(STEP_LEN));
        let is_late = next_bytes * span_ms <= u128::from(total_bytes) * elapsed_ms;
        !period.is_zero() && (is_late || elapsed_ms >= span_ms)
    }

    /// Returns whether the running pass has taken longer than the period.
    pub(super) fn is_overdue(&self, period: Duration, now: u64) -> bool {
        self.position.is_some() && !period.is_zero() && self.elapsed_ms(now) > Some(millis(period))
    }

    /// Records a step. The pass ends if `next` is `None`.
    pub(super) fn advance(&mut self, next: Option<CellPosition>, len: u64, damaged: u64, now: u64) {
        self.position = next;
        self.verified_bytes += len;
        self.damaged_cells += damaged;
        if next.is_none() {
            self.is_confirming = false;
            self.finished_ms = Some(now);
            self.served_request_ms = self.request_ms;
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let position = self.position.unwrap_or(CellPosition::FIRST);
        let mut bytes = MAGIC.to_vec();
        let flag = |bit, is_set| if is_set { bit } else { 0 };
        bytes.put_u8(
            IS_IN_DISK_ORDER
                | flag(IS_RUNNING, self.position.is_some())
                | flag(IS_CONFIRMING, self.is_confirming)
                | flag(IS_CONFIRMATION_DUE, self.is_confirmation_due),
        );
        bytes.put_u32_le(position.segment);
        bytes.put_u32_le(position.offset);
        bytes.put_bytes(0, UNUSED_LEN);
        bytes.put_u64_le(self.started_ms.unwrap_or(0));
        bytes.put_u64_le(self.request_ms.unwrap_or(0));
        bytes.put_u64_le(self.verified_bytes);
        bytes.put_u64_le(self.damaged_cells);
        bytes.put_u64_le(self.finished_ms.unwrap_or(0));
        bytes.put_u64_le(self.served_request_ms.unwrap_or(0));
        let crc = crc32c::crc32c(&bytes);
        bytes.put_u32_le(crc);
        bytes
    }

    pub(super) fn decode(content: &[u8]) -> Option<Self> {
        let (body, crc) = content.split_last_chunk::<4>()?;
        let mut fields = body.strip_prefix(MAGIC)?;
        if u32::from_le_bytes(*crc) != crc32c::crc32c(body) || fields.len() != FIELDS_LEN {
            return None;
        }
        let time = |millis: u64| (millis > 0).then_some(millis);
        let flags = fields.get_u8();
        let position = CellPosition {
            segment: fields.get_u32_le(),
            offset: fields.get_u32_le(),
        };
        fields.advance(UNUSED_LEN);
        let mut record = Self {
            position: (flags & IS_RUNNING != 0).then_some(position),
            is_confirming: flags & IS_CONFIRMING != 0,
            is_confirmation_due: flags & IS_CONFIRMATION_DUE != 0,
            started_ms: time(fields.get_u64_le()),
            request_ms: time(fields.get_u64_le()),
            verified_bytes: fields.get_u64_le(),
            damaged_cells: fields.get_u64_le(),
            finished_ms: time(fields.get_u64_le()),
            served_request_ms: time(fields.get_u64_le()),
        };
        if flags & IS_IN_DISK_ORDER == 0 && record.position.is_some() {
            record.position = Some(CellPosition::FIRST);
            record.verified_bytes = 0;
            record.damaged_cells = 0;
        }
        Some(record)
    }

    fn elapsed_ms(&self, now: u64) -> Option<u64> {
        self.started_ms.map(|started| now.saturating_sub(started))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: ScrubSettings = ScrubSettings {
        period: Duration::from_secs(1),
        requested: None,
        share_percent: 30,
    };

    #[test]
    fn every_step_is_repeated_within_the_period_at_an_even_pace() {
        const STEPS: usize = 40;
        let mut record = PassRecord::default();
        let mut times = vec![Vec::new(); STEPS];
        for now in 1..5_000 {
            record.begin_if_due(SETTINGS, now);
            let is_behind = record.is_behind(SETTINGS.period, now, STEPS as u64 * STEP_LEN);
            if let Some(position) = record.position.filter(|_| is_behind) {
                let step = position.offset as usize;
                times[step].push(now);
                let offset = position.offset + 1;
                let next = (step + 1 < STEPS).then_some(CellPosition { offset, ..position });
                record.advance(next, STEP_LEN, 0, now);
            }
            assert!(!record.is_overdue(SETTINGS.period, now));
            record = PassRecord::decode(&record.encode()).unwrap();
        }
        for (step, times) in (1..).zip(times) {
            assert_eq!(times[..3], [1, 901, 1801].map(|start| start + 20 * step));
        }
    }

    #[test]
    fn confirming_pass_of_an_earlier_release_starts_over() {
        let mut content = [MAGIC, &[IS_RUNNING | IS_CONFIRMING][..], &[7; 69]].concat();
        content.put_u32_le(crc32c::crc32c(&content));
        let record = PassRecord::decode(&content).unwrap();
        assert_eq!(
            (record.position, record.verified_bytes),
            (Some(CellPosition::FIRST), 0)
        );
        assert!(record.is_unconfirmed());
    }

    #[test]
    fn request_is_served_only_by_a_pass_that_began_after_it() {
        let request = |millis| ScrubSettings {
            requested: Some(Timestamp::from_millis(millis)),
            ..SETTINGS
        };
        let mut record = PassRecord::default();
        record.begin_if_due(request(7), 100);
        record.advance(record.position, STEP_LEN, 1, 100);
        record.begin_if_due(request(8), 101);
        assert!(record.is_urgent() && record.verified_bytes == 0);
        record.advance(None, STEP_LEN, 0, 102);
        record.begin_if_due(request(8), 103);
        assert_eq!((record.position, record.served_request_ms), (None, Some(8)));
        assert!(!record.is_urgent());
    }

    #[test]
    fn damage_causes_another_pass_unless_a_pass_at_full_speed_has_yet_to_reach_it() {
        let at = |offset| CellPosition {
            offset,
            ..CellPosition::FIRST
        };
        let requested = Some(Timestamp::from_millis(7));
        for (name, requested, damaged, expected_passes) in [
            ("paced", None, &[5][..], 1),
            ("ahead of a confirming pass", None, &[1, 5, 6], 1),
            ("behind a confirming pass", None, &[1, 4, 3], 2),
            ("ahead of a requested pass", requested, &[5], 1),
            ("behind a requested pass", requested, &[4], 2),
        ] {
            let settings = ScrubSettings {
                requested,
                ..SETTINGS
            };
            let mut record = PassRecord::default();
            for offset in damaged {
                record.begin_if_due(settings, 1);
                record.advance(Some(at(5)), STEP_LEN, 0, 1);
                record.record_damage(Some(at(*offset)));
            }
            let mut passes = 0;
            while record.is_unconfirmed() {
                record = PassRecord::decode(&record.encode()).unwrap();
                record.begin_if_due(settings, 2);
                assert!(record.is_urgent() && record.is_unconfirmed(), "{name}");
                record.advance(None, STEP_LEN, 0, 2);
                passes += 1;
            }
            assert_eq!(passes, expected_passes, "{name}");
        }
    }
}
