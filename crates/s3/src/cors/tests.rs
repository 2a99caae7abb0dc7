use super::*;

fn pattern(text: &str) -> Pattern {
    Pattern::new(text.to_owned()).unwrap()
}

fn rule(methods: &[CorsMethod], origins: &[&str], headers: &[&str]) -> Rule {
    Rule {
        id: None,
        allowed_headers: headers.iter().map(|text| pattern(text)).collect(),
        allowed_methods: methods.to_vec(),
        allowed_origins: origins.iter().map(|text| pattern(text)).collect(),
        expose_headers: Vec::new(),
        max_age_seconds: None,
    }
}

fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
    let pairs = pairs.iter().map(|(name, value)| {
        (
            HeaderName::from_static(name),
            HeaderValue::from_static(value),
        )
    });
    pairs.collect()
}

fn rules() -> Rules {
    Rules::new(vec![
        rule(&[CorsMethod::Get], &["*suffix", "start*end"], &[]),
        rule(&[CorsMethod::Put], &["*.put"], &["x-amz-*"]),
    ])
    .unwrap()
}

const ORIGIN: &str = "access-control-allow-origin";
const METHODS: &str = "access-control-allow-methods";

#[test]
fn first_matching_rule_determines_the_response_headers() {
    let of = |origin, method| {
        let headers = rules().preflight(origin, method, &[]).unwrap_or_default();
        let text = |name: &str| {
            headers
                .get(name)
                .map(|value| value.to_str().unwrap().to_owned())
        };
        (text(ORIGIN), text(METHODS))
    };
    let both = |origin: &str, method: &str| (Some(origin.to_owned()), Some(method.to_owned()));
    assert_eq!(of("foo.suffix", CorsMethod::Get), both("foo.suffix", "GET"));
    assert_eq!(of("startend", CorsMethod::Get), both("startend", "GET"));
    assert_eq!(of("foo.put", CorsMethod::Put), both("foo.put", "PUT"));
    assert_eq!(of("foo.suffix", CorsMethod::Put), (None, None));
    assert_eq!(of("foo.bar", CorsMethod::Get), (None, None));
}

#[test]
fn origin_that_is_not_ascii_is_returned() {
    let origin = "zürich.suffix";
    let response = rules().preflight(origin, CorsMethod::Get, &[]).unwrap();
    assert_eq!(response[ORIGIN].as_bytes(), origin.as_bytes());
}

#[test]
fn preflight_response_contains_all_settings_of_the_rule() {
    let mut one = rule(&[CorsMethod::Get, CorsMethod::Head], &["https://a"], &["*"]);
    one.expose_headers = vec!["ETag".to_owned(), "x-amz-meta-a".to_owned()];
    one.max_age_seconds = Some(60);
    let rules = Rules::new(vec![one]).unwrap();
    let response = rules
        .preflight("https://a", CorsMethod::Head, &["X-Amz-Date", "b"])
        .unwrap();
    let expected = headers(&[
        (ORIGIN, "https://a"),
        ("access-control-allow-credentials", "true"),
        (METHODS, "GET, HEAD"),
        ("access-control-expose-headers", "ETag, x-amz-meta-a"),
        ("access-control-max-age", "60"),
        ("access-control-allow-headers", "x-amz-date, b"),
        ("vary", VARY),
    ]);
    assert_eq!(response, expected);
}

#[test]
fn rule_for_all_origins_does_not_allow_credentials() {
    let rules = Rules::new(vec![rule(&[CorsMethod::Get], &["*"], &[])]).unwrap();
    let response = rules.preflight("https://a", CorsMethod::Get, &[]).unwrap();
    assert_eq!(response[ORIGIN], "*");
    assert!(!response.contains_key(header::ACCESS_CONTROL_ALLOW_CREDENTIALS));
}

#[test]
fn preflight_fails_if_a_requested_header_is_not_allowed() {
    let allowed = |headers: &[&str]| {
        let response = rules().preflight("a.put", CorsMethod::Put, headers);
        response.is_some()
    };
    assert!(allowed(&[]));
    assert!(allowed(&["X-AMZ-date"]));
    assert!(!allowed(&["x-amz-date", "content-type"]));
}

#[test]
fn malformed_preflight_is_a_bad_request_and_unmatched_one_is_forbidden() {
    let check = |rules: Option<&Rules>, pairs: &[(&'static str, &'static str)]| {
        preflight(rules, &headers(pairs), "OBJECT", Dialect::Ceph).map_err(|error| error.code())
    };
    let rules = rules();
    let origin = ("origin", "a.suffix");
    let get = ("access-control-request-method", "GET");
    let patch = ("access-control-request-method", "PATCH");
    assert_eq!(check(None, &[]), Err(Code::BadRequest));
    assert_eq!(check(Some(&rules), &[get]), Err(Code::BadRequest));
    assert_eq!(check(Some(&rules), &[origin]), Err(Code::BadRequest));
    assert_eq!(check(Some(&rules), &[origin, patch]), Err(Code::BadRequest));
    assert_eq!(check(None, &[origin, get]), Err(Code::AccessForbidden));
    let other_origin = [("origin", "a.bar"), get];
    assert_eq!(
        check(Some(&rules), &other_origin),
        Err(Code::AccessForbidden)
    );
    let header = ("access-control-request-headers", "x-amz-meta-a");
    assert_eq!(
        check(Some(&rules), &[origin, get, header]),
        Err(Code::AccessForbidden)
    );
    assert_eq!(check(Some(&rules), &[origin, get]).unwrap()[METHODS], "GET");
}

#[test]
fn requested_method_selects_the_rule() {
    let request = headers(&[
        ("origin", "a.suffix"),
        ("access-control-request-method", "GET"),
    ]);
    let rules = rules();
    assert_eq!(actual(&rules, &Method::PUT, &request)[METHODS], "GET");
    let plain = actual(&rules, &Method::GET, &headers(&[("origin", "a.suffix")]));
    assert_eq!(plain[ORIGIN], "a.suffix");
    assert!(actual(&rules, &Method::GET, &HeaderMap::new()).is_empty());
}

#[test]
fn rule_count_must_be_1_to_100() {
    let many = |count| Rules::new(vec![rule(&[CorsMethod::Get], &["*"], &[]); count]);
    assert!(many(100).is_ok());
    assert_eq!(many(0), Err(RuleCountError));
    assert_eq!(many(101), Err(RuleCountError));
}
