//! Checks of directories and ports. They change nothing, and block.

use std::fs;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use cairn_admin_api::Medium;
use cairn_config::installed::{CONFIG_FILE, STATE_DIRECTORY};
use cairn_startup::system::paths::canonical;
use cairn_startup::system::sockets::cannot_listen;
use rustix::fs::Access;

use crate::directories::{DISK, check_apart_from_stores, ellipsis};

/// Directories that the service cannot write to, that systemd empties, or that hold the keys.
const RESERVED: [&str; 9] = [
    "/boot",
    "/dev",
    "/efi",
    "/etc",
    "/run/user",
    "/tmp",
    "/usr",
    "/var/tmp",
    STATE_DIRECTORY,
];

/// Lowest port on which the service may listen.
const PORT_MIN: u16 = 1024;

/// Expands the typed directories to absolute paths without links, which must be apart from each other.
pub(super) fn expand(typed: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> = Vec::new();
    for path in ellipsis::expand_all(typed)? {
        let path = canonical(&path);
        let shown = path.display();
        ensure!(
            path.to_str()
                .is_some_and(|text| !text.contains(char::is_control)),
            "{shown} must be UTF-8, without control characters"
        );
        if let Some(other) = paths
            .iter()
            .find(|other| other.starts_with(&path) || path.starts_with(other))
        {
            bail!(
                "{shown} overlaps with {}: name one directory for each disk",
                other.display()
            );
        }
        paths.push(path);
    }
    Ok(paths)
}

/// Checks that the service could write to a directory.
pub(super) fn check_place(path: &Path) -> Result<()> {
    if let Some(reserved) = RESERVED.iter().find(|reserved| path.starts_with(reserved)) {
        bail!(
            "the service cannot keep data below {reserved}: name a directory such as /srv/cairn instead of {}",
            path.display()
        );
    }
    Ok(())
}

/// Checks that a directory is empty, or can be created.
pub(super) fn check_empty(path: &Path) -> Result<()> {
    let shown = path.display();
    check_apart_from_stores(path)?;
    ensure!(
        !path
            .join(DISK)
            .join(cairn_storage::label::FILE_NAME)
            .exists(),
        "{shown} holds a store that the service does not use: name empty directories. To serve that store, give its \
         directories to the user cairn, list them in {CONFIG_FILE}, and put its master key into {STATE_DIRECTORY}"
    );
    let existing = match fs::read_dir(path) {
        Ok(entries) => {
            let mut names = entries.flatten().map(|entry| entry.file_name());
            if let Some(name) = names.find(|name| name != "lost+found") {
                bail!(
                    "{shown} contains {}: name an empty directory, such as {shown}/cairn",
                    name.display()
                );
            }
            path
        }
        Err(error) if error.kind() == ErrorKind::NotFound => path.parent().unwrap_or(path),
        Err(error) => return Err(error).with_context(|| format!("cannot use {shown}")),
    };
    ensure!(
        existing.is_dir(),
        "{} does not exist: mount the disk, or correct {shown}",
        existing.display()
    );
    rustix::fs::access(existing, Access::WRITE_OK)
        .with_context(|| format!("cannot write to {}", existing.display()))
}

/// Describes the first two directories that would fail together.
pub(crate) fn shared_disk(paths: &[PathBuf]) -> Option<String> {
    let mut earlier: Vec<(&PathBuf, Medium)> = Vec::new();
    for path in paths {
        let medium = Medium::of(path).unwrap_or_default();
        if let Some((other, _)) = earlier.iter().find(|(_, other)| other.fails_with(&medium)) {
            return Some(format!(
                "{} is on the same disk as {}, so both would fail together; if a disk is not mounted, mount it first",
                path.display(),
                other.display()
            ));
        }
        earlier.push((path, medium));
    }
    None
}

/// Checks that the service can listen on the addresses of S3 and the console. `own` has the ports that it uses now.
pub(super) fn check_ports(s3: SocketAddr, console: SocketAddr, own: &[u16]) -> Result<()> {
    ensure!(
        s3.port() != console.port(),
        "S3 and the console need different ports, but both have {}: set --address or --console-address",
        s3.port()
    );
    for (mut address, option) in [(s3, "--address"), (console, "--console-address")] {
        let shown = address.to_string();
        if own.contains(&address.port()) {
            address.set_port(0);
        } else {
            ensure!(
                address.port() >= PORT_MIN,
                "the service cannot listen on {shown}: choose a port from {PORT_MIN} on ({option})"
            );
        }
        TcpListener::bind(address).map_err(|error| cannot_listen(error, &shown, option))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_or_missing_directory_is_accepted() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        for name in ["mounted/lost+found", "home/photos", "other/store/disk"] {
            fs::create_dir_all(at(name)).unwrap();
        }
        fs::write(at("other/store/disk/label"), "").unwrap();
        fs::write(at("file"), "").unwrap();
        check_empty(&at("mounted")).unwrap();
        check_empty(&at("mounted/cairn")).unwrap();
        for (name, reason) in [
            ("home", "contains photos"),
            ("typo/cairn", "mount the disk"),
            ("file", "cannot use"),
            ("other/store", "holds a store"),
            ("other/store/inside", "is not a store, but"),
            ("other", "is not a store, but"),
        ] {
            let error = check_empty(&at(name)).unwrap_err().to_string();
            assert!(error.contains(reason), "{name}: {error}");
        }
        assert!(!at("mounted/cairn").exists());
    }

    #[test]
    fn directories_must_be_apart_and_writable_for_the_service() {
        let root = tempfile::tempdir().unwrap();
        let expanded = |names: [&str; 2]| expand(&names.map(|name| root.path().join(name)));
        assert_eq!(expanded(["d{1...2}", "d10"]).unwrap().len(), 3);
        for names in [["a", "a/"], ["a/b", "a"], ["a", "b\nc"]] {
            assert!(expanded(names).is_err(), "{names:?}");
        }
        assert!(check_place(Path::new("/tmp/cairn")).is_err());
        check_place(Path::new("/tmp2")).unwrap();
    }

    #[test]
    fn port_in_use_is_refused_unless_the_service_has_it() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let s3 = taken.local_addr().unwrap();
        let console = SocketAddr::new(s3.ip(), 80);
        let refusal = |console, own: &[u16]| check_ports(s3, console, own).unwrap_err().to_string();
        assert!(refusal(console, &[80]).contains("stop the process"));
        assert!(refusal(console, &[s3.port()]).contains("from 1024"));
        assert!(refusal(s3, &[s3.port()]).contains("different ports"));
        check_ports(s3, console, &[s3.port(), 80]).unwrap();
    }
}
