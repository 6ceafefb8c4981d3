//! Tests of the forms on the pages Access, Tokens and Notifications, as a browser without scripts sends them.

use serde_json::json;

use crate::teams::Teams;

#[test]
fn after_an_error_each_field_holds_what_was_typed() {
    let teams = Teams::start();
    let admin = teams.admin();
    let target = "name=ops&kind=email&url=smtp-typo&key=k3y&from=me&to=a,,b&job=j&folders=x,y";
    for (page, button, form) in [
        ("/ui/access", "", "kind=person&who=bob&role=admin&folder=shop"),
        ("/ui/tokens", "&make=yes", "name=bob&role=admin&folder=shop&days=30"),
        ("/ui/targets", "&set=yes", &format!("{target}&output_lines=5")),
        ("/ui/targets", "&set=yes", "name=ops&kind=job&job=j&output_lines=many"),
        ("/ui/targets", "&announce=yes", "late_after_s=1h&heartbeat_url=typo"),
    ] {
        let answer = admin.form(page, &format!("{form}{button}"));
        assert!(answer.status == 422 && answer.text.contains(r#"role="alert""#), "{form}: {}", answer.status);
        for (name, value) in form.split('&').filter_map(|pair| pair.split_once('=')) {
            let (field, value_of_tag) = (format!(r#"input name="{name}""#), format!(r#" value="{value}""#));
            let holds = |tag: &str| tag.contains(&value_of_tag) && (tag.starts_with(&field) || tag.contains(" selected"));
            assert!(answer.text.split('<').any(holds), "{page} has lost {name}={value}");
        }
    }
    for list in ["/access", "/tokens", "/targets"] {
        assert_eq!(admin.get(list).expect(200), json!([]));
    }
}

#[test]
fn a_new_key_is_shown_once_and_is_marked_for_the_scripts_to_keep() {
    let teams = Teams::start();
    let admin = teams.admin();
    for (page, form, prefix) in [
        ("/ui/tokens", "name=bob&role=viewer&folder=&days=30&make=yes", "<pre>cflow_"),
        ("/ui/targets", "name=hook&kind=webhook&url=http://127.0.0.1:1/&set=yes", "<pre>whsec_"),
    ] {
        let text = admin.form(page, form).text;
        let notice = text.split("data-once").nth(1).and_then(|rest| rest.split("</div>").next());
        assert!(notice.is_some_and(|notice| notice.contains(prefix)), "{text}");
        assert!(!admin.get(page).text.contains(prefix));
    }
}

#[test]
fn the_form_of_a_new_target_replaces_no_other() {
    let teams = Teams::start();
    let admin = teams.admin();
    assert!(admin.get("/ui/targets").text.contains(r#"name="edits" value="""#));
    let save = |edits: &str, folders: &str| {
        admin.form("/ui/targets", &format!("edits={edits}&name=ops&kind=slack&url=http://127.0.0.1:1/&folders={folders}&set=yes")).status
    };
    assert_eq!((save("", "billing"), save("", "")), (200, 409));
    assert_eq!(admin.get("/targets/ops").expect(200)["folders"], json!(["billing"]));
    assert_eq!(save("ops", "shop"), 200);
    assert_eq!(admin.get("/targets/ops").expect(200)["folders"], json!(["shop"]));
}
