use aws_sdk_s3::operation::complete_multipart_upload::builders::CompleteMultipartUploadFluentBuilder;
use aws_sdk_s3::types::CompletedPart;
use cairn_conformance::{Bucket, MIB, MIN_PART_BYTES, assert_refused, completed_upload, refusal};
use cairn_dev_tests::checksum::multipart_etag;

use crate::samples::{assert_bytes, content};

fn complete(
    bucket: &Bucket,
    upload: &str,
    parts: Vec<CompletedPart>,
) -> CompleteMultipartUploadFluentBuilder {
    let complete = bucket.complete_multipart_upload("key").upload_id(upload);
    complete.multipart_upload(completed_upload(parts))
}

#[tokio::test]
async fn completed_object_has_bytes_of_all_parts_and_multipart_etag() {
    let bucket = Bucket::create().await;
    for lens in [
        vec![1],
        vec![0],
        vec![MIN_PART_BYTES, 1],
        vec![MIN_PART_BYTES, MIN_PART_BYTES + 3, 1],
        vec![MIN_PART_BYTES + MIB + 1, 12 * MIB - 1, 0],
        vec![8 * MIB, 8 * MIB, 8 * MIB, 700],
    ] {
        let upload = bucket.create_upload("key").await;
        let bodies: Vec<_> = (0..)
            .zip(&lens)
            .map(|(n, len)| content(&format!("{n}"), *len))
            .collect();
        let mut parts = Vec::new();
        for (number, body) in (1..).zip(&bodies) {
            parts.push(bucket.put_part("key", &upload, number, body.clone()).await);
        }
        let response = complete(&bucket, &upload, parts).send().await.unwrap();
        let slices: Vec<&[u8]> = bodies.iter().map(AsRef::as_ref).collect();
        let etag = format!("\"{}\"", multipart_etag(&slices));
        assert_eq!(response.e_tag(), Some(etag.as_str()), "{lens:?}");
        assert_eq!(response.bucket(), Some(bucket.name()));
        assert_eq!(response.key(), Some("key"));
        assert_bytes(&bucket.get("key").await, &bodies.concat());
        let head = bucket.head_object("key").send().await.unwrap();
        assert_eq!(head.e_tag(), Some(etag.as_str()));
    }
    assert_eq!(bucket.keys().await, ["key"]);
}

#[tokio::test]
async fn completion_uses_only_listed_parts() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    let mut parts = Vec::new();
    for number in [2, 5, 7, 10_000] {
        let body = content(&format!("{number}"), MIN_PART_BYTES);
        parts.push(bucket.put_part("key", &upload, number, body).await);
    }
    let named = vec![parts[0].clone(), parts[2].clone()];
    complete(&bucket, &upload, named).send().await.unwrap();
    let expected = [content("2", MIN_PART_BYTES), content("7", MIN_PART_BYTES)].concat();
    assert_bytes(&bucket.get("key").await, &expected);
    let list = bucket.list_parts("key").upload_id(&upload).send().await;
    assert_refused(list, 404, "NoSuchUpload");
}

#[tokio::test]
async fn completion_with_too_small_part_is_rejected_and_keeps_upload() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    let small = bucket
        .put_part("key", &upload, 1, content("1", MIN_PART_BYTES - 1))
        .await;
    let last = bucket.put_part("key", &upload, 2, content("2", 10)).await;
    let refused = complete(&bucket, &upload, vec![small, last.clone()]);
    assert_refused(refused.send().await, 400, "EntityTooSmall");
    assert!(!bucket.has("key").await);

    let enough = bucket
        .put_part("key", &upload, 1, content("1", MIN_PART_BYTES))
        .await;
    complete(&bucket, &upload, vec![enough, last])
        .send()
        .await
        .unwrap();
    assert_eq!(bucket.get("key").await.len(), 5 * 1024 * 1024 + 10);
}

#[tokio::test]
async fn completion_with_wrong_missing_or_unordered_parts_is_rejected() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    let one = bucket
        .put_part("key", &upload, 1, content("1", MIN_PART_BYTES))
        .await;
    let two = bucket
        .put_part("key", &upload, 2, content("2", MIN_PART_BYTES))
        .await;
    let part = |number: i32, etag: Option<&str>| {
        let part = CompletedPart::builder().part_number(number);
        part.set_e_tag(etag.map(str::to_owned)).build()
    };
    for (parts, code) in [
        (vec![part(1, two.e_tag())], "InvalidPart"),
        (
            vec![part(1, Some("\"00000000000000000000000000000000\""))],
            "InvalidPart",
        ),
        (vec![one.clone(), part(3, two.e_tag())], "InvalidPart"),
        (vec![two.clone(), one.clone()], "InvalidPartOrder"),
        (vec![one.clone(), one.clone()], "InvalidPartOrder"),
    ] {
        let refused = complete(&bucket, &upload, parts).send().await;
        assert_refused(refused, 400, code);
        assert!(!bucket.has("key").await);
    }
    complete(&bucket, &upload, vec![one, two])
        .send()
        .await
        .unwrap();
}

#[tokio::test]
async fn completion_without_parts_is_rejected() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    let (status, code) = refusal(complete(&bucket, &upload, Vec::new()).send().await);
    assert_eq!(status, 400);
    let known = ["MalformedXML", "InvalidRequest"];
    assert!(known.contains(&code.as_str()), "{code}");
    assert!(!bucket.has("key").await);
}

#[tokio::test]
async fn repeated_completion_returns_same_response() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    let part = bucket.put_part("key", &upload, 1, content("1", 100)).await;
    let first = complete(&bucket, &upload, vec![part.clone()])
        .send()
        .await
        .unwrap();
    let second = complete(&bucket, &upload, vec![part]).send().await.unwrap();
    assert_eq!(first.e_tag(), second.e_tag());
    assert_bytes(&bucket.get("key").await, &content("1", 100));
}

#[tokio::test]
async fn completion_of_unknown_upload_returns_no_such_upload() {
    let bucket = Bucket::create().await;
    let part = CompletedPart::builder()
        .part_number(1)
        .e_tag("\"x\"")
        .build();
    let refused = complete(&bucket, "unknown", vec![part]).send().await;
    assert_refused(refused, 404, "NoSuchUpload");
}

#[tokio::test]
async fn old_object_is_readable_until_upload_is_completed() {
    let bucket = Bucket::create().await;
    bucket.put("key", content("old", 2_000_000)).await;
    let upload = bucket.create_upload("key").await;
    let part = bucket
        .put_part("key", &upload, 1, content("new", 3_000_000))
        .await;
    assert_bytes(&bucket.get("key").await, &content("old", 2_000_000));
    complete(&bucket, &upload, vec![part]).send().await.unwrap();
    assert_bytes(&bucket.get("key").await, &content("new", 3_000_000));
    bucket.delete_object("key").send().await.unwrap();
    assert!(!bucket.has("key").await);
}

#[tokio::test]
async fn concurrent_completion_and_abort_have_one_winner() {
    let bucket = Bucket::create().await;
    let mut completed_rounds = 0;
    let mut aborted_rounds = 0;
    for round in 0..20 {
        let upload = bucket.create_upload("key").await;
        let body = content(&format!("{round}"), 50_000);
        let part = bucket.put_part("key", &upload, 1, body.clone()).await;
        let completing = complete(&bucket, &upload, vec![part]).send();
        let aborting = bucket.abort_multipart_upload("key").upload_id(&upload);
        let completing = tokio::spawn(completing);
        let aborting = tokio::spawn(aborting.send());
        let completion = completing.await.unwrap();
        let aborted = aborting.await.unwrap();
        match (completion, aborted) {
            (Ok(_), aborted) => {
                completed_rounds += 1;
                // After the completion, the abort may fail or do nothing, but must not delete the object.
                if let Err(error) = aborted {
                    assert_refused::<(), _>(Err(error), 404, "NoSuchUpload");
                }
                assert_bytes(&bucket.get("key").await, &body);
            }
            (completion, Ok(_)) => {
                aborted_rounds += 1;
                assert_refused(completion, 404, "NoSuchUpload");
            }
            both => panic!("both requests failed: {both:?}"),
        }
        let list = bucket.list_multipart_uploads();
        assert!(list.send().await.unwrap().uploads().is_empty());
    }
    assert_eq!(completed_rounds + aborted_rounds, 20);
}
