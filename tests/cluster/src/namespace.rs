//! Network namespace of a cluster, in which single processes can be isolated from the others.
//!
//! All processes use 127.0.0.1, so firewall rules cannot distinguish them by address. Each process therefore
//! runs with its own Unix group id. By this id, the rules recognize the packets that the process sends. The
//! first packet of each connection also marks the connection, so that the rules recognize the responses.
//!
//! S3 clients and the admin command still reach an isolated process.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt as _;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::description::{Description, Role};

/// Unix group ids of the cluster's processes start here, far above those of real users.
const FIRST_GROUP: u32 = 420_000;
const NAMES: [(&str, u32); 3] = [("meta", 0), ("storage", 100), ("gateway", 200)];

/// Network namespace with a loopback interface. It exists until its last process exits.
#[derive(Debug)]
pub struct Namespace {
    // Process that keeps the namespace alive until its standard input is closed.
    holder: Child,
}

/// Guard that keeps a process isolated from other processes of its cluster until it is dropped.
#[derive(Debug)]
pub struct Isolation {
    rules: Vec<Vec<String>>,
}

impl Namespace {
    /// Creates a namespace.
    ///
    /// # Errors
    /// The reason why this machine does not support it: no root access, or no `unshare`, `ip`, or `iptables`
    /// with matches for owners and marks.
    pub fn create() -> Result<Self, String> {
        // Tries the rules here, so that missing kernel support is detected before a test starts.
        let script = "ip link set lo up && iptables -t mangle -A OUTPUT -m owner --gid-owner 420999 -j CONNMARK --set-mark 420999 \
                      && iptables -A OUTPUT -p tcp -m connmark --mark 420999 -m multiport --sports 1 -j ACCEPT \
                      && echo ready && cat >/dev/null";
        let mut holder = Command::new("unshare")
            .args(["--net", "--", "sh", "-c", script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("unshare: {error}"))?;
        let stdout = holder.stdout.take().expect("it is piped");
        let mut line = String::new();
        let ready = BufReader::new(stdout).read_line(&mut line);
        if ready.is_ok() && line.trim() == "ready" {
            return Ok(Self { holder });
        }
        drop(holder.stdin.take());
        let output = holder.wait_with_output();
        let stdout = output.map_err(|error| error.to_string())?.stderr;
        Err(String::from_utf8_lossy(&stdout).trim().to_owned())
    }

    /// Runs a test inside the namespace. The test's connections and child processes are inside it too.
    ///
    /// # Panics
    /// If the test panics, or the namespace cannot be entered.
    pub fn run<Output: Send>(&self, test: impl FnOnce() -> Output + Send) -> Output {
        let link = format!("/proc/{}/ns/net", self.holder.id());
        let namespace = File::open(link).expect("open the namespace of a running process");
        thread::scope(|scope| {
            // On a separate thread, because a thread cannot return to its old namespace.
            let inside = scope.spawn(|| {
                let entered =
                    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network));
                entered.expect("enter the namespace");
                test()
            });
            inside.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        drop(self.holder.stdin.take());
        // Fails only if the process no longer exists.
        let _ = self.holder.wait();
    }
}

/// Writes a script for `CLUSTER_EXEC` (see `deploy/local/cluster`) and returns its path. The script runs each
/// process with the Unix group id that belongs to the name of the process.
///
/// # Panics
/// If the file cannot be written.
pub fn write_exec_wrapper(directory: &Path) -> PathBuf {
    let mut script = String::from("#!/bin/sh\nname=$1\nshift\ncase $name in\n");
    for (role, offset) in NAMES {
        let first = FIRST_GROUP + offset;
        writeln!(script, "{role}-*) first={first} ;;").expect("writing to a string does not fail");
    }
    script
        .push_str("esac\nexec setpriv --regid $((first + ${name##*-})) --clear-groups -- \"$@\"\n");
    let path = directory.join("as-group");
    fs::write(&path, script).expect("write the wrapper");
    let executable = fs::Permissions::from_mode(0o755);
    fs::set_permissions(&path, executable).expect("make the wrapper executable");
    path
}

/// Makes the kernel mark each new connection with the Unix group id of the process that opens it. Call this
/// in the namespace, before the cluster starts.
///
/// # Panics
/// If `iptables` rejects a rule.
pub fn mark_connections(processes_per_role: u32) {
    for (_, offset) in NAMES {
        for number in 1..=processes_per_role {
            let group = FIRST_GROUP + offset + number;
            let rule = format!(
                "-t mangle -A OUTPUT -p tcp --syn -m owner --gid-owner {group} -j CONNMARK --set-mark {group}"
            );
            iptables(&words(&rule));
        }
    }
}

/// Isolates a process from all others in both directions. Call this in the namespace.
///
/// # Panics
/// If `iptables` rejects a rule, or no process has this name.
pub fn isolate(description: &Description, name: &str) -> Isolation {
    let process = description.process(name);
    let group = group_of(name);
    let others: Vec<String> = description
        .processes
        .iter()
        .filter(|other| other.role != Role::Gateway && other.name != name)
        .map(|other| other.address.port().to_string())
        .collect();
    let mut rules = Vec::new();
    // `multiport` accepts 15 ports at most.
    for ports in others.chunks(15) {
        let ports = ports.join(",");
        // Requests from the isolated process to the others, and their responses.
        rules.push(format!(
            "OUTPUT -p tcp -m owner --gid-owner {group} -m multiport --dports {ports} -j DROP"
        ));
        rules.push(format!(
            "OUTPUT -p tcp -m connmark --mark {group} -m multiport --sports {ports} -j DROP"
        ));
    }
    if process.role != Role::Gateway {
        let port = process.address.port();
        // Requests from the others to the isolated process, and its responses.
        rules.push(format!("OUTPUT -p tcp --dport {port} -j DROP"));
        rules.push(format!("OUTPUT -p tcp --sport {port} -j DROP"));
    }
    Isolation::insert(&rules)
}

/// Isolates a process from `others` in both directions, but not from the rest of the cluster. Call this in the
/// namespace.
///
/// # Panics
/// If `iptables` rejects a rule, or a name is unknown.
pub fn separate(description: &Description, name: &str, others: &[String]) -> Isolation {
    let rule = |from: &str, to: &str| {
        let group = group_of(from);
        let port = description.process(to).address.port();
        format!("OUTPUT -p tcp -m connmark --mark {group} -m multiport --ports {port} -j DROP")
    };
    let rules = others
        .iter()
        .flat_map(|other| [rule(name, other), rule(other, name)]);
    Isolation::insert(&rules.collect::<Vec<_>>())
}

/// Drops the packets that others send to a process, while its own packets still arrive. Call this in the
/// namespace.
///
/// # Panics
/// If `iptables` rejects a rule, or no process has this name.
pub fn drop_incoming(description: &Description, name: &str) -> Isolation {
    let group = group_of(name);
    let port = description.process(name).address.port();
    Isolation::insert(&[
        format!("OUTPUT -p tcp --dport {port} -j DROP"),
        format!("OUTPUT -p tcp -m connmark --mark {group} -m conntrack --ctdir REPLY -j DROP"),
    ])
}

impl Isolation {
    fn insert(rules: &[String]) -> Self {
        let rules: Vec<Vec<String>> = rules.iter().map(|rule| words(rule)).collect();
        for rule in &rules {
            iptables(&[words("-I"), rule.clone()].concat());
        }
        Self { rules }
    }

    /// Returns the number of packets dropped so far.
    ///
    /// # Panics
    /// If `iptables` fails.
    pub fn dropped(&self) -> u64 {
        let listed = iptables(&words("-nvxL OUTPUT"));
        // Only isolation rules drop packets, and only one process is isolated at a time.
        let drops = listed.lines().filter(|line| line.contains(" DROP "));
        drops
            .filter_map(|line| line.split_whitespace().next()?.parse::<u64>().ok())
            .sum()
    }
}

impl Drop for Isolation {
    fn drop(&mut self) {
        for rule in &self.rules {
            iptables(&[words("-D"), rule.clone()].concat());
        }
    }
}

fn group_of(name: &str) -> u32 {
    let (role, number) = name.rsplit_once('-').expect("names end with a number");
    let offset = NAMES.iter().find(|(known, _)| *known == role);
    let (_, offset) = offset.expect("a role has a name");
    let number: u32 = number.parse().expect("names end with a number");
    FIRST_GROUP + offset + number
}

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn iptables(arguments: &[String]) -> String {
    let output = Command::new("iptables").args(arguments).output();
    let output = output.expect("run iptables");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "iptables {arguments:?}: {error}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Whether a process with this name can connect to a port within a second.
    fn reaches(wrapper: &Path, name: &str, port: u16) -> bool {
        let script = format!("exec 3<>/dev/tcp/127.0.0.1/{port}");
        let mut command = Command::new("timeout");
        let command = command.arg("1").arg(wrapper).arg(name);
        let status = command.args(["bash", "-c", &script]).status();
        status.expect("start bash").success()
    }

    #[test]
    fn isolated_process_has_no_connections_in_either_direction() {
        let namespace = match Namespace::create() {
            Ok(namespace) => namespace,
            Err(reason) => return cairn_dev_tests::skip::report(reason),
        };
        let directory = tempfile::tempdir().unwrap();
        let wrapper = write_exec_wrapper(directory.path());
        namespace.run(|| {
            mark_connections(3);
            let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
            let meta = listen();
            let storage = listen();
            let port = |listener: &TcpListener| listener.local_addr().unwrap().port();
            let meta_port = port(&meta);
            let storage_port = port(&storage);
            let process = |name: &str, role: &str, port: u16| {
                format!(
                    r#"{{"name": "{name}", "role": "{role}", "pid": null, "address": "127.0.0.1:{port}", "admin": "127.0.0.1:1",
                        "data": [], "config": ""}}"#
                )
            };
            let text = format!(
                r#"{{"endpoints": [], "region": "", "access_key": "", "secret_key": "", "processes": [{}, {}]}}"#,
                process("meta-1", "meta", meta_port),
                process("storage-1", "storage", storage_port)
            );
            let description: Description = serde_json::from_str(&text).unwrap();
            let reached = || {
                [
                    reaches(&wrapper, "meta-1", storage_port),
                    reaches(&wrapper, "storage-1", meta_port),
                    reaches(&wrapper, "storage-1", storage_port),
                ]
            };
            assert_eq!(reached(), [true, true, true]);
            let isolate = isolate(&description, "meta-1");
            assert_eq!(reached(), [false, false, true]);
            assert!(isolate.dropped() > 0);
            drop(isolate);
            assert_eq!(reached(), [true, true, true]);
        });
    }
}
