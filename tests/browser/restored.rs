//! The pages of a restored server say that it is on hold, until an admin resumes it.

use std::fs;

use serde_json::json;

use crate::browser::Browser;
use crate::everybody::{AXE, shoot};
use crate::examples::bash;
use crate::server::Place;

#[test]
#[ignore = "needs Chromium and the Python tools"]
fn a_banner_shows_the_hold_and_its_button_ends_it() {
    let place = Place::new();
    let original = place.start();
    let job = original.api().create_manual("report", "true");
    bash(place.as_ref(), &format!("chrono-flow --server {} backup file; chrono-flow restore file --data-dir copy", original.address()));
    let copy = place.start_in("copy");
    let browser = Browser::open(copy.address());
    browser.go("/ui/jobs");
    browser.sees("This is a restored copy");
    browser.eval(&format!("(() => {{ {} }}).call(window)", fs::read_to_string(AXE).unwrap()));
    assert_eq!(browser.eval_later("return (await axe.run('#hold')).violations.map(rule => rule.id)"), json!([]));
    shoot(&browser, std::env::var("CHRONO_FLOW_SHOTS").ok().as_deref(), "hold");
    browser.click("#hold a");
    browser.sees("Is the original stopped?");
    browser.click("main .primary");
    browser.until("location.pathname === '/ui/cluster' && !!document.querySelector('main') && !document.getElementById('hold')");
    let run = copy.api().run_now(&job, None);
    assert_eq!(copy.api().wait_ended(run["id"].as_str().unwrap()).state, "succeeded");
    browser.check_console();
}
