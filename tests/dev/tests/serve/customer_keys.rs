//! A server for real data takes the keys of SSE-C only over TLS or from its own machine.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;

use super::serve;
use crate::fixture::BUCKET;

/// Returns an upload with SSE-C, as a trusted proxy on this machine reports it.
fn upload(client: &str, protocol: &str) -> Request {
    let key = [7; 32];
    let name = |end| format!("x-amz-server-side-encryption-customer-{end}");
    Request::key("PUT", BUCKET, "key")
        .header("x-forwarded-for", client)
        .header("x-forwarded-proto", protocol)
        .header(&name("algorithm"), "AES256")
        .header(&name("key"), BASE64_STANDARD.encode(key))
        .header(&name("key-md5"), md5_base64(&key))
}

#[test]
fn key_from_another_machine_needs_tls_unless_a_setting_allows_more() {
    for (variables, status) in [
        (&[][..], 400),
        (&[("CAIRN_S3_ALLOW_SSE_C_WITHOUT_TLS", "true")], 200),
    ] {
        let (_scratch, mut options) = serve(1);
        for (name, value) in variables {
            options = options.env(name, value);
        }
        let server = Server::start(&options.env("CAIRN_S3_TRUSTED_PROXIES", "127.0.0.0/8"));
        let root = server.root();
        root.send(Request::new("PUT", format!("/{BUCKET}"))).ok();
        root.send(upload("192.0.2.7", "https")).ok();
        root.send(upload("", "http").without("x-forwarded-for"))
            .ok();
        assert_eq!(root.send(upload("192.0.2.7", "http")).status, status);
    }
}
