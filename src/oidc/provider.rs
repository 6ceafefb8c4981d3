//! An identity provider: its configuration, its keys, and the exchange of codes for ID tokens.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tokio::sync::Semaphore;
use ureq::tls::TlsConfig;

use crate::model::form::is_private_url;
use crate::model::rights::identity::is_same_issuer;
use crate::os::lock::Locked;
use crate::tls::trusted_by_clients;

use super::attempt::Attempt;
use super::document::Document;
use super::id_token::{IdToken, Key};
use super::trouble::Trouble;

/// The minimum pause between two requests for the configuration, because anybody can send a token with an unknown key.
const LOOK_PAUSE: Duration = Duration::from_secs(5);
/// How long keys are used before they are fetched again, so that revoked keys soon become invalid.
const KEYS_KEPT: Duration = Duration::from_secs(15 * 60);
/// The timeout and the maximum size of each response.
const ANSWER_MAX: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: u64 = 512 * 1024;
/// Maximum number of concurrent exchanges of codes. Others wait.
const EXCHANGES_MAX: usize = 8;
/// How much of a provider's error message is repeated.
const SAID_CHARS_MAX: usize = 200;

#[derive(Deserialize)]
struct Keys {
    keys: Vec<Value>,
}

pub struct About {
    pub document: Document,
    keys: Vec<Key>,
}

/// The result of the latest request.
#[derive(Clone, Default)]
struct Look {
    at: Option<Instant>,
    trouble: Option<String>,
    /// The last successful result.
    about: Option<Arc<About>>,
}

impl Look {
    fn is_younger_than(&self, age: Duration) -> bool {
        self.at.is_some_and(|at| at.elapsed() < age)
    }
}

pub struct Provider {
    issuer: String,
    look: Mutex<Look>,
    /// Ensures that there is only one request at a time.
    looking: Arc<tokio::sync::Mutex<()>>,
    exchanges: Arc<Semaphore>,
}

impl Provider {
    pub fn new(issuer: &str) -> Provider {
        let exchanges = Arc::new(Semaphore::new(EXCHANGES_MAX));
        Provider { issuer: issuer.to_owned(), look: Mutex::default(), looking: Arc::default(), exchanges }
    }

    fn look(&self) -> Look {
        self.look.locked().clone()
    }

    /// Whether the last request has failed.
    pub fn is_away(&self) -> bool {
        self.look().trouble.is_some()
    }

    /// Fetches the configuration again if it is time. This continues even if the caller gives up.
    pub fn look_again(self: &Arc<Self>) {
        if self.look().is_younger_than(LOOK_PAUSE) {
            return;
        }
        if let Ok(one_at_a_time) = self.looking.clone().try_lock_owned() {
            let provider = self.clone();
            tokio::spawn(async move {
                let issuer = provider.issuer.clone();
                provider.keep(blocking(move || look_at(&issuer)).await);
                drop(one_at_a_time);
            });
        }
    }

    fn keep(&self, found: Result<About, Trouble>) {
        let mut look = self.look.locked();
        look.at = Some(Instant::now());
        match found {
            Ok(about) => (look.about, look.trouble) = (Some(Arc::new(about)), None),
            Err(trouble) => {
                log::warn!("can't use the identity provider {}: {trouble}", self.issuer);
                look.trouble = Some(trouble.to_string());
            }
        }
    }

    /// The current configuration of the provider. It may be some seconds old.
    pub async fn about_now(self: &Arc<Self>) -> Result<Arc<About>, Trouble> {
        self.look_again();
        drop(self.looking.lock().await);
        match self.look() {
            Look { trouble: None, about: Some(about), .. } => Ok(about),
            look => Err(Trouble::Away(look.trouble.unwrap_or_default())),
        }
    }

    /// The claims of a token, if this provider has signed it for `audience` and it is valid now.
    pub async fn verify(self: &Arc<Self>, token: &str, audience: &str) -> Result<Map<String, Value>, Trouble> {
        let token = IdToken::read(token)
            .ok_or_else(|| Trouble::Refused("this is not a valid ID token. Check that you have copied all of it".into()))?;
        let known = Some(self.look()).filter(|look| look.is_younger_than(KEYS_KEPT)).and_then(|look| look.about);
        let about = match known.filter(|about| token.is_signed_by(&about.keys)) {
            Some(about) => about,
            // The provider may have new keys. While it is down, the known ones are used.
            None => self.about_now().await.or_else(|trouble| self.look().about.ok_or(trouble))?,
        };
        if !token.is_signed_by(&about.keys) {
            return Err(Trouble::Refused("the ID token is not signed by its issuer".into()));
        }
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        token.check(&about.document.issuer, audience, since_epoch.as_secs_f64()).map_err(Trouble::Refused)?;
        Ok(token.claims)
    }

    /// Exchanges a code for the ID token.
    pub async fn exchange(
        self: &Arc<Self>,
        attempt: &Attempt,
        code: &str,
        client_id: &str,
        secret: Option<&str>,
    ) -> Result<String, Trouble> {
        #[derive(Deserialize)]
        struct TokenResponse {
            id_token: Option<String>,
        }
        let about = self.about_now().await?;
        let endpoint = about.document.token_endpoint.clone().filter(|endpoint| is_private_url(endpoint));
        let endpoint = endpoint.ok_or_else(|| Trouble::Away("it has no `token_endpoint`".into()))?;
        let mut form = vec![
            ("grant_type", "authorization_code".to_owned()),
            ("code", code.to_owned()),
            ("redirect_uri", attempt.redirect_uri()),
            ("code_verifier", attempt.verifier()),
        ];
        let is_in_form = about.document.token_endpoint_auth_methods_supported.iter().any(|method| method == "client_secret_post");
        let mut authorization = None;
        match secret {
            // All providers support this method (OpenID Connect Core 1.0, section 9).
            Some(secret) if !is_in_form => {
                let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                authorization = Some(format!("Basic {}", STANDARD.encode(format!("{}:{}", encoded(client_id), encoded(secret)))));
            }
            secret => {
                form.push(("client_id", client_id.to_owned()));
                form.extend(secret.map(|secret| ("client_secret", secret.to_owned())));
            }
        }
        let place = self.exchanges.clone().acquire_owned().await;
        let answer: TokenResponse = blocking(move || {
            // Held as long as the request runs, even if the browser disconnects.
            let _place = place;
            let mut request = agent(&endpoint)?.post(&endpoint).header("accept", "application/json");
            if let Some(authorization) = authorization {
                request = request.header("authorization", authorization);
            }
            read(&endpoint, request.send_form(form))
        })
        .await?;
        answer.id_token.ok_or_else(|| Trouble::Away("it has sent no ID token".into()))
    }
}

async fn blocking<T: Send + 'static>(ask: impl FnOnce() -> Result<T, Trouble> + Send + 'static) -> Result<T, Trouble> {
    tokio::task::spawn_blocking(ask).await.unwrap_or_else(|error| Err(Trouble::Away(error.to_string())))
}

fn look_at(issuer: &str) -> Result<About, Trouble> {
    let document: Document = get(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')))?;
    if !is_same_issuer(&document.issuer, issuer) {
        let shown: String = document.issuer.chars().take(SAID_CHARS_MAX).collect();
        return Err(Trouble::Away(format!("its issuer is `{shown}`. Set --oidc-issuer to exactly this URL")));
    }
    let Keys { keys } = get(&document.jwks_uri)?;
    Ok(About { document, keys: keys.iter().filter_map(Key::read).collect() })
}

fn get<T: DeserializeOwned>(url: &str) -> Result<T, Trouble> {
    read(url, agent(url)?.get(url).header("accept", "application/json").call())
}

fn agent(url: &str) -> Result<ureq::Agent, Trouble> {
    if !is_private_url(url) {
        return Err(Trouble::Away(format!("{url} is not an https:// address")));
    }
    let roots = trusted_by_clients(None).map_err(|error| Trouble::Away(format!("{error:#}")))?;
    let config = ureq::Agent::config_builder()
        .tls_config(TlsConfig::builder().root_certs(roots).build())
        // The request contains secrets for this address only.
        .max_redirects(0)
        .max_redirects_will_error(false)
        .http_status_as_error(false)
        .timeout_global(Some(ANSWER_MAX));
    // Companies may need a proxy for external addresses, but not for this machine.
    let config = if url.starts_with("http://") { config.proxy(None) } else { config };
    Ok(config.build().into())
}

fn read<T: DeserializeOwned>(url: &str, answer: Result<ureq::http::Response<ureq::Body>, ureq::Error>) -> Result<T, Trouble> {
    let lost = |error: ureq::Error| Trouble::Away(format!("can't reach {url}: {error}"));
    let answer = answer.map_err(lost)?;
    let status = answer.status();
    let text = answer.into_body().into_with_config().limit(ANSWER_BYTES_MAX).lossy_utf8(true).read_to_string().map_err(lost)?;
    if status.is_success() {
        return serde_json::from_str(&text).map_err(|error| Trouble::Away(format!("{url} has sent an unexpected response: {error}")));
    }
    // RFC 6749, section 5.2.
    let said: Value = serde_json::from_str(&text).unwrap_or_default();
    let said = ["error", "error_description"].map(|name| said[name].as_str().unwrap_or_default()).join(" ");
    let said: String = said.trim().chars().filter(|c| !c.is_control()).take(SAID_CHARS_MAX).collect();
    match status.as_u16() {
        400..=499 if !said.is_empty() => Err(Trouble::Refused(format!("the identity provider refuses the request: {said}"))),
        code => Err(Trouble::Away(format!("{url} has responded with status {code}"))),
    }
}
