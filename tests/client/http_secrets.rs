//! A request with secrets is the same job by flags, `apply`, `export` and the form.

use serde_json::json;

use crate::server::Place;
use crate::shell::Shell;

const URL: &str = r#"{"secret":"hook"}"#;

#[test]
fn every_way_to_write_a_job_takes_secrets_in_a_request() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    let request = |name: &str| api.get(&format!("/jobs/by-name/{name}")).expect(200)["http"].clone();

    let flags = ["--http-url", URL, "--http-method", "POST", "--http-header", r#"A={"secret":"token"}"#, "--http-body-secret", "payload"];
    shell.ok(&[&["job", "create", "flags"], &flags[..]].concat());
    let expected = request("flags");
    let secrets = [&expected["url"], &expected["headers"]["A"], &expected["body"]].map(|part| part["secret"].clone());
    assert_eq!(secrets, ["hook", "token", "payload"]);

    let id = api.get("/jobs/by-name/flags").json()["id"].clone();
    let page = api.get(&format!("/ui/jobs/{id}/edit")).text;
    assert!(page.contains("name=\"http.url\" value=\"hook\""), "{page}");
    let fields = [("name", "form"), ("http.url", URL), ("http.method", "POST"), ("http.body", r#"{"secret": "payload"}"#)];
    let origin = format!("http://{}", server.address());
    let browser = [("origin", origin.as_str()), ("content-type", "application/x-www-form-urlencoded")];
    let mut form = form_urlencoded::Serializer::new(String::new());
    api.form("/ui/save", &browser, &form.extend_pairs(fields).append_pair("http.headers", r#"A={"secret":"token"}"#).finish());
    assert_eq!(request("form"), expected);

    shell.ok(&["job", "create", "file", "--http-url", "http://alice:HIDDEN@a.example", "--http-method", "POST", "--http-body", URL]);
    assert_eq!(request("file")["body"], json!(URL), "a body that looks like a secret stays text");
    let file = "{name: file, http: {url: {secret: hook}, method: POST, headers: {A: {secret: token}}, body: {secret: payload}}}";
    let plan = shell.run_with_input(&["apply", "-f", "-"], file);
    assert!(plan.out.contains(&format!("\"http://***@a.example\" -> {URL}")), "{}{}", plan.out, plan.err);
    assert_eq!(request("file"), expected);
    let again = shell.run_with_input(&["apply", "-f", "-", "--dry-run", "--detailed-exit-code"], &shell.ok(&["export"]));
    assert_eq!(again.code, 0, "{}{}", again.out, again.err);

    let near = [
        "job",
        "create",
        "near",
        "--http-url",
        "http://a",
        "--http-method",
        "POST",
        "--http-body",
        URL,
        "--http-header",
        "A=Bearer {secret: b}",
    ];
    let said = shell.run(&near).err;
    assert!(said.contains("The header `A` is sent as text") && said.contains("--http-body-secret"), "{said}");

    let unquoted = shell.run_with_input(&["apply", "-f", "-"], "{name: b, http: {url: 'http://a', method: POST, body: {day: 1}}}");
    assert!(unquoted.err.contains("`http.body`: found an object; allowed: text"), "{}", unquoted.err);
    assert!(shell.fails(1, &["job", "create", "c", "--http-url", "http://a", "--http-body-secret", "payload"]).contains("http.method"));
}
