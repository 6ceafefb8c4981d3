//! Settings of the database connection: converts the user's settings for tokio-postgres. Messages never contain the password.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::os::files;
use crate::store::{Result, StoreError};
use crate::tls;

/// The timeout of a TCP connection, for each host.
const CONNECT_MS_MAX: u64 = 3_000;
/// If sent data is not acknowledged for this long, the connection is closed.
const UNACKNOWLEDGED_MS_MAX: u64 = 7_000;
const KEEPALIVE_IDLE_S: u64 = 10;
const KEEPALIVE_INTERVAL_S: u64 = 3;
const KEEPALIVE_RETRIES: u32 = 3;
/// The default size of the connection pool.
pub const POOL_MAX_DEFAULT: usize = 8;
/// The maximum size of a password file.
const PASSWORD_BYTES_MAX: usize = 4_096;

/// The settings of the database connection.
#[derive(Clone, PartialEq)]
pub struct PostgresConfig {
    /// `postgres://user@host:port/database?…`, or the `key=value` form of libpq. Can have several hosts.
    pub url: String,
    /// Read at the start. Its first line is the password.
    pub password_file: Option<PathBuf>,
    /// The password from the environment. The file overrides it.
    pub password: Option<String>,
    /// The authorities (PEM) that the server's certificate must come from. Without them, the URL decides about TLS: `sslmode=require` uses
    /// the authorities of the system, every other mode uses plain text.
    pub ca_file: Option<PathBuf>,
    /// Maximum number of connections in the pool.
    pub pool_max: usize,
    /// The URL is an argument of the program, and contains the password.
    pub is_password_public: bool,
}

impl PostgresConfig {
    pub fn new(url: &str) -> PostgresConfig {
        PostgresConfig {
            url: url.into(),
            password_file: None,
            password: None,
            ca_file: None,
            pool_max: POOL_MAX_DEFAULT,
            is_password_public: false,
        }
    }

    /// The settings that work, but are not safe, each with advice.
    pub fn warnings(&self) -> Vec<String> {
        let public = "--database-url contains a password, which everybody on this machine can read in the process list. Set \
                      CHRONO_FLOW_DATABASE_URL instead, or put only the password into CHRONO_FLOW_DATABASE_PASSWORD or \
                      --database-password-file";
        let is_plain_unasked = |config: &tokio_postgres::Config| {
            self.ca_file.is_none() && !matches!(config.get_ssl_mode(), SslMode::Disable | SslMode::Require) && !is_local(config)
        };
        let plain = parse(&self.url).ok().filter(is_plain_unasked).map(|config| {
            format!(
                "the connection to the database {} on another machine is not encrypted. To use TLS, set --database-ca-file FILE, or add \
                 sslmode=require to the URL if this system trusts the certificate of the database. In a network that you trust, add \
                 sslmode=disable",
                place(&config)
            )
        });
        self.is_password_public.then(|| public.to_owned()).into_iter().chain(plain).collect()
    }
}

impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = parse(&self.url).map_or_else(|_| "(unreadable)".into(), |config| place(&config));
        let PostgresConfig { password_file, ca_file, pool_max, .. } = self;
        let mut fields = f.debug_struct("PostgresConfig");
        fields.field("url", &shown).field("password_file", password_file).field("ca_file", ca_file).field("pool_max", pool_max).finish()
    }
}

/// A database with everything needed to connect.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) config: tokio_postgres::Config,
    /// None for plain text.
    pub(crate) tls: Option<MakeRustlsConnect>,
    /// Hosts and database for messages, without user and password.
    pub(crate) place: String,
}

impl Target {
    /// # Errors
    ///
    /// `Refused`, with the problem of the settings.
    pub(crate) fn of(settings: &PostgresConfig) -> Result<Target> {
        let mut config = parse(&settings.url)?;
        if let Some(password) = password(settings)? {
            config.password(password);
        }
        let tls = match (&settings.ca_file, config.get_ssl_mode()) {
            (Some(_), SslMode::Disable) => {
                return refuse("sslmode=disable in the database URL contradicts --database-ca-file, which needs TLS. Remove one of them");
            }
            (Some(file), _) => Some(tls::trusting_file(file)),
            (None, SslMode::Require) => Some(tls::trusting_system()),
            (None, _) => None,
        };
        let tls = tls.transpose().map_err(|error| StoreError::Refused(format!("{error:#}. Set --database-ca-file")))?;
        // If TLS is wanted, never uses plain text instead.
        config.ssl_mode(if tls.is_some() { SslMode::Require } else { SslMode::Disable });
        complete(&mut config);
        let place = place(&config);
        Ok(Target { config, tls: tls.map(MakeRustlsConnect::new), place })
    }
}

/// Whether every host is this machine: a Unix socket, a loopback address or `localhost`.
fn is_local(config: &tokio_postgres::Config) -> bool {
    let is_local = |host: &Host| match host {
        Host::Tcp(name) => name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback()),
        Host::Unix(_) => true,
    };
    // If there are both names and addresses, tokio-postgres connects to the addresses.
    match config.get_hostaddrs() {
        [] => config.get_hosts().iter().all(is_local),
        addresses => addresses.iter().all(IpAddr::is_loopback),
    }
}

/// Sets defaults for everything that is not in the URL.
fn complete(config: &mut tokio_postgres::Config) {
    if config.get_hosts().len().max(config.get_hostaddrs().len()) > 1 && config.get_target_session_attrs() == TargetSessionAttrs::Any {
        config.target_session_attrs(TargetSessionAttrs::ReadWrite); // A standby can't write.
    }
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(Duration::from_millis(CONNECT_MS_MAX));
    }
    if config.get_tcp_user_timeout().is_none() {
        config.tcp_user_timeout(Duration::from_millis(UNACKNOWLEDGED_MS_MAX));
    }
    if config.get_keepalives_interval().is_none() {
        config.keepalives_idle(Duration::from_secs(KEEPALIVE_IDLE_S));
        config.keepalives_interval(Duration::from_secs(KEEPALIVE_INTERVAL_S));
        config.keepalives_retries(KEEPALIVE_RETRIES);
    }
    if config.get_application_name().is_none() {
        config.application_name("chrono-flow");
    }
}

fn password(settings: &PostgresConfig) -> Result<Option<String>> {
    let Some(file) = &settings.password_file else { return Ok(settings.password.clone()) };
    let refused = |why: &dyn fmt::Display| StoreError::Refused(format!("the password file {} {why}", file.display()));
    let text = files::value(file).map_err(|error| refused(&format!("can't be read: {error}")))?;
    match text.lines().next() {
        Some(line) if !line.is_empty() && line.len() <= PASSWORD_BYTES_MAX => Ok(Some(line.to_owned())),
        _ => Err(refused(&"has no password in its first line")),
    }
}

/// Parses the URL. Repeats the parser's message only if it can't contain a part of the password.
fn parse(url: &str) -> Result<tokio_postgres::Config> {
    let options = url.to_ascii_lowercase();
    if ["sslmode=verify-ca", "sslmode=verify-full", "sslrootcert="].iter().any(|option| options.contains(option)) {
        return refuse(
            "the database URL can't contain sslmode=verify-… and sslrootcert. Remove them, and set --database-ca-file FILE, which verifies \
             the certificate and its host name",
        );
    }
    if let Some(option) = ["passfile", "sslcert", "sslkey", "service"].iter().find(|option| options.contains(&format!("{option}="))) {
        return refuse(&format!("the database URL can't contain {option}. For a password, use --database-password-file"));
    }
    let config: tokio_postgres::Config = url.parse().map_err(|error: tokio_postgres::Error| {
        let said = std::error::Error::source(&error).map(ToString::to_string).filter(|said| said.starts_with("invalid value for option"));
        let hint = "allowed: postgres://user@host:port/database. Percent-encode special characters in a password, or put it into \
                    --database-password-file";
        StoreError::Refused(format!("the database URL is not valid{}; {hint}", said.map_or(String::new(), |said| format!(" ({said})"))))
    })?;
    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        return refuse("the database URL has no host; allowed: postgres://user@host:port/database");
    }
    Ok(config)
}

fn place(config: &tokio_postgres::Config) -> String {
    let port = |index: usize| config.get_ports().get(index).or(config.get_ports().first()).copied().unwrap_or(5432);
    let hosts: Vec<String> = match config.get_hosts() {
        [] => config.get_hostaddrs().iter().enumerate().map(|(index, at)| format!("{at}:{}", port(index))).collect(),
        hosts => hosts.iter().enumerate().map(|(index, host)| format!("{}:{}", name(host), port(index))).collect(),
    };
    format!("{}/{}", hosts.join(","), config.get_dbname().or(config.get_user()).unwrap_or("postgres"))
}

fn name(host: &Host) -> String {
    match host {
        Host::Tcp(name) => name.clone(),
        Host::Unix(path) => path.display().to_string(),
    }
}

fn refuse<T>(why: &str) -> Result<T> {
    Err(StoreError::Refused(why.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn why(url: &str) -> String {
        match Target::of(&PostgresConfig::new(url)) {
            Err(StoreError::Refused(why)) => why,
            Err(other) => panic!("{other}"),
            Ok(target) => panic!("{}", target.place),
        }
    }

    #[test]
    fn unsupported_parts_of_the_url_are_refused_with_advice() {
        assert!(why("postgres://u@h/d?sslmode=verify-full").contains("--database-ca-file"));
        assert!(why("postgres://u@h/d?sslrootcert=/ca.pem").contains("--database-ca-file"));
        assert!(why("host=h passfile=/x").contains("--database-password-file"));
        assert!(why("postgres://u@h/d?target_session_attrs=primary").contains("target_session_attrs"));
        assert!(why("postgres://").contains("no host"));
    }

    #[test]
    fn plain_text_to_another_machine_works_with_a_warning_unless_the_url_asks_for_it() {
        let is_encrypted = |url: &str| Target::of(&PostgresConfig::new(url)).map(|target| target.tls.is_some());
        let warnings = |url: &str| PostgresConfig::new(url).warnings().concat();
        let remote = ["postgres://u@db/d", "postgres://u@10.0.0.7/d", "postgres://u@localhost,db/d", "postgres://u@db/d?sslmode=prefer"];
        for url in remote.into_iter().chain(["host=localhost hostaddr=10.0.0.7 user=u"]) {
            assert_eq!(is_encrypted(url), Ok(false), "{url}");
            assert!(warnings(url).contains("--database-ca-file") && warnings(url).contains("sslmode=disable"), "{url}");
        }
        let local =
            ["postgres://u@localhost/d", "postgres://u@127.9.9.9,[::1]/d", "postgres://u@%2Frun%2Fpostgresql/d", "host=/run user=u"];
        for url in local.into_iter().chain(["postgres://u@db/d?sslmode=disable"]) {
            assert_eq!((is_encrypted(url), warnings(url)), (Ok(false), String::new()), "{url}");
        }
        assert_eq!(warnings("postgres://u@db/d?sslmode=require"), "");
    }

    #[test]
    fn a_password_is_never_shown() {
        for url in ["postgres://u:se?cret=x@h/d", "postgres://u:se#cret@h/d", "postgres://u:se%zzcret@h/d", "host=h password='secret"] {
            if let Err(error) = Target::of(&PostgresConfig::new(url)) {
                assert!(!error.to_string().contains("cret"), "{error}");
            }
        }
        let config = PostgresConfig { password: Some("other".into()), ..PostgresConfig::new("postgres://u:secret@h:1/d") };
        let shown = format!("{config:?}");
        assert!(shown.contains("h:1/d") && !shown.contains("secret") && !shown.contains("other"), "{shown}");
    }

    #[test]
    fn a_host_that_accepts_writes_is_requested() {
        let attributes = |url: &str| Target::of(&PostgresConfig::new(url)).map(|target| target.config.get_target_session_attrs());
        assert_eq!(attributes("postgres://u@a,b/d?sslmode=disable"), Ok(TargetSessionAttrs::ReadWrite));
        assert_eq!(attributes("postgres://u@a,b/d?sslmode=disable&target_session_attrs=read-only"), Ok(TargetSessionAttrs::ReadOnly));
        assert_eq!(attributes("postgres://u@a/d?sslmode=disable"), Ok(TargetSessionAttrs::Any));
    }
}
