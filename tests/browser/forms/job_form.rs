//! The form of a job, the buttons for the job that it creates, and the notifications of its folder.

use serde_json::json;

use crate::api::Api;
use crate::user::{Form, User, has, says};

use super::YES;

const SAVE: &str = ".edit .primary";

pub fn one_job(user: &mut User, api: &Api) {
    let step = |button: &str| Form::at("", button).changing(0);
    let rows = Form::at("/ui/new", "[name=add_row][value=env]").with("name", "new/one").with("env[0].name", "A").changing(0);
    user.uses(rows, &has("[name='env[1].name']"));
    user.prepare(&step(SAVE).with("env[1].name", "GONE").with("env[0].value", "1=2\n3"));
    user.uses(step("[name=remove_row][value='env[1]']"), &format!("!{}", has("[name='env[1].name']")));
    let new = Form::at("", SAVE).with("schedule", "30 2 1 1 *").with("time_zone", "Europe/Berlin");
    let new = new.with("command", "\necho '<b>' \"&amp;\"").with("overlap", "skip").with("timeout_s", "10 min");
    user.uses(new.with("ends_at", "2099").refusing("timeout_s", "ten", "Stop a run after"), "location.pathname === '/ui/jobs/7'");
    let job = api.get("/jobs/7").expect(200);
    let saved = ["schedule", "command", "overlap", "timeout_s", "env", "ends_at"].map(|name| job[name].clone());
    assert_eq!(json!(saved), json!(["30 2 1 1 *", "\necho '<b>' \"&amp;\"", "skip", 600, {"A": "1=2\n3"}, "2099-01-31T07:00:00Z"]));

    let to_yaml = Form::at("/ui/jobs/7/edit", "[name=show][value=yaml]").with("time_zone", "Asia/Tokyo").changing(0);
    user.uses(to_yaml, &format!("{}?.value.includes('Asia/Tokyo')", has("[name=yaml]")));
    user.uses(step("[name=show][value=form]"), &has("[name=time_zone][value='Asia/Tokyo']"));
    let edit = Form::at("", SAVE).with("schedule", "0 3 1 1 *");
    user.uses(edit.refusing("schedule", "0 25 * * *", "found 25"), "location.pathname === '/ui/jobs/7'");
    let yaml = Form::at("/ui/jobs/7/edit?view=yaml", SAVE).with("yaml", "name: new/one\ncommand: date");
    user.uses(yaml.refusing("yaml", "name: new/one\ncomand: date", "Line 2"), "location.pathname === '/ui/jobs/7'");
    user.uses(Form::at("/ui/jobs/7/changes", "[value=restore]"), &says("Version 4"));
    user.uses(Form::at("/ui/jobs/7", "[value=pause]"), &has("[value=resume]"));
    user.uses(Form::at("", "[value=resume]"), &has("[value=pause]"));
    user.uses(Form::at("/ui/jobs/7/delete", YES), "location.pathname === '/ui/jobs'");
}

pub fn folder(user: &mut User, api: &Api) {
    let form = Form::at("/ui/folder?folder=shop", SAVE).with("notify.to", "named").with("notify.late_after_s", "5 min");
    user.uses(form.refusing("notify.late_after_s", "soon", "Late after"), &says("named is told about"));
    assert_eq!(api.get("/folders/shop").expect(200)["notify"]["late_after_s"], 300);
    user.uses(Form::at("", "[name=clear]"), &says("names no targets"));
    let policy = Form::at("/ui/policy?folder=spare", ".fields .primary").with("workers", "team=spare").with("runs_max", "20");
    user.uses(policy.refusing("runs_max", "many", "runs_max"), &says("0 of 20"));
    user.uses(Form::at("", "[name=clear]"), &says("No policy applies"));
}
