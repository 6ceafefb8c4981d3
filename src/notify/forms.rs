//! Formats a notification for each kind of target. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, Mac};
use serde_json::{Value, json};
use sha2::Sha256;

use crate::model::notifications::target::read_key;
use crate::model::{TargetKind, UnixMs};

use super::letter::Letter;

const PAGERDUTY: &str = "https://events.pagerduty.com/v2/enqueue";
/// Maximum length of a text for chats. Slack cuts texts at 40,000 characters, Teams at 28 KB, and PagerDuty's summary at 1,024.
const CHAT_CHARS_MAX: usize = 3_000;
const SUMMARY_CHARS_MAX: usize = 1_000;

/// An HTTP request.
#[derive(Clone, PartialEq, Debug)]
pub struct Post {
    pub url: String,
    pub headers: Vec<(&'static str, String)>,
    pub body: String,
}

/// `url` and `key` are the secrets of the target. None if this kind of target does not need the message. The error describes a problem with
/// the target.
pub fn post(kind: TargetKind, url: Option<&str>, key: Option<&str>, letter: &Letter, now: UnixMs) -> Result<Option<Post>, String> {
    let url = url.unwrap_or(PAGERDUTY).to_owned();
    let json = |url: String, body: Value| {
        Some(Post { url, headers: vec![("content-type", "application/json".to_owned())], body: body.to_string() })
    };
    Ok(match kind {
        TargetKind::Webhook => {
            let body = json!({"type": letter.kind, "timestamp": letter.at, "data": letter}).to_string();
            let (id, seconds) = (letter.id.to_string(), now.0.div_euclid(1_000));
            let mut headers = vec![("content-type", "application/json".to_owned()), ("webhook-id", id.clone())];
            headers.push(("webhook-timestamp", seconds.to_string()));
            if let Some(key) = key {
                headers.push(("webhook-signature", sign(key, &id, seconds, &body)?));
            }
            Some(Post { url, headers, body })
        }
        TargetKind::Slack => json(url, json!({"text": slack(letter)})),
        TargetKind::Teams => json(url, teams(letter)),
        // An incident stays open until all problems of its subject are over.
        TargetKind::Pagerduty if letter.is_good && !letter.is_over => None,
        TargetKind::Pagerduty => json(url, pagerduty(letter, key.unwrap_or_default())),
        TargetKind::Ntfy => {
            let (server, topic) = url.trim_end_matches('/').rsplit_once('/').ok_or("the `url` has no topic")?;
            let mut post = json(server.to_owned(), ntfy(letter, topic));
            if let (Some(post), Some(token)) = (&mut post, key) {
                post.headers.push(("authorization", format!("Bearer {token}")));
            }
            post
        }
        TargetKind::Healthchecks => {
            let url = url.trim_end_matches('/');
            let url = if letter.is_good { url.to_owned() } else { format!("{url}/fail") };
            Some(Post { url, headers: vec![("content-type", "text/plain; charset=utf-8".to_owned())], body: plain(letter) })
        }
        TargetKind::Email | TargetKind::Job => None,
    })
}

/// Standard Webhooks 1.0.
fn sign(key: &str, id: &str, seconds: i64, body: &str) -> Result<String, String> {
    let key = read_key(key).ok_or("the `key` is not valid; allowed: `whsec_` and base64")?;
    let mut mac = Hmac::<Sha256>::new_from_slice(&key).map_err(|error| error.to_string())?;
    mac.update(format!("{id}.{seconds}.{body}").as_bytes());
    Ok(format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes())))
}

/// Plain text for people.
pub fn plain(letter: &Letter) -> String {
    let mut text = format!("{}\n\n{}\n", letter.title, letter.text);
    if let Some(output) = &letter.output {
        text += &format!("\nThe end of its output:\n\n{output}\n");
    }
    if let Some(link) = &letter.link {
        text += &format!("\n{link}\n");
    }
    text
}

fn cut(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Cuts the beginning, because the end of the output is more important.
fn cut_front(text: &str, chars_max: usize) -> String {
    let chars = text.chars().count();
    if chars <= chars_max { text.to_owned() } else { format!("…{}", text.chars().skip(chars - chars_max).collect::<String>()) }
}

fn slack(letter: &Letter) -> String {
    let safe = |text: &str| text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let mark = if letter.is_good { ":white_check_mark:" } else { ":red_circle:" };
    let title = safe(&letter.title);
    let title = letter.link.as_ref().map_or(title.clone(), |link| format!("<{link}|{title}>"));
    let mut text = format!("{mark} *{title}*\n{}", safe(&cut(&letter.text, CHAT_CHARS_MAX)));
    if let Some(output) = &letter.output {
        text += &format!("\n```\n{}\n```", safe(&cut_front(output, CHAT_CHARS_MAX)).replace("```", "'''"));
    }
    text
}

fn teams(letter: &Letter) -> Value {
    let colour = if letter.is_good { "Good" } else { "Attention" };
    let mut body = vec![
        json!({"type": "TextBlock", "text": letter.title, "weight": "Bolder", "size": "Medium", "color": colour, "wrap": true}),
        json!({"type": "TextBlock", "text": cut(&letter.text, CHAT_CHARS_MAX), "wrap": true}),
    ];
    if let Some(output) = &letter.output {
        body.push(json!({"type": "TextBlock", "text": cut_front(output, CHAT_CHARS_MAX), "fontType": "Monospace", "wrap": true}));
    }
    let actions: Vec<Value> =
        letter.link.iter().map(|link| json!({"type": "Action.OpenUrl", "title": "Open in Chrono-Flow", "url": link})).collect();
    let schema = "http://adaptivecards.io/schemas/adaptive-card.json";
    let card = json!({"$schema": schema, "type": "AdaptiveCard", "version": "1.4", "body": body, "actions": actions});
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}]})
}

fn pagerduty(letter: &Letter, key: &str) -> Value {
    let dedup_key = format!("chrono-flow {}", letter.subject);
    if letter.is_over {
        return json!({"routing_key": key, "event_action": "resolve", "dedup_key": dedup_key});
    }
    let links: Vec<Value> = letter.link.iter().map(|link| json!({"href": link, "text": "Open in Chrono-Flow"})).collect();
    json!({
        "routing_key": key,
        "event_action": "trigger",
        "dedup_key": dedup_key,
        "links": links,
        "payload": {
            "summary": cut(&letter.title, SUMMARY_CHARS_MAX),
            "source": letter.subject,
            "severity": "error",
            "timestamp": letter.at,
            "custom_details": {"text": letter.text, "output": letter.output},
        },
    })
}

fn ntfy(letter: &Letter, topic: &str) -> Value {
    let text = letter.output.as_ref().map_or(letter.text.clone(), |output| format!("{}\n\n{output}", letter.text));
    let tag = if letter.is_good { "white_check_mark" } else { "red_circle" };
    let mut body = json!({"topic": topic, "title": letter.title, "message": cut(&text, CHAT_CHARS_MAX), "tags": [tag]});
    body["priority"] = if letter.is_good { 3.into() } else { 4.into() };
    if let Some(link) = &letter.link {
        body["click"] = link.as_str().into();
    }
    body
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
    use uuid::Uuid;

    use super::*;

    fn letter() -> Letter {
        Letter {
            kind: "job.failure".into(),
            title: "a/<b> failed".into(),
            text: "It ran on w, and failed & ended.".into(),
            output: Some("one\ntwo ``` <x>".into()),
            is_good: false,
            is_over: false,
            ..crate::notify::letter::test(Uuid::from_u128(5), UnixMs(1_790_000_000_000), "ops", Some("https://cron.example/"))
        }
    }

    fn made(kind: TargetKind, url: Option<&str>, key: Option<&str>, letter: &Letter) -> Post {
        post(kind, url, key, letter, UnixMs(1_614_265_330_999)).unwrap().unwrap()
    }

    #[test]
    fn a_signature_is_that_of_standard_webhooks() {
        // The example from the reference libraries of the specification.
        let signed =
            sign("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signed.unwrap(), "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        assert!(["MTIz", "whsec_", "whsec_?"].iter().all(|key| sign(key, "", 0, "").is_err()));
        let post = made(TargetKind::Webhook, Some("https://a"), Some("whsec_MTIz"), &letter());
        let names: Vec<&str> = post.headers.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, ["content-type", "webhook-id", "webhook-timestamp", "webhook-signature"]);
        let body: Value = serde_json::from_str(&post.body).unwrap();
        assert_eq!((&body["type"], &body["data"]["title"]), (&json!("job.failure"), &json!("a/<b> failed")));
    }

    #[test]
    fn each_chat_gets_its_own_format_with_escaped_markup() {
        let text = |post: Post| serde_json::from_str::<Value>(&post.body).unwrap();
        let slack = text(made(TargetKind::Slack, Some("https://a"), None, &letter()))["text"].as_str().unwrap().to_owned();
        assert!(slack.starts_with(":red_circle: *<https://cron.example/ui/|a/&lt;b&gt; failed>*\nIt ran on w, and failed &amp; ended."));
        assert!(slack.ends_with("```\none\ntwo ''' &lt;x&gt;\n```"), "{slack}");
        let teams = text(made(TargetKind::Teams, Some("https://a"), None, &letter()));
        assert_eq!(teams["attachments"][0]["content"]["actions"][0]["url"], "https://cron.example/ui/");
        let ntfy = made(TargetKind::Ntfy, Some("https://ntfy.sh/topic"), Some("tk"), &letter());
        assert_eq!((&*ntfy.url, &*ntfy.headers[1].1), ("https://ntfy.sh", "Bearer tk"));
        assert_eq!(text(ntfy)["topic"], "topic");
        let long = Letter { text: "é".repeat(5_000), output: Some("a".repeat(5_000) + "end"), ..letter() };
        assert!(made(TargetKind::Slack, Some("https://a"), None, &long).body.ends_with(r#"end\n```"}"#));
    }

    #[test]
    fn an_incident_ends_when_nothing_is_wrong_any_more() {
        let action = |letter: &Letter| {
            let post = post(TargetKind::Pagerduty, None, Some("key"), letter, UnixMs(0)).unwrap()?;
            assert_eq!(post.url, PAGERDUTY);
            Some(serde_json::from_str::<Value>(&post.body).unwrap()["event_action"].as_str().unwrap().to_owned())
        };
        assert_eq!(action(&letter()).as_deref(), Some("trigger"));
        assert_eq!(action(&Letter { is_good: true, ..letter() }), None);
        assert_eq!(action(&Letter { is_good: true, is_over: true, ..letter() }).as_deref(), Some("resolve"));
        let url = |letter: &Letter| made(TargetKind::Healthchecks, Some("https://hc/uuid/"), None, letter).url;
        assert_eq!((url(&letter()), url(&Letter { is_good: true, ..letter() })), ("https://hc/uuid/fail".into(), "https://hc/uuid".into()));
    }
}
