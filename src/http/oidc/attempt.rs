//! A sign-in in progress. Its state is derived from a secret in a cookie of the browser. So controllers store nothing, and a sign-in can't
//! be finished in another browser. Pure.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use form_urlencoded::Serializer;
use sha2::{Digest, Sha256};

use chrono_flow_model::form::is_private_url;

use super::document::Document;
use super::trouble::Trouble;

/// How long a sign-in may take, in seconds. The ledger remembers used attempts for the same time.
pub const ATTEMPT_S_MAX: i64 = 600;
/// Maximum length of the page's address, because cookies are small.
const PAGE_BYTES_MAX: usize = 2_000;
/// The address to which the provider sends the browser back.
const BACK: &str = "/ui/sign-in/back";
/// The length of the secret: 32 bytes in base64.
const SECRET_CHARS: usize = 43;

/// What a sign-in does differently after it has failed. The value is its letter in the cookie.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Retry {
    WithoutGroups = b'g',
    SecretInForm = b'f',
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attempt {
    /// Random characters, then a letter for each `Retry`.
    secret: String,
    /// The address of this server for the browser, such as `https://chrono-flow.example`.
    pub origin: String,
    /// The path of the page from which the browser came.
    pub page: String,
}

impl Attempt {
    pub fn new(random: [u8; 32], origin: &str, page: &str) -> Attempt {
        let page = if page.len() > PAGE_BYTES_MAX { "/ui/" } else { page };
        Attempt { secret: URL_SAFE_NO_PAD.encode(random), origin: origin.to_owned(), page: page.to_owned() }
    }

    /// A new attempt for the same page, with this change and the earlier ones.
    pub(crate) fn again(&self, random: [u8; 32], retry: Retry) -> Attempt {
        let secret = format!("{}{}{}", URL_SAFE_NO_PAD.encode(random), self.retries(), char::from(retry as u8));
        Attempt { secret, ..self.clone() }
    }

    pub(super) fn has(&self, retry: Retry) -> bool {
        self.retries().as_bytes().contains(&(retry as u8))
    }

    fn retries(&self) -> &str {
        self.secret.get(SECRET_CHARS..).unwrap_or_default()
    }

    /// The content of the cookie.
    pub fn cookie(&self) -> String {
        let Attempt { secret, origin, page } = self;
        format!("{secret}.{}.{}", URL_SAFE_NO_PAD.encode(origin), URL_SAFE_NO_PAD.encode(page))
    }

    /// None if the cookie is invalid. The user can write any page into it, so only pages of this server are accepted.
    pub fn read(cookie: &str) -> Option<Attempt> {
        let text = |part: &str| String::from_utf8(URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        let (secret, rest) = cookie.split_once('.')?;
        let (origin, page) = rest.split_once('.')?;
        let (origin, page) = (text(origin)?, text(page)?);
        (secret.len() >= SECRET_CHARS && page.starts_with("/ui/")).then(|| Attempt { secret: secret.to_owned(), origin, page })
    }

    fn derived(&self, what: &str) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(format!("{what} {}", self.secret)))
    }

    /// The provider returns it with the browser.
    pub fn state(&self) -> String {
        self.derived("state")
    }

    /// The provider returns it in the ID token.
    pub fn nonce(&self) -> String {
        self.derived("nonce")
    }

    /// Only a server that knows it can exchange the code for a token (RFC 7636).
    pub fn verifier(&self) -> String {
        self.derived("verifier")
    }

    pub fn redirect_uri(&self) -> String {
        format!("{}{BACK}", self.origin)
    }

    /// The scopes to request, unless the operator has chosen them. Some providers send the groups only if they are requested. Keycloak
    /// lists the scopes of all its clients, and refuses those that this one lacks.
    pub(super) fn default_scopes(&self, provider: &Document) -> &'static str {
        let has_groups = provider.scopes_supported.iter().any(|scope| scope == "groups") && !self.has(Retry::WithoutGroups);
        if has_groups { "openid profile email groups" } else { "openid profile email" }
    }

    /// The address at which the user signs in, with the default scopes.
    pub fn address(&self, provider: &Document, client_id: &str) -> Result<String, Trouble> {
        self.address_for(provider, client_id, self.default_scopes(provider))
    }

    pub(super) fn address_for(&self, provider: &Document, client_id: &str, scopes: &str) -> Result<String, Trouble> {
        let endpoint = provider.authorization_endpoint.as_deref().filter(|endpoint| is_private_url(endpoint));
        let endpoint =
            endpoint.ok_or_else(|| Trouble::Away("the identity provider has no sign-in page (`authorization_endpoint`)".into()))?;
        let query = Serializer::new(String::new())
            .append_pair("response_type", "code")
            .append_pair("client_id", client_id)
            .append_pair("redirect_uri", &self.redirect_uri())
            .append_pair("scope", scopes)
            .append_pair("state", &self.state())
            .append_pair("nonce", &self.nonce())
            .append_pair("code_challenge", &URL_SAFE_NO_PAD.encode(Sha256::digest(self.verifier())))
            .append_pair("code_challenge_method", "S256")
            .finish();
        Ok(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cookie_holds_the_whole_attempt_and_redirects_only_to_own_pages() {
        let attempt = Attempt::new([7; 32], "https://chrono-flow.example", "/ui/jobs?folder=a%20b");
        assert_eq!(Attempt::read(&attempt.cookie()), Some(attempt.clone()));
        assert!(attempt.cookie().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)));
        for page in ["https://evil.example/", "//evil.example/ui/", "/jobs", ""] {
            assert_eq!(Attempt::read(&Attempt { page: page.into(), ..attempt.clone() }.cookie()), None, "{page}");
        }
        for cookie in ["", ".", "..", "a.b.c", &attempt.cookie()[1..]] {
            assert_eq!(Attempt::read(cookie), None, "{cookie}");
        }
        assert_eq!(Attempt::new([7; 32], "o", &format!("/ui/{}", "x".repeat(9_000))).page, "/ui/");
    }

    #[test]
    fn the_public_parts_of_an_attempt_do_not_reveal_the_rest() {
        let attempt = Attempt::new([7; 32], "o", "/ui/");
        let all = [attempt.secret.clone(), attempt.state(), attempt.nonce(), attempt.verifier()];
        assert!(all.iter().all(|one| one.len() == 43 && all.iter().filter(|other| *other == one).count() == 1), "{all:?}");
        assert_ne!(Attempt::new([8; 32], "o", "/ui/").state(), attempt.state());
    }
}
