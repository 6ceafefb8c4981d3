//! Tests of the role `runner`, and of grants on one job.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::flows::{create, has, words};
use crate::teams::{Caller, Teams};

fn holder(teams: &Teams, flags: &str) -> Caller {
    teams.holder(&teams.admin().shell.json(&words(&format!("token create support {flags}"))))
}

fn rename(teams: &Teams, name: &str) {
    teams.admin().send("PATCH", "/jobs/1", json!({"name": name})).expect(200);
}

fn grants(caller: &Caller, path: &str) -> Value {
    caller.get(path).expect(200)["grants"].clone()
}

#[test]
fn a_runner_with_one_job_starts_it_and_reads_its_output_and_sees_no_other() {
    let teams = Teams::start();
    let admin = teams.admin();
    for name in ["shop/resend", "shop/resend/other", "shop/other"] {
        create(&admin.shell, &format!("{name} --schedule @yearly --parameter N=0"), "echo sent $N");
        admin.shell.run(&words(&format!("job run {name} --wait")));
    }
    let runner = holder(&teams, "--role runner --job shop/resend");
    let ran = runner.shell.run(&words("job run shop/resend -p N=7 --wait"));
    assert_eq!((ran.code, ran.out.trim()), (0, "sent 7"), "{}", ran.err);
    for command in ["whoami", "job list", "job show shop/resend", "run list", "run show shop/resend", "job history"] {
        let left = runner.shell.run(&words(command));
        assert!(left.code == 0 && left.out.contains("resend") && !left.out.contains("/other"), "{command}: {}{}", left.out, left.err);
    }
    has(&runner.shell.ok(&words("why shop/resend")), &["succeeded"]);
    assert_eq!(runner.get("/next").expect(200).as_array().unwrap().len(), 1);
    assert_eq!(runner.get("/next?folder=shop/resend").expect(200), json!([]));
    has(&runner.shell.fails(1, &words("job pause shop/resend")), &["the role `operator`"]);
    for action in ["pause&job=1", "delete&job=1&sure=yes", "pause&folder=shop", "backfill&job=1"] {
        assert_eq!(runner.form("/ui/do", &format!("do={action}")).status, 403, "{action}");
    }
}

#[test]
fn the_pages_of_a_runner_link_only_to_pages_that_it_can_open() {
    let teams = Teams::start();
    let admin = teams.admin();
    admin.send("PUT", "/locks/shop%2Fdb", json!({})).expect(201);
    admin.send("PUT", "/calendars/week", json!({})).expect(201);
    create(&admin.shell, "shop/resend --schedule @yearly --lock shop/db --calendar week", "echo sent");
    create(&admin.shell, "shop/other --after shop/resend", "false");
    admin.shell.fails(1, &words("job run shop/resend --flow --wait"));
    let runner = holder(&teams, "--role runner --job shop/resend");
    runner.send("POST", "/jobs/1/run", json!({"flow": true})).expect(403);

    let mut seen = BTreeSet::new();
    let mut rest = vec![("/ui/".to_owned(), String::new())];
    while let Some((path, from)) = rest.pop() {
        // One address for each page and last parameter.
        if !seen.insert((
            path.split('?').next().unwrap().to_owned(),
            path.rsplit(['?', '&']).next().unwrap().split('=').next().unwrap().to_owned(),
        )) {
            continue;
        }
        let page = runner.get(&path);
        assert_eq!(page.status, 200, "{path}, from {from}");
        assert!(!page.text.contains("shop/other") && !page.text.contains("value=\"run_flow"), "{path}");
        rest.extend(shown_links(&page.text).into_iter().map(|link| (link, path.clone())));
    }
    assert!(seen.len() > 10 && seen.iter().any(|(page, _)| page.starts_with("/ui/runs/")), "{seen:?}");
}

/// The links outside of the elements that the styles hide from a runner.
fn shown_links(page: &str) -> Vec<String> {
    let mut links = Vec::new();
    let mut hidden: Vec<&str> = Vec::new();
    for tag in page.split('<').filter_map(|part| Some(part.split_once('>')?.0)) {
        let name = tag.split(' ').next().unwrap();
        let is_hidden = tag.contains("data-unlinked") || tag.contains("data-needs") && !tag.contains("data-needs=\"runner");
        if name.strip_prefix('/').is_some_and(|name| hidden.last() == Some(&name)) {
            hidden.pop();
        } else if is_hidden || hidden.last() == Some(&name) {
            hidden.push(name);
        } else if let Some((_, link)) = tag.split_once(" href=\"/").filter(|_| name == "a" && hidden.is_empty()) {
            links.push(format!("/{}", link.split(['"', '#']).next().unwrap().replace("&amp;", "&")));
        }
    }
    links
}

#[test]
fn a_grant_follows_a_rename_and_ends_for_good_when_its_job_moves_or_is_deleted() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "shop/a", "true");
    create(&admin.shell, "shop/b", "true");
    let runner = holder(&teams, "--role runner --job shop/a --job shop/b");
    admin.shell.ok(&words("access set support --group support --role runner --job shop/a --job shop/b"));
    rename(&teams, "shop/c");
    create(&admin.shell, "shop/a", "true");
    assert_eq!([1, 2, 3].map(|id| runner.get(&format!("/jobs/{id}")).status), [200, 200, 404]);

    rename(&teams, "shop/inner/c");
    rename(&teams, "shop/c");
    runner.send("POST", "/jobs/1/run", json!({})).expect(404);
    let left = json!([{"role": "runner", "folder": "job://shop/b", "job": 2}]);
    assert_eq!([&grants(&runner, "/whoami"), &grants(&admin, "/access/support")], [&left; 2]);
    admin.delete("/jobs/2").expect(204);
    create(&admin.shell, "shop/b", "true");
    runner.get("/jobs").expect(401);
    admin.get("/access/support").expect(404);
}

#[test]
fn an_editor_of_one_job_reaches_nothing_else_with_its_name() {
    let teams = Teams::start();
    create(&teams.admin().shell, "shop/a", "true");
    teams.admin().send("PUT", "/locks/shop%2Fa", json!({})).expect(201);
    let editor = holder(&teams, "--role editor --job shop/a");
    editor.send("PATCH", "/jobs/1", json!({"command": "date"})).expect(200);
    assert_eq!(editor.get("/locks").expect(200), json!([]));
    for (method, path, body) in [
        ("PATCH", "/jobs/1", json!({"name": "shop/b"})),
        ("PATCH", "/jobs/1", json!({"locks": ["shop/a"]})),
        ("POST", "/jobs", json!({"name": "shop/a/b", "command": "true"})),
        ("PUT", "/locks/shop%2Fa", json!({})),
        ("PUT", "/calendars/shop%2Fa", json!({})),
        ("PUT", "/secrets/shop%2Fa", json!({"value": "some value"})),
    ] {
        assert_eq!(editor.send(method, path, body).status, 403, "{path}");
    }
}

#[test]
fn an_unclear_grant_is_refused_and_a_number_in_quotes_is_a_name() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "shop/a", "true");
    create(&admin.shell, "1", "true");
    let make = |grant: Value| admin.send("POST", "/tokens", json!({"name": "n", "grants": [grant]}));
    assert_eq!(
        [json!(1), json!("1")].map(|job| make(json!({"role": "viewer", "job": job})).expect(201)["grants"][0]["job"].clone()),
        [1, 2]
    );
    for (grant, says) in [
        (json!({"role": "viewer", "job": null}), "found null"),
        (json!({"role": "viewer", "job": 9}), "a job that exists"),
        (json!({"role": "owner", "job": 1}), "on one job"),
        (json!({"role": "admin", "job": 1}), "on one job"),
        (json!({"role": "viewer", "job": 1, "folder": "shop"}), "either `folder` or `job`"),
        (json!({"role": "viewer", "job": 2, "folder": "job://shop/a"}), "the job that `folder` names"),
        // An older program sends a response back without the field that it does not know.
        (json!({"role": "viewer", "folder": "job://shop/a"}), "the path of a folder"),
    ] {
        let answer = make(grant.clone());
        assert!(answer.status >= 400 && answer.text.contains(says), "{grant}: {}", answer.text);
    }
    has(&admin.shell.fails(0, &words("token create n --role runner --folder shop/a")), &["--job shop/a"]);
}

#[test]
fn an_export_gives_another_server_the_same_job_and_the_same_limits_of_a_target() {
    let [first, second] = [Teams::start(), Teams::start()];
    create(&first.admin().shell, "shop/a", "true");
    create(&second.admin().shell, "shop/other", "true");
    first.admin().form("/ui/access", "kind=group&who=support&role=runner&folder=shop&job=shop/a");
    first.caller(&[("owner", "shop")]).send("PUT", "/targets/t", json!({"kind": "job", "job": "shop/a", "folders": ["shop"]})).expect(201);
    let export = first.admin().shell.run(&["export"]).out;
    has(&export, &["job: shop/a", "owner: shop"]);
    let apply = |flags: &str| second.admin().shell.run_with_input(&words(&format!("apply -f - {flags}")), &export);
    assert_eq!(apply("--all-or-nothing").code, 0);
    let again = apply("--dry-run");
    has(&(again.out + &again.err), &["no changes: 3 up to date"]);
    assert_eq!(grants(&second.admin(), "/access/group%20support")[0]["job"], 2);
    assert_eq!(second.admin().get("/targets/t").expect(200)["owner"], "shop");
    assert_eq!(second.admin().get("/targets").expect(200)[0].get("owner"), None);
}

#[test]
fn a_cluster_with_older_controllers_stores_no_new_kind_of_grant() {
    let teams = Teams::with(&[("CHRONO_FLOW_LEVEL_MAX", "6")]);
    create(&teams.admin().shell, "a", "true");
    std::thread::scope(|scope| {
        for command in ["token create n --role owner", "token create n --role viewer --job a", "access set n --group g --role runner"] {
            let shell = teams.admin().shell;
            scope.spawn(move || has(&shell.fails(1, &words(command)), &["needs a newer version on all controllers"]));
        }
    });
}
