//! Users who sign in at one controller are signed in at all of them.

use serde_json::json;

use crate::api::Response;
use crate::cluster::{Cluster, Options};
use crate::examples::{bash, example};
use crate::provider::Provider;
use crate::wait::eventually;

const PASSED_ON: (&str, &str) = ("x-forwarded-for", "192.0.2.7");

/// The value of a cookie in a response.
fn cookie(answer: &Response, name: &str) -> String {
    let set = answer.header("set-cookie").expect("a cookie");
    assert!(set.starts_with(&format!("{name}=")), "{set}");
    set.split(';').next().unwrap().to_owned()
}

#[test]
#[ignore = "needs PostgreSQL and the Python tools"]
fn a_sign_in_can_end_at_another_controller_and_works_only_once() {
    let provider = Provider::start();
    let controller_flags = &["--oidc-client-id", "cflow", "--oidc-issuer", "http://localhost", "--oidc-client-secret-file", "none"];
    let mut cluster = Cluster::prepare(Options { workers: 0, controller_flags, ..Options::default() });
    for id in 1..=3 {
        let controller = cluster.controller(id);
        controller.set_flag("--oidc-issuer", &provider.issuer);
        controller.set_flag("--oidc-client-secret-file", provider.secret_file.to_str().unwrap());
    }
    cluster.start_all();
    cluster.wait_leader();
    let rule = json!({"person": "alice", "grants": [{"role": "viewer"}]});
    let set = || (cluster.api().call("PUT", "/access/alice", &[], Some(&rule.to_string())).status == 200).then_some(());
    eventually("all controllers have the level for rules", set);
    // Two controllers can commit the rule while the third one is still starting.
    cluster.wait_level(3);

    let origin = format!("http://{}", cluster.http_address(1));
    let form = [PASSED_ON, ("origin", &origin), ("content-type", "application/x-www-form-urlencoded")];
    let left = cluster.api_of(1).form("/ui/sign-in/provider", &form, "x=y");
    assert_eq!(left.status, 200, "{}", left.text);
    let attempt = cookie(&left, "cflow-sign-in");
    let back = provider.let_in(left.header("refresh").unwrap().trim_start_matches("0;url="), "alice");
    let path = &back[back.find("/ui/").unwrap()..];
    let come_back = |id| cluster.api_of(id).call("GET", path, &[PASSED_ON, ("cookie", &attempt)], None);
    let came = come_back(2);
    assert_eq!(came.status, 200, "{}", came.text);
    // The response also deletes the cookie of the sign-in.
    let session = cookie(&came, "cflow");
    let seen_by = |id: u64| cluster.api_of(id).call("GET", "/whoami", &[PASSED_ON, ("cookie", &session)], None).status;
    assert_eq!([1, 2, 3].map(seen_by), [200; 3]);
    eventually("the third one knows that the sign-in was used", || (come_back(3).status == 403).then_some(()));

    let name = cluster.api_of(3).call("GET", "/whoami", &[PASSED_ON, ("cookie", &session)], None).expect(200)["name"].clone();
    let revoke = example("docs/security.md", "revoke --person").replace("alice@kranich.example", name.as_str().unwrap());
    bash(tempfile::tempdir().unwrap().path(), &format!("CHRONO_FLOW_SERVER={origin} {revoke}"));
    eventually("it is out everywhere", || ([1, 2, 3].map(seen_by) == [401; 3]).then_some(()));
}
