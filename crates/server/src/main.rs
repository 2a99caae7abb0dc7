//! `cairn`: an S3-compatible distributed object store.

/// Also replaces `malloc` for RocksDB.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    cairn::run()
}
