//! Formats a notification for each kind of target. Pure.
//!
//! - `slack` (also for Mattermost), `teams` and `ntfy` show a message. Names and output stay text there, and fit the limit in bytes.
//! - `monitors`: PagerDuty and Healthchecks, which keep a state. `parts`: what all forms use.

mod monitors;
mod ntfy;
mod parts;
mod slack;
mod teams;

use serde_json::json;
use url::Url;

use chrono_flow_model::jobs::request::signature;
use chrono_flow_model::notifications::target::read_key;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{TargetKind, UnixMs};

use super::letter::Letter;

pub use parts::{Post, plain};

const PAGERDUTY: &str = "https://events.pagerduty.com/v2/enqueue";

/// The requests to send, in order. There are none if the target does not need the message. `url` and `key` are the secrets of the target.
/// The error describes a problem with the target.
pub fn post(kind: TargetKind, url: Option<&str>, key: Option<&str>, letter: &Letter, now: UnixMs) -> Result<Vec<Post>, String> {
    let url = url.unwrap_or(PAGERDUTY);
    let parsed = || Url::parse(url).map_err(|error| format!("the `url` is not valid: {error}"));
    Ok(match kind {
        TargetKind::Webhook => vec![webhook(url, key, letter, now)?],
        TargetKind::Slack => vec![Post::json(url, &slack::message(&parsed()?, letter))],
        TargetKind::Teams => vec![Post::json(url, &teams::message(letter))],
        TargetKind::Ntfy => vec![ntfy::post(parsed()?, key, letter)?],
        TargetKind::Pagerduty => monitors::events(letter, key.unwrap_or_default()).iter().map(|event| Post::json(url, event)).collect(),
        TargetKind::Healthchecks => monitors::ping(parsed()?, letter).into_iter().collect(),
        TargetKind::Email | TargetKind::Job => Vec::new(),
    })
}

fn webhook(url: &str, key: Option<&str>, letter: &Letter, now: UnixMs) -> Result<Post, String> {
    let mut post = Post::json(url, &json!({"type": letter.kind, "timestamp": letter.at, "data": letter}));
    let (id, seconds) = (letter.id.to_string(), now.0.div_euclid(SECOND_MS));
    post.headers.extend([(signature::ID, id.clone()), (signature::TIMESTAMP, seconds.to_string())]);
    if let Some(key) = key {
        post.headers.push((signature::SIGNATURE, sign(key, &id, seconds, &post.body)?));
    }
    Ok(post)
}

/// Standard Webhooks 1.0.
fn sign(key: &str, id: &str, seconds: i64, body: &str) -> Result<String, String> {
    let key = read_key(key).ok_or("the `key` is not valid; allowed: `whsec_` and base64")?;
    Ok(signature::sign(&key, id, seconds, body.as_bytes()))
}

/// The environment for a job that is the target of notifications.
pub fn environment(letter: &Letter) -> Vec<(String, String)> {
    let run = letter.runs.first().filter(|_| letter.count == 1);
    let values = [
        ("", Some(letter.kind.clone())),
        ("_ID", Some(letter.id.to_string())),
        ("_TITLE", Some(letter.title.clone())),
        ("_TEXT", Some(letter.text.clone())),
        ("_OUTPUT", letter.output.clone()),
        ("_LINK", letter.link.clone()),
        ("_COUNT", Some(letter.count.to_string())),
        ("_FOLDER", letter.folder.clone()),
        ("_JOB", run.map(|run| run.job_name.clone())),
        ("_RUN", run.map(|run| run.id.to_string())),
    ];
    values.into_iter().filter_map(|(name, value)| Some((format!("CHRONO_FLOW_EVENT{name}"), value?))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use uuid::Uuid;

    use super::*;

    pub fn letter() -> Letter {
        Letter {
            occurrences: Vec::new(),
            kind: "job.failure".into(),
            title: "a/<b> failed".into(),
            text: "It ran on w, and failed.".into(),
            output: Some("one\ntwo ``` <x>".into()),
            is_good: false,
            is_over: false,
            ..crate::notify::letter::test(Uuid::from_u128(5), UnixMs(1_790_000_000_000), "ops", Some("https://cron.example/"))
        }
    }

    pub fn made(kind: TargetKind, url: &str, letter: &Letter) -> Post {
        post(kind, Some(url), Some("whsec_MTIz"), letter, UnixMs(1_614_265_330_999)).unwrap().remove(0)
    }

    pub fn body(post: &Post) -> Value {
        serde_json::from_str(&post.body).unwrap()
    }

    #[test]
    fn a_signature_is_that_of_standard_webhooks() {
        // The example from the reference libraries of the specification.
        let signed =
            sign("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signed.unwrap(), "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        assert!(["MTIz", "whsec_", "whsec_?"].iter().all(|key| sign(key, "", 0, "").is_err()));
        let post = made(TargetKind::Webhook, "https://a", &letter());
        let names: Vec<&str> = post.headers.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, ["content-type", "webhook-id", "webhook-timestamp", "webhook-signature"]);
        let body: Value = serde_json::from_str(&post.body).unwrap();
        assert_eq!((&body["type"], &body["data"]["title"]), (&json!("job.failure"), &json!("a/<b> failed")));
    }

    #[test]
    fn any_letter_fits_the_limits_of_each_service_and_keeps_the_end_of_its_output() {
        for piece in ["a", "ж", "😀", "&", "\""] {
            let (title, text) = (piece.repeat(255) + " failed", (piece.repeat(200) + "\n").repeat(50));
            let long = Letter { title, output: Some(format!("{text}the error")), text, ..letter() };
            let kinds = [TargetKind::Slack, TargetKind::Teams, TargetKind::Ntfy, TargetKind::Healthchecks, TargetKind::Pagerduty];
            let posts = kinds.map(|kind| made(kind, "https://a/b", &long));
            assert!(posts.iter().all(|post| post.body.contains("the error")), "{piece}");
            let [slack, teams, ntfy, healthchecks, pagerduty] = &posts;
            let bytes = |post: &Post, pointer: &str| body(post).pointer(pointer).unwrap().as_str().unwrap().len();
            assert!((2_000..=4_000).contains(&bytes(slack, "/text")), "{piece}");
            assert!(teams.body.encode_utf16().count() * 2 <= 28_000 && teams.body.len() <= 28_000, "{piece}");
            assert!(bytes(ntfy, "/message") < 4_096 && ntfy.body.len() < 8_192, "{piece}");
            assert!(healthchecks.body.len() <= 10_000 && bytes(pagerduty, "/payload/summary") <= 1_024, "{piece}");
        }
        assert_eq!(parts::shortened(&letter(), |_| true), letter());
    }
}
