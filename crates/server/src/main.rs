//! `cairn`: an S3-compatible distributed object store.

/// Also replaces `malloc` for RocksDB.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // Set by `deploy/release/compile`. Read here, so that a new commit compiles no library again.
    cairn::run(option_env!("CAIRN_BUILD_COMMIT"))
}
