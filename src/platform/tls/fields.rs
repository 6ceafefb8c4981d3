//! Reads the fields of a certificate, for the checks that webpki does not make. A field that can't be read allows nothing. Pure.

use core::net::IpAddr;

use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use tokio_rustls::rustls::{CertificateError, Error};
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::oid::db::rfc5280::ID_KP_SERVER_AUTH;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints, SubjectAltName};

/// Some authorities write longer serial numbers than RFC 5280 allows.
pub(super) type Certificate = CertificateInner<Raw>;

/// Old authorities have these usages of Microsoft and Netscape in place of `serverAuth`.
const GATED_CRYPTO: [ObjectIdentifier; 2] =
    [ObjectIdentifier::new_unwrap("1.3.6.1.4.1.311.10.3.3"), ObjectIdentifier::new_unwrap("2.16.840.1.113730.4.1")];

pub(super) fn parse(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding.into())
}

pub(super) fn public_key(certificate: &Certificate) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    Ok(certificate.tbs_certificate().subject_public_key_info().to_der().map_err(|_| CertificateError::BadEncoding)?.into())
}

pub(super) fn extension<'a, T: Decode<'a> + AssociatedOid>(certificate: &'a Certificate) -> Option<T> {
    certificate.tbs_certificate().get_extension().ok()?.map(|(_, extension)| extension)
}

/// Whether a certificate lacks an extension, or the extension allows something.
fn allows<'a, T: Decode<'a> + AssociatedOid>(certificate: &'a Certificate, check: impl FnOnce(T) -> bool) -> bool {
    certificate.tbs_certificate().get_extension().is_ok_and(|found| found.is_none_or(|(_, extension)| check(extension)))
}

pub(super) fn may_sign(certificate: &Certificate) -> bool {
    allows(certificate, |limits: BasicConstraints| limits.ca) && allows(certificate, |usage: KeyUsage| usage.key_cert_sign())
}

pub(super) fn may_shake_hands(certificate: &Certificate) -> bool {
    allows(certificate, |usage: KeyUsage| usage.digital_signature() || usage.key_encipherment() || usage.key_agreement())
}

pub(super) fn is_for_servers(certificate: &Certificate) -> bool {
    allows(certificate, |usage: ExtendedKeyUsage| usage.0.iter().any(|it| *it == ID_KP_SERVER_AUTH || GATED_CRYPTO.contains(it)))
}

pub(super) fn check_dates(certificate: &Certificate, now: UnixTime) -> Result<(), CertificateError> {
    let validity = certificate.tbs_certificate().validity();
    match now.as_secs() {
        now if now < validity.not_before.to_unix_duration().as_secs() => Err(CertificateError::NotValidYet),
        now if now > validity.not_after.to_unix_duration().as_secs() => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}

pub(super) fn has_name_limits(certificate: &Certificate) -> bool {
    !matches!(certificate.tbs_certificate().get_extension::<NameConstraints>(), Ok(None))
}

/// Whether a certificate says that it is an authority, and has no critical extension that nothing here checks.
pub(super) fn is_marked_as_authority(certificate: &Certificate) -> bool {
    let checked = [BasicConstraints::OID, KeyUsage::OID, ExtendedKeyUsage::OID, SubjectAltName::OID];
    let mut extensions = certificate.tbs_certificate().extensions().into_iter().flatten();
    matches!(certificate.tbs_certificate().get_extension(), Ok(Some((_, BasicConstraints { ca: true, .. }))))
        && extensions.all(|extension| !extension.critical || checked.contains(&extension.extn_id))
}

pub(super) fn alternative_names(certificate: &Certificate) -> Result<Vec<String>, Error> {
    let names = certificate.tbs_certificate().get_extension::<SubjectAltName>().map_err(|_| CertificateError::BadEncoding)?;
    let text = |name: GeneralName| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(ip) => {
            let (v4, v6) = (<[u8; 4]>::try_from(ip.as_bytes()), <[u8; 16]>::try_from(ip.as_bytes()));
            Some(v4.map(IpAddr::from).or(v6.map(IpAddr::from)).map_or_else(|_| "?".into(), |ip| ip.to_string()))
        }
        _ => None,
    };
    Ok(names.into_iter().flat_map(|(_, names)| names.0).filter_map(text).collect())
}

pub(super) fn common_name(certificate: &Certificate) -> Option<String> {
    let name = certificate.tbs_certificate().subject().iter().filter(|part| part.oid == COMMON_NAME).last()?;
    String::from_utf8(name.value.value().to_vec()).ok()
}

/// Whether a name in a subject is for a host. `*.` stands for exactly one label of a name.
pub(super) fn is_for(pattern: &str, name: &ServerName<'_>) -> bool {
    let text = name.to_str();
    match (pattern.strip_prefix("*."), name) {
        (Some(domain), ServerName::DnsName(_)) => {
            domain.contains('.') && text.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain))
        }
        _ => pattern.eq_ignore_ascii_case(&text),
    }
}
