//! Tests of sign-in with the habits of each identity provider: it works, or the page says what is missing.

use std::fs;

use serde_json::{Value, json};

use crate::api::Response;
use crate::far_side::{FarSide, self_signed, tls};
use crate::providers::{self, Profile, Provider, SECRET, authelia, authentik, burning, entra, keycloak, okta, sign, standard};
use crate::server::{Place, Server};

const PASSED_ON: (&str, &str) = ("x-forwarded-for", "192.0.2.7");
const ALICE: &str = "alice@kranich.example";

struct Setup {
    provider: Provider,
    server: Server,
    place: Place,
}

fn allow(server: &Server, name: &str, mut rule: Value) {
    rule["grants"] = json!([{"role": "viewer"}]);
    server.api().call("PUT", &format!("/access/{name}"), &[], Some(&rule.to_string())).expect(200);
}

/// The first cookie that a response sets, if it has this name and a value.
fn cookie(response: &Response, name: &str) -> Option<String> {
    let cookie = response.header("set-cookie")?.split(';').next()?;
    cookie.split_once('=').is_some_and(|(found, value)| found == name && !value.is_empty()).then(|| cookie.to_owned())
}

impl Setup {
    /// The proxy in its variables would refuse everything: a provider on this machine must not need it.
    fn new(profile: Profile, flags: &[&str], rule: Value) -> Setup {
        let (place, provider) = (Place::new(), Provider::start(profile));
        fs::write(place.path("secret"), format!("{SECRET}\n")).unwrap();
        let own = ["--oidc-issuer", &provider.server.url, "--oidc-client-id", "cflow", "--oidc-client-secret-file", "secret"];
        let proxy = FarSide::start(None, |_, _| (403, "", String::new()));
        let server = place.start_with(&[&own[..], flags].concat(), &[("http_proxy", &proxy.url), ("no_proxy", "other.example")]);
        allow(&server, "a", rule);
        Setup { provider, server, place }
    }

    /// Acts as a browser. Returns the name of the person and the number of visits at the provider, or the page with the refusal.
    fn sign_in(&self) -> Result<(String, usize), String> {
        let (session, visits) = self.session()?;
        let who = self.server.api().call("GET", "/whoami", &[PASSED_ON, ("cookie", &session)], None).expect(200);
        Ok((who["name"].as_str().unwrap().to_owned(), visits))
    }

    /// Like `sign_in`, with the cookie in place of the name.
    fn session(&self) -> Result<(String, usize), String> {
        let (api, origin) = (self.server.api(), format!("http://{}", self.server.address()));
        let headers = [PASSED_ON, ("origin", &origin), ("content-type", "application/x-www-form-urlencoded")];
        let mut page = api.form("/ui/sign-in/provider", &headers, "x=y");
        for visits in 0..4 {
            if let Some(session) = cookie(&page, "cflow") {
                return Ok((session, visits));
            }
            let Some(attempt) = cookie(&page, "cflow-sign-in") else { return Err(page.text) };
            let query = self.provider.visit(page.header("refresh").expect("the page leads on"));
            page = api.call("GET", &format!("/ui/sign-in/back?{query}"), &[PASSED_ON, ("cookie", &attempt)], None);
        }
        panic!("the browser goes in circles");
    }

    #[track_caller]
    fn is_refused_with(&self, parts: &[&str]) {
        let page = self.sign_in().expect_err("a refusal");
        assert!(parts.iter().all(|part| page.contains(part)), "{parts:?}: {page}");
    }
}

fn alice(visits: usize) -> Result<(String, usize), String> {
    Ok((ALICE.to_owned(), visits))
}

#[test]
fn keycloak_works_if_the_scope_groups_belongs_to_another_client() {
    let setup = Setup::new(keycloak(), &[], json!({"group": "ops"}));
    assert_eq!(setup.sign_in(), alice(2));
    fs::write(setup.place.path("secret"), "another").unwrap();
    setup.is_refused_with(&["unauthorized_client Client authentication failed. Check --oidc-client-id and --oidc-client-secret-file"]);
}

#[test]
fn chosen_scopes_are_requested_as_they_are_and_a_refusal_is_shown_as_text() {
    let setup = Setup::new(Profile { lists_groups: false, ..okta() }, &["--oidc-scopes", "email, groups"], json!({"group": "ops"}));
    assert_eq!(setup.sign_in(), alice(1));
    setup.provider.set(keycloak());
    setup.is_refused_with(&["invalid_scope Invalid scopes: &lt;b&gt;openid email groups&lt;/b&gt;", "--oidc-scopes"]);
}

#[test]
fn the_secret_reaches_the_provider_by_the_method_that_the_client_has() {
    let setup = Setup::new(authelia(&["basic"]), &[], json!({"group": "ops"}));
    let exchanges = || setup.provider.server.requests().iter().filter(|request| request.target == "/token").count();
    assert_eq!((setup.sign_in(), exchanges()), (alice(1), 1));
    setup.provider.set(authelia(&["post"]));
    assert_eq!((setup.sign_in(), exchanges()), (alice(1), 3));
    assert_eq!((setup.sign_in(), exchanges()), (alice(1), 4), "the method is remembered");
    setup.provider.set(Profile { methods: &[], ..burning() });
    setup.is_refused_with(&["invalid_client"]);
    setup.provider.set(burning());
    assert_eq!((setup.sign_in(), setup.sign_in()), (alice(2), alice(1)));
}

#[test]
fn missing_claims_come_from_userinfo_if_it_is_about_the_same_person() {
    let setup = Setup::new(okta(), &[], json!({"group": "ops"}));
    assert_eq!(setup.sign_in(), alice(1));
    setup.provider.set(Profile { userinfo: json!({"sub": "8", "groups": ["ops"]}), ..okta() });
    setup.is_refused_with(&["about another person (`sub`)", "has sent no claim `groups`"]);
    setup.provider.set(Profile { userinfo: Value::Null, ..okta() });
    setup.is_refused_with(&["The `userinfo_endpoint` has failed"]);

    allow(&setup.server, "a", json!({"person": ALICE}));
    assert_eq!(setup.sign_in(), alice(1), "the ID token is enough");
    let userinfo = json!({"sub": "7", "email": ALICE, "email_verified": false});
    setup.provider.set(Profile { id_token: json!({"email_verified": true}), userinfo: userinfo.clone(), ..okta() });
    setup.is_refused_with(&["is not verified (`email_verified`)"]);
    setup.provider.set(Profile { id_token: json!({"email": ALICE, "groups": []}), userinfo: userinfo.clone(), ..okta() });
    setup.is_refused_with(&["is not verified (`email_verified`)"]);
    setup.provider.set(Profile { id_token: json!({"email": "bob@kranich.example"}), userinfo, ..okta() });
    setup.is_refused_with(&["no access rule is for bob@kranich.example"]);
}

#[test]
fn entra_addresses_count_unless_they_are_unverified_and_too_many_groups_are_named() {
    let setup = Setup::new(entra(json!({"email": ALICE, "xms_edov": false})), &[], json!({"person": ALICE}));
    setup.is_refused_with(&["no access rule is for guest@", "alice@kranich.example does not count", "(`xms_edov`)", "the id `7`"]);
    setup.provider.set(entra(json!({"_claim_names": {"groups": "src1"}})));
    setup.is_refused_with(&["too many groups", "has sent no email address"]);
    for claims in [json!({"email": ALICE, "xms_edov": true}), json!({"email": ALICE, "xms_edov": "1"}), json!({"email": ALICE})] {
        assert!(!setup.server.log().concat().contains("xms_edov` to the ID token"));
        setup.provider.set(entra(claims));
        assert_eq!(setup.sign_in(), alice(1));
    }
    setup.server.wait_log("Add the optional claim `xms_edov` to the ID token");
}

#[test]
fn unsupported_tokens_and_unverified_addresses_of_authentik_are_named() {
    let setup = Setup::new(authentik(), &[], json!({"person": ALICE}));
    setup.is_refused_with(&["alice@kranich.example does not count, because it is not verified (`email_verified`)"]);
    setup.provider.set(Profile { is_encrypted: true, ..authentik() });
    setup.is_refused_with(&["the ID token is encrypted"]);
    setup.provider.set(Profile { algorithm: "ES512", ..standard() });
    setup.is_refused_with(&["has the algorithm `ES512`; allowed: RS256"]);
    let without_key = Setup::new(Profile { algorithm: "HS256", ..authentik() }, &[], json!({"person": ALICE}));
    without_key.is_refused_with(&["has the algorithm `HS256`"]);
}

#[test]
fn the_page_names_the_issuer_if_the_provider_has_another() {
    let (place, provider) = (Place::new(), Provider::start(standard()));
    let (actual, given) = (format!("is `{}/`", provider.server.url), provider.server.url.replace("127.0.0.1", "localhost"));
    let server = place.start_with(&["--oidc-issuer", &given, "--oidc-client-id", "cflow"], &[]);
    Setup { provider, server, place }.is_refused_with(&[&actual, "--oidc-issuer"]);
}

/// Calls the API with the token of a pod in this namespace.
fn call_as_pod(server: &Server, issuer: &str, namespace: &str) -> Response {
    let subject = format!("system:serviceaccount:{namespace}:deploy");
    let token = sign("EdDSA", &json!({"iss": issuer, "sub": subject, "aud": ["chrono-flow"], "kubernetes.io": {"namespace": namespace}}));
    server.api().call("GET", "/whoami", &[("authorization", &format!("Bearer {token}"))], None)
}

#[test]
fn kubernetes_gets_the_token_of_the_service_account_and_no_other_issuer_does() {
    let (place, certificate, public) = (Place::new(), self_signed(), self_signed());
    let (cluster, other) = (providers::kubernetes(&certificate), providers::kubernetes(&public));
    fs::write(place.path("ca.crt"), certificate.cert.pem()).unwrap();
    fs::write(place.path("token"), sign("EdDSA", &json!({"iss": cluster.url}))).unwrap();
    let stranger = FarSide::start(Some(tls(&self_signed(), None)), |_, _| (404, "", String::new()));
    let flags = ["--oidc-audience", "chrono-flow", "--oidc-service-account-dir", "."];
    fs::write(place.path("system.pem"), public.cert.pem()).unwrap();
    let server = place.start_with(&flags, &[("no_proxy", "*"), ("SSL_CERT_FILE", "system.pem")]);
    for (name, issuer) in [("a", &cluster.url), ("b", &other.url), ("c", &stranger.url)] {
        allow(&server, name, json!({"issuer": issuer, "claims": {"kubernetes.io.namespace": "shop"}}));
    }
    assert_eq!(call_as_pod(&server, &cluster.url, "shop").expect(200)["name"], "system:serviceaccount:shop:deploy");
    call_as_pod(&server, &cluster.url, "web").expect(403);
    for (issuer, cause) in [(&other.url, "status 403"), (&stranger.url, "unknown authority")] {
        let refusal = call_as_pod(&server, issuer, "shop").text;
        assert!(refusal.contains(cause) && refusal.contains("set --oidc-service-account-dir"), "{refusal}");
    }
    assert_eq!(other.requests()[0].header("authorization"), "");
}

#[test]
fn a_provider_with_tls_is_reached_through_the_proxy() {
    let (place, proxy) = (Place::new(), FarSide::start(None, |_, _| (403, "", String::new())));
    let cluster = providers::kubernetes(&self_signed());
    let server = place.start_with(&["--oidc-audience", "chrono-flow"], &[("https_proxy", &proxy.url), ("no_proxy", "other.example")]);
    allow(&server, "a", json!({"issuer": cluster.url, "person": "x"}));
    let refusal = call_as_pod(&server, &cluster.url, "shop").text;
    assert!(refusal.contains("the proxy in `https_proxy`"), "{refusal}");
    assert_eq!(format!("https://{}", proxy.requests()[0].target), cluster.url);
}

#[test]
fn the_tokens_of_a_person_end_for_good_with_the_right_of_that_owner() {
    let member = |group: &str| Profile { userinfo: json!({"sub": "7", "groups": [group]}), ..okta() };
    let setup = Setup::new(member("ops"), &[], json!({"person": ALICE}));
    let api = setup.server.api();
    let origin = format!("http://{}", setup.server.address());
    let rule = |group: &str, role: &str, folder: &str| {
        let rule = json!({"group": group, "grants": [{"role": role, "folder": folder}]});
        api.call("PUT", "/access/owners", &[], Some(&rule.to_string())).expect(200);
    };
    let give = |caller: (&str, &str)| {
        let body = json!({"name": "n", "grants": [{"role": "owner", "folder": "a/b"}], "expires_at": crate::api::instant(crate::wait::now_ms() + 400 * 86_400_000)}).to_string();
        let made = api.call("POST", "/tokens", &[PASSED_ON, ("origin", &origin), caller], Some(&body)).expect(201);
        assert_eq!(made["warning_details"][0]["code"], "expiry_capped");
        format!("Bearer {}", made["token"].as_str().unwrap())
    };
    let delete = |path: &str| drop(api.call("DELETE", path, &[], None).expect(204));
    let changes: [(&dyn Fn(), u16); 8] = [
        (&|| rule("ops", "owner", "a/b"), 200),
        (&|| drop(setup.session().unwrap()), 200),
        (&|| rule("ops", "owner", "a/b/c"), 401),
        (&|| rule("ops", "editor", "a"), 401),
        (&|| rule("others", "owner", "a"), 401),
        (&|| delete("/access/owners"), 401),
        (&|| delete(&format!("/sessions/{ALICE}")), 401),
        (
            &|| {
                setup.provider.set(member("others"));
                setup.session().unwrap();
            },
            401,
        ),
    ];
    rule("ops", "owner", "a");
    for (number, (change, status)) in changes.into_iter().enumerate() {
        let first = give(("cookie", &setup.session().unwrap().0));
        let second = give(("authorization", &first));
        change();
        rule("ops", "owner", "a");
        assert_eq!(
            [first, second].map(|token| api.call("GET", "/jobs", &[("authorization", &token)], None).status),
            [status; 2],
            "{number}"
        );
    }
}
