//! What the callers of a job choose: the call of a hook, and the values in a request.

use chrono_flow_model::hooks::{Call, Hook, Selection, Verify};
use chrono_flow_model::jobs::request::template;
use chrono_flow_model::{HttpRequest, UnixMs};
use serde_json::{Value, json};

use super::split;

pub fn run(bytes: &[u8]) {
    let (kind, rest) = split(bytes);
    let text = String::from_utf8_lossy(rest);
    let (head, body) = text.split_once("\n\n").unwrap_or((&text, ""));
    if kind % 2 == 0 { call_hook(head, body) } else { fill_request(head, body) }
}

fn call_hook(headers: &str, body: &str) {
    let headers = headers.lines().filter_map(|line| line.split_once(": ")).map(|(name, value)| (name.into(), value.into()));
    let call = Call { headers: headers.collect(), key: None, body: body.into() };
    for verify in Verify::ALL {
        let verified = verify.check("hook", "whsec_c2VjcmV0IGtleSBvZiB0aGUgaG9vayEh", &call, UnixMs(1_790_000_000_000));
        assert!(verified.is_err(), "no input has the key");
    }
    let mut hook = Hook::of_job("job".into());
    hook.parameters.insert("A".into(), "/a/0/b~1c".into());
    hook.when.insert("/ref".into(), "main".into());
    if let (Ok(Selection::Start(values)), Ok(payload)) = (hook.select(&call), serde_json::from_str::<Value>(body)) {
        assert_eq!(payload["ref"], "main");
        if let Some(Value::String(text)) = payload.pointer("/a/0/b~1c") {
            assert_eq!(values.get("A"), Some(text));
        }
    }
}

/// A value never changes the structure around it.
fn fill_request(template: &str, value: &str) {
    let (url, body) = template.split_once('\n').unwrap_or((template, "{}"));
    let request = json!({"url": url, "method": "POST", "headers": {"content-type": "application/json"}, "body": body, "expand": true});
    let Ok(request) = serde_json::from_value::<HttpRequest>(request) else { return };
    let [Ok(plain), Ok(filled)] = ["x", value].map(|value| template::expand(&request, |_| Some(value))) else { return };
    let separators = |request: &HttpRequest| String::from_iter(request.url.matches(['/', '?', '#', '&', '=', '@', '\\']));
    assert_eq!(separators(&plain), separators(&filled));
    let is_json = |request: &HttpRequest| request.body.as_deref().is_some_and(|body| serde_json::from_str::<Value>(body).is_ok());
    assert_eq!(is_json(&plain), is_json(&filled));
}
