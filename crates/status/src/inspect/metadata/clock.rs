//! Steps of the system clock that the data groups have not accepted.

use cairn_admin_api::status::{Finding, FindingKind};
use cairn_admin_api::units::{Seconds, Time};
use cairn_types::namespace::data::GroupStatus;
use serde::{Deserialize, Serialize};

/// Wait in milliseconds up to which a step is no finding. Every longer stop of a server causes such a step.
const SHORT_WAIT_MS: u64 = 120_000;

/// End of the message about a step. The date is left to the operator, because a pasted one would confirm a wrong clock.
const CURE: &str = "if the clock is wrong, correct it; if it is right, run `cairn admin clock confirm YYYY-MM-DD` with \
                    today's date";

/// The step that is held longest, in the format of `cairn admin clock --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReport {
    /// Whether expiry and the end of locks are held.
    pub is_held: bool,
    /// System time minus the time that has certainly passed, in milliseconds; 0 without a step.
    pub step_ms: i64,
    /// Uptime in milliseconds after which the hold ends by itself; `None` without a step, or if it needs an
    /// operator.
    pub accepted_in_ms: Option<u64>,
    /// Description, with the action to take.
    pub message: String,
    /// Description without the action.
    #[serde(skip)]
    cause: String,
}

impl ClockReport {
    /// Reports the step of the system clock that any of the groups will accept last.
    pub fn of<'a>(groups: impl IntoIterator<Item = &'a GroupStatus>) -> Self {
        let steps = groups
            .into_iter()
            .filter_map(|group| Some((group.clock, group.step?)));
        let Some((clock, step)) =
            steps.max_by_key(|(_, step)| step.accepted_in_ms.unwrap_or(u64::MAX))
        else {
            return Self {
                is_held: false,
                step_ms: 0,
                accepted_in_ms: None,
                message: "the system clock agrees with the time that has passed".to_owned(),
                cause: String::new(),
            };
        };
        let system_ms = step.system_time.as_millis();
        let clock_ms = clock.as_millis();
        let len_ms = system_ms.abs_diff(clock_ms);
        let signed_ms = i64::try_from(len_ms).unwrap_or(i64::MAX);
        let (step_ms, direction) = if system_ms > clock_ms {
            (signed_ms, "ahead of")
        } else {
            (-signed_ms, "behind")
        };
        let end = step.accepted_in_ms.map_or_else(String::new, |wait_ms| {
            format!(" for another {}", Seconds(wait_ms.div_ceil(1000)))
        });
        let cause = format!(
            "the system clock showed {}, which is {} {direction} the store's own time, so expiry and the end of locks \
             are held{end}",
            Time(system_ms),
            Seconds(len_ms / 1000),
        );
        Self {
            is_held: true,
            step_ms,
            accepted_in_ms: step.accepted_in_ms,
            message: format!("{cause}: {CURE}"),
            cause,
        }
    }

    pub(crate) fn into_finding(self) -> Option<Finding> {
        let kind = match self.accepted_in_ms {
            None if self.is_held => FindingKind::ClockStepped,
            Some(wait_ms) if wait_ms > SHORT_WAIT_MS => FindingKind::ClockCatchingUp,
            None | Some(_) => return None,
        };
        Some(kind.about_store(self.cause).cure(CURE))
    }
}
