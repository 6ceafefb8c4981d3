//! Goes through every form of a real cluster, with an invalid and a valid value. Each form must make exactly one change, or none, and keep
//! its input after an error. `user` has these checks.
//!
//! A new form fails this test until it is used here: all buttons that a page shows must be pressed, and `FORMS` counts the forms in the
//! source, for those that only appear in some states.

use std::path::Path;

use serde_json::{Value, json};

use crate::api::Api;
use crate::cluster::{Cluster, Options};
use crate::inbox::{Inbox, Manner};
use crate::provider::Provider;
use crate::user::{Form, User, Way, has, says};
use crate::wait::eventually;

/// How many forms each file of `src/ui` has. `kept` tests that of `sent.rs`.
const FORMS: &[(&str, usize)] = &[
    ("frame.rs", 3),
    ("pages/access.rs", 7),
    ("pages/cluster.rs", 2),
    ("pages/confirm.rs", 1),
    ("pages/edit.rs", 1),
    ("pages/job.rs", 1),
    ("pages/jobs.rs", 3),
    ("pages/run.rs", 1),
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
    one_job(&mut user, &api, &runs);
    several_jobs(&mut user);
    targets(&mut user, &inbox);
    access_and_tokens(&mut user, &api);
    nodes(&mut user, &mut cluster);
    user.uses(Form::at("/ui/", "[formaction='/ui/sign-out']"), &has("[name=token]"));

    let unused: Vec<_> = user.seen.difference(&user.pressed).collect();
    assert!(unused.is_empty(), "no test presses these buttons: {unused:#?}");
    for (_, path, _) in chrono_flow::http::routes().filter(|(method, path, _)| *method == "POST" && path.starts_with("/ui/")) {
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
    for (_, path, _) in chrono_flow::http::routes().filter(|(method, path, _)| *method == "GET" && is_page(path)) {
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
    user.uses(form("/ui/jobs/1", "[name=zone][value=job]"), &has(".zone [aria-label$=London]"));
}

fn one_job(user: &mut User, api: &Api, runs: &[String; 3]) {
    let new = Form::at("/ui/new", ".edit button").with("name", "new/one").with("schedule", "30 2 1 1 *").with("time_zone", "Europe/Berlin");
    let new = new.with("command", "\necho '<b>' \"&amp;\"").with("overlap", "skip").with("timeout_s", "600").with("env", "B=1\nA=2");
    user.uses(new.with("ends_at", "2099-01-31T08:00").refusing("timeout_s", "ten", "Timeout"), "location.pathname === '/ui/jobs/7'");
    let job = api.get("/jobs/7").expect(200);
    let saved = ["schedule", "command", "overlap", "timeout_s"].map(|name| job[name].clone());
    assert_eq!(saved, [json!("30 2 1 1 *"), json!("\necho '<b>' \"&amp;\""), json!("skip"), json!(600)]);
    let edit = Form::at("/ui/jobs/7/edit", ".edit button").with("time_zone", "Asia/Tokyo").with("schedule", "0 3 1 1 *");
    user.uses(edit.refusing("schedule", "0 25 * * *", "found 25"), "location.pathname === '/ui/jobs/7'");
    user.uses(Form::at("/ui/jobs/7/changes", "[value=restore]"), &says("Version 3"));
    user.uses(Form::at("/ui/jobs/7", "[value=pause]"), &has("[value=resume]"));
    user.uses(Form::at("", "[value=resume]"), &has("[value=pause]"));
    user.uses(Form::at("/ui/jobs/7/delete", YES), "location.pathname === '/ui/jobs'");

    user.uses(Form::at("/ui/jobs/1", "[value=run]"), &has(".story"));
    user.uses(Form::at(format!("/ui/runs/{}", runs[0]), "[value=again]"), &format!("!location.pathname.endsWith('{}')", runs[0]));
    eventually("both run", || {
        (api.open_runs().iter().filter(|run| runs.contains(&run.id) && run.state == "running").count() == 2).then_some(())
    });
    for (page, run) in [(format!("/ui/runs/{}", runs[1]), &runs[1]), ("/ui/".to_owned(), &runs[2])] {
        let button = format!("[value='{run}'] ~ [value=cancel]");
        user.prepare(&Form::at(page, &button));
        user.press(&button);
        assert_eq!(api.wait_ended(run).state, "cancelled");
        user.has_changed(1);
    }
}

fn several_jobs(user: &mut User) {
    let page = "/ui/jobs?folder=web";
    let two =
        |action: &str| Form::at(page, format!(".bulk [value={action}]")).with("job", "3").with("job", "4").confirmed_by(YES).changing(2);
    user.uses(two("pause"), "document.querySelectorAll('td .paused').length === 2");
    user.uses(two("resume"), &format!("{} && !{}", has("table"), has("td .paused")));
    user.uses(two("run"), &format!("{} && !{}", has("table"), has("tbody :checked")));
    user.uses(
        Form::at(page, ".bulk [value=delete]").with("job", "5").confirmed_by(YES),
        "location.search === '' && location.pathname === '/ui/jobs'",
    );
    let pause = Form::at(page, ".menu [value=pause]").with("reason", "the \"shop\" moves").with("until", "2099");
    user.uses(pause.refusing("until", "2001", "still to come"), &has(".title [value=resume]"));
    user.browser.sees("the \"shop\" moves");
    user.uses(Form::at("", ".title [value=resume]"), &says("Pause the folder"));
}

fn targets(user: &mut User, inbox: &Inbox) {
    let page = "/ui/targets";
    let new = Form::at(page, "[name=set]").with("name", "hook").with("kind", "webhook").with("url", inbox.url()).with("output_lines", "3");
    user.uses(new.refusing("output_lines", "100000", "output_lines"), &says("shown only once"));
    user.uses(Form::at(page, "[name=test][value=hook]"), &says("has accepted"));
    assert_eq!(inbox.letters().len(), 1);
    user.uses(Form::at(page, "[name=delete][value=old]"), &format!("!{}", has("[value=old]")));
    let forced = Form::at(page, "[name=delete][value=named]").confirmed_by(YES);
    user.uses(forced, &format!("{} && !{}", has("table"), has("[value=named]")));
    let shop = Form::at(page, "[name=set]").with("name", "shop").with("kind", "slack").with("url", inbox.url()).with("folders", "shop");
    user.uses(shop.refusing("folders", "a//b", "folder"), &says("only for shop"));
    let all = Form::at(page, "[name=announce]").with("heartbeat_url", inbox.url()).with("all_to", "hook");
    user.uses(all.refusing("all_to", "nobody", "nobody"), "document.querySelector('[name=heartbeat_url]').value === '***'");
}

fn access_and_tokens(user: &mut User, api: &Api) {
    let grant = Form::at("/ui/access", "main .primary").with("who", "bob@kranich.example").with("kind", "person").with("role", "admin");
    let grant = grant.with("role", "editor").with("folder", "web");
    user.uses(grant.refusing("folder", "a//b", "the path of a folder"), &says("editor on web"));
    user.uses(Form::at("/ui/access", "[name=delete][value=staff]"), &format!("!{}", has("[value=staff]")));

    let make = Form::at("/ui/tokens", "[name=make]").with("name", "carol").with("role", "operator").with("days", "30");
    user.uses(make.with("folder", "shop").refusing("folder", "/", "the path of a folder"), &says("shown only once"));
    user.browser.sees("operator on shop");
    let tokens = api.get("/tokens").expect(200);
    let mut revoke = |name: &str, finish: fn(Form) -> Form| {
        let token = tokens.as_array().unwrap().iter().find(|token| token["name"] == name).unwrap();
        let button = format!("button[name=revoke][value={}]", token["id"]);
        user.uses(finish(Form::at("/ui/tokens", &button)), &format!("{} && !{}", has("table"), has(&button)));
    };
    revoke("old", |form| form);
    revoke("maker-1", |form| form.confirmed_by("[name=cascade][value=no]"));
    revoke("maker-2", |form| form.confirmed_by("[name=cascade][value=yes]").changing(2));
    user.uses(Form::at("/ui/tokens", "[name=person]"), &format!("!{}", has("[name=person]")));
}

fn nodes(user: &mut User, cluster: &mut Cluster) {
    let page = "/ui/cluster";
    user.uses(Form::at(page, "[value=worker-1] ~ [value=drain]"), &has("[value=undrain]"));
    user.uses(Form::at(page, "[value=undrain]"), &has("[value=worker-1] ~ [value=drain]"));

    let second = cluster.prepare_controller(2, 2);
    second.take_flag("--election-timeout-ms");
    second.start();
    let add = Form::at(page, "[value=add]").with("member", "2").with("address", cluster.rpc_address(2));
    user.uses(add.refusing("address", "nowhere", "address"), &has("[data-key=controller-2]"));
    let api = cluster.api_of(1);
    let wait_for = |button: &str| eventually(button, || api.get(page).text.contains(&format!("value=\"{button}\"")).then_some(()));
    let leads = |id: u64| format!("Controller {id} is the leader");
    wait_for("lead");
    user.uses(Form::at(page, "[value=lead]"), &says(&leads(2)));
    user.uses(Form::at(page, "[value=hand_over]"), &says(&leads(1)));
    user.uses(Form::at("/ui/cluster/remove?member=2", YES), &format!("{} && !{}", has("table"), has("[data-key=controller-2]")));

    eventually("the lease has ended", || {
        let workers = api.get("/workers").expect(200);
        workers.as_array().unwrap().iter().any(|worker| worker["id"] == "worker-2" && worker["lease_expires_at"].is_null()).then_some(())
    });
    user.uses(Form::at("/ui/cluster/forget?worker=worker-2", YES), &format!("{} && !{}", has("table"), says("worker-2")));
}
