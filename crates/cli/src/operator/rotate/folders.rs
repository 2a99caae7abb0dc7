//! Places with files: a directory of this computer or of another machine, or a Secret of Kubernetes.

pub(super) mod local;
pub(super) mod machine;
pub(super) mod secret;

use std::fmt;
use std::rc::Rc;

use anyhow::{Context, Result};

/// Place with named text files. All methods block, and changes are durable when they return.
pub(super) trait Folder {
    /// Describes a file for the operator.
    fn describe(&self, name: &str) -> String;

    /// Returns the content of a file; `None` if it does not exist.
    fn read(&self, name: &str) -> Result<Option<String>>;

    /// Creates or replaces files, given by name and content. No reader finds a part of a file.
    fn write(&self, files: &[(&str, &str)]) -> Result<()>;

    /// Deletes a file, if it exists.
    fn remove(&self, name: &str) -> Result<()>;
}

/// File in a [`Folder`]. It need not exist.
#[derive(Clone)]
pub(super) struct StoredFile {
    folder: Rc<dyn Folder>,
    name: String,
}

impl StoredFile {
    pub(super) fn new(folder: Rc<dyn Folder>, name: &str) -> Self {
        let name = name.to_owned();
        Self { folder, name }
    }

    /// Returns the file of the same folder whose name is longer by `suffix`.
    pub(super) fn with_suffix(&self, suffix: &str) -> Self {
        Self::new(Rc::clone(&self.folder), &format!("{}{suffix}", self.name))
    }

    /// Returns the file that has the new key during a rotation of this one.
    pub(super) fn next(&self) -> Self {
        self.with_suffix(".next")
    }

    pub(super) fn read(&self) -> Result<Option<String>> {
        self.folder.read(&self.name)
    }

    /// Returns the content of a file that must exist.
    pub(super) fn require(&self) -> Result<String> {
        self.read()?
            .with_context(|| format!("{self} does not exist"))
    }

    /// Returns the content. If the file does not exist, it is first written with the result of `create`.
    pub(super) fn read_or_create(&self, create: impl FnOnce() -> Result<String>) -> Result<String> {
        if let Some(content) = self.read()? {
            return Ok(content);
        }
        let content = create()?;
        self.write(&content)?;
        Ok(content)
    }

    pub(super) fn write(&self, content: &str) -> Result<()> {
        self.folder.write(&[(&self.name, content)])
    }

    pub(super) fn remove(&self) -> Result<()> {
        self.folder.remove(&self.name)
    }
}

impl fmt::Display for StoredFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.folder.describe(&self.name))
    }
}
