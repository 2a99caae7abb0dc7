//! Single server on this machine.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::keys::secrets::{self, SecretGroup};
use cairn_admin::listener::api;
use cairn_admin::placement;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::peer::{AdminClient, CommandError, Signer};
use cairn_admin_api::status::{ClusterStatus, ServerStatus};
use cairn_policy::SecretKey;
use serde::de::IgnoredAny;

use super::super::folders::StoredFile;
use super::super::folders::local::file_at;
use super::super::program;
use super::super::root_keys::RootPair;
use super::super::waiting::Waiter;
use super::{Certification, MasterKeyFiles, Site};
use crate::arguments::TargetArguments;
use crate::local_server::LocalServer;
use crate::operator::{block_on, report_line, request};
use crate::target::client;

/// Name of the master key's file in a directory of the server.
const MASTER_KEY: &str = "master.key";

/// Directory with the root keys of the service `cairn`.
const SERVICE_SETTINGS: &str = "/etc/cairn";

pub(in super::super) struct OneServer {
    api: AdminClient,
    /// Files that may have the root keys.
    root_key_files: Vec<PathBuf>,
}

impl OneServer {
    pub(in super::super) fn open(target: &TargetArguments) -> Result<Self> {
        Ok(Self {
            api: client(target)?,
            root_key_files: LocalServer::find(target.config.as_deref())?.root_key_files(),
        })
    }

    /// Returns the status as the holder of `pair` gets it.
    fn status_for(&self, pair: &RootPair) -> Result<Result<ClusterStatus, CommandError>> {
        let signers = self.api.signers.iter().take(1).map(|signer| Signer {
            access_key: pair.access_key.clone(),
            secret_key: SecretKey::new(pair.secret_key.expose()),
            region: signer.region.clone(),
        });
        let api = AdminClient {
            signers: signers.collect(),
            are_keys_guessed: false,
            ..self.api.clone()
        };
        block_on(api.get(api::STATUS))
    }

    /// Returns the file whose rotation has begun, or else the one with the keys that the server accepts.
    fn find_root_keys(&self) -> Result<&Path> {
        let mut files = self.root_key_files.iter();
        if let Some(path) = files.find(|path| is_being_rotated(path)) {
            return Ok(path);
        }
        for path in &self.root_key_files {
            let content = file_at(path).read().ok().flatten();
            let Some(pair) = content.as_deref().and_then(RootPair::parse) else {
                continue;
            };
            match self.status_for(&pair)? {
                Err(error) if error.code() == Some(ErrorCode::WrongKey) => {}
                status => return server_of(status?).map(|_| path.as_path()),
            }
        }
        server_of(self.status()?)?;
        bail!(
            "no file root-keys.env that this user can read has the root keys of the server: run the command as root \
             or as the user of the server, with its --config. If you pass the keys to the server yourself, change them there, and restart it"
        )
    }
}

impl Site for OneServer {
    fn secrets(&self) -> Result<Vec<SecretGroup>> {
        request(self.api.get(secrets::PATH))
    }

    fn status(&self) -> Result<ClusterStatus> {
        let status: ClusterStatus = request(self.api.get(api::STATUS))?;
        if status.disk_sleep().is_some() {
            // The server does not read the keys on sleeping disks. This request wakes them, and changes nothing.
            let _: IgnoredAny = request(self.api.post(placement::PAGE_PATH, &u32::MAX))?;
        }
        Ok(status)
    }

    fn master_key_files(&self) -> Result<MasterKeyFiles> {
        let server = server_of(self.status()?)?;
        let path = match &server.master_key_source {
            Some(source) => {
                let path = PathBuf::from(source);
                ensure!(
                    path.is_absolute()
                        && !path.starts_with("/proc")
                        && !path.starts_with("/dev/fd"),
                    "the server has its master key from {source}, which it cannot read again: put the key into a \
                     file, and restart the server with --master-key-file"
                );
                path
            }
            None => key_in_directories(&server)?,
        };
        Ok(MasterKeyFiles {
            main: file_at(&path),
            copies: Vec::new(),
        })
    }

    fn certification(&self) -> Result<Certification> {
        server_of(self.status()?)?;
        bail!(
            "a single server has no certificates between roles. It loads a new certificate for HTTPS when you replace \
             the files"
        )
    }

    fn root_keys_file(&self) -> Result<StoredFile> {
        self.find_root_keys().map(file_at)
    }

    fn install_root_keys(&self, pair: &RootPair, waiter: &Waiter) -> Result<()> {
        let path = self.find_root_keys()?;
        let file = file_at(path);
        file.write(&pair.replace_in(&file.require()?))?;
        let systemctl = |verb| program::run(Command::new("systemctl").args([verb, "cairn"]), "");
        let is_service = path.starts_with(SERVICE_SETTINGS) && systemctl("is-active").is_ok();
        if is_service && self.status_for(pair)?.is_err() {
            report_line("restarting the service cairn");
            systemctl("restart").context("systemctl restart cairn")?;
        }
        waiter.until(|| match self.status_for(pair)? {
            Err(error) if error.code() == Some(ErrorCode::WrongKey) => bail!(
                "the server reads {file} only at its start: restart it now, from a terminal in which \
                 CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY are not set"
            ),
            status => Ok(status.map(drop)?),
        })
    }
}

fn server_of(status: ClusterStatus) -> Result<ServerStatus> {
    status.server.context(
        "this is a cluster: run the command on your own computer, with --cluster DIRECTORY or --kubernetes RELEASE",
    )
}

/// Chooses one copy of the key in the directories. The server passes a change of that copy on to the others.
fn key_in_directories(server: &ServerStatus) -> Result<PathBuf> {
    let present = server
        .directories
        .iter()
        .filter(|directory| directory.is_present);
    let copies = present.filter_map(|directory| {
        let path = Path::new(&directory.path).join(MASTER_KEY);
        let is_begun = is_being_rotated(&path);
        (is_begun || directory.has_master_key).then_some((!is_begun, path))
    });
    let (_, path) = copies
        .min()
        .context("no directory of the server has its master key")?;
    Ok(path)
}

fn is_being_rotated(path: &Path) -> bool {
    matches!(file_at(path).next().read(), Ok(Some(_)))
}
