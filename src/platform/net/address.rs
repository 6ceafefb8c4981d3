//! The URL of a request, split into the part that is sent and the login. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use percent_encoding::percent_decode_str;
use url::{Position, Url};

use super::failure::{Cause, Failure};

/// An `http://` or `https://` URL.
#[derive(Clone)]
pub struct Address {
    pub url: Url,
    /// The URL without login and fragment.
    pub(super) uri: Uri,
}

impl Address {
    pub fn parse(text: &str) -> Result<Address, Failure> {
        let invalid = |why: &dyn std::fmt::Display| Cause::Invalid.with(format!("the URL is not valid: {why}"));
        let url = Url::parse(text).map_err(|error| invalid(&error))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(Cause::Invalid.with("the URL must start with https:// or http://"));
        }
        let with = |target: &str| format!("{}://{}{target}", url.scheme(), &url[Position::BeforeHost..Position::AfterPort]).parse::<Uri>();
        // A signed URL breaks if one character is encoded differently. So, like curl, this sends what the user wrote if HTTP allows it.
        let typed = typed_target(text).and_then(|target| with(target).ok());
        let uri = typed.map_or_else(|| with(&url[Position::BeforePath..Position::AfterQuery]), Ok).map_err(|error| invalid(&error))?;
        Ok(Address { url, uri })
    }

    /// The path as it is sent. That of `url` can have more characters encoded.
    pub fn sent_path(&self) -> &str {
        self.uri.path()
    }

    /// The user and password of the URL, as a value for `Authorization`.
    pub fn login(&self) -> Option<HeaderValue> {
        basic(&self.url)
    }
}

/// The path and query of a URL, if they need no normalisation.
fn typed_target(text: &str) -> Option<&str> {
    let rest = text.split_once("://")?.1.split('#').next()?;
    let target = &rest[rest.find(['/', '?', '\\'])?..];
    let has_dots = target.split('?').next()?.split('/').any(|segment| matches!(segment, "." | ".."));
    (target.starts_with('/') && target.is_ascii() && !has_dots).then_some(target)
}

/// The decoded user and password of a URL.
pub(super) fn credentials(url: &Url) -> Option<(Vec<u8>, Vec<u8>)> {
    let decoded = |part: &str| percent_decode_str(part).collect();
    (!url.username().is_empty() || url.password().is_some()).then(|| (decoded(url.username()), decoded(url.password().unwrap_or_default())))
}

pub(super) fn basic(url: &Url) -> Option<HeaderValue> {
    let (user, password) = credentials(url)?;
    HeaderValue::try_from(format!("Basic {}", STANDARD.encode([user, password].join(&b':')))).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_request_has_the_target_that_curl_sends() {
        for (text, sent) in [
            ("https://alice:pw@Example.com:443/a?q='x'&r={y}#part", "https://example.com/a?q='x'&r={y}"),
            ("http://example.com?q=1", "http://example.com/?q=1"),
            ("http://[::1]:81/a/../b", "http://[::1]:81/b"),
            ("http://bücher.example/ä", "http://xn--bcher-kva.example/%C3%A4"),
        ] {
            assert_eq!(Address::parse(text).unwrap().uri.to_string(), sent);
        }
    }

    #[test]
    fn a_login_is_decoded() {
        assert_eq!(Address::parse("http://alice:p%40ss@example.com").unwrap().login().unwrap(), "Basic YWxpY2U6cEBzcw==");
        assert_eq!(Address::parse("http://:token@example.com").unwrap().login().unwrap(), "Basic OnRva2Vu");
        assert_eq!(Address::parse("http://example.com/a@b").unwrap().login(), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_request_goes_to_the_host_of_its_url_and_has_no_login(text in r"https?://[ab:@/\\?#.%\[\]1 ä]{0,12}") {
            if let Ok(Address { url, uri }) = Address::parse(&text) {
                prop_assert_eq!((uri.host(), uri.port_u16()), (url.host_str(), url.port()));
                prop_assert!(!uri.authority().unwrap().as_str().contains('@'));
            }
        }
    }
}
