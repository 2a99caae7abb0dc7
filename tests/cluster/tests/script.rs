//! `deploy/local/cluster` on a cluster that exists already.

use cairn_cluster_tests::description::Role;

use crate::fixture::start_cluster;

#[test]
fn cluster_comes_up_again_without_its_removed_nodes() {
    let size = ["--meta=3", "--storage=1", "--gateways=2", "--profile=1+0"];
    let cluster = start_cluster("script", &size);
    cluster.admin_stdout(&["node", "remove", "meta-1", "--yes"]);
    cluster.run(&["down"]);

    let up = cluster
        .script(&["up", "--gateways=2", "--storage=9", "--profile=8+4"])
        .output()
        .unwrap();
    let warnings = String::from_utf8_lossy(&up.stderr);
    assert!(up.status.success(), "{warnings}");
    let is_ignored = |option| warnings.contains(&format!("{option} is ignored"));
    assert_eq!(
        ["--gateways 2", "--storage 9", "--profile 8+4"].map(is_ignored),
        [false, true, true]
    );
    assert_eq!(
        cluster.description().names(Role::Meta),
        ["meta-2", "meta-3"]
    );

    cluster.run(&["remove", "--yes", "meta-3", "gateway-2"]);
    cluster.run(&["add", "meta"]);
    assert_eq!(
        cluster.description().names(Role::Meta),
        ["meta-2", "meta-4"]
    );
    assert_eq!(cluster.description().endpoints.len(), 1);
    cluster.wait_for_status("it is healthy", |status| status.problems.is_empty());

    let (_, without_reader) = std::io::pipe().unwrap();
    assert!(
        cluster
            .script(&["status"])
            .stdout(without_reader)
            .status()
            .unwrap()
            .success()
    );
    cluster.finish(&[]);
}
