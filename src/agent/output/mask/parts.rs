//! Finds the credentials inside of a secret with a structure: a URL, JSON, or `NAME=value` pairs. Pure.

use percent_encoding::percent_decode_str;
use serde_json::Value;

/// A value is a credential if its name contains one of these.
const CREDENTIAL_WORDS: [&str; 10] = ["auth", "code", "cookie", "credential", "key", "pass", "pwd", "secret", "sig", "token"];
/// A shorter value is often a setting, and would be found in other text.
const VALUE_CHARS_MIN: usize = 12;
const PASSWORD_CHARS_MIN: usize = 4;
/// How many structures may lie within each other, as JSON in a line, with a URL in it. The levels of one JSON text count as one.
const NESTING_MAX: u32 = 4;

pub fn is_credential(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
}

pub(super) fn credentials_in(secret: &str) -> Vec<String> {
    let mut parts = Vec::new();
    search(secret, NESTING_MAX, &mut parts);
    parts.sort_unstable();
    parts.dedup();
    parts
}

fn search(text: &str, nesting_left: u32, parts: &mut Vec<String>) {
    if nesting_left == 0 {
        return;
    }
    if let Ok(json @ (Value::Object(_) | Value::Array(_))) = serde_json::from_str(text) {
        return search_json("", &json, nesting_left, parts);
    }
    for password in text.split("://").skip(1).filter_map(password_of_url) {
        let decoded = percent_decode_str(password).decode_utf8_lossy();
        if decoded.chars().count() >= PASSWORD_CHARS_MIN {
            parts.extend([password.to_owned(), decoded.into_owned()]);
        }
    }
    search_lines(text, nesting_left, parts);
    search_pairs(text, parts);
}

/// Finds `name=value` within a line, as in a query, the connection string of a database, or the output of `declare -x`.
fn search_pairs(text: &str, parts: &mut Vec<String>) {
    for pair in text.split(|character: char| character.is_whitespace() || "?&;".contains(character)) {
        let Some((name, value)) = pair.split_once('=') else { continue };
        let value = value.trim_matches(['"', '\'']);
        if is_worth_hiding(name, value) {
            parts.push(value.to_owned());
            parts.push(percent_decode_str(value).decode_utf8_lossy().into_owned());
        }
    }
}

fn is_worth_hiding(name: &str, value: &str) -> bool {
    // The key file of a service account has the public addresses `auth_uri` and `token_uri`.
    is_credential(name) && !name.ends_with("_uri") && value.chars().count() >= VALUE_CHARS_MIN
}

fn take_value(name: &str, value: &str, nesting_left: u32, parts: &mut Vec<String>) {
    if is_worth_hiding(name, value) {
        parts.push(value.to_owned());
    }
    search(value, nesting_left - 1, parts);
}

/// The parser has limited the depth.
fn search_json(name: &str, json: &Value, nesting_left: u32, parts: &mut Vec<String>) {
    match json {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| search_json(name, value, nesting_left, parts)),
        Value::Array(items) => {
            // Judges a long name once, and not for each item.
            let name = if is_credential(name) { "key" } else { "" };
            items.iter().for_each(|item| search_json(name, item, nesting_left, parts));
        }
        Value::String(text) => take_value(name, text, nesting_left, parts),
        Value::Number(number) => take_value(name, &number.to_string(), nesting_left, parts),
        Value::Bool(_) | Value::Null => {}
    }
}

/// `text` follows the `://` of a URL.
fn password_of_url(text: &str) -> Option<&str> {
    let url = text.split(char::is_whitespace).next()?;
    let (user, rest) = url.split_once(':')?;
    let before_slash = rest.split('/').next()?;
    if user.contains('/') {
        return None;
    }
    if let Some((password, _)) = before_slash.rsplit_once('@') {
        return Some(password);
    }
    // People forget to encode a slash in a password. A number before the slash is a port.
    let is_port = before_slash.parse::<u16>().is_ok();
    rest.split_once('@').map(|(password, _)| password).filter(|_| !is_port)
}

fn search_lines(text: &str, nesting_left: u32, parts: &mut Vec<String>) {
    let mut rest = text;
    while !rest.is_empty() {
        let line = rest.split_inclusive('\n').next().unwrap_or(rest);
        let mut length = line.len();
        if let Some((left, right)) = line.split_once('=')
            && let Some(name) = variable_name(left)
        {
            let value_at = line.len() - right.trim_start_matches([' ', '\t']).len();
            if let Some((value, quoted_length)) = read_quoted(&rest[value_at..]) {
                take_value(name, &value, nesting_left, parts);
                length = length.max(value_at + quoted_length);
            } else {
                // A shell ends the value before a comment, and `docker --env-file` does not.
                take_value(name, right.trim(), nesting_left, parts);
                if let Some((value, _)) = right.split_once(" #") {
                    take_value(name, value.trim(), nesting_left, parts);
                }
            }
        }
        rest = &rest[length..];
    }
}

/// The name in the text before a `=`.
fn variable_name(text: &str) -> Option<&str> {
    let text = text.trim();
    let name = text.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(text).trim_start();
    Some(name).filter(|name| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c)))
}

/// The value in the quotes at the beginning of `text` as a shell reads it, and its length with the quotes. It can have several lines.
fn read_quoted(text: &str) -> Option<(String, usize)> {
    let quote = text.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let escapes: &[(&str, char)] =
        if quote == '"' { &[(r"\\", '\\'), (r#"\""#, '"'), (r"\$", '$'), (r"\`", '`')] } else { &[(r"'\''", '\''), (r#"'"'"'"#, '\'')] };
    let (mut value, mut at) = (String::new(), 1);
    loop {
        if let Some((escape, character)) = escapes.iter().find(|(escape, _)| text[at..].starts_with(escape)) {
            value.push(*character);
            at += escape.len();
            continue;
        }
        let character = text[at..].chars().next()?;
        at += character.len_utf8();
        if character == quote {
            return Some((value, at));
        }
        value.push(character);
    }
}
