//! The cluster secret. Controllers and workers share it, except invited workers.
//!
//! While it is being replaced, the first line of the file has the new secret, followed by a line with `old: ` and the old one.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use chrono_flow_model::input::encoding;

/// The minimum length. A shorter secret could be guessed from one recorded handshake.
pub const SECRET_BYTES_MIN: usize = 16;
/// The maximum length.
pub const SECRET_BYTES_MAX: usize = 4 * 1024;

/// Precedes the old secret. A secret may have several lines, but is unlikely to contain this.
const OLD: &[u8] = b"\nold: ";

/// Its `Debug` output does not contain the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterSecret {
    current: Vec<u8>,
    old: Option<Vec<u8>>,
}

/// The reason why a file has no valid secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    #[error("can't read the cluster secret {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("the cluster secret in {place} has {bytes} bytes; allowed: at least {SECRET_BYTES_MIN}. Use 32 random bytes")]
    TooShort { place: String, bytes: usize },
    #[error("the cluster secret in {place} is too long; allowed: up to {SECRET_BYTES_MAX} bytes. Check that it is the right file")]
    TooLong { place: String },
}

impl ClusterSecret {
    /// Reads the secret from a file, without one last line end. All other bytes count.
    pub fn read(path: &Path) -> Result<ClusterSecret, SecretError> {
        let unreadable = |error| SecretError::Unreadable { path: path.to_owned(), error };
        let mut bytes = Vec::new();
        let room = 2 * SECRET_BYTES_MAX as u64 + OLD.len() as u64 + b"\r\r\n!".len() as u64;
        File::open(path).and_then(|file| file.take(room).read_to_end(&mut bytes)).map_err(unreadable)?;
        ClusterSecret::from_file_bytes(&bytes, &path.display().to_string())
    }

    /// The secret in the content of a file.
    #[doc(hidden)]
    pub fn from_file_bytes(bytes: &[u8], place: &str) -> Result<ClusterSecret, SecretError> {
        ClusterSecret::parse(bytes.strip_suffix(b"\r\n").or_else(|| bytes.strip_suffix(b"\n")).unwrap_or(bytes), place)
    }

    /// The content of a file with this secret.
    #[doc(hidden)]
    pub fn to_file_bytes(&self) -> Vec<u8> {
        // The reader takes one carriage return for a part of the line end.
        let line = |secret: &Vec<u8>| if secret.ends_with(b"\r") { [secret, &b"\r"[..]].concat() } else { secret.clone() };
        let mut bytes = [&self.current].into_iter().chain(&self.old).map(line).collect::<Vec<_>>().join(OLD);
        bytes.push(b'\n');
        bytes
    }

    /// The secret from the environment variable `place`.
    pub fn from_text(text: &str, place: &str) -> Result<ClusterSecret, SecretError> {
        ClusterSecret::parse(text.as_bytes(), place)
    }

    fn parse(bytes: &[u8], place: &str) -> Result<ClusterSecret, SecretError> {
        let check = |bytes: &[u8]| match bytes.len() {
            0..SECRET_BYTES_MIN => Err(SecretError::TooShort { place: place.to_owned(), bytes: bytes.len() }),
            SECRET_BYTES_MIN..=SECRET_BYTES_MAX => Ok(bytes.to_vec()),
            _ => Err(SecretError::TooLong { place: place.to_owned() }),
        };
        let Some(at) = bytes.windows(OLD.len()).position(|part| part == OLD) else {
            return Ok(ClusterSecret { current: check(bytes)?, old: None });
        };
        let current = bytes[..at].strip_suffix(b"\r").unwrap_or(&bytes[..at]);
        Ok(ClusterSecret { current: check(current)?, old: Some(check(&bytes[at + OLD.len()..])?) })
    }

    /// What an editor has probably added to the secret. It counts for the key, so that a cluster that has it on all nodes keeps working.
    #[doc(hidden)]
    pub fn oddity(&self) -> Option<&'static str> {
        let bytes = self.bytes();
        let text = encoding::value(bytes).ok()?;
        match () {
            () if bytes.contains(&0) => Some("is saved as UTF-16"),
            () if bytes.starts_with("\u{feff}".as_bytes()) => Some("begins with a BOM"),
            () if text.len() < bytes.len() => Some("ends with an extra line end"),
            () if encoding::trim(&text) != text => Some("begins or ends with white space"),
            () => None,
        }
    }

    /// The secret that this node uses.
    #[doc(hidden)]
    pub fn bytes(&self) -> &[u8] {
        &self.current
    }

    /// The old secret, which other nodes may still use.
    #[doc(hidden)]
    pub fn old(&self) -> Option<&[u8]> {
        self.old.as_deref()
    }
}

impl ClusterSecret {
    /// Whether nodes with this secret and nodes with `before` trust each other.
    pub fn follows(&self, before: &ClusterSecret) -> bool {
        let all = |secret: &ClusterSecret| [Some(secret.current.clone()), secret.old.clone()];
        all(self).iter().flatten().any(|one| all(before).iter().flatten().any(|other| one == other))
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_reads_back_from_its_file_with_any_ending() {
        for ending in [&b""[..], b"\r", b"\n", b"\r\n", b"\xff"] {
            let current = [b"sixteen bytes or more", ending].concat();
            for old in [None, Some(current.clone())] {
                let secret = ClusterSecret { current: current.clone(), old };
                assert_eq!(ClusterSecret::from_file_bytes(&secret.to_file_bytes(), "a test").unwrap(), secret);
            }
        }
    }
}
