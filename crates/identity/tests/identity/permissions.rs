//! Permissions of cached signers after changes and damage, and the principals of trust policies.

use std::sync::Arc;

use cairn_identity::{Group, IdentityError, LookupError, ManagedPolicy, Role, User};
use cairn_policy::CanonicalId;
use cairn_policy::policy::NamedPrincipal;

use crate::cluster::{ALLOW, Cluster, DENY, edit, inline, is_allowed, root_id};

pub(crate) fn trust(kind: &str, name: &str) -> String {
    format!(
        r#"{{"Statement":{{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{{"{kind}":"{name}"}}}}}}"#
    )
}

/// Creates the user `alice` in a group with a managed policy that allows everything.
async fn team(cluster: &Cluster) -> (User, Group, ManagedPolicy) {
    let user = cluster.user_with_key("alice").await;
    let group: Group = cluster.create("g").await;
    let policy: ManagedPolicy = cluster.create("p").await;
    cluster
        .edit(&policy, |policy| _ = policy.add_version(ALLOW.into(), 0))
        .await;
    cluster
        .edit(&group, |group| {
            group.permissions.attached.push(policy.entity.id.clone());
        })
        .await;
    cluster
        .edit(&user, |user| user.groups.push(group.entity.id.clone()))
        .await;
    (user, group, policy)
}

#[tokio::test(start_paused = true)]
async fn signer_is_resolved_again_only_after_a_change_that_concerns_it() {
    let cluster = Cluster::start().await;
    let (_, _, policy) = team(&cluster).await;
    let first = cluster.signer("alice").await;
    assert!(is_allowed(&first));
    cluster.user_with_key("bob").await;
    cluster.add_account("carol").await.unwrap();
    assert!(Arc::ptr_eq(&first, &cluster.signer("alice").await));
    cluster
        .edit(&policy, |policy| {
            policy.default_version = policy.add_version(DENY.into(), 0);
        })
        .await;
    let second = cluster.signer("alice").await;
    assert!(!is_allowed(&second));
    let confirmed = cluster
        .service
        .confirm(&cluster.service.last_known(), &first);
    assert_eq!(confirmed.unwrap(), second.credential.identity);
}

#[tokio::test(start_paused = true)]
async fn unreadable_record_or_policy_takes_the_permissions_only_of_its_users() {
    for damaged in ["user", "group", "policy", "document"] {
        let cluster = Cluster::start().await;
        let (alice, group, policy) = team(&cluster).await;
        for user in [&alice, &cluster.user_with_key("bob").await] {
            cluster.edit(user, inline(ALLOW)).await;
        }
        assert!(is_allowed(&*cluster.signer("alice").await));
        let damage = async |id: &str| {
            cluster
                .write(root_id(), &format!("{damaged}/{id}"), b"\xff")
                .await;
        };
        match damaged {
            "user" => damage(&alice.entity.id).await,
            "group" => damage(&group.entity.id).await,
            "policy" => damage(&policy.entity.id).await,
            _ => cluster.edit(&group, inline("{")).await,
        }
        let signer = cluster.service.signer("alice", None).await;
        let expected = if damaged == "user" {
            Err(LookupError::UnknownKey)
        } else {
            Ok(false)
        };
        assert_eq!(
            signer.map(|signer| is_allowed(&signer)),
            expected,
            "{damaged}"
        );
        assert!(is_allowed(&*cluster.signer("bob").await));
    }
}

#[tokio::test(start_paused = true)]
async fn standalone_user_with_an_unreadable_record_has_no_permissions_and_can_be_deleted() {
    let cluster = Cluster::start().await;
    for damage in [b"\xff".as_slice(), b""] {
        let bob = cluster.add_account("bob").await.unwrap();
        cluster.add_key(&bob, "bob").await.unwrap();
        assert!(is_allowed(&*cluster.signer("bob").await));
        cluster
            .write(CanonicalId::parse("bob").unwrap(), "standalone", damage)
            .await;
        edit(&cluster.service, &bob, inline(ALLOW))
            .await
            .unwrap_err();
        assert!(!is_allowed(&*cluster.signer("bob").await));
        cluster.delete(&bob).await;
    }
}

#[tokio::test(start_paused = true)]
async fn trust_follows_a_renamed_user_and_never_passes_to_a_namesake() {
    let cluster = Cluster::start().await;
    let alice: User = cluster.create("alice").await;
    let role: Role = cluster.create("role").await;
    let bob = cluster.add_account("acme$bob").await.unwrap();
    let before = cluster.service.latest().await.unwrap();
    cluster
        .edit(&alice, |user| user.entity.name = "alicia".into())
        .await;
    cluster.delete(&role).await;
    cluster.delete(&bob).await;
    cluster.create::<User>("alice").await;
    cluster.create::<Role>("role").await;
    cluster.add_account("acme$bob").await.unwrap();
    let after = cluster.service.latest().await.unwrap();
    for (written, changed) in [
        (
            "arn:aws:iam:::user/alice",
            "arn:aws:iam::000000000000:user/alicia",
        ),
        ("arn:aws:iam::000000000000:role/role", &role.entity.id),
        (
            "arn:aws:sts::000000000000:assumed-role/role/session",
            &role.entity.id,
        ),
        ("arn:aws:iam::acme:user/bob", &bob.entity.id),
        ("arn:aws:iam::000000000000:user/acme$bob", &bob.entity.id),
    ] {
        let trusting = Role {
            trust: before.bind_trust(trust("AWS", written)).unwrap(),
            ..Role::default()
        };
        for (directory, name) in [(&before, written), (&after, changed)] {
            let policy = directory.trust_policy(&trusting).unwrap();
            assert!(
                policy.principals().eq([&NamedPrincipal::Arn(name.into())]),
                "{written}"
            );
            assert_eq!(directory.trust_document(&trusting), trust("AWS", name));
        }
    }
    for (kind, name) in [
        ("AWS", "arn:aws:iam:::user/nobody"),
        ("CanonicalUser", "acme$bob"),
    ] {
        assert!(matches!(
            after.bind_trust(trust(kind, name)),
            Err(IdentityError::InvalidTrust(_))
        ));
    }
}
