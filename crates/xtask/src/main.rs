//! The `xtask` binary: `xtask tidy` and `xtask docs`.
//!
//! Exit codes:
//!
//! - 0: success
//! - 1: findings or a failure
//! - 2: invalid command line

use std::env;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use cairn_runtime::error_chain;
use cairn_xtask::compatibility::{self, Compatibility};
use cairn_xtask::docs;
use cairn_xtask::tidy;

const FAILURE: u8 = 1;
const USAGE: u8 = 2;

const HELP: &str = "\
usage: xtask <command>

  tidy           check the architecture and house rules that no other tool checks
  docs [SERVER]  update the generated tables in docs/: S3 operations, test suite results, metrics;
                 with the path of the program cairn, also commands, findings and settings";

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let result = match arguments.as_slice() {
        ["tidy"] => workspace().and_then(|root| run_tidy(&root)),
        ["docs"] => workspace().and_then(|root| run_docs(&root, None)),
        ["docs", server] => workspace().and_then(|root| run_docs(&root, Some(Path::new(server)))),
        _ => {
            eprintln!("{HELP}");
            return ExitCode::from(USAGE);
        }
    };
    result.unwrap_or_else(|error| {
        eprintln!("xtask: {}", error_chain(error.as_ref()));
        ExitCode::from(FAILURE)
    })
}

fn run_tidy(root: &Path) -> Result<ExitCode, Box<dyn Error>> {
    let found = tidy::check_workspace(root)?;
    for finding in &found {
        println!("{finding}");
    }
    eprintln!("tidy: {} findings", found.len());
    Ok(if found.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(FAILURE)
    })
}

fn run_docs(root: &Path, server: Option<&Path>) -> Result<ExitCode, Box<dyn Error>> {
    let read = |file: &str| fs::read_to_string(root.join(file));
    let published = read(compatibility::PUBLISHED)?;
    let results = read(compatibility::RESULTS)?;
    let results = Compatibility::read(&published, &results).ok_or_else(|| {
        format!(
            "{} or {} is not a table of test results",
            compatibility::PUBLISHED,
            compatibility::RESULTS
        )
    })?;
    let mut tables = vec![
        (docs::OPERATIONS, docs::operations()),
        (docs::REQUESTS, docs::requests()),
        (docs::METRICS, docs::metrics()),
        (docs::TEST_SUITE, results.headline()),
    ];
    if let Some(server) = server {
        for (part, place) in docs::PRINTED_BY_SERVER {
            tables.push((place, docs::wrap_prose(&reference(server, part)?)));
        }
        let defaults = reference(server, "settings")?;
        let page = docs::with_settings(&read(docs::SETTINGS_PAGE)?, &defaults);
        write_if_changed(&root.join(docs::SETTINGS_PAGE), &page)?;
    }
    for (place, table) in tables {
        let current = place.fill(&read(place.page)?, &table).ok_or_else(|| {
            let docs::GeneratedTable { page, begin, end } = place;
            format!("{page} must contain `{begin}` and then `{end}`, each exactly once")
        })?;
        write_if_changed(&root.join(place.page), &current)?;
    }
    write_if_changed(&root.join(compatibility::PAGE), &results.page())?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the output of `cairn reference PART`.
fn reference(server: &Path, part: &str) -> Result<String, Box<dyn Error>> {
    let failure = |cause: &str| format!("run `{} reference {part}`: {cause}", server.display());
    let output = Command::new(server)
        .args(["reference", part])
        .output()
        .map_err(|error| failure(&error.to_string()))?;
    if !output.status.success() {
        return Err(failure(String::from_utf8_lossy(&output.stderr).trim()).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// Writes `text` to a file. A file that already contains it is not touched, so that its modification time is
/// kept.
fn write_if_changed(path: &Path, text: &str) -> std::io::Result<()> {
    match fs::read_to_string(path) {
        Ok(current) if current == text => Ok(()),
        _ => fs::write(path, text),
    }
}

/// Returns the root of the workspace that contains the current directory.
fn workspace() -> Result<PathBuf, Box<dyn Error>> {
    let here = env::current_dir()?;
    let found = here
        .ancestors()
        .find(|folder| folder.join("crates/xtask/Cargo.toml").is_file());
    found
        .map(Path::to_owned)
        .ok_or_else(|| "run this inside the repository".into())
}
