//! Choice of the encryption of a new object, from the headers of its request and the default of its bucket.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_types::encryption::{EncryptionMode, KmsParameters};
use http::HeaderMap;

use super::{AES256, ALGORITHM, AWS_KMS, BUCKET_KEY, CONTEXT, CustomerKey, KEY_ID};
use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::input::header_text;

/// Encryption headers of a request that creates an object or an upload.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestedEncryption {
    /// Requested form; `None` selects the bucket's default.
    mode: Option<EncryptionMode>,
    /// Key for `EncryptionMode::Customer`.
    customer: Option<CustomerKey>,
    /// Value that overrides the bucket's `BucketKeyEnabled`.
    is_bucket_key_enabled: Option<bool>,
}

/// Encryption configuration of a bucket. The default value has no effect on any request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BucketEncryption {
    /// Form for objects whose request names none: `S3`, or `Kms` with nothing but a key id.
    pub default: Option<EncryptionMode>,
    /// Whether SSE-KMS uses a bucket key, unless the request overrides that.
    pub is_bucket_key_enabled: bool,
    /// Whether writes with SSE-C are denied; `None` if the configuration leaves that open.
    pub blocks_customer_keys: Option<bool>,
}

impl BucketEncryption {
    /// Checks that the bucket accepts writes with SSE-C.
    ///
    /// # Errors
    /// `AccessDenied` if the bucket blocks them.
    pub fn check_customer_keys(&self) -> Result<(), S3Error> {
        if self.blocks_customer_keys == Some(true) {
            return Err(S3Error::with_message(
                Code::AccessDenied,
                "This bucket has blocked upload requests that specify Server Side Encryption with Customer \
                 provided keys (SSE-C). Please specify a different server-side encryption type.",
            ));
        }
        Ok(())
    }
}

impl RequestedEncryption {
    /// Parses the headers. An empty value is an error, because it would satisfy a policy that requires the
    /// header.
    pub(crate) fn parse(headers: &HeaderMap, dialect: Dialect) -> Result<Self, S3Error> {
        let customer = CustomerKey::parse(headers);
        let algorithm = header_text(headers, ALGORITHM)?;
        let invalid = |message| {
            let value = algorithm.as_deref().unwrap_or_default();
            Err(S3Error::invalid_argument(ALGORITHM, value, message))
        };
        let mode = match (algorithm.as_deref(), &customer) {
            (None, Ok(None)) => None,
            (None, _) => Some(EncryptionMode::Customer),
            (Some(_), Ok(Some(_)) | Err(_)) => {
                return invalid(
                    "Server Side Encryption with Customer provided key is incompatible with the encryption \
                     method specified",
                );
            }
            (Some(AES256), _) => Some(EncryptionMode::S3),
            (Some(AWS_KMS), _) => Some(EncryptionMode::Kms(kms_parameters(headers, dialect)?)),
            (Some(_), _) => return invalid("The encryption method specified is not supported"),
        };
        let has_kms_headers = headers.contains_key(KEY_ID) || headers.contains_key(CONTEXT);
        if has_kms_headers && !matches!(mode, Some(EncryptionMode::Kms(_))) {
            return invalid(
                "Server Side Encryption with AWS KMS managed key requires HTTP header \
                 x-amz-server-side-encryption : aws:kms",
            );
        }
        Ok(Self {
            mode,
            customer: customer?,
            is_bucket_key_enabled: bucket_key(headers)?,
        })
    }

    /// Returns the request's SSE-C key.
    pub const fn customer_key(&self) -> Option<&CustomerKey> {
        self.customer.as_ref()
    }

    /// Returns the form of encryption in a bucket; `None` if neither the request nor the bucket names one.
    ///
    /// # Errors
    /// `AccessDenied` if the bucket blocks the requested form.
    pub fn mode_in(&self, bucket: &BucketEncryption) -> Result<Option<EncryptionMode>, S3Error> {
        if self.customer.is_some() {
            bucket.check_customer_keys()?;
        }
        let mut mode = self.mode.as_ref().or(bucket.default.as_ref()).cloned();
        if let Some(EncryptionMode::Kms(kms)) = &mut mode {
            let requested = self.is_bucket_key_enabled;
            kms.is_bucket_key_enabled = requested.unwrap_or(bucket.is_bucket_key_enabled);
        }
        Ok(mode)
    }
}

/// Rejects the headers of SSE-S3 and SSE-KMS in an operation that cannot choose an encryption.
pub(crate) fn refuse_algorithm(headers: &HeaderMap) -> Result<(), S3Error> {
    for name in [ALGORITHM, KEY_ID] {
        if let Some(value) = header_text(headers, name)? {
            let message = format!("{name} header is not supported for this operation.");
            return Err(S3Error::invalid_argument(name, &value, message));
        }
    }
    Ok(())
}

/// Checks the syntax of the KMS key id in the header or element `name`.
pub(crate) fn parse_key_id(name: &'static str, id: &str) -> Result<String, S3Error> {
    let len_max = KmsParameters::KEY_ID_LEN_MAX;
    if (1..=len_max).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(id.to_owned());
    }
    let message = format!("A KMS key id must have 1 to {len_max} ASCII characters and no spaces");
    Err(S3Error::invalid_argument(name, id, message))
}

fn kms_parameters(headers: &HeaderMap, dialect: Dialect) -> Result<KmsParameters, S3Error> {
    let key_id = match header_text(headers, KEY_ID)? {
        Some(id) => parse_key_id(KEY_ID, &id)?,
        None if dialect.requires_kms_key_id() => {
            let message = format!(
                "Server Side Encryption with KMS managed key requires HTTP header {KEY_ID}"
            );
            return Err(S3Error::invalid_argument(KEY_ID, "", message));
        }
        None => String::new(),
    };
    let context = header_text(headers, CONTEXT)?.unwrap_or_default();
    if !context.is_empty() && !is_context(&context) {
        let message = format!(
            "The header '{CONTEXT}' shall be Base64-encoded UTF-8 string holding JSON which represents a \
             string-string map"
        );
        let hint = format!("the limit is {} bytes", KmsParameters::CONTEXT_LEN_MAX);
        return Err(S3Error::invalid_argument(CONTEXT, &context, message).hint(&hint));
    }
    Ok(KmsParameters {
        key_id,
        context,
        is_bucket_key_enabled: false,
    })
}

fn is_context(text: &str) -> bool {
    let is_map = |json: Vec<u8>| serde_json::from_slice::<BTreeMap<String, String>>(&json).is_ok();
    text.len() <= KmsParameters::CONTEXT_LEN_MAX && STANDARD.decode(text).is_ok_and(is_map)
}

fn bucket_key(headers: &HeaderMap) -> Result<Option<bool>, S3Error> {
    let parse = |text: String| {
        let invalid =
            |_| S3Error::invalid_argument(BUCKET_KEY, &text, "The value must be true or false");
        text.to_ascii_lowercase().parse().map_err(invalid)
    };
    header_text(headers, BUCKET_KEY)?.map(parse).transpose()
}
