//! The secrets of a request. They reach its process as variables, like the secrets of a command. Pure.

use percent_encoding::percent_decode_str;

use chrono_flow_model::input::encoding::trim;
use chrono_flow_model::{EnvValue, HttpRequest, RequestPart};
use chrono_flow_platform::net::Address;

/// A shorter part of a URL or header is not masked, because it would be found in other text.
const PART_BYTES_MIN: usize = 6;
/// The value of a parameter or header is a credential if its name contains one of these.
const CREDENTIAL_WORDS: [&str; 8] = ["auth", "code", "cookie", "key", "pass", "secret", "sig", "token"];

fn is_credential(name: &str) -> bool {
    CREDENTIAL_WORDS.iter().any(|word| name.to_ascii_lowercase().contains(word)) && !name.eq_ignore_ascii_case("idempotency-key")
}

/// Jobs can't set variables with this beginning.
fn variable(index: usize) -> String {
    format!("CHRONO_FLOW_HTTP_SECRET_{index}")
}

/// The variables for the secrets of a request.
pub fn variables(request: &HttpRequest) -> impl Iterator<Item = (String, EnvValue)> {
    request.secrets.values().enumerate().map(|(index, name)| (variable(index), EnvValue::Secret(name.clone())))
}

/// The request with the texts of its secrets. `secrets` still names them.
pub(super) fn filled(request: &HttpRequest, read: impl Fn(&str) -> Option<String>) -> HttpRequest {
    let mut filled = request.clone();
    for (index, part) in request.secrets.keys().enumerate() {
        let text = read(&variable(index)).unwrap_or_default();
        filled.set(part.clone(), if *part == RequestPart::Body { text } else { trim(&text).to_owned() });
    }
    filled
}

/// The texts to mask in the output, because many servers repeat parts of a request: its credentials, and the parts of secrets.
pub fn credentials(request: &HttpRequest, env: &[(String, String)]) -> Vec<String> {
    let request = filled(request, |wanted| env.iter().find(|(name, _)| name == wanted).map(|(_, text)| text.clone()));
    let last_word = |text: &str| text.rsplit(' ').next().unwrap_or_default().to_owned();
    let is_secret = |name: &&String| is_credential(name) || request.secrets.contains_key(&RequestPart::Header((*name).clone()));
    let mut parts: Vec<String> = request.headers.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| last_word(value)).collect();
    if let Ok(address) = Address::parse(&request.url) {
        let (url, is_secret) = (&address.url, request.secrets.contains_key(&RequestPart::Url));
        parts.extend(address.login().and_then(|login| login.to_str().ok().map(last_word)));
        // Without a password, the user is a token.
        parts.push(url.password().unwrap_or(url.username()).to_owned());
        for pair in url.query().unwrap_or_default().split('&') {
            let (name, value) = pair.split_once('=').filter(|(_, value)| !value.trim_matches('=').is_empty()).unwrap_or(("key", pair));
            if is_secret || is_credential(name) {
                parts.push(value.to_owned());
            }
        }
        // Plain words in a path, such as `services`, are also in other text.
        let is_key = |segment: &&str| !segment.bytes().all(|byte| byte.is_ascii_lowercase());
        parts.extend(url.path().split('/').filter(is_key).chain([url.path()]).filter(|_| is_secret).map(str::to_owned));
    }
    let decoded: Vec<String> = parts.iter().map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned()).collect();
    parts.into_iter().chain(decoded).filter(|part| part.len() >= PART_BYTES_MIN).collect()
}
