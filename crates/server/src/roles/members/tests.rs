use std::fs;

use cairn_meta::ClusterIdentity;
use cairn_meta::bootstrap::Identity;
use cairn_rpc::identity::Role;
use cairn_runtime::Metrics;
use cairn_types::id::NodeId;

use super::*;

const CLUSTER: ClusterId = ClusterId::new(7);

fn member(number: u64) -> Member {
    Member::parse(&format!("meta-{number}=127.0.0.1:{number}")).unwrap()
}

/// Returns a memory of one node, by a process that has only `meta-1` in its configuration.
fn seen(number: u64, restored_ms: u64, topology_epoch: u64) -> SeenMembers {
    SeenMembers {
        cluster: CLUSTER.to_string(),
        restored_ms,
        topology_epoch,
        configured: files::entries(&[member(1)]),
        members: files::entries(&[member(number)]),
        former: Vec::new(),
    }
}

/// Returns the response of a member with this cluster and time of its last restore.
fn response(number: u64, state: Option<(u128, u64)>) -> MemberResponse {
    let member = member(number);
    let dialer = Dialer::new(&Metrics::new());
    let channel = dialer.connect_named(Role::Meta, &member.name, &member.address);
    let identity = state.map(|(cluster, restored_ms)| Identity {
        node: NodeId::new(number),
        name: member.name.clone(),
        apply_version: cairn_types::namespace::APPLY_VERSION,
        cluster: Some(ClusterIdentity {
            id: ClusterId::new(cluster),
            data_groups: 1,
        }),
        is_initialized: true,
        members: Vec::new(),
        restored_ms,
    });
    MemberResponse {
        member,
        channel: channel.unwrap(),
        identity,
        failure: None,
    }
}

#[tokio::test]
async fn remembered_node_leads_neither_to_another_cluster_nor_to_one_from_before_a_restore() {
    for (case, configured, remembered, expected) in [
        ("same cluster", None, (7, 50), Some((7, 2))),
        ("restored since", None, (7, 60), Some((7, 2))),
        ("from before the restore", None, (7, 0), None),
        ("address reused", None, (8, 50), None),
        ("configuration wins", Some((8, 0)), (7, 50), Some((8, 1))),
    ] {
        let responses = vec![response(1, configured), response(2, Some(remembered))];
        let selected = select(responses, &[member(1)], &seen(2, 50, 1));
        let found = discovery::existing_cluster(&selected).unwrap();
        let found = found.map(|found| (found.identity.id, found.nodes));
        let expected = expected.map(|(cluster, number)| {
            let nodes = vec![(NodeId::new(number), member(number).address)];
            (ClusterId::new(cluster), nodes)
        });
        assert_eq!(found, expected, "{case}");
    }
}

#[tokio::test]
async fn newest_file_is_recalled_unless_the_configuration_or_the_cluster_differs() {
    let root = tempfile::tempdir().unwrap();
    let directories = ["old", "new", "damaged"].map(|name| root.path().join(name));
    for (directory, number) in directories.iter().zip(2..) {
        let mut files = MemberFiles::in_directory(Some(directory.clone()));
        assert!(files.write(&seen(number, 0, number)).await);
    }
    fs::write(directories[2].join("members"), "{").unwrap();
    let files = MemberFiles::on_disks(directories.to_vec());
    for (configured, cluster, expected) in [
        (1, None, vec![member(1), member(3)]),
        (1, Some(CLUSTER), vec![member(1), member(3)]),
        (1, Some(ClusterId::new(8)), vec![member(1)]),
        (9, Some(CLUSTER), vec![member(9)]),
    ] {
        let members = KnownMembers::new(vec![member(configured)]);
        members.recall(&files, cluster).await;
        assert_eq!(members.all(), expected);
    }
}

#[test]
fn configuration_that_was_corrected_before_a_further_replacement_keeps_the_memory() {
    let entries = |numbers: &[u64]| -> Vec<String> {
        numbers.iter().map(|one| member(*one).to_string()).collect()
    };
    let mut memory = seen(1, 0, 1);
    for present in [[1, 2], [2, 3], [3, 4], [3, 4]] {
        memory.former = memory.former_beside(&entries(&present));
        memory.members = entries(&present);
    }
    assert_eq!(memory.former, entries(&[2, 1]));
    for (case, configured, fits) in [
        ("unchanged", &[1][..], true),
        ("outdated again", &[2], true),
        ("partly outdated", &[2, 3], true),
        ("only the restored node", &[3], false),
        ("a node that was never seen", &[2, 9], false),
    ] {
        assert_eq!(memory.fits(&entries(configured)), fits, "{case}");
    }
}

#[tokio::test]
async fn empty_mount_point_gets_no_file() {
    let root = tempfile::tempdir().unwrap();
    let mut files = MemberFiles::on_disks(vec![root.path().to_owned()]);
    assert!(!files.write(&seen(2, 0, 1)).await);
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
}

#[test]
fn configuration_must_outlast_the_failures_that_the_cluster_survives() {
    let obstacle = |count, found| {
        let nodes = (1..=count).map(|number| MetaNode {
            id: NodeId::new(number),
            name: member(number).name,
            address: member(number).address,
            admin_address: String::new(),
            incarnation: 0,
            is_voter: true,
        });
        obstacle::describe(&nodes.collect::<Vec<_>>(), |node| node.id.get() <= found)
    };
    for (count, needed) in [(1, 1), (2, 1), (3, 2), (4, 2), (5, 3), (40, 20)] {
        assert_eq!(obstacle(count, needed), None);
        assert!(obstacle(count, needed - 1).unwrap().len() <= 400);
    }
    let text = obstacle(1, 0).unwrap();
    assert!(text.contains(r#"set it to ["meta-1=127.0.0.1:1"]"#));
}
