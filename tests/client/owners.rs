//! Tests of the role `owner`: its tokens, its targets and its audit.

use std::net::TcpListener;

use serde_json::{Value, json};

use crate::api::Response;
use crate::flows::{create, has, words};
use crate::inbox::{Inbox, Manner};
use crate::teams::{Caller, Teams};

fn give(maker: &Caller, name: &str, role: &str, folder: &str) -> Response {
    maker.send("POST", "/tokens", json!({"name": name, "grants": [{"role": role, "folder": folder}]}))
}

fn revoke(caller: &Caller, token: &Value) -> Response {
    caller.delete(&format!("/tokens/{}", token["id"].as_str().unwrap()))
}

fn put(caller: &Caller, name: &str, target: Value) -> Response {
    caller.send("PUT", &format!("/targets/{name}"), target)
}

/// No rule names it.
fn chat(folders: &[&str]) -> Value {
    json!({"kind": "slack", "url": {"secret": "chat"}, "folders": folders})
}

#[test]
fn an_owner_gives_no_more_than_it_has_and_revokes_nothing_of_an_admin() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "a/x", "true");
    create(&admin.shell, "b/x", "true");
    create(&admin.shell, "a", "true");
    let owner = teams.caller(&[("owner", "a"), ("editor", "b"), ("viewer", "")]);
    for flags in
        ["admin", "viewer", "viewer --folder b", "viewer --folder ab", "viewer --folder a --folder b", "runner --job b/x", "runner --job a"]
    {
        has(&owner.shell.fails(1, &words(&format!("token create n --role {flags}"))), &["may not give"]);
    }
    admin.shell.fails(0, &words("token create alice --role admin"));
    for name in ["AIice", "bob@kranich.example"] {
        give(&owner, name, "viewer", "a").expect(409);
    }
    has(&owner.form("/ui/tokens", "name=support&role=runner&folder=a&job=a/x").text, &["runner on the job a/x", "cflow_"]);
    let [own, other] = ["a", "b"].map(|folder| give(&admin, folder, "editor", folder).expect(201));
    revoke(&owner, &own).expect(403);
    revoke(&owner, &other).expect(404);
    assert_eq!(owner.get("/tokens").expect(200).as_array().unwrap().len(), 2);
    teams.caller(&[("owner", "a")]).shell.ok(&words("token revoke support"));
}

#[test]
fn a_whole_chain_of_tokens_ends_with_the_first_owner() {
    let teams = Teams::start();
    let admin = teams.admin();
    let first = admin.shell.json(&words("token create first --role owner --folder a --expires 2d"));
    let second = give(&teams.holder(&first), "second", "owner", "a/b").expect(201);
    let third = give(&teams.holder(&second), "third", "editor", "a/b").expect(201);
    assert_eq!((&third["expires_at"], &third["warning_details"][0]["code"]), (&first["expires_at"], &json!("expiry_capped")));
    give(&teams.holder(&second), "wider", "viewer", "a").expect(403);
    teams.holder(&third).get("/jobs").expect(200);
    has(&admin.shell.ok(&words("token revoke first")), &[third["id"].as_str().unwrap()]);
    teams.holder(&third).get("/jobs").expect(401);
    assert_eq!(admin.get("/tokens").expect(200), json!([]));
}

#[test]
fn a_team_at_its_limits_takes_no_room_from_others() {
    let teams = Teams::start();
    let [a, b] = ["a", "b"].map(|folder| teams.caller(&[("owner", folder)]));
    let tokens = (0..200).take_while(|number| give(&a, "n", "viewer", &format!("a/{number}")).status == 201).count();
    let targets =
        |caller, name: &str| (0..200).take_while(|number| put(caller, &format!("{name}{number}"), chat(&["a"])).status == 201).count();
    let admin = teams.admin();
    assert_eq!((tokens, targets(&a, "a"), targets(&admin, "admin")), (100, 20, 100));
    put(&a, "a0", chat(&["a/b"])).expect(200);
    put(&b, "b", chat(&["b"])).expect(201);
    give(&b, "n", "viewer", "b").expect(201);
    give(&admin, "n", "viewer", "a").expect(201);
}

#[test]
fn the_target_of_an_owner_stays_within_its_folder() {
    let teams = Teams::start();
    let admin = teams.admin();
    let owner = teams.caller(&[("owner", "a"), ("editor", "b")]);
    put(&admin, "of-admin", chat(&["a"])).expect(201);
    put(&teams.caller(&[("owner", "b")]), "of-b", chat(&["b"])).expect(201);
    for name in ["of-admin", "of-b"] {
        put(&owner, name, chat(&["a"])).expect(403);
        owner.delete(&format!("/targets/{name}?force=true")).expect(403);
        owner.send("POST", &format!("/targets/{name}/test"), json!({})).expect(403);
        assert_eq!(owner.form("/ui/targets", &format!("delete={name}")).status, 403);
    }
    for folders in [&[][..], &["b"], &["a", "b"]] {
        put(&owner, "own", chat(folders)).expect(403);
    }
    put(&owner, "own", json!({"kind": "job", "job": "b/x", "folders": ["a"]})).expect(422);
    let document = "{target: own, kind: slack, url: {secret: chat}, folders: [a]}";
    for result in ["1 created", "no changes"] {
        let left = owner.shell.run_with_input(&words("apply -f - --all-or-nothing"), document);
        has(&(left.out + &left.err), &[result]);
    }

    // An admin takes it over only with another address.
    assert_eq!(put(&admin, "own", chat(&["a/b"])).expect(200)["owner"], "a");
    put(&admin, "own", chat(&[])).expect(422);
    admin.send("PUT", "/notifications", json!({"cluster_to": ["own"]})).expect(409);
    put(&admin, "own", json!({"kind": "slack", "url": {"secret": "other"}})).expect(200);
    owner.delete("/targets/own").expect(403);
    admin.send("PUT", "/notifications", json!({"cluster_to": ["own"]})).expect(200);
    admin.delete("/targets/own?force=true").expect(204);
    put(&owner, "own", chat(&["a"])).expect(409);
}

#[test]
fn the_target_of_an_owner_reaches_no_private_address_and_no_secret_outside_of_its_folder() {
    let files = tempfile::tempdir().unwrap();
    let inbox = Inbox::new(Manner::Answers(200));
    std::fs::write(files.path().join("filed"), inbox.url()).unwrap();
    let teams = Teams::with(&[("CHRONO_FLOW_SECRETS_DIR", files.path().to_str().unwrap())]);
    let admin = teams.admin();
    let owner = teams.caller(&[("owner", "a/b")]);
    let test = |caller: &Caller, name: &str, mut target: Value| {
        target["folders"] = json!(["a/b/c"]);
        assert!(put(caller, name, target).status < 300);
        caller.send("POST", &format!("/targets/{name}/test"), json!({}))
    };
    let hook = |secret: &str| json!({"kind": "webhook", "url": {"secret": secret}});
    for path in ["top", "a%2Fabove", "a%2Fb%2Fown"] {
        admin.send("PUT", &format!("/secrets/{path}"), json!({"value": inbox.url()})).expect(201);
    }
    for secret in ["top", "filed"] {
        test(&admin, "of-admin", hook(secret)).expect(204);
    }
    for secret in ["top", "filed", "above"] {
        has(&test(&owner, "own", hook(secret)).text, &["there is no stored secret `a/b/"]);
    }
    has(&test(&owner, "own", hook("own")).text, &["is not a public address"]);

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        let server = format!("{host}:{}", listener.local_addr().unwrap().port());
        let mail = json!({"kind": "email", "url": format!("smtp://{server}"), "from": "a@b.example", "to": ["c@d.example"]});
        for target in [json!({"kind": "slack", "url": format!("http://{server}")}), mail] {
            has(&test(&owner, "own", target).text, &["is not a public address"]);
        }
    }
    assert!(listener.accept().is_err());
    has(&owner.get("/ui/targets").text, &["is not a public address"]);
    let typed = json!({"kind": "webhook", "url": inbox.url()});
    assert_eq!([&owner, &admin].map(|caller| test(caller, "own", typed.clone()).status), [409, 204]);
}

#[test]
fn an_owner_reads_the_audit_of_its_folder_and_of_no_other() {
    let teams = Teams::start();
    let admin = teams.admin();
    let owners = ["a", "another"].map(|folder| {
        let owner = teams.caller(&[("owner", folder), ("viewer", "")]);
        let job = teams.server.api().create_manual(&format!("{folder}/x"), "sleep 60");
        let run = teams.server.api().run_now(&job, None);
        admin.send("POST", &format!("/runs/{}/cancel", run["id"].as_str().unwrap()), json!({})).expect(202);
        owner.send("PUT", &format!("/secrets/{folder}%2Fdb"), json!({"value": "some value"})).expect(201);
        revoke(&owner, &give(&owner, "n // a", "viewer", folder).expect(201)).expect(204);
        put(&owner, "chat", chat(&[folder])).expect(201);
        owner.delete("/targets/chat").expect(204);
        admin.send("PATCH", &format!("/folders/{folder}"), json!({"pause": {"reason": "x // a"}})).expect(200);
        owner
    });
    let mut actions = Vec::new();
    let mut next = Some("/audit?limit=2".to_owned());
    while let Some(path) = next {
        let page = owners[0].get(&path);
        assert!(!page.text.contains("another"), "{}", page.text);
        next = page.header("link").map(|link| link.split(['<', '>']).nth(1).unwrap().to_owned());
        actions.extend(page.expect(200).as_array().unwrap().iter().map(|record| record["action"].clone()));
    }
    assert_eq!(actions, words("set_folder delete_target set_target revoke_token make_token set_secret cancel_run run_job create_job"));
    let page = owners[0].get("/ui/audit").text;
    assert!(page.contains("a/x") && !page.contains("another/"), "{page}");
    has(&owners[0].shell.fails(1, &words("audit verify")), &["Only an admin"]);
}

#[test]
fn only_a_backup_with_the_token_of_an_owner_has_a_table_that_older_programs_refuse() {
    let teams = Teams::start();
    let owner = teams.caller(&[("owner", "a")]);
    let is_marked = |name: &str| {
        let file = teams.place.path(name);
        teams.admin().shell.fails(0, &["backup", file.to_str().unwrap()]);
        teams.admin().shell.fails(0, &["restore", "--dry-run", file.to_str().unwrap()]);
        String::from_utf8_lossy(&std::fs::read(file).unwrap()).contains("limits_of_teams")
    };
    assert!(!is_marked("first"));
    give(&owner, "n", "editor", "a").expect(201);
    assert!(is_marked("second"));
}
