//! A large bucket that is filled through the S3 API.
//!
//! Each store is `cairn serve` with one directory, and with encryption and the backup on, as by default. Objects have
//! 64 bytes and are inline, except for a share of blobs of 17 KiB. Reads choose evenly among all keys.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};

use crate::large::store::{Store, allocated_bytes};
use crate::large::table::{Goal, Table, float};
use crate::large::{Cost, MIB, MIN_RATE_SHARE, RunArgs, measure_requests, measure_restarts};

/// Number of objects after which a load saves its position.
const STEP: u64 = 100_000;

/// Space at which a load stops.
const MAX_BYTES: u64 = 60_000_000_000;

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of objects in the large store
    #[arg(long, default_value_t = 20_000_000, value_parser = clap::value_parser!(u64).range(100..))]
    objects: u64,
    /// Number of objects in the small store, which each run fills anew
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(100..))]
    small: u64,
    /// Percentage of the objects that are blobs
    #[arg(long, default_value_t = 1)]
    blob_percent: u64,
    #[command(flatten)]
    run: RunArgs,
}

/// Returns whether all goals are met.
pub(crate) fn run(args: &Args) -> Result<bool> {
    let (dir, _temporary) = args.run.directory()?;
    let large_dir = dir.join(format!("bucket-{}-percent", args.blob_percent));
    let (mut large, large_load) = load(args, large_dir, args.objects)?;
    if args.run.load_only {
        large.stop();
        return Ok(true);
    }
    args.run.settle(&large);
    let small_dir = dir.join("bucket-small");
    if small_dir.exists() {
        fs::remove_dir_all(&small_dir)?;
    }
    let (small, small_load) = load(args, small_dir, args.small)?;
    let mut stores = [small, large];
    let loads = [small_load, large_load];
    let mut table = Table::default();
    let name = format!("objects, {} % of them blobs", args.blob_percent);
    table.add(
        &name,
        stores.each_ref().map(|store| float(store.objects)),
        Goal::None,
    );
    table.add(
        "last million of the load, PUT per second",
        loads.map(Cost::rate),
        Goal::None,
    );
    table.add(
        "last million of the load, CPU µs",
        loads.map(Cost::cpu_micros),
        Goal::None,
    );
    measure_requests(&args.run, &mut stores, MIN_RATE_SHARE, &mut table)?;
    measure_restarts(&args.run, &mut stores, &mut table)?;
    for (name, part) in [
        ("bytes per object: metadata and its log", "data/meta"),
        ("bytes per object: with blobs and backup", "data"),
    ] {
        let share = |store: &Store| float(allocated_bytes(&store.dir.join(part)) / store.objects);
        table.add(name, stores.each_ref().map(share), Goal::None);
    }
    let retries = stores.each_ref().map(|store| float(store.retries.get()));
    table.add("failed requests", retries, Goal::AtMost(0.0));
    stores.iter_mut().for_each(Store::stop);
    Ok(table.finish())
}

/// Starts a store and fills it up to `objects`. Also returns the cost of the last million.
fn load(args: &Args, dir: PathBuf, objects: u64) -> Result<(Store, Cost)> {
    let data = dir.join("data");
    fs::create_dir_all(&data)?;
    let mut store = Store::at(dir, "data/meta", args.blob_percent)?;
    store.spawn(
        "server",
        &["serve", &data.to_string_lossy()],
        &args.run.settings(),
    )?;
    store.await_service()?;
    let mut last = Cost::default();
    while store.objects < objects {
        let cost = store.put(STEP.min(objects - store.objects))?;
        let left = objects - store.objects;
        let bytes = allocated_bytes(&data);
        if left < 1_000_000 {
            last.add(cost);
        }
        eprintln!(
            "{} objects: {:.0}/s, {:.0} CPU µs each, {:.0} MiB of memory, {} MiB on disk, {:.0} min left",
            store.objects,
            cost.rate(),
            cost.cpu_micros(),
            store.metric("process_resident_memory_bytes")? / MIB,
            bytes >> 20,
            float(left) / cost.rate() / 60.0
        );
        ensure!(
            bytes < MAX_BYTES,
            "the store exceeds 60 GB: lower --objects or --blob-percent"
        );
    }
    Ok((store, last))
}
