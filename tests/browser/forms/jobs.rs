//! The forms of the list of jobs, and starting a job.

use serde_json::json;

use crate::api::Api;
use crate::user::{Form, User, has, says};

use super::YES;

pub fn start(user: &mut User) {
    user.uses(Form::at("/ui/jobs/1", "[value=run]"), &has(".story"));
    user.uses(Form::at("/ui/jobs/1/run", "[value=start]"), &has(".story"));
}

pub fn start_with_parameters(user: &mut User, api: &Api) {
    let job =
        api.create(json!({"name": "load", "command": "echo loads $DAY", "parameters": {"DAY": null}, "worker_selector": {"stays": "yes"}}));
    user.has_changed(1);
    let form = Form::at(format!("/ui/jobs/{}/run", job["id"]), "[value=start]").with("value.DAY", "monday");
    user.uses(form.refusing("value.DAY", "", "needs a value"), &says("DAY=monday"));
}

pub fn several_jobs(user: &mut User) {
    let page = "/ui/jobs?folder=web";
    let two =
        |action: &str| Form::at(page, format!(".bulk [value={action}]")).with("job", "3").with("job", "4").confirmed_by(YES).changing(2);
    user.uses(two("pause"), "document.querySelectorAll('td .paused').length === 2");
    user.uses(two("resume"), &format!("{} && !{}", has("table"), has("td .paused")));
    user.uses(two("run"), &format!("{} && !{}", has("table"), has("tbody :checked")));
    user.uses(
        Form::at(page, ".bulk [value=delete]").with("job", "5").confirmed_by(YES),
        "location.search === '' && location.pathname === '/ui/jobs'",
    );
    let pause = Form::at(page, ".menu [value=pause]").with("reason", "the \"shop\" moves").with("until", "2099");
    user.uses(pause.refusing("until", "2001", "still to come"), &has(".title [value=resume]"));
    user.browser.sees("the \"shop\" moves");
    user.uses(Form::at("", ".title [value=resume]"), &says("Pause the folder"));
}
