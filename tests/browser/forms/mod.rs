//! Goes through every form of a real cluster, with an invalid and a valid value. Each form must make exactly one change, or none, and keep
//! its input after an error. `user` has these checks.
//!
//! A new form fails this test until it is used here: all buttons that a page shows must be pressed, and `FORMS` counts the forms in the
//! source, for those that only appear in some states.

mod admin;
mod calendars;
mod files;
mod flows;
mod hooks;
mod job_form;
mod jobs;
mod routes;
mod runs;
mod secrets;
mod timers;

use std::path::Path;

use serde_json::{Value, json};

use crate::api::Api;
use crate::cluster::{Cluster, Options};
use crate::inbox::{Inbox, Manner};
use crate::provider::Provider;
use crate::user::{Form, User, Way, has, says};

/// How many forms each file of `src/ui` has. `kept` tests that of `sent.rs`.
const FORMS: &[(&str, usize)] = &[
    ("frame.rs", 3),
    ("pages/access.rs", 7),
    ("pages/audit.rs", 1),
    ("pages/backfills.rs", 1),
    ("pages/calendars/mod.rs", 5),
    ("pages/calendars/year.rs", 1),
    ("pages/cluster/cells.rs", 1),
    ("pages/cluster/invite.rs", 2),
    ("pages/cluster/labels.rs", 2),
    ("pages/cluster/mod.rs", 1),
    ("pages/coming.rs", 1),
    ("pages/confirm.rs", 1),
    ("pages/edit/folder.rs", 1),
    ("pages/edit/job.rs", 1),
    ("pages/files/import.rs", 1),
    ("pages/hooks/forms.rs", 1),
    ("pages/job/backfill.rs", 1),
    ("pages/job/grid.rs", 1),
    ("pages/job/start.rs", 1),
    ("pages/job/timers.rs", 3),
    ("pages/job/versions.rs", 1),
    ("pages/jobs.rs", 3),
    ("pages/locks.rs", 1),
    ("pages/policy.rs", 1),
    ("pages/repair/cells.rs", 1),
    ("pages/repair/mark.rs", 1),
    ("pages/repair/plan.rs", 2),
    ("pages/run/mod.rs", 1),
    ("pages/runs/filters.rs", 1),
    ("pages/secrets.rs", 1),
    ("pages/targets.rs", 3),
    ("pages/why.rs", 1),
    ("sent.rs", 1),
    ("widgets.rs", 1),
];
/// The button of a question.
const YES: &str = "main .empty button.primary";

#[test]
#[ignore = "needs Chromium, PostgreSQL and the Python tools"]
fn every_form_makes_one_change_or_none_by_mouse() {
    use_every_form(Way::Mouse);
}

#[test]
#[ignore = "needs Chromium, PostgreSQL and the Python tools"]
fn every_form_makes_one_change_or_none_by_keyboard() {
    use_every_form(Way::Keyboard);
}

#[test]
#[ignore = "needs Chromium, PostgreSQL and the Python tools"]
fn every_form_makes_one_change_or_none_without_scripts() {
    use_every_form(Way::WithoutScripts);
}

#[test]
fn every_form_of_the_source_is_known_here() {
    let is_form = |line: &&str| line.contains(" action=") && line.split([' ', '.']).any(|word| word == "form");
    let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/src/ui"));
    let (mut found, mut paths) = (Vec::new(), vec![root.to_owned()]);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else {
            let count = std::fs::read_to_string(&path).unwrap().lines().filter(is_form).count();
            found.push((path.strip_prefix(root).unwrap().display().to_string(), count));
        }
    }
    found.sort();
    let found: Vec<(&str, usize)> = found.iter().filter(|(_, count)| *count > 0).map(|(file, count)| (&**file, *count)).collect();
    assert_eq!(found, FORMS, "use the new form in `use_every_form`, and then count it in `FORMS`");
}

fn use_every_form(way: Way) {
    let (provider, inbox) = (Provider::start(), Inbox::new(Manner::Answers(200)));
    let mut cluster = start_cluster(&provider);
    let api = cluster.api_of(1);
    let (token, runs) = fill(&api, &inbox);
    // It can be forgotten when its lease has ended, so that form comes last.
    cluster.worker("worker-2").kill();
    let mut user = User::new(&cluster.http_address(1), way);
    user.move_away();
    sign_in_at(&provider, &mut user);
    let sign_in = Form::at("/ui/jobs", "[action='/ui/sign-in'] button").with("token", token);
    user.uses(sign_in.refusing("token", "cflow_wrong", "not a valid token"), &has("header.top [formaction]"));
    look_at_every_page(&mut user, &runs[0]);

    searches_and_settings(&mut user, way, &runs[0]);
    job_form::one_job(&mut user, &api);
    job_form::folder(&mut user, &api);
    jobs::start(&mut user);
    runs::runs(&mut user, &api, &runs);
    jobs::several_jobs(&mut user);
    jobs::start_with_parameters(&mut user, &api);
    files::import(&mut user);
    flows::locks(&mut user, &api);
    secrets::secrets(&mut user, &api);
    hooks::hooks(&mut user, &api);
    flows::flows(&mut user, &api);
    flows::repairs(&mut user, &api);
    calendars::calendars(&mut user, &api);
    calendars::skips_and_backfills(&mut user, &api);
    timers::timers(&mut user, &api);
    admin::targets(&mut user, &inbox);
    admin::access_and_tokens(&mut user, &api);
    admin::nodes(&mut user, &mut cluster);
    user.uses(Form::at("/ui/", "[formaction='/ui/sign-out']"), &has("[name=token]"));

    routes::all_were_used(&user);
    let unused: Vec<_> = user.seen.difference(&user.pressed).collect();
    assert!(unused.is_empty(), "no test presses these buttons: {unused:#?}");
    for (_, path, _) in chrono_flow_http::routes().filter(|(method, path, _)| *method == "POST" && path.starts_with("/ui/")) {
        let is_used = user.pressed.iter().any(|button| button.starts_with(&format!("{path} ")));
        assert!(is_used, "no test sends a form to {path}");
    }
}

/// One controller and two workers.
fn start_cluster(provider: &Provider) -> Cluster {
    let mut cluster = Cluster::prepare(Options { controllers: 1, controller_flags: &["--private-targets"], ..Options::default() });
    let controller = cluster.controller(1);
    controller.take_flag("--election-timeout-ms");
    controller.add_flag("--oidc-issuer", &provider.issuer);
    controller.add_flag("--oidc-client-id", "cflow");
    controller.add_flag("--oidc-client-secret-file", provider.secret_file.to_str().unwrap());
    cluster.worker("worker-1").add_flag("--label", "stays=yes");
    cluster.start_all();
    cluster.wait_ready();
    cluster
}

/// Creates the objects for the forms. Returns the token of an admin, and three runs: one that has ended, and two that are running.
fn fill(api: &Api, inbox: &Inbox) -> (String, [String; 3]) {
    let send = |method: &str, path: &str, body: Value| {
        let answer = api.call(method, path, &[], Some(&body.to_string()));
        assert!(answer.status < 300, "{path}: {}", answer.text);
        answer.json()
    };
    let job = |name: &str, command: &str| {
        api.create(json!({"name": name, "command": command, "time_zone": "Europe/London", "worker_selector": {"stays": "yes"}}))
    };
    let jobs = [job("shop/one", "echo needle"), job("shop/slow", "sleep 600")];
    for name in ["web/a", "web/b", "web/c"] {
        job(name, "true");
    }
    let runs = [0, 1, 1].map(|job| api.run_now(&jobs[job], None)["id"].as_str().unwrap().to_owned());
    api.wait_ended(&runs[0]);
    send("PUT", "/targets/old", json!({"kind": "slack", "url": inbox.url()}));
    send("PUT", "/targets/named", json!({"kind": "slack", "url": inbox.url()}));
    api.create(json!({"name": "names-it", "command": "true", "notify": {"to": ["named"]}}));
    send("PUT", "/access/staff", json!({"group": "staff", "grants": [{"role": "viewer"}]}));
    send("POST", "/tokens", json!({"name": "old", "grants": [{"role": "viewer"}]}));
    for name in ["maker-1", "maker-2"] {
        let maker = send("POST", "/tokens", json!({"name": name, "grants": [{"role": "admin"}]}));
        let bearer = format!("Bearer {}", maker["token"].as_str().unwrap());
        let made = json!({"name": format!("of-{name}"), "grants": [{"role": "viewer"}]});
        api.call("POST", "/tokens", &[("authorization", &bearer)], Some(&made.to_string())).expect(201);
    }
    let token = send("POST", "/tokens", json!({"name": "admin", "grants": [{"role": "admin"}]}));
    (token["token"].as_str().unwrap().to_owned(), runs)
}

fn sign_in_at(provider: &Provider, user: &mut User) {
    provider.user("alice", &json!({"email": "alice@kranich.example", "groups": ["staff"]}));
    // The provider's own page causes these messages.
    for message in ["favicon.ico", "pico.min.css", "Autofocus processing was blocked"] {
        user.browser.expect(message);
    }
    user.uses(Form::at("/ui/", "[action$=provider] button").changing(0), &has("[name=sub]"));
    user.browser.fill("[name=sub]", "alice");
    user.browser.press("Authorize");
    user.wait(&has("header.top [formaction]"));
    user.has_changed(1);
    user.browser.devtools("Network.clearBrowserCookies", &json!({}));
}

fn look_at_every_page(user: &mut User, run: &str) {
    let is_page = |path: &str| path.starts_with("/ui/") && !path.starts_with("/ui/assets/");
    for (_, path, _) in chrono_flow_http::routes().filter(|(method, path, _)| *method == "GET" && is_page(path)) {
        user.browser.go(&path.replace("{id}", "1").replace("{run}", run));
        user.look();
    }
}

/// These forms change nothing.
fn searches_and_settings(user: &mut User, way: Way, run: &str) {
    let form = |page: &str, button: &str| Form::at(page, button).changing(0);
    user.uses(form("/ui/", ".top [name=name]").with("name", "web/"), &says("3 jobs"));
    user.uses(form("/ui/jobs", ".filters [name=name]").with("name", "shop"), &says("2 jobs"));
    if way == Way::WithoutScripts {
        user.uses(form("/ui/jobs", ".filters button").with("last", "succeeded"), "location.search.includes('last=succeeded')");
    } else {
        // A list may send a search.
        user.prepare(&form("/ui/jobs", ".filters button").with("last", "bad"));
        user.wait(&says("No jobs match"));
    }
    user.uses(form(&format!("/ui/runs/{run}"), "[name=find]").with("find", "needle"), &says("1 of 1"));
    let why = form("/ui/why", ".ask button").with("job", "shop/one").with("at", "2020-01-31T08:00");
    user.uses(why.refusing("job", "shop/none", "no job with this name"), &says("did not exist yet"));
    user.uses(form("/ui/why", "[name=theme][value=dark]"), &has("[data-theme=dark]"));
    user.uses(form("/ui/jobs/1", "[name=zone][value=job]"), &has(".zone [aria-label$='London time']"));
}
