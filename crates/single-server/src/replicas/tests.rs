use cairn_runtime::{Metrics, SystemClock};
use cairn_startup::context::ProcessContext;

use super::*;

fn context() -> ProcessContext {
    ProcessContext {
        clock: SystemClock::shared(),
        metrics: Metrics::new(),
        tasks: Tasks::new(),
    }
}

async fn start(paths: &[PathBuf]) -> Result<(Replicas, Tasks)> {
    let mut directories = Directories::at(paths)?;
    let config = Config::default();
    let context = context();
    let tasks = context.tasks.child();
    let replicas = Replicas::start(&config, &mut directories, &context, &tasks).await?;
    Ok((replicas, tasks))
}

async fn stop((replicas, tasks): (Replicas, Tasks)) {
    assert!(tasks.stop_and_join(Duration::from_secs(10)).await);
    replicas.close().await;
}

async fn until_all_vote(replicas: &Replicas) {
    let all = async {
        let mut change = VoterChange::default();
        while !replicas.adjust_voters(&replicas.nodes(), 3, &mut change) {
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
        let current = paths[at].join("meta/db/CURRENT");
        let kept = paths[at].join("CURRENT");
        std::fs::copy(&current, kept).unwrap();
        std::fs::remove_file(&current).unwrap();
        std::fs::create_dir(&current).unwrap();
    };
    let unblock = |at: usize| {
        let current = paths[at].join("meta/db/CURRENT");
        let kept = paths[at].join("CURRENT");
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
    until_all_vote(&replicas.0).await;
    assert_eq!(replicas.0.voters(), voters);
    stop(replicas).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_empty_cluster_is_created_over_used_disks() {
    let root = tempfile::tempdir().unwrap();
    let config = Config::default();
    let context = context();
    let opener = Opener::new(&config, None, &context, &context.tasks);
    // A new replica without a log: the cluster's metadata is elsewhere.
    let replica = opener
        .open(new_node(), root.path(), &Directories::default())
        .await
        .unwrap();
    let replicas = Replicas {
        backup: Arc::new(cairn_startup::settings::backup::of_metadata(
            &Config::default().backup,
            false,
        )),
        cluster: ClusterId::new(7),
        running: vec![replica],
        opener: Arc::new(opener),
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
