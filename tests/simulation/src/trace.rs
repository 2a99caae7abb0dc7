//! Trace of a run: the logs of all processes, the faults and the requests, in simulated time.
//!
//! The hash of the trace covers the lines down to the level `INFO`, and the time and connection of each packet.

use std::cell::RefCell;
use std::fmt::{Debug, Write};
use std::hash::Hash;
use std::io::{self, Write as _};

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::Targets;
use xxhash_rust::xxh3::Xxh3Default;

use crate::{coverage, world};

thread_local! {
    static HASH: RefCell<Xxh3Default> = const { RefCell::new(Xxh3Default::new()) };
}

struct Trace {
    printed: Targets,
}

/// Starts the trace. The lines that `printed` selects go to the standard error.
pub(crate) fn start(printed: Targets) {
    tracing::subscriber::set_global_default(Trace { printed }).expect("a process has one run");
}

pub(crate) fn add_to_hash(value: impl Hash) {
    HASH.with_borrow_mut(|hash| value.hash(hash));
}

pub(crate) fn hash() -> u64 {
    HASH.with_borrow(Xxh3Default::digest)
}

fn is_hashed(source: &Metadata<'_>) -> bool {
    // The log of the selected kernels describes the real processor. The metadata's `used_bytes` are those of the real
    // RocksDB, whose memory depends on its threads.
    source.target().starts_with("cairn")
        && source.target() != "cairn_startup::system::processor"
        && source.fields().field("used_bytes").is_none()
        && *source.level() <= Level::INFO
}

impl Subscriber for Trace {
    fn enabled(&self, source: &Metadata<'_>) -> bool {
        source.is_event()
            && (is_hashed(source) || self.printed.would_enable(source.target(), source.level()))
    }

    fn event(&self, event: &Event<'_>) {
        let source = event.metadata();
        let seconds = world::elapsed().as_secs_f64();
        let mut line = format!(
            "{seconds:8.3} {:10} {:5}",
            world::running().name.borrow(),
            source.level()
        );
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let written = match field.name() {
                "message" => write!(line, " {value:?}"),
                // Follows the sizes of RocksDB's files, which differ by a few bytes from run to run.
                "reserve_bytes" => Ok(()),
                name => write!(line, " {name}={value:?}"),
            };
            written.expect("a string accepts all text");
        });
        if is_hashed(source) {
            add_to_hash(&line);
            coverage::count_line(&line);
        }
        if self.printed.would_enable(source.target(), source.level()) {
            // The reader may have seen enough.
            let _ = writeln!(io::stderr(), "{line}");
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
