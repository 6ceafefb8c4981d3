//! Sends traces to the collector, and retries as the section "OTLP/HTTP" of the protocol's specification says.

use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use chrono_flow_model::Run;
use chrono_flow_model::secrets::escapes;
use chrono_flow_model::text::visible;
use chrono_flow_platform::net::{Address, Allowed, Cause, Client, Dialer, Failure, Proxies, Request, retry_after, within};
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::tls::certificate::{ShownCertificate, Source};
use chrono_flow_platform::tls::trust::{Check, Trust};

use super::settings::Settings;
use super::spans;

const CONNECT_MAX: Duration = Duration::from_secs(10);
/// The first pause after a failure, the longest one, and the longest one that a collector can ask for.
const PAUSE_FIRST: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// How often the log repeats a problem that lasts.
const REMIND_EVERY: Duration = Duration::from_secs(300);
/// How much of a response is read, and how much of it is logged.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
const SAID_CHARS_MAX: usize = 300;
/// Shorter parts of a secret are not masked.
const SECRET_CHARS_MIN: usize = 4;

pub(crate) struct Collector<'a> {
    settings: &'a Settings,
    /// Made anew after a failure, so that renewed certificates are read.
    client: Option<Client>,
    /// The last problem in the log.
    logged: Option<(Discriminant<Problem>, Instant)>,
}

enum Problem {
    /// The same request may work later, but not before this pause.
    Away(String, Option<Duration>),
    Refused(String),
    /// The collector has accepted the request, but has rejected spans or sent a warning.
    Partial(String),
}

impl Collector<'_> {
    pub fn new(settings: &Settings) -> Collector<'_> {
        Collector { settings, client: None, logged: None }
    }

    /// Returns when the collector has accepted or refused these runs.
    pub async fn send(&mut self, runs: &[Run]) {
        let (body, mut pause) = (Bytes::from(spans::request(runs, &self.settings.resource).to_string()), PAUSE_FIRST);
        loop {
            let posted = within(self.settings.timeout, self.post(body.clone())).await;
            let Some(problem) = posted.unwrap_or_else(|failure| Some(Problem::Away(failure.text, None))) else {
                self.logged = None;
                return;
            };
            self.client = None;
            self.log(&problem);
            let Problem::Away(_, asked) = problem else { return };
            let jittered = pause.mul_f64(0.5 + f64::from(Uuid::new_v4().as_bytes()[0]) / 512.0);
            sleep(jittered.max(asked.unwrap_or_default().min(RETRY_AFTER_MAX))).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    async fn post(&mut self, body: Bytes) -> Result<Option<Problem>, Failure> {
        let client = match &mut self.client {
            Some(client) => client,
            none => none.insert(client(self.settings).map_err(|error| Cause::Invalid.with(format!("{error:#}")))?),
        };
        let request = Request { headers: self.settings.headers.clone(), ..Request::new(Method::POST, self.settings.url.as_str())? };
        let mut response = client.send(request.header("content-type", "application/json")?.body(body)).await?;
        let text = response.beginning(RESPONSE_BYTES_MAX).await;
        let json: Value = serde_json::from_str(&text).unwrap_or_default();
        if response.status.is_success() {
            let partial = &json["partialSuccess"];
            // A 64-bit number can be a text.
            let rejected = partial["rejectedSpans"].as_u64().or_else(|| partial["rejectedSpans"].as_str()?.parse().ok()).unwrap_or(0);
            let said = self.masked(partial["errorMessage"].as_str().unwrap_or_default());
            return Ok((rejected > 0 || !said.is_empty()).then(|| Problem::Partial(format!("has rejected {rejected} spans: {said}"))));
        }
        let who = response.relayed_by.map_or("it".to_owned(), |variable| format!("it, or the proxy in `{variable}`,"));
        let why = format!("{who} responded with {}: {}", response.status, self.masked(json["message"].as_str().unwrap_or(&text)));
        Ok(Some(match response.status.as_u16() {
            429 | 502..=504 => Problem::Away(why, retry_after(&response.headers, wall_now())),
            401 | 403 => Problem::Refused(format!("{why}. Check the login in the URL, or `OTEL_EXPORTER_OTLP_HEADERS`")),
            415 => Problem::Refused(format!("{why}. It must accept OTLP as JSON. The OpenTelemetry Collector can convert it")),
            _ => Problem::Refused(why),
        }))
    }

    fn log(&mut self, problem: &Problem) {
        if self.logged.is_some_and(|(kind, at)| kind == discriminant(problem) && at.elapsed() < REMIND_EVERY) {
            return;
        }
        self.logged = Some((discriminant(problem), Instant::now()));
        let url = self.settings.shown();
        match problem {
            Problem::Away(why, _) => log::warn!("can't send traces to {url}, and will retry: {why}"),
            Problem::Refused(why) => log::warn!("traces are lost, because {url} refuses them: {why}"),
            Problem::Partial(what) => log::warn!("the collector {url} {what}"),
        }
    }

    /// A text of the collector without our secrets, because many servers repeat the request.
    fn masked(&self, said: &str) -> String {
        let Settings { url, headers, .. } = self.settings;
        let login = Address::parse(url.as_str()).ok().and_then(|address| address.login());
        let values = headers.values().chain(&login).map(|value| String::from_utf8_lossy(value.as_bytes()));
        let query = url.query().unwrap_or_default().split(['&', '=']);
        let of_url = [url.username(), url.password().unwrap_or_default()].into_iter().chain(query);
        let secrets: Vec<_> = values.chain(of_url.flat_map(|part| [part.into(), percent_decode_str(part).decode_utf8_lossy()])).collect();
        let words: Vec<&str> = secrets.iter().flat_map(|secret| secret.split(' ')).filter(|word| word.len() >= SECRET_CHARS_MIN).collect();
        visible(&escapes::hide(said, &words)).chars().take(SAID_CHARS_MAX).collect()
    }
}

fn client(settings: &Settings) -> anyhow::Result<Client> {
    // The address comes from the operator, so it may be private.
    let proxies = Proxies::from_environment().except_for_this_machine();
    let mut dialer = Dialer::new(CONNECT_MAX).allowing(Allowed::PublicAndPrivate).with_proxies(proxies);
    if settings.url.scheme() == "https" {
        let builder = Trust::file_or_system(settings.ca_file.as_deref())?.builder(Check::Name);
        let config = match settings.client_files.clone() {
            Some((certificate, key)) => {
                builder.with_client_cert_resolver(ShownCertificate::new("the exporter", Source::Files { certificate, key })?.shown())
            }
            None => builder.with_no_client_auth(),
        };
        dialer = dialer.with_tls(config, "name its file in `OTEL_EXPORTER_OTLP_CERTIFICATE`");
    }
    Ok(Client::keeping(dialer, 1))
}
