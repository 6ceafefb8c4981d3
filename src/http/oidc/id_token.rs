//! ID tokens (RFC 7515, RFC 7519), and the public keys of their providers. Pure.
//!
//! The key decides which algorithms are allowed for a signature, not the token. There are only public keys, so a token without a signature,
//! or with a shared secret, is refused.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::trouble::quoted;

/// The algorithms of `Key::has_signed`.
const ALGORITHMS: [&str; 9] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];
/// How much the clock of a provider may differ.
const CLOCK_S_MAX: f64 = 30.0;
/// The sizes of a modulus that ring takes.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 256..=1_024;

/// A key of a provider (RFC 7517).
pub struct Key {
    id: Option<String>,
    public: Public,
}

enum Public {
    Rsa {
        n: Vec<u8>,
        e: Vec<u8>,
    },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
    /// With the reason.
    Unusable(&'static str),
}

impl Public {
    /// Some providers write numbers with padding, in the other alphabet of Base64, or with another count of leading zeros.
    fn read(key: &Value) -> Option<Public> {
        let bytes = |name: &str| URL_SAFE_NO_PAD.decode(key[name].as_str()?.trim_end_matches('=').replace('+', "-").replace('/', "_")).ok();
        let number = |name: &str| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        let coordinate = |name: &str, size: usize| number(name).and_then(|it| Some([vec![0; size.checked_sub(it.len())?], it].concat()));
        let point = |size| Some([vec![4], coordinate("x", size)?, coordinate("y", size)?].concat());
        Some(match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) if !RSA_BYTES.contains(&number("n")?.len()) => Public::Unusable("it must have 2,048 to 8,192 bits"),
            ("RSA", _) => Public::Rsa { n: number("n")?, e: number("e")? },
            ("EC", Some("P-256")) => Public::P256(point(32)?),
            ("EC", Some("P-384")) => Public::P384(point(48)?),
            ("OKP", Some("Ed25519")) => Public::Ed25519(bytes("x")?),
            _ => Public::Unusable("it must be RSA, P-256, P-384 or Ed25519"),
        })
    }
}

impl Key {
    /// None if the key is not for signatures.
    pub fn read(key: &Value) -> Option<Key> {
        let public = Public::read(key).unwrap_or(Public::Unusable("a field is missing, or is not Base64"));
        (key["use"] != "enc").then(|| Key { id: key["kid"].as_str().map(str::to_owned), public })
    }

    fn has_signed(&self, algorithm: &str, text: &str, by: &[u8]) -> bool {
        let rsa =
            |n: &[u8], e: &[u8], how: &'static RsaParameters| RsaPublicKeyComponents { n, e }.verify(how, text.as_bytes(), by).is_ok();
        let curve =
            |key: &[u8], how: &'static dyn VerificationAlgorithm| UnparsedPublicKey::new(how, key).verify(text.as_bytes(), by).is_ok();
        match (&self.public, algorithm) {
            (Public::Rsa { n, e }, "RS256") => rsa(n, e, &signature::RSA_PKCS1_2048_8192_SHA256),
            (Public::Rsa { n, e }, "RS384") => rsa(n, e, &signature::RSA_PKCS1_2048_8192_SHA384),
            (Public::Rsa { n, e }, "RS512") => rsa(n, e, &signature::RSA_PKCS1_2048_8192_SHA512),
            (Public::Rsa { n, e }, "PS256") => rsa(n, e, &signature::RSA_PSS_2048_8192_SHA256),
            (Public::Rsa { n, e }, "PS384") => rsa(n, e, &signature::RSA_PSS_2048_8192_SHA384),
            (Public::Rsa { n, e }, "PS512") => rsa(n, e, &signature::RSA_PSS_2048_8192_SHA512),
            (Public::P256(key), "ES256") => curve(key, &signature::ECDSA_P256_SHA256_FIXED),
            (Public::P384(key), "ES384") => curve(key, &signature::ECDSA_P384_SHA384_FIXED),
            (Public::Ed25519(key), "EdDSA") => curve(key, &signature::ED25519),
            _ => false,
        }
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a reader must support. None are supported here.
    crit: Option<Value>,
}

/// A token that is not checked yet.
pub struct IdToken<'a> {
    header: Header,
    signed: &'a str,
    signature: Vec<u8>,
    pub claims: Map<String, Value>,
}

impl IdToken<'_> {
    /// Fails if this is not a complete ID token, or if no key could have signed it.
    pub fn read(text: &str) -> Result<IdToken<'_>, String> {
        // RFC 7516, section 9.
        if text.split('.').count() == 5 {
            return Err("the ID token is encrypted, which is not supported. Turn off its encryption at the identity provider".into());
        }
        let token = IdToken::parse(text).ok_or("this is not a valid ID token. Check that you have copied all of it")?;
        if !ALGORITHMS.contains(&token.header.alg.as_str()) {
            let (found, allowed) = (quoted(&token.header.alg), ALGORITHMS.join(", "));
            return Err(format!("the ID token has the algorithm `{found}`; allowed: {allowed}. Choose such a signing key at its provider"));
        }
        Ok(token)
    }

    fn parse(text: &str) -> Option<IdToken<'_>> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let bytes = |part: &str| URL_SAFE_NO_PAD.decode(part).ok();
        let header: Header = serde_json::from_slice(&bytes(header)?).ok()?;
        let claims = serde_json::from_slice(&bytes(claims)?).ok()?;
        header.crit.is_none().then_some(IdToken { header, signed, signature: bytes(signature)?, claims })
    }

    /// The issuer that the token names.
    pub fn issuer(&self) -> &str {
        self.claims.get("iss").and_then(Value::as_str).unwrap_or_default()
    }

    /// Whether one of these keys has signed the token. If the token names no key, all are tried.
    pub fn is_signed_by(&self, keys: &[Key]) -> bool {
        let is_meant = |key: &&Key| self.header.kid.is_none() || key.id.is_none() || self.header.kid == key.id;
        keys.iter().filter(is_meant).any(|key| key.has_signed(&self.header.alg, self.signed, &self.signature))
    }

    /// The reason why the key that the token names can't be used.
    pub fn unusable_key(&self, keys: &[Key]) -> Option<&'static str> {
        let mut named = keys.iter().filter(|key| key.id == self.header.kid || keys.len() == 1);
        named.find_map(|key| if let Public::Unusable(why) = key.public { Some(why) } else { None })
    }

    /// Checks that the token is valid for `audience` at this time, in seconds since 1970. The error gives the reason.
    pub fn check(&self, issuer: &str, audience: &str, now: f64) -> Result<(), String> {
        let claim = |name: &str| self.claims.get(name).filter(|value| !value.is_null());
        let is_for = match claim("aud") {
            Some(Value::Array(several)) => several.iter().any(|one| one == audience),
            one => one.is_some_and(|one| one == audience),
        };
        let expires = claim("exp").and_then(Value::as_f64).ok_or("the ID token has no valid expiry (`exp`)")?;
        let begins = claim("nbf").map_or(Some(0.0), Value::as_f64).ok_or("the `nbf` of the ID token is not a time")?;
        match () {
            () if self.issuer() != issuer => Err("the ID token is from another issuer".into()),
            () if !is_for => Err(format!("the ID token is for another audience; `aud` must be `{audience}`")),
            () if claim("sub").and_then(Value::as_str).is_none_or(str::is_empty) => Err("the ID token has no `sub`".into()),
            () if expires + CLOCK_S_MAX <= now => Err("the ID token has expired".into()),
            () if begins - CLOCK_S_MAX > now => {
                Err("the ID token is not valid yet (`nbf`). Check the clocks of the provider and of this server".into())
            }
            () => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair};
    use serde_json::json;

    use super::*;

    fn encode(value: &Value) -> String {
        URL_SAFE_NO_PAD.encode(value.to_string())
    }

    fn pair(seed: u8) -> (Ed25519KeyPair, Key) {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let x = URL_SAFE_NO_PAD.encode(pair.public_key());
        let key = Key::read(&json!({"kty": "OKP", "crv": "Ed25519", "kid": seed.to_string(), "x": x})).unwrap();
        (pair, key)
    }

    fn token(by: &Ed25519KeyPair, header: &Value, claims: &Value) -> String {
        let signed = format!("{}.{}", encode(header), encode(claims));
        let signature = URL_SAFE_NO_PAD.encode(by.sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }

    #[test]
    fn a_signature_is_valid_only_for_the_signing_key() {
        let ((own, key), (_, other)) = (pair(1), pair(2));
        let is_signed = |header: Value, keys: &[Key]| {
            let text = token(&own, &header, &json!({"sub": "a"}));
            IdToken::read(&text).is_ok_and(|token| token.is_signed_by(keys))
        };
        let keys = [other, key];
        assert!(is_signed(json!({"alg": "EdDSA"}), &keys) && is_signed(json!({"alg": "EdDSA", "kid": "1"}), &keys));
        assert!(!is_signed(json!({"alg": "EdDSA"}), &keys[..1]), "another key");
        assert!(!is_signed(json!({"alg": "EdDSA", "kid": "2"}), &keys), "it names another key");
        for algorithm in ["none", "HS256", "RS256", "ES256", "eddsa", ""] {
            assert!(!is_signed(json!({"alg": algorithm}), &keys), "{algorithm}");
        }
        assert!(!is_signed(json!({"alg": "EdDSA", "crit": ["exp"]}), &keys));

        let good = token(&own, &json!({"alg": "EdDSA"}), &json!({"sub": "a"}));
        let (signed, signature) = good.rsplit_once('.').unwrap();
        let changed = format!("{}.{}.{signature}", signed.split_once('.').unwrap().0, encode(&json!({"sub": "b"})));
        assert!(!IdToken::read(&changed).unwrap().is_signed_by(&keys));
        for text in ["", ".", "..", "a.b.c", signed, &format!("{good}="), &format!("{good}.x"), &format!("{signed}.\u{fffd}")] {
            assert!(IdToken::read(text).is_err(), "{text}");
        }
        assert!(!IdToken::read(&format!("{signed}.")).unwrap().is_signed_by(&keys));
    }

    #[test]
    fn a_shared_secret_is_not_accepted_as_a_key() {
        for key in [
            json!({"kty": "oct", "k": "c2VjcmV0"}),
            json!({"kty": "RSA", "n": "AQAB", "e": "AQAB", "use": "enc"}),
            json!({"kty": "EC", "crv": "secp256k1", "x": "AA", "y": "AA"}),
            json!({"kty": "RSA", "n": "not base64!", "e": "AQAB"}),
            json!([]),
            json!(null),
        ] {
            assert!(Key::read(&key).is_none_or(|key| matches!(key.public, Public::Unusable(_))), "{key}");
        }
    }

    #[test]
    fn a_modulus_may_have_a_leading_zero_and_padding_but_must_be_long_enough() {
        let modulus = [0xfb; 256];
        let padded = base64::engine::general_purpose::STANDARD.encode([&[0][..], &modulus].concat());
        let key = Key::read(&json!({"kty": "RSA", "n": padded, "e": "AAEAAQ=="})).unwrap();
        assert!(matches!(key.public, Public::Rsa { n, e } if n == modulus && e == [1, 0, 1]));
        let short = Key::read(&json!({"kty": "RSA", "kid": "old", "n": URL_SAFE_NO_PAD.encode([0xfb; 128]), "e": "AQAB"})).unwrap();
        let text = token(&pair(1).0, &json!({"alg": "RS256", "kid": "old"}), &json!({}));
        assert_eq!(IdToken::read(&text).unwrap().unusable_key(&[pair(2).1, short]), Some("it must have 2,048 to 8,192 bits"));
        let document = json!({"issuer": "i", "jwks_uri": "k", "scopes_supported": null});
        assert!(serde_json::from_value::<crate::oidc::document::Document>(document).unwrap().scopes_supported.is_empty());
    }

    #[test]
    fn issuer_audience_subject_and_lifetime_of_a_token_are_checked() {
        let check = |change: Value| {
            let mut claims = json!({"iss": "i", "sub": "s", "aud": "a", "exp": 1_000});
            claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let text = token(&pair(1).0, &json!({"alg": "EdDSA"}), &claims);
            IdToken::read(&text).unwrap().check("i", "a", 900.0)
        };
        for good in [json!({}), json!({"aud": ["b", "a"]}), json!({"nbf": 900}), json!({"exp": 880.5})] {
            assert_eq!(check(good.clone()), Ok(()), "{good}");
        }
        for bad in [
            json!({"iss": "j"}),
            json!({"iss": ["i"]}),
            json!({"aud": "b"}),
            json!({"aud": []}),
            json!({"aud": null}),
            json!({"sub": ""}),
            json!({"sub": 1}),
            json!({"exp": 869}),
            json!({"exp": "1000"}),
            json!({"exp": null}),
            json!({"nbf": 931}),
            json!({"nbf": "never"}),
        ] {
            assert!(check(bad.clone()).is_err(), "{bad}");
        }
    }
}
