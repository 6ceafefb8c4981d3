//! The request of an HTTP job. Its URL, each header and its body are a text or the name of a secret.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{EnvValue, limits};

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
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub struct HttpRequest {
    pub url: Box<str>,
    pub method: Method,
    pub headers: BTreeMap<String, String>,
    pub body: Option<Box<str>>,
    pub expect_status: Vec<u16>,
    pub follow_redirects: bool,
    /// The parts that come from secrets, with the names of the secrets.
    pub secrets: BTreeMap<RequestPart, String>,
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
    /// The headers of the request. A value can be a secret, like `url`. `Idempotency-Key` is the id of the run, unless you set it.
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
}

impl Default for Written {
    fn default() -> Written {
        HttpRequest::default().into()
    }
}

impl From<Written> for HttpRequest {
    fn from(Written { url, method, headers, body, expect_status, follow_redirects }: Written) -> HttpRequest {
        let mut request = HttpRequest { method, expect_status, follow_redirects, ..HttpRequest::default() };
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
    fn from(HttpRequest { url, method, headers, body, expect_status, follow_redirects, secrets }: HttpRequest) -> Written {
        let headers = headers.into_iter().map(|(name, value)| (name, value.into())).collect();
        let (url, body) = (EnvValue::Text(url.into()), body.map(|body| EnvValue::Text(body.into())));
        let mut written = Written { url, method, headers, body, expect_status, follow_redirects };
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
