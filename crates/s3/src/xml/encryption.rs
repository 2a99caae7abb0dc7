//! `ServerSideEncryptionConfiguration` documents.

use cairn_types::encryption::{EncryptionMode, KmsParameters};

use crate::code::Code;
use crate::encryption::{AES256, AWS_KMS, AWS_KMS_DSSE, BucketEncryption, parse_key_id};
use crate::error::S3Error;
use crate::xml::reader::{Element, Malformed, invalid_text};
use crate::xml::writer::XmlWriter;

const ROOT: &str = "ServerSideEncryptionConfiguration";
const DEFAULT: &str = "ApplyServerSideEncryptionByDefault";
const ALGORITHM: &str = "SSEAlgorithm";
const KEY_ID: &str = "KMSMasterKeyID";
const BUCKET_KEY: &str = "BucketKeyEnabled";
const BLOCKED: &str = "BlockedEncryptionTypes";
const BLOCKED_TYPE: &str = "EncryptionType";

/// Number of elements in a document that has all optional ones.
const ELEMENT_LIMIT: usize = 8;

/// Parses the configuration, which has exactly one rule. As in S3, the KMS key need not exist.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument` for a malformed or superfluous key id,
/// `NotImplemented` for dual-layer encryption.
pub fn parse_encryption(document: &[u8]) -> Result<BucketEncryption, S3Error> {
    let root = Element::parse_body(document, ROOT, ELEMENT_LIMIT)?;
    root.children(&["Rule"])?;
    let rule = root.required_child("Rule")?;
    if rule.children(&[DEFAULT, BUCKET_KEY, BLOCKED])?.is_empty() {
        return Err(Malformed.into());
    }
    let bucket_key = rule.optional(BUCKET_KEY)?.map_or("false", str::trim);
    let default = rule.optional_child(DEFAULT)?;
    let blocked = rule.optional_child(BLOCKED)?;
    Ok(BucketEncryption {
        default: default.map(parse_default).transpose()?,
        is_bucket_key_enabled: (bucket_key.to_ascii_lowercase().parse())
            .map_err(|_| invalid_text(BUCKET_KEY, bucket_key, "true or false"))?,
        blocks_customer_keys: blocked.map_or(Ok(None), parse_blocked)?,
    })
}

/// Returns the document of a configuration.
pub fn write_encryption(configuration: &BucketEncryption) -> String {
    let mut xml = XmlWriter::with_root(ROOT);
    xml.open("Rule");
    if let Some(mode) = &configuration.default {
        xml.open(DEFAULT);
        if let EncryptionMode::Kms(KmsParameters { key_id, .. }) = mode {
            xml.text(ALGORITHM, AWS_KMS);
            xml.optional_text(KEY_ID, Some(key_id.as_str()).filter(|id| !id.is_empty()));
        } else {
            xml.text(ALGORITHM, AES256);
        }
        xml.close(DEFAULT);
    }
    xml.value(BUCKET_KEY, &configuration.is_bucket_key_enabled);
    if let Some(is_blocked) = configuration.blocks_customer_keys {
        xml.open(BLOCKED);
        xml.text(BLOCKED_TYPE, if is_blocked { "SSE-C" } else { "NONE" });
        xml.close(BLOCKED);
    }
    xml.close("Rule");
    xml.finish()
}

fn parse_default(default: &Element) -> Result<EncryptionMode, S3Error> {
    default.children(&[ALGORITHM, KEY_ID])?;
    let key_id = default.optional(KEY_ID)?.map_or("", str::trim);
    match (default.required(ALGORITHM)?.trim(), key_id) {
        (AES256, "") => Ok(EncryptionMode::S3),
        (AES256, _) => Err(S3Error::with_message(
            Code::InvalidArgument,
            "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse",
        )
        .detail("ArgumentName", DEFAULT)),
        (AWS_KMS, "") => Ok(EncryptionMode::Kms(KmsParameters::default())),
        (AWS_KMS, _) => Ok(EncryptionMode::Kms(KmsParameters {
            key_id: parse_key_id(KEY_ID, key_id)?,
            ..KmsParameters::default()
        })),
        (AWS_KMS_DSSE, _) => Err(S3Error::with_message(
            Code::NotImplemented,
            "Dual-layer encryption (aws:kms:dsse) is not implemented",
        )),
        (other, _) => Err(invalid_text(ALGORITHM, other, "AES256 or aws:kms")),
    }
}

fn parse_blocked(blocked: &Element) -> Result<Option<bool>, S3Error> {
    blocked.children(&[BLOCKED_TYPE])?;
    match blocked.optional(BLOCKED_TYPE)?.map(str::trim) {
        None => Ok(None),
        Some("SSE-C") => Ok(Some(true)),
        Some("NONE") => Ok(Some(false)),
        Some(other) => Err(invalid_text(BLOCKED_TYPE, other, "SSE-C or NONE")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_configuration_survives_its_document() {
        let kms = |id: &str| {
            Some(EncryptionMode::Kms(KmsParameters {
                key_id: id.to_owned(),
                ..KmsParameters::default()
            }))
        };
        for default in [None, Some(EncryptionMode::S3), kms(""), kms("alias/a&b")] {
            for blocks_customer_keys in [None, Some(false), Some(true)] {
                let configuration = BucketEncryption {
                    default: default.clone(),
                    is_bucket_key_enabled: blocks_customer_keys.is_some(),
                    blocks_customer_keys,
                };
                let document = write_encryption(&configuration);
                assert_eq!(parse_encryption(document.as_bytes()), Ok(configuration));
            }
        }
    }
}
