//! All metadata nodes change their addresses at the same time. The other processes find them again by the
//! names in `cluster.members`, which then lead to the new addresses.

use std::fs;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::{Description, Role};
use serde_json::Value;

use crate::fixture::{KIB, create_buckets, first_client, runtime, start_cluster_with_environment};

const SMALL: [&str; 6] = ["--meta", "3", "--storage", "3", "--gateways", "1"];
const META_NODES: [&str; 3] = ["meta-1", "meta-2", "meta-3"];

#[test]
fn cluster_recovers_after_all_metadata_nodes_change_address() {
    let runtime = runtime();
    let proxies = META_NODES.map(|name| (name, TcpListener::bind("127.0.0.1:0").unwrap()));
    let cluster = start_cluster_with_environment("moved", &SMALL, |scratch| {
        let members = proxies
            .each_ref()
            .map(|(name, proxy)| format!("{name}={}", proxy.local_addr().unwrap()));
        let wrapper = write_exec_wrapper(scratch, &members.join(","));
        for (name, proxy) in proxies {
            let file = scratch.join("cluster").join("cluster.json");
            thread::spawn(move || run_proxy(name, &proxy, &file));
        }
        vec![("CLUSTER_EXEC".to_owned(), wrapper.display().to_string())]
    });
    let bucket = create_buckets(&runtime, &cluster, "moved", 1).swap_remove(0);
    let client = first_client(&cluster);
    let body = vec![7; usize::try_from(100 * KIB).unwrap()];
    let put = |key: &'static str| {
        let put = runtime.block_on(client.put(&bucket, key, body.clone().into()));
        let put = put.unwrap();
        assert_eq!(put.status, 200, "{}", put.text());
    };
    put("before");
    let before = cluster.description();

    cluster.kill(&META_NODES);
    change_ports(&cluster);
    let started = Instant::now();
    // Starts the metadata nodes with their new addresses, and waits until the gateway accepts writes.
    cluster.run(&["up"]);
    println!("moved: can write after {:.1?}", started.elapsed());
    put("after");
    cluster.status();
    let after = cluster.description();
    for process in &after.processes {
        let known = before.process(&process.name);
        let has_moved = known.address != process.address;
        assert_eq!(has_moved, process.role == Role::Meta, "{}", process.name);
        assert_eq!(has_moved, known.pid != process.pid, "{}", process.name);
    }
    let got = runtime.block_on(client.get(&bucket, "before")).unwrap();
    assert_eq!(got.status, 200, "{}", got.text());
    assert!(got.body == body);
    cluster.finish(&[]);
}

/// Changes the ports of the metadata nodes, which are stopped.
fn change_ports(cluster: &Cluster) {
    let mut state: Value = serde_json::from_slice(&fs::read(cluster.file()).unwrap()).unwrap();
    // All ports are reserved at the same time, so that they are distinct.
    let ports = META_NODES.map(|_| TcpListener::bind("127.0.0.1:0").unwrap());
    let mut ports = ports.iter();
    for process in state["processes"].as_array_mut().unwrap() {
        if process["role"] == "meta" {
            let port = ports.next().unwrap().local_addr().unwrap();
            process["address"] = port.to_string().into();
        }
    }
    fs::write(cluster.file(), state.to_string()).unwrap();
}

/// Writes a script for `CLUSTER_EXEC` (see `deploy/local/cluster`) and returns its path. For all processes
/// except the metadata nodes, the script sets `cluster.members` to the addresses of the proxies. These
/// addresses never change, like host names in DNS.
///
/// The first metadata node starts last and wins the elections. It then has to reach itself as the leader, while
/// the others report its former address.
fn write_exec_wrapper(scratch: &Path, members: &str) -> PathBuf {
    let wrapper = scratch.join("with-proxies");
    let text = format!(
        "#!/bin/sh\nname=$1\nshift\ncase $name in\n  meta-1) sleep 1 ;;\n  meta-*) export CAIRN_META_ELECTION_TIMEOUT_MS=4000 ;;\n  *) export CAIRN_CLUSTER_MEMBERS={members} ;;\nesac\nexec \"$@\"\n"
    );
    fs::write(&wrapper, text).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    wrapper
}

/// Forwards each connection to the current address of a process, until the test process exits.
fn run_proxy(name: &str, proxy: &TcpListener, file: &Path) {
    for client_stream in proxy.incoming().flatten() {
        // The connection is closed if the process is unavailable.
        if let Ok(process) = connect(name, file) {
            forward(&client_stream, &process);
            forward(&process, &client_stream);
        }
    }
}

fn connect(name: &str, file: &Path) -> io::Result<TcpStream> {
    let description = Description::read(file).map_err(io::Error::other)?;
    let address: SocketAddr = description.process(name).address;
    TcpStream::connect(address)
}

/// Copies data from one connection to the other on a new thread.
fn forward(from: &TcpStream, to: &TcpStream) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    thread::spawn(move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
        let _ = from.shutdown(Shutdown::Both);
    });
}
