//! Contracts between the simulated parts and the real ones. Each runs on the system first, and then in the simulation.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_runtime::net::{TcpListener, TcpStream};
use cairn_runtime::{SharedClock, SystemClock, random, threads};
use cairn_storage::config::{MOUNT_FILES, Mount};
use cairn_storage::disk::posix::PosixDisk;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;

use crate::history::content;
use crate::report;
use crate::world::disk::{self, Drive};
use crate::world::{self, databases};

const PAUSE: Duration = Duration::from_millis(30);

pub(crate) fn run() -> ! {
    // On another thread, `libc.c` leaves time and randomness alone.
    let real = std::thread::spawn(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(all("real", SystemClock::shared(), 0, MOUNT_FILES))
    });
    if let Err(error) = real.join().expect("a panic ends the process") {
        report::finish(Err(error));
    }
    world::run(Duration::from_millis(1), async {
        let simulated = all("simulated", world::clock::start(), 9000, disk::mount).await;
        report::finish(simulated.and_then(|()| power_cut_keeps_what_rocksdb_has_synced()))
    })
}

async fn all(kind: &str, clock: SharedClock, port: u16, mount: Mount) -> Result<()> {
    let name = |part: &str| format!("{kind} {part}");
    clocks_follow_the_timers(&clock)
        .await
        .context(name("clock"))?;
    random_numbers_are_distinct_and_even().context(name("randomness"))?;
    threads::spawn_blocking(move || threads_wake_and_time_out(&clock))
        .await?
        .context(name("threads"))?;
    sockets_carry_bytes_and_report_ends(port)
        .await
        .context(name("network"))?;
    let drive = Drive::new(kind, 1)?;
    threads::spawn_blocking(move || disks_store_segments(&drive, mount))
        .await?
        .context(name("disk"))
}

async fn clocks_follow_the_timers(clock: &SharedClock) -> Result<()> {
    let date = clock.now();
    let start = clock.monotonic();
    tokio::time::sleep(PAUSE).await;
    ensure!(clock.monotonic() >= start + PAUSE);
    ensure!(clock.now() > date);
    Ok(())
}

fn random_numbers_are_distinct_and_even() -> Result<()> {
    let drawn: BTreeSet<[u8; 13]> = (0..1000).map(|_| random::bytes()).collect();
    let ones: u32 = drawn.iter().flatten().map(|byte| byte.count_ones()).sum();
    ensure!(drawn.len() == 1000);
    // Nine standard deviations.
    ensure!(ones.abs_diff(52_000) < 1500);
    Ok(())
}

fn threads_wake_and_time_out(clock: &SharedClock) -> Result<()> {
    let (sender, mut receiver) = mpsc::channel(1);
    let start = clock.monotonic();
    ensure!(threads::wait_timeout(PAUSE, receiver.recv()).is_none());
    threads::sleep(PAUSE);
    ensure!(clock.monotonic() >= start + 2 * PAUSE);
    let thread = threads::spawn("sender", move || {
        (0..500).all(|number| threads::wait(sender.send(number)).is_ok())
    })?;
    ensure!(std::iter::from_fn(|| threads::wait(receiver.recv())).eq(0..500));
    ensure!(matches!(thread.join(), Ok(true)));
    Ok(())
}

async fn sockets_carry_bytes_and_report_ends(port: u16) -> Result<()> {
    let listener = TcpListener::bind(format!("127.0.0.1:{port}")).await?;
    let address = listener.local_addr()?;
    ensure!(failure(TcpListener::bind(address).await) == Some(ErrorKind::AddrInUse));

    let (mut client, (mut server, _)) =
        tokio::try_join!(TcpStream::connect(address), listener.accept())?;
    let sent = content(1 << 20);
    let mut received = Vec::new();
    let sending = async {
        client.write_all(&sent).await?;
        client.shutdown().await
    };
    tokio::try_join!(sending, server.read_to_end(&mut received))?;
    ensure!(received.eq(&sent));
    server.write_u8(7).await?;
    let mut peeked = [0];
    client.peek(&mut peeked).await?;
    ensure!((peeked, client.read_u8().await?) == ([7], 7));

    // Closing a socket with unread bytes resets the connection.
    let (mut client, (server, _)) =
        tokio::try_join!(TcpStream::connect(address), listener.accept())?;
    client.write_u8(1).await?;
    server.peek(&mut peeked).await?;
    drop(server);
    ensure!(failure(client.read_u8().await) == Some(ErrorKind::ConnectionReset));

    drop(listener);
    ensure!(failure(TcpStream::connect(address).await) == Some(ErrorKind::ConnectionRefused));
    Ok(())
}

fn disks_store_segments(drive: &Drive, mount: Mount) -> Result<()> {
    let files = PosixDisk::open(&drive.dir)?;
    files.create_segments_dir()?;
    let disk = mount(&drive.dir, files);
    let file = disk.create_segment(7)?;
    file.preallocate(0, 1 << 16)?;
    file.write(0, &[&[1; 8192], &[2; 4096]])?;
    file.sync()?;
    ensure!(failure(disk.create_segment(7)) == Some(ErrorKind::AlreadyExists));
    ensure!(failure(disk.reopen_segment(8)) == Some(ErrorKind::NotFound));
    ensure!(disk.segment_len(7)? == 12_288);
    ensure!(disk.read_medium(7, 8191, 2)? == [1, 2]);
    disk.punch(7, 0, 4096)?;
    disk.write(7, 4097, &[&[3]])?;
    disk.truncate(7, 4099)?;
    disk.sync(7)?;
    ensure!(disk.read(7, 4095, 100)? == [0, 1, 3, 1]);
    disk.create_segment(3)?;
    ensure!(disk.segments()? == [3, 7]);
    disk.remove_segment(7)?;
    ensure!(failure(disk.read(7, 0, 1)) == Some(ErrorKind::NotFound));
    ensure!(disk.read_file("epochs")?.is_none());
    disk.replace_file("epochs", b"new")?;
    ensure!(disk.read_file("epochs")? == Some(b"new".to_vec()));
    Ok(())
}

fn power_cut_keeps_what_rocksdb_has_synced() -> Result<()> {
    let dir = databases::path("database");
    let mut losses = 0;
    let open = || {
        anyhow::Ok(&*Box::leak(Box::new(rocksdb::DB::open_default(
            databases::alias(&dir)?,
        )?)))
    };
    let mut database = open()?;
    for round in 0..10 {
        database.put("synced", [round])?;
        database.flush_wal(true)?;
        database.put("unsynced", [round])?;
        databases::cut_power(&dir)?;
        database = open()?;
        ensure!(database.get("synced")? == Some(vec![round]));
        losses += u32::from(database.get("unsynced")? != Some(vec![round]));
    }
    ensure!(losses > 0, "no power cut has lost an unsynced write");
    Ok(())
}

fn failure<T>(result: std::io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}
