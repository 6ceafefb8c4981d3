//! OpenID Connect: identity providers confirm an identity by signed ID tokens. People sign in there with a browser. Programs send such a
//! token with each request.
//!
//! Invariants:
//! - A token is accepted only if a configured provider has signed it for this server, and if it has not expired. The provider's key decides
//!   which algorithms are allowed, not the token.
//! - Controllers store nothing about a sign-in in progress (`attempt`). So another controller can finish it.
//! - Requests to providers are limited in time, size and rate. While a provider is down, tokens by its known keys are still accepted.
//!
//! - `provider` fetches the `document` and the keys of one provider, and `id_token` checks a token with them. `trouble` is the error.

mod attempt;
mod document;
mod id_token;
mod provider;
mod trouble;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use serde_json::{Map, Value};

use crate::model::Identity;
use crate::model::rights::identity::{host, is_same_issuer};
use crate::os::files;
use crate::os::lock::Locked;

pub use attempt::{ATTEMPT_S_MAX, Attempt};
use id_token::IdToken;
use provider::Provider;
pub use trouble::Trouble;

/// Maximum number of providers. Admins configure them.
const PROVIDERS_MAX: usize = 100;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Settings {
    /// The provider at which people sign in.
    pub issuer: Option<String>,
    /// Its name for display.
    pub name: Option<String>,
    /// The id of this server at the provider. None if people can't sign in there.
    pub client_id: Option<String>,
    /// Read each time, so that the secret can be changed.
    pub client_secret_file: Option<PathBuf>,
    /// The required audience in the tokens of programs. None if such tokens are not accepted.
    pub audience: Option<String>,
    /// The claim with the groups.
    pub groups_claim: String,
}

pub struct Providers {
    settings: Settings,
    known: Mutex<HashMap<String, Arc<Provider>>>,
}

impl Providers {
    pub fn new(settings: Settings) -> Providers {
        Providers { settings, known: Mutex::default() }
    }

    fn provider(&self, issuer: &str) -> Arc<Provider> {
        let mut known = self.known.locked();
        if known.len() >= PROVIDERS_MAX && !known.contains_key(issuer) {
            known.clear();
        }
        known.entry(issuer.to_owned()).or_insert_with(|| Arc::new(Provider::new(issuer))).clone()
    }

    /// The provider at which people sign in, and the id of this server there.
    fn of_people(&self) -> Option<(Arc<Provider>, &str)> {
        Some((self.provider(self.settings.issuer.as_deref()?), self.settings.client_id.as_deref()?))
    }

    /// The display name of the provider at which people sign in. None if there is none.
    pub fn name(&self) -> Option<&str> {
        let Settings { issuer, name, client_id, .. } = &self.settings;
        let issuer = issuer.as_ref().filter(|_| client_id.is_some())?;
        Some(name.as_deref().unwrap_or(host(issuer)))
    }

    /// Whether the last request to the provider has failed. Also starts a new check in the background.
    pub fn is_away(&self) -> bool {
        self.of_people().is_some_and(|(provider, _)| {
            provider.look_again();
            provider.is_away()
        })
    }

    /// Identifies the sender of a request by its token. `issuers` are trusted in addition to the provider at which people sign in.
    pub async fn bearer<'a>(&'a self, token: &str, issuers: impl Iterator<Item = &'a str>) -> Result<Identity, Trouble> {
        let Some(audience) = &self.settings.audience else {
            return Err(Trouble::Refused("this server doesn't accept ID tokens. To allow them, set --oidc-audience".into()));
        };
        // Only used to choose the provider. The check follows.
        let unchecked = IdToken::read(token)
            .ok_or_else(|| Trouble::Refused("this is not a valid ID token. Check that you have copied all of it".into()))?;
        let named = unchecked.issuer();
        let issuer = self.settings.issuer.as_deref().into_iter().chain(issuers).find(|known| is_same_issuer(known, named));
        let Some(issuer) = issuer else {
            let shown: String = named.chars().take(100).collect();
            return Err(Trouble::Refused(format!("no access rule is for tokens of the issuer `{shown}`")));
        };
        Ok(self.identity(issuer, self.provider(issuer).verify(token, audience).await?))
    }

    fn identity(&self, issuer: &str, claims: Map<String, Value>) -> Identity {
        Identity {
            issuer: issuer.trim_end_matches('/').into(),
            is_of_company: self.settings.issuer.as_deref().is_some_and(|own| is_same_issuer(own, issuer)),
            groups_claim: self.settings.groups_claim.as_str().into(),
            claims,
        }
    }

    /// The address at which the user signs in.
    pub async fn begin(&self, attempt: &Attempt) -> Result<String, Trouble> {
        let (provider, client_id) = self.of_people().ok_or_else(not_set)?;
        let about = provider.about_now().await?;
        attempt.address(&about.document, client_id)
    }

    /// Identifies the user who returned with this code.
    pub async fn finish(&self, attempt: &Attempt, code: &str) -> Result<Identity, Trouble> {
        let (provider, client_id) = self.of_people().ok_or_else(not_set)?;
        let secret = match &self.settings.client_secret_file {
            Some(file) => {
                let path = file.clone();
                let text = tokio::task::spawn_blocking(move || files::word(&path)).await.unwrap_or_else(|error| Err(error.into()));
                Some(text.map_err(|error| Trouble::Away(format!("can't read the client secret in {}: {error}", file.display())))?)
            }
            None => None,
        };
        let token = provider.exchange(attempt, code, client_id, secret.as_deref()).await?;
        let claims = provider.verify(&token, client_id).await?;
        let is = |claim: &str, wanted: &str| claims.get(claim).is_some_and(|value| value == wanted);
        if !is("nonce", &attempt.nonce()) {
            return Err(Trouble::Refused("the ID token belongs to another sign-in".into()));
        }
        if claims.contains_key("azp") && !is("azp", client_id) {
            return Err(Trouble::Refused("the ID token is for another client (`azp`)".into()));
        }
        let issuer = self.settings.issuer.as_deref().unwrap_or_default();
        Ok(self.identity(issuer, claims))
    }
}

fn not_set() -> Trouble {
    Trouble::Refused("this server has no identity provider. To sign in with one, set --oidc-issuer and --oidc-client-id".into())
}
