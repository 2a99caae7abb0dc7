//! Simulated machines, and the loop that runs them in turns on one thread.
//!
//! Each process has a tokio runtime whose clock is paused. In one *tick*, every process runs until its clock has
//! advanced by the length of the tick. Then the network moves the packets.

pub(crate) mod clock;
pub(crate) mod databases;
pub(crate) mod disk;
pub(crate) mod network;
mod sockets;
pub(crate) mod threads;

use std::cell::{Cell, RefCell};
use std::io;
use std::path::Path;
use std::sync::Weak;
use std::task::{Context, Poll};
use std::time::Duration;

use cairn_runtime::simulator::{self, Connecting, Listener, Simulator};
use cairn_runtime::timer_now;
use tokio::runtime::Runtime;
use tokio::task::LocalSet;
use tokio::time::Instant;
use turmoil_net::HostId;

/// Number of machines. The first one runs the clients and injects the faults.
const MACHINES: u8 = 20;

/// Size of every file system.
pub(crate) const CAPACITY_BYTES: u64 = 512 << 20;

thread_local! {
    static ALL: Cell<&'static [Machine]> = const { Cell::new(&[]) };
    static RUNNING: Cell<Option<&'static Machine>> = const { Cell::new(None) };
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Machine with at most one process. Faults set its cells.
pub(crate) struct Machine {
    /// Last byte of the machine's address, from 1.
    pub(crate) number: u8,
    pub(crate) name: RefCell<String>,
    /// Whether the process is stopped as by SIGSTOP. Its clock and its sockets go on.
    pub(crate) is_paused: Cell<bool>,
    pub(crate) has_power: Cell<bool>,
    /// Speed of the clocks, where 1,000 is right.
    pub(crate) clock_speed: Cell<u32>,
    pub(crate) clock_offset_ms: Cell<i64>,
    /// Longest time of a write to the Raft log.
    pub(crate) log_delay_ms: Cell<u64>,
    /// Whether writes to the Raft log wait until this is cleared.
    pub(crate) is_log_hung: Cell<bool>,
    /// Longest wait of a read from a storage disk.
    pub(crate) read_delay_ms: Cell<u64>,
    /// Free space for the metadata.
    pub(crate) available_bytes: Cell<u64>,
    host: HostId,
    starts: Cell<u16>,
    process: Cell<Option<&'static Process>>,
    sockets: RefCell<Vec<Weak<dyn sockets::Close>>>,
}

/// Process of a machine. It is never dropped, because a killed process runs no destructors.
struct Process {
    runtime: Runtime,
    tasks: LocalSet,
    /// Time up to which the process may run, on its own clock.
    turn_end: Cell<Instant>,
}

struct World;

impl Machine {
    /// Returns an address of this machine. Without TLS, the roles accept only loopback addresses.
    pub(crate) fn address(&self, port: u16) -> String {
        format!("127.0.0.{}:{port}", self.number)
    }

    /// Returns the address for gRPC.
    pub(crate) fn node_address(&self) -> String {
        self.address(9002)
    }

    /// Starts a process, which first runs in the next tick.
    pub(crate) fn start(&self, main: impl Future<Output = ()> + 'static) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .thread_name_fn(|| panic!("a real thread was started: use `threads::spawn_blocking`"))
            .build()
            .expect("a runtime without threads or sockets needs nothing from the system");
        let turn_end = {
            let _entered = runtime.enter();
            Cell::new(timer_now())
        };
        let tasks = LocalSet::new();
        tasks.spawn_local(main);
        self.starts.set(self.starts.get() + 1);
        self.has_power.set(true);
        self.process.set(Some(Box::leak(Box::new(Process {
            runtime,
            tasks,
            turn_end,
        }))));
    }

    /// Ends the process as SIGKILL does: it never runs again, and its sockets are closed.
    pub(crate) fn kill(&self) {
        self.process.set(None);
        turmoil_net::set_current(self.host);
        for socket in self.sockets.take().iter().filter_map(Weak::upgrade) {
            socket.close();
        }
        turmoil_net::set_current(running().host);
    }

    fn take_turn(&'static self, tick: Duration) {
        let Some(process) = self.process.get() else {
            return;
        };
        let start = process.turn_end.get();
        let end = start + tick * self.clock_speed.get() / 1000;
        process.turn_end.set(end);
        if self.is_paused.get() {
            return;
        }
        RUNNING.set(Some(self));
        turmoil_net::set_current(self.host);
        process.tasks.block_on(&process.runtime, async {
            let missed = start.saturating_duration_since(timer_now());
            if !missed.is_zero() {
                tokio::time::advance(missed).await;
            }
            tokio::time::sleep_until(end).await;
        });
    }
}

impl Simulator for World {
    fn spawn(&self, name: &str, work: Box<dyn FnOnce() + Send>) {
        threads::spawn(name, work);
    }

    fn wait(&self, poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>, timeout: Option<Duration>) {
        threads::wait(poll, timeout);
    }

    fn bind(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        sockets::bind(address)
    }

    fn connect(&self, address: &str) -> Connecting {
        Box::pin(sockets::connect(address.to_owned()))
    }

    fn file_system(&self, _dir: &Path) -> (u64, u64) {
        (CAPACITY_BYTES, running().available_bytes.get())
    }
}

/// Runs `main` on the first machine, and all other machines with it, until `main` ends the program.
pub(crate) fn run(tick: Duration, main: impl Future<Output = ()> + 'static) -> ! {
    simulator::install(&World);
    let (mut network, hosts) = network::Network::new(MACHINES, tick);
    let machines = (1..).zip(hosts).map(|(number, host)| Machine {
        number,
        name: RefCell::new("client".to_owned()),
        is_paused: Cell::new(false),
        has_power: Cell::new(true),
        clock_speed: Cell::new(1000),
        clock_offset_ms: Cell::new(0),
        log_delay_ms: Cell::new(2),
        is_log_hung: Cell::new(false),
        read_delay_ms: Cell::new(0),
        available_bytes: Cell::new(CAPACITY_BYTES),
        host,
        starts: Cell::new(0),
        process: Cell::new(None),
        sockets: RefCell::default(),
    });
    ALL.set(machines.collect::<Vec<_>>().leak());
    machine(1).start(main);
    loop {
        for machine in ALL.get() {
            machine.take_turn(tick);
        }
        ELAPSED.set(elapsed() + tick);
        network.move_packets();
    }
}

pub(crate) fn machine(number: u8) -> &'static Machine {
    ALL.get()
        .get(usize::from(number) - 1)
        .expect("no plan has more machines than the world")
}

/// Returns the machine whose turn it is.
pub(crate) fn running() -> &'static Machine {
    RUNNING.get().expect("only simulated processes call this")
}

/// Returns the true time since the start, as of the beginning of this tick.
pub(crate) fn elapsed() -> Duration {
    ELAPSED.get()
}

/// Waits for a random time within a range of milliseconds.
pub(crate) async fn sleep_ms(range: std::ops::RangeInclusive<u64>) {
    tokio::time::sleep(Duration::from_millis(fastrand::u64(range))).await;
}
