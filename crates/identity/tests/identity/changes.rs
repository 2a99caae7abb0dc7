//! Names, limits and concurrency of changes.

use std::time::Duration;

use cairn_identity::{DEFAULT_ACCOUNT, Group, IdentityError, ManagedPolicy, Role, Tag, User};
use cairn_runtime::Clock;
use futures::future::join_all;

use crate::cluster::{Cluster, OTHER_ACCOUNT, create, edit, root_id, stored};

fn is_name_taken<T>(result: &Result<T, IdentityError>) -> bool {
    matches!(result, Err(IdentityError::NameTaken { .. }))
}

#[tokio::test(start_paused = true)]
async fn listing_has_standalone_users_and_continues_after_any_name() {
    let cluster = Cluster::start().await;
    for id in ["bob", "Bob", OTHER_ACCOUNT] {
        cluster.add_account(id).await.unwrap();
    }
    for name in ["Carol", "bob2", "alice"] {
        cluster.create::<User>(name).await;
    }
    create::<User>(&cluster.service, OTHER_ACCOUNT, "alice")
        .await
        .unwrap();
    let directory = cluster.service.latest().await.unwrap();
    let names = |account, after| -> Vec<&str> {
        directory
            .list::<User>(account, after)
            .map(|user| user.entity.name.as_str())
            .collect()
    };
    let all = ["alice", "Bob", "bob", "bob2", "Carol"];
    assert_eq!(names(DEFAULT_ACCOUNT, None), all);
    for (index, name) in all.into_iter().enumerate() {
        assert_eq!(names(DEFAULT_ACCOUNT, Some(name)), all[index + 1..]);
    }
    assert_eq!(names(OTHER_ACCOUNT, None), ["alice"]);
    let found = |name| {
        directory
            .find::<User>(DEFAULT_ACCOUNT, name)
            .map(|user| user.entity.name.as_str())
    };
    assert_eq!(
        ["CAROL", "bob", "BOB", "bob\0Bob"].map(found),
        [Some("Carol"), Some("bob"), None, None]
    );
}

#[tokio::test(start_paused = true)]
async fn names_arns_and_keys_are_unique_among_all_kinds_of_users() {
    let cluster = Cluster::start().await;
    let alice = cluster.user_with_key("alice").await;
    let bob = cluster.add_account("bob").await.unwrap();
    cluster.add_account("team/alice").await.unwrap();
    for name in ["ALICE", "BOB", root_id().as_str()] {
        assert!(is_name_taken(
            &create::<User>(&cluster.service, DEFAULT_ACCOUNT, name).await
        ));
    }
    let moved = edit(&cluster.service, &alice, |user| {
        user.entity.path = "/team/".into();
    });
    assert!(is_name_taken(&moved.await));
    cluster
        .edit(&alice, |user| user.entity.path = "/ops/".into())
        .await;
    for id in ["Alice", "ops/alice", "$ops/alice"] {
        assert!(is_name_taken(&cluster.add_account(id).await), "{id}");
    }
    cluster.add_key(&bob, "bob").await.unwrap();
    for (user, key) in [(&alice, "bob"), (&bob, "alice"), (&alice, "root")] {
        assert_eq!(
            cluster.add_key(user, key).await,
            Err(IdentityError::KeyTaken(key.into()))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_processes_keep_names_unique_keep_limits_and_lose_no_edit() {
    let cluster = Cluster::start().await;
    let names = ["a", "b", "c", "d", "e", "f"];
    let processes = names.map(|name| (name, cluster.process(|config| config.limits.groups = 2)));
    let roles = processes
        .iter()
        .map(|(_, process)| create::<Role>(process, DEFAULT_ACCOUNT, "same"));
    let roles: Vec<Role> = join_all(roles).await.into_iter().flatten().collect();
    assert_eq!(roles.len(), 1);
    let groups = processes
        .iter()
        .map(|(name, process)| create::<Group>(process, DEFAULT_ACCOUNT, name));
    assert_eq!(join_all(groups).await.iter().flatten().count(), 2);
    let edits = processes
        .iter()
        .map(|(name, process)| edit(process, &roles[0], |role| role.description.push_str(name)));
    join_all(edits).await;
    let role = cluster.change(|change| Ok(stored(change, &roles[0]))).await;
    assert_eq!(role.description.len(), names.len());
    let (iam, standalone) = tokio::join!(
        create::<User>(&processes[0].1, DEFAULT_ACCOUNT, "bob"),
        cluster.add_account("bob")
    );
    assert_ne!(iam.is_ok(), standalone.is_ok());
}

#[tokio::test(start_paused = true)]
async fn policy_is_not_both_attached_and_deleted() {
    let cluster = Cluster::start().await;
    let user: User = cluster.create("u").await;
    let policy: ManagedPolicy = cluster.create("p").await;
    let id = &policy.entity.id;
    let other = cluster.process(|_| {});
    let attach = other.change(|change| {
        let mut user = stored(change, &user);
        user.permissions.attached.push(id.clone());
        change
            .directory()
            .get::<ManagedPolicy>(id)
            .map(|_| change.put(user))
            .transpose()
    });
    let delete = cluster.change(|change| {
        let usage = change.directory().policy_usage(DEFAULT_ACCOUNT, id);
        (usage.attachments == 0)
            .then(|| change.delete(&policy))
            .transpose()
    });
    let (attached, deleted) = tokio::join!(attach, delete);
    assert_ne!(attached.unwrap(), deleted);
}

#[tokio::test(start_paused = true)]
async fn full_account_can_shrink_and_suspend_and_does_not_limit_others() {
    let cluster = Cluster::start().await;
    cluster.add_account(OTHER_ACCOUNT).await.unwrap();
    let user: User = cluster.create("u").await;
    let large: Role = cluster.create("r").await;
    cluster
        .edit(&large, |role| role.description = "x".repeat(1_000))
        .await;
    let service = cluster.process(|config| config.limits.account_bytes = 500);
    let grow = || {
        edit(&service, &user, |user| {
            user.entity.tags.push(Tag::default());
        })
    };
    let quota = "BytesPerAccount";
    let limit = 500;
    assert_eq!(
        grow().await,
        Err(IdentityError::LimitExceeded { quota, limit })
    );
    create::<User>(&service, OTHER_ACCOUNT, "u").await.unwrap();
    for is_suspended in [true, false] {
        edit(&service, &user, |user| user.is_suspended = is_suspended)
            .await
            .unwrap();
    }
    edit(&service, &large, |role| role.description.truncate(900))
        .await
        .unwrap();
    cluster.delete(&large).await;
    grow().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn last_use_is_stored_every_quarter_of_an_hour_and_goes_with_its_key_or_user() {
    let cluster = Cluster::start().await;
    let bob = cluster.add_account("bob").await.unwrap();
    cluster.add_key(&bob, "bob").await.unwrap();
    let gateway = cluster.process(|_| {});
    gateway.watch(&cluster.tasks);
    let signer = gateway.signer("bob", None).await.unwrap();
    let last_use = async || {
        cluster
            .service
            .latest()
            .await
            .unwrap()
            .key_last_use("bob")
            .map(|used| used.time_ms)
    };
    for (minutes, is_stored) in [(0, true), (14, false), (1, true)] {
        cluster.clock.advance(Duration::from_mins(minutes));
        gateway.record_use(&signer, "s3");
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(
            last_use().await == Some(cluster.clock.now().as_millis()),
            is_stored
        );
    }
    cluster.edit(&bob, |user| user.keys.clear()).await;
    cluster.add_key(&bob, "bob").await.unwrap();
    assert_eq!(last_use().await, None);
    cluster.delete(&bob).await;
}
