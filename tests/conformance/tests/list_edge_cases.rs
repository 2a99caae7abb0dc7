//! Listings with unusual keys, delimiters and markers. Other S3 servers have had bugs in these cases that
//! broke clients.

use aws_sdk_s3::types::{BucketVersioningStatus, EncodingType};
use cairn_conformance::{Bucket, endpoint, url_decoded};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

async fn fill(bucket: Bucket, keys: &[&str]) -> Bucket {
    for key in keys {
        bucket.put(key, Vec::new()).await;
    }
    bucket
}

fn list(bucket: &Bucket, query: &[(&str, &str)]) -> Request {
    let request = Request::new("GET", format!("/{}", bucket.name()));
    query.iter().fold(request, |request, (name, value)| {
        request.query(name, *value)
    })
}

/// Lists all pages and returns the decoded keys and common prefixes. The request must have no prefix. Each
/// pair in `markers` names a response element and the query parameter that passes its value to the next
/// request.
fn names(first: &Request, markers: &[(&str, &str)]) -> Vec<String> {
    let mut names = Vec::new();
    let mut request = first.clone();
    for _ in 0..20 {
        let page = endpoint().exchange(request.query("encoding-type", "url"));
        assert_eq!(page.status, 200, "{}", page.text());
        let found = ["Key", "Prefix"]
            .map(|element| xml::texts(&page.body, element))
            .concat();
        names.extend(
            found
                .iter()
                .filter(|name| !name.is_empty())
                .map(|name| url_decoded(name)),
        );
        if xml::texts(&page.body, "IsTruncated") == ["false"] {
            return names;
        }
        request = first.clone();
        for (element, parameter) in markers {
            if let Some(marker) = xml::text(&page.body, element) {
                request = request.query(parameter, url_decoded(&marker));
            }
        }
    }
    panic!("the listing does not end: {names:?}");
}

#[tokio::test]
async fn pages_of_one_with_hyphen_as_delimiter_list_everything_once() {
    let keys = ["a b", "a b", "a b-1", "a b-2", "a+b-", "c"];
    let bucket = fill(Bucket::versioned().await, &keys).await;
    for key in keys {
        bucket.create_upload(key).await;
    }
    let all = ["a b", "a b", "a b-", "a+b-", "c"];
    let objects = || list(&bucket, &[("delimiter", "-"), ("max-keys", "1")]);
    assert_eq!(names(&objects(), &[("NextMarker", "marker")]), all[1..]);
    let token = [("NextContinuationToken", "continuation-token")];
    assert_eq!(names(&objects().query("list-type", "2"), &token), all[1..]);
    let key = ("NextKeyMarker", "key-marker");
    let markers = [key, ("NextVersionIdMarker", "version-id-marker")];
    assert_eq!(names(&objects().query("versions", ""), &markers), all);
    let uploads = list(
        &bucket,
        &[("uploads", ""), ("delimiter", "-"), ("max-uploads", "1")],
    );
    let markers = [key, ("NextUploadIdMarker", "upload-id-marker")];
    assert_eq!(names(&uploads, &markers), all);
    let after_key = list(&bucket, &[("uploads", ""), ("key-marker", "a b")]);
    assert_eq!(names(&after_key, &[]), keys[2..]);
}

#[tokio::test]
async fn folder_is_listed_if_its_name_sorts_after_start_after() {
    let bucket = fill(Bucket::create().await, &["a/1", "a/2", "b/1"]).await;
    let folders = || list(&bucket, &[("list-type", "2"), ("delimiter", "/")]);
    let after = |start| names(&folders().query("start-after", start), &[]);
    assert_eq!(after("a"), ["a/", "b/"]);
    assert_eq!(after("a/1"), ["b/"]);
}

#[tokio::test]
async fn control_characters_are_listed_as_references_or_encoded() {
    let bucket = fill(Bucket::create().await, &["a\u{1}\r+b"]).await;
    let text = endpoint().exchange(list(&bucket, &[])).text();
    assert!(text.contains("<Key>a&#x1;&#13;+b</Key>"), "{text}");
    let encoded = bucket.list_objects().encoding_type(EncodingType::Url);
    let page = encoded.send().await.unwrap();
    assert_eq!(page.contents()[0].key(), Some("a%01%0D%2Bb"));
}

#[tokio::test]
async fn folder_disappears_with_its_last_object() {
    let bucket = fill(Bucket::create().await, &["old/", "old/file"]).await;
    bucket.set_versioning(BucketVersioningStatus::Enabled).await;
    let bucket = fill(bucket, &["new/", "new/file"]).await;
    let folders = list(&bucket, &[("delimiter", "/")]);
    for (deleted, left) in [
        ("old/", ["new/", "old/"].as_slice()),
        ("old/file", &["new/"]),
        ("new/file", &["new/"]),
        ("new/", &[]),
    ] {
        bucket.delete_object(deleted).send().await.unwrap();
        assert_eq!(names(&folders, &[]), left, "{deleted}");
    }
}

#[tokio::test]
async fn keys_that_resemble_paths_or_the_bucket_are_kept_apart() {
    let bucket = Bucket::create().await;
    let host = format!("{}.localhost", bucket.name());
    let below_name = format!("{}/a", bucket.name());
    let keys = [
        "/a",
        "a",
        "a//b",
        "a/b",
        bucket.name(),
        &below_name,
        "file",
        "test/.././/file",
    ];
    for key in keys {
        let put = Request::new("PUT", format!("/{key}")).signed(&endpoint().signer, &host);
        assert_eq!(endpoint().connect().exchange(&put).status, 200, "{key}");
    }
    assert_eq!(bucket.keys().await, keys);
}
