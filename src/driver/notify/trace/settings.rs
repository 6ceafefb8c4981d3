//! Reads the settings of traces, as OpenTelemetry's specifications "Protocol Exporter" and "Environment Variables" define them. Pure.

use std::path::PathBuf;
use std::time::Duration;

use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use url::{Position, Url};

use chrono_flow_model::input::{encoding, words};

const PATH: &str = "/v1/traces";
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Stands for the timeout 0, which means none.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);

pub struct Settings {
    /// The whole URL, with its login.
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) timeout: Duration,
    /// The trusted certificates. None for those of the system.
    pub(super) ca_file: Option<PathBuf>,
    /// The files with the certificate of this client, and its key.
    pub(super) client_files: Option<(PathBuf, PathBuf)>,
    /// Attributes of this server. Later ones override earlier ones.
    pub(super) resource: Vec<(String, String)>,
}

struct Variable {
    name: String,
    value: String,
}

struct Reader<'a> {
    environment: &'a dyn Fn(&str) -> Option<String>,
    /// The `OTEL_EXPORTER_OTLP_*` variables describe another collector than `--traces-url`, which must not get their secrets.
    is_for_another: bool,
    warnings: Vec<String>,
}

impl Settings {
    /// The settings, unless traces are off, and warnings about variables that have no effect. `url` is `--traces-url`.
    pub(super) fn read(url: Option<&str>, environment: &dyn Fn(&str) -> Option<String>) -> (Option<Settings>, Vec<String>) {
        let mut reader = Reader { environment, is_for_another: false, warnings: Vec::new() };
        (reader.settings(url), reader.warnings)
    }

    /// The URL without its secrets.
    pub(super) fn shown(&self) -> String {
        format!("{}://{}", self.url.scheme(), &self.url[Position::BeforeHost..Position::AfterPath])
    }
}

impl Reader<'_> {
    fn settings(&mut self, flag: Option<&str>) -> Option<Settings> {
        let endpoint = self.of_exporter("ENDPOINT");
        if flag.is_none() && endpoint.is_none() {
            return None;
        }
        if let Some(switch) = self.off_switch() {
            self.warnings.extend(flag.map(|_| format!("--traces-url has no effect, because `{switch}` turns traces off")));
            return None;
        }
        let url = self.url(flag, endpoint)?;
        for (variable, allowed, fact) in [
            (
                self.of_exporter("PROTOCOL"),
                &["http/json"][..],
                "Traces are sent as http/json, so use the collector's HTTP port, usually 4318",
            ),
            (self.of_exporter("COMPRESSION"), &["none"], "Traces are sent without compression"),
            (self.get("OTEL_TRACES_SAMPLER"), &["always_on", "parentbased_always_on"], "Every run is sent"),
        ] {
            if let Some(variable) = variable.filter(|variable| !allowed.contains(&variable.value.to_lowercase().as_str())) {
                self.ignore(&variable, &format!("`{}` is not supported. {fact}", variable.value));
            }
        }
        let mut resource = self.parsed(self.get("OTEL_RESOURCE_ATTRIBUTES"), pairs).unwrap_or_default();
        resource.extend(self.get("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name.value)));
        Some(Settings {
            url,
            headers: self.parsed(self.of_exporter("HEADERS"), headers).unwrap_or_default(),
            timeout: self.parsed(self.of_exporter("TIMEOUT"), timeout).unwrap_or(TIMEOUT_DEFAULT),
            ca_file: self.of_exporter("CERTIFICATE").map(|file| file.value.into()),
            client_files: self.client_files(),
            resource,
        })
    }

    /// An empty variable counts as not set.
    fn get(&self, name: &str) -> Option<Variable> {
        let value = encoding::trim(&(self.environment)(name)?).to_owned();
        (!value.is_empty()).then(|| Variable { name: name.to_owned(), value })
    }

    /// The variable for traces overrides that for all signals.
    fn of_exporter(&self, option: &str) -> Option<Variable> {
        let found = self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{option}")).or_else(|| self.get(&format!("OTEL_EXPORTER_OTLP_{option}")));
        found.filter(|_| !self.is_for_another)
    }

    fn ignore(&mut self, variable: &Variable, why: &str) {
        self.warnings.push(format!("`{}` has no effect: {why}", variable.name));
    }

    fn parsed<T>(&mut self, variable: Option<Variable>, parse: fn(&str) -> Result<T, String>) -> Option<T> {
        let variable = variable?;
        parse(&variable.value).inspect_err(|why| self.ignore(&variable, why)).ok()
    }

    /// The name of the variable that turns traces off.
    fn off_switch(&mut self) -> Option<&'static str> {
        let is_disabled = |text: &str| text.to_lowercase().parse::<bool>().map_err(|_| format!("found `{text}`; allowed: true, false"));
        let is_none = |text: &str| match text.to_lowercase().as_str() {
            "none" => Ok(true),
            list if words::list(list).all(|exporter| exporter == "otlp") => Ok(false),
            _ => Err(format!("found `{text}`; allowed: otlp, none")),
        };
        let switches: [(_, fn(&str) -> _); 2] = [("OTEL_SDK_DISABLED", is_disabled), ("OTEL_TRACES_EXPORTER", is_none)];
        switches.into_iter().find(|(name, is_off)| self.parsed(self.get(name), *is_off) == Some(true)).map(|(name, _)| name)
    }

    fn url(&mut self, flag: Option<&str>, endpoint: Option<Variable>) -> Option<Url> {
        let (name, text) = flag.map(|flag| ("--traces-url", flag)).or(endpoint.as_ref().map(|found| (&*found.name, &*found.value)))?;
        let mut url = url(text).inspect_err(|why| self.warnings.push(format!("traces are off, because `{name}` {why}"))).ok()?;
        if name != "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" {
            let base = url.path().trim_end_matches('/');
            url.set_path(&format!("{}{PATH}", base.strip_suffix(PATH).unwrap_or(base)));
        }
        if let Some(other) = endpoint.filter(|found| !Url::parse(&found.value).is_ok_and(|other| other.origin() == url.origin())) {
            self.is_for_another = true;
            self.ignore(&other, "--traces-url names another collector. The other OTEL_EXPORTER_OTLP_* variables have no effect either");
        }
        Some(url)
    }

    fn client_files(&mut self) -> Option<(PathBuf, PathBuf)> {
        match (self.of_exporter("CLIENT_CERTIFICATE"), self.of_exporter("CLIENT_KEY")) {
            (Some(certificate), Some(key)) => return Some((certificate.value.into(), key.value.into())),
            (Some(alone), None) => self.ignore(&alone, "it needs `OTEL_EXPORTER_OTLP_CLIENT_KEY`"),
            (None, Some(alone)) => self.ignore(&alone, "it needs `OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE`"),
            (None, None) => {}
        }
        None
    }
}

/// The error does not repeat the text.
fn url(text: &str) -> Result<Url, String> {
    let invalid = "is not a valid URL; allowed: http://HOST:PORT or https://HOST, also with USER:PASSWORD@ in percent-encoding";
    // A slash in a password ends the host early. The rest of the password would be a path, and reach the log.
    let is_valid = |url: &Url| matches!(url.scheme(), "http" | "https") && !url[Position::BeforePath..].contains('@');
    Url::parse(text).ok().filter(is_valid).ok_or_else(|| invalid.to_owned())
}

fn timeout(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(0) => Ok(TIMEOUT_MAX),
        Ok(ms) => Ok(Duration::from_millis(ms).min(TIMEOUT_MAX)),
        Err(_) => Err(format!("found `{text}`; allowed: a whole number of milliseconds")),
    }
}

/// Reads `a=b,c=d` in percent-encoding. The error does not repeat the text.
fn pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let decoded = |part: &str| Some(percent_decode_str(part.trim()).decode_utf8().ok()?.into_owned());
    let pair =
        |item: &str| item.split_once('=').and_then(|(name, value)| decoded(name).filter(|name| !name.is_empty()).zip(decoded(value)));
    let invalid = |number: usize| format!("item {number} is not valid; allowed: NAME=VALUE,NAME=VALUE, with %2C for a comma");
    words::list(text).zip(1..).map(|(item, number)| pair(item).ok_or_else(|| invalid(number))).collect()
}

fn headers(text: &str) -> Result<HeaderMap, String> {
    let header = |((name, value), number): ((String, String), usize)| {
        // As bytes, because the conversions from text take only ASCII.
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        header.ok_or_else(|| format!("item {number} is not a valid header; allowed: NAME=VALUE, such as authorization=Bearer%20TOKEN"))
    };
    pairs(text)?.into_iter().zip(1..).map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `variables` are separated by `;`. `*` stands for the prefix of the exporter.
    fn read(flag: Option<&str>, variables: &str) -> (Option<Settings>, String) {
        let variables = variables.replace('*', "OTEL_EXPORTER_OTLP_");
        let find = |name: &str| variables.split(';').find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()));
        let (settings, warnings) = Settings::read(flag, &find);
        (settings, warnings.join("\n"))
    }

    #[test]
    fn the_url_is_that_of_the_specification() {
        for (flag, variables, expected) in [
            (None, "*ENDPOINT=http://c:4318", Some("http://c:4318/v1/traces")),
            (None, "*ENDPOINT=http://c/mine/;*TRACES_ENDPOINT=", Some("http://c/mine/v1/traces")),
            (None, "*ENDPOINT=http://b;*TRACES_ENDPOINT=http://c:4318", Some("http://c:4318/")),
            (None, "*ENDPOINT=https://u:p@c/otlp/v1/traces/?key=k\r", Some("https://c/otlp/v1/traces")),
            (Some("http://c/v1/traces"), "*TRACES_ENDPOINT=http://c/other", Some("http://c/v1/traces")),
            (None, "*ENDPOINT=http://c;OTEL_SDK_DISABLED=False;OTEL_TRACES_EXPORTER=otlp", Some("http://c/v1/traces")),
            (None, "*ENDPOINT=http://c;OTEL_SDK_DISABLED=TRUE", None),
            (None, "*ENDPOINT=http://c;OTEL_TRACES_EXPORTER=none", None),
            (None, "*PROTOCOL=grpc;*METRICS_ENDPOINT=http://c", None),
        ] {
            let (settings, warnings) = read(flag, variables);
            assert_eq!((settings.map(|settings| settings.shown()).as_deref(), &*warnings), (expected, ""), "{variables}");
        }
    }

    #[test]
    fn a_variable_without_effect_is_named_and_its_secret_is_not() {
        for (variable, is_on) in [
            ("*TRACES_ENDPOINT=collector:4317", false),
            ("*TRACES_ENDPOINT=https://user:1/hidden@c", false),
            ("*PROTOCOL=grpc", true),
            ("*TRACES_COMPRESSION=gzip", true),
            ("*TIMEOUT=10s", true),
            ("*HEADERS=a=b,hidden", true),
            ("*HEADERS=Authorization: Basic hidden==", true),
            ("*HEADERS=a=hidden%0A", true),
            ("*CLIENT_KEY=key.pem", true),
            ("OTEL_RESOURCE_ATTRIBUTES==b", true),
            ("OTEL_SDK_DISABLED=1", true),
            ("OTEL_TRACES_EXPORTER=zipkin", true),
            ("OTEL_TRACES_SAMPLER=traceidratio", true),
        ] {
            let (settings, warnings) = read(None, &format!("{variable};*ENDPOINT=http://c"));
            let name = variable.split('=').next().unwrap().replace('*', "OTEL_EXPORTER_OTLP_");
            assert!(settings.is_some() == is_on && warnings.contains(&name) && !warnings.contains("hidden"), "{variable}: {warnings}");
        }
    }

    #[test]
    fn the_timeout_is_in_milliseconds() {
        let ms = |variables: &str| read(Some("http://c"), variables).0.unwrap().timeout.as_millis();
        assert_eq!([ms(""), ms("*TIMEOUT=9;*TRACES_TIMEOUT=250"), ms("*TIMEOUT=0"), ms("*TIMEOUT=-1")], [10_000, 250, 3_600_000, 10_000]);
    }

    #[test]
    fn the_key_for_one_collector_does_not_go_to_another() {
        let headers = |variables: &str| read(Some("http://c"), variables).0.unwrap().headers.len();
        assert_eq!((headers("*HEADERS=key=k"), headers("*HEADERS=key=k;*ENDPOINT=http://c:80/")), (1, 1));
        assert_eq!(headers("*HEADERS=key=k;*ENDPOINT=https://vendor"), 0);
        assert_eq!(headers("*HEADERS=team=Z%C3%BCrich"), 1);
    }
}
