use cairn_admin_api::ChangeError;
use cairn_s3::dialect::Dialect;
use cairn_types::account::CanonicalId;
use cairn_types::name::BucketName;

use super::Provisioner;
use crate::test_cluster::TestCluster;

fn provisioner(cluster: &TestCluster, text: &str) -> Provisioner {
    Provisioner::read(vec![cluster.write(text)], Vec::new(), Dialect::Aws).unwrap()
}

#[tokio::test(start_paused = true)]
async fn file_with_a_conflict_changes_nothing_and_names_its_line() {
    let cluster = TestCluster::start().await;
    let text = "buckets:\n- logs\n- name: photos\n  owner: bob\n";

    let applied = provisioner(&cluster, text).apply(&cluster.admin).await;

    let error = applied.unwrap_err().to_string();
    assert!(
        error.starts_with("cannot provision bucket photos: user bob"),
        "{error}"
    );
    assert!(error.contains("line 4"), "{error}");
    assert_eq!(cluster.bucket_names().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn reset_applies_the_last_valid_content() {
    let cluster = TestCluster::start().await;
    let provisioner = provisioner(&cluster, "buckets: [first]");
    provisioner.apply(&cluster.admin).await.unwrap();
    for text in ["buckets: [second]", "buckets: [third, Invalid]"] {
        cluster.write(text);
        provisioner.reload(&cluster.admin).await;
    }
    assert_eq!(cluster.bucket_names().await, ["first", "second"]);

    let guard = provisioner.lock().await;
    assert_eq!(guard.reset(&cluster.admin).await.unwrap(), 2);

    assert_eq!(cluster.bucket_names().await, ["second"]);
}

#[tokio::test(start_paused = true)]
async fn server_starts_and_leaves_out_only_the_change_that_needs_consent() {
    let cluster = TestCluster::start().await;
    let file = |terms: &str, bucket: &str| {
        format!(
            "users: [{{id: ann, access_key: ANN1, secret_key: first-secret}}]\n\
             keys: [{{user: ann, access_key: JOB1, secret_key: second-secret{terms}}}]\n\
             buckets: [{bucket}]"
        )
    };
    let limited = provisioner(&cluster, &file(", expires: 2999-01-01", "first"));
    limited.apply(&cluster.admin).await.unwrap();
    let text = file("", "second").replace("second-secret", "rotated-secret");
    let rotated = provisioner(&cluster, &text);
    rotated.apply(&cluster.admin).await.unwrap();

    assert_eq!(cluster.bucket_names().await, ["first", "second"]);
    let directory = cluster.admin.users.directory().await.unwrap();
    let (user, key) = directory.key("JOB1").unwrap();
    assert!(user.key_terms["JOB1"].expires_ms.is_some());
    let service = cluster.admin.users.service();
    let secret = service.secret(user, key).await.unwrap();
    assert_eq!(secret.expose(), "rotated-secret");
    assert!(rotated.fault().unwrap().contains("JOB1 no longer expires"));

    for entry in &cluster.plan(&text).declarations {
        crate::apply::apply(&cluster.admin, entry).await.unwrap();
    }
    rotated.wait_until_matched(&cluster.admin).await;
    assert_eq!(rotated.fault(), None);
}

#[tokio::test(start_paused = true)]
async fn server_leaves_out_a_retired_id_with_all_that_needs_it() {
    let cluster = TestCluster::start().await;
    let id = CanonicalId::parse("ann").unwrap();
    let identities = cluster.admin.users.service();
    let retired = identities.change_without_barrier(|transaction| {
        transaction.retire(&id);
        Ok::<_, ChangeError>(())
    });
    retired.await.unwrap();
    let public = provisioner(&cluster, "buckets: [{name: other, policy: public}]");
    public.apply(&cluster.admin).await.unwrap();
    let text = "users: [{id: ann, access_key: ANN1, secret_key: first-secret}]\n\
                keys: [{user: ann, access_key: JOB1, secret_key: second-secret}]\n\
                buckets: [{name: of-ann, owner: ann}, {name: other, policy: {Statement: [{Effect: Allow, \
                Principal: {AWS: 'arn:aws:iam:::user/ann'}, Action: 's3:GetObject', Resource: 'arn:aws:s3:::other/*'}, \
                {Effect: Deny, Principal: {AWS: ['arn:aws:iam:::user/ann', '000000000000']}, Action: 's3:PutObject', \
                Resource: 'arn:aws:s3:::other/*'}, \
                {Effect: Deny, Principal: '*', Action: 's3:DeleteObject', Resource: 'arn:aws:s3:::other/*'}]}}]";

    provisioner(&cluster, text)
        .apply(&cluster.admin)
        .await
        .unwrap();

    assert_eq!(cluster.bucket_names().await, ["other"]);
    let directory = cluster.admin.users.directory().await.unwrap();
    assert!(directory.key("ANN1").is_none());
    let name = BucketName::parse("other").unwrap();
    let other = cluster.admin.buckets.require(&name).await.unwrap();
    let policy = other.settings.policy.as_ref().unwrap();
    let text = String::from_utf8_lossy(policy.text.text());
    for (part, is_kept) in [
        ("s3:DeleteObject", true),
        ("s3:PutObject", true),
        ("Allow", false),
    ] {
        assert_eq!(text.contains(part), is_kept, "{text}");
    }
}
