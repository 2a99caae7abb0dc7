//! Bodies in aws-chunked encoding. However a body is split, it decodes to the same data or fails with the
//! same error.

#![no_main]

use cairn_fuzz::{NOW, PiecewiseBody, SplitInput, look_up_credential, parse_head, poll_ready};
use cairn_s3::auth::Authenticator;
use cairn_s3::body::{BodyDeclaration, ChunkDecoder, ChunkError, ChunkEvent, VerifiedBody};
use cairn_s3::dialect::Dialect;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((flags, rest)) = input.split_first() else {
        return;
    };
    let Some(input_body) = SplitInput::parse(rest) else {
        return;
    };
    let signed = flags & 1 != 0;
    let trailing = flags & 2 != 0;
    let decode = |pieces| decode(ChunkDecoder::new(signed, trailing), pieces);
    assert_eq!(decode(input_body.whole()), decode(input_body.pieces()));

    let len = u64::from(*flags >> 2);
    assert_eq!(
        verify(input_body.whole(), len),
        verify(input_body.pieces(), len)
    );
});

/// Decodes a body. Returns the non-data events, the concatenated data, whether the body was complete, and the
/// error, if any.
fn decode(
    mut decoder: ChunkDecoder,
    pieces: PiecewiseBody,
) -> (Vec<ChunkEvent>, Vec<u8>, bool, Option<ChunkError>) {
    let mut events = Vec::new();
    let mut data = Vec::new();
    for mut piece in pieces {
        loop {
            match decoder.next(&mut piece) {
                Ok(Some(ChunkEvent::Data(more))) => {
                    assert!(!more.is_empty());
                    data.extend(more);
                }
                Ok(Some(event)) => events.push(event),
                Ok(None) => break,
                Err(error) => return (events, data, false, Some(error)),
            }
        }
        assert!(piece.is_empty(), "the decoder did not consume all input");
    }
    (events, data, decoder.is_complete(), None)
}

/// Reads an unsigned body and verifies its trailing checksum. Returns the content and the error, if any.
fn verify(pieces: PiecewiseBody, len: u64) -> (Vec<u8>, Option<String>) {
    let text = format!(
        "PUT /bucket/key\nhost:h\nx-amz-content-sha256:STREAMING-UNSIGNED-PAYLOAD-TRAILER\n\
         x-amz-trailer:x-amz-checksum-crc32\nx-amz-decoded-content-length:{len}"
    );
    let parts = parse_head(&text).expect("a valid request head");
    let query = Query::parse(parts.uri.query()).expect("no query");
    let verified = Authenticator::new("us-east-1", false)
        .verify(&parts, &query, NOW, look_up_credential)
        .expect("an anonymous request");
    let declaration = BodyDeclaration::parse(
        Operation::PutObject,
        &parts.headers,
        &verified,
        Dialect::Aws,
    )
    .expect("a valid declaration");
    let mut body = VerifiedBody::new(pieces, declaration, &verified, None);
    let mut content = Vec::new();
    loop {
        match poll_ready(body.next()) {
            Ok(Some(piece)) => content.extend(piece),
            Ok(None) => {
                assert_eq!(content.len() as u64, len);
                assert!(body.checksum().is_some(), "no checksum was verified");
                return (content, None);
            }
            // Content received before an error must not be used.
            Err(error) => return (Vec::new(), Some(format!("{error:?}"))),
        }
    }
}
