use std::collections::BTreeMap;
use std::num::NonZeroU32;

use cairn_access_admin::buckets::QuotaLimits;
use cairn_access_admin::grants::Level;
use cairn_access_admin::users::UserEdit;
use cairn_identity::managed::charged_owner;
use cairn_identity::{DEFAULT_ACCOUNT, LookupError, Role, User};
use cairn_policy::CannedPolicy;
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketPolicy, BucketSettings, Document, Quota, SettingChange};
use serde_json::{Value, json};

use super::{
    Applied, BucketGrant, Change, ChangeRequest, Inventory, InventoryRequest, Login, Outcome,
    Owner, PrincipalSpec, TokenTrust, change, inventory,
};
use crate::declaration::bucket::{BucketSpec, PolicySpec};
use crate::test_cluster::TestCluster;

async fn send(cluster: &TestCluster, manager: &str, required: Change) -> Outcome {
    let request = ChangeRequest {
        manager: manager.to_owned(),
        change: required,
    };
    change(&cluster.admin, &request).await.unwrap()
}

/// Applies a change of the manager `one` twice, and checks that the repetition has the same result without an effect.
async fn applied(cluster: &TestCluster, required: Change) -> Applied {
    let Outcome::Applied(first) = send(cluster, "one", required.clone()).await else {
        panic!("{required:?}");
    };
    let repeated = Applied {
        changed: false,
        ..first.clone()
    };
    assert!(first.changed, "{required:?}");
    assert_eq!(
        send(cluster, "one", required).await,
        Outcome::Applied(repeated)
    );
    first
}

async fn held(cluster: &TestCluster, manager: &str) -> Inventory {
    let manager = manager.to_owned();
    inventory(&cluster.admin, &InventoryRequest { manager })
        .await
        .unwrap()
}

fn owner(id: &str) -> Owner {
    Owner {
        id: id.to_owned(),
        quota: QuotaLimits {
            bytes: Some(1 << 30),
            ..QuotaLimits::default()
        },
        read_quota: None,
    }
}

fn bucket(name: &str, owner: &str) -> Change {
    Change::Bucket(Box::new(BucketSpec {
        name: name.to_owned(),
        owner: Some(owner.to_owned()),
        ..BucketSpec::default()
    }))
}

fn grant(owner: &str, level: Level) -> BucketGrant {
    BucketGrant {
        bucket: "photos".to_owned(),
        folder: "raw/".to_owned(),
        level,
        owner: owner.to_owned(),
    }
}

fn principal(grants: &[BucketGrant], login: Login) -> Change {
    Change::Principal(PrincipalSpec {
        name: "app".to_owned(),
        label: "web".to_owned(),
        grants: grants.to_vec(),
        login,
    })
}

fn keys(current: &str, kept: &[&str]) -> Login {
    Login::Keys {
        current: Some(current.to_owned()),
        kept: kept.iter().map(|id| (*id).to_owned()).collect(),
    }
}

async fn cluster_with_bucket() -> TestCluster {
    let cluster = TestCluster::start().await;
    applied(&cluster, Change::Owner(owner("web"))).await;
    applied(&cluster, bucket("photos", "web")).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn change_of_an_owner_keeps_a_limit_that_was_set_after_the_manager_read_it() {
    let cluster = TestCluster::start().await;
    let mut slowed = owner("web");
    slowed.quota.requests_per_second = NonZeroU32::new(5);
    applied(&cluster, Change::Owner(slowed.clone())).await;
    let mut enlarged = owner("web");
    enlarged.read_quota = Some(enlarged.quota);
    enlarged.quota.bytes = Some(2 << 30);
    applied(&cluster, Change::Owner(enlarged)).await;
    slowed.quota.bytes = Some(2 << 30);
    assert_eq!(held(&cluster, "one").await.owners, [slowed]);
}

#[tokio::test(start_paused = true)]
async fn manager_sees_and_changes_only_its_own() {
    let cluster = cluster_with_bucket().await;
    let user = principal(&[grant("web", Level::Read)], keys("KEY1", &[]));
    applied(&cluster, user.clone()).await;
    applied(&cluster, Change::Owner(owner("shop"))).await;
    let before = held(&cluster, "one").await;
    assert_eq!(before.owners, [owner("shop"), owner("web")]);
    assert_eq!(before.buckets[0].owner, "web");
    assert_eq!(before.principals[0].label, "web");

    assert_eq!(
        send(&cluster, "one", bucket("photos", "shop")).await,
        Outcome::BucketTaken
    );
    for required in [Change::Owner(owner("web")), bucket("other", "web"), user] {
        assert_eq!(
            send(&cluster, "two", required).await,
            Outcome::in_use_by(Some("one"))
        );
    }
    let absent = Change::AbsentPrincipal("app".to_owned());
    assert_eq!(
        send(&cluster, "two", absent.clone()).await,
        Outcome::applied(false)
    );
    assert_eq!(held(&cluster, "two").await, Inventory::default());
    assert_eq!(held(&cluster, "one").await, before);

    applied(&cluster, absent).await;
    assert!(held(&cluster, "one").await.principals.is_empty());
    assert_eq!(cluster.admin.users.has_key("KEY1").await, Ok(false));
}

#[tokio::test(start_paused = true)]
async fn user_has_exactly_the_required_keys_and_grants() {
    let cluster = cluster_with_bucket().await;
    let both = [grant("web", Level::Write), grant("web", Level::Read)];
    let first = applied(&cluster, principal(&both, keys("KEY1", &[]))).await;
    let second = applied(&cluster, principal(&both, keys("KEY2", &["KEY1"]))).await;
    applied(&cluster, principal(&both, keys("KEY3", &["KEY1", "KEY2"]))).await;
    assert!(first.secret_key.is_some());
    assert_ne!(first.secret_key, second.secret_key);
    assert_eq!(held(&cluster, "one").await.principals[0].grants, both[..1]);

    let directory = cluster.admin.users.directory().await.unwrap();
    let stored: &User = directory.find(DEFAULT_ACCOUNT, "app").unwrap();
    let policy =
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;
    let policies = BTreeMap::from([("all".to_owned(), policy.to_owned())]);
    let editing = cluster
        .admin
        .users
        .change_user(stored, |transaction, mut user| {
            user.permissions.set_inline(&policies);
            transaction.put(user)
        });
    editing.await.unwrap();
    assert!(held(&cluster, "one").await.principals[0].is_edited);

    let of_another_owner = [grant("root", Level::Read)];
    let last = applied(
        &cluster,
        principal(&of_another_owner, keys("KEY2", &["KEY0"])),
    )
    .await;
    assert_eq!(last.secret_key, second.secret_key);
    assert_eq!(last.missing_buckets, ["photos"]);
    let user = held(&cluster, "one").await.principals.remove(0);
    let ids: Vec<&str> = user.keys.iter().map(|key| key.id.as_str()).collect();
    assert_eq!(ids, ["KEY2"]);
    assert!(user.grants.is_empty() && !user.is_edited, "{user:?}");
}

#[tokio::test(start_paused = true)]
async fn role_is_replaced_when_it_trusts_somebody_else() {
    let cluster = cluster_with_bucket().await;
    let mut ids = Vec::new();
    for subject in ["system:serviceaccount:web:a", "system:serviceaccount:web:b"] {
        let trust = TokenTrust::new(
            "https://issuer.example:8443/id/",
            subject,
            "sts.amazonaws.com",
        );
        let role = principal(&[grant("web", Level::Read)], Login::Token(trust.clone()));
        let arn = applied(&cluster, role).await.arn;
        assert_eq!(arn.as_deref(), Some("arn:aws:iam::000000000000:role/app"));
        assert_eq!(held(&cluster, "one").await.principals[0].trust, Some(trust));
        let directory = cluster.admin.users.directory().await.unwrap();
        let stored: &Role = directory.find(DEFAULT_ACCOUNT, "app").unwrap();
        ids.push(stored.entity.id.clone());
    }
    assert_ne!(ids[0], ids[1]);
}

#[tokio::test(start_paused = true)]
async fn rate_and_denials_of_the_administrator_outlast_every_change_of_a_bucket() {
    let cluster = cluster_with_bucket().await;
    let name = BucketName::parse("photos").unwrap();
    let buckets = &cluster.admin.buckets;
    // No such user exists, so the policy could not be stored again through validation.
    let denial = json!({
        "Effect": "Deny",
        "Principal": {"AWS": "arn:aws:iam::000000000000:user/gone"},
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::photos/seized/*",
    });
    let text = json!({"Version": "2012-10-17", "Statement": denial}).to_string();
    let limited = Quota {
        requests_per_second: NonZeroU32::new(5),
        ..Quota::default()
    };
    let restrictions = [
        SettingChange::Quota(limited),
        SettingChange::Policy(Some(BucketPolicy {
            text: Document::new(text.into()).unwrap(),
            is_owner_locked_out: false,
        })),
    ];
    let current = buckets.require(&name).await.unwrap();
    assert!(buckets.store(&current, &restrictions).await.unwrap());
    assert!(!held(&cluster, "one").await.buckets[0].has_policy);

    for (policy, statement_count) in [(CannedPolicy::Download, 3), (CannedPolicy::None, 1)] {
        let required = BucketSpec {
            name: "photos".to_owned(),
            owner: Some("web".to_owned()),
            policy: Some(PolicySpec::Canned(policy)),
            quota: Some(owner("web").quota),
            ..BucketSpec::default()
        };
        applied(&cluster, Change::Bucket(Box::new(required))).await;

        let current = buckets.require(&name).await.unwrap();
        let settings: &BucketSettings = &current.settings;
        let bytes = Some(1 << 30);
        assert_eq!(settings.quota, Quota { bytes, ..limited });
        let stored: Value =
            serde_json::from_slice(settings.policy.as_ref().unwrap().text.text()).unwrap();
        let statements = stored["Statement"].as_array().unwrap();
        assert_eq!(statements.len(), statement_count);
        assert!(statements.contains(&denial));
        let has_policy = held(&cluster, "one").await.buckets[0].has_policy;
        assert_eq!(has_policy, policy == CannedPolicy::Download);
    }
}

#[tokio::test(start_paused = true)]
async fn requests_of_a_user_count_toward_the_owner_of_its_label() {
    let cluster = TestCluster::start().await;
    send(&cluster, "store.cluster", principal(&[], keys("KEY1", &[]))).await;
    let directory = cluster.admin.users.directory().await.unwrap();
    let user: &User = directory.find(DEFAULT_ACCOUNT, "app").unwrap();
    let identity = cluster
        .admin
        .users
        .service()
        .user_identity(&directory, user);
    let charged = charged_owner(&identity.unwrap()).unwrap();
    assert_eq!(charged.as_str(), "store.web");
}

#[tokio::test(start_paused = true)]
async fn suspension_of_an_owner_ends_the_present_and_future_keys_of_its_label() {
    let cluster = TestCluster::start().await;
    let users = &cluster.admin.users;
    let suspend = async |is_suspended: bool| {
        let edit = UserEdit {
            id: "store.web".to_owned(),
            display_name: None,
            email: None,
            suspended: Some(is_suspended),
        };
        users.edit(&edit).await.unwrap();
        users.barrier().await;
    };
    send(&cluster, "store.cluster", principal(&[], keys("KEY1", &[]))).await;
    // The signer is cached before its owner exists.
    let running = users.service().signer("KEY1", None).await.unwrap();
    send(&cluster, "store.cluster", Change::Owner(owner("store.web"))).await;

    suspend(true).await;

    let second = principal(&[], keys("KEY2", &["KEY1"]));
    let ended = users.service().running_identity(&running).await;
    assert_eq!(ended.err(), Some(LookupError::UnknownKey));
    send(&cluster, "store.cluster", second).await;
    for key in ["KEY1", "KEY2"] {
        let signer = users.service().signer(key, None).await;
        assert_eq!(signer.err(), Some(LookupError::UnknownKey), "{key}");
    }
    let inventory = held(&cluster, "store.cluster").await;
    assert_eq!(inventory.suspended_owners, ["store.web"]);

    suspend(false).await;
    users.service().signer("KEY1", None).await.unwrap();
}
