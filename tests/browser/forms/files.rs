//! The form that imports a pasted text.

use crate::user::{Form, User, says};

pub fn import(user: &mut User) {
    let plan = Form::at("/ui/import?folder=imported", "button[value=plan]").with("text", "0 3 1 1 * true").with("time_zone", "Asia/Tokyo");
    user.uses(plan.refusing("time_zone", "Mars/Base", "Mars/Base").changing(0), &says("1 to create"));
    user.uses(Form::at("", "button[value=apply]"), &says("The plan is applied: 1 created"));
}
