//! The secrets and values of a request. They reach its process as variables, like those of a command. Pure.

use percent_encoding::percent_decode_str;

use crate::output::mask;
use chrono_flow_model::input::encoding::trim;
use chrono_flow_model::jobs::request::template::{self, Unfit};
use chrono_flow_model::jobs::request::{KEY_HEADER, KEY_VARIABLE};
use chrono_flow_model::notifications::target::read_key;
use chrono_flow_model::{EnvValue, HttpRequest, JobSpec, RequestPart};
use chrono_flow_platform::net::Address;

/// Jobs can neither set nor expand variables with this beginning.
const INTERNAL: &str = "CHRONO_FLOW_HTTP_";
/// The names of the parameters, separated by `=`, which no name has.
const PARAMETERS: &str = "CHRONO_FLOW_HTTP_PARAMETERS";
/// A shorter part of a URL or header is not masked, because it would be found in other text.
const PART_BYTES_MIN: usize = 6;

fn is_credential(name: &str) -> bool {
    mask::is_credential(name) && !name.eq_ignore_ascii_case(KEY_HEADER)
}

fn variable(index: usize) -> String {
    format!("{INTERNAL}SECRET_{index}")
}

/// The variables that only the request of this job needs: its secrets, and the names that it may expand.
pub fn variables(job: &JobSpec) -> impl Iterator<Item = (String, EnvValue)> {
    let secrets = job.http.iter().flat_map(|request| request.secret_names());
    let parameters = job.http.iter().filter(|request| request.expand).map(|_| {
        let names = job.parameters.keys().filter(|name| !job.env.get(*name).is_some_and(EnvValue::is_secret));
        (PARAMETERS.to_owned(), EnvValue::Text(names.flat_map(|name| [name, "="]).collect()))
    });
    secrets.enumerate().map(|(index, name)| (variable(index), EnvValue::Secret(name.clone()))).chain(parameters)
}

/// The variables of a run, with the texts of its secrets.
#[derive(Clone, Copy)]
pub(super) struct Variables<'a>(pub &'a [(String, String)]);

impl<'a> Variables<'a> {
    pub(super) fn get(self, wanted: &str) -> Option<&'a str> {
        let found = self.0.iter().find(|(name, _)| name == wanted).map(|(_, text)| text.as_str());
        // The leader sends a key only if it is that of an earlier attempt.
        if wanted == KEY_VARIABLE { found.or_else(|| self.get("CHRONO_FLOW_RUN_ID")) } else { found }
    }

    /// The value for `${NAME}`. It is never a secret.
    fn public(self, name: &str) -> Option<&'a str> {
        let is_of_run = name.starts_with("CHRONO_FLOW_") && !name.starts_with(INTERNAL);
        self.get(name).filter(|_| is_of_run || self.get(PARAMETERS).is_some_and(|all| all.split('=').any(|it| it == name)))
    }

    pub(super) fn signing_key(self, request: &HttpRequest) -> Option<Vec<u8>> {
        read_key(trim(self.get(&variable(request.secrets.len()))?))
    }

    /// The request with its values and the texts of its secrets. `secrets` still names them.
    pub(super) fn fill(self, request: &HttpRequest) -> Result<HttpRequest, Unfit> {
        let mut filled = template::expand(request, |name| self.public(name))?;
        for (index, part) in request.secrets.keys().enumerate() {
            let text = self.get(&variable(index)).unwrap_or_default();
            filled.set(part.clone(), if *part == RequestPart::Body { text } else { trim(text) }.to_owned());
        }
        Ok(filled)
    }
}

/// The texts to mask in the output, because many servers repeat parts of a request: its credentials, and the parts of secrets.
pub fn credentials(request: &HttpRequest, env: &[(String, String)]) -> Vec<String> {
    let Ok(request) = Variables(env).fill(request) else { return Vec::new() };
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
        for path in [url.path(), address.sent_path()] {
            parts.extend(path.split('/').filter(is_key).chain([path]).filter(|_| is_secret).map(str::to_owned));
        }
    }
    let decoded: Vec<String> = parts.iter().map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned()).collect();
    parts.into_iter().chain(decoded).filter(|part| part.len() >= PART_BYTES_MIN).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_a_secret_url_is_masked_as_it_is_sent() {
        let request: HttpRequest = serde_json::from_str(r#"{"url": {"secret": "hook"}}"#).unwrap();
        let env = [(variable(0), "https://h/Tok^en%2F12345".to_owned())];
        let parts = credentials(&request, &env);
        assert!(parts.contains(&"Tok^en%2F12345".to_owned()), "{parts:?}");
    }
}
