//! `RenameObject`.

use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::RenameToken;
use cairn_types::object::ObjectVersion;
use http::HeaderMap;
use sha2::{Digest, Sha256};

use super::conditions::ReadConditions;
use super::copy::CopySource;
use super::request::Request;
use crate::error::S3Error;
use crate::route::parse_key;
use crate::uri::{self, Plus};

const SOURCE: &str = "x-amz-rename-source";
const TOKEN: &str = "x-amz-client-token";
const TOKEN_LEN_MAX: usize = 64;

/// Header with the source, followed by the conditions in the order of `TARGET_CONDITIONS`.
pub(crate) const RENAME_SOURCE_HEADERS: [&str; 5] = [
    SOURCE,
    "x-amz-rename-source-if-match",
    "x-amz-rename-source-if-none-match",
    "x-amz-rename-source-if-modified-since",
    "x-amz-rename-source-if-unmodified-since",
];

const TARGET_CONDITIONS: [&str; 4] = [
    "if-match",
    "if-none-match",
    "if-modified-since",
    "if-unmodified-since",
];

/// Input of `RenameObject`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenameObjectInput {
    /// New key.
    pub key: ObjectKey,
    /// Object to rename: a current version in the request's bucket.
    pub source: CopySource,
    /// Keys that the source names if its leading slash or bucket name is part of the key.
    pub other_readings: Vec<ObjectKey>,
    target_conditions: ReadConditions,
    client_token: Option<String>,
}

impl RenameObjectInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a missing source, a malformed date or token, or a version id.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        request.refuse_version()?;
        let (bucket, key) = request.object()?;
        let client_token = request.header(TOKEN)?;
        if let Some(token) = &client_token
            && !((1..=TOKEN_LEN_MAX).contains(&token.len())
                && token.bytes().all(|byte| byte.is_ascii_graphic()))
        {
            let message = "The client token must have 1 to 64 visible ASCII characters";
            return Err(S3Error::invalid_argument(TOKEN, token, message));
        }
        let [_, source_conditions @ ..] = RENAME_SOURCE_HEADERS;
        let (from, other_readings) = source_key(request, &bucket)?;
        Ok(Self {
            key,
            other_readings,
            source: CopySource {
                key: from,
                bucket,
                version: None,
                conditions: ReadConditions::parse_rename(request.headers(), source_conditions)?,
                customer_key: None,
            },
            target_conditions: ReadConditions::parse_rename(request.headers(), TARGET_CONDITIONS)?,
            client_token,
        })
    }

    /// Whether the request has a condition on the new key.
    pub fn has_target_conditions(&self) -> bool {
        self.target_conditions != ReadConditions::default()
    }

    /// Checks all conditions. `target` is the object that the rename would replace.
    ///
    /// # Errors
    /// `PreconditionFailed` with the name of the condition; `NoSuchKey` for `If-Match` without a target.
    pub fn check_conditions(
        &self,
        source: &ObjectVersion,
        target: Option<&ObjectVersion>,
    ) -> Result<(), S3Error> {
        self.source
            .conditions
            .check_rename("x-amz-rename-source-", Some(source))?;
        self.target_conditions.check_rename("", target)
    }

    /// Returns the hashes of the client token and of the parameters. Tokens with different `scope` are unrelated.
    pub fn token(&self, scope: &str, headers: &HeaderMap) -> Option<RenameToken> {
        let mut fields = vec![scope.as_bytes(), self.client_token.as_ref()?.as_bytes()];
        let id = hash(&fields);
        fields.push(self.key.as_str().as_bytes());
        for name in RENAME_SOURCE_HEADERS.into_iter().chain(TARGET_CONDITIONS) {
            for value in headers.get_all(name) {
                fields.extend([name.as_bytes(), value.as_bytes()]);
            }
        }
        Some(RenameToken {
            id,
            parameters: hash(&fields),
        })
    }
}

/// Parses the source: `KEY` or `BUCKET/KEY`, with or without a leading slash. SDKs send the text as their
/// caller gives it, so a text that is not URL-encoded is taken literally. Also returns the other readings.
fn source_key(
    request: &Request<'_>,
    bucket: &BucketName,
) -> Result<(ObjectKey, Vec<ObjectKey>), S3Error> {
    let text = request.header(SOURCE)?.unwrap_or_default();
    // The user agent is not signed, so it must not change the meaning of a presigned URL.
    let is_key_only = request.headers().contains_key("authorization")
        && request.compatibility.takes_rename_source_as_key();
    let whole = uri::decode(&text, Plus::Literal).unwrap_or_else(|_| text.clone());
    let path = whole.strip_prefix('/').unwrap_or(&whole);
    let key = match path.split_once('/') {
        Some((first, key)) if first == bucket.as_str() && !is_key_only => key,
        _ => path,
    };
    if key.is_empty() {
        let message = "The rename source must name an object in this bucket: bucket/key";
        return Err(S3Error::invalid_argument(SOURCE, &text, message));
    }
    let mut others = vec![whole.as_str(), path];
    others.dedup();
    others.retain(|other| *other != key);
    let others = others.into_iter().filter_map(|other| parse_key(other).ok());
    Ok((parse_key(key)?, others.collect()))
}

/// Returns 128 bits of the SHA-256 of fields that contain no zero byte.
fn hash(fields: &[&[u8]]) -> u128 {
    let digest = Sha256::digest(fields.join(&0_u8));
    digest
        .iter()
        .take(16)
        .fold(0, |bits, byte| (bits << 8) | u128::from(*byte))
}
