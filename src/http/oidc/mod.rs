//! OpenID Connect: identity providers confirm an identity by signed ID tokens. People sign in there with a browser. Programs send such a
//! token with each request.
//!
//! Invariants:
//! - A token is accepted only if a configured provider has signed it for this server, and if it has not expired. The provider's key decides
//!   which algorithms are allowed, not the token.
//! - Controllers store nothing about a sign-in in progress (`attempt`). So another controller can finish it.
//! - Requests to providers are limited in time, size and rate. While a provider is down, tokens by its known keys are still accepted.
//!
//! - `provider` fetches the `document` and the keys of one provider, and `id_token` checks a token with them. `exchange` gets the tokens
//!   and claims of a person. `requests` sends all requests, and `trouble` is the error.

mod attempt;
mod document;
mod exchange;
mod id_token;
mod provider;
mod requests;
mod trouble;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Once};

use serde_json::{Map, Value};

use chrono_flow_model::Identity;
use chrono_flow_model::rights::identity::{host, is_same_issuer};
use chrono_flow_platform::os::lock::Locked;

pub(crate) use attempt::Retry;
pub use attempt::{ATTEMPT_S_MAX, Attempt};
use exchange::{Credentials, Exchanges};
use id_token::IdToken;
use provider::Provider;
pub use trouble::Trouble;
use trouble::quoted;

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
    /// The scopes to request, separated by blanks or commas. None for the default.
    pub scopes: Option<String>,
    /// The folder with `token` and `ca.crt` of a service account, for the keys of its Kubernetes cluster.
    pub service_account_dir: Option<PathBuf>,
}

/// The result of a return from the provider.
pub enum Outcome {
    /// The person, and the reason if claims may be missing.
    Known(Identity, Option<String>),
    /// The browser must visit the provider again. That happens at most once for each `Retry`.
    Again(Retry),
}

pub struct Providers {
    settings: Settings,
    known: Mutex<HashMap<String, Arc<Provider>>>,
    exchanges: Exchanges,
    unproven_email_warning: Once,
}

impl Providers {
    pub fn new(settings: Settings) -> Providers {
        Providers { settings, known: Mutex::default(), exchanges: Exchanges::new(), unproven_email_warning: Once::new() }
    }

    fn provider(&self, issuer: &str) -> Arc<Provider> {
        let mut known = self.known.locked();
        if known.len() >= PROVIDERS_MAX && !known.contains_key(issuer) {
            known.clear();
        }
        known.entry(issuer.to_owned()).or_insert_with(|| Arc::new(Provider::new(issuer, self.settings.service_account_dir.clone()))).clone()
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
        let unchecked = IdToken::read(token).map_err(Trouble::Refused)?;
        let named = unchecked.issuer();
        let issuer = self.settings.issuer.as_deref().into_iter().chain(issuers).find(|known| is_same_issuer(known, named));
        let Some(issuer) = issuer else {
            return Err(Trouble::Refused(format!("no access rule is for tokens of the issuer `{}`", quoted(named))));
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
        match &self.settings.scopes {
            Some(scopes) => attempt.address_for(&about.document, client_id, &with_openid(scopes)),
            None => attempt.address(&about.document, client_id),
        }
    }

    /// Handles a user who returned with an error (RFC 6749, section 4.1.2.1). Fails unless another attempt can help.
    pub(crate) async fn refused(&self, attempt: &Attempt, error: &str, description: &str) -> Result<Outcome, Trouble> {
        let mut why = format!("the identity provider has refused your sign-in: {}", quoted(&format!("{error} {description}")));
        if error == "invalid_scope" {
            let about = self.of_people().ok_or_else(not_set)?.0.about_now().await?;
            let scopes = match (&self.settings.scopes, attempt.default_scopes(&about.document)) {
                (Some(chosen), _) => with_openid(chosen),
                (None, default) if default.ends_with(" groups") => return Ok(Outcome::Again(Retry::WithoutGroups)),
                (None, default) => default.to_owned(),
            };
            why = format!("{}. Allow the scopes `{scopes}` for this client, or set others with --oidc-scopes", why.trim_end_matches('.'));
        }
        Err(Trouble::Refused(why))
    }

    /// Identifies the user who returned with this code.
    pub async fn finish(&self, attempt: &Attempt, code: &str) -> Result<Identity, Trouble> {
        match self.redeem(attempt, code).await? {
            Outcome::Known(identity, _) => Ok(identity),
            Outcome::Again(_) => Err(Trouble::Refused("the identity provider refuses the client secret, and the code is used up".into())),
        }
    }

    /// Like `finish`, for callers that can start another attempt.
    pub(crate) async fn redeem(&self, attempt: &Attempt, code: &str) -> Result<Outcome, Trouble> {
        let (provider, client_id) = self.of_people().ok_or_else(not_set)?;
        let secret = match &self.settings.client_secret_file {
            Some(file) => {
                let unreadable = |error| Trouble::Away(format!("can't read the client secret in {}: {error}", file.display()));
                Some(requests::secret(file).await.map_err(unreadable)?)
            }
            None => None,
        };
        let about = provider.about_now().await?;
        let Some(tokens) = self.exchanges.tokens(&about, &Credentials { id: client_id, secret }, attempt, code).await? else {
            return Ok(Outcome::Again(Retry::SecretInForm));
        };
        let claims = provider.verify(&tokens.id_token, client_id).await?;
        let is = |claim: &str, wanted: &str| claims.get(claim).is_some_and(|value| value == wanted);
        if !is("nonce", &attempt.nonce()) {
            return Err(Trouble::Refused("the ID token belongs to another sign-in".into()));
        }
        if claims.contains_key("azp") && !is("azp", client_id) {
            return Err(Trouble::Refused("the ID token is for another client (`azp`)".into()));
        }
        let mut identity = self.identity(self.settings.issuer.as_deref().unwrap_or_default(), claims);
        let mut note = None;
        // The ID token alone may give rights, so the sign-in continues without the other claims.
        if identity.may_have_more_claims()
            && let Err(trouble) = self.exchanges.complete(&about, &tokens, &mut identity.claims).await
        {
            log::warn!("{} signs in without the claims of the `userinfo_endpoint`: {trouble}", identity.name());
            note = Some(match trouble {
                Trouble::Refused(why) => format!("The `userinfo_endpoint` has failed: {why}"),
                Trouble::Away(_) => "The `userinfo_endpoint` has failed. The log of the server has the details".to_owned(),
            });
        }
        self.warn_of(&identity);
        Ok(Outcome::Known(identity, note))
    }

    /// Logs the problems that nobody sees if a rule matches.
    fn warn_of(&self, identity: &Identity) {
        if identity.has_too_many_groups() {
            log::warn!("no rule for a group applies to {}, who is in too many groups for an ID token", identity.name());
        }
        if identity.has_unproven_email() {
            self.unproven_email_warning.call_once(|| {
                log::warn!(
                    "Entra ID sends email addresses without `xms_edov`, so whoever can set the address of an account gets the rights of \
                     --person for it. Add the optional claim `xms_edov` to the ID token"
                );
            });
        }
    }
}

/// The scopes as the provider reads them. Without `openid`, there is no ID token.
fn with_openid(scopes: &str) -> String {
    let others = scopes.split(|c: char| c == ',' || c.is_whitespace()).filter(|scope| !matches!(*scope, "" | "openid"));
    std::iter::once("openid").chain(others).collect::<Vec<_>>().join(" ")
}

fn not_set() -> Trouble {
    Trouble::Refused("this server has no identity provider. To sign in with one, set --oidc-issuer and --oidc-client-id".into())
}
