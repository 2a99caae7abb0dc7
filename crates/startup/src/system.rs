//! The process and its operating system.

pub mod open_files;
pub mod paths;
pub mod polling;
pub mod processor;
pub mod shutdown;
pub mod signals;
pub mod sockets;
pub mod umask;
