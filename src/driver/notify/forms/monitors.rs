//! The events for PagerDuty (Events API v2), and the pings for Healthchecks (Pinging API). Pure.

use serde_json::{Value, json};
use url::Url;

use crate::notify::letter::{Letter, TEST, of_job};
use chrono_flow_model::Run;
use chrono_flow_model::jobs::folder;
use chrono_flow_model::runs::ending;

use super::parts::{LINK_TEXT, Post, TITLE_BYTES_MAX, cut, plain, shortened};

/// Healthchecks stores only the beginning of a ping: by default this much (`PING_BODY_LIMIT`).
const PING_BYTES_MAX: usize = 10_000;

/// PagerDuty pages nobody for a `dedup_key` that has an open incident. So each job of each cluster has its own key.
pub fn events(letter: &Letter, routing_key: &str) -> Vec<Value> {
    let cluster = letter.cluster.map(|cluster| format!(" {}", cluster.0)).unwrap_or_default();
    let event = |action: &str, subject: &str, run: Option<&Run>| {
        let mut event = if action == "trigger" { details(letter, run) } else { json!({}) };
        event["dedup_key"] = format!("chrono-flow{cluster} {subject}").into();
        (event["routing_key"], event["event_action"]) = (routing_key.into(), action.into());
        event
    };
    let own_subject = format!("message {}", letter.id);
    if letter.kind == TEST {
        // PagerDuty drops a `resolve` without an incident, so that alone would show nothing.
        return vec![event("trigger", &own_subject, None), event("resolve", &own_subject, None)];
    }
    let action = match (letter.is_good, letter.is_over) {
        (true, true) => "resolve",
        (true, false) => return Vec::new(),
        (false, _) => "trigger",
    };
    if letter.runs.is_empty() {
        return vec![event(action, &letter.subject, None)];
    }
    // No recovery will resolve a notice, so it must not take the key of its job.
    let subject = |run: &Run| if letter.is_notice(run) { format!("{own_subject} {}", of_job(run.job_id)) } else { of_job(run.job_id) };
    // A message has several jobs if it is from before an upgrade, or the target had another kind. It names only the first ones.
    let mut events: Vec<Value> = letter.runs.iter().map(|run| event(action, &subject(run), Some(run))).collect();
    if !letter.is_good && letter.count > letter.runs.len() as u64 {
        events.push(event(action, &own_subject, None));
    }
    events
}

fn details(letter: &Letter, run: Option<&Run>) -> Value {
    let (title, text) = run.map_or_else(|| (letter.title.clone(), letter.text.clone()), |run| letter.about(run));
    let mut payload = json!({
        "summary": cut(&title, TITLE_BYTES_MAX),
        "source": run.map_or(&letter.subject, |run| &run.job_name),
        "severity": "error",
        "class": letter.kind,
        "timestamp": letter.at,
        "custom_details": {"text": text, "output": letter.output},
    });
    if let Some(group) = run.map(|run| folder::split(&run.job_name).0).filter(|group| !group.is_empty()) {
        payload["group"] = group.into();
    }
    let links: Vec<Value> = letter.link.iter().map(|link| json!({"href": link, "text": LINK_TEXT})).collect();
    json!({"payload": payload, "links": links})
}

/// None for a success while another problem lasts, because it would turn the check green.
pub fn ping(mut url: Url, letter: &Letter) -> Option<Post> {
    let signal = match (letter.is_good, letter.is_over) {
        // `/log` does not change the state of the check.
        _ if letter.kind == TEST || matches!(&letter.runs[..], [run] if letter.is_notice(run)) => "/log",
        (true, true) => "",
        (true, false) => return None,
        (false, _) => "/fail",
    };
    url.set_path(&format!("{}{signal}", url.path().trim_end_matches('/')));
    let body = if letter.is_good && !letter.runs.is_empty() {
        // Most successes follow no problem, so the title "works again" does not fit.
        letter.runs.iter().map(|run| format!("{}: {}\n", run.job_name, ending::sentence(run))).collect()
    } else {
        plain(&shortened(letter, |letter| plain(letter).len() <= PING_BYTES_MAX))
    };
    Some(Post { url: url.into(), headers: vec![("content-type", "text/plain; charset=utf-8".to_owned())], body })
}

#[cfg(test)]
mod tests {
    use super::super::tests::letter;
    use super::*;
    use chrono_flow_model::{JobId, RunId, RunState, Trigger};

    #[test]
    fn a_message_about_several_jobs_hides_none_of_them_from_pagerduty() {
        let blank = |job| Run::blank(RunId(letter().id), JobId(job), Trigger::Schedule, letter().at, RunState::Failed);
        let runs = [1, 2].map(|job| Run { job_name: format!("f/{job}"), ..blank(job) }).to_vec();
        let many = Letter { title: "3 jobs failed".into(), count: 3, runs, ..letter() };
        let sent = |letter: &Letter, pointer: &str| -> Value {
            events(letter, "key").iter().map(|event| event.pointer(pointer).cloned().unwrap()).collect()
        };
        assert_eq!(sent(&many, "/payload/summary"), json!(["f/1 failed", "f/2 failed", "3 jobs failed"]));
        let keys = ["chrono-flow job 1", "chrono-flow job 2", &format!("chrono-flow message {}", many.id)];
        assert_eq!(sent(&many, "/dedup_key"), json!(keys));
        assert_eq!(sent(&Letter { is_good: true, ..many.clone() }, "/dedup_key"), json!([]));
        assert_eq!(sent(&Letter { is_good: true, is_over: true, ..many }, "/dedup_key"), json!(keys[..2]));
    }

    #[test]
    fn the_signal_of_a_ping_is_the_end_of_the_path() {
        let url = |letter: &Letter| ping("https://hc/key/slug/?create=1".parse().unwrap(), letter).map(|post| post.url);
        let good = Letter { is_good: true, is_over: true, ..letter() };
        assert_eq!(url(&letter()).unwrap(), "https://hc/key/slug/fail?create=1");
        assert_eq!(url(&good).unwrap(), "https://hc/key/slug?create=1");
        assert_eq!(url(&Letter { kind: TEST.into(), ..good.clone() }).unwrap(), "https://hc/key/slug/log?create=1");
        assert_eq!(url(&Letter { is_over: false, ..good }), None);
    }
}
