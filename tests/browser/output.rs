//! Tests of the output page, during a run and afterwards.

use serde_json::json;

use crate::browser::Browser;
use crate::server::{Place, eventually};

#[test]
#[ignore = "needs Chromium"]
fn a_run_is_started_and_watched_until_its_end() {
    let place = Place::new();
    let server = place.start();
    let gate = place.path("gate");
    let command = format!(
        "printf '\\033[1;32mstarted\\033[0m\\n'; echo careful >&2; until [ -e {0} ]; do sleep 0.1; done; seq 1 700; printf '\\r\\nlast words\\n'",
        gate.display()
    );
    server.api().create_manual("watched", &command);
    let browser = Browser::open(server.address());
    browser.go("/ui/jobs/1");
    browser.press("Run now");
    browser.until("document.querySelector('#L1 .a1.a32')?.textContent === 'started'");
    browser.until("document.querySelector('#L2.err')?.textContent === '2careful'");
    browser.sees("Running");
    // The selection stays while new lines arrive.
    browser.eval("getSelection().selectAllChildren(document.querySelector('#L2'))");
    std::fs::write(gate, "").unwrap();
    browser.sees("last words");
    browser.sees("Succeeded");
    browser.until("document.querySelector('#L703') && !document.querySelector('#L100')");
    assert_eq!(browser.eval("L703.offsetHeight === L702.offsetHeight"), true, "an empty line is as high as the others");
    browser.until("document.querySelector('.switch').hidden");
}

#[test]
#[ignore = "needs Chromium"]
fn a_long_output_is_read_in_pieces_and_every_line_of_it_is_reached() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let mib = std::env::var("CHRONO_FLOW_OUTPUT_MIB").map_or(3, |text| text.parse::<u32>().unwrap());
    assert!((2..=64).contains(&mib), "CHRONO_FLOW_OUTPUT_MIB must be 2 to 64");
    // Each line has 16 bytes.
    let lines = (mib << 20) / 16;
    let job = api.create(json!({"name": "long", "command": format!("seq -f 'line %010.0f' 1 {lines}"), "max_output_bytes": 64 << 20}));
    let run = api.run_now(&job, None);
    let id = run["id"].as_str().unwrap();
    api.wait_ended(id);
    eventually("it is recorded", || api.output(id).ends_with(&format!("line {lines:010}\n")).then_some(()));
    let browser = Browser::open(server.address());
    browser.go(&format!("/ui/runs/{id}"));
    // Scrolling loads more lines, and the page stays small.
    browser.until("(scrollTo(0, document.body.scrollHeight), document.querySelector('#L5000'))");
    browser.until("document.querySelectorAll('.sheets li').length <= 3500 && !document.querySelector('#L1')");
    browser.until("(scrollTo(0, 0), document.querySelector('#L1'))");
    // Links to a line, to the end, and to a text.
    browser.eval("void (location.hash = '#L123456')");
    browser.until("document.querySelector('#L123456')?.matches(':target')");
    browser.press("To the end");
    browser.until(&format!("document.querySelector('#L{lines}')"));
    browser.fill("[name=find]", "LINE 0000077777\u{e007}");
    browser.sees("1 of 1");
    browser.until("document.querySelector('#L77777.now mark')");
}

#[test]
#[ignore = "needs Chromium"]
fn a_hidden_tab_closes_the_stream_and_catches_up_when_it_is_shown() {
    let place = Place::new();
    let server = place.start();
    let browser = Browser::open(server.address());
    let (api, gate) = (server.api(), place.path("gate"));
    let job = api.create_manual("watched", &format!("echo one; until [ -e {} ]; do sleep 0.1; done; echo two", gate.display()));
    let run = api.run_now(&job, None);
    let id = run["id"].as_str().unwrap();
    let spy = "window.EventSource = class extends EventSource { constructor(url) { super(url); window.lastStream = this } }";
    browser.devtools("Page.addScriptToEvaluateOnNewDocument", &json!({"source": spy}));
    // WebDriver keeps its tab visible, so the test only tells the page that it is hidden.
    let hide = |is_hidden: bool| {
        browser.eval(&format!("void Object.defineProperty(document, 'hidden', {{ value: {is_hidden}, configurable: true }})"));
        browser.eval("document.dispatchEvent(new Event('visibilitychange'))");
    };
    browser.go(&format!("/ui/runs/{id}"));
    browser.until("document.querySelector('#L1') && window.lastStream?.readyState === EventSource.OPEN");
    hide(true);
    browser.until("lastStream.readyState === EventSource.CLOSED");
    std::fs::write(gate, "").unwrap();
    api.wait_ended(id);
    hide(false);
    browser.until("document.querySelector('#L2')?.textContent === '2two'");
}
