//! The cluster's own certificate authorities. Their keys are derived from the cluster secret, so every controller has the same ones. There
//! are no files to distribute, and they work before there is a ledger.
//!
//! - [`Authority::of_nodes`] signs certificates that identify controllers and workers (Ed25519).
//! - [`Authority::of_api`] signs certificates of the API. Users import this authority into browsers, which don't support Ed25519, so it has
//!   a P-256 key.
//!
//! Invariants:
//! - The same secret gives the same authority, byte for byte, on every machine and forever.
//! - A node's certificate does not depend on the clock. A node with a wrong clock must be able to connect, because that is how it learns
//!   about it.
//!
//! While the secret is being replaced, the old authority signs a certificate for the new one. So nodes that know only one of them still
//! trust each other.
//!
//! There is no revocation here: the ledger knows which workers are revoked.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use hmac::{Hmac, KeyInit, Mac};
use p256::ecdsa::{Signature, signature::Signer};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PKCS_ED25519, PublicKeyData, SanType, SignatureAlgorithm, SigningKey, date_time_ymd,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, TrustAnchor};
use sha2::Sha256;

use chrono_flow_model::time::DAY_S;

/// How long a certificate of the API is valid. Browsers refuse longer ones from an imported authority.
const API_LIFE: Duration = Duration::from_secs(90 * DAY_S as u64);
/// How far its validity begins in the past, for clients whose clocks are behind.
const API_LEEWAY: Duration = Duration::from_secs(86_400);
const NODES: &str = "Chrono-Flow nodes";
/// The header before the 32 bytes of an Ed25519 key: PKCS #8, version 1 (RFC 8410).
const ED25519_PKCS8: [u8; 16] = [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];

/// The size of a public key of a node, or of the authority of nodes (Ed25519).
pub const KEY_BYTES: usize = 32;
pub type NodeKey = [u8; KEY_BYTES];

pub struct Authority {
    certificate: Certificate,
    issuer: Issuer<'static, Key>,
}

/// A certificate with its chain and its private key.
pub struct Certified {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

impl Authority {
    /// The authority for certificates of nodes.
    pub fn of_nodes(secret: &[u8]) -> Authority {
        let der = [ED25519_PKCS8.as_slice(), &derive(secret, b"ca v1")].concat();
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&PrivatePkcs8KeyDer::from(der), &PKCS_ED25519);
        Authority::new(NODES, Key::Nodes(key.expect("any 32 bytes are an Ed25519 key (RFC 8032)")))
    }

    /// The authority for certificates of the API.
    pub fn of_api(secret: &[u8]) -> Authority {
        // One in 2^32 candidates is not a valid key of this curve. Then the next one is used.
        let candidate = |number: u8| p256::ecdsa::SigningKey::from_slice(&derive(secret, &[b"api ca v1 ".as_slice(), &[number]].concat()));
        let key = (0..=u8::MAX).find_map(|number| candidate(number).ok()).expect("no hash function fails 256 times in a row");
        let public = key.verifying_key().to_sec1_point(false).as_bytes().to_vec();
        Authority::new("Chrono-Flow API", Key::Api { key, public })
    }

    fn new(name: &str, key: Key) -> Authority {
        let params = params_of_authority(name);
        let certificate = params.self_signed(&key).expect("these parameters and this key make a certificate");
        Authority { certificate, issuer: Issuer::new(params, key) }
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        self.certificate.der()
    }

    pub fn pem(&self) -> String {
        self.certificate.pem()
    }

    /// The key by which invited workers recognize the authority of nodes.
    pub fn key(&self) -> NodeKey {
        self.issuer.key().der_bytes().try_into().expect("an authority of nodes has an Ed25519 key")
    }

    /// Signs a certificate for another authority of nodes.
    ///
    /// # Errors
    ///
    /// Signing fails.
    pub fn vouch_for(&self, other: &Authority) -> Result<CertificateDer<'static>> {
        let certificate = params_of_authority(NODES).signed_by(other.issuer.key(), &self.issuer);
        Ok(certificate.context("can't create a certificate")?.into())
    }

    /// Signs a certificate for a node with the name `uri`.
    ///
    /// # Errors
    ///
    /// The URI is not ASCII.
    pub fn node(&self, uri: &str) -> Result<Certified> {
        self.sign(params_of_node(&[uri])?, &PKCS_ED25519)
    }

    /// Signs a certificate for a node that keeps its private key to itself. It is valid until `until`, and `uris` name the node.
    ///
    /// # Errors
    ///
    /// A URI is not ASCII.
    pub fn node_with_key(&self, uris: &[&str], key: &NodeKey, until: SystemTime) -> Result<CertificateDer<'static>> {
        let mut params = params_of_node(uris)?;
        params.not_after = date_time_ymd(1970, 1, 1) + until.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.certify(params, &Theirs(key))
    }

    /// Signs a certificate for an API with these names or IP addresses. It is valid for 90 days from `now`.
    ///
    /// # Errors
    ///
    /// A name is not ASCII.
    pub fn server(&self, names: &[String], now: SystemTime) -> Result<Certified> {
        // This must differ from the authority's own name. Otherwise OpenSSL takes the certificate for self-signed.
        let mut params = params("Chrono-Flow server");
        for name in names {
            params.subject_alt_names.push(match name.parse::<IpAddr>() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(name.as_str().try_into().with_context(|| format!("the host name `{name}`"))?),
            });
        }
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let epoch = date_time_ymd(1970, 1, 1);
        let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        params.not_before = epoch + now.saturating_sub(API_LEEWAY);
        params.not_after = epoch + now + API_LIFE;
        self.sign(params, &PKCS_ECDSA_P256_SHA256)
    }

    fn sign(&self, params: CertificateParams, algorithm: &'static SignatureAlgorithm) -> Result<Certified> {
        let key = KeyPair::generate_for(algorithm).context("can't create a key")?;
        Ok(Certified { chain: vec![self.certify(params, &key)?], key: PrivateKeyDer::Pkcs8(key.into()) })
    }

    fn certify(&self, mut params: CertificateParams, key: &impl PublicKeyData) -> Result<CertificateDer<'static>> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &self.issuer).context("can't create a certificate")?.into())
    }
}

/// Creates a key pair for a node: the private key (PKCS #8) and the public key.
///
/// # Errors
///
/// The system returns no random numbers.
pub fn new_node_key() -> Result<(Vec<u8>, NodeKey)> {
    let key = KeyPair::generate_for(&PKCS_ED25519).context("can't create a key")?;
    let public = key.public_key_raw().try_into().context("the public key has the wrong length")?;
    Ok((key.serialize_der(), public))
}

/// An authority of nodes with a known public key, but without its private key.
pub fn anchor_of_nodes(key: &NodeKey) -> TrustAnchor<'static> {
    // Authorities of nodes differ only in their key, which comes last.
    let any = Authority::of_nodes(&[]);
    let anchor = webpki::anchor_from_trusted_cert(any.certificate()).expect("an authority of nodes is one").to_owned();
    let mut info = anchor.subject_public_key_info.to_vec();
    let begin = info.len() - KEY_BYTES;
    info[begin..].copy_from_slice(key);
    TrustAnchor { subject_public_key_info: info.into(), ..anchor }
}

fn params_of_authority(name: &str) -> CertificateParams {
    let mut params = params(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn params_of_node(uris: &[&str]) -> Result<CertificateParams> {
    let mut params = params(uris.first().copied().unwrap_or_default());
    for uri in uris {
        params.subject_alt_names.push(SanType::URI((*uri).try_into().context("a node's name")?));
    }
    // A node is both client and server.
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params)
}

/// Valid from 1970 on, and forever.
fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.not_before = date_time_ymd(1970, 1, 1);
    params.not_after = date_time_ymd(9999, 12, 31);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name.chars().take(NAME_CHARS_MAX).collect::<String>());
    params
}

/// Maximum length of a common name (RFC 5280, `ub-common-name`).
const NAME_CHARS_MAX: usize = 64;

/// HKDF-SHA256 (RFC 5869) with 32 bytes.
fn derive(secret: &[u8], purpose: &[u8]) -> [u8; 32] {
    let mac = |key: &[u8], parts: &[&[u8]]| -> [u8; 32] {
        let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length (RFC 2104)");
        parts.iter().fold(mac, |mac, part| mac.chain_update(part)).finalize().into_bytes().into()
    };
    mac(&mac(b"chrono-flow", &[secret]), &[purpose, &[1]])
}

/// The private key of an authority. Both kinds are deterministic: the same bytes get the same signature.
enum Key {
    Nodes(KeyPair),
    Api { key: p256::ecdsa::SigningKey, public: Vec<u8> },
}

impl PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        match self {
            Key::Nodes(key) => key.der_bytes(),
            Key::Api { public, .. } => public,
        }
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        match self {
            Key::Nodes(_) => &PKCS_ED25519,
            Key::Api { .. } => &PKCS_ECDSA_P256_SHA256,
        }
    }
}

/// The public key of another node.
struct Theirs<'a>(&'a NodeKey);

impl PublicKeyData for Theirs<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ED25519
    }
}

impl SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        match self {
            Key::Nodes(key) => key.sign(message),
            // Uses no randomness (RFC 6979).
            Key::Api { key, .. } => {
                let signature: Signature = key.try_sign(message).map_err(|_| rcgen::Error::RemoteKeyError)?;
                Ok(signature.to_der().as_bytes().to_vec())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &[u8] = b"a secret of the cluster";

    #[test]
    fn certificates_lead_to_their_authority_and_have_their_own_name() {
        let (nodes, api) = (Authority::of_nodes(SECRET), Authority::of_api(SECRET));
        for (authority, certified) in
            [(&nodes, nodes.node("chrono-flow:controller/1")), (&api, api.server(&["localhost".into()], SystemTime::now()))]
        {
            let certified = certified.unwrap();
            let certificate = webpki::EndEntityCert::try_from(&certified.chain[0]).unwrap();
            let subject = |der: &CertificateDer<'_>| webpki::EndEntityCert::try_from(der).map(|it| it.subject().to_vec()).unwrap();
            assert_eq!(certificate.issuer(), subject(authority.certificate()));
            assert_ne!(certificate.issuer(), certificate.subject());
        }
    }

    #[test]
    fn an_authority_is_identified_only_by_its_key() {
        let nodes = Authority::of_nodes(SECRET);
        assert_eq!(anchor_of_nodes(&nodes.key()), webpki::anchor_from_trusted_cert(nodes.certificate()).unwrap());
    }

    #[test]
    fn the_same_secret_always_gives_the_same_authority() {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        assert_eq!(hex(&derive(SECRET, b"ca v1")), "ca61aec42089185aef74df878fec8b1a655cbb21b6d5057ba0d8b467bb5b7f5d");
        for (of, sha256) in [
            (Authority::of_nodes as fn(&[u8]) -> Authority, "64b29ee90f4535c8307ea9887d3c0602714c7fe7f847525462241dda16896c75"),
            (Authority::of_api, "6ca645a6876df165d37e4bae3fa52cf4dcdbc34b27de5a90af2a091d5bda2906"),
        ] {
            use sha2::Digest;
            assert_eq!(hex(&Sha256::digest(of(SECRET).certificate())), sha256);
            assert_ne!(of(SECRET).certificate(), of(b"another secret").certificate());
        }
    }
}
