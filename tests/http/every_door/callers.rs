//! Every kind of caller.

use chrono_flow_model::Role;
use chrono_flow_model::rights::token;
use chrono_flow_test_support::api::{Api, instant};
use serde_json::{Value, json};

use crate::wait::{now_ms, wait_until_ms};

/// Makes the request look like one from another machine, because this header comes from a proxy.
pub const PASSED_ON: (&str, &str) = ("x-forwarded-for", "192.0.2.7");
pub const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");
pub const NEIGHBOUR: &str = "an editor of another job in a";

/// A caller with its roles: on folder `a`, on any folder, and on everything.
pub struct Somebody {
    pub who: &'static str,
    pub header: (&'static str, String),
    pub on_a: Option<Role>,
    pub somewhere: Option<Role>,
    pub everywhere: Option<Role>,
}

fn make(api: &Api, body: Value) -> String {
    api.call("POST", "/tokens", &[], Some(&body.to_string())).expect(201)["token"].as_str().unwrap().to_owned()
}

pub fn with_role(api: &Api, role: &str, folder: Option<&str>) -> String {
    make(api, json!({"name": "t", "grants": [{"role": role, "folder": folder}]}))
}

fn bearer(token: &str) -> (&'static str, String) {
    ("authorization", format!("Bearer {token}"))
}

pub fn on_job(api: &Api, role: Role, job: i64) -> Somebody {
    let header = bearer(&make(api, json!({"name": "t", "grants": [{"role": role, "job": job}]})));
    Somebody { who: "one job", header, on_a: Some(role), somewhere: Some(role), everywhere: None }
}

fn strangers(api: &Api) -> Vec<Somebody> {
    let end_ms = now_ms() + 5_000;
    let expired = make(api, json!({"name": "t", "grants": [{"role": "admin"}], "expires_at": instant(end_ms)}));
    let good = with_role(api, "admin", None);
    let revoked = with_role(api, "admin", None);
    let other = token::read(&revoked).unwrap();
    assert_eq!(api.call("DELETE", &format!("/tokens/{}", other.id), &[], None).status, 204);
    // The secret of another token, with a valid checksum.
    let mixed = format!("{}{}", token::read(&good).unwrap().id, other.secret);
    let mixed = format!("cflow_{mixed}{}", chrono_flow_model::rights::token::check(&mixed));
    assert!(token::read(&mixed).is_some());
    wait_until_ms(end_ms + 1);

    let nobody = |who, header| Somebody { who, header, on_a: None, somewhere: None, everywhere: None };
    vec![
        nobody("no token", ("cookie", "theme=dark".into())),
        nobody("malformed", bearer(&good[..good.len() - 1])),
        nobody("nonsense", bearer("nonsense")),
        nobody("wrong secret", bearer(&mixed)),
        nobody("expired", bearer(&expired)),
        nobody("revoked", bearer(&revoked)),
        nobody("another scheme", ("authorization", "Basic YWRtaW46YWRtaW4=".into())),
    ]
}

pub fn everybody(api: &Api, origin: &str) -> Vec<Somebody> {
    let mut all = strangers(api);
    for role in Role::ALL {
        let who = role.name();
        let role = Some(role);
        let of =
            |folder, on_a, everywhere| Somebody { who, header: bearer(&with_role(api, who, folder)), on_a, somewhere: role, everywhere };
        all.push(of(None, role, role));
        if who != "admin" {
            all.extend([of(Some("a"), role, None), of(Some("b"), None, None)]);
        }
    }
    let on = |role: Role, folder: Option<&str>| Somebody {
        who: role.name(),
        header: bearer(&with_role(api, role.name(), folder)),
        on_a: (folder != Some("b")).then_some(role),
        somewhere: Some(role),
        everywhere: folder.is_none().then_some(role),
    };
    all.extend([on(Role::Runner, None), on(Role::Runner, Some("b")), on(Role::Owner, Some("a")), on(Role::Owner, Some("b"))]);
    let neighbour = api.create_manual("a/neighbour", "true")["id"].as_i64().unwrap();
    all.push(Somebody { who: NEIGHBOUR, on_a: None, ..on_job(api, Role::Editor, neighbour) });
    let signed_in =
        api.form("/ui/sign-in", &[PASSED_ON, FORM, ("origin", origin)], &format!("token={}", with_role(api, "editor", Some("a"))));
    let cookie = signed_in.header("set-cookie").unwrap().split(';').next().unwrap().to_owned();
    let editor = Some(Role::Editor);
    all.push(Somebody { who: "a browser", header: ("cookie", cookie), on_a: editor, somewhere: editor, everywhere: None });
    all
}
