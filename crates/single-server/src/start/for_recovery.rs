//! `--for-recovery`: the start that `cairn recover` makes for itself.

use std::io;
use std::net::Ipv4Addr;

use cairn_config::Config;
use rustix::process::{Signal, getpid, kill_process};

/// Keeps the clients away from the server, and stops it at the end of standard input, so that it does not outlive a
/// command that is killed.
pub(super) fn prepare(config: &mut Config) {
    config.s3.address = (Ipv4Addr::LOCALHOST, 0).into();
    config.dev.extra_ports.clear();
    config.website.address.clear();
    config.website.tls_address.clear();
    config.active_storage.address.clear();
    std::thread::spawn(|| {
        // An error ends the input too, and a process may always signal itself.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        let _ = kill_process(getpid(), Signal::TERM);
    });
}
