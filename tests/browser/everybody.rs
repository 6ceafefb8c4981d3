//! Tests every page: accessibility rules (axe-core) in both themes, phones, and hostile names.
//!
//! `CHRONO_FLOW_SHOTS=FOLDER` saves screenshots of every page, wide and narrow, light and dark.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::api::Api;
use crate::browser::Browser;
use crate::flows;
use crate::occurrences::Night;
use crate::server::{Place, eventually};

/// `scripts/install-test-tools` installs it there.
pub const AXE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/python/axe.min.js");
const WIDE: u32 = 1440;
const NARROW: u32 = 390;
/// The minimum width that a page must support.
const NARROWEST: u32 = 360;

/// A menu beyond the left edge does not widen the page.
const MENUS_OFF_SCREEN: &str = "[...document.querySelectorAll('details.menu')].filter(menu => {
    menu.open = true
    const { left, right } = menu.querySelector('div').getBoundingClientRect()
    menu.open = false
    return left < 0 || right > innerWidth
}).map(menu => menu.innerText)";
const LENGTHEN_NAMES: &str =
    "document.querySelectorAll('main :is(h1:not(.brand), h2, bdi, p code, .say code, .actions :is(button, .button):not(.quiet))')
    .forEach(one => one.append('_name'.repeat(12)))";

/// Pages have their longest labels if the day of a job is not that of the reader, who has UTC.
fn zone_of_another_day() -> &'static str {
    if jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::UTC).hour() < 11 { "Etc/GMT+12" } else { "Etc/GMT-14" }
}

/// A server with typical data, and the addresses of all pages.
fn pages(api: &Api) -> Vec<(&'static str, String)> {
    let every = |name: &str, command: &str, more: Value| {
        let mut job = json!({"name": name, "schedule": "* * * * * *", "command": command});
        job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        api.create(job)
    };
    let coloured = "printf '\\033[1mBackup\\033[0m of \\033[36mshop\\033[0m\\n'; echo 'warning: 3 rows are too long' >&2; \
                    printf '\\033[32mok\\033[0m  customers\\n\\033[41mfailed\\033[0m \\033[7;31m orders \\033[0m\\n\\033[90mbye\\033[0m\\n'; exit 2";
    let failing = every("shop/database/backup", coloured, json!({"time_zone": zone_of_another_day(), "labels": {"team": "ops"}}));
    every("shop/orders/fetch", "sleep 30", json!({"overlap": "skip"}));
    every("shop/orders/sync", "true", json!({}));
    api.create(json!({"name": "web/report", "schedule": "30 2 * * MON-FRI", "time_zone": "Europe/Berlin", "command": "make report", "parameters": {"DAY": null, "AREA": {"choices": ["eu", "us"]}}}));
    api.create(json!({"name": "web/paused", "schedule": "@hourly", "command": "true", "is_enabled": false}));
    let window = json!({"from": "2099-03-06T22:00:00Z", "until": "2099-03-09T06:00:00Z", "reason": "New database"});
    let calendar = json!({"closed": {"2099-01-01": "New Year"}, "open": ["2099-02-07"], "windows": [window], "valid_until": "2099-11-30"});
    api.call("PUT", "/calendars/de", &[], Some(&calendar.to_string())).expect(201);
    api.create(json!({"name": "pay", "schedule": "0 9 * * WED,SAT", "command": "sleep 600", "calendar": "de", "when_closed": "next"}));
    api.call("POST", "/jobs/6/backfills", &[], Some(r#"{"from": "2020-01-01", "until": "2020-02-01", "only": "all"}"#)).expect(201);
    let run = eventually("one fails", || api.runs_of(&failing).into_iter().find(|run| run.state == "failed"));
    eventually("one is skipped", || api.runs().into_iter().find(|run| run.state == "skipped"));
    let running = eventually("one runs", || api.runs().into_iter().find(|run| run.state == "running"));
    api.patch(&failing, json!({"command": "echo 'Nothing to do'; exit 2", "schedule": "*/5 * * * *"}));
    api.create_manual("etl/deploy", "true");
    api.call("PUT", "/hooks/etl/push", &[], Some(r#"{"job": "etl/deploy", "when": {"/ref": "refs/heads/main"}}"#)).expect(201);
    api.call("POST", "/hooks/etl/push", &[], None).expect(401);
    api.call("PUT", "/secrets/etl/db", &[], Some(r#"{"value": "correct-horse"}"#)).expect(201);
    api.call("PUT", "/locks/warehouse", &[], Some("{}")).expect(201);
    let root = api.create_manual("etl/extract", "true");
    api.create(json!({"name": "etl/split", "after": ["etl/extract"], "command": "exit $CHRONO_FLOW_SHARD", "fan_out": {"shards": 2}}));
    let after = json!(["etl/extract", {"job": "etl/split", "on": "done"}]);
    let load =
        api.create(json!({"name": "etl/load", "after": after, "command": "sleep 600", "locks": ["warehouse"], "fan_out": {"shards": 3}}));
    api.create(json!({"name": format!("etl/{}", "report".repeat(20)), "after": ["etl/load"], "command": "true"}));
    let flow = flows::start(api, &root);
    let fan_out = eventually("it fans out", || api.runs_of(&load).into_iter().find(|run| run.trigger == "after"));
    api.call("PATCH", "/folders/shop", &[], Some(r#"{"policy": {"runs_max": 20, "jobs_max": 3}}"#)).expect(200);
    api.call("PATCH", "/folders/shop%2Fnew", &[], Some(r#"{"policy": {"workers": {"team": "shop"}, "priority_max": 0}}"#)).expect(200);
    let timed =
        api.create(json!({"name": "web/remind", "command": "false", "parameters": {"ORDER": {"type": "integer", "required": true}}}));
    let set_timer = |key: &str, at: &str| {
        let timer = json!({"at": at, "parameters": {"ORDER": 4711}}).to_string();
        api.call("PUT", &format!("/jobs/{}/timers/{key}", timed["id"]), &[], Some(&timer)).expect(201);
    };
    set_timer("order-4710", "now");
    eventually("the timer fails", || api.runs_of(&timed).into_iter().find(|run| run.state == "failed"));
    api.patch(&timed, json!({"is_enabled": false}));
    set_timer("order-4711", "2m ago");
    set_timer(&"order".repeat(40), "in 3d");
    let night = Night::fails(api);
    vec![
        ("overview", "/ui/".into()),
        ("failed-root", format!("/ui/jobs/{}", night.root["id"])),
        ("selecting", format!("/ui/jobs/{}?select=true", night.root["id"])),
        ("repair", night.page("/repair")),
        ("failed-step", night.page("")),
        ("again", night.page("/repair?again=true")),
        ("repair-all", format!("/ui/jobs/{}/repair?all=true&since=7d", timed["id"])),
        ("start-while-undone", format!("/ui/jobs/{}/run", night.root["id"])),
        ("mark-done", night.page("/mark-done")),
        ("jobs", "/ui/jobs".into()),
        ("folder", "/ui/jobs?folder=shop".into()),
        ("job", "/ui/jobs/1".into()),
        ("definition", "/ui/jobs/1/definition".into()),
        ("timers", format!("/ui/jobs/{}/timers", timed["id"])),
        ("changes", "/ui/jobs/1/changes".into()),
        ("edit", "/ui/jobs/4/edit".into()),
        ("new", "/ui/new".into()),
        ("start", "/ui/jobs/4/run".into()),
        ("yaml", "/ui/jobs/4/edit?view=yaml".into()),
        ("policy", "/ui/policy?folder=shop/new".into()),
        ("folder-notifications", "/ui/folder?folder=billing".into()),
        ("delete", "/ui/jobs/1/delete".into()),
        ("import", "/ui/import".into()),
        ("export", "/ui/export".into()),
        ("runs", "/ui/runs".into()),
        ("searched", "/ui/runs?text=o&since=1h".into()),
        ("run", format!("/ui/runs/{}", run.id)),
        ("running", format!("/ui/runs/{}", running.id)),
        ("found", format!("/ui/runs/{}?find=o", run.id)),
        ("why", format!("/ui/why?job=1&at={}", jiff::Timestamp::from_millisecond(run.at_ms).unwrap())),
        ("step", format!("/ui/jobs/{}", load["id"])),
        ("edit-step", format!("/ui/jobs/{}/edit", load["id"])),
        ("flow", format!("/ui/runs/{flow}")),
        ("fan-out", format!("/ui/runs/{}", fan_out.id)),
        ("hooks", "/ui/hooks".into()),
        ("secrets", "/ui/secrets?saved=etl/db".into()),
        ("locks", "/ui/locks".into()),
        ("lock", "/ui/locks?lock=warehouse".into()),
        ("calendars", "/ui/calendars".into()),
        ("calendar", "/ui/calendars?calendar=de&day=2099-04-12".into()),
        ("coming", "/ui/jobs/6".into()),
        ("backfill", "/ui/jobs/6/backfill?from=30d".into()),
        ("plan", "/ui/plan".into()),
        ("cluster", "/ui/cluster".into()),
        ("labels", "/ui/cluster/labels?worker=standalone".into()),
        ("invite", "/ui/cluster/invite".into()),
        ("access", "/ui/access?folder=shop".into()),
        ("tokens", "/ui/tokens".into()),
        ("targets", "/ui/targets".into()),
        ("audit", "/ui/audit".into()),
        ("sign-in", "/ui/sign-in".into()),
        ("remove", "/ui/cluster/remove?member=1".into()),
        ("nothing", "/ui/jobs/99".into()),
    ]
}

#[test]
#[ignore = "needs Chromium and the Python tools"]
fn every_page_passes_axe_in_both_themes_and_fits_a_phone() {
    let place = Place::new();
    let server = place.start();
    let mut browser = Browser::open(server.address());
    browser.expect("404");
    let axe = fs::read_to_string(AXE).expect("axe-core is missing: run scripts/install-test-tools");
    browser.resize(WIDE, 1000);
    let shots = std::env::var("CHRONO_FLOW_SHOTS").ok();
    let mut wrong = Vec::new();
    for (name, path) in std::iter::once(("empty", "/ui/".to_owned())).chain(std::iter::once_with(|| pages(&server.api())).flatten()) {
        browser.resize(WIDE, 1000);
        browser.go(&path);
        // A refresh would reset the theme and replace elements in the middle of a check.
        browser.eval("void (window.fetch = () => new Promise(() => {}))");
        browser.eval(&format!("(() => {{ {axe} }}).call(window)"));
        for theme in ["light", "dark"] {
            let found = browser.eval_later(&format!(
                "document.documentElement.dataset.theme = '{theme}';
                 const told = await axe.run();
                 return told.violations.map(rule => `${{rule.id}}: ${{rule.nodes.map(node => node.html + ' ' + node.failureSummary).join('; ')}}`)"
            ));
            if found != json!([]) {
                wrong.push(format!("{name} {theme}: {found:#}"));
            }
        }
        browser.resize(NARROWEST, 800);
        let widest = "[...document.querySelectorAll('main *')].filter(one => one.getBoundingClientRect().right > innerWidth + 1 && !one.closest('svg, .tabs, .tree, .hidden')).slice(0, 3).map(one => one.outerHTML.slice(0, 200))";
        if browser.eval("document.documentElement.scrollWidth > innerWidth") == true {
            wrong.push(format!("{name} is wider than a phone: {:#}", browser.eval(widest)));
        }
        let squeezed = "[...document.querySelectorAll('main :is(p, td, dd)')].filter(one => one.offsetWidth < 60 && one.offsetHeight > 150 && one.innerText.length > 20).map(one => one.innerText)";
        if browser.eval(squeezed) != json!([]) {
            wrong.push(format!("{name} has squeezed text on a phone: {:#}", browser.eval(squeezed)));
        }
        if browser.eval("[...document.querySelectorAll('.top nav')].some(nav => nav.scrollWidth > nav.clientWidth)") == true {
            wrong.push(format!("{name}: the navigation is clipped on a phone"));
        }
        shoot(&browser, shots.as_deref(), name);
        browser.resize(NARROWEST, 800);
        if browser.eval(MENUS_OFF_SCREEN) != json!([]) {
            wrong.push(format!("{name} has menus that leave the screen of a phone: {:#}", browser.eval(MENUS_OFF_SCREEN)));
        }
        browser.eval(LENGTHEN_NAMES);
        if browser.eval("document.documentElement.scrollWidth > innerWidth") == true {
            wrong.push(format!("{name} is wider than a phone with long names: {:#}", browser.eval(widest)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

pub fn shoot(browser: &Browser, folder: Option<&str>, name: &str) {
    let Some(folder) = folder else { return };
    for width in [WIDE, NARROW] {
        browser.resize(width, 900);
        for theme in ["light", "dark"] {
            browser.eval(&format!("void (document.documentElement.dataset.theme = '{theme}')"));
            let height = browser.eval("document.documentElement.scrollHeight").as_u64().unwrap_or(900).clamp(900, 2400);
            browser.resize(width, height as u32);
            let picture = browser.devtools("Page.captureScreenshot", &json!({}));
            let file = Path::new(folder).join(format!("{name}-{width}-{theme}.png"));
            fs::write(file, decode(picture["data"].as_str().unwrap())).unwrap();
            browser.resize(width, 900);
        }
    }
}

/// Decodes Base64.
fn decode(text: &str) -> Vec<u8> {
    let digits = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let values: Vec<u32> =
        text.bytes().filter_map(|byte| digits.iter().position(|digit| *digit == byte)).map(|value| value as u32).collect();
    let group = |four: &[u32]| {
        let bits = four.iter().enumerate().fold(0, |bits, (index, value)| bits | value << (18 - 6 * index));
        bits.to_be_bytes()[1..four.len()].to_vec()
    };
    values.chunks(4).flat_map(group).collect()
}

#[test]
#[ignore = "needs Chromium"]
fn a_malicious_name_is_shown_as_text_everywhere() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let evil = ["<img src=x onerror=alert(1)>", "a\u{202e}gpj.exe\u{2066}", "'\"><script>alert(1)</script>"];
    for (number, name) in evil.iter().enumerate() {
        let folder = if number == 2 { String::new() } else { format!("{name}/") };
        let command = format!("cat <<'END'\n{name}\nEND\nexit 1");
        let labels = json!({"team": name});
        api.create(json!({"name": format!("{folder}{name}"), "schedule": "* * * * * *", "command": command, "description": name, "labels": labels}));
    }
    api.create(json!({"name": "<img src=x>", "after": [evil[2]], "command": "true"}));
    let runs: Vec<String> = (1..=3)
        .map(|job| eventually("it fails", || api.runs_of(&json!({"id": job})).into_iter().find(|run| run.state == "failed")).id)
        .collect();
    let browser = Browser::open(server.address());
    let of_job = |job: usize| ["", "/definition", "/changes", "/edit", "/delete"].map(|tab| format!("/ui/jobs/{job}{tab}"));
    let mut paths = vec!["/ui/".to_owned(), "/ui/jobs".into(), "/ui/runs".into(), "/ui/plan".into(), "/ui/audit".into()];
    paths.extend((1..=3).flat_map(of_job));
    paths.extend((1..=3).map(|job| format!("/ui/why?job={job}")));
    paths.extend(runs.iter().map(|run| format!("/ui/runs/{run}")));
    paths.push("/ui/jobs?folder=%3Cimg%20src%3Dx%20onerror%3Dalert(1)%3E".into());
    paths.push("/ui/jobs?name=%3Cimg%20src%3Dx%20onerror%3Dalert(1)%3E".into());
    for path in paths {
        browser.go(&path);
        assert_eq!(browser.eval("document.images.length + document.querySelectorAll('body script').length"), 0, "{path}");
        // Characters that change the direction of text must affect only the name, which is separated from the rest of the page.
        let leaks = browser.eval(
            "(() => {
                const walker = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT), found = []
                while (walker.nextNode()) {
                    if (!/[\\u202e\\u2066]/.test(walker.currentNode.data)) continue
                    let element = walker.currentNode.parentElement
                    while (getComputedStyle(element).display.startsWith('inline') && getComputedStyle(element).unicodeBidi === 'normal') element = element.parentElement
                    const isApart = getComputedStyle(element).unicodeBidi !== 'normal' && element.matches('bdi, pre, .mono, li, option') || element.textContent.trim() === walker.currentNode.data.trim()
                    if (!isApart) found.push(element.outerHTML.slice(0, 300))
                }
                return found
            })()",
        );
        assert_eq!(leaks, json!([]), "{path}");
        browser.check_console();
    }
}
