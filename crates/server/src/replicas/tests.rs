use cairn_runtime::{Metrics, SystemClock};

use super::*;
use std::path::Path;

fn context() -> ProcessContext {
    ProcessContext {
        clock: SystemClock::shared(),
        metrics: Metrics::new(),
        tasks: Tasks::new(),
    }
}

async fn start(paths: &[PathBuf]) -> Result<(Replicas, Tasks)> {
    let directories = Directories::prepare(paths)?;
    let (config, context) = (Config::default(), context());
    let tasks = context.tasks.child();
    let replicas = Replicas::start(&config, &directories, &context, &tasks).await?;
    Ok((replicas, tasks))
}

async fn stop((replicas, tasks): (Replicas, Tasks)) {
    assert!(tasks.stop_and_join(Duration::from_secs(10)).await);
    replicas.close().await;
}

async fn until_all_vote(replicas: &Replicas) {
    let all = async {
        while !replicas.all_have_voters(&replicas.nodes()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let done = tokio::time::timeout(Duration::from_secs(30), all).await;
    assert!(done.is_ok(), "{:?}", replicas.voters());
}

fn directories(root: &Path, count: usize) -> Vec<PathBuf> {
    let numbers = 0..count;
    numbers
        .map(|number| root.join(number.to_string()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn inaccessible_replica_is_left_out_and_unchanged() {
    let root = tempfile::tempdir().unwrap();
    let paths = directories(root.path(), 3);
    stop(start(&paths).await.unwrap()).await;

    // Causes an I/O error that damages no data, as a lack of permissions, space or file descriptors does.
    let block = |at: usize| {
        let (current, kept) = (paths[at].join("meta/db/CURRENT"), paths[at].join("CURRENT"));
        std::fs::copy(&current, kept).unwrap();
        std::fs::remove_file(&current).unwrap();
        std::fs::create_dir(&current).unwrap();
    };
    let unblock = |at: usize| {
        let (current, kept) = (paths[at].join("meta/db/CURRENT"), paths[at].join("CURRENT"));
        std::fs::remove_dir(&current).unwrap();
        std::fs::copy(kept, &current).unwrap();
    };
    block(0);
    let without = start(&paths).await.unwrap();
    assert_eq!(without.0.running.len(), 2);
    assert_eq!(without.0.voters().len(), 3);
    stop(without).await;
    assert!(!paths[0].join("meta.damaged-1").exists());

    block(1);
    assert!(start(&paths).await.is_err(), "one of three: no majority");
    unblock(0);
    unblock(1);
    let complete = start(&paths).await.unwrap();
    assert_eq!(complete.0.voters(), complete.0.nodes());
    assert_eq!(complete.0.running.len(), 3);
    stop(complete).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn returned_replica_does_not_replace_its_successor() {
    let root = tempfile::tempdir().unwrap();
    let mut paths = directories(root.path(), 3);
    stop(start(&paths).await.unwrap()).await;
    let returned = std::mem::replace(&mut paths[0], root.path().join("new"));
    for lost in [0, 1] {
        if lost == 1 {
            std::fs::remove_dir_all(&paths[1]).unwrap();
        }
        let replaced = start(&paths).await.unwrap();
        until_all_vote(&replaced.0).await;
        stop(replaced).await;
    }

    let mut with_old = paths.clone();
    with_old.insert(0, returned);
    let replicas = start(&with_old).await.unwrap();
    let voters = replicas.0.voters();
    assert_eq!(replicas.0.running.len(), 4);
    assert!(!voters.contains(&replicas.0.running[0].node), "{voters:?}");
    assert_eq!(replacement(&voters, &replicas.0.nodes(), 3), None);
    let tasks = replicas.1.len();
    assert_eq!(tasks, 4, "one service per replica, and no replacement");
    stop(replicas).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_empty_cluster_is_created_over_used_disks() {
    let root = tempfile::tempdir().unwrap();
    let (config, context) = (Config::default(), context());
    let opener = Opener {
        backup: None,
        config: &config,
        directories: &Directories::prepare(&[]).unwrap(),
        connectors: Connectors::default(),
        frontiers: Frontiers::default(),
        context: &context,
        tasks: &context.tasks,
    };
    // A new replica without a log: the cluster's metadata is elsewhere.
    let replica = opener.open(new_node(), root.path()).await.unwrap();
    let replicas = Replicas {
        backup: Arc::new(Backup::new(&Config::default().backup, false).unwrap()),
        cluster: ClusterId::new(7),
        running: vec![replica],
        voter_count: 1,
    };
    let refused = replicas
        .elect_leaders("us-east-1".to_owned(), true, None)
        .await;
    let text = refused.err().map(|error| format!("{error:#}"));
    assert!(
        text.as_ref()
            .is_some_and(|text| text.contains("add the missing directories")),
        "{text:?}"
    );
    assert!(replicas.voters().is_empty());
    replicas.close().await;
}

#[test]
fn present_voters_are_kept_before_others() {
    let nodes =
        |ids: &[u64]| -> BTreeSet<NodeId> { ids.iter().copied().map(NodeId::new).collect() };
    for (voters, present, target) in [
        (&[1, 2, 3][..], &[1, 2, 3][..], None),
        (&[1, 2, 3], &[1, 2], None),
        (&[1, 2, 3], &[1, 2, 9], Some(&[1, 2, 9][..])),
        (&[4, 5, 6], &[1, 4, 5, 6], None),
        (&[4, 5, 6], &[1, 2, 5, 6], Some(&[1, 5, 6])),
    ] {
        let replaced = replacement(&nodes(voters), &nodes(present), 3);
        assert_eq!(replaced, target.map(nodes), "{voters:?} {present:?}");
    }
}
