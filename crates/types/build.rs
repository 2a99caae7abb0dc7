//! Stops the build early, with installation instructions, if a tool that RocksDB needs is missing.
//!
//! `make` installs these tools, but `cargo install` does not, and would fail only when it reaches RocksDB.
//! This crate does not use RocksDB. The check is here because cargo starts with the crates that have the most
//! dependents, and all other crates of the workspace depend on this one.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const INSTALL_COMMANDS: &[&str] = &[
    "Debian, Ubuntu: sudo apt-get install g++ libclang-dev",
    "Fedora, RHEL:   sudo dnf install gcc-c++ clang-devel",
    "Arch Linux:     sudo pacman -S gcc clang",
];

fn main() {
    // Cargo also runs a build script again after it has failed.
    println!("cargo::rerun-if-changed=build.rs");

    // Other systems and cross-compilers keep their tools in places that this script does not search.
    if !cfg!(target_os = "linux") || variable("HOST") != variable("TARGET") {
        return;
    }
    let problems: Vec<String> = [compiler_problem(), libclang_problem()]
        .into_iter()
        .flatten()
        .collect();
    if problems.is_empty() {
        return;
    }
    for problem in problems {
        println!("cargo::error={problem}");
    }
    println!("cargo::error=Install the missing tools, then repeat the command:");
    for command in INSTALL_COMMANDS {
        println!("cargo::error=  {command}");
    }
}

/// Returns a message if RocksDB has to be compiled and there is no C++20 compiler.
fn compiler_problem() -> Option<String> {
    if variable("ROCKSDB_LIB_DIR").is_some() {
        return None;
    }
    let compiler = compiler();
    let mut words = compiler.split_whitespace();
    // The header `span` exists since C++20. The source file itself is the empty standard input.
    let status = Command::new(words.next()?)
        .args(words)
        .args(["-std=c++20", "-fsyntax-only", "-include", "span"])
        .args(["-x", "c++", "-"])
        .stdin(Stdio::null())
        .status();
    let cause = match status {
        Ok(status) if status.success() => return None,
        Ok(_) => "cannot compile C++20".to_owned(),
        Err(error) => format!("cannot be started: {error}"),
    };
    Some(format!(
        "Cairn needs a C++ compiler to build RocksDB, but `{compiler}` {cause}"
    ))
}

/// Returns the command of the C++ compiler, chosen by the same variables as in the `cc` crate.
fn compiler() -> String {
    let text = |name: &str| variable(name)?.into_string().ok();
    let target = text("TARGET").unwrap_or_default();
    text(&format!("CXX_{target}"))
        .or_else(|| text(&format!("CXX_{}", target.replace('-', "_"))))
        .or_else(|| text("HOST_CXX"))
        .or_else(|| text("CXX"))
        .unwrap_or_else(|| "c++".to_owned())
}

/// Returns a message if libclang is in none of the places that the `clang-sys` crate searches.
fn libclang_problem() -> Option<String> {
    const NEED: &str = "Cairn needs libclang to generate the Rust bindings of RocksDB";
    if let Some(path) = variable("LIBCLANG_PATH").map(PathBuf::from) {
        return (!has_libclang(&path, 1)).then(|| {
            format!(
                "{NEED}, but it is not in LIBCLANG_PATH ({})",
                path.display()
            )
        });
    }
    let is_found = library_directories()
        .iter()
        .any(|directory| has_libclang(directory, 3));
    (!is_found).then(|| format!("{NEED}, but it is not installed"))
}

fn library_directories() -> Vec<PathBuf> {
    let mut directories = Vec::new();
    let llvm_config = variable("LLVM_CONFIG_PATH").unwrap_or_else(|| "llvm-config".into());
    if let Ok(output) = Command::new(llvm_config).arg("--prefix").output() {
        directories.push(String::from_utf8_lossy(&output.stdout).trim().into());
    }
    for name in ["LD_LIBRARY_PATH", "LIBRARY_PATH"] {
        directories.extend(variable(name).iter().flat_map(env::split_paths));
    }
    let system = ["/usr", "/usr/local"].map(Path::new);
    directories.extend(system.into_iter().flat_map(entries).filter(|path| {
        let name = file_name(path);
        name.starts_with("lib") || name.starts_with("llvm")
    }));
    directories
}

/// Returns whether `path` is libclang, or a directory that contains it at most `depth` levels down.
fn has_libclang(path: &Path, depth: u8) -> bool {
    let name = file_name(path);
    // `libclang-cpp` is a different library, which the bindings generator cannot use.
    let is_versioned =
        name.starts_with("libclang-") && name.contains(".so") && !name.contains("-cpp.");
    name.starts_with("libclang.so")
        || is_versioned
        || (depth > 0 && entries(path).any(|entry| has_libclang(&entry, depth - 1)))
}

/// Returns the entries of a directory, or none if it cannot be read.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

fn file_name(path: &Path) -> &str {
    let name = path.file_name().and_then(|name| name.to_str());
    name.unwrap_or_default()
}

/// Returns the value of an environment variable, unless it is empty.
#[expect(
    clippy::disallowed_methods,
    reason = "cargo and the user configure build scripts through the environment"
)]
fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}
