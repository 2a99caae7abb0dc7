//! Static websites, as visitors get them.

mod https;
mod publish;

use std::net::SocketAddr;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::ports;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::Server;

use crate::access_log;
use crate::fixture::BUCKET;

const HOST: &str = "bucket.localhost:81";
const INDEX: &str = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>";
const ERROR: &str = "<ErrorDocument><Key>error.html</Key></ErrorDocument>";

/// Server with a website whose objects contain their keys. Those below `private/` are not public.
struct Site {
    server: Server,
    root: Caller,
    address: SocketAddr,
    _scratch: Scratch,
}

impl Site {
    fn start(label: &str, settings: &[(&str, &str)]) -> Self {
        let address = ports::free();
        let text = address.to_string();
        let (scratch, server, root) = access_log::start(
            label,
            &[settings, &[("CAIRN_WEBSITE_ADDRESS", &text)]].concat(),
            "",
        );
        for key in [
            "index.html",
            "error.html",
            "a b/index.html",
            "/other.example/index.html",
            "private/index.html",
        ] {
            root.send(Request::key("PUT", BUCKET, key).body(key)).ok();
        }
        let site = Self {
            server,
            root,
            address,
            _scratch: scratch,
        };
        site.publish("s3:GetObject", "bucket/*");
        site.configure(INDEX);
        site
    }

    fn publish(&self, action: &str, resource: &str) {
        let statements = [
            statement("Allow", "s3:GetObject", "arn:aws:s3:::bucket/*"),
            statement("Allow", action, &format!("arn:aws:s3:::{resource}")),
            statement("Deny", "s3:GetObject", "arn:aws:s3:::bucket/private/*"),
        ];
        self.root.put_bucket_policy(
            BUCKET,
            &document(&statements.map(|one| one + ",'Principal':'*'")),
        );
    }

    fn put_setting(&self, bucket: &str, name: &str, text: String) -> Response {
        let put = Request::new("PUT", format!("/{bucket}")).query(name, "");
        self.root.send(
            put.header("content-md5", md5_base64(text.as_bytes()))
                .body(text),
        )
    }

    fn configure(&self, elements: &str) {
        self.put_setting(BUCKET, "website", element("WebsiteConfiguration", elements))
            .ok();
    }

    fn send(&self, request: Request) -> Response {
        Connection::connect(self.address).exchange(&request.host(HOST))
    }

    /// Compares the status and the location, or else a part of the body.
    #[track_caller]
    fn expect(&self, cases: &[(&str, u16, &str)]) {
        for (path, status, expected) in cases {
            let response = self.send(get(path));
            assert_eq!(response.status, *status, "{path}: {}", response.text());
            match response.header("location") {
                Some(location) => assert_eq!(location, *expected),
                None => assert!(
                    response.text().contains(expected),
                    "{path}: {}",
                    response.text()
                ),
            }
            let head = self.send(Request::new("HEAD", *path));
            assert_eq!(
                (head.status, head.header("location")),
                (*status, response.header("location"))
            );
        }
    }
}

fn get(path: &str) -> Request {
    Request::new("GET", path)
}

fn element(name: &str, content: &str) -> String {
    format!("<{name}>{content}</{name}>")
}

/// Returns a configuration with rules, given as conditions and redirects of the form `Name=value Name=value`.
fn with_rules(rules: &[(&str, &str)]) -> String {
    let group = |name, fields: &str| {
        let fields = fields.split(' ').filter_map(|field| field.split_once('='));
        element(
            name,
            &fields
                .map(|(name, value)| element(name, value))
                .collect::<String>(),
        )
    };
    let rules = rules.iter().map(|(condition, redirect)| {
        element(
            "RoutingRule",
            &(group("Condition", condition) + &group("Redirect", redirect)),
        )
    });
    INDEX.to_owned() + &element("RoutingRules", &rules.collect::<String>())
}

#[test]
fn folders_errors_and_conditions_follow_each_change_of_the_settings() {
    let site = Site::start("website-pages", &[]);
    site.expect(&[
        ("/", 200, "index.html"),
        ("/a%20b/", 200, "a b/index.html"),
        ("/a%20b?x=1", 302, "/a%20b/?x=1"),
        ("//other.example", 302, "/.//other.example/"),
        ("/missing", 404, "<li>Code: NoSuchKey</li>"),
        ("/missing", 404, "<li>HostId: "),
        ("/private", 404, "NoSuchKey"),
        ("/private/missing", 403, "<li>Code: AccessDenied</li>"),
        ("/private/", 403, "<li>Key: private/index.html</li>"),
        ("/%ff", 400, "InvalidURI"),
        (&"/k".repeat(600), 400, "KeyTooLongError"),
    ]);
    site.publish("s3:ListBucket", "bucket");
    site.expect(&[(
        "/%3Cscript%3E/",
        404,
        "<li>Key: &lt;script&gt;/index.html</li>",
    )]);
    site.configure(&format!("{INDEX}{ERROR}"));
    site.expect(&[
        ("/missing", 404, "error.html"),
        ("/private/", 403, "error.html"),
    ]);
    for (path, status, body) in [("/", 206, "ind"), ("/missing", 404, "error.html")] {
        let part = site.send(get(path).header("range", "bytes=0-2"));
        assert_eq!((part.status, part.text().as_str()), (status, body));
    }
    let page = site.send(get("/error.html"));
    let conditional = |path| {
        site.send(get(path).header("if-none-match", page.header("etag").unwrap()))
            .status
    };
    assert_eq!(
        ["/error.html", "/missing", "/"].map(conditional),
        [304, 404, 200]
    );
    site.configure(&format!(
        "{INDEX}{}",
        ERROR.replace("error", "private/index")
    ));
    site.expect(&[("/missing", 404, "Custom Error Document")]);
    site.root
        .send(Request::new("DELETE", "/bucket").query("website", ""))
        .ok();
    site.expect(&[("/", 404, "NoSuchWebsiteConfiguration")]);
    site.configure(INDEX);
    site.expect(&[("/?from=mail", 200, "index.html")]);
    assert!(access_log::log_with(&site.root, "/?from=mail").contains("WEBSITE.GET.OBJECT missing"));
    let labels = [("operation", "Website"), ("status", "206")];
    assert_eq!(
        site.server
            .scrape()
            .count("cairn_http_requests_total", &labels),
        1
    );
}

#[test]
fn status_of_a_page_that_is_not_served_depends_only_on_its_key() {
    let site = Site::start("website-missing", &[]);
    let tagged = Request::key("PUT", BUCKET, "open/draft").header("x-amz-tagging", "state=draft");
    site.root.send(tagged).ok();
    let on_open = |effect| {
        statement(effect, "s3:GetObject", "arn:aws:s3:::bucket/open/*") + ",'Principal':'*'"
    };
    let if_draft = ",'Condition':{'StringEquals':{'s3:ExistingObjectTag/state':'draft'}}";
    let policy = document(&[on_open("Allow"), on_open("Deny") + if_draft]);
    site.root.put_bucket_policy(BUCKET, &policy);
    site.expect(&[
        ("/open/missing", 404, "NoSuchKey"),
        ("/open/draft", 404, "NoSuchKey"),
        ("/missing", 403, "AccessDenied"),
        ("/error.html", 403, "AccessDenied"),
        ("/private", 403, "AccessDenied"),
    ]);
    site.configure(&with_rules(&[
        ("HttpErrorCodeReturnedEquals=403", "ReplaceKeyWith=login"),
        ("HttpErrorCodeReturnedEquals=404", "ReplaceKeyWith=search"),
    ]));
    site.expect(&[
        ("/open/missing", 301, "http://bucket.localhost:81/search"),
        ("/missing", 301, "http://bucket.localhost:81/login"),
    ]);
}

#[test]
fn redirects_apply_in_their_order() {
    let site = Site::start("website-redirects", &[]);
    for key in ["moved", "old/moved", "private/moved"] {
        site.root
            .send(
                Request::key("PUT", BUCKET, key)
                    .header("x-amz-website-redirect-location", "/new?a=b"),
            )
            .ok();
    }
    assert!(
        site.server
            .admin(&["key", "create", "pay"])
            .status
            .success()
    );
    let sealed = Request::key("PUT", BUCKET, "sealed")
        .header("x-amz-website-redirect-location", "/secret")
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "pay");
    site.root.send(sealed).ok();
    site.expect(&[
        ("/moved", 301, "/new?a=b"),
        ("/sealed", 404, "NoSuchKey"),
        ("/private/moved", 403, "AccessDenied"),
    ]);
    assert_eq!(
        site.send(get("/moved").header("range", "bytes=9-")).status,
        301
    );
    site.configure(&with_rules(&[
        ("KeyPrefixEquals=old/", "ReplaceKeyPrefixWith="),
        (
            "KeyPrefixEquals=index",
            "Protocol=https HttpRedirectCode=307",
        ),
        (
            "KeyPrefixEquals=app/ HttpErrorCodeReturnedEquals=403",
            "HostName=example.com/ ReplaceKeyPrefixWith=#!/",
        ),
        (
            "KeyPrefixEquals=peek/",
            "HttpRedirectCode=200 ReplaceKeyPrefixWith=private/",
        ),
        (
            "HttpErrorCodeReturnedEquals=404",
            "HttpRedirectCode=200 ReplaceKeyWith=index.html",
        ),
    ]));
    site.expect(&[
        ("/old/moved?x", 301, "http://bucket.localhost:81/moved?x"),
        (
            "/old/%0D%0A%3F",
            301,
            "http://bucket.localhost:81/%0D%0A%3F",
        ),
        ("/index.html", 307, "https://bucket.localhost/index.html"),
        ("/", 200, "index.html"),
        ("/app/x?y", 301, "http://example.com/#!/x"),
        ("/peek/", 403, "AccessDenied"),
        ("/users/7", 200, "index.html"),
        ("/error.html", 200, "error.html"),
    ]);
    for host in ["a.example", "b.example"] {
        site.configure(&element(
            "RedirectAllRequestsTo",
            &element("HostName", host),
        ));
        site.expect(&[("/old/x?y", 301, &format!("http://{host}/old/x?y"))]);
    }
}

#[test]
fn listener_serves_no_api_and_accepts_no_credentials() {
    let site = Site::start(
        "website-only",
        &[("CAIRN_CONSOLE_PUBLIC_URL", "https://admin.example/console/")],
    );
    site.publish("s3:*", "bucket/*");
    site.expect(&[
        ("/?list-type=2", 200, "index.html"),
        (
            "/error.html?acl&versionId=x&X-Amz-Signature=%",
            200,
            "error.html",
        ),
        ("/minio/health/live", 404, "NoSuchKey"),
    ]);
    assert_ne!(
        site.send(get("/?response-content-type=a/b"))
            .header("content-type"),
        Some("a/b")
    );
    for method in ["PUT", "POST", "DELETE"] {
        assert_eq!(site.send(Request::new(method, "/index.html")).status, 405);
    }
    let rule = element(
        "CORSRule",
        "<AllowedMethod>GET</AllowedMethod><AllowedOrigin>http://a.example</AllowedOrigin>",
    );
    site.put_setting(BUCKET, "cors", element("CORSConfiguration", &rule))
        .ok();
    for request in [
        get("/"),
        get("/missing"),
        Request::new("OPTIONS", "/").header("access-control-request-method", "GET"),
    ] {
        let response = site.send(request.header("origin", "http://a.example"));
        assert_eq!(
            response.header("access-control-allow-origin"),
            Some("http://a.example")
        );
    }
    site.root
        .send(Request::new("DELETE", "/bucket").query("policy", ""))
        .ok();
    assert_eq!(
        site.send(get("/index.html").signed(&site.server.signer(), HOST))
            .status,
        403
    );
    for bucket in ["www.example", "admin.example"] {
        site.root
            .send(Request::new("PUT", format!("/{bucket}")))
            .ok();
        let all = element("RedirectAllRequestsTo", "<HostName>example.com</HostName>");
        site.put_setting(bucket, "website", element("WebsiteConfiguration", &all))
            .ok();
    }
    for (host, status) in [
        ("WWW.example.:80", 301),
        ("www.example.localhost", 301),
        ("admin.example", 403),
        ("127.0.0.1", 404),
        ("none.localhost", 404),
    ] {
        assert_eq!(
            site.send(get("/").header("host", host)).status,
            status,
            "{host}"
        );
    }
}

#[test]
fn invalid_configurations_leave_the_stored_one() {
    let site = Site::start("website-invalid", &[]);
    let rule = |redirect| with_rules(&[("KeyPrefixEquals=a", redirect)]);
    for (elements, message) in [
        (ERROR.to_owned(), "Suffix must be provided"),
        (INDEX.replace("index", "a/index"), "not well formed"),
        (INDEX.replace("index", &"i".repeat(1024)), "at most 1024"),
        (format!("{INDEX}<RedirectAllRequestsTo/>"), "in conjunction"),
        (with_rules(&[]), "MalformedXML"),
        (
            with_rules(&[("", "Protocol=http")]),
            "Condition cannot be empty",
        ),
        (
            with_rules(&[("HttpErrorCodeReturnedEquals=200", "Protocol=http")]),
            "4XX or 5XX",
        ),
        (
            with_rules(&[("KeyPrefixEquals=a", "Protocol=http"); 51]),
            "limited to 50",
        ),
        (rule(""), "Redirect cannot be empty"),
        (
            rule("HttpRedirectCode=200 ReplaceKeyWith=/a"),
            "leading slash",
        ),
        (rule("Protocol=ftp"), "Invalid protocol"),
        (rule("HostName=https://example.com"), "without a protocol"),
        (rule("HttpRedirectCode=300"), "except 300"),
        (rule("ReplaceKeyWith=a ReplaceKeyPrefixWith=b"), "not both"),
        (
            rule("HttpRedirectCode=200 HostName=a ReplaceKeyWith=a"),
            "neither HostName",
        ),
    ] {
        let response = site.put_setting(
            BUCKET,
            "website",
            element("WebsiteConfiguration", &elements),
        );
        assert!(
            response.status == 400 && response.text().contains(message),
            "{elements}: {}",
            response.text()
        );
    }
    assert!(
        site.root
            .send(get("/bucket").query("website", ""))
            .text()
            .contains(INDEX)
    );
}
