//! Makes one connection to one address: socket, TLS, login, and the check of the server's kind.

use std::error::Error as _;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Deref;
use std::path::PathBuf;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::rustls::{self, ClientConfig};
use tokio_util::task::AbortOnDropHandle;

use super::error::describe;
use super::passfile;
use super::target::{Host, Target, Wanted};
use super::tls::Encryption;
use chrono_flow_platform::net::{self, Allowed};
use chrono_flow_platform::os::files;

/// SSLRequest in PostgreSQL's protocol: its length, and the code 1234, 5679.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// In a `passfile`, the name `localhost` stands for this directory too.
const SOCKETS_DEFAULT: &str = "/var/run/postgresql";

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Address {
    Tcp(SocketAddr),
    Socket(PathBuf),
}

/// An open connection. Dropping it closes it after the pending answers.
pub struct Connection {
    pub(super) client: Client,
    /// Aborting it closes the connection at once.
    pub(super) task: JoinHandle<()>,
    /// It is in plain text, although the server offers TLS. This is the reason.
    pub(super) fallback: Option<String>,
}

impl Connection {
    /// Dropping the second part closes the connection, even if answers are pending.
    pub(crate) fn closing_at_once(self) -> (Client, AbortOnDropHandle<()>) {
        (self.client, AbortOnDropHandle::new(self.task))
    }
}

impl Deref for Connection {
    type Target = Client;
    fn deref(&self) -> &Client {
        &self.client
    }
}

/// A login that is not finished. Dropping it closes the connection at once.
type Begun = (Client, AbortOnDropHandle<()>);

/// The reason why an attempt has failed.
enum Miss {
    /// The attempt with the other kind of encryption may work.
    Refused(String),
    /// The same, but the text tells an admin what to do. A second reason would only distract.
    Advised(String),
    Final(String),
}

impl Miss {
    fn into_text(self) -> String {
        let (Miss::Refused(text) | Miss::Advised(text) | Miss::Final(text)) = self;
        text
    }
}

pub(super) struct Login<'a> {
    pub(super) target: &'a Target,
    pub(super) trust: &'a ClientConfig,
    pub(super) host: &'a Host,
    pub(super) address: &'a Address,
}

impl Login<'_> {
    /// Ends within the timeout of the target. The error says what to do.
    pub(super) async fn run(&self, wanted: Wanted) -> Result<Connection, String> {
        let work = async {
            let mut fallback = None;
            let (client, task) = self.begin(&mut fallback).await?;
            check_kind(&client, wanted).await?;
            Ok(Connection { client, task: task.detach(), fallback })
        };
        let late = |_| Err(format!("no response within {} s (connect_timeout)", self.target.login_max.as_secs()));
        timeout(self.target.login_max, work).await.unwrap_or_else(late)
    }

    async fn begin(&self, fallback: &mut Option<String>) -> Result<Begun, String> {
        let config = self.config()?;
        let address = match self.address {
            Address::Tcp(address) => *address,
            // As in libpq, a Unix socket never uses TLS.
            Address::Socket(path) => {
                let stream = UnixStream::connect(path).await.map_err(|error| format!("can't reach the socket: {error}"))?;
                return self.start(&config, stream, NoTls).await.map_err(Miss::into_text);
            }
        };
        let encryption = self.target.tls.encryption;
        let is_secure = matches!(encryption, Encryption::First | Encryption::Always);
        let first = match self.attempt(&config, address, is_secure).await {
            Ok(begun) => return Ok(begun),
            Err(miss @ (Miss::Refused(_) | Miss::Advised(_))) if matches!(encryption, Encryption::First | Encryption::Second) => miss,
            Err(miss) => return Err(miss.into_text()),
        };
        if let (Miss::Refused(why) | Miss::Advised(why), true) = (&first, is_secure) {
            *fallback = Some(why.clone());
        }
        let other = if is_secure { "Without TLS" } else { "With TLS" };
        self.attempt(&config, address, !is_secure).await.map_err(|second| match (first, second.into_text()) {
            (Miss::Refused(first), second) if first != second => format!("{first}. {other}: {second}"),
            (first, _) => first.into_text(),
        })
    }

    /// The login, with the password from `passfile` if there is no other.
    fn config(&self) -> Result<Config, String> {
        let mut config = self.target.login.clone();
        if let (Some(file), None, Some(user)) = (&self.target.passfile, config.get_password(), config.get_user()) {
            let text = files::value(file).map_err(|error| format!("can't read {} (`passfile`): {error}", file.display()))?;
            let host = if self.host.name == SOCKETS_DEFAULT { "localhost" } else { &self.host.name };
            if let Some(password) = passfile::find(&text, [host, &self.host.port.to_string(), config.get_dbname().unwrap_or(user), user]) {
                config.password(password);
            }
        }
        config.ssl_mode(SslMode::Disable);
        Ok(config)
    }

    async fn attempt(&self, config: &Config, address: SocketAddr, is_secure: bool) -> Result<Begun, Miss> {
        let (tls, mut stream) = (&self.target.tls, self.connect(address).await.map_err(Miss::Final)?);
        if !is_secure {
            return self.start(config, stream, NoTls).await;
        }
        if !tls.is_direct && !offers_tls(&mut stream).await.map_err(Miss::Refused)? {
            return match tls.encryption {
                Encryption::First => self.start(config, stream, NoTls).await.map_err(|miss| Miss::Final(miss.into_text())),
                _ => {
                    Err(Miss::Final("the server does not offer TLS. Set ssl=on there, or use sslmode=disable in a trusted network".into()))
                }
            };
        }
        let settings = tls.with_identity(self.trust.clone()).map_err(|error| Miss::Refused(format!("{error:#}")))?;
        let Ok(handshake) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut MakeRustlsConnect::new(settings), &self.host.name);
        // The server expects the handshake by now, so tokio-postgres must not ask again.
        let mut config = config.clone();
        config.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
        self.start(&config, stream, handshake).await
    }

    async fn connect(&self, address: SocketAddr) -> Result<TcpStream, String> {
        let host = match address.ip() {
            IpAddr::V4(ip) => url::Host::Ipv4(ip),
            IpAddr::V6(ip) => url::Host::Ipv6(ip),
        };
        let stream = net::connect_tcp(&host, address.port(), Allowed::Any).await.map_err(|failure| failure.text)?;
        let refused = |name: &'static str| move |error| format!("this system refuses the value of `{name}`: {error}");
        sockopt::set_tcp_user_timeout(&stream, self.target.unacknowledged_ms_max).map_err(refused("tcp_user_timeout"))?;
        if let Some(keepalive) = &self.target.keepalive {
            sockopt::set_socket_keepalive(&stream, true).map_err(refused("keepalives"))?;
            sockopt::set_tcp_keepidle(&stream, keepalive.idle).map_err(refused("keepalives_idle"))?;
            sockopt::set_tcp_keepintvl(&stream, keepalive.interval).map_err(refused("keepalives_interval"))?;
            sockopt::set_tcp_keepcnt(&stream, keepalive.count).map_err(refused("keepalives_count"))?;
        }
        Ok(stream)
    }

    async fn start<S, T>(&self, config: &Config, stream: S, tls: T) -> Result<Begun, Miss>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: TlsConnect<S, Stream: Send + 'static>,
    {
        let (client, connection) = config.connect_raw(stream, tls).await.map_err(|error| self.explain(&error))?;
        let task = tokio::spawn(async move {
            if let Err(error) = connection.await {
                log::debug!("a connection to PostgreSQL ended: {}", describe(&error));
            }
        });
        Ok((client, AbortOnDropHandle::new(task)))
    }

    fn explain(&self, error: &tokio_postgres::Error) -> Miss {
        let io = error.source().and_then(|source| source.downcast_ref::<io::Error>());
        if let Some(error) = io.and_then(|io| io.get_ref()?.downcast_ref::<rustls::Error>()) {
            return Miss::Refused(self.target.tls.explain(error));
        }
        let login = &self.target.login;
        let quoted = |name: Option<&str>, unknown: &str| name.map_or(unknown.into(), |name| format!("\"{}\"", name.replace('"', "\"\"")));
        let (user, database) = (quoted(login.get_user(), "USER"), quoted(login.get_dbname().or(login.get_user()), "NAME"));
        let said = describe(error);
        let for_admin = |sql: String| Miss::Advised(format!("{said}. As an admin, run: {sql}"));
        let advice = match error.code() {
            Some(&SqlState::INSUFFICIENT_PRIVILEGE) if said.contains(&database) => {
                return for_admin(format!("GRANT CONNECT ON DATABASE {database} TO {user};"));
            }
            Some(&SqlState::INVALID_CATALOG_NAME) => return for_admin(format!("CREATE DATABASE {database} OWNER {user};")),
            Some(_) if said.contains("valid client certificate") => "Add sslcert=FILE and sslkey=FILE to the URL".into(),
            Some(_) if said.contains("startup parameter") && login.get_options().is_some() => {
                format!("Remove `options` from the URL, and use ALTER ROLE {user} SET … instead")
            }
            None if said.contains("password missing") && self.target.passfile.is_some() => "No line in `passfile` matches".into(),
            None if said.contains("password missing") => "Set --database-password-file or CHRONO_FLOW_DATABASE_PASSWORD".into(),
            None if said.contains("channel binding") => {
                "That needs TLS, and a certificate of the server that is not signed with RSA-PSS or with ECDSA and SHA-512. Renew it, or use \
                 channel_binding=prefer with sslmode=verify-full"
                    .into()
            }
            None if io.is_some() && self.target.tls.is_direct => "sslnegotiation=direct needs PostgreSQL 17 or later, with ssl=on".into(),
            _ => return Miss::Refused(said),
        };
        Miss::Refused(format!("{said}. {advice}"))
    }
}

/// Asks the server for TLS. Reads exactly one byte, so that no plain text can pass as a part of the session.
async fn offers_tls(stream: &mut TcpStream) -> Result<bool, String> {
    let answer = async {
        stream.write_all(&TLS_REQUEST).await?;
        stream.read_u8().await
    };
    match answer.await.map_err(|error| format!("the connection ended before the login: {error}"))? {
        b'S' => Ok(true),
        b'N' => Ok(false),
        b'E' => Err("the server can't start a session. Look at its log".into()),
        _ => Err("the server does not answer like PostgreSQL. Check the port".into()),
    }
}

async fn check_kind(client: &Client, wanted: Wanted) -> Result<(), String> {
    let (standby, read_only) = ("SELECT pg_catalog.pg_is_in_recovery()", "SHOW transaction_read_only");
    let (question, expected, otherwise) = match wanted {
        Wanted::Any => return Ok(()),
        Wanted::ReadWrite => (read_only, "off", "does not accept writes"),
        Wanted::ReadOnly => (read_only, "on", "is not read-only"),
        Wanted::Primary => (standby, "f", "is a standby"),
        Wanted::Standby => (standby, "t", "is not a standby"),
    };
    let answer = client.simple_query(question).await.map_err(|error| describe(&error))?;
    let is_wanted =
        answer.iter().any(|part| matches!(part, SimpleQueryMessage::Row(row) if row.try_get(0).ok().flatten() == Some(expected)));
    if is_wanted { Ok(()) } else { Err(format!("the server {otherwise} (target_session_attrs)")) }
}
