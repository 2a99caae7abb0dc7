//! Parts that `bucket` and `rows` share: a large store is measured in turns with a small one.

pub(crate) mod client;
pub(crate) mod objects;
pub(crate) mod store;
pub(crate) mod table;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use cairn_dev_tests::rng::{Rng, random_seed};
use tempfile::TempDir;

use client::Operation;
use store::Store;
use table::{Goal, Table, float};

pub(crate) const MIB: f64 = 1_048_576.0;

/// Share of the rates at 200,000 objects that a large store must reach.
pub(crate) const MIN_RATE_SHARE: f64 = 0.7;

/// Like `MIN_RATE_SHARE`, for GETs. The tables of a large store exceed the cache, so each reads twice as much.
const MIN_GET_RATE_SHARE: f64 = 0.5;

/// Memory that a process may use besides `meta.memory_bytes`: the limit for an idle server.
const OTHER_MEMORY_MIB: f64 = 100.0;

/// Arguments of both instruments.
#[derive(clap::Args)]
pub(crate) struct RunArgs {
    /// Keeps the data in this directory, and continues with what is already there [default: a temporary one]
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Value of `meta.memory_bytes` in MiB; 0 leaves the server's default, and sets no goal
    #[arg(long, default_value_t = 1024)]
    memory_mib: u64,
    /// Further setting of the servers, as SECTION.KEY=VALUE
    #[arg(long)]
    set: Vec<String>,
    /// Number of turns of each store for each kind of request
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Length of a turn of reads in seconds
    #[arg(long, default_value_t = 4)]
    seconds: u64,
    /// Longest wait in seconds for background work to end. Request ids expire for ten minutes after a load
    #[arg(long, default_value_t = 900)]
    settle_seconds: u64,
    /// Ends after the load
    #[arg(long, requires = "dir")]
    pub(crate) load_only: bool,
}

/// Amount of work, and the seconds and the servers' CPU seconds that it took.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) count: u64,
    pub(crate) seconds: f64,
    pub(crate) cpu_seconds: f64,
    /// Bytes that the servers read from devices, because no cache had them.
    pub(crate) device_bytes: u64,
}

impl RunArgs {
    /// Returns the directory of the run, and the guard that removes a temporary one.
    pub(crate) fn directory(&self) -> Result<(PathBuf, Option<TempDir>)> {
        if let Some(dir) = &self.dir {
            return Ok((std::path::absolute(dir)?, None));
        }
        let temporary = TempDir::with_prefix("cairn-scale-")?;
        Ok((temporary.path().to_owned(), Some(temporary)))
    }

    pub(crate) fn settings(&self) -> Vec<String> {
        let memory = format!("meta.memory_bytes={}", self.memory_mib << 20);
        let memory = (self.memory_mib > 0).then_some(memory);
        memory.into_iter().chain(self.set.clone()).collect()
    }

    /// Waits until a store has been idle for a second, but at most a minute.
    pub(crate) fn settle(&self, store: &Store) {
        store.settle(
            Duration::from_secs(1),
            Duration::from_secs(self.settle_seconds.min(60)),
        );
    }
}

impl Cost {
    pub(crate) fn rate(self) -> f64 {
        float(self.count) / self.seconds
    }

    pub(crate) fn cpu_micros(self) -> f64 {
        self.cpu_seconds * 1e6 / float(self.count)
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.count += other.count;
        self.seconds += other.seconds;
        self.cpu_seconds += other.cpu_seconds;
        self.device_bytes += other.device_bytes;
    }
}

/// Measures the small store and then the large one.
pub(crate) fn both<T>(
    [small, large]: &mut [Store; 2],
    mut measure: impl FnMut(&mut Store) -> Result<T>,
) -> Result<[T; 2]> {
    Ok([measure(small)?, measure(large)?])
}

/// Measures GET, LIST and PUT. The large store must reach `share` of the small one's rates, or `MIN_GET_RATE_SHARE` of
/// its GETs if that is less.
pub(crate) fn measure_requests(
    args: &RunArgs,
    stores: &mut [Store; 2],
    share: f64,
    table: &mut Table,
) -> Result<()> {
    eprintln!("waiting for background work to end");
    for store in stores.iter() {
        // An idle group removes expired request ids every ten seconds.
        store.settle(
            Duration::from_secs(11),
            Duration::from_secs(args.settle_seconds),
        );
    }
    // The small store grows by at most a quarter.
    let puts = (stores[0].objects / 4).min(50_000).div_ceil(args.rounds);
    let mut rng = Rng::from_seed(random_seed());
    for (operation, name, share) in [
        (Operation::Get, "GET", share.min(MIN_GET_RATE_SHARE)),
        (Operation::List, "LIST of 1,000 keys", share),
        (Operation::Put, "PUT", share),
    ] {
        let mut turn = |store: &mut Store| {
            if operation == Operation::Put {
                // The CPU time includes the compactions that follow.
                let before = store.cpu_seconds();
                let cost = store.put(puts)?;
                args.settle(store);
                let cpu_seconds = store.cpu_seconds() - before;
                return Ok(Cost {
                    cpu_seconds,
                    ..cost
                });
            }
            let end = Instant::now() + Duration::from_secs(args.seconds);
            let next = || (Instant::now() < end).then(|| rng.below(store.objects));
            store.send(operation, &mut std::iter::from_fn(next))
        };
        if operation != Operation::Put {
            let first = both(stores, &mut turn)?.map(Cost::rate);
            table.add(
                &format!("{name}, per second in the warm-up"),
                first,
                Goal::None,
            );
        }
        let mut sums = [Cost::default(); 2];
        for _ in 0..args.rounds {
            let [small, large] = both(stores, &mut turn)?;
            eprintln!("{name}: {:.0}/s and {:.0}/s", small.rate(), large.rate());
            sums[0].add(small);
            sums[1].add(large);
        }
        table.add(
            &format!("{name}, per second"),
            sums.map(Cost::rate),
            Goal::RatioAtLeast(share),
        );
        table.add(
            &format!("{name}, CPU µs"),
            sums.map(Cost::cpu_micros),
            Goal::None,
        );
        let read = sums.map(|sum| float(sum.device_bytes >> 10) / float(sum.count));
        table.add(&format!("{name}, KiB from the device"), read, Goal::None);
    }
    Ok(())
}

/// Measures restarts of the process with the metadata, and reports its memory in this run.
pub(crate) fn measure_restarts(
    args: &RunArgs,
    stores: &mut [Store; 2],
    table: &mut Table,
) -> Result<()> {
    let after_kill = both(stores, |store| {
        let seconds = store.restart(0, true)?;
        args.settle(store);
        Ok((seconds, float(store.compacted_bytes()?) / MIB))
    })?;
    table.add(
        "restart after writes and a kill, s",
        after_kill.map(|it| it.0),
        Goal::AtMost(5.0),
    );
    table.add(
        "  tables compacted afterwards, MiB",
        after_kill.map(|it| it.1),
        Goal::None,
    );
    // A start writes the rows of the write-ahead log to a file. As at any other time, every fourth new file is
    // merged into the first level, so one of three restarts may compact that level.
    let clean = both(stores, |store| {
        let mut longest = 0.0;
        let mut compacted = [0; 3];
        for bytes in &mut compacted {
            longest = store.restart(0, false)?.max(longest);
            args.settle(store);
            *bytes = store.compacted_bytes()?;
        }
        compacted.sort_unstable();
        Ok((longest, compacted.map(|bytes| float(bytes) / MIB)))
    })?;
    table.add(
        "restart, longest of three, s",
        clean.map(|it| it.0),
        Goal::AtMost(5.0),
    );
    table.add(
        "  tables compacted afterwards, median, MiB",
        clean.map(|it| it.1[1]),
        Goal::AtMost(0.0),
    );
    table.add(
        "  tables compacted afterwards, most, MiB",
        clean.map(|it| it.1[2]),
        Goal::None,
    );
    let idle = both(stores, |store| {
        store.metric("process_resident_memory_bytes")
    })?;
    table.add(
        "memory after a restart, MiB",
        idle.map(|bytes| bytes / MIB),
        Goal::None,
    );
    let goal = match args.memory_mib {
        0 => Goal::None,
        limit => Goal::AtMost(float(limit) + OTHER_MEMORY_MIB),
    };
    table.add(
        "peak memory, MiB",
        stores.each_ref().map(|store| store.peak_bytes / MIB),
        goal,
    );
    Ok(())
}
