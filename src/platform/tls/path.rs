//! The rules for a chain that OpenSSL has, and webpki has not. webpki reads only the name and the key of a trusted authority, and no key
//! usage.

use rustls_pki_types::UnixTime;
use x509_cert::Version;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc3280::EMAIL_ADDRESS;
use x509_cert::der::oid::db::rfc5280 as id;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, BasicConstraints, KeyUsage, NameConstraints, SubjectAltName, SubjectKeyIdentifier};

use super::fields::{Certificate, check_dates, common_name, extension, is_for_servers, may_shake_hands, may_sign};

/// Netscape's extension, and its bits for a server and for an authority of servers.
const NETSCAPE_TYPE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113730.1.1");
const NETSCAPE_SERVER: u8 = 0x40;
const NETSCAPE_AUTHORITY: u8 = 0x04;

/// The reason why a chain is refused. It continues the sentence "The TLS handshake has failed: …".
#[derive(Clone, Copy, PartialEq, Debug, thiserror::Error)]
pub(super) enum Unsound {
    #[error("the certificate of its authority has expired, or is not valid yet. Renew it, also in the CA file, or check the clock")]
    AuthorityOutdated,
    #[error("its authority may not sign for servers (basic constraints or key usage)")]
    NoAuthority,
    #[error("its chain has more authorities than one of them allows (path length)")]
    TooLong,
    #[error("its certificate is not for a server (key usage)")]
    NoServer,
    #[error("a certificate in its chain has a critical extension that is not supported")]
    CriticalExtension,
    #[error("a certificate in its chain names another key of its authority (authority key identifier)")]
    OtherKey,
    #[error("its authority may not sign for the subject of its certificate (name constraints)")]
    NameOutside,
    #[error("its certificate has the same subject as its authority, and no key identifiers. Give it another subject")]
    LooksSelfSigned,
}

/// `authorities` begins with the issuer of the server, and ends with the trusted one. It is empty if the server itself is trusted.
/// `server` is None if only webpki can read it.
pub(super) fn check(server: Option<&Certificate>, authorities: &[&Certificate], now: UnixTime) -> Result<(), Unsound> {
    let require = |holds: bool, otherwise: Unsound| if holds { Ok(()) } else { Err(otherwise) };
    if let Some(server) = server {
        let is_server = netscape_type(server).is_none_or(|bits| bits & NETSCAPE_SERVER != 0);
        require(is_server && is_for_servers(server) && may_shake_hands(server), Unsound::NoServer)?;
        require(has_known_extensions(server), Unsound::CriticalExtension)?;
    }
    let (mut below, mut depth) = (server, 0);
    for authority in authorities {
        require(check_dates(authority, now).is_ok(), Unsound::AuthorityOutdated)?;
        require(is_authority(authority) && is_for_servers(authority), Unsound::NoAuthority)?;
        require(has_known_extensions(authority), Unsound::CriticalExtension)?;
        let depth_max = extension::<BasicConstraints>(authority).and_then(|limits| limits.path_len_constraint);
        require(depth_max.is_none_or(|max| depth <= max), Unsound::TooLong)?;
        require(below.is_none_or(|below| names_key_of(below, authority)), Unsound::OtherKey)?;
        require(server.is_none_or(|server| allows_subject(authority, server)), Unsound::NameOutside)?;
        // An authority that has only changed its key does not count (RFC 5280, section 6.1.4).
        depth += u8::from(!is_self_issued(authority));
        below = Some(authority);
    }
    Ok(())
}

/// OpenSSL looks for no authority above such a certificate. That is no flaw of its chain, so it only counts if webpki refuses it, too.
pub(super) fn looks_self_signed(server: &Certificate) -> bool {
    let has_key_ids = extension::<AuthorityKeyIdentifier>(server).is_some() && extension::<SubjectKeyIdentifier>(server).is_some();
    is_self_issued(server) && !has_key_ids
}

fn is_self_issued(certificate: &Certificate) -> bool {
    certificate.tbs_certificate().issuer() == certificate.tbs_certificate().subject()
}

/// Version 1 has no extensions, so a root of that version is an authority without saying so.
fn is_authority(certificate: &Certificate) -> bool {
    let says_so = extension::<BasicConstraints>(certificate).is_some()
        || extension::<KeyUsage>(certificate).is_some()
        || netscape_type(certificate).is_some_and(|bits| bits & NETSCAPE_AUTHORITY != 0);
    may_sign(certificate) && (says_so || certificate.tbs_certificate().version() == Version::V1 && is_self_issued(certificate))
}

/// The value is a bit string: its tag, its length and the number of unused bits come first.
fn netscape_type(certificate: &Certificate) -> Option<u8> {
    let found = certificate.tbs_certificate().extensions().into_iter().flatten().find(|extension| extension.extn_id == NETSCAPE_TYPE)?;
    Some(found.extn_value.as_bytes().get(3).copied().unwrap_or(0))
}

fn has_known_extensions(certificate: &Certificate) -> bool {
    let known = [
        NETSCAPE_TYPE,
        id::ID_CE_BASIC_CONSTRAINTS,
        id::ID_CE_KEY_USAGE,
        id::ID_CE_EXT_KEY_USAGE,
        id::ID_CE_SUBJECT_ALT_NAME,
        id::ID_CE_NAME_CONSTRAINTS,
        id::ID_CE_CERTIFICATE_POLICIES,
        id::ID_CE_POLICY_CONSTRAINTS,
        id::ID_CE_POLICY_MAPPINGS,
        id::ID_CE_INHIBIT_ANY_POLICY,
        id::ID_CE_CRL_DISTRIBUTION_POINTS,
    ];
    let mut extensions = certificate.tbs_certificate().extensions().into_iter().flatten();
    extensions.all(|extension| !extension.critical || known.contains(&extension.extn_id))
}

fn names_key_of(certificate: &Certificate, issuer: &Certificate) -> bool {
    let Some(named) = extension::<AuthorityKeyIdentifier>(certificate) else { return true };
    let is_same_key = named.key_identifier.zip(extension::<SubjectKeyIdentifier>(issuer)).is_none_or(|(named, own)| named == own.0);
    let fields = issuer.tbs_certificate();
    let is_other_name = |name: &GeneralName| matches!(name, GeneralName::DirectoryName(name) if name != fields.issuer());
    is_same_key
        && named.authority_cert_serial_number.is_none_or(|serial| serial.as_bytes() == fields.serial_number().as_bytes())
        && !named.authority_cert_issuer.iter().flatten().any(is_other_name)
}

/// The limits of an authority count for an email address in the subject, too. And without a DNS name among the alternative names, they
/// count for a common name with a dot.
fn allows_subject(authority: &Certificate, server: &Certificate) -> bool {
    let Some(limits) = extension::<NameConstraints>(authority) else { return true };
    let has_dns_name = extension::<SubjectAltName>(server).is_some_and(|all| all.0.iter().any(|it| matches!(it, GeneralName::DnsName(_))));
    let host = common_name(server).filter(|name| !has_dns_name && name.contains('.') && !name.contains(' '));
    let mut parts = server.tbs_certificate().subject().iter();
    let email = parts.find(|part| part.oid == EMAIL_ADDRESS).map(|part| String::from_utf8_lossy(part.value.value()).into_owned());
    [(host, '.'), (email, '@')].into_iter().all(|(name, separator)| {
        let Some(name) = name.map(|name| name.to_ascii_lowercase()) else { return true };
        let covers = |limit: &GeneralName| {
            let end = match (limit, separator) {
                (GeneralName::DnsName(end), '.') | (GeneralName::Rfc822Name(end), '@') => end.as_str().to_ascii_lowercase(),
                _ => return None,
            };
            Some(name.strip_suffix(&end).is_some_and(|front| front.is_empty() || front.ends_with(separator) || end.starts_with('.')))
        };
        let [permitted, excluded] = [&limits.permitted_subtrees, &limits.excluded_subtrees]
            .map(|trees| trees.iter().flatten().filter_map(|tree| covers(&tree.base)).collect::<Vec<bool>>());
        (permitted.is_empty() || permitted.contains(&true)) && !excluded.contains(&true)
    })
}
