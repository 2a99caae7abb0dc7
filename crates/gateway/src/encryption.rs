//! Server-side encryption: opens the data keys of versions and uploads, and reports their encryption.

mod chosen;
mod key_access;

use bytes::Bytes;
use cairn_crypto::{DataKey, WrappingKey};
use cairn_engine::StageOptions;
use cairn_keys::KeyError;
use cairn_s3::encryption::{CustomerKey, CustomerKeyUse, has_customer_key, set_encryption};
use cairn_s3::error::S3Error;
use cairn_types::encryption::{Encryption, EncryptionMode};
use cairn_types::key_names::key_name;
use cairn_types::object::ObjectHeaders;
use http::HeaderMap;

use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;
use crate::authorize::kms::{DECRYPT, key_arn};
use crate::origin::{self, RequestOrigin};

pub(crate) use chosen::ChosenEncryption;
use key_access::authorize_key;

impl Gateway {
    /// Rejects an SSE-C key that has crossed a network without TLS, unless a setting or the dialect accepts that.
    pub(crate) fn check_key_transport(
        &self,
        headers: &HeaderMap,
        origin: RequestOrigin,
    ) -> Result<(), S3Error> {
        let dialect = self.config.compatibility.dialect();
        let is_accepted = origin.encryption != origin::Encryption::Plain
            || origin.client.is_some_and(|client| client.is_loopback())
            || self.config.allows_customer_keys_without_tls
            || !dialect.requires_tls_for_customer_keys();
        if !is_accepted && has_customer_key(headers) {
            return Err(CustomerKey::insecure_connection());
        }
        Ok(())
    }

    /// Returns the data key of a version or an upload; `None` if that is not encrypted.
    ///
    /// # Errors
    /// The caller may not use the KMS key; the request's SSE-C key is missing, superfluous or wrong; or the
    /// key provider fails.
    pub(crate) async fn open_data_key(
        &self,
        access: &BucketAccess,
        stored: &ObjectHeaders,
        customer: Option<&CustomerKey>,
        usage: CustomerKeyUse,
    ) -> Result<Option<DataKey>, ApiError> {
        if let Some(encryption) = &stored.encryption {
            authorize_key(&self.keys, access, DECRYPT, &encryption.mode)?;
        }
        self.unseal(stored, customer, usage).await
    }

    async fn unseal(
        &self,
        stored: &ObjectHeaders,
        customer: Option<&CustomerKey>,
        usage: CustomerKeyUse,
    ) -> Result<Option<DataKey>, ApiError> {
        usage.check_presence(needs_customer_key(stored), customer)?;
        let Some(encryption) = &stored.encryption else {
            return Ok(None);
        };
        let customer = customer.map(wrapping_key);
        match self.keys.open(encryption, customer.as_ref()).await {
            Err(KeyError::WrongCustomerKey) => {
                Err(usage.wrong_key(self.config.compatibility.dialect()).into())
            }
            opened => opened
                .map(Some)
                .map_err(|error| key_failure(&self.config.region, error)),
        }
    }

    /// Seals the data key of an SSE-KMS version anew; `None` for other versions. A rename could otherwise move
    /// an outdated sealed key to a place that a running rotation has passed.
    ///
    /// # Errors
    /// The key provider fails.
    pub(crate) async fn reseal_kms_key(
        &self,
        stored: &ObjectHeaders,
    ) -> Result<Option<Bytes>, ApiError> {
        let encryption = stored.encryption.as_deref();
        let Some(old) = encryption.filter(|old| matches!(old.mode, EncryptionMode::Kms(_))) else {
            return Ok(None);
        };
        let failure = |error: KeyError| key_failure(&self.config.region, error);
        let key = self.keys.open(old, None).await.map_err(failure)?;
        let sealed = self.keys.seal(&key, old.mode.clone(), None).await;
        Ok(Some(sealed.map_err(failure)?.sealed_key))
    }

    /// Verifies the SSE-C key of a request that needs no data key. Never calls a key provider.
    ///
    /// # Errors
    /// The key is missing, superfluous or wrong.
    pub(crate) async fn check_customer_key(
        &self,
        stored: &ObjectHeaders,
        customer: Option<&CustomerKey>,
        usage: CustomerKeyUse,
    ) -> Result<(), ApiError> {
        if needs_customer_key(stored) || customer.is_some() {
            self.unseal(stored, customer, usage).await?;
        }
        Ok(())
    }

    /// Returns the options for staging a part with the storage class and the data key of its upload.
    ///
    /// # Errors
    /// See `check_upload_not_blocked` and `open_data_key`.
    pub(crate) async fn part_options(
        &self,
        access: &BucketAccess,
        upload: &ObjectHeaders,
        customer: Option<&CustomerKey>,
        part: u16,
    ) -> Result<StageOptions, ApiError> {
        check_upload_not_blocked(access, upload).await?;
        let key = self.open_data_key(access, upload, customer, CustomerKeyUse::Upload);
        Ok(StageOptions {
            storage_class: upload.storage_class,
            encryption: key.await?.zip(upload.encryption.as_deref().cloned()),
            part,
        })
    }

    /// Adds the response headers for an encryption. `customer` must have been verified.
    pub(crate) fn report_encryption(
        &self,
        headers: &mut HeaderMap,
        encryption: Option<&Encryption>,
        customer: Option<&CustomerKey>,
    ) {
        if let Some(Encryption { mode, .. }) = encryption {
            let key_id = |id: &str| self.reported_key_id(id);
            set_encryption(
                headers,
                mode,
                customer,
                self.config.compatibility.dialect(),
                key_id,
            );
        }
    }

    /// Returns the id by which responses name a KMS key. An ARN stays as the client has sent it.
    fn reported_key_id(&self, id: &str) -> String {
        let is_expanded =
            self.config.compatibility.dialect().reports_kms_key_as_arn() && !id.starts_with("arn:");
        match key_name(id).filter(|_| is_expanded) {
            Some(name) => key_arn(&self.config.region, name),
            None => id.to_owned(),
        }
    }
}

/// Checks that an open upload may go on. Its bucket may have blocked SSE-C since the upload began.
///
/// Cost: fetches the bucket's rules if the upload has SSE-C.
///
/// Source: AWS, "Blocking or unblocking SSE-C for a general purpose bucket".
///
/// # Errors
/// `AccessDenied` if the bucket blocks the upload's encryption; those of `BucketAccess::fresh_rules`.
pub(crate) async fn check_upload_not_blocked(
    access: &BucketAccess,
    upload: &ObjectHeaders,
) -> Result<(), ApiError> {
    if needs_customer_key(upload) {
        let rules = Box::pin(access.fresh_rules()).await?;
        rules.encryption.check_customer_keys()?;
    }
    Ok(())
}

/// Whether a copy may keep the data key and the ETag of its source. Another KMS key or a customer's key calls for
/// a data key that the old key cannot open.
pub(crate) fn can_share_key(source: Option<&Encryption>, copy: Option<&Encryption>) -> bool {
    use EncryptionMode::{ClusterDefault, Kms, S3};
    match (source.map(|one| &one.mode), copy.map(|one| &one.mode)) {
        (None, None) | (Some(ClusterDefault | S3), Some(ClusterDefault | S3)) => true,
        (Some(Kms(old)), Some(Kms(new))) => old == new,
        _ => false,
    }
}

/// Converts an error of a key provider. Like AWS, it names a disabled key by its ARN.
pub(crate) fn key_failure(region: &str, error: KeyError) -> ApiError {
    match error {
        KeyError::Disabled(name) => KeyError::Disabled(key_arn(region, &name)).into(),
        error => error.into(),
    }
}

fn needs_customer_key(stored: &ObjectHeaders) -> bool {
    let encryption = stored.encryption.as_ref();
    encryption.is_some_and(|encryption| encryption.mode == EncryptionMode::Customer)
}

const fn wrapping_key(customer: &CustomerKey) -> WrappingKey {
    WrappingKey::from_bytes(*customer.expose())
}

#[cfg(test)]
mod tests {
    use cairn_runtime::SystemClock;
    use cairn_s3::compatibility::Compatibility;
    use cairn_s3::dialect::Dialect;
    use cairn_types::mode::Mode;
    use http::HeaderValue;

    use super::*;
    use crate::origin::Encryption::{Plain, Tls};
    use crate::test_gateway;

    #[tokio::test]
    async fn customer_key_of_a_remote_client_needs_tls_in_the_aws_dialect() {
        let mut gateway = test_gateway::without_metadata(&SystemClock::shared());
        let key = "x-amz-server-side-encryption-customer-key";
        let source_key = "x-amz-copy-source-server-side-encryption-customer-key";
        let remote = [192, 0, 2, 1];
        let local = [127, 0, 0, 1];
        for (dialect, address, transport, name, is_accepted) in [
            (Dialect::Aws, remote, Plain, key, false),
            (Dialect::Aws, remote, Plain, source_key, false),
            (
                Dialect::Aws,
                remote,
                Plain,
                "x-amz-server-side-encryption",
                true,
            ),
            (Dialect::Aws, remote, Tls(None), key, true),
            (Dialect::Aws, local, Plain, key, true),
            (Dialect::Ceph, remote, Plain, key, true),
        ] {
            gateway.config.compatibility = Compatibility::new(Mode::Cluster, dialect);
            let mut headers = HeaderMap::new();
            headers.insert(name, HeaderValue::from_static("value"));
            let origin = RequestOrigin::direct((address, 1).into(), transport);
            let checked = gateway.check_key_transport(&headers, origin);
            assert_eq!(
                checked.is_ok(),
                is_accepted,
                "{dialect:?} {origin:?} {name}"
            );
        }
    }
}
