//! Reads the file in which a command leaves values for later steps. Errors never repeat its content, because it may have a secret.

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::input::encoding;
use crate::limits::VALUES_BYTES_MAX;

use super::member::Values;

/// The variable with the path of the file.
pub const VALUES_VARIABLE: &str = "CHRONO_FLOW_VALUES";

/// Reads lines `NAME=value`. The last line of a name counts. No line may contain one of `secrets`.
pub fn parse(bytes: &[u8], secrets: &[Vec<u8>]) -> Result<Values, String> {
    let too_large = || format!("it has more than {} KiB. Store large data elsewhere, and pass on its path", VALUES_BYTES_MAX / 1024);
    if bytes.len() > VALUES_BYTES_MAX {
        return Err(too_large());
    }
    let text = encoding::document(bytes).map_err(|error| error.to_string())?;
    if text.len() > VALUES_BYTES_MAX {
        return Err(too_large()); // It was UTF-16.
    }
    let (mut values, mut previous) = (Values::new(), "");
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        if continues_base64(previous, line) {
            return Err(format!("line {number} looks like the rest of the value before it. Use `base64 -w0` or `openssl base64 -A`"));
        }
        let found = if text.is_guessed(number) { Err("is not UTF-8") } else { pair(line, secrets) };
        let (name, value) = found.map_err(|why| format!("line {number} {why}"))?;
        values.insert(name.to_owned(), value.to_owned());
        previous = value;
    }
    Ok(values)
}

/// Whether a file within the limit can have these values.
pub fn are_valid(values: &Values) -> bool {
    size(values) <= VALUES_BYTES_MAX && values.iter().all(|(name, value)| is_name(name) && !value.contains(['\0', '\n']))
}

/// The bytes of all `NAME=value`, without line ends.
pub fn size(values: &Values) -> usize {
    values.iter().map(|(name, value)| name.len() + 1 + value.len()).sum()
}

/// The error of a run whose command has succeeded, but whose values can't be used for this reason.
pub fn refusal(why: &str) -> String {
    format!("can't use the file ${VALUES_VARIABLE}: {why}")
}

fn pair<'a>(line: &'a str, secrets: &[Vec<u8>]) -> Result<(&'a str, &'a str), &'static str> {
    // The name counts too, because a secret can contain `=`.
    if secrets.iter().filter_map(|secret| str::from_utf8(secret).ok()).any(|secret| line.contains(secret)) {
        return Err("contains a secret of the job, and parameters are not secret. Give the later step the secret in its `env`");
    }
    match line.split_once('=') {
        Some((name, value)) if is_name(name) => Ok((name, value)),
        _ if line.starts_with("export ") => Err("begins with `export`. Write only NAME=value"),
        Some(_) => Err("has no valid name before its `=`. Allowed: letters, digits, `_`, `.` and `-`, without blanks"),
        None => Err("has no `=`. Write NAME=value, with the whole value on one line"),
    }
}

/// `base64` wraps at 76 characters, and `openssl` at 64. A padded last line looks like `NAME=`. A SHA-256 in hex has 64 characters too.
fn continues_base64(value: &str, line: &str) -> bool {
    let end = value.rsplit(|c: char| !c.is_ascii_alphanumeric() && !"+/".contains(c)).next().unwrap_or_default();
    matches!(end.len(), 64 | 76) && !end.chars().all(|c| c.is_ascii_hexdigit()) && BASE64_STANDARD.decode(line).is_ok()
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c))
}
