//! Generates Rust code from the `.proto` files of the schema. Requires no installed protoc.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// Folder to which the paths in `import` statements are relative.
const ROOT: &str = "../../proto";

/// All `.proto` files of this folder form one package, so that records can contain the other messages.
const FOLDER: &str = "../../proto/cairn/schema/v1";

/// Large fields of frequent messages that are usually unset.
const BOXED_FIELDS: [&str; 4] = [
    "MutationRequest.origin",
    "ObjectSettings.replication",
    "ListedVersion.replication",
    "VersionSummary.replication",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed={FOLDER}");
    let descriptors = protox::compile(proto_files(Path::new(FOLDER))?, [ROOT])?;
    let mut config = prost_build::Config::new();
    for field in BOXED_FIELDS {
        config.boxed(format!(".cairn.schema.v1.{field}"));
    }
    config.bytes(["."]).compile_fds(descriptors)?;
    Ok(())
}

/// Returns the `.proto` files of a folder, sorted by name, so that all machines generate the same code.
fn proto_files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "proto") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
