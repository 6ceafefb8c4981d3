//! The forms of hooks.

use serde_json::json;

use crate::api::Api;
use crate::user::{Form, User, says};

use super::YES;

pub fn hooks(user: &mut User, api: &Api) {
    api.create_manual("hooked", "true");
    user.has_changed(1);
    let new = Form::at("/ui/hooks", ".fields .primary").with("name", "push").with("job", "hooked").with("when", "/ref=main");
    user.uses(new.refusing("when", "ref=main", "a JSON pointer"), &says("shown only once"));
    user.uses(Form::at("/ui/hooks?edit=push", ".fields .primary").with("verify", "github"), &says("New hook"));
    let hook = api.get("/hooks/push").expect(200);
    assert_eq!((&hook["verify"], &hook["when"]), (&json!("github"), &json!({"/ref": "main"})));
    user.uses(Form::at("/ui/hooks?new_key=push", YES), &says("shown only once"));
    user.uses(Form::at("/ui/hooks?delete=push", YES), &says("There are no hooks yet"));
}
