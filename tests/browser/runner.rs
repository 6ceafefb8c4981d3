//! A colleague who may start one job, and has only a phone.

use std::fs;

use serde_json::json;

use crate::browser::Browser;
use crate::everybody::{AXE, shoot};
use crate::server::Place;

const JOB: &str = r#"
name: support/purge
description: Deletes the files of **one customer**. Try a dry run first.
command: |
  echo "purging $CUSTOMER in $REGION before $BEFORE, dry: $DRY_RUN"
  until test -e go; do sleep 0.1; done; echo "$FILES_MAX files are gone"
parameters:
  CUSTOMER: {required: true, pattern: "c-[0-9]+", description: "The number in the ticket, such as c-1042."}
  REGION: {required: true, choices: [eu, us]}
  BEFORE: {type: date, description: Newer files stay.}
  FILES_MAX: {type: integer, default: "100"}
  DRY_RUN: {type: boolean, default: "true"}
"#;

fn inspect(browser: &Browser, name: &str) {
    assert_eq!(browser.eval("document.documentElement.scrollWidth <= innerWidth && innerWidth"), 390, "{name}");
    browser.eval(&format!("(() => {{ {} }}).call(window)", fs::read_to_string(AXE).expect("run scripts/install-test-tools")));
    assert_eq!(browser.eval_later("return (await axe.run()).violations.map(rule => rule.id + rule.nodes[0].html)"), json!([]), "{name}");
    shoot(browser, std::env::var("CHRONO_FLOW_SHOTS").ok().as_deref(), name);
}

#[test]
#[ignore = "needs Chromium and the Python tools"]
fn a_runner_signs_in_on_a_phone_fills_the_form_and_watches_the_output() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create_manual("support/neighbour", "true");
    let job = api.create(serde_saphyr::from_str(JOB).unwrap());
    let token = json!({"name": "sam", "grants": [{"role": "runner", "job": job["id"]}]});
    let token = api.call("POST", "/tokens", &[], Some(&token.to_string())).expect(201);

    let mut browser = Browser::open(server.address());
    browser.expect("401");
    browser.expect("422");
    browser.resize(390, 844);
    // A request with a proxy header needs a token, even from this machine.
    browser.devtools("Network.enable", &json!({}));
    browser.devtools("Network.setExtraHTTPHeaders", &json!({"headers": {"X-Forwarded-For": "192.0.2.7"}}));
    browser.go("/ui/");
    browser.fill("[name=token]", token["token"].as_str().unwrap());
    browser.press("Sign in");
    browser.sees("Try a dry run first");
    assert!(!browser.text().contains("neighbour"));
    browser.click("article .primary");
    browser.sees("The number in the ticket");
    let controls = browser.eval("[...document.querySelectorAll('[name^=value]')].map(it => `${it.name.slice(6)} ${it.type}`)");
    assert_eq!(controls, json!(["CUSTOMER text", "REGION select-one", "BEFORE date", "FILES_MAX number", "DRY_RUN select-one"]));
    assert_eq!(browser.eval("getComputedStyle(document.querySelector('[name^=value]')).fontSize"), "16px", "iOS would zoom in");

    browser.fill("[name='value.CUSTOMER']", "all of them");
    browser.fill("[name='value.FILES_MAX']", "7");
    browser.eval("document.querySelector('[type=date]').value = '2027-01-31'");
    browser.click("option[value=false]");
    browser.press("Run now");
    browser.sees("CUSTOMER does not take the text all of them");
    browser.sees("REGION needs a value");
    assert!(api.runs().is_empty());
    inspect(&browser, "runner-form");

    browser.fill("[name='value.CUSTOMER']", "c-1042");
    browser.click("option[value=us]");
    browser.eval("void (window.send = fetch, window.gate = Promise.withResolvers())");
    browser.eval("void (window.fetch = (...all) => gate.promise.then(() => send(...all)))");
    browser.press("Run now");
    browser.until("getComputedStyle(document.querySelector('form .primary'), '::after').content.includes('Starting')");
    browser.eval("gate.resolve()");
    browser.sees("purging c-1042 in us before 2027-01-31, dry: false");
    fs::write(place.path("go"), "").unwrap();
    browser.sees("7 files are gone");
    browser.sees("Start a new run…");
    assert!(!browser.text().contains("Run the job now"), "one tap starts nothing");
    inspect(&browser, "runner-output");
    browser.go("/ui/");
    browser.sees("CUSTOMER=c-1042");
    inspect(&browser, "runner-jobs");
}
