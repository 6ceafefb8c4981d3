//! The frames of a backup, which follow `MAGIC`.
//!
//! A frame is its length (4 bytes, little-endian), the length with all bits inverted, its content, and the SHA-256 of the previous checksum
//! and the content. So frames can't be changed, left out, repeated or swapped by accident. The first previous checksum is zero.

use std::io::{self, Read};

use ring::digest::{Context, SHA256};

pub const MAGIC: &[u8] = b"chrono-flow backup\0\r\n";
/// Far more than a batch that ends with the largest row.
const FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The beginnings of files that people take for a backup, and what to do with them.
const OTHER_FILES: [(&[u8], &str); 8] = [
    (b"\x1f\x8b", "It is compressed with gzip. Unpack it first"),
    (b"\x28\xb5\x2f\xfd", "It is compressed with zstd. Unpack it first"),
    (b"PGDMP", "It is from pg_dump. Restore it with pg_restore"),
    (b"--\n-- PostgreSQL", "It is from pg_dump. Restore it with psql"),
    (b"SQLite format 3", "It is a SQLite database. Copy it into a data directory as chrono-flow.sqlite"),
    (b"chrono-flow backup", AS_TEXT),
    (b"\xef\xbb\xbfchrono-flow backup", AS_TEXT),
    (b"\xff\xfec\0h\0r\0o\0n\0o\0", AS_TEXT),
];
const AS_TEXT: &str = "A terminal or another program has probably converted it as text. Copy the original as a binary file";

/// The reason why a backup can't be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("it is not a backup of chrono-flow. {0}")]
    Foreign(&'static str),
    #[error("it is cut off after {0} bytes")]
    CutOff(u64),
    #[error("it is damaged after byte {0}")]
    Damaged(u64),
    #[error("it is from a newer version of chrono-flow, with {0}. Use that version")]
    Newer(String),
    #[error("the server could not finish it: {0}")]
    Unfinished(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The checksum of the last frame.
#[derive(Default)]
pub struct Chain([u8; 32]);

impl Chain {
    fn advance(&mut self, content: &[u8]) -> &[u8] {
        let mut hash = Context::new(&SHA256);
        hash.update(&self.0);
        hash.update(content);
        self.0.copy_from_slice(hash.finish().as_ref());
        &self.0
    }

    /// The next frame.
    pub fn frame(&mut self, content: &[u8]) -> Vec<u8> {
        let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
        [&length.to_le_bytes(), &(!length).to_le_bytes(), content, self.advance(content)].concat()
    }
}

pub struct Frames<R> {
    source: R,
    chain: Chain,
    /// The number of bytes read.
    pub position: u64,
    /// Where the current frame begins.
    began: u64,
}

impl<R: Read> Frames<R> {
    pub fn open(source: R) -> Result<Frames<R>, BackupError> {
        let mut frames = Frames { source, chain: Chain::default(), position: 0, began: 0 };
        let first = frames.up_to(MAGIC.len())?;
        if MAGIC.starts_with(&first) {
            return Ok(frames);
        }
        let known = OTHER_FILES.iter().find(|(magic, _)| first.starts_with(magic));
        Err(BackupError::Foreign(known.map_or("`chrono-flow backup FILE` makes one", |(_, advice)| advice)))
    }

    /// The checked content of the next frame.
    pub fn next(&mut self) -> Result<Vec<u8>, BackupError> {
        self.began = self.position;
        let (length, inverted) = (u32::from_le_bytes(self.exactly()?), u32::from_le_bytes(self.exactly()?));
        if length != !inverted || length as usize > FRAME_BYTES_MAX {
            return Err(self.damaged());
        }
        let content = self.up_to(length as usize)?;
        if self.exactly::<32>()? == self.chain.advance(&content) { Ok(content) } else { Err(self.damaged()) }
    }

    /// Checks that nothing follows.
    pub fn end(&mut self) -> Result<(), BackupError> {
        self.began = self.position;
        if self.up_to(1)?.is_empty() { Ok(()) } else { Err(self.damaged()) }
    }

    pub fn damaged(&self) -> BackupError {
        BackupError::Damaged(self.began)
    }

    fn exactly<const N: usize>(&mut self) -> Result<[u8; N], BackupError> {
        self.up_to(N)?.try_into().map_err(|_| BackupError::CutOff(self.position))
    }

    fn up_to(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.position += self.source.by_ref().take(count as u64).read_to_end(&mut bytes)? as u64;
        Ok(bytes)
    }
}
