//! The request of an HTTP job. Its URL, each header and its body are a text or the name of a secret.
//!
//! - `template` replaces `${NAME}` in these texts. `signature` signs a request.

pub mod signature;
pub mod template;

use std::collections::BTreeMap;
use std::ops::Not;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Value, json};

use crate::{EnvValue, Misfit, limits};

/// The header by which a server recognises a repeated request, and the variable with its value.
pub const KEY_HEADER: &str = "Idempotency-Key";
pub const KEY_VARIABLE: &str = "CHRONO_FLOW_IDEMPOTENCY_KEY";

/// The placeholder for a secret.
pub(super) const HIDDEN: &str = "***";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    #[default]
    Get,
    Head,
    Post,
    Put,
    Patch,
    Delete,
}

/// An HTTP request. A part that is a secret is empty here, and is in `secrets`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HttpRequest {
    pub url: Box<str>,
    pub method: Method,
    pub headers: BTreeMap<String, String>,
    pub body: Option<Box<str>>,
    pub expect_status: Vec<u16>,
    pub follow_redirects: bool,
    /// The parts that come from secrets, with the names of the secrets.
    pub secrets: BTreeMap<RequestPart, String>,
    pub final_status: Vec<u16>,
    pub obey_retry_after: bool,
    pub sign: Option<Signing>,
    pub expand: bool,
    pub reuse_connection: bool,
}

/// The key for the signature of a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Signing {
    /// The name of the secret that signs each request by Standard Webhooks. Its value is `whsec_` and base64.
    #[schemars(length(min = 1, max = limits::SECRET_NAME_CHARS_MAX), extend("format" = "secret-name"))]
    pub secret: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RequestPart {
    Url,
    Header(String),
    Body,
}

/// An HTTP request. The run succeeds if the response has an expected status.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["url"]))]
struct Written {
    /// The URL of the request. `{"secret": "hook"}` takes it from the secret `hook`.
    #[schemars(schema_with = "url")]
    url: EnvValue,
    /// The method of the request.
    method: Method,
    /// The headers of the request. A value can be a secret, like `url`. They override `Idempotency-Key` and the other defaults.
    #[schemars(schema_with = "headers")]
    headers: BTreeMap<String, EnvValue>,
    /// The body of the request. It can be a secret, like `url`. Without a `Content-Type`, it is sent as JSON if it is valid JSON, otherwise
    /// as plain text.
    #[schemars(schema_with = "body")]
    body: Option<EnvValue>,
    /// The statuses that mean success. Empty: 200 to 299.
    #[schemars(length(max = 100), inner(range(min = 100, max = 599)))]
    expect_status: Vec<u16>,
    /// Whether to follow up to 10 redirects.
    follow_redirects: bool,
    // Release 3 refuses the following fields, so the JSON has them only if they are set.
    /// The statuses after which a failed run is not retried.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(range(min = 100, max = 599)), extend("default" = []))]
    final_status: Vec<u16>,
    /// Whether `Retry-After` in a response lengthens the pause before the retry, up to `retry.max_backoff_s`.
    #[serde(skip_serializing_if = "Not::not")]
    #[schemars(extend("default" = false))]
    obey_retry_after: bool,
    /// Signs each request. null: no signature.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = null))]
    sign: Option<Signing>,
    /// Whether `${NAME}` in path, query, header values and body stands for a parameter or a `CHRONO_FLOW_` variable.
    #[serde(skip_serializing_if = "Not::not")]
    #[schemars(extend("default" = false))]
    expand: bool,
    /// Whether to use the open connection of an earlier request. That is faster, but a run fails if the server is just closing it.
    #[serde(skip_serializing_if = "Not::not")]
    #[schemars(extend("default" = false))]
    reuse_connection: bool,
}

impl Default for Written {
    fn default() -> Written {
        HttpRequest::default().into()
    }
}

impl From<Written> for HttpRequest {
    fn from(written: Written) -> HttpRequest {
        let Written {
            url,
            method,
            headers,
            body,
            expect_status,
            follow_redirects,
            final_status,
            obey_retry_after,
            sign,
            expand,
            reuse_connection,
        } = written;
        let mut request = HttpRequest {
            method,
            expect_status,
            follow_redirects,
            final_status,
            obey_retry_after,
            sign,
            expand,
            reuse_connection,
            ..HttpRequest::default()
        };
        let headers = headers.into_iter().map(|(name, value)| (RequestPart::Header(name), value));
        for (part, value) in headers.chain([(RequestPart::Url, url)]).chain(body.map(|body| (RequestPart::Body, body))) {
            match value {
                EnvValue::Text(text) => request.set(part, text),
                EnvValue::Secret(name) => drop(request.secrets.insert(part, name)),
            }
        }
        request
    }
}

impl From<HttpRequest> for Written {
    fn from(request: HttpRequest) -> Written {
        let HttpRequest {
            url,
            method,
            headers,
            body,
            expect_status,
            follow_redirects,
            secrets,
            final_status,
            obey_retry_after,
            sign,
            expand,
            reuse_connection,
        } = request;
        let headers = headers.into_iter().map(|(name, value)| (name, value.into())).collect();
        let (url, body) = (EnvValue::Text(url.into()), body.map(|body| EnvValue::Text(body.into())));
        let mut written = Written {
            url,
            method,
            headers,
            body,
            expect_status,
            follow_redirects,
            final_status,
            obey_retry_after,
            sign,
            expand,
            reuse_connection,
        };
        for (part, name) in secrets {
            match part {
                RequestPart::Url => written.url = EnvValue::Secret(name),
                RequestPart::Header(header) => drop(written.headers.insert(header, EnvValue::Secret(name))),
                RequestPart::Body => written.body = Some(EnvValue::Secret(name)),
            }
        }
        written
    }
}

/// A binary format can't leave out fields, so it gets the JSON as text.
impl Serialize for HttpRequest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Written::from(self.clone()).serialize(serializer);
        }
        serializer.serialize_str(&serde_json::to_string(self).map_err(ser::Error::custom)?)
    }
}

impl<'de> Deserialize<'de> for HttpRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HttpRequest, D::Error> {
        if deserializer.is_human_readable() {
            return Written::deserialize(deserializer).map(HttpRequest::from);
        }
        serde_json::from_str(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

impl JsonSchema for HttpRequest {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "HttpRequest".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Written::json_schema(generator)
    }
}

impl HttpRequest {
    #[doc(hidden)]
    pub fn set(&mut self, part: RequestPart, text: String) {
        match part {
            RequestPart::Url => self.url = text.into(),
            RequestPart::Header(name) => drop(self.headers.insert(name, text)),
            RequestPart::Body => self.body = Some(text.into()),
        }
    }

    #[doc(hidden)]
    pub fn has_body(&self) -> bool {
        self.body.is_some() || self.secrets.contains_key(&RequestPart::Body)
    }

    /// Whether the job sets this header, as a text or as a secret.
    pub(super) fn has_header(&self, wanted: &str) -> bool {
        self.headers.keys().chain(self.secret_headers()).any(|name| name.eq_ignore_ascii_case(wanted))
    }

    /// The names of the headers whose values are secrets.
    #[doc(hidden)]
    pub fn secret_headers(&self) -> impl Iterator<Item = &String> {
        self.secrets.keys().filter_map(|part| if let RequestPart::Header(name) = part { Some(name) } else { None })
    }

    /// The names of the secrets for its parts, and then for its signature.
    #[doc(hidden)]
    pub fn secret_names(&self) -> impl Iterator<Item = &String> {
        self.secrets.values().chain(self.sign.iter().map(|sign| &sign.secret))
    }

    /// Whether this status means success.
    #[doc(hidden)]
    pub fn expects(&self, status: u16) -> bool {
        if self.expect_status.is_empty() { (200..300).contains(&status) } else { self.expect_status.contains(&status) }
    }

    /// The level that its fields need, beyond that of `http` itself.
    pub(super) fn level(&self) -> u32 {
        if !self.final_status.is_empty() || self.obey_retry_after || self.sign.is_some() || self.expand || self.reuse_connection {
            crate::level::REQUESTS
        } else if self.secrets.is_empty() {
            1
        } else {
            4
        }
    }

    /// Checks the fields that depend on each other.
    pub(super) fn check(&self) -> Result<(), Misfit> {
        if self.has_body() && matches!(self.method, Method::Get | Method::Head) {
            return Err(Misfit::value("http.method", "a request with a body", "`POST`, `PUT`, `PATCH`, `DELETE`"));
        }
        if let Some(status) = self.final_status.iter().find(|status| self.expects(**status)) {
            return Err(Misfit::value("http.final_status", format!("`{status}`, which means success"), "statuses that fail the run"));
        }
        if let Some(name) = [signature::TIMESTAMP, signature::SIGNATURE].iter().find(|name| self.sign.is_some() && self.has_header(name)) {
            return Err(Misfit::value("http.headers", format!("`{name}`"), "other headers, because `http.sign` sets this one"));
        }
        Ok(())
    }

    /// The URL for everybody who can see the job.
    #[doc(hidden)]
    pub fn public_url(&self) -> String {
        self.secrets.get(&RequestPart::Url).map_or_else(|| url_without_secrets(&self.url), |name| json!({"secret": name}).to_string())
    }

    /// Hides the texts that can hold credentials. The names of secrets stay.
    pub(super) fn hide(&mut self) {
        self.url = url_without_secrets(&self.url).into();
        self.headers.values_mut().for_each(|value| HIDDEN.clone_into(value));
        self.body = self.body.take().map(|_| HIDDEN.into());
    }
}

/// Hides the parts of a URL that can hold credentials: user and password, the values in the query, and the fragment.
pub fn url_without_secrets(url: &str) -> String {
    let (url, fragment) = url.split_once('#').map_or((url, String::new()), |(url, _)| (url, format!("#{HIDDEN}")));
    let pair = |pair: &str| match pair.split_once('=') {
        // Before the padding of base64, there is a key and not a name.
        Some((name, value)) if !value.trim_matches('=').is_empty() => format!("{name}={HIDDEN}"),
        _ => HIDDEN.to_owned(),
    };
    let (url, query) = match url.split_once('?') {
        Some((url, query)) => (url, format!("?{}", query.split('&').map(pair).collect::<Vec<_>>().join("&"))),
        None => (url, String::new()),
    };
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + "://".len()));
    match rest.split('/').next().and_then(|authority| authority.rfind('@')) {
        Some(at) => format!("{scheme}{HIDDEN}{}{query}{fragment}", &rest[at..]),
        None => format!("{url}{query}{fragment}"),
    }
}

/// The schema of a text with these keywords, or of a secret instead.
fn text_or_secret(keywords: Value) -> Schema {
    let mut schema = EnvValue::schema();
    schema.ensure_object().extend(keywords.as_object().cloned().unwrap_or_default());
    schema
}

fn url(_: &mut SchemaGenerator) -> Schema {
    text_or_secret(json!({"format": "http-url", "x-max-bytes": limits::URL_BYTES_MAX}))
}

fn body(_: &mut SchemaGenerator) -> Schema {
    text_or_secret(json!({"type": ["string", "object", "null"], "x-max-bytes": limits::STDIN_BYTES_MAX, "x-secret": true}))
}

fn headers(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "x-max-bytes": limits::ENV_BYTES_MAX,
        "x-secret": true,
        "propertyNames": {"type": "string", "format": "header-name", "minLength": 1},
        "additionalProperties": text_or_secret(json!({"format": "header-value"})),
    })
}
