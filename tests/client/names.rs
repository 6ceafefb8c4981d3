//! Names that look the same, and searches.

use serde_json::{Value, json};

use crate::teams::{Caller, Teams};

const NFC: &str = "caf\u{e9}";
const NFD: &str = "cafe\u{301}";

fn encoded(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

fn job(name: &str) -> Value {
    json!({"name": name, "command": "true"})
}

fn by_name(name: &str) -> String {
    format!("/jobs/by-name/{}", encoded(name))
}

#[track_caller]
fn found(caller: &Caller, parameter: &str, value: &str) -> Vec<String> {
    let jobs = caller.get(&format!("/jobs?{parameter}={}", encoded(value))).expect(200);
    jobs.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_other_form_of_a_name_makes_no_twin() {
    let teams = Teams::start();
    let admin = teams.admin();
    for (top, stored, typed) in [("a", NFC, NFD), ("b", NFD, NFC)] {
        let (folder, other_folder) = (format!("{top}/{stored}"), format!("{top}/{typed}"));
        let (name, other) = (format!("{folder}/{stored}"), format!("{other_folder}/{typed}"));
        let id = admin.send("POST", "/jobs", job(&name)).expect(201)["id"].clone();
        assert_eq!(admin.send("POST", "/jobs", job(&other)).expect(409)["job_id"], id);
        assert_eq!(admin.send("PUT", &by_name(&other), job(&other)).expect(200)["name"], name);
        assert_eq!(admin.shell.json(&["job", "show", &other])["id"], id);
        let new = admin.send("POST", "/jobs", job(&format!("{other_folder}/new"))).expect(201);
        assert_eq!(new["name"], format!("{folder}/new"));
        admin.send("PATCH", &format!("/jobs/{}", new["id"]), json!({"name": other})).expect(409);

        assert_eq!(found(&admin, "folder", &other_folder).len(), 2);
        assert!(admin.get(&format!("/ui/jobs?folder={}", encoded(&other_folder))).text.contains(">new<"));
        admin.shell.ok(&["folder", "pause", &other_folder]);
        assert_eq!(admin.get(&by_name(&name)).expect(200)["paused_by"]["folder"], folder);
        let token = admin.shell.json(&["token", "create", stored, "--role", "viewer", "--folder", &other_folder]);
        assert_eq!(token["grants"][0]["folder"], folder);
        admin.shell.ok(&["token", "revoke", typed]);

        // The name is free again, and the folder keeps its spelling because it has settings.
        admin.shell.ok(&["job", "delete", "--yes", &other, &format!("{other_folder}/new")]);
        assert_eq!(admin.send("POST", "/jobs", job(&other)).expect(201)["name"], format!("{folder}/{typed}"));
    }
}

#[test]
fn an_access_rule_is_found_in_the_other_form() {
    let teams = Teams::start();
    let admin = teams.admin();
    for name in [NFC, NFD] {
        let rule = json!({"name": name, "group": "g", "grants": [{"role": "viewer"}]});
        assert_eq!(admin.send("PUT", &format!("/access/{}", encoded(name)), rule).expect(200)["name"], NFC);
    }
}

#[test]
fn a_role_on_a_folder_gives_no_rights_in_its_twin() {
    let teams = Teams::start();
    let (admin, editor) = (teams.admin(), teams.caller(&[("editor", NFD)]));
    let also_viewer = teams.caller(&[("editor", NFD), ("viewer", NFC)]);
    let (theirs, own) = (format!("{NFC}/x"), format!("{NFD}/x"));
    let id = admin.send("POST", "/jobs", job(&theirs)).expect(201)["id"].clone();
    editor.get(&by_name(&own)).expect(404);
    editor.get(&by_name(&theirs)).expect(404);
    editor.send("PUT", &by_name(&theirs), job(&theirs)).expect(403);
    assert_eq!(found(&editor, "folder", NFD), Vec::<String>::new());
    assert_eq!(also_viewer.send("PUT", &by_name(&own), job(&own)).expect(201)["name"], own);
    editor.shell.ok(&["folder", "pause", NFD]);

    // Now both are stored, and each is found by its exact name.
    let untouched = admin.get(&by_name(&theirs)).expect(200);
    assert_eq!((&untouched["id"], &untouched["revision"], &untouched["paused_by"]), (&id, &json!(1), &Value::Null));
    assert_eq!(admin.get(&by_name(&own)).expect(200)["paused_by"]["folder"], NFD);
    assert_eq!([NFC, NFD].map(|folder| found(&admin, "folder", folder)), [[theirs.clone()], [own.clone()]]);
    assert_eq!(editor.get(&by_name(&theirs)).expect(200)["name"], own, "the editor can only mean the visible one");
    also_viewer.send("PUT", &by_name(&theirs), job(&theirs)).expect(403);
}

#[test]
fn searches_ignore_case_and_form() {
    let teams = Teams::start();
    let admin = teams.admin();
    let labels = json!({"team": "ops", NFC: NFD, "owner": "Doe, Jo", "pair": "a,team=dev"});
    admin.send("POST", "/jobs", json!({"name": "Müller", "command": "echo 'Herr Mu\u{308}ller'", "labels": labels})).expect(201);
    admin.send("POST", "/jobs", json!({"name": "other", "command": "true", "labels": {"team": "ops"}})).expect(201);
    for (parameter, value) in [("name", "MÜLLER"), ("name", "mu\u{308}l"), ("label=team&name", "MÜ"), ("label", &format!("{NFD}={NFC}"))]
    {
        assert_eq!(found(&admin, parameter, value), ["Müller"], "{parameter}={value}");
    }
    for label in ["owner=Doe, Jo", "pair=a,team=dev", "team=ops, owner", "owner=Doe, Jo,team=ops"] {
        let page = admin.get(&format!("/ui/jobs?label={}", encoded(label))).text;
        assert!(page.contains(">Müller<") && !page.contains(">other<"), "{label}");
    }
    let run = admin.shell.json(&["job", "run", "Mu\u{308}ller", "--wait"]);
    let page = admin.get(&format!("/ui/runs/{}?find={}", run["id"].as_str().unwrap(), encoded("MÜLLER"))).text;
    assert!(page.contains("<mark>Mu\u{308}ller</mark>"), "{page}");
}
