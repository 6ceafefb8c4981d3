//! The user's settings of the database connection. Messages never contain the password.

use std::fmt;
use std::path::PathBuf;

use super::target::Target;
use super::url;
use crate::{Result, StoreError};
use chrono_flow_platform::os::files;

/// The beginnings of the names of libpq's variables for connections.
const LIBPQ_VARIABLES: [&str; 11] = [
    "PGHOST",
    "PGPORT",
    "PGDATABASE",
    "PGUSER",
    "PGPASS",
    "PGSERVICE",
    "PGOPTIONS",
    "PGSSL",
    "PGREQUIRE",
    "PGCHANNELBINDING",
    "PGCONNECT_",
];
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
    /// The authorities (PEM) that the server's certificate must come from. They turn TLS on. Without them, the URL decides about TLS.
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

    /// Whether the URL begins like one of PostgreSQL. `PostgresStore::open` checks the rest.
    #[doc(hidden)]
    pub fn has_known_form(&self) -> bool {
        url::has_known_form(&self.url)
    }

    /// The settings that are accepted, but are not safe or have no effect, each with advice.
    pub fn warnings(&self) -> Vec<String> {
        let public = "--database-url contains a password, which everybody on this machine can read in the process list. Set \
                      CHRONO_FLOW_DATABASE_URL instead, or put only the password into CHRONO_FLOW_DATABASE_PASSWORD or \
                      --database-password-file";
        let mut warnings: Vec<String> = self.is_password_public.then(|| public.to_owned()).into_iter().collect();
        warnings.extend(self.target().map(|target| target.warnings).unwrap_or_default());
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let unread: Vec<String> = names.filter(|name| LIBPQ_VARIABLES.iter().any(|start| name.starts_with(start))).collect();
        if !unread.is_empty() {
            warnings
                .push(format!("the variables of libpq have no effect: {}. Put their settings into the database URL", unread.join(", ")));
        }
        warnings
    }

    pub(super) fn target(&self) -> Result<Target> {
        Target::of(&self.url, self.ca_file.as_deref()).map_err(StoreError::Refused)
    }
}

impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.target().map_or_else(|_| "(unreadable)".into(), |target| target.place);
        let PostgresConfig { password_file, ca_file, pool_max, .. } = self;
        let mut fields = f.debug_struct("PostgresConfig");
        fields.field("url", &shown).field("password_file", password_file).field("ca_file", ca_file).field("pool_max", pool_max).finish()
    }
}

/// The password outside the URL. It overrides the one inside.
pub(super) fn password(settings: &PostgresConfig) -> Result<Option<String>> {
    let Some(file) = &settings.password_file else { return Ok(settings.password.clone()) };
    let refused = |why: &dyn fmt::Display| StoreError::Refused(format!("the password file {} {why}", file.display()));
    let text = files::value(file).map_err(|error| refused(&format!("can't be read: {error}")))?;
    match text.lines().next() {
        Some(line) if !line.is_empty() && line.len() <= PASSWORD_BYTES_MAX => Ok(Some(line.to_owned())),
        _ => Err(refused(&"has no password in its first line")),
    }
}
