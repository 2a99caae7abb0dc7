//! Authentication of HTML form uploads. Such a form contains a policy, and fields with a signature of that
//! policy.
//!
//! Source: AWS, "Authenticating requests in browser-based uploads using POST" (versions 4 and 2).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_policy::Credential;
use subtle::ConstantTimeEq;

use super::claim::{self, ClaimLocation, ClaimV4, parse_credential, parse_signature};
use super::version_two::hmac_sha1;
use super::{
    Authenticator, Caller, SignatureLocation, SignatureMethod, SignatureVersion, TOKEN_NAME,
    Verified, known_credential,
};
use crate::auth::redact::{HIDDEN, names_secret};
use crate::body::PayloadForm;
use crate::code::Code;
use crate::date;
use crate::error::S3Error;
use crate::form::Fields;

/// Unverified signature of a form.
#[derive(Debug)]
pub struct FormClaim<'a> {
    /// Signature in the fields; `None` for an anonymous form.
    signature: Option<FormSignature<'a>>,
    token: Option<&'a str>,
}

#[derive(Debug)]
struct FormSignature<'a> {
    algorithm: FormAlgorithm<'a>,
    /// Base64-encoded policy. This is the text that the signature covers.
    policy: &'a str,
    /// The signature as it was sent.
    provided: &'a str,
}

#[derive(Debug)]
enum FormAlgorithm<'a> {
    V4(Box<ClaimV4>),
    V2 { access_key: &'a str },
}

impl FormClaim<'_> {
    /// Session token in the form, not verified yet.
    pub const fn session_token(&self) -> Option<&str> {
        self.token
    }

    /// Access key id in the form, not verified yet; `None` for an anonymous form.
    pub fn access_key(&self) -> Option<&str> {
        let signature = self.signature.as_ref()?;
        Some(match &signature.algorithm {
            FormAlgorithm::V4(claim) => &claim.access_key,
            FormAlgorithm::V2 { access_key } => access_key,
        })
    }
}

impl Authenticator {
    /// Parses the signature of a form and checks what can be checked without the secret key. A form without a
    /// policy and without signature fields is anonymous.
    ///
    /// # Errors
    /// See `parse_claim`; also `InvalidArgument` naming a missing field, and `AccessDenied` if the form has a
    /// policy but no signature fields.
    pub fn parse_form_claim<'a>(&self, fields: &'a Fields) -> Result<FormClaim<'a>, S3Error> {
        let v4_fields = ["x-amz-algorithm", "x-amz-credential", "x-amz-signature"];
        let v2_fields = ["awsaccesskeyid", "signature"];
        let has = |names: &[&str]| names.iter().any(|name| fields.get(name).is_some());
        let signature = if has(&v4_fields) {
            Some(self.parse_version_four(fields)?)
        } else if has(&v2_fields) {
            Some(self.parse_version_two(fields)?)
        } else if fields.get("policy").is_some() {
            return Err(Code::AccessDenied.into());
        } else {
            None
        };
        let token = fields.get_nonempty(TOKEN_NAME);
        if token.is_some() && signature.is_none() {
            return Err(Code::InvalidToken.into());
        }
        Ok(FormClaim { signature, token })
    }

    /// Verifies the signature of a form. `credential` is the credential of `FormClaim::access_key`, or `None`
    /// if that key is unknown.
    ///
    /// The policy's conditions and expiry are checked separately, by `PostPolicy::check`.
    ///
    /// # Errors
    /// `InvalidAccessKeyId`, `SignatureDoesNotMatch`.
    pub fn verify_form_claim(
        &self,
        claim: &FormClaim<'_>,
        credential: Option<Credential>,
    ) -> Result<Verified, S3Error> {
        let Some(signature) = &claim.signature else {
            return Ok(Verified::of_form(Caller::Anonymous, None));
        };
        let FormSignature {
            algorithm,
            policy,
            provided,
        } = signature;
        match algorithm {
            FormAlgorithm::V4(claim) => {
                let (access_key, credential) = known_credential(&claim.access_key, credential)?;
                let key = self
                    .keys
                    .get(&claim.access_key, &credential.secret, &claim.scope);
                if !bool::from(key.sign(policy.as_bytes()).ct_eq(&claim.signature)) {
                    return Err(mismatch(&claim.access_key, policy, provided));
                }
                self.keys
                    .insert(&claim.access_key, &credential.secret, &claim.scope, &key);
                let caller = Caller::Signed(access_key, credential.identity);
                Ok(Verified {
                    presigned_at: Some(claim.time),
                    ..Verified::of_form(caller, Some(SignatureVersion::Four))
                })
            }
            FormAlgorithm::V2 { access_key } => {
                let (access_key, credential) = known_credential(access_key, credential)?;
                let expected = hmac_sha1(&credential.secret, policy.as_bytes());
                let signature = STANDARD.decode(provided.trim()).unwrap_or_default();
                if !bool::from(expected.as_slice().ct_eq(&signature)) {
                    return Err(mismatch(access_key.as_str(), policy, provided));
                }
                let caller = Caller::Signed(access_key, credential.identity);
                Ok(Verified::of_form(caller, Some(SignatureVersion::Two)))
            }
        }
    }

    fn parse_version_two<'a>(&self, fields: &'a Fields) -> Result<FormSignature<'a>, S3Error> {
        if !self.options.accepts_version_two() {
            return Err(claim::version_two_disabled());
        }
        let access_key = required(fields, "AWSAccessKeyId")?;
        Ok(FormSignature {
            algorithm: FormAlgorithm::V2 { access_key },
            policy: required(fields, "policy")?,
            provided: required(fields, "Signature")?,
        })
    }

    fn parse_version_four<'a>(&self, fields: &'a Fields) -> Result<FormSignature<'a>, S3Error> {
        if required(fields, "X-Amz-Algorithm")? != claim::ALGORITHM {
            return Err(claim::malformed_query(
                "X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256\"",
            ));
        }
        let policy = required(fields, "policy")?;
        let provided = required(fields, "X-Amz-Signature")?;
        let (access_key, scope) =
            parse_credential(required(fields, "X-Amz-Credential")?).map_err(|message| {
                claim::malformed_query(&format!(
                    "Error parsing the X-Amz-Credential parameter; {message}"
                ))
            })?;
        let time = date::parse_amz_date(required(fields, "X-Amz-Date")?).ok_or_else(|| {
            claim::malformed_query(
                "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"",
            )
        })?;
        let claim = ClaimV4 {
            access_key,
            scope,
            time,
            signed_headers: Vec::new(),
            signature: parse_signature(provided).unwrap_or_default(),
            payload: String::new(),
            location: ClaimLocation::Query { expires_secs: 0 },
        };
        self.check_scope(&claim)?;
        Ok(FormSignature {
            algorithm: FormAlgorithm::V4(Box::new(claim)),
            policy,
            provided,
        })
    }
}

impl Verified {
    /// Creates the result of verifying a form. The form's file is not covered by the signature.
    fn of_form(caller: Caller, version: Option<SignatureVersion>) -> Self {
        Self {
            caller,
            method: version.map(|version| SignatureMethod {
                version,
                location: SignatureLocation::Form,
            }),
            presigned_at: None,
            payload: PayloadForm::Unsigned,
            chunks: None,
        }
    }
}

fn required<'a>(fields: &'a Fields, name: &'static str) -> Result<&'a str, S3Error> {
    let value = fields.get(&name.to_ascii_lowercase());
    value.ok_or_else(|| missing(name))
}

fn missing(name: &'static str) -> S3Error {
    S3Error::invalid_argument(
        name,
        "",
        format!(
            "Bucket POST must contain a field named '{name}'.  If it is specified, please check the order of the fields."
        ),
    )
}

/// Returns `SignatureDoesNotMatch`. The error repeats the policy, unless that may contain a secret.
fn mismatch(access_key: &str, policy: &str, provided: &str) -> S3Error {
    let decoded = STANDARD.decode(policy.split_whitespace().collect::<String>());
    let has_secret = decoded.is_ok_and(|json| names_secret(&json));
    let policy = if has_secret { HIDDEN } else { policy };
    let shortened: String = provided.chars().take(256).collect();
    S3Error::new(Code::SignatureDoesNotMatch)
        .detail("AWSAccessKeyId", access_key)
        .detail("StringToSign", policy)
        .detail("SignatureProvided", shortened)
        .detail("StringToSignBytes", claim::spaced_hex(policy.as_bytes()))
}

#[cfg(test)]
mod tests;
