//! The connection to the API server, with the service account of a Pod, and the meaning of its errors.
//!
//! Objects stay JSON. A typed Pod would silently drop the fields of a template that are misspelt, or newer than this program.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::stream::BoxStream;
use futures::{AsyncBufRead, StreamExt};
use hyper::header::{AUTHORIZATION, CONNECTION, HeaderValue};
use hyper_util::client::legacy;
use kube::api::{PostParams, WatchEvent};
use kube::core::{Request, Status, request};
use kube::{Client, Config, Error};
use serde_json::Value;

use crate::containers::service::{ASK_WAIT, Fault, MAKE_WAIT};
use chrono_flow_platform::os::files;
use chrono_flow_platform::tls;

/// Shorter than the timeouts of calls, so that a server which never got a request is known as such.
const CONNECT_WAIT: Duration = Duration::from_secs(8);

type Call = Result<hyper::Request<Vec<u8>>, request::Error>;
pub type Changes = BoxStream<'static, Result<WatchEvent<Value>, Fault>>;

/// Makes the calls for the objects of one kind, such as `pods`.
pub fn objects(namespace: &str, kind: &str) -> Request {
    Request::new(format!("/api/v1/namespaces/{namespace}/{kind}"))
}

pub struct Connection {
    client: Client,
    token_file: PathBuf,
}

impl Connection {
    pub fn new(service_account_dir: &Path) -> Result<Connection> {
        let variable = |name| std::env::var(name).with_context(|| format!("{name} is not set. Kubernetes sets it in each Pod"));
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let url = format!("https://{host}:{}", variable("KUBERNETES_SERVICE_PORT")?);
        let authority = service_account_dir.join("ca.crt");
        tls::trusting_file(&authority)
            .context("there is no service account. Set automountServiceAccountToken, or --service-account-dir")?;
        let mut config = Config::new(url.parse().with_context(|| format!("KUBERNETES_SERVICE_HOST and its port give the address {url}"))?);
        // Only the file counts, which kube reads again as it changes. Without a list, kube would need the certificates of the system.
        config.root_cert = Some(Vec::new());
        config.root_cert_file = Some(authority);
        config.connect_timeout = Some(CONNECT_WAIT);
        // kube would repeat the creation of a Pod after the status 504, when it may have worked (PROTOCOL E8).
        config.default_retry = false;
        // On a kept connection that has died, nobody could tell that the creation was never sent.
        config.headers.push((CONNECTION, HeaderValue::from_static("close")));
        Ok(Connection { client: Client::try_from(config)?, token_file: service_account_dir.join("token") })
    }

    pub async fn ask(&self, call: Call) -> Result<Value, Fault> {
        self.answer(ASK_WAIT, call).await
    }

    /// The server refuses fields that it does not know. kube has no parameter for that.
    pub async fn create(&self, objects: Request, object: &Value) -> Result<Value, Fault> {
        let mut request = objects.create(&PostParams::default(), object.to_string().into()).map_err(invalid)?;
        *request.uri_mut() = format!("{}?fieldValidation=Strict", objects.url_path).parse().map_err(invalid)?;
        self.answer(MAKE_WAIT, Ok(request)).await
    }

    pub async fn watch(&self, call: Call) -> Result<Changes, Fault> {
        let opening = async { self.client.request_events(self.with_token(call)?).await.map_err(fault) };
        Ok(within(ASK_WAIT, opening).await?.map(|change| change.map_err(fault)).boxed())
    }

    /// It has no timeout.
    pub async fn stream(&self, call: Call) -> Result<impl AsyncBufRead + use<>, Fault> {
        self.client.request_stream(self.with_token(call)?).await.map_err(fault)
    }

    async fn answer(&self, wait: Duration, call: Call) -> Result<Value, Fault> {
        within(wait, async { self.client.request(self.with_token(call)?).await.map_err(fault) }).await
    }

    /// The kubelet replaces the token about once an hour. kube would keep a revoked one for a minute, and refuse a line end in the file.
    fn with_token(&self, call: Call) -> Result<hyper::Request<Vec<u8>>, Fault> {
        let unreadable = |error: &dyn std::fmt::Display| Fault::Busy(format!("can't read {}: {error}", self.token_file.display()));
        let token = files::word(&self.token_file).map_err(|error| unreadable(&error))?;
        let mut request = call.map_err(invalid)?;
        request.headers_mut().insert(AUTHORIZATION, format!("Bearer {token}").parse().map_err(|error| unreadable(&error))?);
        Ok(request)
    }
}

pub async fn within<T>(wait: Duration, call: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    tokio::time::timeout(wait, call).await.unwrap_or_else(|_| Err(Fault::Unanswered("Kubernetes does not respond".into())))
}

fn invalid(error: impl std::fmt::Display) -> Fault {
    Fault::Refused(format!("can't ask Kubernetes: {error}"))
}

fn fault(error: Error) -> Fault {
    match &error {
        Error::Api(status) => refusal(status),
        Error::SerdeError(_) | Error::FromUtf8(_) => Fault::Unanswered("Kubernetes gave no valid answer".into()),
        Error::Service(cause) if cause.downcast_ref().is_some_and(legacy::Error::is_connect) => {
            Fault::Busy(format!("can't connect to Kubernetes: {}", anyhow::Error::new(error).root_cause()))
        }
        _ => broken(error.into()),
    }
}

pub fn broken(error: anyhow::Error) -> Fault {
    Fault::Unanswered(format!("Kubernetes does not respond: {}", error.root_cause()))
}

pub fn refusal(Status { code, reason, message, .. }: &Status) -> Fault {
    // A proxy may answer with a whole page.
    let text =
        if message.is_empty() { format!("Kubernetes answers with the status {code}") } else { format!("Kubernetes says: {message:.2000}") };
    match code {
        404 => Fault::Missing(text),
        409 if reason == "AlreadyExists" => Fault::Exists(text),
        401 | 409 | 429 => Fault::Busy(text),
        // Admission comes before the write.
        403 | 500 if message.contains("exceeded quota") || message.contains("failed calling webhook") => Fault::Busy(text),
        400..500 => Fault::Refused(text),
        // kube takes the code from the body, so any other JSON gives 0.
        _ => Fault::Unanswered(text),
    }
}
