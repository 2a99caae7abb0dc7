use aws_sdk_s3::types::{BucketLocationConstraint, CreateBucketConfiguration};
use cairn_conformance::{
    Bucket, Dialect, assert_refused, endpoint, refusal, sdk_client, unique_name,
};

#[tokio::test]
async fn create_bucket_returns_location_of_existing_bucket() {
    let client = sdk_client();
    let name = unique_name();
    let created = client.create_bucket().bucket(&name).send().await.unwrap();
    assert_eq!(created.location(), Some(format!("/{name}").as_str()));
    client.head_bucket().bucket(&name).send().await.unwrap();
    client.delete_bucket().bucket(&name).send().await.unwrap();
}

#[tokio::test]
async fn create_of_own_bucket_again_succeeds_only_in_us_east_1() {
    let bucket = Bucket::create().await;
    bucket.put("kept", b"1".to_vec()).await;
    let again = bucket.create_bucket().send().await;
    if endpoint().signer.region == "us-east-1" || endpoint().dialect == Dialect::Ceph {
        again.unwrap();
    } else {
        assert_refused(again, 409, "BucketAlreadyOwnedByYou");
    }
    assert_eq!(bucket.keys().await, ["kept"]);
}

#[tokio::test]
async fn create_with_object_lock_is_refused_if_own_bucket_has_none() {
    let bucket = Bucket::create().await;
    let again = bucket.create_bucket().object_lock_enabled_for_bucket(true);
    assert_refused(again.send().await, 409, "BucketAlreadyOwnedByYou");
}

#[tokio::test]
async fn concurrent_creates_of_same_bucket_have_one_winner() {
    let name = unique_name();
    let tries: Vec<_> = (0..8)
        .map(|_| {
            let create = sdk_client().create_bucket().bucket(&name);
            tokio::spawn(create.send())
        })
        .collect();
    let mut created = 0;
    for attempt in tries {
        match attempt.await.unwrap() {
            Ok(_) => created += 1,
            refused => {
                let (status, code) = refusal(refused);
                assert_eq!(status, 409, "{code}");
                assert!(
                    ["BucketAlreadyOwnedByYou", "OperationAborted"].contains(&code.as_str()),
                    "{code}"
                );
            }
        }
    }
    // In us-east-1 the owner may create an existing bucket again.
    let is_first = endpoint().signer.region == "us-east-1";
    assert!(created == 1 || (is_first && created > 1), "{created}");
    sdk_client()
        .delete_bucket()
        .bucket(&name)
        .send()
        .await
        .unwrap();
}

#[tokio::test]
async fn longest_and_dotted_bucket_names_are_accepted() {
    let unique = unique_name();
    let long = format!("{unique}{}", "0".repeat(63 - unique.len()));
    let dotted = format!("{unique}.dots.and-dashes");
    let client = sdk_client();
    for name in [long, dotted] {
        client.create_bucket().bucket(&name).send().await.unwrap();
        client.head_bucket().bucket(&name).send().await.unwrap();
        client.delete_bucket().bucket(&name).send().await.unwrap();
    }
}

#[tokio::test]
async fn unknown_location_constraint_is_rejected() {
    let client = sdk_client();
    let name = unique_name();
    let nowhere = CreateBucketConfiguration::builder()
        .location_constraint(BucketLocationConstraint::from("nowhere-9"))
        .build();
    let create = client.create_bucket().bucket(&name);
    let sent = create.create_bucket_configuration(nowhere).send().await;
    let (status, code) = refusal(sent);
    assert_eq!(status, 400);
    assert!(
        [
            "InvalidLocationConstraint",
            "IllegalLocationConstraintException"
        ]
        .contains(&code.as_str()),
        "{code}"
    );
    let head = client.head_bucket().bucket(&name).send().await;
    assert_refused(head, 404, "NotFound");
}
