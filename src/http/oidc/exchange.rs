//! The end of a sign-in: exchanges the code for tokens, and fetches the claims that the ID token lacks.

use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use form_urlencoded::Serializer;
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::sync::Semaphore;

use super::attempt::{Attempt, Retry};
use super::document::Document;
use super::provider::About;
use super::requests::Reply;
use super::trouble::Trouble;

/// Maximum number of concurrent requests. Others wait.
const REQUESTS_MAX: usize = 8;

/// This server, as the provider knows it.
pub struct Credentials<'a> {
    pub id: &'a str,
    pub secret: Option<String>,
}

#[derive(Deserialize)]
pub struct Tokens {
    pub id_token: String,
    pub access_token: Option<String>,
}

/// The place of the credentials in a request (OpenID Connect Core 1.0, section 9).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Basic,
    Form,
}

pub struct Exchanges {
    places: Semaphore,
    /// Whether the form has worked last time.
    prefers_form: AtomicBool,
}

impl Exchanges {
    pub fn new() -> Exchanges {
        Exchanges { places: Semaphore::new(REQUESTS_MAX), prefers_form: AtomicBool::new(false) }
    }

    /// Exchanges a code for tokens. None if the wrong method has used up the code, so that the sign-in must start again.
    ///
    /// A provider lists the methods of all its clients, and may allow only one for each. Its error for the wrong one is not always
    /// `invalid_client`, so any refusal leads to the other method.
    pub async fn tokens(&self, about: &About, client: &Credentials<'_>, attempt: &Attempt, code: &str) -> Result<Option<Tokens>, Trouble> {
        let endpoint = about.document.token_endpoint.as_deref().ok_or_else(|| Trouble::Away("it has no `token_endpoint`".into()))?;
        let is_second_try = attempt.has(Retry::SecretInForm);
        let (first, second) = methods(&about.document, client, is_second_try || self.prefers_form.load(Ordering::Relaxed));
        let _place = self.places.acquire().await;
        let send = async |method: Method| {
            let (authorization, form) = request(method, client, attempt, code);
            let reply = about.requests.send(endpoint, authorization.as_deref(), Some(form)).await?;
            self.prefers_form.store(method == Method::Form && reply.status.is_success(), Ordering::Relaxed);
            Ok::<Reply, Trouble>(reply)
        };
        let reply = send(first).await?;
        if let Some(second) = second.filter(|_| !reply.status.is_success()) {
            let other = send(second).await?;
            let blames_code = |reply: &Reply| reply.field("error") == "invalid_grant";
            if other.status.is_success() {
                return other.json().map(Some);
            }
            if second == Method::Form && blames_code(&other) && !blames_code(&reply) {
                return Ok(None);
            }
        }
        reply.json().map(Some).map_err(|trouble| match (trouble, reply.field("error").as_str()) {
            (Trouble::Refused(why), "invalid_client" | "unauthorized_client") => {
                Trouble::Refused(format!("{}. Check --oidc-client-id and --oidc-client-secret-file", why.trim_end_matches('.')))
            }
            (trouble, _) => trouble,
        })
    }

    /// Adds the claims from the `userinfo_endpoint` that the ID token lacks (OpenID Connect Core 1.0, section 5.3).
    pub async fn complete(&self, about: &About, tokens: &Tokens, claims: &mut Map<String, Value>) -> Result<(), Trouble> {
        let (Some(endpoint), Some(token)) = (&about.document.userinfo_endpoint, &tokens.access_token) else { return Ok(()) };
        let _place = self.places.acquire().await;
        let mut more: Map<String, Value> = about.requests.send(endpoint, Some(&format!("Bearer {token}")), None).await?.json()?;
        if more.get("sub") != claims.get("sub") {
            return Err(Trouble::Refused("the response is about another person (`sub`)".into()));
        }
        // A verification counts only for its own address. Okta sends the address in the ID token, and its verification only here.
        let verified = more.remove("email_verified");
        if !claims.contains_key("email") {
            claims.extend(verified.map(|verified| ("email_verified".to_owned(), verified)));
        } else if let Some(verified) = verified.filter(|_| more.get("email") == claims.get("email")) {
            claims.entry("email_verified").or_insert(verified);
        }
        for (name, value) in more {
            claims.entry(name).or_insert(value);
        }
        Ok(())
    }
}

/// The method to try first, and the other one if the provider has both.
fn methods(provider: &Document, client: &Credentials, prefers_form: bool) -> (Method, Option<Method>) {
    let has = |method: &str| provider.token_endpoint_auth_methods_supported.iter().any(|listed| listed == method);
    match (has("client_secret_basic"), has("client_secret_post")) {
        _ if client.secret.is_none() => (Method::Form, None),
        (_, false) => (Method::Basic, None),
        (false, true) => (Method::Form, None),
        (true, true) if prefers_form => (Method::Form, Some(Method::Basic)),
        (true, true) => (Method::Basic, Some(Method::Form)),
    }
}

/// The `Authorization` and the body of a request for tokens.
fn request(method: Method, Credentials { id, secret }: &Credentials, attempt: &Attempt, code: &str) -> (Option<String>, String) {
    let mut form = Serializer::new(String::new());
    form.append_pair("grant_type", "authorization_code").append_pair("code", code);
    form.append_pair("redirect_uri", &attempt.redirect_uri()).append_pair("code_verifier", &attempt.verifier());
    if method == Method::Form {
        form.append_pair("client_id", id).extend_pairs(secret.iter().map(|secret| ("client_secret", secret)));
        return (None, form.finish());
    }
    // RFC 6749, section 2.3.1.
    let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let login = format!("{}:{}", encoded(id), encoded(secret.as_deref().unwrap_or_default()));
    (Some(format!("Basic {}", STANDARD.encode(login))), form.finish())
}
