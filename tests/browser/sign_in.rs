//! A user signs in at the identity provider, sees only permitted actions, and signs out.

use serde_json::json;

use crate::browser::Browser;
use crate::provider::Provider;
use crate::server::Place;

#[test]
#[ignore = "needs Chromium and the Python tools"]
fn somebody_signs_in_at_the_provider_comes_back_to_the_page_and_signs_out() {
    let provider = Provider::start();
    let place = Place::new();
    let secret_file = provider.secret_file.to_str().unwrap();
    let flags = ["--oidc-issuer", &provider.issuer, "--oidc-client-id", "cflow", "--oidc-client-secret-file", secret_file];
    let server = place.start_with(&flags, &[("CHRONO_FLOW_OIDC_NAME", "Kranich SSO")]);
    let api = server.api();
    api.create_manual("shop/stock", "true");
    api.create_manual("web/report", "true");
    let rule = json!({"group": "shop", "grants": [{"role": "operator", "folder": "shop"}]});
    api.call("PUT", "/access/shop", &[], Some(&rule.to_string())).expect(200);
    provider.user("alice", &json!({"email": "alice@kranich.example", "groups": ["shop"]}));

    let mut browser = Browser::open(server.address());
    // The page to sign in has this status.
    browser.expect("401");
    browser.expect("favicon.ico");
    // The provider's own page loads a style from elsewhere, which can't be reached everywhere.
    browser.expect("pico.min.css");
    // That page also reports if the test reaches its field before the autofocus does.
    browser.expect("S256 - Autofocus processing was blocked");
    // A request with a proxy header needs a token, even from this machine.
    browser.devtools("Network.enable", &json!({}));
    browser.devtools("Network.setExtraHTTPHeaders", &json!({"headers": {"X-Forwarded-For": "192.0.2.7"}}));
    browser.go("/ui/jobs?folder=shop");
    browser.press("Sign in with Kranich SSO");
    browser.fill("[name=sub]", "alice");
    browser.press("Authorize");
    browser.until("location.pathname === '/ui/jobs' && document.querySelector('table')");
    browser.sees("stock");
    assert_eq!(browser.path(), "/ui/jobs?folder=shop");
    assert_eq!(browser.eval("getComputedStyle(document.querySelector('main a[href^=\"/ui/new\"]')).display"), "none");
    browser.go("/ui/jobs");
    browser.sees("1 job");
    browser.click(".settings summary");
    assert!(!browser.text().contains("Tokens"), "what one may not do is not offered");
    browser.press("Sign out alice@kranich.example");
    browser.sees("Sign in with Kranich SSO");
}
