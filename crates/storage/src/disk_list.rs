//! List of the disks that were added to a running node or removed from it. Each disk of the node has a copy.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use cairn_types::id::DiskId;

/// Name of the file in the directory of a disk.
pub(crate) const FILE_NAME: &str = "disks";

const FIRST_LINE: &str = "cairn disk list 1";

/// Disks for which the configuration may be out of date, each with its directory. The topology decides what
/// an entry means at a start: a registered disk is used, any other was removed and is left alone.
///
/// Entries are never deleted, so copies of different ages are simply merged. The file is text:
///
/// ```text
/// cairn disk list 1
/// <id> <path>
/// crc32c <of the lines before>
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskList(BTreeSet<(DiskId, PathBuf)>);

impl DiskList {
    /// Reads the copy in the directory of a disk. A missing or damaged copy counts as empty. Blocks.
    pub fn read(directory: &Path) -> Self {
        let text = fs::read_to_string(directory.join(FILE_NAME)).ok();
        text.and_then(|text| Self::decode(&text))
            .unwrap_or_default()
    }

    /// Returns the ids and directories.
    pub fn entries(&self) -> impl Iterator<Item = (DiskId, &Path)> {
        self.0.iter().map(|(id, path)| (*id, path.as_path()))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut text = format!("{FIRST_LINE}\n");
        for (id, path) in self.entries() {
            // A configured directory may have a name that does not fit into a line.
            if let Some(path) = path.to_str().filter(|path| !path.contains(['\n', '\r'])) {
                writeln!(text, "{id} {path}").expect("writing to a string does not fail");
            }
        }
        let crc = crc32c::crc32c(text.as_bytes());
        format!("{text}crc32c {crc:08x}\n").into_bytes()
    }

    fn decode(text: &str) -> Option<Self> {
        let (body, crc_line) = text.split_at(text.rfind("crc32c ")?);
        let mut lines = body.lines();
        if crc_line != format!("crc32c {:08x}\n", crc32c::crc32c(body.as_bytes()))
            || lines.next() != Some(FIRST_LINE)
        {
            return None;
        }
        let entries = lines.map(|line| {
            let (id, path) = line.split_once(' ')?;
            Some((DiskId::parse(id).ok()?, PathBuf::from(path)))
        });
        entries.collect::<Option<_>>().map(Self)
    }
}

impl<'a> Extend<(DiskId, &'a Path)> for DiskList {
    fn extend<T: IntoIterator<Item = (DiskId, &'a Path)>>(&mut self, entries: T) {
        let entries = entries.into_iter();
        self.0
            .extend(entries.map(|(id, path)| (id, path.to_owned())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_keeps_its_format_and_damage_is_detected() {
        let mut list = DiskList::default();
        list.extend([(DiskId::new(10), Path::new("/mnt/crc32c 1"))]);
        let text = String::from_utf8(list.encode()).unwrap();
        let body = format!("cairn disk list 1\n{:032x} /mnt/crc32c 1\ncrc32c ", 10);
        assert!(text.starts_with(&body), "{text}");
        assert_eq!(DiskList::decode(&text), Some(list));
        assert_eq!(DiskList::decode(&text.replace("mnt", "mmt")), None);
    }
}
