//! Distinguishes the requests of IAM and STS from those of S3.

use cairn_identity_api::Service;
use cairn_s3::route::Addressing;
use http::request::Parts;
use http::{HeaderName, Method, header};

const FORM_TYPE: &str = "application/x-www-form-urlencoded";

/// Whether a request names no bucket, and has a form or the parameter `Action`, or is the preflight request of
/// a POST. No operation of S3 looks like that.
pub(crate) fn is_query_request(parts: &Parts, addressing: &Addressing) -> bool {
    if parts.uri.path() != "/" || !addressing.is_path_style(parts) {
        return false;
    }
    let mut parameters = parts.uri.query().unwrap_or_default().split('&');
    let has_action = parameters.any(|parameter| parameter.starts_with("Action="));
    let media_type = header_text(parts, header::CONTENT_TYPE).split(';').next();
    let has_form = media_type.is_some_and(|name| name.trim().eq_ignore_ascii_case(FORM_TYPE));
    match parts.method {
        Method::GET => has_action,
        Method::POST => has_action || has_form,
        Method::OPTIONS => header_text(parts, header::ACCESS_CONTROL_REQUEST_METHOD) == "POST",
        _ => false,
    }
}

/// Returns the service for the XML namespace of an error that occurs before the action is known.
pub(crate) fn presumed_service(parts: &Parts) -> Service {
    let authorization = header_text(parts, header::AUTHORIZATION);
    [Service::Iam, Service::Sns]
        .into_iter()
        .find(|service| authorization.contains(&format!("/{}/aws4_request", service.name())))
        .unwrap_or(Service::Sts)
}

fn header_text(parts: &Parts, name: HeaderName) -> &str {
    let value = parts.headers.get(name);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_buckets_stay_with_s3() {
        let addressing = Addressing::new(["s3.example".to_owned()]);
        for (method, host, target, content_type, expected) in [
            ("POST", "s3.example", "/", FORM_TYPE, true),
            ("POST", "s3.example", "/?Version=1&Action=A", "", true),
            ("GET", "s3.example", "/?Action=A", "", true),
            ("GET", "s3.example", "/?prefix=Action=A", FORM_TYPE, false),
            ("POST", "s3.example", "/bucket?Action=A", FORM_TYPE, false),
            ("POST", "bucket.s3.example", "/?delete", FORM_TYPE, false),
            ("PUT", "s3.example", "/?Action=A", FORM_TYPE, false),
        ] {
            let request = http::Request::builder().method(method).uri(target);
            let request = request
                .header("host", host)
                .header("content-type", content_type);
            let (parts, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(is_query_request(&parts, &addressing), expected, "{parts:?}");
        }
    }
}
