//! All XML documents that clients send; the first input byte selects the kind. Documents of some kinds are
//! also written and parsed again, and must stay the same.

#![no_main]

use std::fmt::Debug;

use cairn_lifecycle::Configuration;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::S3Error;
use cairn_s3::xml::access_control::parse_access_control;
use cairn_s3::xml::bucket_logging::parse_logging;
use cairn_s3::xml::complete_upload::parse_complete;
use cairn_s3::xml::cors::{parse_cors, write_cors};
use cairn_s3::xml::create_bucket::parse_create_bucket;
use cairn_s3::xml::delete_objects::parse_delete;
use cairn_s3::xml::encryption::{parse_encryption, write_encryption};
use cairn_s3::xml::lifecycle::{parse_lifecycle, write_lifecycle};
use cairn_s3::xml::lock::{
    parse_legal_hold, parse_object_lock, parse_retention, write_legal_hold, write_retention,
};
use cairn_s3::xml::metrics::{parse_metrics, write_metrics};
use cairn_s3::xml::notification::{parse_notification, write_notification};
use cairn_s3::xml::ownership_controls::{parse_ownership_controls, write_ownership_controls};
use cairn_s3::xml::public_access_block::{parse_public_access_block, write_public_access_block};
use cairn_s3::xml::replication::{parse_replication, write_replication};
use cairn_s3::xml::restore::parse_restore;
use cairn_s3::xml::switches::{
    parse_accelerate, parse_request_payment, write_accelerate, write_request_payment,
};
use cairn_s3::xml::tagging::{parse_tagging, write_tagging};
use cairn_s3::xml::versioning::parse_versioning;
use cairn_types::tag::Tags;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((kind, document)) = input.split_first() else {
        return;
    };
    match kind % 19 {
        0 => drop(parse_access_control(document)),
        1 => drop(parse_logging(document)),
        2 => drop(parse_complete(document)),
        3 => check_round_trip(document, parse_cors, write_cors),
        4 => drop(parse_create_bucket(document)),
        5 => drop(parse_delete(document)),
        6 => drop(parse_object_lock(document)),
        7 => {
            let read = |document: &[u8]| parse_retention(document)?.ok_or_else(missing_value);
            check_round_trip(document, read, |retention| write_retention(*retention));
        }
        8 => check_round_trip(document, parse_legal_hold, |hold| write_legal_hold(*hold)),
        9 => check_round_trip(document, parse_ownership_controls, |ownership| {
            write_ownership_controls(*ownership)
        }),
        10 => check_round_trip(document, parse_public_access_block, |block| {
            write_public_access_block(*block)
        }),
        11 => {
            check_round_trip(document, parse_request_payment, |payer| {
                write_request_payment(*payer)
            });
            check_round_trip(document, parse_accelerate, |acceleration| {
                write_accelerate(Some(*acceleration))
            });
        }
        12 => {
            let read = |document: &[u8]| {
                Tags::of_object(parse_tagging(document)?).map_err(|_| missing_value())
            };
            check_round_trip(document, read, write_tagging);
        }
        13 => {
            drop(parse_versioning(document));
            check_round_trip(document, parse_metrics, write_metrics);
        }
        14 => check_round_trip(document, parse_encryption, write_encryption),
        15 => drop(parse_restore(document)),
        16 => check_lifecycle(document),
        17 => check_round_trip(document, parse_replication, write_replication),
        _ => check_round_trip(document, parse_notification, |rules| {
            write_notification(rules)
        }),
    }
});

/// Checks in both dialects that lifecycle rules stay the same as XML and in their stored form.
fn check_lifecycle(document: &[u8]) {
    for dialect in [Dialect::Aws, Dialect::Ceph] {
        let read = |document: &[u8]| parse_lifecycle(document, None, dialect, 1);
        check_round_trip(document, read, write_lifecycle);
        if let Ok(rules) = read(document) {
            let stored = rules.to_document().expect("the parser checks the length");
            assert_eq!(Configuration::from_document(&stored).ok(), Some(rules));
        }
    }
}

/// Parses a document; if it is valid, writes it, parses the result and compares both.
fn check_round_trip<Parsed: Debug + PartialEq>(
    document: &[u8],
    read: impl Fn(&[u8]) -> Result<Parsed, S3Error>,
    write: impl Fn(&Parsed) -> String,
) {
    if let Ok(parsed) = read(document) {
        let written = write(&parsed);
        let again = read(written.as_bytes());
        let again = again.unwrap_or_else(|error| panic!("{written}: {error:?}"));
        assert_eq!(parsed, again, "{written}");
    }
}

/// Error for a document that can be parsed, but contains no value that could be written again.
fn missing_value() -> S3Error {
    S3Error::new(cairn_s3::code::Code::MalformedXML)
}
