//! Headers with which a version with SSE-C travels between Cairns, neither of which has the customer's key.
//!
//! The bodies of such a request and of its response are the bytes as they are stored. `Content-MD5` and `Range`
//! refer to those bytes. The request also names the algorithm of SSE-C: policies see the encryption by that header,
//! and a server without this extension rejects the request for the missing key.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use cairn_types::encryption::Encryption;
use http::{HeaderMap, HeaderName};

use super::replica::{field, invalid};
use crate::checksum;
use crate::encryption::AES256;
use crate::error::S3Error;
use crate::output::set;

const KEY: &str = "x-amz-cairn-replica-sealed-key";
const CHECKSUM: &str = "x-amz-cairn-replica-checksum";
const DEFAULT_CHECKSUM: &str = "x-amz-cairn-replica-default-checksum";
const ALGORITHM: &str = "x-amz-server-side-encryption-customer-algorithm";

/// Start of the envelope for a customer's key. Any other envelope would name a key of the receiver.
const KEY_START: [u8; 5] = [3, 0, 0, 0, 0];

/// Attributes of an encrypted body that the receiver cannot derive from its bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SealedHeaders {
    /// Data key, sealed by the customer's key.
    pub key: Bytes,
    /// Checksum of the clear text.
    pub checksum: Option<Checksum>,
    /// Contribution of a part to the checksum of an upload without an algorithm.
    pub default_checksum: Option<Checksum>,
}

impl SealedHeaders {
    /// Parses the headers, and removes the algorithm, so that the rest parses as an ordinary request.
    ///
    /// # Errors
    /// `InvalidArgument` for a missing or malformed value, and for any other header of encryption.
    pub fn take(headers: &mut HeaderMap) -> Result<Self, S3Error> {
        let algorithm = field(headers, ALGORITHM, |text| (text == AES256).then_some(()))?;
        headers.remove(ALGORITHM);
        let is_encryption =
            |name: &HeaderName| name.as_str().starts_with("x-amz-server-side-encryption");
        if algorithm.is_none() || headers.keys().any(is_encryption) {
            return Err(invalid(ALGORITHM, ""));
        }
        let key = field(headers, KEY, |text| BASE64_STANDARD.decode(text).ok())?;
        let key = key.filter(|key| {
            key.starts_with(&KEY_START) && key.len() <= Encryption::SEALED_KEY_LEN_MAX
        });
        Ok(Self {
            key: key.ok_or_else(|| invalid(KEY, ""))?.into(),
            checksum: field(headers, CHECKSUM, |text| {
                let (name, value) = text.split_once(':')?;
                checksum::decode(ChecksumAlgorithm::parse(name)?, value)
            })?,
            default_checksum: field(headers, DEFAULT_CHECKSUM, |text| {
                checksum::decode(ChecksumAlgorithm::DEFAULT, text)
            })?,
        })
    }

    /// Adds the headers to a request.
    pub fn write(&self, headers: &mut HeaderMap) {
        let mut add = |name, text: &str| set(headers, HeaderName::from_static(name), text);
        add(ALGORITHM, AES256);
        add(KEY, &BASE64_STANDARD.encode(&self.key));
        if let Some(sum) = &self.checksum {
            let name = sum.algorithm().name();
            let value = checksum::encode(sum);
            add(CHECKSUM, &format!("{name}:{value}"));
        }
        if let Some(sum) = &self.default_checksum {
            add(DEFAULT_CHECKSUM, &checksum::encode(sum));
        }
    }
}

/// Whether a request has [`SealedHeaders`], which may be malformed.
pub fn is_sealed_request(headers: &HeaderMap) -> bool {
    headers.contains_key(KEY)
}
