//! Replaces `${NAME}` in a request with `http.expand`. Pure.
//!
//! Whoever starts a run chooses the values, so a value never changes the structure around it: it is encoded for its place, and is not
//! searched for further names. Places without such an encoding are refused. The texts of secrets are never expanded.

use serde::de::IgnoredAny;
use serde_json::Value;
use url::form_urlencoded::byte_serialize;

use super::HttpRequest;
use crate::Misfit;

/// All values of one request together, after their encoding. A name can stand in it many times.
const VALUES_BYTES_MAX: usize = 1 << 20;
const OPEN: &str = "${";
const FORM: &str = "application/x-www-form-urlencoded";
const URL: &str = "http.url";
const HEADERS: &str = "http.headers";
const BODY: &str = "http.body";

/// The reason why a request can't be sent. It repeats no value.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// The job is wrong, whatever the values are.
    #[error("{0}")]
    Job(Misfit),
    #[error("`${{{0}}}` has no value. It must be a parameter with a value, or a `CHRONO_FLOW_` variable of this run")]
    Unset(String),
    #[error("`${{{0}}}` makes a segment of the path empty, `.` or `..`")]
    Segment(String),
    #[error("`${{{0}}}` puts a line break or another control character into a header")]
    Control(String),
    #[error("the values for `${{…}}` have more than {} KiB together", VALUES_BYTES_MAX / 1024)]
    TooLarge,
}

#[derive(Clone, Copy)]
enum Encoding {
    Percent,
    Header,
    JsonString,
}

/// Each well-formed `${NAME}` of a request, after the path of its field.
pub fn names(request: &HttpRequest) -> impl Iterator<Item = (&'static str, &str)> {
    let headers = request.headers.values().map(|value| (HEADERS, value.as_str()));
    let texts = [(URL, &*request.url)].into_iter().chain(headers).chain(request.body.as_deref().map(|body| (BODY, body)));
    texts.flat_map(|(field, text)| names_in(text).map(move |name| (field, name)))
}

/// The request with the values for its names. Without `http.expand`, it stays as it is.
pub fn expand<'v>(request: &HttpRequest, value: impl Fn(&str) -> Option<&'v str>) -> Result<HttpRequest, Unfit> {
    let mut expanded = request.clone();
    if request.expand {
        let mut filler = Filler { value, bytes_left: VALUES_BYTES_MAX };
        expanded.url = filler.url(&request.url)?.into();
        for text in expanded.headers.values_mut() {
            *text = filler.fill(HEADERS, text, Encoding::Header)?;
        }
        if let Some(body) = expanded.body.as_mut().filter(|body| body.contains(OPEN)) {
            *body = filler.fill(BODY, body, encoding_of_body(request, body)?)?.into();
        }
    }
    Ok(expanded)
}

/// Finds the mistakes that no values can mend.
pub(crate) fn check(request: &HttpRequest) -> Result<(), Misfit> {
    match expand(request, |_| Some("x")) {
        Err(Unfit::Job(misfit)) => Err(misfit),
        _ => Ok(()),
    }
}

struct Filler<F> {
    value: F,
    bytes_left: usize,
}

impl<'v, F: Fn(&str) -> Option<&'v str>> Filler<F> {
    fn url(&mut self, url: &str) -> Result<String, Unfit> {
        let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
        let (url, query) = url.split_at(url.find('?').unwrap_or(url.len()));
        let (origin, path) = url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at));
        // A parser of URLs skips further slashes and backslashes before the host.
        let has_no_host = origin.ends_with(['/', '\\']) && path.contains(OPEN);
        if has_no_host || origin.contains(OPEN) || fragment.contains(OPEN) {
            return Err(refuse(URL, "`${` in the login, host, port or fragment", "`${NAME}` in path and query"));
        }
        let segments: Vec<String> = path.split('/').map(|segment| self.segment(segment)).collect::<Result<_, _>>()?;
        Ok([origin, &segments.join("/"), &self.fill(URL, query, Encoding::Percent)?, fragment].concat())
    }

    fn segment(&mut self, segment: &str) -> Result<String, Unfit> {
        let filled = self.fill(URL, segment, Encoding::Percent)?;
        let Some(name) = names_in(segment).next() else { return Ok(filled) };
        // Servers such as nginx decode the path before they resolve dots and merge slashes.
        let decoded = filled.to_ascii_lowercase().replace("%2e", ".").replace("%2f", "/").replace("%5c", "/");
        let mut parts = decoded.split(['/', '\\']);
        if parts.clone().all(str::is_empty) || parts.any(|part| matches!(part, "." | "..")) {
            return Err(Unfit::Segment(name.into()));
        }
        Ok(filled)
    }

    fn fill(&mut self, field: &str, text: &str, encoding: Encoding) -> Result<String, Unfit> {
        let mut pieces = text.split(OPEN);
        let mut filled = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let malformed = || refuse(field, "`${` without a name and `}`", "`${NAME}`, with letters, digits, `_`, `-` and `.`");
            let (name, rest) = split_name(piece).ok_or_else(malformed)?;
            let value = (self.value)(name).ok_or_else(|| Unfit::Unset(name.into()))?;
            let encoded = match encoding {
                // A path takes `+` literally, but `%20` is a blank everywhere.
                Encoding::Percent => byte_serialize(value.as_bytes()).map(|part| if part == "+" { "%20" } else { part }).collect(),
                Encoding::Header if value.contains(char::is_control) => return Err(Unfit::Control(name.into())),
                Encoding::Header => value.to_owned(),
                Encoding::JsonString => {
                    let quoted = Value::from(value).to_string();
                    quoted[1..quoted.len() - 1].to_owned()
                }
            };
            self.bytes_left = self.bytes_left.checked_sub(encoded.len()).ok_or(Unfit::TooLarge)?;
            filled.extend([encoded.as_str(), rest]);
        }
        Ok(filled)
    }
}

fn encoding_of_body(request: &HttpRequest, body: &str) -> Result<Encoding, Unfit> {
    if request.has_header("content-length") {
        return Err(refuse(HEADERS, "`Content-Length`", "other headers, because `${NAME}` changes the length of the body"));
    }
    // Of two spellings of a name, the last one is sent.
    let declared = request.headers.iter().rfind(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    let media_type = declared.and_then(|(_, value)| value.split(';').next()).unwrap_or_default().trim().to_ascii_lowercase();
    if media_type == FORM {
        if body.split('&').filter_map(|pair| pair.split('=').next()).any(|name| name.contains(OPEN)) {
            return Err(refuse(BODY, "`${` in a name of the form", "`${NAME}` after `=`"));
        }
        return Ok(Encoding::Percent);
    }
    // In valid JSON, a `$` can only stand in a string, and never within an escape.
    let may_be_json = media_type.contains("json") || !request.has_header("content-type");
    let mut found = "`${` outside of JSON strings and form values".to_owned();
    match serde_json::from_str::<IgnoredAny>(body) {
        Ok(_) if may_be_json => return Ok(Encoding::JsonString),
        Err(error) if may_be_json && body.trim_start().starts_with(['{', '[']) => found = format!("`${{` in invalid JSON ({error})"),
        _ => {}
    }
    let allowed = format!(r#"valid JSON such as {{"id": "${{ID}}"}}, or `id=${{ID}}` with the `Content-Type` {FORM}"#);
    Err(refuse(BODY, &found, &allowed))
}

fn names_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(OPEN).skip(1).filter_map(split_name).map(|(name, _)| name)
}

/// Splits the text after `${` into the name and the text after `}`.
fn split_name(text: &str) -> Option<(&str, &str)> {
    text.split_once('}').filter(|(name, _)| !name.is_empty() && name.chars().all(|it| it.is_alphanumeric() || "_-.".contains(it)))
}

fn refuse(field: &str, found: &str, allowed: &str) -> Unfit {
    Unfit::Job(Misfit::value(field, found, allowed))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;
    use url::{Url, form_urlencoded};

    use super::*;

    fn with(request: Value, value: &str) -> Result<HttpRequest, Unfit> {
        expand(&HttpRequest { expand: true, ..serde_json::from_value(request).unwrap() }, |name| (name == "A").then_some(value))
    }

    #[test]
    fn a_place_without_an_encoding_is_a_mistake_of_the_job() {
        let urls =
            ["http://${A}/", "http://a${A}", "http://a:${A}?b/", "http://${A}@a/", "http://a/#${A}", "http://a/${A", "http://a/${A:-1}"];
        let bodies = ["text ${A}", r#"{"a": ${A}}"#, r#""\${A}""#, r#""\u00${A}""#, "a=${A}", r#""${}""#];
        let others = [
            json!({"body": "a=1&${A}=2", "headers": {"content-type": FORM}}),
            json!({"body": "\"${A}\"", "headers": {"Content-Type": "text/csv"}}),
            json!({"body": "\"${A}\"", "headers": {"Content-Type": {"secret": "a"}}}),
            json!({"body": "\"${A}\"", "headers": {"Content-Length": "6"}}),
        ];
        for request in urls.map(|url| json!({"url": url})).into_iter().chain(bodies.map(|body| json!({"body": body}))).chain(others) {
            assert!(matches!(with(request.clone(), "1"), Err(Unfit::Job(_))), "{request}");
        }
    }

    #[test]
    fn a_value_that_would_change_the_request_is_refused() {
        for (path, value) in
            [("${A}", ""), ("${A}", "."), (".${A}", "."), ("%2E${A}", ""), ("${A}", "../b"), ("${A}", "..\\b"), ("${A}", "/")]
        {
            assert!(matches!(with(json!({"url": format!("http://a/{path}/c")}), value), Err(Unfit::Segment(_))), "{path} {value}");
        }
        assert!(matches!(with(json!({"headers": {"B": "${A}"}}), "1\r\nC: 2"), Err(Unfit::Control(_))));
        assert!(matches!(with(json!({"url": "http://a?${B}"}), "1"), Err(Unfit::Unset(name)) if name == "B"));
        assert!(matches!(with(json!({"headers": {"B": "${A}".repeat(1025)}}), &"x".repeat(1024)), Err(Unfit::TooLarge)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_server_reads_exactly_the_value(value in r#"([a&=+%2"\\/?#; \n\x00ä😀]|\$\{A\}){0,8}"#) {
            let sent = with(json!({"url": "http://a/b${A}/c?d=${A}&e=1", "body": r#"{"a": "$${A}", "b": 1}"#}), &value).unwrap();
            prop_assert_eq!(serde_json::from_str::<Value>(&sent.body.unwrap()).unwrap(), json!({"a": format!("${value}"), "b": 1}));
            let url = Url::parse(&sent.url).unwrap();
            prop_assert_eq!(url.path_segments().unwrap().count(), 2);
            let form = with(json!({"body": "d=${A}&e=1", "headers": {"Content-Type": format!("{FORM}; charset=utf-8")}}), &value).unwrap();
            for pairs in [url.query().unwrap(), &form.body.unwrap()] {
                prop_assert_eq!(json!(Vec::from_iter(form_urlencoded::parse(pairs.as_bytes()))), json!([["d", value], ["e", "1"]]));
            }
        }

        #[test]
        fn no_value_chooses_the_server(url in r"http://[a@:\\]{1,3}([a/\\?#@:${}ä]|\$\{A\}){0,6}") {
            let origin = |value| with(json!({"url": url}), value).ok().and_then(|sent| Url::parse(&sent.url).ok()).map(|url| url.origin());
            prop_assert_eq!(origin("1"), origin("b"));
        }
    }
}
