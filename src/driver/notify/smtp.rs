//! Speaks SMTP (RFC 5321) over the connections of `net`. `smtps://` uses TLS from the beginning, and `smtp://` uses STARTTLS (RFC 3207).
//! Only `smtp://…?tls=none` uses plain text, for a relay on the same machine, and then without a password.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Take};
use tokio::time::timeout;
use url::{Host, Url};

use chrono_flow_platform::net::{self, Dialer, Stream};

use super::attempt::{Blame, Setback, WRONG_PAUSE};

const SMTPS_PORT: u16 = 465;
const SUBMISSION_PORT: u16 = 587;
/// The timeout of a reply. Some servers delay their greeting on purpose.
const REPLY_MAX: Duration = Duration::from_secs(60);
/// The timeout of the reply to the mail itself. A shorter one causes duplicates (RFC 5321, section 4.5.3.2.6).
const ACCEPT_MAX: Duration = Duration::from_secs(600);
const QUIT_MAX: Duration = Duration::from_secs(2);
/// The pause after a refused login, because providers lock an account after a few.
const LOGIN_PAUSE: Duration = Duration::from_secs(900);
/// How much a server can send, and how much of one reply an error repeats.
const HEARD_BYTES_MAX: u64 = 64 * 1024;
const SHOWN_CHARS_MAX: usize = 200;

/// A connection to a mail server.
pub(super) struct Session {
    stream: BufReader<Take<Stream>>,
    /// The lines of the reply to EHLO, in upper case.
    extensions: Vec<String>,
}

pub(super) struct Reply {
    code: u16,
    lines: Vec<String>,
}

/// RFC 5321, section 4.1.4, asks for the name of the host. Servers refuse one that is not fully qualified, as in most containers.
fn greeting_name(given: Option<String>, host: &str, domain: &str) -> Result<String, Setback> {
    let is_host = |name: &str| name.contains(char::is_alphabetic) && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c));
    let is_address = |text: &str| text.strip_prefix("IPv6:").map_or(text.parse::<Ipv4Addr>().is_ok(), |it| it.parse::<Ipv6Addr>().is_ok());
    let is_name = |name: &str| is_host(name) || name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).is_some_and(is_address);
    let is_private = [".local", ".localdomain", ".internal", ".lan"].iter().any(|ending| host.ends_with(ending));
    let is_qualified = is_host(host) && host.contains('.') && !is_private;
    match given {
        Some(name) if !is_name(&name) => Err(Setback::wrong("`ehlo` in the `url` must be a host name, or an address in brackets")),
        given => Ok(given.unwrap_or_else(|| if is_qualified { host } else { domain }.to_owned())),
    }
}

impl Session {
    /// Connects, starts TLS and logs in. `domain` names this side if nothing better does.
    pub(super) async fn open(dialer: &Dialer, url: &str, domain: &str) -> Result<Session, Setback> {
        let invalid = |error| Setback::wrong(format!("the `url` is not valid: {error}"));
        let url = Url::parse(url).map_err(invalid)?;
        let (is_secure, port) = match url.scheme() {
            "smtps" => (true, SMTPS_PORT),
            "smtp" => (false, SUBMISSION_PORT),
            _ => return Err(Setback::wrong("the `url` must start with smtps:// or smtp://")),
        };
        let parameter = |wanted: &str| url.query_pairs().find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned());
        let (is_plain, has_login) = (!is_secure && parameter("tls").is_some_and(|tls| tls == "none"), !url.username().is_empty());
        let domain = &greeting_name(parameter("ehlo"), &rustix::system::uname().nodename().to_string_lossy(), domain)?;
        if is_plain && has_login {
            return Err(Setback::wrong("a password needs TLS. Remove `?tls=none` from the `url`"));
        }
        let host = Host::parse(url.host_str().unwrap_or_default()).map_err(invalid)?;
        let mut session = Session::over(dialer.connect(url.scheme(), &host, url.port().unwrap_or(port), is_secure).await?);
        let advice = if is_secure { "" } else { ". If this port uses TLS from the beginning, write smtps://" };
        let greeting = session.exchange(b"", REPLY_MAX).await.map_err(|setback| Setback::away(setback.why + advice))?;
        greeting.require(2, "the connection")?;
        session.hello(domain).await?;
        if !is_secure && !is_plain {
            if !session.offers("STARTTLS") {
                let advice = "For a relay on the same machine, add `?tls=none` to the `url`";
                return Err(Setback::wrong(format!("the mail server does not offer STARTTLS. {advice}")));
            }
            session.ask("STARTTLS").await?.require(2, "STARTTLS")?;
            // This drops the buffer, so nothing from before the handshake counts as a reply after it.
            let plain = session.stream.into_inner().into_inner();
            session = Session::over(net::within(REPLY_MAX, dialer.secure(plain, &host)).await?);
            session.hello(domain).await?;
        }
        if has_login {
            let decoded = |part: &str| percent_decode_str(part).collect::<Vec<u8>>();
            session.log_in(&decoded(url.username()), &decoded(url.password().unwrap_or_default())).await?;
        }
        Ok(session)
    }

    /// Whether the server has an extension, such as `SMTPUTF8`.
    pub(super) fn offers(&self, extension: &str) -> bool {
        self.extensions.iter().any(|line| line.trim_end() == extension)
    }

    pub(super) async fn ask(&mut self, command: &str) -> Result<Reply, Setback> {
        self.exchange(format!("{command}\r\n").as_bytes(), REPLY_MAX).await
    }

    /// Sends the mail to the accepted recipients. Its lines end with CRLF.
    pub(super) async fn data(&mut self, mail: &[u8]) -> Result<(), Setback> {
        self.ask("DATA").await?.require(3, "to take a mail")?;
        let mut bytes = Vec::new();
        for line in mail.split_inclusive(|byte| *byte == b'\n') {
            bytes.extend(line.first().filter(|first| **first == b'.').into_iter().chain(line));
        }
        bytes.extend(b".\r\n");
        let reply = self.exchange(&bytes, ACCEPT_MAX).await?;
        let blame = if reply.is_permanent() { Blame::Message } else { Blame::Either(Duration::ZERO) };
        reply.require(2, "the mail").map_err(|setback| Setback { blame, ..setback })
    }

    /// The result of the mail is known, so an error here does not matter.
    pub(super) async fn quit(mut self) {
        let _ = self.exchange(b"QUIT\r\n", QUIT_MAX).await;
    }

    fn over(stream: Stream) -> Session {
        Session { stream: BufReader::new(stream.take(HEARD_BYTES_MAX)), extensions: Vec::new() }
    }

    async fn hello(&mut self, domain: &str) -> Result<(), Setback> {
        let reply = self.ask(&format!("EHLO {domain}")).await?;
        self.extensions = reply.lines.iter().skip(1).map(|line| line.to_ascii_uppercase()).collect();
        reply.require(2, "EHLO")
    }

    /// RFC 4954, with PLAIN (RFC 4616) or LOGIN.
    async fn log_in(&mut self, user: &[u8], password: &[u8]) -> Result<(), Setback> {
        let lines = self.extensions.iter().filter_map(|line| line.strip_prefix("AUTH ").or(line.strip_prefix("AUTH=")));
        let methods: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
        let (command, answers) = if methods.contains(&"PLAIN") {
            ("AUTH PLAIN", vec![STANDARD.encode([&[], user, password].join(&0))])
        } else if methods.contains(&"LOGIN") {
            ("AUTH LOGIN", vec![STANDARD.encode(user), STANDARD.encode(password)])
        } else if methods.is_empty() {
            return Err(Setback::wrong("the mail server offers no login. Remove the user and the password from the `url`"));
        } else {
            let why = format!("the mail server offers only the logins {:.SHOWN_CHARS_MAX$}", methods.join(", "));
            return Err(Setback::wrong(why + "; supported: PLAIN and LOGIN. Send the mail through a relay"));
        };
        let mut reply = self.ask(command).await?;
        for answer in &answers {
            if reply.code == 334 {
                reply = self.ask(answer).await?;
                // A server may repeat a line that it does not understand.
                reply.lines.iter_mut().filter(|_| !answer.is_empty()).for_each(|line| *line = line.replace(answer, "***"));
            }
        }
        let blame = Blame::Target(if reply.is_permanent() { LOGIN_PAUSE } else { WRONG_PAUSE });
        reply.require(2, "the user and password").map_err(|setback| Setback { blame, ..setback })
    }

    async fn exchange(&mut self, bytes: &[u8], time_max: Duration) -> Result<Reply, Setback> {
        let exchanging = async {
            let stream = self.stream.get_mut().get_mut();
            stream.write_all(bytes).await.map_err(lost)?;
            stream.flush().await.map_err(lost)?;
            self.read().await
        };
        let late = |_| Err(Setback::away(format!("the mail server has not responded within {} s", time_max.as_secs())));
        let reply = timeout(time_max, exchanging).await.unwrap_or_else(late)?;
        // 421 can follow any command, and is never about that command.
        if reply.code == 421 { Err(Setback::away(format!("the mail server has closed the connection: {reply}"))) } else { Ok(reply) }
    }

    async fn read(&mut self) -> Result<Reply, Setback> {
        let mut lines = Vec::new();
        loop {
            let mut line = Vec::new();
            self.stream.read_until(b'\n', &mut line).await.map_err(lost)?;
            if !line.ends_with(b"\n") {
                return Err(Setback::away(match self.stream.get_ref().limit() {
                    0 => format!("the mail server has sent more than {HEARD_BYTES_MAX} bytes"),
                    _ => "the mail server has closed the connection".to_owned(),
                }));
            }
            let line = String::from_utf8_lossy(&line);
            let code = line.get(..3).and_then(|code| code.parse().ok()).filter(|code| (200..600).contains(code));
            let code = code.ok_or_else(|| Setback::away("the response is not valid SMTP. Check the port"))?;
            lines.push(line.get(4..).unwrap_or_default().trim_end().to_owned());
            if !line[3..].starts_with('-') {
                return Ok(Reply { code, lines });
            }
        }
    }
}

fn lost(error: std::io::Error) -> Setback {
    Setback::away(format!("the connection to the mail server was lost: {error}"))
}

impl Reply {
    pub(super) fn is_success(&self) -> bool {
        self.code / 100 == 2
    }

    pub(super) fn is_permanent(&self) -> bool {
        self.code / 100 == 5
    }

    /// Fails unless the code has this first digit. The error blames the target, and says that the server has refused `what`.
    pub(super) fn require(&self, class: u16, what: &str) -> Result<(), Setback> {
        if self.code / 100 == class {
            return Ok(());
        }
        let why = format!("the mail server has refused {what}: {self}");
        Err(if self.is_permanent() { Setback::wrong(why) } else { Setback::away(why) })
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.SHOWN_CHARS_MAX$}", self.code, self.lines.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_server_may_take_minutes_to_accept_a_mail() {
        let (near, mut far) = tokio::io::duplex(1_024);
        let mut session = Session::over(Box::new(near));
        let serving = async {
            far.write_all(b"354 go on\r\n").await.unwrap();
            tokio::time::sleep(Duration::from_secs(590)).await;
            far.write_all(b"250 queued\r\n").await.unwrap();
        };
        assert_eq!(tokio::join!(session.data(b"text\r\n"), serving).0, Ok(()));
    }

    #[tokio::test]
    async fn a_reply_that_never_ends_is_cut_off() {
        let mut session = Session::over(Box::new(tokio::io::join(tokio::io::repeat(b'2'), tokio::io::sink())));
        assert_eq!(session.ask("NOOP").await.err().unwrap().why, "the mail server has sent more than 65536 bytes");
    }

    #[test]
    fn the_greeting_has_the_given_name_or_that_of_the_host() {
        let name = |given: Option<&str>, host| greeting_name(given.map(Into::into), host, "example.org").ok();
        assert_eq!(name(None, "cron-1.example.net").unwrap(), "cron-1.example.net");
        assert_eq!(name(None, "3f2a9c").unwrap(), "example.org");
        assert_eq!(name(Some("[192.0.2.1]"), "cron-1.example.net").unwrap(), "[192.0.2.1]");
        assert_eq!(name(Some("a\r\nQUIT"), "a.b"), None);
    }
}
