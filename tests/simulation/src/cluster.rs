//! Nodes of the cluster. Each runs the code of `cairn meta`, `cairn storage` or `cairn gateway`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn::RoleSetup;
use cairn_config::{Config, Environment, Role};
use futures::StreamExt;
use tokio::sync::oneshot;

use crate::plan::{Plan, pick};
use crate::world::disk::{self, Drive};
use crate::world::network::Link;
use crate::world::{self, Machine, clock, databases};
use crate::{coverage, report};

pub(crate) const S3_PORT: u16 = 9000;
pub(crate) const CONSOLE_PORT: u16 = 9001;
pub(crate) const ACCESS_KEY: &str = "simulation";
pub(crate) const SECRET_KEY: &str = "secret-of-the-simulation";
pub(crate) const MASTER_KEY: &str =
    "6d1f0c9a4b7e2358a0c4e6f8123579bd02468ace13579bdf0f1e2d3c4b5a6978";

/// Time that the manual allows a process after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(75);

/// A little more than the interval at which `cairn-rpc` pings idle connections.
const PING_GRACE: Duration = Duration::from_secs(6);

/// Settings that are the same for all seeds. The sizes would otherwise follow the real machine.
const FIXED_SETTINGS: &[(&str, &str)] = &[
    ("ROOT_ACCESS_KEY", ACCESS_KEY),
    ("ROOT_SECRET_KEY", SECRET_KEY),
    ("MASTER_KEY", MASTER_KEY),
    ("S3_TRUSTED_PROXIES", "192.0.2.1/32"),
    ("S3_MAX_CONNECTIONS", "1000"),
    ("CONSOLE_PAGES", "false"),
    ("ENGINE_SPOOL_DIRECTORY", "/proc/self/cwd"),
    ("ENGINE_BUDGET_BYTES", "268435456"),
    ("META_MEMORY_BYTES", "33554432"),
    ("STORAGE_INDEX_CACHE_BYTES", "8388608"),
    ("STORAGE_OPEN_FILES", "160"),
];

pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    nodes: RefCell<Vec<&'static Node>>,
    last_power_cut: Cell<Duration>,
}

pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) role: Role,
    pub(crate) machine: &'static Machine,
    /// Disks that the node's configuration lists.
    pub(crate) drives: RefCell<Vec<Arc<Drive>>>,
    /// Held by whoever stops and starts the process.
    pub(crate) control: tokio::sync::Mutex<()>,
    /// Whether the operator has begun to remove the node.
    pub(crate) is_leaving: Cell<bool>,
    /// Whether the node has left the cluster, and is off for good.
    pub(crate) is_removed: Cell<bool>,
    cluster: &'static Cluster,
    /// Sender of SIGTERM, and receiver of the end of the process.
    running: Cell<Option<(oneshot::Sender<()>, oneshot::Receiver<()>)>>,
}

impl Cluster {
    pub(crate) fn start(plan: Plan) -> Result<&'static Self> {
        let counts = [
            (Role::Meta, plan.meta_nodes),
            (Role::Storage, plan.storage_nodes),
            (Role::Gateway, plan.gateways),
        ];
        let cluster: &Self = Box::leak(Box::new(Self {
            plan,
            nodes: RefCell::default(),
            last_power_cut: Cell::default(),
        }));
        for (role, count) in counts {
            for _ in 0..count {
                cluster.add(role)?;
            }
        }
        cluster.nodes().into_iter().try_for_each(Node::start)?;
        Ok(cluster)
    }

    /// Creates a node without starting it.
    pub(crate) fn add(&'static self, role: Role) -> Result<&'static Node> {
        let machine = world::machine(u8::try_from(self.nodes.borrow().len() + 2)?);
        let name = format!("{role:?}-{}", machine.number).to_lowercase();
        machine.name.replace(name.clone());
        let disks = if role == Role::Storage {
            self.plan.disks_per_node
        } else {
            0
        };
        let drives = (1..=disks)
            .map(|number| Drive::new(&format!("{name}-disk-{number}"), self.plan.sync_ms));
        let node = Box::leak(Box::new(Node {
            drives: RefCell::new(drives.collect::<Result<_, _>>()?),
            name,
            role,
            machine,
            control: tokio::sync::Mutex::default(),
            is_leaving: Cell::new(false),
            is_removed: Cell::new(false),
            cluster: self,
            running: Cell::new(None),
        }));
        self.nodes.borrow_mut().push(node);
        Ok(node)
    }

    /// Waits until pings have found the idle connections that power cuts have broken. Until then, each fails one
    /// request. A real machine takes longer than that to start.
    pub(crate) async fn await_pings(&self) {
        let end = self.last_power_cut.get() + PING_GRACE;
        tokio::time::sleep(end.saturating_sub(world::elapsed())).await;
    }

    pub(crate) fn nodes(&self) -> Vec<&'static Node> {
        self.nodes
            .borrow()
            .iter()
            .copied()
            .filter(|node| !node.is_removed.get())
            .collect()
    }

    /// Returns the links between all nodes.
    pub(crate) fn links(&self) -> BTreeSet<Link> {
        let nodes = self.nodes();
        let numbers = || nodes.iter().map(|node| node.machine.number);
        let links = numbers().flat_map(|from| numbers().map(move |to| (from, to)));
        links.filter(|(from, to)| from != to).collect()
    }

    pub(crate) fn with_role(&self, role: Role) -> Vec<&'static Node> {
        self.nodes()
            .into_iter()
            .filter(|node| node.role == role)
            .collect()
    }

    /// Returns a storage node, and the metadata node and the gateway with the same position, as far as they exist.
    pub(crate) fn any_machine(&self) -> Vec<&'static Node> {
        let position = fastrand::usize(..self.with_role(Role::Storage).len());
        [Role::Storage, Role::Meta, Role::Gateway]
            .into_iter()
            .filter_map(|role| self.with_role(role).get(position).copied())
            .collect()
    }

    pub(crate) fn any(&self, role: Role) -> &'static Node {
        pick(&self.with_role(role))
    }
}

impl Node {
    /// Starts the process. If it ends with an error, the run fails.
    pub(crate) fn start(&'static self) -> Result<()> {
        tracing::info!("starting {}", self.name);
        let environment = self.environment()?;
        let mut setup = RoleSetup::new(self.role, Config::load(None, &environment)?, &environment)?;
        coverage::watch(&setup.metrics);
        let (stop, stopped) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        self.running.set(Some((stop, ended)));
        self.machine.start(async move {
            setup.clock = clock::start();
            setup.mount = disk::mount;
            let signals = futures::stream::once(stopped).map(|_| "SIGTERM");
            let served = setup.serve(signals.boxed()).await;
            // A node that is removed during its start ends in this way. If that is too early, groups fail.
            let is_rejection =
                |error: &anyhow::Error| error.to_string().contains("the cluster rejects this node");
            if let Err(error) = &served
                && !(self.is_leaving.get() && is_rejection(error))
            {
                report::finish(served.with_context(|| format!("process: {} has ended", self.name)));
            }
            end.send(()).expect("the node keeps the receiver");
        });
        Ok(())
    }

    /// Sends SIGTERM, and waits for the end of the process.
    pub(crate) async fn stop(&self) -> Result<()> {
        let (stop, ended) = self.running.take().context("the node is not running")?;
        drop(stop);
        let in_time = tokio::time::timeout(STOP_TIMEOUT, ended).await;
        in_time.with_context(|| format!("process: {} does not stop", self.name))??;
        self.kill();
        Ok(())
    }

    pub(crate) fn kill(&self) {
        self.machine.kill();
        self.drives.borrow().iter().for_each(|drive| drive.unlock());
    }

    pub(crate) fn cut_power(&self) -> Result<()> {
        self.machine.has_power.set(false);
        self.cluster.last_power_cut.set(world::elapsed());
        self.kill();
        self.drives
            .borrow()
            .iter()
            .try_for_each(|drive| drive.cut_power())?;
        if self.role == Role::Meta {
            databases::cut_power(&self.meta_directory().join("db"))?;
        }
        Ok(())
    }

    pub(crate) fn meta_directory(&self) -> PathBuf {
        databases::path(&self.name)
    }

    fn environment(&self) -> Result<Environment> {
        let members = self.cluster.with_role(Role::Meta).into_iter();
        let members: Vec<_> = members
            .map(|node| format!("{}={}", node.name, node.machine.node_address()))
            .collect();
        let drives: Vec<_> = self
            .drives
            .borrow()
            .iter()
            .map(|drive| drive.dir.display().to_string())
            .collect();
        let state = databases::path(&format!("{}-state", self.name));
        let own = [
            ("NODE_NAME", self.name.clone()),
            ("NODE_ADDRESS", self.machine.node_address()),
            ("CONSOLE_ADDRESS", self.machine.address(CONSOLE_PORT)),
            ("CLUSTER_MEMBERS", members.join(",")),
            ("NODE_STATE_DIRECTORY", state.display().to_string()),
            match self.role {
                Role::Gateway => ("S3_ADDRESS", self.machine.address(S3_PORT)),
                Role::Storage => ("STORAGE_DIRECTORIES", drives.join(",")),
                Role::Meta => (
                    "META_DIRECTORY",
                    databases::alias(&self.meta_directory())?
                        .display()
                        .to_string(),
                ),
            },
        ];
        let shared = FIXED_SETTINGS
            .iter()
            .copied()
            .chain(self.cluster.plan.settings.clone())
            .chain(self.cluster.plan.backup_settings.clone());
        let all = own
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .chain(shared);
        let named: Vec<_> = all
            .map(|(name, value)| (format!("CAIRN_{name}"), value))
            .collect();
        let pairs: Vec<_> = named
            .iter()
            .map(|(name, value)| (name.as_str(), *value))
            .collect();
        Ok(Environment::from_pairs(&pairs))
    }
}
