//! Forms that browsers post. Fields and file do not depend on how the body is split. No field values cause a
//! panic.

#![no_main]

use std::future::poll_fn;
use std::pin::Pin;

use bytes::Bytes;
use cairn_fuzz::{NOW, PiecewiseBody, SplitInput, look_up_credential, poll_ready};
use cairn_s3::auth::Authenticator;
use cairn_s3::body::BodyDeclaration;
use cairn_s3::dialect::Dialect;
use cairn_s3::form::{Fields, PostPolicy, PostUpload, boundary, read_form};
use cairn_s3::route::Addressing;
use http_body::Body;
use libfuzzer_sys::fuzz_target;

/// Boundary of most inputs; other inputs contain their boundary in a line before the form.
const DEFAULT_BOUNDARY: &str = "B";

fuzz_target!(|input: &[u8]| {
    let Some((flags, rest)) = input.split_first() else {
        return;
    };
    let Some(mut input_body) = SplitInput::parse(rest) else {
        return;
    };
    let mut delimiter = DEFAULT_BOUNDARY.to_owned();
    if flags & 1 != 0 {
        let line = input_body.bytes.iter().position(|byte| *byte == b'\n');
        let line: Bytes = line
            .map(|end| input_body.bytes.split_to(end))
            .unwrap_or_default();
        match boundary(&String::from_utf8_lossy(&line)) {
            Ok(own) => delimiter = own,
            Err(_) => return,
        }
    }
    let whole = read(input_body.whole(), &delimiter);
    assert_eq!(whole, read(input_body.pieces(), &delimiter));
    if let Ok((fields, _)) = whole {
        parse_fields(&fields);
    }
});

/// Returns the fields and the file of a form, or the error.
fn read(pieces: PiecewiseBody, boundary: &str) -> Result<(Fields, Vec<u8>), String> {
    let read = poll_ready(read_form(pieces, boundary));
    let (fields, mut file) = read.map_err(|error| format!("{error:?}"))?;
    let mut content = Vec::new();
    while let Some(frame) = poll_ready(poll_fn(|context| Pin::new(&mut file).poll_frame(context))) {
        let frame = frame.map_err(|error| format!("{error:?}"))?;
        content.extend(frame.into_data().unwrap_or_default());
    }
    Ok((fields, content))
}

fn parse_fields(fields: &Fields) {
    let authenticator = Authenticator::new("us-east-1", true);
    let authenticator = authenticator.with_version_two(Addressing::new(["h".to_owned()]));
    let verified = authenticator.parse_form_claim(fields).and_then(|claim| {
        let credential = claim.access_key().and_then(look_up_credential);
        authenticator.verify_form_claim(&claim, credential)
    });
    if let Some(policy) = fields.get("policy")
        && let Ok(policy) = PostPolicy::parse(policy)
    {
        drop(policy.check(fields, "bucket", NOW));
    }
    if let (Ok(upload), Ok(verified)) = (PostUpload::parse(fields, Dialect::Aws), verified) {
        drop(BodyDeclaration::of_form(
            &upload.headers,
            &verified,
            Dialect::Aws,
        ));
    }
}
