//! A client of the REST API: chooses a server, retries requests, and reads lists page by page.

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::sync::Once;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::{HeaderMap, Request, Response};
use ureq::tls::TlsConfig;
use ureq::{Agent, Body, Error, Timeout};

use crate::cli::client::SERVER_DEFAULT;
use crate::model::text::shell::flag;
use crate::tls::trusted_by_clients;
use crate::views::escape::encode;

use super::credentials;
use super::failure::{Failure, Outcome, Problem};
use super::screen::{Screen, note};

/// How long an idempotent request is retried after its first failure.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause after all servers were tried.
const PAUSE: Duration = Duration::from_millis(250);
/// The longest pause that a server can request by `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// The timeout for a response. Longer than 30 s, because a server waits that long for a new member.
const ANSWER_MAX: Duration = Duration::from_secs(45);
/// The timeout within a response. A followed output has an event every 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(45);
/// Maximum size of a response.
const ANSWER_BYTES_MAX: u64 = 256 << 20;
/// How many rows a page has.
const PAGE_ROWS: u64 = 1_000;
/// Maximum number of concurrent requests, each on its own connection.
pub const AT_ONCE: usize = 64;

pub struct Api {
    agent: Agent,
    servers: Vec<String>,
    token: Option<String>,
    /// The server that answered last.
    current: Cell<usize>,
}

/// A request.
#[derive(Clone, Default)]
pub struct Ask {
    method: &'static str,
    path: String,
    headers: Vec<(&'static str, String)>,
    body: Option<Value>,
    is_repeatable: bool,
    is_impatient: bool,
}

impl Ask {
    pub fn get(path: impl Into<String>) -> Ask {
        Ask { method: "GET", path: path.into(), is_repeatable: true, ..Ask::default() }
    }

    /// A request that is not idempotent, unless [`Ask::repeatable`] is called.
    pub fn send(method: &'static str, path: impl Into<String>, body: Option<Value>) -> Ask {
        Ask { method, path: path.into(), body, ..Ask::default() }
    }

    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Ask {
        self.headers.push((name, value.into()));
        self
    }

    /// Does not retry the request.
    pub fn impatient(mut self) -> Ask {
        self.is_impatient = true;
        self
    }

    /// Marks the request as idempotent.
    pub fn repeatable(mut self) -> Ask {
        self.is_repeatable = true;
        self
    }
}

pub struct ApiResponse {
    headers: HeaderMap,
    pub text: String,
}

impl ApiResponse {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub fn read<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        parse(&self.text)
    }

    /// Prints the response unchanged for programs, or by `for_people`.
    pub fn show<T: DeserializeOwned>(&self, screen: &Screen, for_people: impl FnOnce(T) -> Result<(), Failure>) -> Outcome {
        if screen.is_json() { screen.json(&self.text) } else { for_people(self.read()?) }.map(|()| 0)
    }

    /// Prints a list unchanged for programs, or as a table.
    pub fn show_table<T: DeserializeOwned>(&self, screen: &Screen, heading: &[&str], row: impl Fn(T) -> Vec<String>) -> Outcome {
        self.show(screen, |rows: Vec<T>| screen.table(heading, rows.into_iter().map(row).collect()))
    }

    /// The text of a list without its brackets.
    pub fn rows(&self) -> Result<&str, Failure> {
        let rows = self.text.trim().strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        rows.map(str::trim).ok_or_else(|| Failure::Failed("the server's response is not a list".to_owned()))
    }
}

/// Parses JSON from the server.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Failure> {
    serde_json::from_str(text).map_err(Failure::of_response)
}

/// The reason why there is no response.
enum Lost {
    /// The request was not sent.
    Unsent(String),
    /// The request may have been sent.
    Unknown(String),
    /// A retry would not help.
    Hopeless(String),
}

impl Api {
    pub fn new(servers: &[String], ca_file: Option<&Path>, token: Option<String>) -> Result<Api, Failure> {
        let mut servers: Vec<String> = servers.iter().filter(|server| !server.trim().is_empty()).map(|server| base(server)).collect();
        if servers.is_empty() {
            servers.push(base(SERVER_DEFAULT));
        }
        if let Some(odd) = servers.iter().find(|server| !server.starts_with("http://") && !server.starts_with("https://")) {
            return Err(Failure::Usage(format!("--server is `{odd}`; allowed: a URL such as {SERVER_DEFAULT}")));
        }
        if token.is_some() {
            servers.iter().try_for_each(|server| credentials::check(server))?;
        }
        let is_secure = servers.iter().any(|server| server.starts_with("https://"));
        let tls = TlsConfig::builder();
        let tls = if is_secure {
            tls.root_certs(trusted_by_clients(ca_file).map_err(|error| Failure::Usage(format!("{error:#}")))?)
        } else {
            tls
        };
        let config = Agent::config_builder()
            .tls_config(tls.build())
            // Chrono-Flow sends no redirects, and the token must not go to another server.
            .max_redirects(0)
            .max_redirects_will_error(false)
            .http_status_as_error(false)
            // Controllers are usually in the local network, where a web proxy can't reach them.
            .proxy(None)
            .max_idle_connections(AT_ONCE)
            .max_idle_connections_per_host(AT_ONCE)
            .timeout_connect(Some(CONNECT_MAX))
            .timeout_resolve(Some(CONNECT_MAX))
            .timeout_recv_response(Some(ANSWER_MAX))
            .timeout_per_read(Some(SILENCE_MAX))
            .build();
        Ok(Api { agent: config.into(), servers, token, current: Cell::new(0) })
    }

    /// A client of the same servers for another thread.
    pub fn another(&self) -> Api {
        Api { agent: self.agent.clone(), servers: self.servers.clone(), token: self.token.clone(), current: self.current.clone() }
    }

    pub fn get(&self, path: impl Into<String>) -> Result<ApiResponse, Failure> {
        self.call(&Ask::get(path))
    }

    /// Returns the body as bytes.
    pub fn bytes(&self, path: impl Into<String>) -> Result<Vec<u8>, Failure> {
        whole(self.open(&Ask::get(path))?.into_body())
    }

    /// Returns a successful response with its complete body.
    pub fn call(&self, ask: &Ask) -> Result<ApiResponse, Failure> {
        static SAID: Once = Once::new();
        let (parts, body) = self.open(ask)?.into_parts();
        if parts.headers.contains_key("x-chrono-flow-stale") {
            SAID.call_once(|| note("note: this controller has no contact with a leader, so the result may be outdated"));
        }
        let bytes = whole(body)?;
        let text = String::from_utf8(bytes).map_err(|_| Failure::Failed("the server's response is not UTF-8".to_owned()))?;
        Ok(ApiResponse { headers: parts.headers, text })
    }

    /// Deletes an object. If an earlier attempt may have deleted it, the error `gone` counts as success. Returns the body of the response,
    /// which may be empty.
    pub fn delete(&self, path: String, gone: &str) -> Result<String, Failure> {
        let ask = Ask { method: "DELETE", ..Ask::get(path) };
        let mut is_repeated = false;
        match self.open_noting(&ask, &mut is_repeated) {
            Err(failure) if is_repeated && failure.is(gone) => Ok(String::new()),
            outcome => Ok(outcome?.into_body().into_with_config().limit(ANSWER_BYTES_MAX).read_to_string().unwrap_or_default()),
        }
    }

    /// Returns a successful response whose body is not read yet.
    pub fn open(&self, ask: &Ask) -> Result<Response<Body>, Failure> {
        self.open_noting(ask, &mut false)
    }

    /// Like `open`. Sets `is_repeated` if an earlier attempt may have been applied.
    fn open_noting(&self, ask: &Ask, is_repeated: &mut bool) -> Result<Response<Body>, Failure> {
        let mut deadline = None;
        loop {
            let (failure, wait) = match self.attempt_each(ask, is_repeated) {
                Ok(response) if let Some(failure) = not_the_api(&self.servers[self.current.get()], &response) => return Err(failure),
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => {
                    let wait = retry_after(&response);
                    let failure = refusal(response, ask);
                    if !failure.is_retryable() || !ask.is_repeatable {
                        return Err(failure);
                    }
                    (failure, wait.unwrap_or(PAUSE))
                }
                Err(Lost::Unsent(why)) => (Failure::Unreachable(why), PAUSE),
                Err(Lost::Unknown(why)) if ask.is_repeatable => (Failure::Unreachable(why), PAUSE),
                Err(Lost::Unknown(why)) => {
                    return Err(Failure::Unreachable(format!("{why}. The server may have done it: check before you try again")));
                }
                Err(Lost::Hopeless(why)) => return Err(Failure::Failed(why)),
            };
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + PATIENCE);
            if ask.is_impatient || Instant::now() + wait >= deadline {
                return Err(failure);
            }
            sleep(wait);
        }
    }

    /// Tries the servers one after the other until one responds.
    fn attempt_each(&self, ask: &Ask, is_repeated: &mut bool) -> Result<Response<Body>, Lost> {
        let mut last = Lost::Hopeless("--server is empty. Give it the URL of a server".to_owned());
        for _ in 0..self.servers.len() {
            match self.attempt(ask) {
                Ok(response) => return Ok(response),
                Err(lost @ Lost::Unsent(_)) => last = lost,
                Err(lost @ Lost::Unknown(_)) if ask.is_repeatable => {
                    *is_repeated = true;
                    last = lost;
                }
                Err(lost) => return Err(lost),
            }
            self.turn();
        }
        Err(last)
    }

    /// Uses the next server from now on.
    pub fn turn(&self) {
        self.current.set((self.current.get() + 1) % self.servers.len());
    }

    fn attempt(&self, ask: &Ask) -> Result<Response<Body>, Lost> {
        let server = &self.servers[self.current.get()];
        let mut request = Request::builder().method(ask.method).uri(format!("{server}{}", ask.path));
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        for (name, value) in &ask.headers {
            request = request.header(*name, value);
        }
        let odd = |error: ureq::http::Error| Lost::Hopeless(format!("can't send this request: {error}"));
        let outcome = match &ask.body {
            Some(body) => self.agent.run(request.header("content-type", "application/json").body(body.to_string()).map_err(odd)?),
            None if ask.method == "POST" => self.agent.run(request.body("").map_err(odd)?),
            None => self.agent.run(request.body(()).map_err(odd)?),
        };
        outcome.map_err(|error| lost(server, error))
    }

    /// Reads all pages of a list. `count` limits the rows, and 0 means all.
    /// Returns whether the database was down, because then older runs are missing.
    pub fn pages(
        &self,
        path: &str,
        query: &[(&str, String)],
        count: u64,
        mut take: impl FnMut(&ApiResponse) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        self.pages_while(path, query, count, |page| take(page).map(|()| true))
    }

    /// Like `pages`, but stops when `take` returns false.
    pub fn pages_while(
        &self,
        path: &str,
        query: &[(&str, String)],
        count: u64,
        mut take: impl FnMut(&ApiResponse) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let mut cursor = None;
        let mut is_from_ledger = false;
        let mut left = if count == 0 { u64::MAX } else { count };
        loop {
            let limit = left.min(PAGE_ROWS);
            let mut pairs: Vec<String> = query.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect();
            pairs.push(format!("limit={limit}"));
            pairs.extend(cursor.map(|cursor| format!("cursor={cursor}")));
            let answer = self.get(format!("{path}?{}", pairs.join("&")))?;
            let wants_more = take(&answer)?;
            is_from_ledger |= answer.header("x-chrono-flow-source") == Some("ledger");
            left -= limit;
            cursor = answer.header("link").and_then(next_cursor);
            if cursor.is_none() || left == 0 || !wants_more {
                return Ok(is_from_ledger);
            }
        }
    }

    /// Like `pages`, but prints them, as one JSON array or one table.
    pub fn show_pages<T: DeserializeOwned>(
        &self,
        screen: &Screen,
        path: &str,
        query: &[(&str, String)],
        count: u64,
        heading: &[&str],
        row: impl Fn(T) -> Vec<String>,
    ) -> Result<bool, Failure> {
        let (mut rows, mut is_first) = (Vec::new(), true);
        let is_from_ledger = self.pages(path, query, count, |page| {
            if !screen.is_json() {
                rows.extend(page.read::<Vec<T>>()?.into_iter().map(&row));
                return Ok(());
            }
            let text = page.rows()?;
            let before = match std::mem::take(&mut is_first) {
                true => "[",
                false if text.is_empty() => "",
                false => ",",
            };
            screen.json_part(before)?;
            screen.json_part(text)
        })?;
        if screen.is_json() { screen.json("]") } else { screen.table(heading, rows) }.map(|()| is_from_ledger)
    }
}

fn whole(body: Body) -> Result<Vec<u8>, Failure> {
    let bytes = body.into_with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
    bytes.map_err(|error| Failure::Unreachable(format!("the connection was lost while reading the response: {error}")))
}

fn base(server: &str) -> String {
    let server = server.trim().trim_end_matches('/');
    if server.contains("://") { server.to_owned() } else { format!("http://{server}") }
}

/// The error if `server` is the address of web pages. The error pages of a proxy don't count, because their status may ask for a retry.
fn not_the_api(server: &str, response: &Response<Body>) -> Option<Failure> {
    let is_page = response.headers().get("content-type").is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    if !is_page && !response.status().is_redirection() || response.status().is_server_error() {
        return None;
    }
    let path = server.find("://").map_or(0, |at| at + "://".len());
    let advice = match format!("{}/", &server[path..]).find("/ui/") {
        Some(at) => format!("Leave out /ui/ and the rest: {}", flag("--server", &server[..path + at])),
        None if response.status().is_success() => "Give it the URL of a Chrono-Flow server".to_owned(),
        None => return None,
    };
    Some(Failure::Usage(format!("--server is `{server}`, which has web pages and not the API. {advice}")))
}

/// Classifies a failed attempt.
fn lost(server: &str, error: Error) -> Lost {
    use io::ErrorKind::{AddrNotAvailable, ConnectionRefused, HostUnreachable, NetworkUnreachable};
    let text = match &error {
        Error::Io(error) => error.to_string(),
        Error::Timeout(_) => "the request has timed out".to_owned(),
        error => error.to_string(),
    };
    let text = format!("can't reach {server}: {text}");
    match error {
        Error::Io(error) if matches!(error.kind(), ConnectionRefused | HostUnreachable | NetworkUnreachable | AddrNotAvailable) => {
            Lost::Unsent(text)
        }
        Error::HostNotFound | Error::ConnectionFailed | Error::Timeout(Timeout::Resolve | Timeout::Connect) => Lost::Unsent(text),
        Error::Io(_) | Error::Timeout(_) | Error::Protocol(_) => Lost::Unknown(text),
        error => Lost::Hopeless(format!("{server}: {error}")),
    }
}

fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let seconds = response.headers().get("retry-after")?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds).clamp(PAUSE, RETRY_AFTER_MAX))
}

fn refusal(response: Response<Body>, ask: &Ask) -> Failure {
    let status = response.status().as_u16();
    // The text is only an addition to the status.
    let text = response.into_body().into_with_config().limit(ANSWER_BYTES_MAX).lossy_utf8(true).read_to_string().unwrap_or_default();
    Failure::Refused(Box::new(Problem::read(status, &text, ask.body.as_ref())))
}

/// The cursor in `</jobs?limit=2&cursor=j2>; rel="next"`, in its encoded form.
fn next_cursor(link: &str) -> Option<String> {
    let target = link.split(',').find(|link| link.contains("rel=\"next\""))?.trim().strip_prefix('<')?.split_once('>')?.0;
    let pairs = target.split_once('?')?.1.split('&');
    pairs.filter_map(|pair| pair.strip_prefix("cursor=")).next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cursor_of_the_next_page_is_found() {
        assert_eq!(next_cursor("</jobs?limit=2&cursor=j2>; rel=\"next\"").as_deref(), Some("j2"));
        assert_eq!(next_cursor("</runs?cursor=a%2Cb&limit=2>; rel=\"next\"").as_deref(), Some("a%2Cb"));
        assert_eq!(next_cursor("</runs?cursor=a>; rel=\"prev\""), None);
    }

    #[test]
    fn servers_are_urls_and_an_empty_list_is_the_default() {
        let servers =
            |given: &[&str]| Api::new(&given.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>(), None, None).map(|api| api.servers);
        assert_eq!(servers(&["a:1", " https://b/ "]), Ok(vec!["http://a:1".into(), "https://b".into()]));
        assert_eq!(servers(&["", " "]), Ok(vec![SERVER_DEFAULT.into()]));
        assert!(servers(&["ftp://a"]).is_err_and(|failure| failure.exit_code() == 2));
    }
}
