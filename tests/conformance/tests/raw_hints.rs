//! Explanations that Cairn adds to errors.

use cairn_conformance::{Bucket, endpoint, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

fn message(request: Request) -> String {
    xml::text(&endpoint().exchange(request).body, "Message").unwrap()
}

#[track_caller]
fn assert_hint(request: Request, expected: &str) {
    let response = endpoint().exchange(request);
    let hint = response.header("x-cairn-hint").unwrap_or_default();
    assert!(hint.contains(expected), "{hint:?}");
    assert!(!response.text().contains(expected), "{}", response.text());
}

#[test]
fn hint_names_the_rule_that_a_bucket_name_breaks() {
    assert_hint(Request::new("PUT", "/bt"), "3 to 63 characters");
    assert_hint(Request::new("PUT", "/My_Bucket"), "only a-z, 0-9");
    assert_hint(Request::new("PUT", "/xn--bucket"), "reserved prefix");
}

#[tokio::test]
async fn hint_names_the_wrong_value_or_encoding_of_a_document() {
    let bucket = Bucket::with_object_lock().await;
    bucket.put("key", Vec::new()).await;
    let put = || Request::key("PUT", bucket.name(), "key").query("retention", "");
    let document = |mode, until| {
        format!(
            "<Retention><Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>"
        )
    };
    let time = "2099-07-25T00:00:00Z";
    assert_hint(
        put().body(document("Governance", time)),
        "Mode must be GOVERNANCE or COMPLIANCE, not \"Governance\"",
    );
    assert_hint(
        put().body(document("GOVERNANCE", "2099-07-25")),
        "RetainUntilDate must be a time such as",
    );
    assert_hint(put().body(document("a\n\u{e9}", time)), "not \"a??\"");
    let valid = document("GOVERNANCE", time);
    let utf_16: Vec<u8> = valid.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let windows_1252 = [b"<!-- \xe9 -->", valid.as_bytes()].concat();
    for body in [utf_16, windows_1252] {
        assert_hint(put().body(body), "must be encoded in UTF-8");
    }
}

#[test]
fn message_for_another_region_names_the_region_of_the_server() {
    let document = "<CreateBucketConfiguration><LocationConstraint>ap-south-2</LocationConstraint>\
                    </CreateBucketConfiguration>";
    let text = message(Request::new("PUT", format!("/{}", unique_name())).body(document));
    let expected = format!("region is {} (setting s3.region)", endpoint().signer.region);
    assert!(text.ends_with(&expected), "{text}");
}

#[test]
fn message_names_an_unsupported_header_but_no_secret() {
    let bucket = Bucket::create_blocking();
    let put = || Request::key("PUT", bucket.name(), "key");
    let text = message(put().header("x-amz-server-side-encryption", "aws:kms:dsse"));
    assert!(
        text.ends_with("x-amz-server-side-encryption: aws:kms:dsse"),
        "{text}"
    );
    let name = "x-amz-mfa";
    let text = message(put().header(name, "secret"));
    assert!(text.ends_with(name), "{text}");
}
