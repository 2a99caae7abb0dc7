//! Encoding of keys in request paths and in listings, checked byte by byte.

use cairn_conformance::{Bucket, endpoint, url_decoded};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

#[test]
fn keys_may_contain_every_character_below_u_0800() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    // U+0000 is left out, because AWS does not document how S3 handles it.
    let characters = (1..0x800).filter_map(char::from_u32);
    let mut keys: Vec<String> = characters
        .map(|character| format!("k{character}k"))
        .collect();
    // This key is tested here, because the SDK treats a key of white space as missing.
    keys.push(" ".to_owned());
    // Two thousand requests take much less time over a single connection.
    let mut connection = endpoint.connect();
    for key in &keys {
        let put = endpoint.sign(Request::key("PUT", bucket.name(), key).body(key.clone()));
        assert_eq!(connection.exchange(&put).status, 200, "{key:?}");
    }
    for key in &keys {
        let get = endpoint.sign(Request::key("GET", bucket.name(), key));
        assert_eq!(connection.exchange(&get).body, key.as_bytes(), "{key:?}");
    }
    keys.sort();
    assert_eq!(listed(&bucket), keys);
}

fn listed(bucket: &Bucket) -> Vec<String> {
    let mut found = Vec::new();
    let mut token = None;
    loop {
        let list = Request::new("GET", format!("/{}", bucket.name()));
        let mut list = list.query("list-type", "2").query("encoding-type", "url");
        if let Some(token) = token {
            list = list.query("continuation-token", token);
        }
        let page = endpoint().exchange(list);
        assert_eq!(page.status, 200);
        found.extend(
            xml::texts(&page.body, "Key")
                .iter()
                .map(|key| url_decoded(key)),
        );
        token = xml::text(&page.body, "NextContinuationToken");
        if token.is_none() {
            return found;
        }
    }
}

#[test]
fn key_that_is_not_utf_8_is_rejected() {
    let bucket = Bucket::create_blocking();
    for key in [
        b"\xff".as_slice(),
        b"a\xc3",
        b"\xc0\xaf",
        b"\xe0\x80\xaf",
        b"\xed\xa0\x80",
        b"\xf4\x90\x80\x80",
    ] {
        let response = endpoint().exchange(Request::key_bytes("PUT", bucket.name(), key));
        assert_eq!(response.status, 400, "{key:?}: {}", response.text());
    }
    assert_eq!(listed(&bucket), Vec::<String>::new());
}

#[test]
fn differently_encoded_paths_name_same_key() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let key = "a!b$c'd(e)f*g,h:i;j=k@l+m~n-o_p.q";
    let put = Request::key("PUT", bucket.name(), key).body("body");
    assert_eq!(endpoint.exchange(put).status, 200);
    let canonical = endpoint.sign(Request::key("GET", bucket.name(), key));
    let plain = format!("/{}/{key}", bucket.name());
    let lower: String = canonical.path.replace("%2A", "%2a").replace("%3A", "%3a");
    let excessive = canonical.path.replace("/a%", "/%61%");
    for path in [plain, lower, excessive] {
        // The signature stays valid however the client encodes the path, because the server decodes the key
        // before it verifies the signature.
        let mut request = canonical.clone();
        request.path.clone_from(&path);
        let response = endpoint.connect().exchange(&request);
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        assert_eq!(response.body, b"body");
    }
}

#[test]
fn wrongly_encoded_path_is_rejected() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for tail in ["%", "%4", "%zz", "a%"] {
        let mut request = endpoint.sign(Request::key("PUT", bucket.name(), "key"));
        request.path = format!("/{}/{tail}", bucket.name());
        let response = endpoint.connect().exchange(&request);
        assert!(
            matches!(response.status, 400 | 403),
            "{tail}: {}",
            response.status
        );
    }
    assert_eq!(listed(&bucket), Vec::<String>::new());
}

#[test]
fn dots_and_slashes_in_keys_do_not_traverse_paths() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let other = Bucket::create_blocking();
    let secret = Request::key("PUT", other.name(), "secret").body("secret");
    assert_eq!(endpoint.exchange(secret).status, 200);
    for (key, is_accepted) in [
        (format!("../{}/secret", other.name()), false),
        (format!("x/../../{}/secret", other.name()), false),
        (format!("x/../{}/secret", other.name()), true),
        (format!("/{}/secret", other.name()), true),
        (format!("..%2f{}%2fsecret", other.name()), true),
        ("../../../../etc/passwd".to_owned(), false),
    ] {
        let get = Request::key("GET", bucket.name(), &key);
        let response = endpoint.exchange(get);
        assert_eq!(
            response.status_and_code(),
            (404, "NoSuchKey".to_owned()),
            "{key}"
        );
        let put = Request::key("PUT", bucket.name(), &key).body(key.clone());
        let status = if is_accepted { 200 } else { 400 };
        assert_eq!(endpoint.exchange(put).status, status, "{key}");
        let get = endpoint.exchange(Request::key("GET", bucket.name(), &key));
        assert_eq!(get.body == key.as_bytes(), is_accepted, "{key}");
    }
    let get = endpoint.exchange(Request::key("GET", other.name(), "secret"));
    assert_eq!(get.body, b"secret");
}

#[tokio::test]
async fn plus_in_copy_source_is_a_space() {
    let bucket = Bucket::create().await;
    bucket.put("a b", b"space".to_vec()).await;
    bucket.put("a+b", b"plus".to_vec()).await;
    for (source, body) in [("a+b", "space"), ("a%20b", "space"), ("a%2Bb", "plus")] {
        let source = format!("{}%2F{source}", bucket.name());
        bucket
            .copy_object("copy")
            .copy_source(source)
            .send()
            .await
            .unwrap();
        assert_eq!(bucket.get("copy").await, body.as_bytes());
    }
}
