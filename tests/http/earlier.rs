//! Tests with tokens and jobs that an earlier version has stored, and that this one would refuse or store differently.

use chrono_flow_interface::{JobChange, JobsApi, Requester};
use chrono_flow_model::{JobSpec, Token};
use serde_json::{Value, json};

use crate::server::{JSON, TestServer};

/// Stores a token without its makers. Returns its id and its text.
fn old_token(server: &TestServer, name: &str, made_by: &str) -> (String, String) {
    let made = server.send_json("POST", "/tokens", &json!({"name": "t", "grants": [{"role": "admin"}]})).json();
    let [id, text] = ["id", "token"].map(|field| made[field].as_str().unwrap().to_owned());
    let token = server.engine.state().token(&id).unwrap();
    server.engine.state().put_token(&id, &Token { name: name.into(), made_by: made_by.into(), makers: None, ..token });
    (id, text)
}

#[test]
fn a_stored_token_named_local_does_not_pass_for_the_user_of_the_server() {
    let server = TestServer::start();
    let (id, text) = old_token(&server, "local", "local");
    let origin = format!("origin: http://{}", server.address);
    let session =
        server.send("POST", "/ui/sign-in", &["content-type: application/x-www-form-urlencoded", &origin], &format!("token={text}"));
    let cookie = format!("cookie: {}", session.header("set-cookie").unwrap().split(';').next().unwrap());
    for (number, header) in [format!("authorization: Bearer {text}"), cookie].iter().enumerate() {
        let job = json!({"name": number.to_string(), "command": "true"}).to_string();
        let job = server.send("POST", "/jobs", &[header, &origin, JSON], &job).json();
        assert_eq!(server.get(&format!("/jobs/{}/revisions", job["id"])).json()[0]["author"], format!("token {id} (local)"));
        // A token that a session creates counts as one of the token that has signed in.
        let made = server.send("POST", "/tokens", &[header, &origin, JSON], r#"{"name": "n", "grants": [{"role": "viewer"}]}"#).json();
        assert_eq!(made["makers"][0], id);
    }
}

#[test]
fn stored_tokens_are_traced_by_the_names_of_their_makers() {
    let server = TestServer::start();
    let (first, _) = old_token(&server, "first", "alice@kranich.example");
    old_token(&server, "second", "first");
    old_token(&server, "third", "second");
    old_token(&server, "other", "local");
    let count = |query: &str| server.get(&format!("/tokens{query}")).json().as_array().map(Vec::len);
    assert_eq!(count(&format!("?made_by={first}")), Some(2));
    assert_eq!(count("?made_by="), Some(0));
    assert_eq!(server.send("DELETE", "/sessions/alice@kranich.example?cascade=true", &[], "").status, 204);
    assert_eq!(count(""), Some(1));
}

#[test]
fn a_stored_job_keeps_a_name_that_is_both_in_env_and_a_parameter() {
    let server = TestServer::start();
    let mut spec = JobSpec::new("x", "@daily", "true");
    spec.env.insert("PW".into(), chrono_flow_model::EnvValue::Secret("a".into()));
    spec.parameters.insert("PW".into(), None);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(server.engine.change(JobChange::Create(spec), Requester::default())).unwrap();
    let patch = |patch: Value| server.send_json("PATCH", "/jobs/1", &patch).status;
    assert_eq!([patch(json!({"is_enabled": false})), patch(json!({"env": {"PW": {"secret": "b"}}}))], [200, 200]);
    assert_eq!(patch(json!({"env": {"DAY": {"secret": "c"}}, "parameters": {"DAY": "2"}})), 422);
}
