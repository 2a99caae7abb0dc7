//! Filter of the log, which an operator can change for a limited time.
//!
//! `tracing_subscriber::reload` would take a lock that all threads share whenever a span is entered or left. This
//! layer reads one flag instead, as long as the configured filter applies.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Metadata, Subscriber};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::layer::Context;
use tracing_subscriber::{EnvFilter, Layer};

use crate::{RwLock, SharedClock, Tasks, log_filter};

/// Longest time for which the filter can be changed.
pub const OVERRIDE_DURATION_MAX: Duration = Duration::from_hours(24);

/// Maximum length of a temporary filter, in bytes.
const OVERRIDE_LEN_MAX: usize = 1000;

/// Interval at which a task checks whether a temporary filter has expired or was replaced.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

/// Filters of the log of this process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterState {
    /// Filter from the settings.
    pub configured: String,
    /// Directives that take precedence over `configured` for a while.
    pub temporary: Option<String>,
    /// Time until `temporary` expires; zero if there is none.
    pub remaining: Duration,
}

/// The filter of the log was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OverrideError {
    /// The filter is invalid. The text is the beginning of it.
    #[error("the log filter {0:?} is invalid: expected {expected}", expected = log_filter::EXPECTED)]
    Filter(String),
    /// The duration is out of range.
    #[error("the duration must be from 1s to 24h")]
    Duration,
    /// This process has no log.
    #[error("logging is not started")]
    NotStarted,
}

/// Layer that filters the whole log.
pub(super) struct SwitchedFilter {
    clock: SharedClock,
    /// Directives that follow all others.
    silencing: String,
    configured: ParsedFilter,
    /// Whether `temporary` is set.
    is_overridden: AtomicBool,
    temporary: RwLock<Option<TemporaryFilter>>,
}

struct ParsedFilter {
    text: String,
    filter: EnvFilter,
    /// Whether a directive names a span or a field. Other filters need not follow spans, which takes a lock.
    follows_spans: bool,
}

struct TemporaryFilter {
    parsed: ParsedFilter,
    /// Time of expiry on the monotonic clock, which also identifies the change.
    until: Duration,
}

/// Adds directives such as `debug` or `cairn_meta=trace` to the configured filter for `duration`, and replaces an
/// earlier change. A task of `tasks` restores the configured filter.
///
/// # Errors
/// See `OverrideError`.
pub fn override_filter(
    filter: &str,
    duration: Duration,
    tasks: &Tasks,
) -> Result<FilterState, OverrideError> {
    let invalid = || OverrideError::Filter(filter.chars().take(100).collect());
    let added = log_filter::normalize_addition(filter);
    let added = added.filter(|added| added.len() <= OVERRIDE_LEN_MAX);
    let added = added.ok_or_else(invalid)?;
    if !(Duration::from_secs(1)..=OVERRIDE_DURATION_MAX).contains(&duration) {
        return Err(OverrideError::Duration);
    }
    let dispatch = tracing::dispatcher::get_default(Dispatch::clone);
    let switch = dispatch.downcast_ref::<SwitchedFilter>();
    let switch = switch.ok_or(OverrideError::NotStarted)?;
    let directives = format!("{},{added}{}", switch.configured.text, switch.silencing);
    let parsed = ParsedFilter::new(&added, &directives).map_err(|_| invalid())?;
    let until = switch.clock.monotonic() + duration;
    let seconds = duration.as_secs();
    tracing::info!(
        filter = added,
        seconds,
        "changed the log filter for a while"
    );
    switch.replace_if(Some(TemporaryFilter { parsed, until }), |_| true);
    let state = switch.state();
    tasks.spawn("restore log filter", expire(dispatch, until));
    Ok(state)
}

/// Restores the configured filter now. Returns `None` if logging is not started.
pub fn reset_filter() -> Option<FilterState> {
    let dispatch = tracing::dispatcher::get_default(Dispatch::clone);
    let switch = dispatch.downcast_ref::<SwitchedFilter>()?;
    switch.restore_if(|until| until.is_some());
    Some(switch.state())
}

/// Returns the filters in force; `None` if logging is not started.
pub fn filter_state() -> Option<FilterState> {
    let dispatch = tracing::dispatcher::get_default(Dispatch::clone);
    Some(dispatch.downcast_ref::<SwitchedFilter>()?.state())
}

/// Ends the change that expires at `until`. Returns early if another change replaces it.
async fn expire(dispatch: Dispatch, until: Duration) {
    let Some(switch) = dispatch.downcast_ref::<SwitchedFilter>() else {
        return;
    };
    while switch.until() == Some(until) && switch.clock.monotonic() < until {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
    }
    switch.restore_if(|current| current == Some(until));
}

impl ParsedFilter {
    fn new(text: &str, directives: &str) -> Result<Self, ParseError> {
        Ok(Self {
            text: text.to_owned(),
            filter: EnvFilter::try_new(directives)?,
            follows_spans: directives.contains('['),
        })
    }
}

impl SwitchedFilter {
    pub(super) fn new(
        filter: &str,
        silenced: &[&str],
        clock: SharedClock,
    ) -> Result<Self, ParseError> {
        let silencing: String = silenced
            .iter()
            .flat_map(|name| [",", *name, "=off"])
            .collect();
        Ok(Self {
            clock,
            configured: ParsedFilter::new(filter, &format!("{filter}{silencing}"))?,
            silencing,
            is_overridden: AtomicBool::new(false),
            temporary: RwLock::new(None),
        })
    }

    fn state(&self) -> FilterState {
        let temporary = self.temporary.read();
        let until = temporary.as_ref().map_or(Duration::ZERO, |one| one.until);
        FilterState {
            configured: self.configured.text.clone(),
            temporary: temporary.as_ref().map(|one| one.parsed.text.clone()),
            remaining: until.saturating_sub(self.clock.monotonic()),
        }
    }

    fn until(&self) -> Option<Duration> {
        self.temporary.read().as_ref().map(|one| one.until)
    }

    fn restore_if(&self, is_due: impl FnOnce(Option<Duration>) -> bool) {
        if self.replace_if(None, is_due) {
            tracing::info!("restored the configured log filter");
        }
    }

    /// Sets the temporary filter if `is_due` accepts the expiry of the present one. Returns whether it did.
    fn replace_if(
        &self,
        next: Option<TemporaryFilter>,
        is_due: impl FnOnce(Option<Duration>) -> bool,
    ) -> bool {
        let mut temporary = self.temporary.write();
        if !is_due(temporary.as_ref().map(|one| one.until)) {
            return false;
        }
        self.is_overridden.store(next.is_some(), Ordering::Release);
        *temporary = next;
        // The rebuild consults this layer, which takes the lock.
        drop(temporary);
        tracing::callsite::rebuild_interest_cache();
        true
    }

    fn with_active<T>(&self, consult: impl FnOnce(&ParsedFilter) -> T) -> T {
        if self.is_overridden.load(Ordering::Acquire)
            && let Some(temporary) = &*self.temporary.read()
        {
            return consult(&temporary.parsed);
        }
        consult(&self.configured)
    }

    /// Reports the change of a span to the filters that follow spans, also to one that is overridden.
    fn follow(&self, report: impl Fn(&EnvFilter)) {
        if self.configured.follows_spans {
            report(&self.configured.filter);
        }
        if self.is_overridden.load(Ordering::Acquire)
            && let Some(temporary) = &*self.temporary.read()
            && temporary.parsed.follows_spans
        {
            report(&temporary.parsed.filter);
        }
    }
}

impl<S: Subscriber> Layer<S> for SwitchedFilter {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        self.with_active(|active| Layer::<S>::register_callsite(&active.filter, metadata))
    }

    fn enabled(&self, metadata: &Metadata<'_>, context: Context<'_, S>) -> bool {
        self.with_active(|active| active.filter.enabled(metadata, context))
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        self.with_active(|active| active.filter.max_level_hint())
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        self.follow(|filter| filter.on_new_span(attributes, id, context.clone()));
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        self.follow(|filter| filter.on_record(id, values, context.clone()));
    }

    fn on_enter(&self, id: &Id, context: Context<'_, S>) {
        self.follow(|filter| filter.on_enter(id, context.clone()));
    }

    fn on_exit(&self, id: &Id, context: Context<'_, S>) {
        self.follow(|filter| filter.on_exit(id, context.clone()));
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        self.follow(|filter| filter.on_close(id.clone(), context.clone()));
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::time::Timestamp;
    use tracing::Level;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;
    use crate::ManualClock;

    /// Returns whether the log takes DEBUG of `cairn_meta`, INFO of `cairn_engine` and ERROR of `secretive`.
    fn logged() -> [bool; 3] {
        [
            tracing::enabled!(target: "cairn_meta", Level::DEBUG),
            tracing::enabled!(target: "cairn_engine", Level::INFO),
            tracing::enabled!(target: "secretive", Level::ERROR),
        ]
    }

    #[tokio::test]
    async fn temporary_filter_adds_to_the_configured_one_and_expires() {
        let clock = ManualClock::new(Timestamp::default());
        let switch = SwitchedFilter::new("info", &["secretive"], clock.clone()).unwrap();
        let _log = tracing::subscriber::set_default(tracing_subscriber::registry().with(switch));
        let tasks = Tasks::new();
        let minute = Duration::from_mins(1);
        assert_eq!(logged(), [false, true, false]);

        let state = override_filter("cairn_meta=DEBUG,secretive=trace", minute, &tasks).unwrap();
        assert_eq!(state.remaining, minute);
        assert_eq!(logged(), [true, true, false]);
        assert_eq!(reset_filter().unwrap().temporary, None);
        assert_eq!(logged(), [false, true, false]);

        override_filter("debug", 2 * minute, &tasks).unwrap();
        assert_eq!(logged(), [true, true, false]);
        clock.advance(2 * minute);
        while !tasks.is_empty() {
            tokio::task::yield_now().await;
        }
        assert_eq!(logged(), [false, true, false]);
    }

    #[tokio::test]
    async fn invalid_change_is_refused() {
        let tasks = Tasks::new();
        for filter in ["", "verbose", "cairn_meta=loud"] {
            let result = override_filter(filter, OVERRIDE_DURATION_MAX, &tasks);
            assert_eq!(result, Err(OverrideError::Filter(filter.to_owned())));
        }
        let result = override_filter("debug", Duration::ZERO, &tasks);
        assert_eq!(result, Err(OverrideError::Duration));
    }
}
