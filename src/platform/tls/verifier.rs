//! Checks the certificate of a server. webpki does that for the certificates of the web. This adds three kinds that private servers have,
//! and that curl and libpq accept:
//!
//! - A self-signed certificate that is itself trusted. `openssl req -x509` marks it as an authority, which webpki refuses for a server.
//! - A certificate with its name only in the subject.
//! - A certificate of version 1, which `openssl x509 -req` makes, or one that `openssl req -x509 -CA` has marked as an authority.
//!
//! The last two are refused below an authority that is limited to certain names, because only webpki can check these limits. Every chain
//! must also keep the rules in `path`, which are those of OpenSSL (tests/rpc/chains.rs).

use std::cell::Cell;
use std::sync::Arc;

use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, PeerMisbehaved, RootCertStore, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity, VerifiedPath, anchor_from_trusted_cert};
use x509_cert::Version;
use x509_cert::der::Encode;

use super::fields::{
    Certificate, alternative_names, check_dates, common_name, has_name_limits, is_for, is_marked_as_authority, may_sign, parse, public_key,
};
use super::path::{self, Unsound};

/// How many authorities may stand between a trusted certificate and one that webpki refuses.
const INTERMEDIATES_MAX: usize = 4;

/// Checks a server with the authorities above it.
type IsSound<'a> = &'a dyn Fn(Option<&Certificate>, &[&Certificate]) -> bool;

/// What a client checks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Check {
    /// The authority and the host name.
    Name,
    /// Only the authority.
    Authority,
    /// Nothing. The connection is encrypted, but anybody on the way can pose as the server.
    Nothing,
}

#[derive(Debug)]
pub(super) struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    check: Check,
    algorithms: WebPkiSupportedAlgorithms,
}

struct Authority {
    anchor: TrustAnchor<'static>,
    /// None for Mozilla's authorities, and if only webpki can read it.
    certificate: Option<Certificate>,
}

impl Verifier {
    pub(super) fn new(trusted: Vec<CertificateDer<'static>>, roots: RootCertStore, check: Check) -> Verifier {
        Verifier { trusted, roots, check, algorithms: super::crypto::provider().signature_verification_algorithms }
    }

    /// The trusted authorities that one of the presented certificates names. webpki would take any trusted certificate as an authority,
    /// so the key of a trusted server could sign for all others.
    fn authorities(&self, server: &CertificateDer<'_>, chain: &[CertificateDer<'_>]) -> Vec<Authority> {
        let names = |der: &CertificateDer<'_>, name: &[u8]| name.is_empty() || der.windows(name.len()).any(|part| part == name);
        let named = self.roots.roots.iter().filter(|anchor| chain.iter().chain([server]).any(|der| names(der, &anchor.subject)));
        let mut found = Vec::new();
        for anchor in named {
            let sources: Vec<_> = self.trusted.iter().filter(|der| anchor_from_trusted_cert(der).is_ok_and(|own| own == *anchor)).collect();
            let certificates = sources.iter().map(|der| parse(der).ok()).chain(sources.is_empty().then_some(None));
            let signers = certificates.filter(|certificate| certificate.as_ref().is_none_or(may_sign));
            found.extend(signers.map(|certificate| Authority { anchor: anchor.clone(), certificate }));
        }
        found
    }

    fn check_authority(&self, server: &CertificateDer<'_>, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        let authorities = self.authorities(server, chain);
        // The reason why a chain with valid signatures was refused.
        let flaw = Cell::new(None);
        let is_sound = |server: Option<&Certificate>, above: &[&Certificate]| {
            path::check(server, above, now).map_err(|why| flaw.set(Some(why))).is_ok()
        };
        let Err(refusal) = self.check_by_webpki(server, chain, &authorities, now, &is_sound) else { return Ok(()) };
        let Ok(certificate) = parse(server) else { return Err(refusal) };
        let fields = certificate.tbs_certificate();
        let is_unusual = fields.version() == Version::V1 || (is_marked_as_authority(&certificate) && !has_name_limits(&certificate));
        let roots: Vec<Certificate> = authorities.into_iter().filter_map(|authority| authority.certificate).collect();
        let is_trusted = self.trusted.contains(server) && is_sound(Some(&certificate), &[]);
        if is_trusted || is_unusual && self.descends(&certificate, chain, &roots, &is_sound) {
            if is_trusted || !path::looks_self_signed(&certificate) {
                return Ok(check_dates(&certificate, now)?);
            }
            flaw.set(Some(Unsound::LooksSelfSigned));
        }
        Err(match flaw.get() {
            Some(Unsound::NoServer) => CertificateError::InvalidPurpose.into(),
            Some(flaw) => CertificateError::Other(OtherError(Arc::new(flaw))).into(),
            None if is_unusual || fields.issuer() == fields.subject() => CertificateError::UnknownIssuer.into(),
            None => refusal,
        })
    }

    fn check_by_webpki(
        &self,
        server: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        authorities: &[Authority],
        now: UnixTime,
        is_sound: IsSound<'_>,
    ) -> Result<(), Error> {
        let roots: RootCertStore = authorities.iter().map(|authority| authority.anchor.clone()).collect();
        // webpki goes on with other paths if this refuses one. Certificates that only webpki can read have its checks alone.
        let check_path = |path: &VerifiedPath<'_>| {
            let server = parse(server).ok();
            let between: Vec<Certificate> = path.intermediate_certificates().filter_map(|link| parse(&link.der()).ok()).collect();
            let mut tops = authorities.iter().filter(|authority| authority.anchor == *path.anchor());
            let is_valid = tops.any(|top| is_sound(server.as_ref(), &between.iter().chain(&top.certificate).collect::<Vec<_>>()));
            if is_valid { Ok(()) } else { Err(webpki::Error::UnknownIssuer) }
        };
        let verify = |parsed: EndEntityCert<'_>| {
            parsed.verify_for_usage(self.algorithms.all, &roots.roots, chain, now, KeyUsage::server_auth(), None, Some(&check_path)).is_ok()
        };
        if EndEntityCert::try_from(server).is_ok_and(verify) {
            return Ok(());
        }
        // Only rustls can translate the errors of webpki.
        verify_server_cert_signed_by_trust_anchor(&ParsedCertificate::try_from(server)?, &roots, chain, now, self.algorithms.all)?;
        Err(CertificateError::UnknownIssuer.into())
    }

    /// Whether one of `roots` has signed a certificate, directly or through `chain` in its order.
    fn descends(&self, server: &Certificate, chain: &[CertificateDer<'_>], roots: &[Certificate], is_sound: IsSound<'_>) -> bool {
        let is_issuer = |issuer: &Certificate, below: &Certificate| {
            issuer.tbs_certificate().subject() == below.tbs_certificate().issuer()
                && !has_name_limits(issuer)
                && self.has_signed(issuer, below)
        };
        let mut links = chain.iter().take(INTERMEDIATES_MAX).map_while(|link| parse(link).ok());
        let mut between: Vec<Certificate> = Vec::new();
        loop {
            let below = between.last().unwrap_or(server);
            if roots.iter().any(|root| is_issuer(root, below) && is_sound(Some(server), &between.iter().chain([root]).collect::<Vec<_>>()))
            {
                return true;
            }
            let Some(next) = links.next().filter(|next| is_marked_as_authority(next) && is_issuer(next, below)) else { return false };
            between.push(next);
        }
    }

    fn has_signed(&self, issuer: &Certificate, certificate: &Certificate) -> bool {
        let (Ok(key), Ok(signed)) = (public_key(issuer), certificate.tbs_certificate().to_der()) else { return false };
        let Ok(key) = RawPublicKeyEntity::try_from(&key) else { return false };
        self.algorithms.all.iter().any(|algorithm| key.verify_signature(*algorithm, &signed, certificate.signature().raw_bytes()).is_ok())
    }

    fn check_name(&self, server: &CertificateDer<'_>, chain: &[CertificateDer<'_>], name: &ServerName<'_>) -> Result<(), Error> {
        if ParsedCertificate::try_from(server).and_then(|parsed| verify_server_name(&parsed, name)).is_ok() {
            return Ok(());
        }
        let certificate = parse(server)?;
        let mut presented = alternative_names(&certificate)?;
        if presented.is_empty() {
            let is_limited = self.authorities(server, chain).iter().any(|authority| authority.anchor.name_constraints.is_some())
                || chain.iter().any(|link| parse(link).ok().is_none_or(|link| has_name_limits(&link)));
            presented.extend(common_name(&certificate).filter(|_| !is_limited));
            if presented.iter().any(|pattern| is_for(pattern, name)) {
                return Ok(());
            }
        }
        Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
    }
}

/// The key of a server. webpki reads some certificates that x509-cert refuses, and the other way round.
fn key_of_server(der: &CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    ParsedCertificate::try_from(der).map(|parsed| parsed.subject_public_key_info()).or_else(|_| public_key(&parse(der)?))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.check != Check::Nothing {
            self.check_authority(server, chain, now)?;
        }
        if self.check == Check::Name {
            self.check_name(server, chain, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let offered = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let (_, algorithms) = offered.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        let key = key_of_server(server)?;
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let is_valid = algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok());
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(CertificateError::BadSignature.into()) }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &key_of_server(server)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
