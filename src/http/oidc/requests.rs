//! Sends requests to one identity provider. They follow no redirects, because each has secrets for one address only.

use std::io;
use std::path::Path;
use std::time::Duration;

use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::AsyncReadExt;

use chrono_flow_model::form::is_private_url;
use chrono_flow_model::input::encoding;
use chrono_flow_model::limits::SMALL_FILE_BYTES_MAX;
use chrono_flow_model::rights::identity::is_same_issuer;
use chrono_flow_platform::net::{Client, Dialer, Proxies, Request, within};
use chrono_flow_platform::os::files;
use chrono_flow_platform::tls::trust::{Check, Trust};

use super::id_token::IdToken;
use super::trouble::{Trouble, quoted};

/// The timeout and the maximum size of each response.
const ANSWER_MAX: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: usize = 512 * 1024;

const TRUST_ADVICE: &str = "add it to the system's certificates, or name its file in `SSL_CERT_FILE`. For the API server of Kubernetes, \
    set --oidc-service-account-dir";
const CLUSTER_TRUST_ADVICE: &str =
    "add it to `ca.crt` in --oidc-service-account-dir. An issuer with a public certificate needs no such flag";

pub struct Requests {
    with_tls: Client,
    /// For `http://`, which is allowed only on this machine. A proxy could read the secrets.
    direct: Client,
    /// The `Authorization` for the configuration and the keys.
    login: Option<String>,
}

/// A whole response.
pub struct Reply {
    url: String,
    pub status: StatusCode,
    text: String,
}

impl Requests {
    /// Kubernetes shows its keys only to service accounts, and has its own authority. Admins can name any issuer in a rule, so the
    /// token in `account_dir` goes only to its own issuer, and only to servers with a certificate of this authority.
    pub async fn new(issuer: &str, account_dir: Option<&Path>) -> Result<Requests, Trouble> {
        let account = match account_dir {
            Some(dir) => account_token(dir, issuer).await.map(|token| (dir, token)),
            None => None,
        };
        let dialer = Dialer::new(ANSWER_MAX);
        let direct = Client::new(dialer.clone().with_proxies(Proxies::default()));
        let (trust, advice) = match &account {
            Some((dir, _)) => (Trust::file(&dir.join("ca.crt")), CLUSTER_TRUST_ADVICE),
            None => (Trust::system(), TRUST_ADVICE),
        };
        let trust = trust.map_err(|error| Trouble::Away(format!("{error:#}")))?;
        let with_tls = Client::new(dialer.with_tls(trust.client(Check::Name), advice));
        Ok(Requests { with_tls, direct, login: account.map(|(_, token)| format!("Bearer {token}")) })
    }

    /// Fetches the configuration or the keys.
    pub async fn published<T: DeserializeOwned>(&self, url: &str) -> Result<T, Trouble> {
        let reply = self.send(url, self.login.as_deref().filter(|_| url.starts_with("https://")), None).await?;
        let advice = match (reply.status, &self.login) {
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, None) => {
                ". For the API server of Kubernetes, set --oidc-service-account-dir to a folder with a token of this issuer"
            }
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(_)) => {
                ". The token in --oidc-service-account-dir must be valid, and have the role system:service-account-issuer-discovery"
            }
            _ => "",
        };
        reply.json().map_err(|trouble| Trouble::Away(format!("{trouble}{advice}")))
    }

    /// Posts the form, or gets the URL if there is none.
    pub async fn send(&self, url: &str, authorization: Option<&str>, form: Option<String>) -> Result<Reply, Trouble> {
        if !is_private_url(url) {
            return Err(Trouble::Away(format!("{} is not an https:// address", quoted(url))));
        }
        let sending = async {
            let mut request = match form {
                Some(form) => Request::new(Method::POST, url)?.header("content-type", "application/x-www-form-urlencoded")?.body(form),
                None => Request::new(Method::GET, url)?,
            };
            // Kubernetes serves its keys only as the second type (RFC 7517, section 8.5).
            request = request.header("accept", "application/json, application/jwk-set+json")?;
            if let Some(authorization) = authorization {
                request = request.header("authorization", authorization)?;
            }
            let mut response = if url.starts_with("http://") { &self.direct } else { &self.with_tls }.send(request).await?;
            let text = String::from_utf8_lossy(&response.bytes(ANSWER_BYTES_MAX).await?).into_owned();
            Ok(Reply { url: quoted(url), status: response.status, text })
        };
        within(ANSWER_MAX, sending).await.map_err(|failure| Trouble::Away(format!("the request to {} has failed: {failure}", quoted(url))))
    }
}

impl Reply {
    /// The body of a success, or the reason for a failure.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Trouble> {
        let Reply { url, status, text } = self;
        if status.is_success() {
            return serde_json::from_str(text).map_err(|error| Trouble::Away(format!("{url} has sent an unexpected response: {error}")));
        }
        let said = quoted(&format!("{} {}", self.field("error"), self.field("error_description")));
        Err(match status.is_client_error() && !said.is_empty() {
            true => Trouble::Refused(format!("the identity provider refuses the request: {said}")),
            false => Trouble::Away(format!("{url} has responded with status {}", status.as_u16())),
        })
    }

    /// A field of an error (RFC 6749, section 5.2). Empty if it is missing.
    pub fn field(&self, name: &str) -> String {
        serde_json::from_str::<Value>(&self.text).unwrap_or_default()[name].as_str().unwrap_or_default().to_owned()
    }
}

/// The token of the service account, if it is from this issuer. Kubernetes replaces it often. A failure does not concern other issuers.
async fn account_token(dir: &Path, issuer: &str) -> Option<String> {
    let file = dir.join("token");
    let token = secret(&file).await.inspect_err(|error| log::warn!("can't read the token in {}: {error}", file.display())).ok()?;
    IdToken::read(&token).is_ok_and(|read| is_same_issuer(read.issuer(), issuer)).then_some(token)
}

/// Reads a file with one secret.
pub async fn secret(file: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    tokio::fs::File::open(file).await?.take(SMALL_FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).await?;
    let bytes = files::bytes_from(&bytes[..], SMALL_FILE_BYTES_MAX)?;
    Ok(encoding::trim(&encoding::value(&bytes).map_err(io::Error::other)?).to_owned())
}
