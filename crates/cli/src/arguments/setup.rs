//! Arguments of `cairn setup`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use super::parse_address;

/// Arguments of `cairn setup`.
#[derive(Debug, Args)]
pub struct SetupArguments {
    /// Data directories, one per disk, each empty or missing. A range such as `/mnt/disk{1...4}/cairn` stands for
    /// several directories.
    #[arg(value_name = "DIR", required = true)]
    pub directories: Vec<PathBuf>,
    /// Address of the S3 API, as HOST:PORT or :PORT [default: unchanged, at first 127.0.0.1:9000].
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub address: Option<SocketAddr>,
    /// Address of the console, as HOST:PORT or :PORT [default: unchanged, at first 127.0.0.1:9001].
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub console_address: Option<SocketAddr>,
    /// Do not start the service now, so that `cairn recover` can come first.
    #[arg(long)]
    pub no_start: bool,
    /// Use the directories even if several are on one disk. Without a terminal, the command needs this then.
    #[arg(long)]
    pub yes: bool,
}
