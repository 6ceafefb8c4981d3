//! Checks that a call comes from somebody with the key, and identifies its delivery. No error repeats a text of the call.

use ring::{digest, hmac};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::jobs::request::signature;
use crate::notifications::target::read_key;
use crate::time::SECOND_MS;
use crate::variants::variants;
use crate::{Misfit, UnixMs};

use super::call::{Call, CallResult, Refused};

/// As in the libraries of Standard Webhooks.
const TOLERANCE_S: u64 = 300;
const LABEL_CHARS_MAX: usize = 100;
const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The proof that the sender of a call has the key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Verify {
    /// The key is in `Authorization: Bearer KEY`, or in `?key=KEY`.
    #[default]
    Token,
    /// `X-Hub-Signature-256` signs the body.
    Github,
    /// The key is in `X-Gitlab-Token`.
    Gitlab,
    /// The call is signed by Standard Webhooks.
    Standard,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Verified {
    /// Two calls with a common id are the same delivery. The ledger keeps them, so they are a format.
    pub ids: Vec<[u8; 16]>,
    /// The sender's id, without blanks. It may be empty.
    pub label: String,
}

impl Verified {
    /// The key of its delivery and its runs.
    pub fn key(&self, hook: &str) -> String {
        format!("{hook} {}", self.label).trim_end().to_owned()
    }

    /// The sender's id, from such a key. The database has no other record of it.
    pub fn id_in_key(key: &str) -> Option<[u8; 16]> {
        key.rsplit_once(' ').map(|(hook, label)| id_of(hook, label))
    }
}

/// Hexadecimal digits are valid base64, so the key suits every kind of hook, and needs no escapes in a URL.
pub fn new_key(random: [u8; 32]) -> String {
    format!("whsec_{}", hex::encode(random))
}

impl Verify {
    pub const ALL: [Verify; 4] = variants();

    pub fn name(self) -> &'static str {
        match self {
            Verify::Token => "token",
            Verify::Github => "github",
            Verify::Gitlab => "gitlab",
            Verify::Standard => "standard",
        }
    }

    pub fn check_key(self, key: &str) -> Result<(), Misfit> {
        match self {
            Verify::Standard if read_key(key).is_none() => Err(Misfit::value("key", "a key in another format", "`whsec_` and base64")),
            _ if key.trim() != key => Err(Misfit::value("key", "a blank at its start or end", "a key without one")),
            _ => Ok(()),
        }
    }

    pub fn check(self, hook: &str, key: &str, call: &Call, now: UnixMs) -> Result<Verified, Refused> {
        self.authenticate(key, call, now).map_err(|why| CallResult::Unverified.because(why))?;
        let id = match self {
            Verify::Token => call.header(IDEMPOTENCY_KEY),
            Verify::Github => call.header("x-github-delivery"),
            Verify::Gitlab => call.header(IDEMPOTENCY_KEY).or(call.header(signature::ID)),
            Verify::Standard => standard_header(call, signature::ID).ok(),
        };
        let label = id.map(label_of);
        let mut ids = Vec::from_iter(label.iter().map(|label| id_of(hook, label)));
        match (self, call.header("x-gitlab-event-uuid")) {
            // GitHub does not sign its id, so a listener could send the body again with another one.
            (Verify::Github, _) => ids.push(hash(&[hook, "body"], &call.body)),
            // GitLab before 17.4. Events that cause each other share this header.
            (Verify::Gitlab, Some(event)) if id.is_none() => ids.push(hash(&[hook, "event", event], &call.body)),
            _ => {}
        }
        Ok(Verified { ids, label: label.unwrap_or_default() })
    }

    fn authenticate(self, key: &str, call: &Call, now: UnixMs) -> Result<(), String> {
        match self {
            Verify::Token => {
                let login = call.header("authorization").and_then(|login| login.split_once(' '));
                let bearer = login.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, token)| token.trim());
                match &call.key {
                    // People paste base64 into a query, where each `+` arrives as a blank.
                    Some(given) => check_token(key, given).or_else(|_| check_token(key, &given.replace(' ', "+"))),
                    None => check_token(key, bearer.ok_or("it has neither `Authorization: Bearer KEY` nor `?key=KEY`")?),
                }
            }
            Verify::Gitlab => check_token(key, required(call, "x-gitlab-token")?),
            Verify::Github => {
                let tag = required(call, "x-hub-signature-256")?.strip_prefix("sha256=").and_then(|tag| hex::decode(tag).ok());
                let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
                check_signature(tag.is_some_and(|tag| hmac::verify(&key, &call.body, &tag).is_ok()))
            }
            Verify::Standard => check_standard(key, call, now),
        }
    }
}

/// Compares in constant time.
fn check_token(key: &str, given: &str) -> Result<(), String> {
    let mac = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
    hmac::verify(&mac, given.as_bytes(), hmac::sign(&mac, key.as_bytes()).as_ref()).map_err(|_| "its key is wrong".to_owned())
}

fn check_standard(key: &str, call: &Call, now: UnixMs) -> Result<(), String> {
    let id = standard_header(call, signature::ID)?;
    let seconds: i64 = standard_header(call, signature::TIMESTAMP)?.parse().map_err(|_| "its timestamp is not a number of seconds")?;
    let signatures = standard_header(call, signature::SIGNATURE)?;
    check_signature(read_key(key).is_some_and(|key| signature::verifies(&key, id, seconds, &call.body, signatures)))?;
    match seconds.abs_diff(now.0 / SECOND_MS) {
        ..=TOLERANCE_S => Ok(()),
        off => Err(format!("its signature is right, but its timestamp is {off} s off; allowed: {TOLERANCE_S} s")),
    }
}

fn check_signature(is_right: bool) -> Result<(), String> {
    if is_right { Ok(()) } else { Err("its signature is wrong. The sender has another key, or a proxy has changed the body".into()) }
}

/// Svix sends the same headers under its own name.
fn standard_header<'a>(call: &'a Call, name: &str) -> Result<&'a str, String> {
    required(call, name).or_else(|missing| call.header(&name.replace("webhook", "svix")).ok_or(missing))
}

fn required<'a>(call: &'a Call, name: &str) -> Result<&'a str, String> {
    call.header(name).ok_or_else(|| format!("it lacks the header `{name}`"))
}

/// A long or unusual id gets a hash, so that different ids have different labels.
fn label_of(id: &str) -> String {
    let plain = String::from_iter(id.chars().filter(char::is_ascii_graphic).take(LABEL_CHARS_MAX));
    if plain == id { plain } else { format!("{plain:.60}~{}", hex::encode(hash(&[], id.as_bytes()))) }
}

fn id_of(hook: &str, label: &str) -> [u8; 16] {
    hash(&[hook, "id"], label.as_bytes())
}

fn hash(scope: &[&str], content: &[u8]) -> [u8; 16] {
    let mut context = digest::Context::new(&digest::SHA256);
    for part in scope {
        context.update(part.as_bytes());
        context.update(b"\0");
    }
    context.update(content);
    *context.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}
