//! A client of the REST API: chooses a server, retries requests, and reads lists page by page.

use std::cell::Cell;
use std::path::Path;
use std::sync::{Arc, Mutex, Once};
use std::thread::sleep;
use std::time::{Duration, Instant};

use hyper::{HeaderMap, Method};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::cli::SERVER_DEFAULT;
use chrono_flow_api::parameters::{CURSOR, LIMIT};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::runs::SEARCHED_TO_HEADER;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::jobs::spec::url_without_secrets;
use chrono_flow_model::text::shell::flag;
use chrono_flow_platform::net::{self, Cause, Request};
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::os::lock::Locked;

use super::connection::{Connections, Response};
use super::credentials;
use super::failure::{Failure, Outcome, Problem};
use super::progress::Watch;
use super::screen::{Screen, note};

/// How long an idempotent request is retried after its first failure.
const PATIENCE: Duration = Duration::from_secs(10);
/// From this time on, a terminal shows that a response is missing.
const SLOW: Duration = Duration::from_secs(2);
/// The pause after all servers were tried.
const PAUSE: Duration = Duration::from_millis(250);
/// The longest pause that a server can request by `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);
/// How many rows a page has.
const PAGE_ROWS: u64 = 1_000;
/// Maximum number of concurrent requests, each on its own connection.
pub const AT_ONCE: usize = 64;

pub struct Api {
    connections: Connections,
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

    /// Makes the request idempotent by a key (PROTOCOL A3).
    pub fn idempotent(self) -> Ask {
        self.header("idempotency-key", uuid::Uuid::new_v4().to_string()).repeatable()
    }

    /// Marks the request as idempotent.
    pub fn repeatable(mut self) -> Ask {
        self.is_repeatable = true;
        self
    }
}

#[derive(Clone)]
pub struct ApiResponse {
    headers: HeaderMap,
    pub text: String,
}

impl ApiResponse {
    /// Prints the warnings in the response to a change.
    pub fn warned(self) -> ApiResponse {
        crate::screen::warn(&self.read::<chrono_flow_api::views::warnings::Warnings>().unwrap_or_default().texts);
        self
    }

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
    /// The server's certificate is refused.
    Untrusted(String),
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
        Ok(Api { connections: Connections::new(is_secure, ca_file, AT_ONCE)?, servers, token, current: Cell::new(0) })
    }

    /// A client of the same servers for another thread.
    pub fn another(&self) -> Api {
        Api {
            connections: self.connections.clone(),
            servers: self.servers.clone(),
            token: self.token.clone(),
            current: self.current.clone(),
        }
    }

    pub fn get(&self, path: impl Into<String>) -> Result<ApiResponse, Failure> {
        self.call(&Ask::get(path))
    }

    /// Returns the body as bytes.
    pub fn bytes(&self, path: impl Into<String>) -> Result<Vec<u8>, Failure> {
        self.open(&Ask::get(path))?.whole()
    }

    /// Returns a successful response with its complete body.
    pub fn call(&self, ask: &Ask) -> Result<ApiResponse, Failure> {
        static SAID: Once = Once::new();
        let mut response = self.open(ask)?;
        if response.head.headers.contains_key("x-chrono-flow-stale") {
            SAID.call_once(|| note("note: this controller has no contact with a leader, so the result may be outdated"));
        }
        let bytes = response.whole()?;
        let text = String::from_utf8(bytes).map_err(|_| Failure::Failed("the server's response is not UTF-8".to_owned()))?;
        Ok(ApiResponse { headers: response.head.headers, text })
    }

    /// Deletes an object. If an earlier attempt may have deleted it, the error `gone` counts as success. Returns the body of the response,
    /// which may be empty.
    pub fn delete(&self, path: String, gone: impl Into<Option<ErrorCode>>) -> Result<String, Failure> {
        let gone = gone.into();
        let ask = Ask { method: "DELETE", ..Ask::get(path) };
        let mut is_repeated = false;
        match self.open_noting(&ask, &mut is_repeated) {
            Err(failure) if is_repeated && gone.is_some_and(|gone| failure.is(gone)) => Ok(String::new()),
            outcome => Ok(outcome?.text()),
        }
    }

    /// Returns a successful response whose body is not read yet.
    pub fn open(&self, ask: &Ask) -> Result<Response, Failure> {
        self.open_noting(ask, &mut false)
    }

    /// Like `open`. Sets `is_repeated` if an earlier attempt may have been applied.
    fn open_noting(&self, ask: &Ask, is_repeated: &mut bool) -> Result<Response, Failure> {
        let mut deadline = None;
        let trouble = Arc::new(Mutex::new(None));
        let _watch = if ask.is_impatient { None } else { self.watch(Arc::clone(&trouble)) };
        loop {
            let (failure, wait) = match self.attempt_each(ask, is_repeated) {
                Ok(response) if let Some(failure) = not_the_api(&self.servers[self.current.get()], &response) => return Err(failure),
                Ok(response) if response.head.status.is_success() => return Ok(response),
                Ok(response) => {
                    let wait = retry_after(&response);
                    let failure = refusal(response, ask);
                    if !failure.is_retryable() || !ask.is_repeatable {
                        return Err(failure);
                    }
                    (failure, wait.unwrap_or(PAUSE))
                }
                Err(Lost::Untrusted(why)) if self.servers.len() == 1 => return Err(Failure::Unreachable(why)),
                Err(Lost::Unsent(why) | Lost::Untrusted(why)) => (Failure::Unreachable(why), PAUSE),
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
            *trouble.locked() = Some(format!("retrying: {failure}"));
            sleep(wait);
        }
    }

    /// Shows the last failure of a request, or that its response takes long.
    fn watch(&self, trouble: Arc<Mutex<Option<String>>>) -> Option<Watch> {
        let server = self.servers[self.current.get()].clone();
        let slow = move || format!("waiting for a response from {}", url_without_secrets(&server));
        Watch::start(move |waited| trouble.locked().clone().or_else(|| (waited >= SLOW).then(&slow)))
    }

    /// Tries the servers one after the other until one responds.
    fn attempt_each(&self, ask: &Ask, is_repeated: &mut bool) -> Result<Response, Lost> {
        let mut last = Lost::Hopeless("--server is empty. Give it the URL of a server".to_owned());
        for _ in 0..self.servers.len() {
            match self.attempt(ask) {
                Ok(response) => return Ok(response),
                Err(lost @ (Lost::Unsent(_) | Lost::Untrusted(_))) => last = lost,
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

    fn attempt(&self, ask: &Ask) -> Result<Response, Lost> {
        let server = &self.servers[self.current.get()];
        let request = || {
            let method = Method::from_bytes(ask.method.as_bytes()).map_err(|error| Cause::Invalid.with(error.to_string()))?;
            let request = Request::new(method, &format!("{server}{}", ask.path))?.header("accept", "*/*")?;
            let token = self.token.as_ref().map(|token| ("authorization", format!("Bearer {token}")));
            let request = token.iter().chain(&ask.headers).try_fold(request, |request, (name, value)| request.header(name, value))?;
            match &ask.body {
                Some(body) => Ok(request.header("content-type", "application/json")?.body(body.to_string())),
                None => Ok(request),
            }
        };
        request().and_then(|request| self.connections.send(request)).map_err(|failure| lost(server, &failure))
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
            pairs.push(format!("{LIMIT}={limit}"));
            pairs.extend(cursor.map(|cursor| format!("{CURSOR}={cursor}")));
            let answer = self.get(format!("{path}?{}", pairs.join("&")))?;
            let wants_more = take(&answer)?;
            is_from_ledger |= answer.header("x-chrono-flow-source") == Some("ledger") && answer.header(SEARCHED_TO_HEADER).is_none();
            // A page may stop early.
            left = left.saturating_sub(answer.read::<Vec<IgnoredAny>>().map_or(limit, |rows| rows.len() as u64));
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
            if !text.is_empty() {
                screen.json_part(if std::mem::take(&mut is_first) { "[" } else { "," })?;
            }
            screen.json_part(text)
        })?;
        if screen.is_json() { screen.json(if is_first { "[]" } else { "]" }) } else { screen.table(heading, rows) }.map(|()| is_from_ledger)
    }
}

fn base(server: &str) -> String {
    let server = server.trim().trim_end_matches('/');
    if server.contains("://") { server.to_owned() } else { format!("http://{server}") }
}

/// The error if `server` is the address of web pages. The error pages of a proxy don't count, because their status may ask for a retry.
fn not_the_api(server: &str, response: &Response) -> Option<Failure> {
    let is_page = response.head.headers.get("content-type").is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    if !is_page && !response.head.status.is_redirection() || response.head.status.is_server_error() {
        return None;
    }
    let path = server.find("://").map_or(0, |at| at + "://".len());
    let advice = match format!("{}/", &server[path..]).find("/ui/") {
        Some(at) => format!("Leave out /ui/ and the rest: {}", flag("--server", &server[..path + at])),
        None if response.head.status.is_success() => "Give it the URL of a Chrono-Flow server".to_owned(),
        None => return None,
    };
    Some(Failure::Usage(format!("--server is `{server}`, which has web pages and not the API. {advice}")))
}

/// Classifies a failed attempt.
fn lost(server: &str, failure: &net::Failure) -> Lost {
    let server = url_without_secrets(server);
    // The server's URL says more than its host.
    let text = format!("can't reach {server}: {}", failure.without_host.as_ref().unwrap_or(&failure.text));
    match failure.cause {
        Cause::Unreachable => Lost::Unsent(text),
        Cause::Untrusted => Lost::Untrusted(text),
        Cause::Lost => Lost::Unknown(text),
        Cause::Invalid => Lost::Hopeless(format!("{server}: {failure}")),
    }
}

fn retry_after(response: &Response) -> Option<Duration> {
    net::retry_after(&response.head.headers, wall_now()).map(|pause| pause.clamp(PAUSE, RETRY_AFTER_MAX))
}

fn refusal(mut response: Response, ask: &Ask) -> Failure {
    let (status, text) = (response.head.status, response.text());
    match &response.head.relayed_by {
        Some(variable) if !text.starts_with('{') => Failure::Unreachable(format!(
            "the response is {status}, probably from the proxy in `{variable}`. If the server needs no proxy, add it to `no_proxy`"
        )),
        _ => Failure::Refused(Box::new(Problem::read(status.as_u16(), &text, ask.body.as_ref()))),
    }
}

/// The cursor in `</jobs?limit=2&cursor=j2>; rel="next"`, in its encoded form.
fn next_cursor(link: &str) -> Option<String> {
    let target = link.split(',').find(|link| link.contains("rel=\"next\""))?.trim().strip_prefix('<')?.split_once('>')?.0;
    let pairs = target.split_once('?')?.1.split('&');
    pairs.filter_map(|pair| pair.strip_prefix(CURSOR.name)?.strip_prefix('=')).next().map(str::to_owned)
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
