//! Cluster with a directory on this computer: that of `cairn-cluster`, or that of `deploy/local/cluster`.
//!
//! The CA in such a directory has a folder `ROLE/NODE` for each certificate that it has issued.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use cairn_admin::keys::secrets::{self, SecretGroup};
use cairn_admin::listener::api;
use cairn_admin_api::peer::AdminClient;
use cairn_admin_api::status::ClusterStatus;
use cairn_rpc::identity::Role;

use super::super::folders::local::{LocalFolder, file_at};
use super::super::folders::machine::Machine;
use super::super::folders::{Folder, StoredFile};
use super::super::root_keys::RootPair;
use super::super::waiting::{Waiter, require_up};
use super::{Certification, MasterKeyFiles, Recipient, Site, stopped_at};
use crate::arguments::TargetArguments;
use crate::operator::{report_line, request};
use crate::target::client;

const MASTER_KEY: &str = "master.key";
const ROOT_KEYS: &str = "root-keys.env";

/// Lifetime of certificates, as in `cairn-cluster`.
const CERTIFICATE_DAYS: u64 = 1_825;

pub(in super::super) struct ClusterDirectory {
    path: PathBuf,
    processes: Processes,
    /// The directory, locked against a second rotation, and against `cairn-cluster up`, `restart` and `upgrade`.
    _lock: File,
}

enum Processes {
    /// Processes on this computer, which read the files of the directory itself.
    Local(AdminClient),
    /// Machines with copies of the files, each with its roles.
    Machines(Vec<(Machine, Vec<Role>)>),
}

impl ClusterDirectory {
    /// Opens the directory of `cairn-cluster`, or the directory of a file `cluster.json`.
    pub(in super::super) fn open(path: &Path, target: &TargetArguments) -> Result<Self> {
        let (path, processes) = if path.is_dir() {
            (path.to_owned(), Processes::Machines(machines(path)?))
        } else {
            let directory = std::path::absolute(path)?.with_file_name("");
            (directory, Processes::Local(client(target)?))
        };
        let lock = File::open(&path).with_context(|| format!("cannot open {}", path.display()))?;
        // A file system without locks is no obstacle.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            bail!(
                "another rotation, or cairn-cluster, is running in {}",
                path.display()
            );
        }
        Ok(Self {
            path,
            processes,
            _lock: lock,
        })
    }

    fn machines(&self) -> &[(Machine, Vec<Role>)] {
        match &self.processes {
            Processes::Local(_) => &[],
            Processes::Machines(machines) => machines,
        }
    }
}

impl Site for ClusterDirectory {
    fn secrets(&self) -> Result<Vec<SecretGroup>> {
        if let Processes::Local(api) = &self.processes {
            return request(api.get(secrets::PATH));
        }
        let list = |machine: &Machine| machine.run("cairn-cluster admin key secrets --json").ok();
        let output = self
            .machines()
            .iter()
            .find_map(|(machine, _)| list(machine));
        serde_json::from_str(&output.context("no gateway responds")?).context("parse the secrets")
    }

    /// Gets the status of machines by SSH, which works whichever root keys and CA they have at the moment.
    fn status(&self) -> Result<ClusterStatus> {
        let machines = match &self.processes {
            Processes::Local(api) => return request(api.get(api::STATUS)),
            Processes::Machines(machines) => machines,
        };
        let mut first_error = None;
        for (machine, _) in machines.iter().filter(|(_, roles)| !is_only_storage(roles)) {
            match machine.run("cairn-cluster admin status --json || [ $? -eq 2 ]") {
                Ok(output) => return serde_json::from_str(&output).context("parse the status"),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| anyhow!("no machine runs a metadata node")))
    }

    fn master_key_files(&self) -> Result<MasterKeyFiles> {
        let holders = self.machines().iter();
        let holders = holders.filter(|(_, roles)| !is_only_storage(roles));
        let copies =
            holders.map(|(machine, _)| StoredFile::new(Rc::new(machine.clone()), MASTER_KEY));
        Ok(MasterKeyFiles {
            main: file_at(&self.path.join(MASTER_KEY)),
            copies: copies.collect(),
        })
    }

    fn certification(&self) -> Result<Certification> {
        let recipient = |role, node: &str, folder: Rc<dyn Folder>| Recipient {
            role,
            node: node.to_owned(),
            folder,
            stem: "tls".to_owned(),
        };
        let mut recipients = Vec::new();
        let authority = match &self.processes {
            Processes::Local(_) => {
                let authority = self.path.join("ca");
                for (node, roles) in certified_nodes(&authority)? {
                    for role in roles {
                        let folder = LocalFolder(authority.join(role.name()).join(&node));
                        recipients.push(recipient(role, &node, Rc::new(folder)));
                    }
                }
                authority
            }
            Processes::Machines(machines) => {
                for (machine, roles) in machines {
                    for role in roles {
                        let folder = machine.below(role.name());
                        recipients.push(recipient(*role, &machine.name, Rc::new(folder)));
                    }
                }
                self.path.clone()
            }
        };
        Ok(Certification {
            authority: Rc::new(LocalFolder(authority)),
            days: CERTIFICATE_DAYS,
            recipients,
        })
    }

    fn root_keys_file(&self) -> Result<StoredFile> {
        ensure!(
            matches!(self.processes, Processes::Machines(_)),
            "the root keys of a local cluster are in its cluster.json: stop the cluster, and change them there"
        );
        // No machine restarts unless all can be reached.
        for (machine, _) in self.machines() {
            machine.run(":")?;
        }
        Ok(file_at(&self.path.join(ROOT_KEYS)))
    }

    fn install_root_keys(&self, pair: &RootPair, waiter: &Waiter) -> Result<()> {
        let for_storage = pair.for_storage();
        for (machine, roles) in self.machines() {
            waiter.until(|| require_up(&self.status()?, |_| true))?;
            let name = &machine.name;
            let own_pair = if is_only_storage(roles) {
                &for_storage
            } else {
                pair
            };
            let file = StoredFile::new(Rc::new(machine.clone()), ROOT_KEYS);
            let present = file.require()?;
            let wanted = own_pair.replace_in(&present);
            if wanted != present {
                report_line(&format!("restarting {name}"));
                machine
                    .restart_with_keys(&wanted)
                    .with_context(|| stopped_at(name))?;
                ensure!(
                    file.require()? == wanted,
                    "{name} has not taken the keys: run `cairn-cluster upgrade`, and repeat the command to resume"
                );
            }
            machine.run("cairn-cluster wait")?;
        }
        let file = file_at(&self.path.join(ROOT_KEYS));
        file.write(&pair.replace_in(&file.require()?))
    }
}

/// Whether a machine with these roles must get neither the master key nor the root keys.
fn is_only_storage(roles: &[Role]) -> bool {
    roles == [Role::Storage]
}

/// Returns the machines for which `cairn-cluster` has packed keys.
fn machines(directory: &Path) -> Result<Vec<(Machine, Vec<Role>)>> {
    let id = file_at(&directory.join("id")).read()?;
    let id =
        id.with_context(|| format!("{} was not created by `cairn-cluster`", directory.display()))?;
    let nodes = certified_nodes(directory)?.into_iter();
    let machines =
        nodes.map(|(name, roles)| (Machine::new(name, directory.to_owned(), &id), roles));
    Ok(machines.collect())
}

/// Returns the nodes to which the CA in a directory has issued certificates, with their roles.
fn certified_nodes(authority: &Path) -> Result<BTreeMap<String, Vec<Role>>> {
    let mut nodes: BTreeMap<String, Vec<Role>> = BTreeMap::new();
    for role in [Role::Meta, Role::Storage, Role::Gateway] {
        let path = authority.join(role.name());
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            entries => entries.with_context(|| format!("cannot read {}", path.display()))?,
        };
        for entry in entries {
            let entry = entry?;
            if entry.path().is_dir() {
                let name = entry.file_name().to_string_lossy().into_owned();
                nodes.entry(name).or_default().push(role);
            }
        }
    }
    Ok(nodes)
}
