//! An identity provider: its configuration and its keys, which are fetched again from time to time.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::{Map, Value};

use chrono_flow_model::rights::identity::is_same_issuer;
use chrono_flow_model::time::MINUTE_S;
use chrono_flow_platform::os::lock::Locked;

use super::document::Document;
use super::id_token::{IdToken, Key};
use super::requests::Requests;
use super::trouble::{Trouble, quoted};

/// The minimum pause between two requests for the configuration, because anybody can send a token with an unknown key.
const LOOK_PAUSE: Duration = Duration::from_secs(5);
/// How long keys are used before they are fetched again, so that revoked keys soon become invalid.
const KEYS_KEPT: Duration = Duration::from_secs(15 * MINUTE_S as u64);

#[derive(Deserialize)]
struct Keys {
    /// Authentik has none if it signs with the client secret. Then the token gets the better error.
    #[serde(default)]
    keys: Vec<Value>,
}

pub struct About {
    pub document: Document,
    pub requests: Requests,
    keys: Vec<Key>,
}

/// The result of the latest request.
#[derive(Clone, Default)]
struct Look {
    at: Option<Instant>,
    trouble: Option<Trouble>,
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
    account_dir: Option<PathBuf>,
    look: Mutex<Look>,
    /// Ensures that there is only one request at a time.
    looking: Arc<tokio::sync::Mutex<()>>,
}

impl Provider {
    pub fn new(issuer: &str, account_dir: Option<PathBuf>) -> Provider {
        Provider { issuer: issuer.to_owned(), account_dir, look: Mutex::default(), looking: Arc::default() }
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
                provider.keep(look_at(&provider.issuer, provider.account_dir.as_deref()).await);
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
                look.trouble = Some(trouble);
            }
        }
    }

    /// The current configuration of the provider. It may be some seconds old.
    pub async fn about_now(self: &Arc<Self>) -> Result<Arc<About>, Trouble> {
        self.look_again();
        drop(self.looking.lock().await);
        match self.look() {
            Look { trouble: None, about: Some(about), .. } => Ok(about),
            look => Err(look.trouble.unwrap_or_else(|| Trouble::Away("it has not responded yet".into()))),
        }
    }

    /// The claims of a token, if this provider has signed it for `audience` and it is valid now.
    pub async fn verify(self: &Arc<Self>, token: &str, audience: &str) -> Result<Map<String, Value>, Trouble> {
        let token = IdToken::read(token).map_err(Trouble::Refused)?;
        let known = Some(self.look()).filter(|look| look.is_younger_than(KEYS_KEPT)).and_then(|look| look.about);
        let about = match known.filter(|about| token.is_signed_by(&about.keys)) {
            Some(about) => about,
            // The provider may have new keys. While it is down, the known ones are used.
            None => self.about_now().await.or_else(|trouble| self.look().about.ok_or(trouble))?,
        };
        if !token.is_signed_by(&about.keys) {
            let unusable = token.unusable_key(&about.keys).map(|why| format!("the key of the ID token at its issuer can't be used: {why}"));
            return Err(Trouble::Refused(unusable.unwrap_or_else(|| "the ID token is not signed by its issuer".into())));
        }
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        token.check(&about.document.issuer, audience, since_epoch.as_secs_f64()).map_err(Trouble::Refused)?;
        Ok(token.claims)
    }
}

async fn look_at(issuer: &str, account_dir: Option<&Path>) -> Result<About, Trouble> {
    let requests = Requests::new(issuer, account_dir).await?;
    let document: Document = requests.published(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))).await?;
    if !is_same_issuer(&document.issuer, issuer) {
        let advice = "Use exactly this URL in --oidc-issuer, or in the access rule";
        return Err(Trouble::Refused(format!("the issuer of the identity provider is `{}`. {advice}", quoted(&document.issuer))));
    }
    let Keys { keys } = requests.published(&document.jwks_uri).await?;
    Ok(About { document, requests, keys: keys.iter().filter_map(Key::read).collect() })
}
