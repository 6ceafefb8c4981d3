//! The signatures of Standard Webhooks 1.0, for notifications, HTTP jobs and hooks. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::hmac::{self, Context, HMAC_SHA256, Key, Tag};

/// The names of the headers.
pub const ID: &str = "webhook-id";
pub const TIMESTAMP: &str = "webhook-timestamp";
pub const SIGNATURE: &str = "webhook-signature";

const VERSION: &str = "v1,";

/// The value of the header [`SIGNATURE`]. `seconds` is the Unix time in [`TIMESTAMP`].
pub fn sign(key: &[u8], id: &str, seconds: i64, body: &[u8]) -> String {
    format!("{VERSION}{}", STANDARD.encode(tag(&Key::new(HMAC_SHA256, key), id, seconds, body)))
}

/// Whether one of the signatures in the header is right. The caller judges the age of `seconds`.
pub fn verifies(key: &[u8], id: &str, seconds: i64, body: &[u8], header: &str) -> bool {
    let key = Key::new(HMAC_SHA256, key);
    // ring compares in constant time only what it has signed. Signing the tag again spares hashing the body for each signature.
    let right = hmac::sign(&key, tag(&key, id, seconds, body).as_ref());
    let mut given = header.split(' ').filter_map(|signature| STANDARD.decode(signature.strip_prefix(VERSION)?).ok());
    given.any(|tag| hmac::verify(&key, &tag, right.as_ref()).is_ok())
}

fn tag(key: &Key, id: &str, seconds: i64, body: &[u8]) -> Tag {
    let mut context = Context::with_key(key);
    context.update(format!("{id}.{seconds}.").as_bytes());
    context.update(body);
    context.sign()
}
