//! Targets of notifications: their addresses, and the settings that each kind needs. Pure.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strum::VariantArray;

use crate::variants::variants;
use crate::{EnvValue, Misfit, Notify, UnixMs, limits};

/// The prefix of a webhook's key in Standard Webhooks.
const KEY_PREFIX: &str = "whsec_";
/// The placeholder for a secret. If it is sent back, the existing secret stays.
pub const HIDDEN: &str = "***";
/// The level of the cluster from which targets can be limited to folders.
pub const LIMITS_LEVEL: u32 = crate::level::FOLDERS_OF_TARGETS;

/// The kind of the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum TargetKind {
    /// Any server, with signed requests (Standard Webhooks).
    #[default]
    Webhook,
    /// A channel in Slack or Mattermost.
    Slack,
    /// A channel in Microsoft Teams.
    Teams,
    /// A service in PagerDuty. The incident ends when the job recovers.
    Pagerduty,
    /// A topic in ntfy.
    Ntfy,
    /// A check in Healthchecks.
    Healthchecks,
    /// Email addresses.
    Email,
    /// A job. It runs with the message in its environment.
    Job,
}

/// A notification target.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["kind"]), example = json!({"kind": "slack", "url": {"secret": "slack-ops"}}))]
pub struct Target {
    /// The kind of the target.
    pub kind: TargetKind,
    /// The URL of the target. It is not shown again. `email`: `smtps://USER:PASSWORD@HOST`, or `smtp://` with STARTTLS.
    /// `{"secret": "NAME"}` reads a file in the `--secrets-dir` of the controllers, or else a stored secret. In an admin's
    /// target, NAME can be a whole path, such as `ops/slack`.
    #[schemars(schema_with = "secret")]
    pub url: Option<EnvValue>,
    /// `webhook`: the key that signs the messages, `whsec_…`. Without it, the server creates a key, and shows it once. `pagerduty`: the
    /// integration key. `ntfy`: an access token. `{"secret": "NAME"}` reads a file, as in `url`.
    #[schemars(schema_with = "secret")]
    pub key: Option<EnvValue>,
    /// `email`: the address of the sender.
    #[schemars(length(min = 3, max = 255), extend("format" = "name"))]
    pub from: Option<Box<str>>,
    /// `email`: the addresses of the receivers.
    #[schemars(length(max = 50), inner(length(min = 3, max = 255)))]
    pub to: Vec<Box<str>>,
    /// `job`: the name of the job. In a response, null if you may not see that job.
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub job: Option<Box<str>>,
    /// How many of the last lines of output a message contains.
    #[schemars(range(min = 0, max = limits::OUTPUT_LINES_MAX))]
    pub output_lines: u32,
    /// Only these folders and their jobs may name the target, and it gets no messages about other jobs. Empty: all jobs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::GRANTS_MAX), inner(length(min = 1, max = limits::NAME_CHARS_MAX)))]
    pub folders: Vec<Box<str>>,
    /// The folder whose owners manage the target. It then uses only stored secrets and jobs of this folder, and public addresses. The
    /// server sets it for a target that an owner creates. The list of targets has it only with `owner=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub owner: Option<Box<str>>,
}

/// The notifications for all jobs and for the cluster.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"notify": {"to": ["ops"]}, "cluster_to": ["ops"]}))]
pub struct Announcements {
    /// The notifications for all jobs. Folders and jobs can override them.
    pub notify: Notify,
    /// The names of the targets for problems of the cluster.
    #[schemars(length(max = limits::NOTIFY_TARGETS_MAX), inner(length(min = 1, max = limits::TARGET_NAME_CHARS_MAX)))]
    pub cluster_to: Vec<Box<str>>,
    /// The leader calls this URL once a minute, so that an external monitor notices if the cluster is down. `{"secret": "NAME"}` reads a
    /// file, as in `url` of a target.
    #[schemars(schema_with = "secret")]
    pub heartbeat_url: Option<EnvValue>,
}

fn secret(_: &mut SchemaGenerator) -> Schema {
    let mut schema = EnvValue::schema();
    schema.insert("type".into(), json!(["string", "object", "null"]));
    let path_chars_max = limits::NAME_CHARS_MAX + 1 + limits::SECRET_NAME_CHARS_MAX;
    let path = json!({"type": "string", "format": "secret-path", "minLength": 1, "maxLength": path_chars_max});
    schema.insert("properties".into(), json!({"secret": path}));
    schema.insert("x-max-bytes".into(), limits::URL_BYTES_MAX.into());
    schema.insert("x-secret".into(), Value::Bool(true));
    // The client can't compare this field with the stored value.
    schema.insert("x-write-only".into(), Value::Bool(true));
    schema
}

/// Omits the secret, because this may be logged.
impl std::fmt::Debug for Announcements {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Announcements").field("notify", &self.notify).field("cluster_to", &self.cluster_to).finish_non_exhaustive()
    }
}

/// The state of a notification target.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryState {
    /// How many messages wait for the target. 0 for callers without a role on everything.
    pub waiting: u32,
    /// Since when the target fails, or loses messages or recipients. null: no such problem is known.
    pub failing_since: Option<UnixMs>,
    /// The reason for `failing_since`. Only admins see it.
    pub trouble: Option<Box<str>>,
    /// How many messages were dropped, because the target refused them or accepted none for a day. 0 for callers without a role on
    /// everything.
    pub given_up: u64,
    /// The target has accepted nothing at its current address. Only for the pages: the stored format is released, and `export` of a
    /// release would copy a new field of the API into its file.
    #[serde(skip)]
    pub is_untested: bool,
}

/// The required and the optional fields of a kind of target.
type Fields = (&'static [&'static str], &'static [&'static str]);

impl TargetKind {
    pub const ALL: [TargetKind; TargetKind::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            TargetKind::Webhook => "webhook",
            TargetKind::Slack => "slack",
            TargetKind::Teams => "teams",
            TargetKind::Pagerduty => "pagerduty",
            TargetKind::Ntfy => "ntfy",
            TargetKind::Healthchecks => "healthchecks",
            TargetKind::Email => "email",
            TargetKind::Job => "job",
        }
    }

    /// The pause between two messages, if this kind takes only one at a time.
    #[doc(hidden)]
    pub fn pace(self) -> Option<Duration> {
        match self {
            // Slack allows one message a second.
            TargetKind::Slack => Some(Duration::from_secs(1)),
            // Teams allows four.
            TargetKind::Teams => Some(Duration::from_millis(250)),
            // A wrong password then costs one login.
            TargetKind::Email => Some(Duration::ZERO),
            _ => None,
        }
    }

    /// Whether a target of this kind can have this one of the fields that depend on the kind.
    #[doc(hidden)]
    pub fn takes(self, field: &str) -> bool {
        let (needed, allowed) = self.fields();
        needed.contains(&field) || allowed.contains(&field)
    }

    fn fields(self) -> Fields {
        match self {
            TargetKind::Webhook | TargetKind::Ntfy => (&["url"], &["key"]),
            TargetKind::Slack | TargetKind::Teams | TargetKind::Healthchecks => (&["url"], &[]),
            TargetKind::Pagerduty => (&["key"], &["url"]),
            TargetKind::Email => (&["url", "from", "to"], &[]),
            TargetKind::Job => (&["job"], &[]),
        }
    }
}

impl Default for Target {
    fn default() -> Target {
        let (kind, output_lines) = (TargetKind::default(), limits::OUTPUT_LINES_DEFAULT);
        Target { kind, url: None, key: None, from: None, to: Vec::new(), job: None, output_lines, folders: Vec::new(), owner: None }
    }
}

/// Omits the secrets, because this may be logged.
impl std::fmt::Debug for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Target").field("kind", &self.kind).finish_non_exhaustive()
    }
}

impl Target {
    /// Checks fields that depend on each other.
    pub fn check(&self) -> Result<(), Misfit> {
        let (needed, allowed) = self.kind.fields();
        let kind = self.kind.name();
        let given = [
            ("url", self.url.is_some()),
            ("key", self.key.is_some()),
            ("from", self.from.is_some()),
            ("to", !self.to.is_empty()),
            ("job", self.job.is_some()),
        ];
        for (name, is_given) in given {
            if needed.contains(&name) && !is_given {
                return Err(Misfit::Missing { path: name.into(), instead: "" });
            }
            if is_given && !self.kind.takes(name) {
                let names: Vec<String> = needed.iter().chain(allowed).map(|name| format!("`{name}`")).collect();
                return Err(Misfit::value(name, format!("a target of kind `{kind}`"), format!("{} there", names.join(", "))));
            }
        }
        let schemes: &[&str] = if self.kind == TargetKind::Email { &["smtps://", "smtp://"] } else { &["https://", "http://"] };
        check_url("url", self.url.as_ref(), schemes)?;
        if let (TargetKind::Webhook, Some(EnvValue::Text(key))) = (self.kind, &self.key)
            && read_key(key).is_none()
        {
            return Err(Misfit::value("key", "text in another format", "`whsec_` and base64"));
        }
        match self.from.iter().chain(&self.to).find(|address| !address.contains('@')) {
            Some(address) => Err(Misfit::value("to", format!("`{address}`"), "email addresses such as ops@example.com")),
            None => Ok(()),
        }
    }

    /// The target for display: shows where a secret comes from, but not its value.
    pub fn without_secrets(mut self) -> Target {
        hide(&mut self.url);
        hide(&mut self.key);
        self
    }

    /// Replaces placeholders by the secrets of the `old` target.
    pub fn with_secrets_of(mut self, old: Option<&Target>) -> Target {
        reveal(&mut self.url, old.and_then(|old| old.url.as_ref()));
        reveal(&mut self.key, old.and_then(|old| old.key.as_ref()));
        self
    }
}

impl Announcements {
    pub fn check(&self) -> Result<(), Misfit> {
        check_url("heartbeat_url", self.heartbeat_url.as_ref(), &["https://", "http://"])
    }

    pub fn without_secrets(mut self) -> Announcements {
        hide(&mut self.heartbeat_url);
        self
    }

    pub fn with_secrets_of(mut self, old: &Announcements) -> Announcements {
        reveal(&mut self.heartbeat_url, old.heartbeat_url.as_ref());
        self
    }
}

/// Creates the key of a webhook from random bytes.
pub fn new_key(random: [u8; 32]) -> String {
    format!("{KEY_PREFIX}{}", STANDARD.encode(random))
}

/// The bytes of a webhook's key for signing. None if the key is invalid.
pub fn read_key(key: &str) -> Option<Vec<u8>> {
    STANDARD.decode(key.strip_prefix(KEY_PREFIX)?).ok().filter(|key| !key.is_empty())
}

/// If the URL is in a secret file, it is checked later, when it is read.
fn check_url(path: &str, url: Option<&EnvValue>, schemes: &[&str]) -> Result<(), Misfit> {
    let Some(EnvValue::Text(url)) = url else { return Ok(()) };
    let has_scheme = schemes.iter().any(|scheme| url.strip_prefix(scheme).is_some_and(|rest| !rest.is_empty()));
    match has_scheme && url.bytes().all(|byte| byte > b' ' && byte != 0x7f) {
        true => Ok(()),
        false => Err(Misfit::value(path, "text in another format", format!("a URL that starts with {}", schemes.join(" or ")))),
    }
}

fn hide(secret: &mut Option<EnvValue>) {
    if let Some(EnvValue::Text(text)) = secret {
        HIDDEN.clone_into(text);
    }
}

fn reveal(secret: &mut Option<EnvValue>, known: Option<&EnvValue>) {
    if matches!(secret, Some(EnvValue::Text(text)) if text == HIDDEN) {
        *secret = known.cloned();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::form;

    fn read(value: Value) -> Result<Target, Misfit> {
        form::check(&form::schema_of::<Target>(), &value, "")?;
        let target: Target = serde_json::from_value(value).unwrap();
        target.check().map(|()| target)
    }

    #[test]
    fn errors_name_the_required_fields_of_each_kind_and_contain_no_secret() {
        for good in [
            json!({"kind": "webhook", "url": "https://a/?key=1", "key": "whsec_MTIz"}),
            json!({"kind": "slack", "url": {"secret": "slack"}}),
            json!({"kind": "pagerduty", "key": "0123"}),
            json!({"kind": "email", "url": "smtps://u:p@mail.example.com", "from": "a@b.c", "to": ["d@e.f"]}),
            json!({"kind": "job", "job": "page-me", "output_lines": 5}),
        ] {
            assert!(read(good.clone()).is_ok(), "{good}: {:?}", read(good.clone()));
        }
        for (bad, says) in [
            (json!({"url": "https://a"}), "`kind` is missing"),
            (json!({"kind": "slack"}), "`url` is missing"),
            (json!({"kind": "slack", "url": "hush://h1dden"}), "a URL that starts with https://"),
            (json!({"kind": "email", "url": "https://h1dden", "from": "a@b.c", "to": ["d@e.f"]}), "smtps://"),
            (json!({"kind": "slack", "url": "https://a", "to": ["d@e.f"]}), "`to`: found a target of kind `slack`"),
            (json!({"kind": "slack", "url": 7}), "`url`"),
            (json!({"kind": "sms", "url": "https://a"}), "`pagerduty`"),
        ] {
            let why = read(bad.clone()).unwrap_err().to_string();
            assert!(why.contains(says) && !why.contains("h1dden"), "{bad}: {why}");
        }
    }

    #[test]
    fn a_secret_is_hidden_and_is_kept_when_the_hidden_form_is_sent_back() {
        let target = read(json!({"kind": "ntfy", "url": "https://ntfy.sh/hidden", "key": {"secret": "ntfy"}})).unwrap();
        let shown = target.clone().without_secrets();
        assert_eq!(serde_json::to_value(&shown).unwrap()["url"], HIDDEN);
        assert_eq!(serde_json::to_value(&shown).unwrap()["key"], json!({"secret": "ntfy"}));
        assert_eq!(shown.clone().with_secrets_of(Some(&target)), target);
        assert_eq!(shown.with_secrets_of(None).check().unwrap_err().path(), "url");
    }
}
