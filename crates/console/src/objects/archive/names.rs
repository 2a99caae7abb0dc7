//! Names in an archive, which stay within the folder of unpacking and apart from each other on Linux, macOS and
//! Windows.

use std::collections::HashMap;

use unicode_normalization::UnicodeNormalization;

/// Maximum bytes of one name in most file systems.
const NAME_LEN_MAX: usize = 255;
/// Maximum bytes of an extension that stays at the end of a shortened or numbered name.
const EXTENSION_LEN_MAX: usize = 16;

/// Names in use along the latest path. Paths must come in sorted order, so that no folder is entered twice.
#[derive(Default)]
pub(super) struct Names {
    top: Siblings,
    folders: Vec<OpenFolder>,
}

struct OpenFolder {
    segment: String,
    name: String,
    children: Siblings,
}

/// Folded names of one folder, each with the highest number that was added to it.
#[derive(Default)]
struct Siblings(HashMap<String, u32>);

impl Names {
    /// Returns the name for an object of `len` bytes. An empty object whose path ends with a slash is a folder.
    pub(super) fn assign(&mut self, path: &str, len: u64) -> String {
        let mut segments = path.split('/');
        let file = segments.next_back().unwrap_or_default();
        let pairs = self.folders.iter().zip(segments.clone());
        let shared = pairs
            .take_while(|(open, segment)| open.segment == *segment)
            .count();
        self.folders.truncate(shared);
        for segment in segments.skip(shared) {
            let name = self.innermost().claim(segment) + "/";
            self.folders.push(OpenFolder {
                segment: segment.to_owned(),
                name,
                children: Siblings::default(),
            });
        }
        let mut name: String = self.folders.iter().map(|open| open.name.as_str()).collect();
        if !file.is_empty() || len > 0 {
            name += &self.innermost().claim(file);
        }
        name.shrink_to_fit();
        name
    }

    fn innermost(&mut self) -> &mut Siblings {
        self.folders
            .last_mut()
            .map_or(&mut self.top, |open| &mut open.children)
    }
}

impl Siblings {
    fn claim(&mut self, segment: &str) -> String {
        // Shortening can expose a space or a device, and escaping a device adds a byte.
        let plain = fit(&portable(&fit(segment, "")), "");
        let mut name = plain.clone();
        while self.0.contains_key(&fold(&name)) {
            let number = self.0.entry(fold(&plain)).or_insert(1);
            *number += 1;
            name = fit(&plain, &format!(" ({number})"));
        }
        self.0.insert(fold(&name), 1);
        name
    }
}

/// Replaces everything that Windows rejects, drops or interprets, which includes the names `.` and `..`, and the
/// characters that change the direction of text.
fn portable(segment: &str) -> String {
    let is_forbidden = |letter: char| {
        cairn_admin_api::printable::is_unsafe(letter) || r#"\:*?"<>|"#.contains(letter)
    };
    let kept = segment.trim_end_matches(['.', ' ']);
    let name = kept.replace(is_forbidden, "_") + &"_".repeat(segment.len() - kept.len());
    let stem = name
        .split('.')
        .next()
        .unwrap_or_default()
        .trim_end()
        .to_ascii_uppercase();
    let is_number = |text: &str| !text.is_empty() && text.chars().all(char::is_numeric);
    let port = stem.strip_prefix("COM").or(stem.strip_prefix("LPT"));
    let is_device = ["CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"].contains(&stem.as_str())
        || port.is_some_and(|port| is_number(port) && port.chars().count() == 1);
    if is_device || name.is_empty() {
        format!("_{name}")
    } else if stem.len() <= 8 && stem.rsplit_once('~').is_some_and(|(_, end)| is_number(end)) {
        // Windows may have given this short name to another file.
        name.replace('~', "_")
    } else {
        name
    }
}

/// Inserts `suffix` before the extension, and shortens the name to `NAME_LEN_MAX`.
fn fit(name: &str, suffix: &str) -> String {
    let dot = name
        .rfind('.')
        .filter(|dot| *dot > 0 && name.len() - dot <= EXTENSION_LEN_MAX);
    let (stem, extension) = name.split_at(dot.unwrap_or(name.len()));
    let room = NAME_LEN_MAX - suffix.len() - extension.len();
    [
        stem.split_at(stem.floor_char_boundary(room)).0,
        suffix,
        extension,
    ]
    .concat()
}

/// Returns a form that is equal for names that some file system takes for the same.
fn fold(name: &str) -> String {
    let letters = name.trim_end_matches(['.', ' ']).nfd();
    letters
        .flat_map(char::to_lowercase)
        .flat_map(char::to_uppercase)
        .collect()
}
