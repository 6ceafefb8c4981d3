//! Tests of what the pages for admins show and store, and of the page Why?.

use serde_json::json;

use crate::teams::Teams;
use crate::wait::eventually;

#[test]
fn a_server_in_one_process_says_why_it_offers_no_other_nodes() {
    let teams = Teams::start();
    let admin = teams.admin();
    let (cluster, invite) = (admin.get("/ui/cluster").text, admin.get("/ui/cluster/invite").text);
    assert!(cluster.contains("runs in one process") && !cluster.contains("Add a controller") && !cluster.contains("/ui/cluster/invite"));
    assert!(invite.contains("runs in one process") && !invite.contains("Create the invitation"));
    assert!(admin.shell.fails(1, &["worker", "invite", "w"]).contains("runs in one process"));
    assert!(cluster.contains("chrono-flow.sqlite") && !teams.caller(&[("editor", "shop")]).get("/cluster").text.contains("sqlite"));
}

#[test]
fn a_target_keeps_its_secret_when_edited_and_drops_the_hidden_fields_of_other_kinds() {
    let teams = Teams::start();
    let admin = teams.admin();
    let save = |form: &str| admin.form("/ui/targets", &format!("name=ops&kind=slack&{form}&set=yes"));
    assert!(save("edits=&url=http://127.0.0.1:1/hook&to=left@over&job=left").text.contains("Not tested"));
    assert!(admin.form("/ui/targets", "test=ops").text.contains("Failing"));
    assert!(admin.get("/ui/targets?target=ops").text.contains(r#"name="url" value="***""#));
    assert_eq!(save("edits=ops&url=***&output_lines=3").status, 200);
    let target = admin.get("/targets/ops").expect(200);
    assert_eq!((&target["output_lines"], &target["to"]), (&json!(3), &json!([])));
    let secrets = json!({"target": "ops", "secrets": {"url": "http://127.0.0.1:1/hook"}});
    assert_eq!(admin.send("POST", "/notifications/compare", secrets).expect(200)["same"], json!(["url"]));
}

#[test]
fn the_rule_for_all_jobs_has_a_list_of_events_only_if_they_are_not_the_usual_ones() {
    let teams = Teams::start();
    let admin = teams.admin();
    for name in ["a", "b"] {
        admin.send("PUT", &format!("/targets/{name}"), json!({"kind": "slack", "url": "http://127.0.0.1:1/"})).expect(201);
    }
    let save = |form: &str| {
        let status = admin.form("/ui/targets", &format!("all_to=a&all_to=b&cluster_to=b&{form}&announce=yes")).status;
        (status, admin.get("/notifications").expect(200)["notify"].clone())
    };
    let (_, usual) = save("on=failure&on=recovery&on=missed&on=late&late_after_s=5+min");
    assert_eq!((&usual["to"], &usual["on"], &usual["late_after_s"]), (&json!(["a", "b"]), &json!(null), &json!(300)));
    let page = admin.get("/ui/targets").text;
    assert!(page.contains(r#"value="late" checked"#) && page.contains(r#"value="5 min""#) && !page.contains(r#"value="overdue" checked"#));
    assert_eq!(save("after_failures="), (422, usual));
    assert_eq!(save("on=failure&after_failures=3").1["on"], json!(["failure"]));
}

#[test]
fn the_page_grants_access_to_a_program_by_its_claims() {
    let teams = Teams::start();
    let admin = teams.admin();
    let grant = |claims: &str| {
        let form = format!("kind=program&who=deploy&issuer=https://ci.example&claims={claims}&role=editor&folder=shop");
        admin.form("/ui/access", &form).status
    };
    assert_eq!([grant(""), grant("repository%3Da/b,+ref%3Dmain"), grant("repository%3Dother")], [422, 200, 409]);
    let rule = admin.get("/access/deploy").expect(200);
    assert_eq!((&rule["claims"], &rule["issuer"]), (&json!({"repository": "a/b", "ref": "main"}), &json!("https://ci.example")));
}

#[test]
fn the_audit_names_jobs_and_has_filters_and_pages() {
    let teams = Teams::start();
    let (admin, api) = (teams.admin(), teams.server.api());
    let job = api.create_manual("billing/x", "true");
    let team = teams.caller(&[("operator", "billing")]);
    let run = team.send("POST", &format!("/jobs/{}/run", job["id"]), json!({})).expect(202);
    for number in 0..110 {
        api.create_manual(&format!("many/{number}"), "true");
    }
    let page = |query: &str| admin.get(&format!("/ui/audit?{query}")).text;
    let rows = |query: &str| page(query).matches("<tr><td>").count();
    let found = page("who=TEAM");
    assert!(found.contains(&format!(r#"run job <a href="/ui/runs/{}"><bdi>billing/x</bdi>"#, run["id"].as_str().unwrap())), "{found}");
    assert!(found.contains("Searched 113 records") && !found.contains("Older"));
    let queries = ["who=team", "object=billing", "object=billing&action=create_job", "until=1h", "since=1h&object=many/10", "since=in+1h"];
    assert_eq!(queries.map(rows), [1, 2, 1, 0, 11, 0]);

    let first = page("action=create_job");
    let older = first.split(r#"" rel="next""#).next().unwrap().rsplit("/ui/audit?").next().unwrap().replace("&amp;", "&");
    assert_eq!((rows("action=create_job"), rows(&older)), (100, 11));
    assert!(page("since=soon").contains("is not a valid time"));
}

#[test]
fn why_takes_a_time_of_day_and_offers_only_the_jobs_that_the_reader_may_see() {
    let teams = Teams::start();
    let api = teams.server.api();
    for name in ["shop/stock", "billing/stock"] {
        api.create_manual(name, "true");
    }
    let viewer = teams.caller(&[("viewer", "shop")]);
    let page = eventually("it offers the job", || Some(viewer.get("/ui/why").text).filter(|page| page.contains(r#"value="shop/stock""#)));
    let similar = viewer.get("/ui/why?job=stock").text;
    assert!(similar.contains("Similar names: <code>shop/stock</code>.") && !page.contains("billing") && !similar.contains("billing"));
    assert!(viewer.get("/ui/why?job=shop/stock&at=21:36").text.contains(r#"id="answer""#));
}
