//! The processes and the directory of one store.

use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::ports;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{self, ACCESS_KEY, Options, SECRET_KEY, Server};
use serde_json::Value;

use super::Cost;
use super::client::{Client, Operation};
use super::objects::{self, BUCKET};
use super::table::float;

/// Timeout for anything that takes longer in a larger store.
const TIMEOUT: Duration = Duration::from_hours(2);

/// Share of a core below which a store counts as idle.
const IDLE_SHARE: f64 = 0.1;

/// File with the number of stored objects.
pub(crate) const COUNT_FILE: &str = "objects";

pub(crate) struct Store {
    pub(crate) dir: PathBuf,
    /// Running processes. The first has the metadata.
    pub(crate) servers: Vec<Server>,
    /// Directory of the first process's metadata.
    pub(crate) meta_dir: PathBuf,
    pub(crate) s3: SocketAddr,
    /// Number of objects, which are numbered from 0.
    pub(crate) objects: u64,
    /// Highest memory of the first process before its last restart, in bytes.
    pub(crate) peak_bytes: f64,
    /// Number of requests that had to be repeated.
    pub(crate) retries: Cell<u64>,
    blob_percent: u64,
}

impl Store {
    /// Creates the directory if it is missing. Starts no process.
    pub(crate) fn at(dir: PathBuf, meta_dir: &str, blob_percent: u64) -> Result<Self> {
        fs::create_dir_all(&dir)?;
        let count = fs::read_to_string(dir.join(COUNT_FILE));
        Ok(Self {
            objects: count.map_or(Ok(0), |count| count.parse())?,
            meta_dir: dir.join(meta_dir),
            dir,
            servers: Vec::new(),
            s3: ports::free(),
            peak_bytes: 0.0,
            retries: Cell::new(0),
            blob_percent,
        })
    }

    /// Starts a process without waiting for it. Its log is in `logs/NAME`.
    pub(crate) fn spawn(
        &mut self,
        name: &str,
        command: &[&str],
        settings: &[String],
    ) -> Result<()> {
        let home = self.dir.join("logs").join(name);
        // A resumed cluster still has the last run's addresses of consoles, so these stay apart from other tests.
        let console = SocketAddr::from(([127, 0, 0, 3], ports::free().port()));
        fs::create_dir_all(&home)?;
        let addresses = [
            format!("s3.address={}", self.s3),
            format!("console.address={console}"),
        ];
        let mut environment = Vec::new();
        for setting in settings.iter().chain(&addresses) {
            let (key, value) = setting
                .split_once('=')
                .context("write settings as SECTION.KEY=VALUE")?;
            let key = key.replace('.', "_").to_uppercase();
            environment.push((format!("CAIRN_{key}"), value.to_owned()));
        }
        self.servers.push(Server::spawn(&Options {
            subcommand: "",
            disks: Vec::new(),
            environment,
            arguments: command.iter().map(ToString::to_string).collect(),
            s3: self.s3,
            console,
            home,
            prefix: Vec::new(),
            has_root_keys: true,
            is_whole_command: true,
        })?);
        Ok(())
    }

    /// Waits until all processes are ready and the last object can be read. Creates the bucket of an empty store.
    pub(crate) fn await_service(&self) -> Result<()> {
        let request = match self.objects {
            0 => Request::new("PUT", format!("/{BUCKET}")),
            count => Request::key("GET", BUCKET, &objects::key(count - 1)),
        };
        self.until("the start", || {
            Ok(self.servers.iter().all(Server::is_ready))
        })?;
        self.request(&request)
    }

    /// Repeats a request until the store is available.
    pub(crate) fn request(&self, request: &Request) -> Result<()> {
        self.until("a response", || {
            let signed = request
                .clone()
                .signed(&server::signer(), &self.s3.to_string());
            let response = Connection::try_connect(self.s3, TIMEOUT)?.exchange(&signed);
            ensure!(
                matches!(response.status, 200 | 500..),
                "{}",
                response.text()
            );
            Ok(response.status == 200)
        })
    }

    /// Polls a condition, and is late by about 2 % of the wait. Fails if a process exits.
    pub(crate) fn until(&self, what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
        let started = Instant::now();
        let mut minutes = 0;
        while !holds()? {
            for server in &self.servers {
                let runs = stat(server).first().is_some_and(|state| state != "Z");
                ensure!(runs, "a process has exited:\n{}", server.log_tail());
            }
            ensure!(started.elapsed() < TIMEOUT, "gave up waiting for {what}");
            if started.elapsed().as_secs() / 60 > minutes {
                minutes += 1;
                eprintln!(
                    "{}: {minutes} min of waiting for {what}",
                    self.dir.display()
                );
            }
            sleep(Duration::from_millis(20) + started.elapsed() / 50);
        }
        Ok(())
    }

    pub(crate) fn stop(&mut self) {
        while let Some(server) = self.servers.pop() {
            server.terminate(TIMEOUT);
        }
    }

    /// Ends a process and starts it again. Returns the seconds from its start to the first successful GET.
    pub(crate) fn restart(&mut self, index: usize, kills: bool) -> Result<f64> {
        self.peak_bytes = self
            .metric("process_peak_resident_memory_bytes")?
            .max(self.peak_bytes);
        let server = self.servers.remove(index);
        let options = server.options().clone();
        if kills {
            server.kill();
        } else {
            server.terminate(TIMEOUT);
        }
        let started = Instant::now();
        self.servers.insert(index, Server::spawn(&options)?);
        self.await_service()?;
        Ok(started.elapsed().as_secs_f64())
    }

    /// Waits until the store has used little CPU time and applied few commands for `window`, or until `limit`.
    pub(crate) fn settle(&self, window: Duration, limit: Duration) {
        let applied = || {
            self.metric("cairn_raft_entries_applied_total")
                .unwrap_or(0.0)
        };
        let started = Instant::now();
        while started.elapsed() < limit {
            let commands = applied();
            let cpu = self.cpu_seconds();
            sleep(window.min(limit));
            if self.cpu_seconds() - cpu < IDLE_SHARE * window.as_secs_f64()
                && applied() - commands < 8.0
            {
                return;
            }
        }
        eprintln!("{} is still busy", self.dir.display());
    }

    /// Measures work, which returns its amount.
    pub(crate) fn cost(&self, work: impl FnOnce() -> Result<u64>) -> Result<Cost> {
        let cpu = self.cpu_seconds();
        let read = self.device_bytes();
        let started = Instant::now();
        Ok(Cost {
            count: work()?,
            seconds: started.elapsed().as_secs_f64(),
            cpu_seconds: self.cpu_seconds() - cpu,
            device_bytes: self.device_bytes().saturating_sub(read),
        })
    }

    fn device_bytes(&self) -> u64 {
        let read = |server: &Server| {
            let text = fs::read_to_string(format!("/proc/{}/io", server.pid())).ok()?;
            let (_, rest) = text.split_once("read_bytes: ")?;
            rest.lines().next()?.parse::<u64>().ok()
        };
        self.servers.iter().filter_map(read).sum()
    }

    pub(crate) fn send(
        &self,
        operation: Operation,
        numbers: &mut dyn Iterator<Item = u64>,
    ) -> Result<Cost> {
        let client = Client::new(self.s3, self.blob_percent);
        let cost = self.cost(|| client.send(operation, numbers));
        self.retries.set(self.retries.get() + client.retries.get());
        cost
    }

    /// Adds the next `count` objects.
    pub(crate) fn put(&mut self, count: u64) -> Result<Cost> {
        let cost = self.send(Operation::Put, &mut (self.objects..self.objects + count))?;
        self.set_objects(self.objects + count)?;
        Ok(cost)
    }

    pub(crate) fn set_objects(&mut self, count: u64) -> Result<()> {
        self.objects = count;
        let draft = self.dir.join("objects.draft");
        fs::write(&draft, count.to_string())?;
        Ok(fs::rename(draft, self.dir.join(COUNT_FILE))?)
    }

    /// Returns the CPU time of all running processes.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        // User and system time, in hundredths of a second: see proc(5).
        let ticks = self
            .servers
            .iter()
            .flat_map(|server| stat(server).into_iter().skip(11).take(2));
        float(ticks.filter_map(|ticks| ticks.parse::<u64>().ok()).sum()) / 100.0
    }

    /// Returns a metric of the first process.
    pub(crate) fn metric(&self, name: &str) -> Result<f64> {
        let server = self.servers.first();
        let scrape = (0..10).find_map(|_| server?.try_scrape());
        Ok(scrape.context("fetch the metrics")?.sum(name, &[]))
    }

    /// Runs `cairn admin` with `--json` at the first process, for as long as it takes.
    pub(crate) fn admin(&self, arguments: &[&str]) -> Result<Value> {
        let console = self
            .servers
            .first()
            .context("no process runs")?
            .options()
            .console;
        let mut command = Command::new(server::binary()?);
        server::remove_server_variables(&mut command);
        let output = command
            .arg("admin")
            .args(arguments)
            .args(["--json", "--console-address", &console.to_string()])
            .env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY)
            .env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY)
            .output()?;
        serde_json::from_slice(&output.stdout).with_context(|| {
            format!(
                "admin {arguments:?}: {}",
                String::from_utf8_lossy(&output.stderr)
            )
        })
    }

    /// Returns the input of all compactions of the bucket's group since the start, from RocksDB's own log.
    pub(crate) fn compacted_bytes(&self) -> Result<u64> {
        let log = fs::read(self.meta_dir.join("db/LOG"))?;
        let input = |line: &str| {
            let event: Value = serde_json::from_str(line.split_once("EVENT_LOG_v1")?.1).ok()?;
            let is_of_group = event.get("cf_name")?.as_str()?.starts_with("group-1-");
            event
                .get("input_data_size")?
                .as_u64()
                .filter(|_| is_of_group)
        };
        Ok(String::from_utf8_lossy(&log)
            .lines()
            .filter_map(input)
            .sum())
    }
}

/// Returns the space that the files in a directory and below it take.
pub(crate) fn allocated_bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let len = |entry: fs::DirEntry| match entry.metadata() {
        Ok(file) if file.is_file() => file.blocks() * 512,
        _ => allocated_bytes(&entry.path()),
    };
    entries.map(len).sum()
}

/// Returns the fields of a process's `stat` after its name.
fn stat(server: &Server) -> Vec<String> {
    let text = fs::read_to_string(format!("/proc/{}/stat", server.pid())).unwrap_or_default();
    let fields = text.rsplit_once(") ").map_or("", |(_, fields)| fields);
    fields.split(' ').map(str::to_owned).collect()
}
