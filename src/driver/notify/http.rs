//! Sends an HTTP request to a target, and judges its response. Does not follow redirects, because they could lead to a forbidden address.

use std::time::Duration;

use hyper::Method;
use tokio::time::timeout;

use chrono_flow_model::{TargetKind, UnixMs};
use chrono_flow_platform::net::{self, Request};

use super::Mailer;
use super::attempt::{Blame, Setback, WRONG_PAUSE};
use super::forms::Post;

/// The timeout of a request, up to the head of its response.
const SEND_MAX: Duration = Duration::from_secs(15);
/// How much of a response's body is read, and for how long.
const BODY_BYTES_MAX: usize = 300;
const BODY_MAX: Duration = Duration::from_secs(2);
/// The limit for `Retry-After`, so that a wrong clock can't silence a target.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// The pause after 410. Standard Webhooks asks senders to stop, and no message waits for longer than this.
const GONE_PAUSE: Duration = Duration::from_secs(86_400);

/// Responses that report a fault of the target only in their body, with a status that says something else.
const HIDDEN_FAULTS: [(TargetKind, u16, &str); 9] = [
    (TargetKind::Healthchecks, 200, "OK (not found)"),
    (TargetKind::Healthchecks, 200, "OK (rate limited)"),
    (TargetKind::Healthchecks, 400, "invalid url format"),
    (TargetKind::Ntfy, 400, "invalid request: topic"),
    (TargetKind::Pagerduty, 400, "routing key"),
    (TargetKind::Pagerduty, 400, "routing_key"),
    // Mattermost, for a webhook that does not exist.
    (TargetKind::Slack, 400, "web.incoming_webhook.invalid.app_error"),
    (TargetKind::Teams, 200, "endpoint returned HTTP error"),
    (TargetKind::Teams, 400, "WorkflowTriggerIsNotEnabled"),
];

impl Mailer {
    pub(super) async fn post(&self, kind: TargetKind, post: Post, now: UnixMs) -> Result<(), Setback> {
        let request = Request::new(Method::POST, &post.url)?.body(post.body);
        let request = post.headers.iter().try_fold(request, |request, (name, value)| request.header(name, value))?;
        let mut response = net::within(SEND_MAX, self.client.send(request)).await?;
        let status = response.status;
        let body = timeout(BODY_MAX, response.beginning(BODY_BYTES_MAX)).await.unwrap_or_default();
        let Some(blame) = blame(kind, status.as_u16(), &body, net::retry_after(&response.headers, now)) else { return Ok(()) };
        let mut why = format!("it responded with {status}");
        if status.is_redirection() {
            why += ". Redirects are not followed: set the `url` to the new address";
        } else if status.is_success() && is_page(&body) {
            why += &format!(", but with a web page. Check the `url`, and whether a proxy asks for a sign-in: {body}");
        } else if !body.is_empty() {
            why += &format!(": {body}");
        }
        if let Some(variable) = response.relayed_by {
            why += &format!(" (this may come from the proxy in `{variable}`)");
        }
        Err(blame.with(why))
    }
}

fn is_page(body: &str) -> bool {
    ["<!doctype html", "<html"].iter().any(|start| body.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start)))
}

/// The owner of the fault in a response. None if the message is accepted.
fn blame(kind: TargetKind, status: u16, body: &str, retry_after: Option<Duration>) -> Option<Blame> {
    let pause = retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
    let is_hidden = HIDDEN_FAULTS.iter().any(|(of, with, text)| (*of, *with) == (kind, status) && body.contains(text));
    Some(match status {
        _ if is_hidden => Blame::Target(pause.max(WRONG_PAUSE)),
        // These services never answer with a page, but the sign-in of a proxy does.
        200..=299 if kind != TargetKind::Webhook && is_page(body) => Blame::Target(WRONG_PAUSE),
        200..=299 => return None,
        // Newer versions of Mattermost give this for a webhook that does not exist, and for a text that they refuse.
        400 if kind == TargetKind::Slack && body.contains("web.incoming_webhook.general.app_error") => Blame::Either(WRONG_PAUSE),
        400 | 413 | 422 => Blame::Message,
        403 => Blame::Either(pause.max(WRONG_PAUSE)),
        410 => Blame::Target(GONE_PAUSE),
        500 => Blame::Either(pause),
        408 | 425 | 429 | 501..=599 => Blame::Target(pause),
        _ => Blame::Target(pause.max(WRONG_PAUSE)),
    })
}
