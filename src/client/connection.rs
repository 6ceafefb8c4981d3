//! The connections of the client, as blocking calls.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::{Builder, Runtime};

use chrono_flow_platform::net::{self, Cause, Client, Dialer, Proxies, Request, within};
use chrono_flow_platform::tls::trust::{Check, Trust};

use super::failure::Failure;
use super::screen::note;

const CONNECT_MAX: Duration = Duration::from_secs(5);
/// The timeout for a response. Longer than 30 s, because a server waits that long for a new member.
const ANSWER_MAX: Duration = Duration::from_secs(45);
/// The timeout within a response. A followed output has an event every 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(45);
/// Maximum size of a response.
const ANSWER_BYTES_MAX: u64 = 256 << 20;

#[derive(Clone)]
pub struct Connections {
    client: Client,
    /// Ignores the proxy variables. Controllers are often in a network that the proxy for the internet can't reach, and scripts of earlier
    /// releases rely on that.
    direct: Client,
    is_direct: Arc<AtomicBool>,
    proxies: Proxies,
    runtime: &'static Runtime,
}

/// A response. Reading it gives its body.
pub struct Response {
    pub head: net::Response,
    unread: Bytes,
    runtime: &'static Runtime,
}

impl Connections {
    pub fn new(is_secure: bool, ca_file: Option<&Path>, idle_max: usize) -> Result<Connections, Failure> {
        // A token may go to this machine without TLS, so no proxy may see that request.
        let proxies = Proxies::from_environment().except_for_this_machine();
        let mut dialer = Dialer::new(CONNECT_MAX).with_proxies(proxies.clone());
        if is_secure {
            let trust = Trust::file_or_system(ca_file).map_err(|error| Failure::Usage(format!("{error:#}")))?;
            dialer = dialer.with_tls(trust.client(Check::Name), "name its file in --ca-file. `chrono-flow ca` prints that of a cluster");
        }
        // Its thread notices when a server closes an idle connection. It is never dropped, because that waits for a name lookup that hangs.
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = Box::leak(Box::new(runtime.map_err(|error| Failure::Failed(format!("can't start a thread: {error}")))?));
        let direct = Client::keeping(dialer.clone().with_proxies(Proxies::default()), idle_max);
        Ok(Connections { client: Client::keeping(dialer, idle_max), direct, is_direct: Arc::default(), proxies, runtime })
    }

    pub fn send(&self, request: Request) -> Result<Response, net::Failure> {
        let send = |client: &Client, request| self.runtime.block_on(within(ANSWER_MAX, client.send(request)));
        let head = if self.is_direct.load(Ordering::Relaxed) || !self.proxies.apply_to(&request.address.url) {
            send(&self.direct, request)
        } else {
            match send(&self.client, request.clone()) {
                sent if !is_stopped_by_proxy(&sent) => sent,
                sent => match send(&self.direct, request) {
                    Err(failure) if failure.cause == Cause::Unreachable => sent,
                    direct => {
                        if direct.is_ok() && !self.is_direct.swap(true, Ordering::Relaxed) {
                            note("note: the server is reachable only without the proxy. Add it to `no_proxy`");
                        }
                        direct
                    }
                },
            }
        };
        Ok(Response { head: head?, unread: Bytes::new(), runtime: self.runtime })
    }
}

/// Whether a request has surely not passed the proxy. The errors of the API are JSON.
fn is_stopped_by_proxy(sent: &Result<net::Response, net::Failure>) -> bool {
    let is_json = |head: &net::Response| head.headers.get("content-type").is_some_and(|kind| kind.as_bytes().starts_with(b"application/"));
    match sent {
        Ok(head) => head.relayed_by.is_some() && matches!(head.status.as_u16(), 403 | 407 | 503) && !is_json(head),
        Err(failure) => failure.cause != Cause::Lost,
    }
}

impl Response {
    pub fn whole(&mut self) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        match io::Read::read_to_end(&mut io::Read::take(self, ANSWER_BYTES_MAX + 1), &mut bytes) {
            Ok(count) if count as u64 > ANSWER_BYTES_MAX => {
                Err(Failure::Failed(format!("the response is larger than {ANSWER_BYTES_MAX} bytes")))
            }
            Ok(_) => Ok(bytes),
            Err(error) => Err(Failure::Unreachable(format!("can't read the response: {error}"))),
        }
    }

    /// The body, where it is only an addition to the status. Empty if it can't be read.
    pub fn text(&mut self) -> String {
        String::from_utf8_lossy(&self.whole().unwrap_or_default()).into_owned()
    }
}

impl io::Read for Response {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            match self.runtime.block_on(within(SILENCE_MAX, self.head.chunk())).map_err(io::Error::other)? {
                Some(chunk) => self.unread = chunk,
                None => return Ok(0),
            }
        }
        let part = self.unread.split_to(buffer.len().min(self.unread.len()));
        buffer[..part.len()].copy_from_slice(&part);
        Ok(part.len())
    }
}
