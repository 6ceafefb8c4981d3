//! Tests with identities from an identity provider, and with forged ones. The provider is real, in a separate process.

use std::time::{Duration, Instant};

use chrono_flow_http::Settings;
use chrono_flow_http::oidc;
use chrono_flow_model::RunState;
use serde_json::{Value, json};

use crate::client::Response;
use crate::engine::run;
use crate::provider::Provider;
use crate::server::{JSON, TestServer};
use crate::wait::eventually;

const PASSED_ON: &str = "x-forwarded-for: 192.0.2.7";
const FORM: &str = "content-type: application/x-www-form-urlencoded";

fn start() -> (Provider, TestServer) {
    let provider = Provider::start();
    let server = TestServer::with(settings(&provider));
    server.create("billing/x", json!({}));
    server.create("web/x", json!({}));
    (provider, server)
}

fn settings(provider: &Provider) -> Settings {
    let oidc = oidc::Settings {
        issuer: Some(provider.issuer.clone()),
        name: Some("Kranich SSO".into()),
        client_id: Some("cflow".into()),
        client_secret_file: Some(provider.secret_file.clone()),
        audience: Some("chrono-flow".into()),
        groups_claim: "groups".into(),
        ..oidc::Settings::default()
    };
    Settings { oidc, ..Settings::default() }
}

fn rule(server: &TestServer, name: &str, rule: Value) {
    let answer = server.send_json("PUT", &format!("/access/{name}"), &rule);
    let (status, text) = (answer.status, answer.text());
    assert_eq!(status, 200, "{text}");
}

/// Begins a sign-in. Returns the address of the provider, and the cookie.
fn leave(server: &TestServer, referer: &str) -> (String, String) {
    let origin = format!("origin: http://{}", server.address);
    let answer = server.send("POST", "/ui/sign-in/provider", &[PASSED_ON, FORM, &origin, &format!("referer: {referer}")], "x=y");
    assert_eq!(answer.status, 200);
    let cookie = answer.header("set-cookie").unwrap().to_owned();
    assert!(cookie.starts_with("cflow-sign-in=") && cookie.ends_with("Max-Age=600; HttpOnly; SameSite=Lax"), "{cookie}");
    (answer.header("refresh").unwrap().strip_prefix("0;url=").unwrap().to_owned(), cookie_of(&cookie))
}

fn cookie_of(set: &str) -> String {
    format!("cookie: {}", set.split(';').next().unwrap())
}

/// The browser returns from the provider.
fn come_back(server: &TestServer, address: &str, cookie: &str) -> Response {
    let path = &address[address.find("/ui/").unwrap()..];
    server.send("GET", path, &[PASSED_ON, cookie], "")
}

/// The cookie header of a session, if there is one.
fn session(answer: &Response) -> Option<String> {
    let mut cookies = answer.headers.iter().filter(|(name, value)| name == "set-cookie" && value.starts_with("cflow="));
    cookies.next().map(|(_, value)| cookie_of(value))
}

fn sign_in(provider: &Provider, server: &TestServer, who: &str) -> Response {
    let (address, cookie) = leave(server, "http://x/ui/jobs?folder=billing");
    come_back(server, &provider.let_in(&address, who), &cookie)
}

#[test]
#[ignore = "needs the Python tools"]
fn a_person_has_the_rights_of_their_groups_until_they_are_signed_out() {
    let (provider, server) = start();
    assert!(server.send("GET", "/ui/", &[PASSED_ON], "").text().contains("Sign in with Kranich SSO"));
    provider.user("alice", &json!({"email": "alice@kranich.example", "groups": ["billing-team", "all"]}));

    let refused = sign_in(&provider, &server, "alice");
    assert_eq!((refused.status, session(&refused)), (403, None));
    let page = refused.text();
    assert!(page.contains("no access rule is for alice@kranich.example, with the groups billing-team, all"), "{page}");

    rule(&server, "billing", json!({"group": "billing-team", "grants": [{"role": "editor", "folder": "billing/"}]}));
    rule(&server, "others", json!({"group": "web-team", "grants": [{"role": "admin"}]}));
    let answer = sign_in(&provider, &server, "alice");
    assert_eq!((answer.status, answer.header("refresh")), (200, Some("0;url=/ui/jobs?folder=billing")));
    let session = session(&answer).unwrap();
    let who = server.send("GET", "/whoami", &[PASSED_ON, &session], "").json();
    assert_eq!((&who["name"], &who["grants"]), (&json!("alice@kranich.example"), &json!([{"role": "editor", "folder": "billing"}])));
    let jobs = server.send("GET", "/jobs", &[PASSED_ON, &session], "").json();
    assert_eq!(jobs.as_array().unwrap().len(), 1, "{jobs}");

    let listed = server.get("/tokens").json()[0].clone();
    assert_eq!((&listed["name"], &listed["subject"]), (&json!("alice@kranich.example"), &json!(format!("{} alice", provider.issuer))));
    let live = run(1, 1, RunState::Running);
    server.engine.state().live.insert(live.id, live.clone());
    let mut stream = server.send("GET", &format!("/runs/{}/output?follow=true", live.id), &[PASSED_ON, &session], "");
    assert_eq!(stream.status, 200);
    let started = Instant::now();
    assert_eq!(server.send("DELETE", "/sessions/alice@kranich.example", &[], "").status, 204);
    assert!(stream.is_cut_off(), "it is cut off");
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    assert_eq!(server.send("GET", "/jobs", &[PASSED_ON, &session], "").status, 401);
    assert_eq!(server.send("DELETE", "/sessions/alice@kranich.example", &[], "").problem().1, "no_such_session");
}

#[test]
#[ignore = "needs the Python tools"]
fn a_sign_in_is_for_one_browser_once() {
    let (provider, server) = start();
    rule(&server, "a", json!({"person": "alice", "grants": [{"role": "viewer"}]}));
    let (address, cookie) = leave(&server, "http://x/ui/");
    let back = provider.let_in(&address, "alice");
    let (_, other) = leave(&server, "http://x/ui/");
    for (why, cookie) in [("no cookie", PASSED_ON), ("another browser", &other), ("nonsense", "cookie: cflow-sign-in=x.y.z")] {
        let answer = come_back(&server, &back, cookie);
        assert_eq!((answer.status, session(&answer)), (400, None), "{why}");
    }
    // Additional parameters from the provider are accepted.
    let good = come_back(&server, &format!("{back}&session_state=1&iss=x&unheard_of=1"), &cookie);
    assert!(good.status == 200 && session(&good).is_some());
    let again = come_back(&server, &back, &cookie);
    assert_eq!((again.status, session(&again)), (403, None));
    assert!(again.text().contains("this sign-in has already been used"));

    // Finishes a sign-in that another server began. Refuses the code of another sign-in.
    let second = TestServer::with(settings(&provider));
    rule(&second, "a", json!({"person": "alice", "grants": [{"role": "viewer"}]}));
    let (address, cookie) = leave(&server, "http://x/ui/");
    let back = provider.let_in(&address, "alice");
    let (address, other) = leave(&server, "http://x/ui/");
    let stolen = back.split("code=").nth(1).unwrap().split('&').next().unwrap();
    let own = provider.let_in(&address, "bob");
    let code = own.split("code=").nth(1).unwrap().split('&').next().unwrap();
    let mixed = come_back(&second, &own.replace(code, stolen), &other);
    assert_eq!((mixed.status, session(&mixed)), (403, None));
    assert!(mixed.text().contains("invalid_grant"));
    assert!(session(&come_back(&second, &back, &cookie)).is_some());
}

#[test]
#[ignore = "needs the Python tools"]
fn id_tokens_for_other_servers_are_refused() {
    let (provider, server) = start();
    rule(&server, "a", json!({"person": "alice", "grants": [{"role": "viewer"}]}));
    let now = jiff::Timestamp::now().as_second();
    for (claims, says) in [
        (json!({"nonce": "another"}), "belongs to another sign-in"),
        (json!({"aud": "another"}), "`aud` must be `cflow`"),
        (json!({"aud": ["cflow", "another"], "azp": "another"}), "for another client (`azp`)"),
        (json!({"iss": "http://another.example"}), "from another issuer"),
        (json!({"exp": now - 60}), "has expired"),
        (json!({"nbf": now + 600}), "is not valid yet"),
        (json!({"exp": null}), "has no valid expiry (`exp`)"),
    ] {
        provider.user("alice", &claims);
        let answer = sign_in(&provider, &server, "alice");
        assert_eq!((answer.status, session(&answer)), (403, None), "{claims}");
        let page = answer.text();
        assert!(page.contains(says), "{claims}: {page}");
    }
    let (address, cookie) = leave(&server, "http://x/ui/");
    let denied = format!(
        "{}?error=access_denied&state={}",
        "http://x/ui/sign-in/back",
        address.split("state=").nth(1).unwrap().split('&').next().unwrap()
    );
    assert!(come_back(&server, &denied, &cookie).text().contains("has refused your sign-in: access_denied"));
}

#[test]
#[ignore = "needs the Python tools"]
fn sign_in_never_redirects_to_another_site() {
    let (provider, server) = start();
    rule(&server, "a", json!({"person": "alice", "grants": [{"role": "viewer"}]}));
    for referer in ["http://evil.example/", "http://x//evil.example/ui/", "http://x/ui/sign-in", "javascript:alert(1)", ""] {
        let (address, cookie) = leave(&server, referer);
        let answer = come_back(&server, &provider.let_in(&address, "alice"), &cookie);
        assert_eq!(answer.header("refresh"), Some("0;url=/ui/"), "{referer}");
    }
}

#[test]
#[ignore = "needs the Python tools"]
fn an_identity_whose_name_is_cut_off_does_not_pass_for_the_user_of_the_server() {
    let (provider, server) = start();
    rule(&server, "all", json!({"claims": {"aud": "chrono-flow"}, "grants": [{"role": "admin"}]}));
    let bearer = format!("authorization: Bearer {}", provider.sign("rs256", json!({"sub": format!("{:100}", "local")})));
    let made = server.send("POST", "/tokens", &[&bearer, JSON], r#"{"name": "n", "grants": [{"role": "admin"}]}"#).json();
    let name = json!(format!("identity at {} (local)", provider.issuer.trim_start_matches("http://")));
    assert_eq!((&made["made_by"], &made["makers"][0]), (&name, &name));
}

#[test]
#[ignore = "needs the Python tools"]
fn a_program_may_do_what_its_id_token_and_the_rules_say() {
    let (provider, server) = start();
    let began = Instant::now();
    let bearer = |by: &str, claims: Value| format!("authorization: Bearer {}", provider.sign(by, claims));
    let main = json!({"repository": "kranich/billing", "ref": "refs/heads/main"});
    let with = |more: Value| {
        let mut claims = main.clone();
        claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        claims
    };
    assert_eq!(server.send("GET", "/jobs", &[&bearer("rs256", main.clone())], "").problem().1, "forbidden");
    rule(&server, "ci", json!({"claims": main, "grants": [{"role": "operator", "folder": "billing"}]}));
    let good = bearer("rs256", main.clone());
    let who = server.send("GET", "/whoami", &[&good], "").json();
    assert!(who["name"].as_str().unwrap().starts_with("repo:kranich/billing@localhost"), "{who}");
    assert_eq!(server.send("POST", "/jobs/1/run", &[&good], "").status, 202);
    assert_eq!(server.send("POST", "/jobs/2/run", &[&good], "").status, 404);
    assert_eq!(server.send("POST", "/tokens", &[&good, JSON], r#"{"name":"x","grants":[{"role":"viewer"}]}"#).status, 403);

    let now = jiff::Timestamp::now().as_second();
    let signature = good.rsplit_once('.').unwrap().1;
    let changed = bearer("rs256", with(json!({"sub": "other"})));
    for (why, header) in [
        ("another audience", bearer("rs256", with(json!({"aud": "cflow"})))),
        ("no audience", bearer("rs256", with(json!({"aud": null})))),
        ("expired", bearer("rs256", with(json!({"exp": now - 60})))),
        ("expires never", bearer("rs256", with(json!({"exp": "never"})))),
        ("an unknown issuer", bearer("rs256", with(json!({"iss": "http://evil.example"})))),
        ("an unknown key", bearer("stranger", main.clone())),
        ("no signature", bearer("none", main.clone())),
        ("the public key as a secret", bearer("hs256", main.clone())),
        ("another token's signature", format!("{}.{signature}", changed.rsplit_once('.').unwrap().0)),
        ("nonsense", "authorization: Bearer a.b.c".into()),
    ] {
        let (status, code, _) = server.send("GET", "/jobs", &[&header], "").problem();
        assert_eq!((status, code.as_str()), (401, "invalid_token"), "{why}");
    }
    let other = with(json!({"ref": "refs/heads/evil"}));
    assert_eq!(server.send("GET", "/jobs", &[&bearer("rs256", other)], "").problem().1, "forbidden");
    let looks_max = 2 + began.elapsed().as_secs() / 5;
    assert!(provider.looks() <= looks_max, "strangers make the server ask the provider {} times", provider.looks());

    // Deleting a rule ends the streams that it allowed.
    let live = run(1, 1, RunState::Running);
    server.engine.state().live.insert(live.id, live.clone());
    let mut stream = server.send("GET", &format!("/runs/{}/output?follow=true", live.id), &[&good], "");
    assert_eq!(server.send("DELETE", "/access/ci", &[], "").status, 204);
    assert!(stream.is_cut_off(), "it is cut off");
}

#[test]
#[ignore = "needs the Python tools"]
fn new_provider_keys_are_fetched_and_a_provider_outage_blocks_nobody_else() {
    let (mut provider, server) = start();
    rule(&server, "a", json!({"person": "alice", "grants": [{"role": "viewer"}]}));
    let session = session(&sign_in(&provider, &server, "alice")).unwrap();
    let token = format!("authorization: Bearer {}", provider.sign("rs256", json!({"sub": "alice"})));
    let status = |header: &str| server.send("GET", "/jobs", &[PASSED_ON, header], "").status;
    assert_eq!(status(&token), 200);
    provider.rotate();
    let newer = format!("authorization: Bearer {}", provider.sign("rs256", json!({"sub": "alice"})));
    eventually("the new key is found", || (status(&newer) == 200).then_some(()));
    assert_eq!(status(&token), 401, "the old key counts no more");

    provider.stop();
    let made = server.send_json("POST", "/tokens", &json!({"name": "t", "grants": [{"role": "viewer"}]})).json();
    assert_eq!((status(&session), status(&newer)), (200, 200));
    assert_eq!(status(&format!("authorization: Bearer {}", made["token"].as_str().unwrap())), 200);
    eventually("the page says that the provider is away", || {
        server.send("GET", "/ui/sign-in", &[PASSED_ON], "").text().contains("Kranich SSO is unreachable").then_some(())
    });
    let origin = format!("origin: http://{}", server.address);
    let refused = server.send("POST", "/ui/sign-in/provider", &[PASSED_ON, FORM, &origin], "x=y");
    assert_eq!(refused.status, 503);
    assert!(refused.text().contains("sign in with a token"));
}

#[test]
fn a_rule_is_checked_field_by_field() {
    let server = TestServer::start();
    let grants = json!([{"role": "viewer"}]);
    for (rule, code, field) in [
        (json!({"group": "a"}), "missing_field", "grants"),
        (json!({"grants": grants}), "missing_field", "group"),
        (json!({"gruop": "a", "grants": grants}), "unknown_field", "gruop"),
        (json!({"group": "a", "grants": [{"role": "boss"}]}), "invalid_value", "grants[0].role"),
        (json!({"group": "a", "grants": [{"role": "admin", "folder": "a"}]}), "invalid_value", "grants.0.folder"),
        (json!({"claims": {"repository": [1]}, "grants": grants}), "invalid_value", "claims.repository"),
        (json!({"group": "a", "issuer": "http://ci.example", "grants": grants}), "invalid_value", "issuer"),
        (json!({"group": "a", "name": "other", "grants": grants}), "invalid_value", "name"),
    ] {
        assert_eq!(server.send_json("PUT", "/access/x", &rule).problem(), (422, code.into(), field.into()), "{rule}");
    }
    let kept =
        json!({"name": "a/b", "group": "a", "person": null, "claims": {}, "issuer": null, "grants": [{"role": "viewer", "folder": null}]});
    assert_eq!(server.send_json("PUT", "/access/a%2Fb", &kept).json(), kept);
    assert_eq!(server.get("/access").json(), json!([kept]));
    assert_eq!(server.get("/access/a%2Fb").json(), kept);
    assert_eq!((server.send("DELETE", "/access/a%2Fb", &[], "").status, server.get("/access").json()), (204, json!([])));
}

#[test]
fn the_page_of_a_folder_grants_access_and_takes_it_away() {
    let server = TestServer::start();
    let origin = format!("origin: http://{}", server.address);
    let post = |form: &str| server.send("POST", "/ui/access", &[FORM, &origin, "referer: http://x/ui/access?folder=a"], form);
    assert_eq!(post("kind=group&who=ops&role=viewer&folder=a").status, 303);
    assert_eq!(post("kind=group&who=ops&role=editor&folder=a%2Fb%2F").status, 303);
    assert_eq!(post("kind=person&who=bob%40x&role=admin&folder=").status, 303);
    assert_eq!((post("kind=group&who=&role=viewer").status, post("kind=group&who=a&role=admin&folder=a").status), (422, 422));
    let page = |folder: &str| server.get(&format!("/ui/access?folder={folder}")).text();
    assert!(page("a").contains("viewer on a, editor on a/b") && page("a").contains("bob@x"));
    assert!(!page("b").contains("viewer on a") && page("b").contains("bob@x"));
    assert_eq!(post("delete=group+ops").status, 303);
    assert!(!page("a").contains("viewer on a"));
}
