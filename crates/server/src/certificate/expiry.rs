//! Expiry time of an X.509 certificate.

use std::time::Duration;

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, SliceReader, Tag, Tagged};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

/// Returns the expiry time of the first certificate in a PEM file, as the time since 1970, or `None` if the
/// certificate is malformed.
///
/// Source: RFC 5280, section 4.1.
pub(super) fn not_after(pem: &[u8]) -> Option<Duration> {
    let certificate = CertificateDer::from_pem_slice(pem).ok()?;
    let signed_part = fields(AnyRef::from_der(&certificate).ok()?).next()?;
    // The version is optional. It is followed by serial number, signature algorithm, issuer and validity.
    let validity = fields(signed_part)
        .skip_while(|field| field.tag() != Tag::Integer)
        .nth(3)?;
    let end = fields(validity).nth(1)?;
    Some(if end.tag() == Tag::UtcTime {
        end.decode_as::<UtcTime>().ok()?.to_unix_duration()
    } else {
        end.decode_as::<GeneralizedTime>().ok()?.to_unix_duration()
    })
}

/// Returns the fields of a sequence, up to the first malformed one.
fn fields(sequence: AnyRef<'_>) -> impl Iterator<Item = AnyRef<'_>> {
    let mut reader = SliceReader::new(sequence.value()).ok();
    std::iter::from_fn(move || AnyRef::decode(reader.as_mut()?).ok())
}
