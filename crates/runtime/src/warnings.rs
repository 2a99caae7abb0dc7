//! Newest warnings and errors of the log, kept in memory for operators who have no access to the log itself.

use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::sync::MutexGuard;

use cairn_types::time::Timestamp;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::Mutex;
use crate::clock::SharedClock;

/// Maximum number of warnings in memory.
const WARNINGS_MAX: usize = 100;

/// Maximum number of warnings with the same message, so that a flood of one kind does not displace the others.
const SAME_MESSAGE_MAX: usize = 5;

/// Maximum length of the message, and of the details, in characters.
const TEXT_LEN_MAX: usize = 1000;

/// Line of the log with the level WARN or ERROR.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// Time of the last occurrence.
    pub time: Timestamp,
    /// Whether the level is ERROR.
    pub is_error: bool,
    /// Constant part of the line.
    pub message: String,
    /// Fields of the line as `name=value`, separated by spaces.
    pub details: String,
    /// Number of occurrences with the same message and details.
    pub count: u64,
}

/// Returns the newest warnings that have passed the log's filter, newest first; none before `trace::start`.
pub fn recent() -> Vec<Warning> {
    tracing::dispatcher::get_default(|dispatch| match dispatch.downcast_ref::<WarningRing>() {
        Some(ring) => ring.lock().iter().cloned().collect(),
        None => Vec::new(),
    })
}

/// Layer of the log that keeps the warnings, newest first.
pub(crate) struct WarningRing {
    clock: SharedClock,
    warnings: Mutex<VecDeque<Warning>>,
}

impl WarningRing {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            warnings: Mutex::default(),
        }
    }

    fn add(&self, mut new: Warning) {
        let mut warnings = self.lock();
        let mut same_message = 1;
        warnings.retain(|old| {
            if old.message != new.message {
                return true;
            }
            if old.details == new.details {
                new.count += old.count;
                return false;
            }
            same_message += 1;
            same_message <= SAME_MESSAGE_MAX
        });
        warnings.push_front(new);
        warnings.truncate(WARNINGS_MAX);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Warning>> {
        self.warnings.lock()
    }
}

impl<S: Subscriber> Layer<S> for WarningRing {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = *event.metadata().level();
        if level != Level::WARN && level != Level::ERROR {
            return;
        }
        let mut texts = EventTexts::default();
        event.record(&mut texts);
        let shorten = |text: &str| -> String { text.trim().chars().take(TEXT_LEN_MAX).collect() };
        self.add(Warning {
            time: self.clock.now(),
            is_error: level == Level::ERROR,
            message: shorten(&texts.message),
            details: shorten(&texts.details),
            count: 1,
        });
    }
}

#[derive(Default)]
struct EventTexts {
    message: String,
    details: String,
}

impl Visit for EventTexts {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // A value that fails to format leaves a shorter text.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.details, " {name}={value:?}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;
    use crate::SystemClock;

    fn kept_after(log: impl FnOnce()) -> Vec<Warning> {
        let ring = WarningRing::new(SystemClock::shared());
        tracing::subscriber::with_default(tracing_subscriber::registry().with(ring), || {
            log();
            recent()
        })
    }

    #[test]
    fn repeated_warning_is_counted_and_lower_levels_are_ignored() {
        let kept = kept_after(|| {
            tracing::warn!(disk = 1, "slow");
            tracing::error!("broken");
            tracing::info!("started");
            tracing::warn!(disk = 1, "slow");
        });
        let lines: Vec<_> = kept
            .iter()
            .map(|line| (&*line.message, &*line.details, line.is_error, line.count))
            .collect();
        assert_eq!(
            lines,
            [("slow", "disk=1", false, 2), ("broken", "", true, 1)]
        );
    }

    #[test]
    fn flood_of_one_message_leaves_the_others() {
        let kept = kept_after(|| {
            tracing::warn!("rare");
            (0..1000).for_each(|attempt| tracing::warn!(attempt, "frequent"));
        });
        assert_eq!(kept.len(), SAME_MESSAGE_MAX + 1);
        assert_eq!(kept[0].details, "attempt=999");
        assert_eq!(kept[SAME_MESSAGE_MAX].message, "rare");
    }

    #[test]
    fn number_and_length_of_warnings_are_limited() {
        let long = "é".repeat(2 * TEXT_LEN_MAX);
        let kept = kept_after(|| (0..200).for_each(|number| tracing::warn!("{number} {long}")));
        assert_eq!(kept.len(), WARNINGS_MAX);
        assert_eq!(kept[0].message.chars().count(), TEXT_LEN_MAX);
    }
}
