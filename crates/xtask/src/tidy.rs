//! `xtask tidy`: enforces the rules of the architecture and of the house style that no other tool enforces.
//!
//! Each check is a table or a rule, and its message gives the reason. Tests with artificial trees show that
//! each check finds violations.
//!
//! The checks read text, not types. So they are cheap and need no build, but they find only mistakes, not
//! deliberate evasion.

mod absences;
mod circles;
mod docs;
mod error_texts;
mod features;
mod layers;
mod modules;
mod prose;
mod shape;
mod source;
mod top_level;
mod traces;
mod tree;

use std::path::Path;
use std::{fmt, io};

use tree::Tree;

/// A violation of a rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    path: String,
    line: usize,
    message: String,
}

impl Finding {
    fn at_line(path: &str, line: usize, message: String) -> Self {
        Self {
            path: path.to_owned(),
            line,
            message,
        }
    }

    /// Creates a finding about a whole file or folder.
    fn at(path: &str, message: String) -> Self {
        Self::at_line(path, 0, message)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(formatter, "{}: {}", self.path, self.message),
            line => write!(formatter, "{}:{line}: {}", self.path, self.message),
        }
    }
}

/// Runs all checks on the workspace in `root`, and returns their findings, sorted by file and line.
///
/// Cost: a few passes over every file, and two calls of `cargo tree`. Blocking.
///
/// # Errors
/// If a file cannot be read, or Cargo fails.
pub fn check_workspace(root: &Path) -> io::Result<Vec<Finding>> {
    let tree = Tree::read(root)?;
    let checks = [
        layers::check,
        modules::check,
        circles::check,
        absences::check,
        error_texts::check,
        shape::check,
        top_level::check,
        traces::check,
        docs::check,
        prose::check,
    ];
    let mut found: Vec<Finding> = checks.iter().flat_map(|check| check(&tree)).collect();
    found.extend(features::check(root)?);
    found.sort();
    found.dedup();
    Ok(found)
}
