//! Parses query strings and path segments: decodes them, and refuses unknown or wrong parameters by name.

use std::str::FromStr;

use jiff::Zoned;
use percent_encoding::percent_decode_str;

use chrono_flow_api::parameters::{CURSOR, LIMIT};
use chrono_flow_api::views::escape::encode;
use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::input::times::{self, Toward};
use chrono_flow_model::input::words;
use chrono_flow_model::jobs::folder;
use chrono_flow_model::{ErrorCode, UnixMs, limits};

use super::problem::Problem;

/// Maximum number of parameters in one request, without the cursor.
const PARAMETERS_MAX: usize = 64;

/// The parameters of a route that other programs call. They may add any parameter.
pub const ANY: &[&str] = &["*"];

/// The decoded parameters of a request. The route knows all of them. The API asks for one by its `Parameter`, and a page by its name.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    /// Parses the text after `?`.
    pub fn parse(text: &str, allowed: &[impl AsRef<str>]) -> Result<Query, Problem> {
        let is_allowed = |name: &str| allowed.iter().any(|own| own.as_ref() == name || own.as_ref() == ANY[0]);
        let mut pairs = Vec::new();
        for pair in decode_pairs(text) {
            let (name, value) = pair.ok_or_else(|| Problem::malformed("the query is not percent-encoded UTF-8"))?;
            if !is_allowed(&name) {
                return Err(unknown(&name, allowed));
            }
            // The link to the next page has all parameters and an additional cursor.
            if pairs.len() > PARAMETERS_MAX || pairs.len() == PARAMETERS_MAX && name != CURSOR.name {
                return Err(Problem::malformed(format!("the request has more than {PARAMETERS_MAX} parameters")));
            }
            pairs.push((name, value));
        }
        Ok(Query { pairs })
    }

    /// All values of a parameter that can be repeated.
    pub fn all(&self, name: impl AsRef<str>) -> impl Iterator<Item = &str> {
        self.pairs.iter().filter(move |(known, _)| known == name.as_ref()).map(|(_, value)| value.as_str())
    }

    /// The value of a parameter that can occur once.
    pub fn one(&self, name: impl AsRef<str>) -> Result<Option<&str>, Problem> {
        let name = name.as_ref();
        let mut values = self.all(name);
        let first = values.next();
        if values.next().is_some() {
            return Err(Problem::invalid_parameter(name, format!("the parameter `{name}` is repeated; allowed: once")));
        }
        Ok(first)
    }

    /// The value of a parameter, parsed as `T`. `allowed` describes the valid values.
    pub fn value<T: FromStr>(&self, name: impl AsRef<str>, allowed: &str) -> Result<Option<T>, Problem> {
        let name = name.as_ref();
        self.one(name)?.map(|text| text.parse().map_err(|_| not_allowed(name, text, allowed))).transpose()
    }

    /// A number from 1 to `max`.
    pub fn count(&self, name: impl AsRef<str>, default: u32, max: u32) -> Result<u32, Problem> {
        let name = name.as_ref();
        let unit = Unit::of_field(name);
        let allowed = format!("a whole number from 1 to {max}{}", unit.alternative());
        let Some(text) = self.one(name)? else { return Ok(default) };
        let count = unit.read(text).and_then(|count| u32::try_from(count).ok());
        count.filter(|count| (1..=max).contains(count)).ok_or_else(|| not_allowed(name, text, &allowed))
    }

    pub fn instant(&self, name: impl AsRef<str>, now: &Zoned) -> Result<Option<UnixMs>, Problem> {
        let name = name.as_ref();
        self.one(name)?
            .map(|text| instant(text, now).map_err(|why| Problem::invalid_parameter(name, format!("`{name}`: {why}"))))
            .transpose()
    }

    pub fn boolean(&self, name: impl AsRef<str>) -> Result<Option<bool>, Problem> {
        let name = name.as_ref();
        self.one(name)?.map(|text| words::boolean(text).ok_or_else(|| not_allowed(name, text, "true or false"))).transpose()
    }

    /// The number of rows on a page.
    pub fn limit(&self) -> Result<u32, Problem> {
        self.count(LIMIT, limits::PAGE_ROWS_DEFAULT, limits::PAGE_ROWS_MAX)
    }

    /// This query with another cursor, for the link to the next page.
    pub fn with_cursor(&self, cursor: &str) -> String {
        let kept = self.pairs.iter().filter(|(name, _)| name != CURSOR.name).map(|(name, value)| (name.as_str(), value.as_str()));
        let pairs: Vec<String> =
            kept.chain([(CURSOR.name, cursor)]).map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
        pairs.join("&")
    }
}

/// Reads a time in the past. If the client has not escaped the `+01:00` of RFC 3339, the plus arrives as a blank, which is accepted.
pub fn instant(text: &str, now: &Zoned) -> Result<UnixMs, String> {
    times::instant(text, now, Toward::Past).or_else(|why| text.replace(' ', "+").parse().map_err(|_| why))
}

pub fn not_allowed(name: impl AsRef<str>, found: &str, allowed: &str) -> Problem {
    let name = name.as_ref();
    let shown: String = found.chars().take(64).collect();
    Problem::invalid_parameter(name, format!("`{name}`: found `{shown}`; allowed: {allowed}"))
}

fn unknown(name: &str, allowed: &[impl AsRef<str>]) -> Problem {
    let allowed: Vec<&str> = allowed.iter().map(AsRef::as_ref).collect();
    let shown: String = name.chars().take(64).collect();
    let known = if allowed.is_empty() { "none".to_owned() } else { allowed.join(", ") };
    Problem::new(ErrorCode::UnknownParameter, format!("the parameter `{shown}` is unknown; allowed: {known}"))
        .with(|members| members.parameter = Some(shown))
}

/// The path of a folder. May end with one slash.
pub fn folder_path(text: &str, parameter: &str) -> Result<String, Problem> {
    let path = text.strip_suffix('/').unwrap_or(text);
    let is_path = folder::is_path(path) && !path.chars().any(char::is_control);
    match is_path && path.chars().count() < limits::NAME_CHARS_MAX {
        true => Ok(path.to_owned()),
        false => Err(not_allowed(parameter, text, "the path of a folder, such as `billing` or `billing/invoices`")),
    }
}

/// The names and values of a query or a form. None for a pair that can't be decoded.
pub fn decode_pairs(text: &str) -> impl Iterator<Item = Option<(String, String)>> {
    text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        decode(name, true).zip(decode(value, true))
    })
}

/// Decodes percent escapes. None if an escape is invalid, or if the result is not UTF-8.
pub fn decode(text: &str, plus_is_space: bool) -> Option<String> {
    // The crate would keep an invalid escape as text.
    let is_escape = |rest: &str| rest.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    let text = if plus_is_space { &text.replace('+', " ") } else { text };
    percent_decode_str(text).decode_utf8().ok().map(String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_decoded_and_broken_ones_refused() {
        assert_eq!(decode("a%20b+c", true).as_deref(), Some("a b c"));
        assert_eq!(decode("a+b%2F%c3%A9", false).as_deref(), Some("a+b/é"));
        for bad in ["%", "%4", "%zz", "%ff", "%+1", "%c3", "%%41", "%4é"] {
            assert_eq!(decode(bad, true), None, "{bad}");
        }
        let odd = "a b&c=d/é%+";
        assert_eq!(decode(&encode(odd).to_string(), true).as_deref(), Some(odd));
    }

    #[test]
    fn an_unknown_parameter_is_refused_by_name() {
        let problem = Query::parse("limit=1&limt=2", &["limit"]).unwrap_err();
        assert_eq!((problem.status.as_u16(), problem.code), (400, "unknown_parameter"));
        assert_eq!(problem.members.parameter.as_deref(), Some("limt"));
        assert!(Query::parse("", &[""; 0]).is_ok());
        assert!(Query::parse("&&", &[""; 0]).is_ok());
    }

    #[test]
    fn a_bad_or_repeated_value_is_refused_by_name() {
        for bad in ["limit=0", "limit=-1", "limit=x", "limit=", "limit", "limit=10001", "limit=99999999999", "limit=1&limit=1"] {
            let problem = Query::parse(bad, &["limit"]).unwrap().limit().unwrap_err();
            assert_eq!((problem.code, problem.members.parameter.as_deref()), ("invalid_parameter", Some("limit")), "{bad}");
        }
        assert_eq!(Query::parse("limit=10000", &["limit"]).unwrap().limit(), Ok(10_000));
        assert_eq!(Query::default().limit(), Ok(1_000));
    }

    #[test]
    fn the_next_page_keeps_the_filter_and_replaces_the_cursor() {
        let query = Query::parse("name=a%26b&cursor=old&label=x%3D1&label=y", &["name", "cursor", "label"]).unwrap();
        let next = query.with_cursor("j7");
        assert_eq!(next, "name=a%26b&label=x%3D1&label=y&cursor=j7");
        assert_eq!(Query::parse(&next, &["name", "cursor", "label"]).unwrap().all("label").collect::<Vec<_>>(), ["x=1", "y"]);
    }

    #[test]
    fn a_query_of_many_parameters_is_refused() {
        let most = Query::parse(&"state=lost&".repeat(PARAMETERS_MAX), &["state", "cursor"]).unwrap();
        assert!(Query::parse(&most.with_cursor("j7"), &["state", "cursor"]).is_ok(), "and it has a next page");
        let many = "state=lost&".repeat(PARAMETERS_MAX + 1);
        assert_eq!(Query::parse(&many, &["state"]).unwrap_err().code, "malformed");
    }

    #[test]
    fn a_plus_that_was_decoded_as_a_space_still_works_in_an_offset() {
        let query = Query::parse("since=2026-01-01T01:00:00+01:00", &["since"]).unwrap();
        assert_eq!(query.instant("since", &Zoned::default()).unwrap().unwrap().to_string(), "2026-01-01T00:00:00Z");
        let bad = Query::parse("since=soon", &["since"]).unwrap();
        assert_eq!(bad.instant("since", &Zoned::default()).unwrap_err().code, "invalid_parameter");
    }

    #[test]
    fn a_folder_is_a_path_without_empty_parts() {
        assert_eq!(folder_path("billing/", "folder"), Ok("billing".into()));
        assert_eq!(folder_path("a/b c", "folder"), Ok("a/b c".into()));
        for bad in ["", "/", "/a", "a//b", "a//", " /a", "a\n"] {
            assert_eq!(folder_path(bad, "folder").unwrap_err().code, "invalid_parameter", "{bad}");
        }
    }
}
