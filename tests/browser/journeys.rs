//! Typical tasks of users in the pages, beginning with the first job.

use serde_json::json;

use crate::browser::{Browser, ENTER, TAB};
use crate::server::{Place, eventually};

/// Refused forms also appear in the console.
const REFUSED: &str = "422";

#[test]
#[ignore = "needs Chromium"]
fn the_first_job_is_created_on_the_empty_page_and_errors_are_shown_at_their_field() {
    let place = Place::new();
    let server = place.start();
    let mut browser = Browser::open(server.address());
    browser.expect(REFUSED);
    browser.go("/");
    browser.press("New job");
    browser.fill(".edit [name=name]", "first");
    browser.fill("[name=command]", "echo hello");
    browser.fill("[name=schedule]", "0 25 * * *");
    browser.sees("Hour, column 3: found 25");
    browser.until("document.querySelector('.typed mark').textContent === '25'");
    browser.press("Save");
    browser.until("document.querySelector('[role=alert]')");
    assert_eq!(browser.eval("document.querySelector('[name=command]').value"), "echo hello");
    assert_eq!(browser.path(), "/ui/new");

    browser.fill("[name=schedule]", "30 2 * * *");
    browser.fill("[name=time_zone]", "Europe/Berlin");
    browser.sees("Every day at 02:30, Berlin time");
    browser.sees("this job runs at 03:00 and not at 02:30");
    browser.fill("[name=schedule]", "* * * * * *");
    browser.sees("Every second");
    browser.until("!document.querySelector('.typed mark')");
    browser.press("Save");
    browser.until("location.pathname === '/ui/jobs/1'");
    browser.sees("Done");
    assert_eq!(server.api().get("/jobs/1").expect(200)["time_zone"], "Europe/Berlin");
}

#[test]
#[ignore = "needs Chromium"]
fn the_shell_follows_the_first_line_of_the_script() {
    let place = Place::new();
    let server = place.start();
    let browser = Browser::open(server.address());
    let shell_is = |shell: &str| browser.until(&format!("document.querySelector('[name=shell]').value === '{shell}'"));
    browser.go("/ui/new");
    browser.fill(".edit [name=name]", "strict");
    browser.fill("[name=schedule]", "@yearly");
    browser.fill("[name=command]", "#!/bin/bash\nfalse | cat");
    shell_is("/bin/bash");
    browser.sees("pipe_hides_failure");
    browser.fill("[name=command]", "#!/bin/bash -e\nfalse\ntrue");
    shell_is("/bin/bash -e");
    browser.press("Save");
    browser.until("location.pathname === '/ui/jobs/1'");
    let api = server.api();
    let run = api.run_now(&api.get("/jobs/1").expect(200), None);
    assert_eq!(api.wait_ended(run["id"].as_str().unwrap()).state, "failed");
}

#[test]
#[ignore = "needs Chromium"]
fn a_failing_job_is_found_understood_fixed_and_seen_to_recover() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = api.create(json!({"name": "shop/backup", "schedule": "* * * * * *", "command": "echo no space left >&2; exit 7"}));
    api.create(json!({"name": "shop/fine", "schedule": "* * * * * *", "command": "true"}));
    eventually("it fails", || api.runs_of(&job).into_iter().find(|run| run.state == "failed"));
    let browser = Browser::open(server.address());
    browser.go("/ui/");
    browser.sees("Needs attention 1");
    browser.sees("exit code 7");
    browser.press("Show the output");
    browser.sees("no space left");
    browser.click("main a[href^='/ui/why']");
    browser.sees("exit code 7");
    browser.press("Show this run");
    browser.click(".crumbs a[href='/ui/jobs/1']");
    browser.press("Edit");
    browser.fill("[name=command]", "true");
    browser.press("Save");
    browser.until("location.pathname === '/ui/jobs/1'");
    browser.click(".brand");
    browser.sees("All is well");
}

#[test]
#[ignore = "needs Chromium"]
fn while_the_server_is_away_the_page_says_so_and_nothing_typed_is_lost() {
    let place = Place::new();
    let mut server = place.start();
    server.api().create_manual("old", "true");
    let mut browser = Browser::open(server.address());
    for message in ["ERR_CONNECTION_REFUSED", "ERR_CONNECTION_RESET", "ERR_EMPTY_RESPONSE", "503"] {
        browser.expect(message);
    }
    browser.go("/ui/jobs/1/edit");
    browser.fill("[name=command]", "echo typed with care");
    let address = server.address().to_owned();
    server.kill();
    browser.press("Save");
    browser.sees("The server does not respond");
    // Even a reload keeps the input, as soon as the server is back.
    let server = place.start_with(&["--http-listen", &address], &[]);
    browser.until("!document.querySelector('#away')");
    assert_eq!(browser.eval("document.querySelector('[name=command]').value"), "echo typed with care");
    browser.go("/ui/jobs/1/edit");
    browser.sees("Your earlier input is restored");
    browser.press("Save");
    browser.until("location.pathname === '/ui/jobs/1'");
    assert_eq!(server.api().get("/jobs/1").expect(200)["command"], "echo typed with care");
}

#[test]
#[ignore = "needs Chromium"]
fn everything_can_be_done_by_keyboard() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    (1..=3).for_each(|number| drop(api.create_manual(&format!("job-{number}"), "true")));
    let browser = Browser::open(server.address());
    browser.go("/ui/jobs");
    browser.keys("?");
    browser.until("document.querySelector('dialog[open]')");
    browser.keys(ENTER);
    browser.until("!document.querySelector('dialog[open]')");
    browser.keys("jjk");
    browser.keys("j");
    browser.until("document.activeElement.getAttribute('href') === '/ui/jobs/2'");
    browser.keys(ENTER);
    browser.until("location.pathname === '/ui/jobs/2' && document.readyState === 'complete'");
    browser.keys("/");
    browser.until("document.activeElement.name === 'name'");
    browser.keys(&format!("job-3{ENTER}"));
    browser.until("location.search === '?name=job-3' && document.readyState === 'complete'");
    browser.sees("1 job");
    browser.keys("n");
    browser.until("location.pathname === '/ui/new' && document.readyState === 'complete'");
    browser.eval("void document.querySelector('.edit [name=name]').focus()");
    browser.keys(&format!("by-key{TAB}{TAB}@daily{TAB}{TAB}{TAB}true"));
    browser.until("document.querySelector('[name=command]').value === 'true'");
    // Enter sends the form from every text field.
    browser.eval("void document.querySelector('[name=schedule]').focus()");
    browser.keys(ENTER);
    browser.until("location.pathname === '/ui/jobs/4'");
}

#[test]
#[ignore = "needs Chromium"]
fn everything_works_without_scripts() {
    let place = Place::new();
    let server = place.start();
    let browser = Browser::open(server.address());
    browser.devtools("Emulation.setScriptExecutionDisabled", &json!({"value": true}));
    browser.go("/ui/");
    browser.press("New job");
    browser.fill(".edit [name=name]", "plain/one");
    browser.click("[name=when][value=manual]");
    browser.fill("[name=command]", "seq 1 600");
    browser.press("Save");
    browser.sees("Only when somebody starts it");
    browser.press("Run now");
    let api = server.api();
    let run = eventually("it runs", || api.runs().into_iter().next());
    assert_eq!(api.wait_ended(&run.id).state, "succeeded");
    browser.go(&format!("/ui/runs/{}", run.id));
    browser.press("Later lines");
    browser.sees("600");
    browser.fill("[name=find]", "59");
    browser.with_enter("[name=find]");
    browser.sees("1 of 16");
    for name in ["plain/two", "plain/three"] {
        api.create_manual(name, "true");
    }
    browser.go("/ui/jobs?folder=plain");
    for job in 1..=2 {
        browser.click(&format!("[name=job][value='{job}']"));
    }
    browser.click(".bulk [value=pause]");
    browser.sees("Pause these 2 jobs?");
    browser.press("Pause these 2 jobs");
    browser.click("[name=paused] [value=yes]");
    browser.press("Filter");
    browser.sees("2 jobs");
}

#[test]
#[ignore = "needs Chromium"]
fn several_jobs_are_changed_after_a_confirmation_and_a_folder_is_paused_with_a_reason() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    (1..=3).for_each(|number| drop(api.create_manual(&format!("web/{number}"), "true")));
    let browser = Browser::open(server.address());
    browser.go("/ui/jobs?folder=web");
    browser.click("thead [type=checkbox]");
    browser.sees("3 jobs selected");
    browser.click(".bulk [value=pause]");
    browser.press("Pause these 3 jobs");
    browser.until("document.querySelectorAll('td .paused').length === 3");
    assert_eq!(api.get("/jobs/3").expect(200)["is_enabled"], false);
    browser.press("Pause the folder…");
    browser.fill("[name=reason]", "the shop moves");
    browser.eval("document.querySelector('[name=until]').value = '2099-01-31T08:00'");
    browser.press("Pause now");
    browser.sees("the shop moves");
    let folder = api.get("/folders/web").expect(200);
    assert_eq!(folder["pause"], json!({"reason": "the shop moves", "until": "2099-01-31T08:00:00Z"}));
}

#[test]
#[ignore = "needs Chromium"]
fn input_and_selection_survive_every_refresh() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    (1..=3).for_each(|number| drop(api.create(json!({"name": format!("job-{number}"), "schedule": "* * * * * *", "command": "true"}))));
    let browser = Browser::open(server.address());
    browser.go("/ui/jobs");
    browser.click("[name=job][value='2']");
    browser.fill(".filters [name=name]", "half a wo");
    browser.eval("void document.querySelector('a[href=\"/ui/jobs/3\"]').focus()");
    browser.eval("void getSelection().selectAllChildren(document.querySelector('a[href=\"/ui/jobs/1\"] bdi'))");
    // The first job is deleted, so all rows move up.
    let shown = browser.eval("document.querySelector('tbody tr:last-child .num').textContent");
    browser.until(&format!("document.querySelector('tbody tr:last-child .num').textContent !== {shown}"));
    assert_eq!(browser.eval("getSelection().toString()"), "job-1");
    api.call("DELETE", "/jobs/1", &[], None);
    browser.until("!document.querySelector('[name=job][value=\"1\"]')");
    assert_eq!(browser.eval("[...document.querySelectorAll('tbody :checked')].map(tick => tick.value)"), json!(["2"]));
    assert_eq!(browser.eval("document.activeElement.getAttribute('href')"), "/ui/jobs/3");
    assert_eq!(browser.eval("document.querySelector('.filters [name=name]').value"), "half a wo");
}

#[test]
#[ignore = "needs Chromium"]
fn times_are_in_the_zone_of_the_browser_until_the_reader_chooses_another() {
    let place = Place::new();
    let server = place.start();
    server.api().create(json!({"name": "new-year", "schedule": "0 3 1 1 *", "time_zone": "UTC", "command": "true"}));
    let browser = Browser::open(server.address());
    browser.devtools("Emulation.setTimezoneOverride", &json!({"timezoneId": "Asia/Tokyo"}));
    browser.go("/ui/");
    browser.sees("All times are in Tokyo time");
    browser.sees("12:00");
    browser.click(".zone summary");
    browser.press("UTC");
    browser.sees("All times are in UTC");
    browser.go("/ui/jobs/1");
    browser.sees("03:00");
    assert_eq!(browser.eval("document.querySelector('.zone [aria-pressed=true]').value"), "UTC");
}
