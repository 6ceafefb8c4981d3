//! The forms of the settings and of the cluster.

use crate::api::Api;
use crate::cluster::Cluster;
use crate::inbox::Inbox;
use crate::user::{Form, User, has, says};
use crate::wait::eventually;

use super::YES;

pub fn targets(user: &mut User, inbox: &Inbox) {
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
    let all = all.with("on", "late").with("late_after_s", "5 min");
    user.uses(all.refusing("late_after_s", "soon", "late_after_s"), "document.querySelector('[name=heartbeat_url]').value === '***'");

    let edit = Form::at("/ui/targets?target=shop", "[name=set]").with("kind", "job").with("job", "shop/one");
    user.prepare(&edit);
    let shown = "[...document.querySelectorAll('main input')].filter(one => one.checkVisibility()).map(one => one.name).join(' ')";
    assert_eq!(user.browser.eval(shown), "job output_lines folders");
    user.uses(Form::at("", "[name=set]"), &has("table"));
}

pub fn access_and_tokens(user: &mut User, api: &Api) {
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

    let search = Form::at("/ui/audit", ".sieve button").with("object", "carol").with("since", "1h").changing(0);
    user.uses(search.refusing("since", "soon", "not a valid time"), &says("Searched"));
}

pub fn nodes(user: &mut User, cluster: &mut Cluster) {
    let page = "/ui/cluster";
    user.uses(Form::at(page, "[value=worker-1] ~ [value=drain]"), &has("[value=undrain]"));
    user.uses(Form::at(page, "[value=undrain]"), &has("[value=worker-1] ~ [value=drain]"));

    let labels = "/ui/cluster/labels?worker=worker-1";
    user.uses(Form::at(labels, "main .primary").with("set", "rack=7, gpu=yes").refusing("set", "rack", "NAME=VALUE"), &says("rack=7"));
    user.uses(Form::at(labels, "[name=unset][value=gpu]"), &format!("{} && !{}", has("table"), has("[value=gpu]")));
    user.uses(Form::at(labels, "[value=reset]"), &format!("{} && !{}", has("[name=set]"), has("[value=rack]")));

    let invite = Form::at("/ui/cluster/invite", "main .primary").with("worker", "web-1").with("labels", "zone=eu").with("expires_at", "7d");
    user.uses(invite.refusing("labels", "zone", "labels"), &says("CHRONO_FLOW_INVITATION="));
    user.uses(Form::at("/ui/cluster/revoke?worker=web-1", YES), &format!("{} && !{}", has("[name=labels]"), has("table")));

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

    let wish = r#"{"uses": 5, "stay": "temporary"}"#;
    let shared = api.call("POST", "/workers/worker-*/invitation", &[], Some(wish)).expect(201);
    user.has_changed(1);
    for (number, button, done, left) in [(3, "[value=revoke_only]", "table", 1), (4, "[value=revoke]", "[name=labels]", 0)] {
        let (name, worker) = (format!("worker-{number}"), cluster.prepare_worker(number));
        worker.take_flag("--cluster-secret-file");
        worker.env.push(("CHRONO_FLOW_INVITATION", shared["invitation"].as_str().unwrap().into()));
        worker.start();
        eventually("it has joined", || (api.get("/invitations").expect(200)[0]["joined"][0] == *name).then_some(()));
        user.has_changed(1);
        user.uses(Form::at(format!("/ui/cluster/revoke?worker={name}"), button), &has(done));
        assert_eq!(api.get("/invitations").expect(200).as_array().unwrap().len(), left);
        cluster.workers.remove(&name);
    }
}
