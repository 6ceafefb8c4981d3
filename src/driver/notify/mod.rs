//! Sends notifications to their targets, and traces to their collector. The ledger creates the messages, and `engine::notify_queue` decides
//! when they are sent.
//!
//! - `letter` has the texts, and `forms` formats them for each kind of target. These are pure. `trace` formats and sends traces.
//! - `work` adds the occurrence behind each run to a letter.
//! - `http` sends requests, `mail` sends mail, and `smtp` speaks to its server. `attempt` has their results.
//!
//! Invariants:
//! - An attempt ends within a time limit and uses little memory, whatever the target does.
//! - Errors never contain a secret of the target.

mod attempt;
mod forms;
mod http;
pub mod letter;
mod mail;
mod smtp;
pub mod trace;
mod work;

use std::path::PathBuf;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use url::Url;

use chrono_flow_model::input::encoding;
use chrono_flow_model::secrets::escapes;
use chrono_flow_model::text::visible;
use chrono_flow_model::{EnvValue, Target, TargetKind, UnixMs};
use chrono_flow_platform::net::{Allowed, Client, Dialer};
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::os::secrets;

pub use attempt::{Blame, Delivered, Progress, Setback};
pub use forms::environment;
pub use letter::{Background, Letter, letter, letter_from, test};

/// The timeout for connecting, with the proxy and TLS.
const CONNECT_MAX: Duration = Duration::from_secs(10);
/// After this many failures that may be about the message, it is also tried without its output.
const DOUBTS_MAX: u32 = 3;
/// Shorter parts of a secret are not masked in errors.
const SECRET_CHARS_MIN: usize = 6;

/// The settings of notifications and traces.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Settings {
    /// Whether targets can have private addresses.
    pub allows_private: bool,
    /// The directory with the secrets that targets name.
    pub secrets_dir: Option<PathBuf>,
    /// The public address of the pages.
    pub public_url: Option<String>,
    /// The address of the collector for traces.
    pub traces_url: Option<String>,
}

/// The reason why a message was not delivered.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// The target may accept it later.
    #[error("{0}")]
    Away(String),
    /// The target refuses this message with its current settings.
    #[error("{0}")]
    Refused(String),
}

impl From<Setback> for Failure {
    fn from(Setback { blame, why }: Setback) -> Failure {
        if blame == Blame::Message { Failure::Refused(why) } else { Failure::Away(why) }
    }
}

pub struct Mailer {
    pub settings: Settings,
    dialer: Dialer,
    client: Client,
}

/// The secrets of a target, read from their files.
#[derive(Default)]
struct Secrets {
    url: Option<String>,
    key: Option<String>,
}

impl Mailer {
    pub fn new(settings: Settings) -> Mailer {
        let allowed = if settings.allows_private { Allowed::PublicAndPrivate } else { Allowed::Public };
        Mailer::over(settings, Dialer::new(CONNECT_MAX).allowing(allowed))
    }

    fn over(settings: Settings, dialer: Dialer) -> Mailer {
        Mailer { settings, client: Client::new(dialer.clone()), dialer }
    }

    /// Sends a message to any target except a job. Returns when it is delivered. A mail that has missed a recipient counts as refused.
    pub async fn send(&self, target: &Target, letter: &Letter, now: UnixMs) -> Result<(), Failure> {
        match self.attempt(target, letter, &mut Progress::default(), now).await? {
            Delivered::Partly { why, .. } => Err(Failure::Refused(why)),
            Delivered::Fully | Delivered::Needless => Ok(()),
        }
    }

    /// Calls the address of an external monitor.
    pub async fn call(&self, url: &EnvValue) -> Result<(), Failure> {
        let read = Secrets { url: self.read_url(Some(url)).await?, key: None };
        let post = forms::Post { url: read.url.clone().unwrap_or_default(), headers: Vec::new(), body: String::new() };
        Ok(self.post(TargetKind::Healthchecks, post, wall_now()).await.map_err(|setback| setback.blame.with(read.hide(setback.why)))?)
    }

    /// Sends JSON to an address from the operator's settings.
    pub async fn post_json(&self, url: &str, body: String) -> Result<(), Failure> {
        let headers = vec![("content-type", "application/json".to_owned())];
        Ok(self.post(TargetKind::Webhook, forms::Post { url: url.to_owned(), headers, body }, wall_now()).await?)
    }

    /// Makes one attempt to deliver a message. If the target refuses its content, this tries once more without the output.
    pub(crate) async fn attempt(
        &self,
        target: &Target,
        letter: &Letter,
        progress: &mut Progress,
        now: UnixMs,
    ) -> Result<Delivered, Setback> {
        // An owner gets neither the files nor the private network of the controller.
        let limited = target.owner.as_ref().map(|_| {
            Mailer::over(Settings { secrets_dir: None, ..self.settings.clone() }, self.dialer.clone().allowing(Allowed::OnlyPublic))
        });
        limited.as_ref().unwrap_or(self).deliver(target, letter, progress, now).await
    }

    async fn deliver(&self, target: &Target, letter: &Letter, progress: &mut Progress, now: UnixMs) -> Result<Delivered, Setback> {
        let read = Secrets { url: self.read_url(target.url.as_ref()).await?, key: self.read(target.key.as_ref()).await? };
        let mut result = self.transmit(target, &read, letter, progress, now).await;
        let blame = result.as_ref().err().map(|setback| setback.blame);
        let is_doubtful = matches!(blame, Some(Blame::Either(_)));
        progress.doubts += u32::from(is_doubtful);
        if letter.output.is_some() && (blame == Some(Blame::Message) || (is_doubtful && progress.doubts >= DOUBTS_MAX)) {
            tokio::time::sleep(target.kind.pace().unwrap_or_default()).await;
            let text = format!("{} The output is left out, because the target has refused it.", letter.text);
            result = self.transmit(target, &read, &Letter { text, output: None, ..letter.clone() }, progress, now).await;
        }
        match result {
            Ok(Delivered::Partly { why, is_pending }) => Ok(Delivered::Partly { why: read.hide(why), is_pending }),
            result => result.map_err(|setback| setback.blame.with(read.hide(setback.why))),
        }
    }

    async fn transmit(
        &self,
        target: &Target,
        read: &Secrets,
        letter: &Letter,
        progress: &mut Progress,
        now: UnixMs,
    ) -> Result<Delivered, Setback> {
        if target.kind == TargetKind::Email {
            return self.mail(target, read.url.as_deref().unwrap_or_default(), letter, progress).await;
        }
        let mut result = Ok(Delivered::Needless);
        for post in forms::post(target.kind, read.url.as_deref(), read.key.as_deref(), letter, now).map_err(Setback::wrong)? {
            // A request that is refused for its content does not stop the others.
            result = match self.post(target.kind, post, now).await {
                Err(setback) if setback.blame != Blame::Message => return Err(setback),
                sent => result.and(sent).map(|()| Delivered::Fully),
            };
        }
        result
    }

    async fn read_url(&self, url: Option<&EnvValue>) -> Result<Option<String>, Setback> {
        Ok(self.read(url).await?.map(|url| encoding::trim(&url).to_owned()))
    }

    async fn read(&self, secret: Option<&EnvValue>) -> Result<Option<String>, Setback> {
        match secret {
            None => Ok(None),
            Some(EnvValue::Text(text)) => Ok(Some(text.clone())),
            Some(EnvValue::Secret(name)) => {
                let read = secrets::read_one(self.settings.secrets_dir.clone(), name.clone()).await;
                read.map(Some).map_err(Setback::away)
            }
        }
    }
}

impl Secrets {
    /// Masks the secrets in an error, because many servers repeat the request.
    fn hide(&self, why: String) -> String {
        let url = self.url.as_deref().and_then(|url| Url::parse(url).ok());
        let mut parts = Vec::from_iter(url.as_ref().and_then(Url::password));
        for secret in self.url.iter().chain(&self.key) {
            // Keeps the host of a URL, because it is not secret and shows which target has failed.
            let (scheme, rest) = secret.split_once("://").unwrap_or(("", secret));
            let host = rest.rsplit_once('@').map_or(rest, |(_, rest)| rest).split(['/', '?', ':']).next();
            let host = host.filter(|_| !scheme.is_empty()).unwrap_or_default();
            parts.extend(rest.split(['/', '?', '&', '=', ':', '@']).filter(|part| *part != host));
        }
        let decoded = Vec::from_iter(parts.iter().map(|part| percent_decode_str(part).decode_utf8_lossy()));
        parts.extend(decoded.iter().map(|part| &**part));
        parts.retain(|part| part.len() >= SECRET_CHARS_MIN);
        visible(&escapes::hide(&why, &parts)).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_contains_no_escaped_secret() {
        let secrets = Secrets { url: Some("https://a.example/in?token=k3J%2B9xQm2".into()), key: Some("tk_ü\"+abcdef".into()) };
        let said = r#"k3J+9xQm2 k3J%2b9xQm2 tk_\u00fc\"+abcdef tk_%C3%BC%22%2Babcdef"#;
        assert_eq!(secrets.hide(said.into()), "*** *** *** ***");
    }

    #[test]
    fn an_error_contains_no_secrets_and_no_control_characters() {
        let url = "https://user:p4ssw0rd@hooks.example.com:8443/services/T0000/B0000000?token=abcdefgh";
        let secrets = Secrets { url: Some(url.into()), key: Some("whsec_c2VjcmV0".into()) };
        let said = format!("hooks.example.com answered 404: no POST {url}\u{1b}[2J whsec_c2VjcmV0");
        let why = secrets.hide(said);
        assert!(why.starts_with("hooks.example.com answered 404: no POST https://user:***@hooks.example.com:8443/***/"), "{why}");
        for secret in ["p4ssw0rd", "B0000000", "abcdefgh", "c2VjcmV0", "\u{1b}"] {
            assert!(!why.contains(secret), "{why}");
        }
    }
}
