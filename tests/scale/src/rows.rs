//! A large bucket whose rows are loaded in bulk.
//!
//! Each store is a cluster of a metadata node, a storage node with one disk, and a gateway. Every object is an
//! encrypted blob of 64 bytes with a real shard, which is the most work for a census. The backup is off, because the
//! rows never pass the log. They all lie in RocksDB's last level, as on a new replica.

mod bulk;
mod shards;

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cairn_dev_tests::ports;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use serde_json::Value;

use crate::large::objects::{self, BUCKET, CONTENTS};
use crate::large::store::{COUNT_FILE, Store, allocated_bytes};
use crate::large::table::{Goal, Table, float};
use crate::large::{Cost, MIN_RATE_SHARE, RunArgs, both, measure_requests, measure_restarts};

/// Current object, object key, version and blob.
const ROWS_PER_OBJECT: u64 = 4;

/// Number of rows in the store with whose rates the large one is compared first.
const FEW_ROWS: u64 = 200_000 * ROWS_PER_OBJECT;

/// Highest allowed ratio of costs, for ten times the rows.
const MAX_RATIO: f64 = 12.0;

/// Like `MAX_RATIO`, for a census of every row. Its lookups are out of key order, and only those of the large store
/// miss the cache.
const MAX_EVERY_ROW_RATIO: f64 = 20.0;

/// Name and directory of the metadata node that catches up.
const NEWCOMER: &str = "newcomer";

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of rows in the large store, four per object. The small store has a tenth
    #[arg(long, default_value_t = 100_000_000, value_parser = clap::value_parser!(u64).range(4_000..))]
    rows: u64,
    /// Also measure a census that reads every row, which takes longer than all the rest
    #[arg(long)]
    every_row: bool,
    #[command(flatten)]
    run: RunArgs,
}

/// Returns whether all goals are met.
pub(crate) fn run(args: &Args) -> Result<bool> {
    let (dir, _temporary) = args.run.directory()?;
    let rows = args.rows;
    let every_row = args.every_row;
    let args = &args.run;
    let few_rows = FEW_ROWS.min(rows / 10);
    let mut stores = [load(args, &dir, few_rows)?, load(args, &dir, rows)?];
    let are_rates_met = args.load_only || compare_rates(args, &mut stores)?;
    stores[0].stop();
    stores[0] = load(args, &dir, rows / 10)?;
    if args.load_only {
        stores.iter_mut().for_each(Store::stop);
        return Ok(true);
    }
    let mut table = Table::default();
    let count = |store: &Store| float(store.objects * ROWS_PER_OBJECT);
    table.add(
        "rows, four per object",
        stores.each_ref().map(count),
        Goal::None,
    );
    let share = |store: &Store| float(allocated_bytes(&store.meta_dir) / store.objects);
    table.add(
        "bytes of metadata per object",
        stores.each_ref().map(share),
        Goal::None,
    );

    let periodic = both(&mut stores, |store| periodic_census(args, store))?;
    table.add(
        "periodic census, ms",
        periodic.map(|it| it.0),
        Goal::RatioAtMost(MAX_RATIO),
    );
    table.add(
        "  blobs read one by one",
        periodic.map(|it| it.1),
        Goal::None,
    );
    let counted = both(&mut stores, |store| {
        store.cost(|| count_versions(store, &["census"]))
    })?;
    add_costs(&mut table, "census command, by digests", counted, MAX_RATIO);
    if every_row {
        let command = ["census", "--bucket", BUCKET];
        let full = both(&mut stores, |store| {
            store.cost(|| count_versions(store, &command))
        })?;
        add_costs(&mut table, "census of every row", full, MAX_EVERY_ROW_RATIO);
    }
    measure_requests(args, &mut stores, 1.0 / MAX_RATIO, &mut table)?;
    let caught_up = both(&mut stores, |store| catch_up(args, store))?;
    add_costs(
        &mut table,
        "catch-up of a new replica",
        caught_up,
        MAX_RATIO,
    );
    measure_restarts(args, &mut stores, &mut table)?;
    let storage = both(&mut stores, |store| store.restart(1, false))?;
    table.add("restart of the storage node, s", storage, Goal::None);
    let retries = stores.each_ref().map(|store| float(store.retries.get()));
    table.add("failed requests", retries, Goal::AtMost(0.0));
    stores.iter_mut().for_each(Store::stop);
    Ok(table.finish() && are_rates_met)
}

/// Compares the rates of requests as `bucket` does, whose load takes far longer. Returns whether the goals are met.
fn compare_rates(args: &RunArgs, stores: &mut [Store; 2]) -> Result<bool> {
    // The first census makes the storage node build its digests, which would slow the requests down.
    for store in &*stores {
        await_census(store)?;
    }
    let mut table = Table::default();
    let objects = stores.each_ref().map(|store| float(store.objects));
    table.add("objects", objects, Goal::None);
    measure_requests(args, stores, MIN_RATE_SHARE, &mut table)?;
    let retries = stores.each_ref().map(|store| float(store.retries.get()));
    table.add("failed requests", retries, Goal::AtMost(0.0));
    Ok(table.finish())
}

fn add_costs(table: &mut Table, name: &str, costs: [Cost; 2], max_ratio: f64) {
    table.add(
        &format!("{name}, s"),
        costs.map(|cost| cost.seconds),
        Goal::RatioAtMost(max_ratio),
    );
    table.add(
        &format!("{name}, CPU s"),
        costs.map(|cost| cost.cpu_seconds),
        Goal::None,
    );
}

/// Starts the store with this number of rows. Creates it first, unless an earlier run has completed it.
fn load(args: &RunArgs, dir: &Path, rows: u64) -> Result<Store> {
    let dir = dir.join(format!("rows-{rows}"));
    if dir.exists() && !dir.join(COUNT_FILE).exists() {
        fs::remove_dir_all(&dir)?;
    }
    let mut store = Store::at(dir, "meta", 0)?;
    if store.objects == 0 {
        write_templates(args, &mut store)?;
        bulk::load(
            &store.meta_dir.join("db"),
            &store.dir.join("disk"),
            rows / ROWS_PER_OBJECT,
        )?;
        store.set_objects(rows / ROWS_PER_OBJECT)?;
        start_after_load(args, &mut store)?;
    } else {
        start(args, &mut store, &[])?;
    }
    Ok(store)
}

/// Starts the cluster. The metadata node is down while the storage node indexes the shards, because its census of a
/// closed disk would read every row.
fn start_after_load(args: &RunArgs, store: &mut Store) -> Result<()> {
    eprintln!("the storage node indexes the shards");
    spawn(args, store, "storage", "storage", &[])?;
    spawn(args, store, "meta", "meta", &[])?;
    // A storage node is ready once it is registered, even if its disk is still being opened.
    store.until("the start", || {
        Ok(store.servers.iter().all(Server::is_ready))
    })?;
    store.servers.pop();
    store.until("the index", || {
        Ok(store.metric("cairn_disk_in_service")? > 0.0)
    })?;
    spawn(args, store, "meta", "meta", &[])?;
    // The first process must have the metadata.
    store.servers.reverse();
    spawn(args, store, "gateway", "gateway", &[])?;
    store.await_service()
}

/// Creates the cluster, uploads one object for each content, and stops the cluster.
fn write_templates(args: &RunArgs, store: &mut Store) -> Result<()> {
    let mut key = fs::OpenOptions::new();
    let mut key = key
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(store.dir.join("master.key"))?;
    writeln!(key, "{}", "0123456789abcdef".repeat(4))?;
    fs::create_dir(store.dir.join("disk"))?;
    // A new replica must not find the start of the log, which lacks the rows. And the collection horizon must stay
    // before the blobs, whose times go back a year.
    start(
        args,
        store,
        &["meta.log_bytes=1", "workers.collect_age_ms=63072000000"],
    )?;
    for number in 0..CONTENTS {
        let request = Request::key("PUT", BUCKET, &bulk::template_key(number));
        store.request(&request.body(objects::content(number, 0)))?;
    }
    // A log below 1 MiB is purged only after a restart.
    store.restart(0, false)?;
    store.until("the purge of the log", || {
        let status = store.admin(&["status"])?;
        let purged = status.pointer("/groups/1/replicas/0/purged_index");
        Ok(purged.and_then(Value::as_u64) > Some(0))
    })?;
    store.stop();
    Ok(())
}

fn start(args: &RunArgs, store: &mut Store, extra: &[&str]) -> Result<()> {
    for role in ["meta", "storage", "gateway"] {
        spawn(args, store, role, role, extra)?;
    }
    // After an interrupted catch-up, the groups may need the vote of the second node.
    if store.dir.join(NEWCOMER).exists() {
        spawn(args, store, "meta", NEWCOMER, &[])?;
        remove_newcomer(store)?;
    }
    store.await_service()
}

fn spawn(args: &RunArgs, store: &mut Store, role: &str, name: &str, extra: &[&str]) -> Result<()> {
    // Nodes keep their addresses, so that they find each other in a later run.
    let address = |name: &str| {
        let file = store.dir.join(format!("{name}.address"));
        if !file.exists() {
            // Not 127.0.0.1, where another test may take the port between two runs.
            fs::write(&file, format!("127.0.0.2:{}", ports::free().port()))?;
        }
        fs::read_to_string(file)
    };
    let dir = store.dir.display();
    let mut members = format!("meta={}", address("meta")?);
    if name == NEWCOMER {
        members = format!("{members},{name}={}", address(name)?);
    }
    let mut settings = vec![
        format!("node.name={name}"),
        format!("cluster.members={members}"),
        format!("cluster.master_key_file={dir}/master.key"),
    ];
    match role {
        "meta" => settings.extend([
            format!("node.address={}", address(name)?),
            format!("meta.directory={dir}/{name}"),
        ]),
        "storage" => settings.extend([
            format!("node.address={}", address(name)?),
            format!("storage.directories={dir}/disk"),
        ]),
        _ => {}
    }
    let fixed = [
        "meta.data_groups=1",
        "pool.profile=1+0",
        "engine.inline_limit_bytes=0",
        "backup.on_disks=false",
        // The disk is closed for as long as its node indexes the shards.
        "cluster.away_grace=2h",
    ];
    settings.extend(fixed.iter().chain(extra).map(ToString::to_string));
    settings.extend(args.settings());
    store.spawn(name, &[role], &settings)
}

/// Returns the milliseconds of the census that a metadata node takes by itself, and the number of blobs that it
/// reads one by one. The storage node has already built its digests.
fn periodic_census(args: &RunArgs, store: &mut Store) -> Result<(f64, f64)> {
    // A restart spares the pause of a hundred times the last duration. The first pass may be a resumed one.
    for _ in 0..3 {
        store.restart(0, false)?;
        await_census(store)?;
        let millis = store.metric("cairn_census_last_pass_milliseconds")?;
        eprintln!("{} objects: a census took {millis} ms", store.objects);
        args.settle(store);
    }
    let passes = store.metric("cairn_census_passes_total")?;
    let by_rows = store.metric("cairn_census_rows_total")? / passes;
    Ok((
        store.metric("cairn_census_last_pass_milliseconds")?,
        by_rows,
    ))
}

fn await_census(store: &Store) -> Result<()> {
    store.until("a census", || {
        Ok(store.metric("cairn_census_passes_total")? > 0.0)
    })?;
    Ok(())
}

/// Returns the number of versions, all of which must have their shard.
fn count_versions(store: &Store, command: &[&str]) -> Result<u64> {
    let census = store.admin(command)?;
    let number = |name| census.get(name).and_then(Value::as_u64);
    let is_whole =
        |versions: &u64| *versions >= store.objects && number("missing_shards") == Some(0);
    number("versions")
        .filter(is_whole)
        .with_context(|| format!("unexpected census: {census}"))
}

/// Measures a second metadata node from its start until it applies entries after its snapshot, and removes it.
fn catch_up(args: &RunArgs, store: &mut Store) -> Result<Cost> {
    args.settle(store);
    spawn(args, store, "meta", NEWCOMER, &[])?;
    let has_applied = || {
        let scrape = store.servers.last()?.try_scrape()?;
        Some(scrape.count("cairn_raft_entries_applied_total", &[("group", "1")]) > 0)
    };
    let cost = store.cost(|| {
        store.until("the catch-up", || Ok(has_applied() == Some(true)))?;
        Ok(allocated_bytes(&store.dir.join(NEWCOMER)))
    })?;
    eprintln!("copied {} MiB in {:.1} s", cost.count >> 20, cost.seconds);
    ensure!(
        cost.count > 100 * store.objects,
        "the new replica lacks the rows"
    );
    remove_newcomer(store)?;
    Ok(cost)
}

fn remove_newcomer(store: &mut Store) -> Result<()> {
    store.until("the removal of the second metadata node", || {
        if let Err(error) = store.admin(&["node", "remove", NEWCOMER]) {
            eprintln!("{error:#}");
        }
        let status = store.admin(&["status"]).unwrap_or_default();
        let is_alone = |group| {
            let field = |name| {
                status
                    .pointer(&format!("/groups/{group}/{name}"))
                    .map(Value::to_string)
            };
            field("voters").as_deref() == Some(r#"["meta"]"#)
                && field("learners").is_none_or(|list| list == "[]")
        };
        Ok(is_alone(0) && is_alone(1))
    })?;
    store.servers.pop();
    Ok(fs::remove_dir_all(store.dir.join(NEWCOMER))?)
}
