//! The digest of the image that a run has used. It is stored among the parameters of the ended run, as `secret_sources` explains.

/// No variable can have this name.
pub const DIGEST_ENTRY: &str = "=image";

/// Whether a text is a digest with an algorithm of the OCI Image Specification.
pub fn is_digest(text: &str) -> bool {
    let Some((algorithm, hash)) = text.split_once(':') else { return false };
    matches!((algorithm, hash.len()), ("sha256" | "blake3", 64) | ("sha512", 128)) && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
}
