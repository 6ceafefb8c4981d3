//! Reads the files that users name, and standard input. Every read has a limit.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use chrono_flow_model::input::encoding::{self, Text};
use chrono_flow_model::limits::SMALL_FILE_BYTES_MAX;

/// The name of a file in messages.
pub fn name_of(path: &Path) -> String {
    if is_stdin(path) { "standard input".to_owned() } else { path.display().to_string() }
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Reads to the end, or fails beyond the limit.
pub fn bytes_from(reader: impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > bytes_max {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("it has more than {bytes_max} bytes")));
    }
    Ok(bytes)
}

/// The bytes of a file. `-` stands for standard input.
pub fn bytes(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    if is_stdin(path) { bytes_from(io::stdin().lock(), bytes_max) } else { bytes_from(File::open(path)?, bytes_max) }
}

/// A file with lines, such as YAML, a crontab or PEM.
pub fn document(path: &Path, bytes_max: usize) -> io::Result<Text> {
    encoding::document(&bytes(path, bytes_max)?).map_err(io::Error::other)
}

/// A file with one value whose blanks count, such as a password.
pub fn value(path: &Path) -> io::Result<String> {
    encoding::value(&bytes(path, SMALL_FILE_BYTES_MAX)?).map_err(io::Error::other)
}

/// A file with one value that has no blanks at its ends, such as a token or a URL.
pub fn word(path: &Path) -> io::Result<String> {
    value(path).map(|text| encoding::trim(&text).to_owned())
}

/// A file with certificates or a key. Lines lose their indentation, which they get in YAML.
pub fn pem(path: &Path) -> io::Result<Vec<u8>> {
    let bytes = bytes(path, SMALL_FILE_BYTES_MAX)?;
    if bytes.starts_with(b"\x30\x82") {
        return Err(io::Error::other("it is DER or PKCS #12. Convert it to PEM with openssl"));
    }
    let text = encoding::document(&bytes).map_err(io::Error::other)?;
    Ok(text.lines().flat_map(|line| [encoding::trim(line), "\n"]).collect::<String>().into_bytes())
}
