//! A client for the API server, with the service account of a Pod.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::{Bytes, BytesMut};
use hyper::Method;
use serde_json::Value;

use crate::containers::service::{ASK_WAIT, Fault, MAKE_WAIT};
use chrono_flow_platform::net::{Cause, Client, Dialer, Failure, Proxies, Request, Response};
use chrono_flow_platform::os::files;
use chrono_flow_platform::tls;

/// Shorter than the timeouts of calls, so that a server which never got a request is known as such.
const CONNECT_WAIT: Duration = Duration::from_secs(8);
pub const BODY_BYTES_MAX: usize = 64 * 1024 * 1024;
const ONLY_METADATA: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// All paths begin with the namespace, as in `default/pods`.
pub struct Api {
    client: Client,
    url: String,
    token_file: PathBuf,
}

impl Api {
    pub fn new(service_account_dir: &Path) -> Result<Api> {
        let variable = |name| std::env::var(name).with_context(|| format!("{name} is not set. Kubernetes sets it in each Pod"));
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let url = format!("https://{host}:{}/api/v1/namespaces", variable("KUBERNETES_SERVICE_PORT")?);
        let trust = tls::trusting_file(&service_account_dir.join("ca.crt"));
        let trust = trust.context("there is no service account. Set automountServiceAccountToken, or --service-account-dir")?;
        let dialer = Dialer::new(CONNECT_WAIT).with_proxies(Proxies::of(std::iter::empty()));
        let client = Client::new(dialer.with_tls(trust, "put it into `ca.crt` of --service-account-dir"));
        Ok(Api { client, url, token_file: service_account_dir.join("token") })
    }

    pub async fn get(&self, path: &str) -> Result<Value, Fault> {
        self.call(ASK_WAIT, self.request(Method::GET, path, None)?).await
    }

    /// A list whose items have only `metadata`.
    pub async fn list_names(&self, path: &str) -> Result<Value, Fault> {
        self.call(ASK_WAIT, self.request(Method::GET, path, None)?.header("accept", ONLY_METADATA).map_err(failed)?).await
    }

    /// The server refuses fields that it does not know.
    pub async fn create(&self, path: &str, object: &Value) -> Result<Value, Fault> {
        self.call(MAKE_WAIT, self.request(Method::POST, &format!("{path}?fieldValidation=Strict"), Some(object))?).await
    }

    pub async fn patch(&self, path: &str, patch: &Value) -> Result<Value, Fault> {
        self.call(ASK_WAIT, self.request(Method::PATCH, path, Some(patch))?).await
    }

    pub async fn delete(&self, path: &str, options: Option<&Value>) -> Result<Value, Fault> {
        self.call(ASK_WAIT, self.request(Method::DELETE, path, options)?).await
    }

    /// It has no timeout.
    pub async fn lines(&self, path: &str) -> Result<Lines, Fault> {
        Ok(Lines { response: self.send(self.request(Method::GET, path, None)?).await?, rest: BytesMut::new() })
    }

    fn request(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Request, Fault> {
        // The kubelet replaces the token about once an hour.
        let token =
            files::word(&self.token_file).map_err(|error| Fault::Busy(format!("can't read {}: {error}", self.token_file.display())))?;
        let kind = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let request = Request::new(method, &format!("{}/{path}", self.url));
        let request = request.and_then(|request| request.header("authorization", &format!("Bearer {token}"))?.header("content-type", kind));
        Ok(request.map_err(failed)?.body(body.map(Value::to_string).unwrap_or_default()))
    }

    async fn call(&self, wait: Duration, request: Request) -> Result<Value, Fault> {
        within(wait, async { json(&self.send(request).await?.bytes(BODY_BYTES_MAX).await.map_err(failed)?) }).await
    }

    async fn send(&self, request: Request) -> Result<Response, Fault> {
        let mut response = self.client.send(request).await.map_err(failed)?;
        if response.status.is_success() {
            return Ok(response);
        }
        let status = json(response.beginning(64 * 1024).await.as_bytes()).unwrap_or_default();
        let message = status["message"].as_str().map_or_else(|| response.status.to_string(), str::to_owned);
        let text = format!("Kubernetes says: {message}");
        Err(match response.status.as_u16() {
            404 => Fault::Missing(text),
            409 if status["reason"] == "AlreadyExists" => Fault::Exists(text),
            401 | 409 | 429 => Fault::Busy(text),
            // Admission comes before the write.
            403 | 500 if message.contains("exceeded quota") || message.contains("failed calling webhook") => Fault::Busy(text),
            500.. => Fault::Unanswered(text),
            _ => Fault::Refused(text),
        })
    }
}

pub async fn within<T>(wait: Duration, call: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    tokio::time::timeout(wait, call).await.unwrap_or_else(|_| Err(Fault::Unanswered("Kubernetes does not respond".into())))
}

pub fn json(bytes: &[u8]) -> Result<Value, Fault> {
    serde_json::from_slice(bytes).map_err(|error| Fault::Unanswered(format!("Kubernetes gave no valid answer: {error}")))
}

fn failed(failure: Failure) -> Fault {
    let text = format!("Kubernetes does not respond: {failure}");
    if failure.cause == Cause::Lost { Fault::Unanswered(text) } else { Fault::Busy(text) }
}

/// A response that goes on.
pub struct Lines {
    response: Response,
    rest: BytesMut,
}

impl Lines {
    /// The next line with its end. A longer one comes in pieces.
    pub async fn next(&mut self, bytes_max: usize) -> Result<Option<Bytes>, Fault> {
        loop {
            let end = self.rest.iter().take(bytes_max).position(|byte| *byte == b'\n').map(|at| at + 1);
            if let Some(end) = end.or((self.rest.len() >= bytes_max).then_some(bytes_max)) {
                return Ok(Some(self.rest.split_to(end).freeze()));
            }
            match self.response.chunk().await.map_err(failed)? {
                Some(chunk) => self.rest.extend_from_slice(&chunk),
                None => return Ok((!self.rest.is_empty()).then(|| self.rest.split().freeze())),
            }
        }
    }
}
