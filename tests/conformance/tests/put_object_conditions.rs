use cairn_conformance::{Bucket, assert_refused, endpoint, refusal};
use cairn_dev_tests::request::Request;

use crate::samples::content;

#[tokio::test]
async fn put_with_if_none_match_star_never_overwrites() {
    let bucket = Bucket::create().await;
    // One object is stored inline, the other in shards. For both, the server must check the condition when
    // the version becomes visible.
    for (key, len) in [("small", 10), ("large", 1_500_000)] {
        let put = |body| bucket.put_object(key).if_none_match("*").body(body).send();
        put(content(key, len).into()).await.unwrap();
        let other = put(content("other", len).into()).await;
        assert_refused(other, 412, "PreconditionFailed");
        assert_eq!(bucket.get(key).await, content(key, len));
        bucket.delete_object(key).send().await.unwrap();
        put(content("again", len).into()).await.unwrap();
        assert_eq!(bucket.get(key).await, content("again", len));
    }
}

#[tokio::test]
async fn put_with_stale_etag_leaves_old_version() {
    let bucket = Bucket::create().await;
    let first = bucket.put("key", b"1".to_vec()).await.e_tag.unwrap();
    let put = |etag: &str, body: &[u8]| {
        bucket
            .put_object("key")
            .if_match(etag)
            .body(body.to_vec().into())
            .send()
    };
    let second = put(&first, b"2").await.unwrap().e_tag.unwrap();
    assert_refused(put(&first, b"3").await, 412, "PreconditionFailed");
    assert_eq!(bucket.get("key").await, b"2");
    put(second.trim_matches('"'), b"3").await.unwrap();
    assert_eq!(bucket.get("key").await, b"3");
}

#[tokio::test]
async fn put_with_if_match_on_missing_key_returns_no_such_key() {
    let bucket = Bucket::create().await;
    let put = bucket.put_object("absent").if_match("\"x\"").send().await;
    assert_refused(put, 404, "NoSuchKey");
    assert!(!bucket.has("absent").await);
}

#[test]
fn unsupported_write_conditions_are_not_implemented() {
    let bucket = Bucket::create_blocking();
    for (header, value) in [("if-none-match", "\"x\""), ("if-match", "*")] {
        let put = Request::key("PUT", bucket.name(), "key").body("body");
        let response = endpoint().exchange(put.header(header, value));
        let expected = (501, "NotImplemented".to_owned());
        assert_eq!(response.status_and_code(), expected, "{header}: {value}");
    }
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.status, 404);
}

#[tokio::test]
async fn concurrent_conditional_creates_have_one_winner() {
    let bucket = Bucket::create().await;
    for round in 0..10 {
        // The objects are stored alternately inline and in shards.
        let len = if round % 2 == 0 { 100 } else { 200_000 };
        let key = format!("key-{round}");
        let tries: Vec<_> = (0..16)
            .map(|writer| {
                let body = content(&format!("writer-{writer}"), len);
                let put = bucket.put_object(&key).if_none_match("*").body(body.into());
                tokio::spawn(put.send())
            })
            .collect();
        let mut winners = Vec::new();
        for (writer, attempt) in tries.into_iter().enumerate() {
            match attempt.await.unwrap() {
                Ok(_) => winners.push(writer),
                refused => {
                    let (status, code) = refusal(refused);
                    let known = [
                        (412, "PreconditionFailed"),
                        (409, "ConditionalRequestConflict"),
                    ];
                    assert!(known.contains(&(status, code.as_str())), "{status} {code}");
                }
            }
        }
        assert_eq!(winners.len(), 1, "winners {winners:?}");
        let expected = content(&format!("writer-{}", winners[0]), len);
        assert_eq!(bucket.get(&key).await, expected);
    }
}

#[tokio::test]
async fn concurrent_conditional_increments_lose_no_update() {
    let bucket = Bucket::create().await;
    bucket.put("counter", b"0".to_vec()).await;
    let counters: Vec<_> = (0..4)
        .map(|_| {
            let client = bucket.client().clone();
            let name = bucket.name().to_owned();
            tokio::spawn(async move {
                let mut counted = 0_u32;
                while counted < 10 {
                    let get = client.get_object().bucket(&name).key("counter");
                    let get = get.send().await.unwrap();
                    let etag = get.e_tag().unwrap().to_owned();
                    let body = get.body.collect().await.unwrap().to_vec();
                    let value: u32 = String::from_utf8(body).unwrap().parse().unwrap();
                    let put = client.put_object().bucket(&name).key("counter");
                    let body = format!("{}", value + 1).into_bytes();
                    let put = put.if_match(etag).body(body.into());
                    if put.send().await.is_ok() {
                        counted += 1;
                    }
                }
            })
        })
        .collect();
    for counter in counters {
        counter.await.unwrap();
    }
    assert_eq!(bucket.get("counter").await, b"40");
}

#[tokio::test]
async fn lock_file_in_versioned_bucket_can_be_taken_again_after_its_deletion() {
    let bucket = Bucket::versioned().await;
    let take = || bucket.put_object("lock").if_none_match("*").send();
    for _ in 0..2 {
        take().await.unwrap();
        assert_refused(take().await, 412, "PreconditionFailed");
        bucket.delete_object("lock").send().await.unwrap();
    }
}
