//! Reads the two forms of a libpq connection string: `postgres://…` and `key=value …`. Pure.
//!
//! It accepts more than libpq does: `/` in a password, and `%` without two hex digits. Errors continue the sentence "the database URL …",
//! and never repeat text that may be a part of a password.

use percent_encoding::percent_decode_str;

use super::parameters;
use chrono_flow_model::form::nearest;

const FORMS: &str = "allowed: postgres://USER@HOST:PORT/NAME?KEY=VALUE&KEY=VALUE, or KEY=VALUE KEY=VALUE";
pub(super) const PASSWORD_ADVICE: &str = "Percent-encode special characters in a password, or put it into --database-password-file";

/// The parameters of a connection string. Their names and values are checked.
#[derive(Default)]
pub(super) struct Url {
    /// In their order, without the password.
    given: Vec<(&'static str, String)>,
    pub(super) password: Option<Vec<u8>>,
    /// An `@` follows the host. If it ends the password, then host and database are parts of the password, and must not be shown.
    pub(super) is_ambiguous: bool,
}

/// Whether a text begins like a connection string.
pub(super) fn has_known_form(text: &str) -> bool {
    after_scheme(text).is_some() || text.split_once('=').is_some_and(|(name, _)| is_word(name.trim()))
}

fn after_scheme(text: &str) -> Option<&str> {
    text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://"))
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|character| character.is_ascii_alphanumeric() || "_-".contains(character))
}

impl Url {
    pub(super) fn parse(text: &str) -> Result<Url, String> {
        let mut url = Url::default();
        match after_scheme(text) {
            Some(rest) => url.read_uri(rest)?,
            None if has_known_form(text) => url.read_pairs(text)?,
            None => return Err(format!("is not valid; {FORMS}")),
        }
        Ok(url)
    }

    /// The last value of a parameter. An empty one counts as none.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).pop().filter(|value| !value.is_empty())
    }

    pub(super) fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.trim().parse().ok()
    }

    /// All values of a parameter that may be repeated.
    pub(super) fn all(&self, name: &str) -> Vec<&str> {
        self.given.iter().filter(|(given, _)| *given == name).map(|(_, value)| value.as_str()).collect()
    }

    fn read_uri(&mut self, text: &str) -> Result<(), String> {
        let has_parameter = |text: &str| {
            let mut parts = text.split_once('?').into_iter().flat_map(|(_, query)| query.split('&'));
            parts.any(|part| part.split_once('=').is_some_and(|(name, _)| parameters::names().any(|known| known == name)))
        };
        let (login, rest) = text.split_once('@').filter(|(login, _)| !has_parameter(login)).unwrap_or(("", text));
        let (user, password) = login.split_once(':').map_or((login, None), |(user, password)| (user, Some(password)));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        self.is_ambiguous = password.is_some() && rest.contains('@');
        self.put("user", decode(user))?;
        self.password = password.map(decode);
        self.read_hosts(hosts)?;
        self.put("dbname", decode(database))?;
        let mut may_be_password = password.is_some() && query.contains('@');
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let no_value = || format!("has a parameter without `=`; {FORMS}. {PASSWORD_ADVICE}");
            let (name, value) = pair.split_once('=').ok_or_else(no_value)?;
            let name = known(&String::from_utf8_lossy(&decode(name)), may_be_password)?;
            may_be_password |= name == "password";
            self.put(name, decode(value))?;
        }
        Ok(())
    }

    /// Reads `HOST:PORT,[IPV6]:PORT`.
    fn read_hosts(&mut self, text: &str) -> Result<(), String> {
        let (mut hosts, mut ports) = (Vec::new(), Vec::new());
        for place in text.split(',') {
            let (host, port) = match place.strip_prefix('[').map(|inside| inside.split_once(']')) {
                None => place.split_once(':').unwrap_or((place, "")),
                Some(Some((address, port))) if port.is_empty() || port.starts_with(':') => (address, port.get(1..).unwrap_or("")),
                Some(_) => return Err("has an invalid IPv6 address; allowed: [ADDRESS] or [ADDRESS]:PORT".into()),
            };
            hosts.push(host);
            ports.push(port);
        }
        if hosts != [""] {
            self.put("host", decode(&hosts.join(",")))?;
        }
        if text.is_empty() { Ok(()) } else { self.put("port", decode(&ports.join(","))) }
    }

    fn read_pairs(&mut self, text: &str) -> Result<(), String> {
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let no_value = || format!("has a word without `=`; {FORMS}. Put a value with blanks into single quotes");
            let (name, behind) =
                rest.split_once('=').filter(|(name, _)| !name.trim().contains(char::is_whitespace)).ok_or_else(no_value)?;
            let name = known(name.trim(), self.password.is_some())?;
            let (value, behind) = read_value(behind.trim_start()).ok_or_else(|| format!("has no closing quote for `{name}`"))?;
            self.put(name, value.into_bytes())?;
            rest = behind.trim_start();
        }
        Ok(())
    }

    fn put(&mut self, name: &'static str, value: Vec<u8>) -> Result<(), String> {
        if value.contains(&0) {
            return Err(format!("has the character NUL in `{name}`"));
        }
        if name == "password" {
            self.password = Some(value);
            return Ok(());
        }
        let value = String::from_utf8(value).map_err(|_| format!("has a value for `{name}` that is not UTF-8"))?;
        if name != "options" && (value.contains("password=") || (value.contains("://") && !name.ends_with("application_name"))) {
            return Err(format!("has a password or another URL inside the value of `{name}`; {FORMS}"));
        }
        parameters::check(name, &value)?;
        self.given.push(match name {
            "ssl" | "requiressl" => ("sslmode", if value == "0" { "prefer" } else { "require" }.into()),
            "keepalives_retries" => ("keepalives_count", value),
            _ => (name, value),
        });
        Ok(())
    }
}

fn decode(text: &str) -> Vec<u8> {
    percent_decode_str(text).collect()
}

fn known(name: &str, may_be_password: bool) -> Result<&'static str, String> {
    let names: Vec<&str> = parameters::names().collect();
    names.iter().copied().find(|known| *known == name).ok_or_else(|| {
        let shown = is_word(name) && !may_be_password;
        let which = if shown { format!("the unknown parameter `{name}`") } else { "an unknown parameter after the password".into() };
        match nearest(name, &names) {
            Some(similar) => format!("has {which}. Did you mean `{similar}`?"),
            None if may_be_password => format!("has {which}. {PASSWORD_ADVICE}"),
            None if shown => format!("has {which}. Only the parameters of libpq are allowed"),
            None => format!("has an invalid name of a parameter; {FORMS}"),
        }
    })
}

/// Splits off a value that ends at a blank, or is in single quotes. A backslash protects the next character. None if a quote stays open.
fn read_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let (mut value, mut characters) = (String::new(), quoted.unwrap_or(text).chars());
    loop {
        match characters.next() {
            Some('\\') => value.extend(characters.next()),
            Some('\'') if quoted.is_some() => break,
            Some(character) if quoted.is_some() || !character.is_whitespace() => value.push(character),
            None if quoted.is_some() => return None,
            _ => break,
        }
    }
    Some((value, characters.as_str()))
}
