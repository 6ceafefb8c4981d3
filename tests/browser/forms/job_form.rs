//! The form of a job, and the buttons for the job that it creates.

use serde_json::json;

use crate::api::Api;
use crate::user::{Form, User, has, says};

use super::YES;

pub fn one_job(user: &mut User, api: &Api) {
    let new = Form::at("/ui/new", ".edit button").with("name", "new/one").with("schedule", "30 2 1 1 *").with("time_zone", "Europe/Berlin");
    let new = new.with("command", "\necho '<b>' \"&amp;\"").with("overlap", "skip").with("timeout_s", "600").with("env", "B=1\nA=2");
    user.uses(new.with("ends_at", "2099-01-31T08:00").refusing("timeout_s", "ten", "Timeout"), "location.pathname === '/ui/jobs/7'");
    let job = api.get("/jobs/7").expect(200);
    let saved = ["schedule", "command", "overlap", "timeout_s"].map(|name| job[name].clone());
    assert_eq!(saved, [json!("30 2 1 1 *"), json!("\necho '<b>' \"&amp;\""), json!("skip"), json!(600)]);
    let edit = Form::at("/ui/jobs/7/edit", ".edit button").with("time_zone", "Asia/Tokyo").with("schedule", "0 3 1 1 *");
    user.uses(edit.refusing("schedule", "0 25 * * *", "found 25"), "location.pathname === '/ui/jobs/7'");
    user.uses(Form::at("/ui/jobs/7/changes", "[value=restore]"), &says("Version 3"));
    user.uses(Form::at("/ui/jobs/7", "[value=pause]"), &has("[value=resume]"));
    user.uses(Form::at("", "[value=resume]"), &has("[value=pause]"));
    user.uses(Form::at("/ui/jobs/7/delete", YES), "location.pathname === '/ui/jobs'");
}
